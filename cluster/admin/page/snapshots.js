// Snapshots and room of volumes that are thin, or have had snapshots.
import { $, at, bytes, command, count, el, part, put, word } from "./text.js";
import { ask } from "./access.js";

const snapshotsFew = 8;
const againMs = 10000; // the list is fetched when the status says that it has changed, and otherwise so often
let list = { key: "" }; // of the chosen volume
let all = false;

// level says how urgent a volume's room is, as status does.
const level = (r) => (r.full || !r.safe && r.percent >= 90 ? "urgent" : !r.safe && r.percent >= 75 ? "low" : "");

// cramped reports whether a volume's room deserves a look.
export const cramped = (v) => Boolean(v.room?.known && level(v.room));

// pool shows on a volume's card how much room it uses, and how many snapshots it has.
export function pool(v) {
  const r = v.room;
  if (!r?.known) return null;
  const left = r.full ? "no room left" : r.safe ? "" : `${bytes(r.available_bytes)} left`;
  return el("div", { class: `pool ${level(r)}` },
    r.safe ? null : el("progress", { max: 100, value: r.percent, "aria-label": `room of ${v.address}` }),
    el("p", { class: "quiet" }, [r.snapshots ? count(r.snapshots, "snapshot") : "", `${bytes(r.used_bytes)} used`, left].filter(Boolean).join(" · ")));
}

// drawSnapshots lists the snapshots of the chosen volume, the newest first.
export function drawSnapshots(v) {
  $("snapshots").hidden = !v;
  if (!v) return;
  const key = JSON.stringify([v.id, v.room?.snapshots, v.room?.newest_ms, v.shown?.map((x) => x.id), Math.floor(Date.now() / againMs)]);
  if (list.key !== key) fetchList(v, key);
  put($("snapshots"), [v.id, v.thin, v.room, v.shown?.map((x) => x.id), list.answer, list.error, all], () => [
    el("div", { class: "head" }, el("h3", {}, `Snapshots of ${v.address}`), el("span", { class: "quiet" }, schedule(v.room?.schedule))),
    v.room?.known ? el("p", { class: "quiet" }, room(v)) : null,
    list.answer?.receiving ? el("p", { class: "state" }, `A snapshot is being received, ${part(list.answer.receiving.at_bytes, v.size_bytes)} so far. ` +
      "Hosts cannot write to the volume until all has come.") : null,
    ...(list.error ? [el("p", { class: "state" }, `The list is missing: ${list.error}`)] : list.answer ? table(v, list.answer.snapshots) : [])]);
}

async function fetchList(v, key) {
  const mine = (list = { key, id: v.id, answer: list.id === v.id ? list.answer : undefined });
  try {
    mine.answer = v.room ? await ask("GET", `/v1/snapshots?volume=${v.id}`) : { snapshots: [] };
  } catch (e) {
    mine.error = e.message;
  }
  if (list === mine && !$("snapshots").hidden) drawSnapshots(v);
}

function schedule(s) {
  const kept = ["hourly", "daily", "weekly"].filter((k) => s?.[k]).map((k) => `${s[k]} ${k}`);
  return kept.length ? `the schedule keeps ${kept.join(", ")}` : "no schedule";
}

function room(v) {
  const r = v.room;
  return [`${v.thin ? "Its data and snapshots use" : "Its snapshots use"} ${bytes(r.used_bytes)}`,
    r.safe ? "it has room for all of its size" : `${bytes(r.available_bytes)} more can be written, on disks that all volumes share`,
    r.days_left ? `full in ${count(Math.ceil(r.days_left), "day")} at this rate` : "",
    r.deleting ? "deleted snapshots are giving their room back" : ""].filter(Boolean).join("; ") + ".";
}

function table(v, snapshots) {
  if (!snapshots.length) return [el("p", { class: "quiet none" }, "None yet: ", command(`clade snapshot create ${word(v.address)} NAME`))];
  const shown = (x) => v.shown?.find((y) => y.snapshot === x.id)?.address;
  const rows = snapshots.toReversed().filter((x, i) => all || i < snapshotsFew || shown(x));
  return [el("table", {}, el("thead", {}, el("tr", {}, ["Name", "Taken", "Written before it", "Shown as"].map((h) => el("th", { scope: "col" }, h)))),
    el("tbody", {}, rows.map((x) => el("tr", { "data-snapshot": x.id }, el("td", {}, x.name),
      el("td", {}, el("time", {}, at(x.created_ms))), el("td", {}, bytes(x.written_bytes)), el("td", {}, shown(x) ?? ""))))),
  snapshots.length > snapshotsFew ? el("button", { type: "button", class: "plain", onclick: () => { all = !all; drawSnapshots(v); } },
    all ? "Show fewer" : `Show all ${snapshots.length}`) : null];
}
