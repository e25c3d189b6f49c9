// The shelf as one picture: its volumes, the nodes that serve them, and the disks that hold them.
import { $, bytes, command, count, el, lasting, part, put, room } from "./text.js";
import { ask, dialog } from "./access.js";
import { drawMoves } from "./moves.js";
import { cramped, drawSnapshots, pool } from "./snapshots.js";

const fewVolumes = 12; // of more, only those that are not in order are shown
let chosen = 0; // volume whose disks are shown
let all = false; // of many volumes, show also those that are in order
let drawn = null;

export function drawShelf(s, acts) {
  drawn = [s, acts];
  if (!s.volumes.some((v) => v.id === chosen)) chosen = 0;
  $("shelf-title").textContent = `Shelf ${s.shelf}`;
  const picked = s.volumes.find((v) => v.id === chosen);
  $("legend").textContent = picked ? `disks of ${picked.address} are lit` : s.volumes.length ? "choose a volume to see its disks and snapshots" : "";
  put($("volumes"), [acts, chosen, all, s.nodes.map((n) => [n.id, n.name, n.state, n.draining]), s.volumes, s.filling], () =>
    s.volumes.length ? volumes(s, acts) : [el("p", { class: "quiet" }, "No volumes yet: ", command("clade volume create --size 100GiB"))]);
  drawSnapshots(picked);
  drawMoves(s);
  put($("nodes"), [acts, chosen, s.leader, s.filling, [...causes(s)], s.nodes.map((n) => ({ ...n, heard_ns: 0, paths: n.paths.map((p) => [p.carrier, p.mtu_ok]) })), s.disks,
    s.volumes.map((v) => [v.address, v.name, v.owner, v.health, v.in_sync, v.stale])], () => s.nodes.map((n) => node(s, n, picked, acts)));
}

function choose(id) {
  chosen = chosen === id ? 0 : id;
  drawShelf(...drawn);
}

// volumes shows all of them if they are few. Of many it shows those that are not in order, and the chosen one; small if they are
// many, too, or if their colour says it all.
function volumes(s, acts) {
  const many = s.volumes.length > fewVolumes;
  $("volumes").classList.toggle("wall", many);
  if (!many) return s.volumes.map((v) => volume(s, v, acts));
  const calm = (v) => v.health === "healthy" && !cramped(v) && !v.growing && !v.resync?.length;
  const [off, well] = [s.volumes.filter((v) => !calm(v)), s.volumes.filter(calm)];
  const tells = (v) => !calm(v) && (v.health !== "degraded" || v.growing || v.resync?.length); // more than its colour does
  const large = (v) => v.id === chosen || tells(v) && off.length <= fewVolumes;
  return [...[...off, ...well.filter((v) => all || v.id === chosen)].map((v) => (large(v) ? volume(s, v, acts) : small(v))),
    well.length ? el("p", { class: "quiet well" }, off.length ? "" : "all ", count(well.length, "volume is", "volumes are"), " healthy ",
      el("button", { type: "button", class: "plain", onclick: () => { all = !all; drawShelf(...drawn); } }, all ? "Hide them" : "Show them")) : null];
}

function pick(v) {
  return el("button", { type: "button", class: "pick", "aria-pressed": String(v.id === chosen), title: v.name, onclick: () => choose(v.id) },
    el("span", { class: "address" }, el("i", { class: "dot" }), v.address), el("span", { class: "name" }, v.name));
}

const small = (v) => el("article", { class: `volume small ${v.health}`, "data-volume": v.address }, pick(v));

function volume(s, v, acts) {
  const layout = v.next_layout ? `${v.layout}, moving to ${v.next_layout}` : v.layout;
  const facts = [`${bytes(v.size_bytes)}${v.thin ? " thin" : ""}`, layout, `${bytes(v.disks_bytes)} on disks`];
  return el("article", { class: `volume ${v.health}${v.id === chosen ? " chosen" : ""}`, "data-volume": v.address },
    pick(v),
    el("p", { class: "quiet" }, facts.join(" · ")),
    el("p", { class: "server", title: v.owner_name }, v.owner_name ? ["served by ", el("b", {}, v.owner_name)] : "served by no node"),
    v.health === "healthy" ? null : el("p", { class: "state" }, v.suspended ? `${v.health}: ${v.suspended}` : v.health),
    v.growing ? el("p", { class: "quiet" }, `grows to ${bytes(v.grows_to_bytes)}: ${v.growing}`) : null,
    pool(v),
    (v.resync ?? []).map((r) => resync(s, v, r)),
    acts ? el("p", { class: "acts" }, el("button", { type: "button", class: "plain", onclick: () => handOff(s, v) }, "Hand off"),
      el("button", { type: "button", class: "plain", onclick: () => grow(v) }, "Grow")) : null);
}

// resync shows how far a volume's part of a disk has been filled.
function resync(s, v, r) {
  return el("div", { class: "resync", "data-disk": r.disk },
    el("progress", { max: r.total || 1, value: r.done, "aria-label": `resync of disk ${r.disk}` }),
    el("p", { class: "quiet" }, `resync of disk ${r.disk}: ${part(r.done * 2 ** 20, r.total * 2 ** 20)}${left(s.filling.filter((f) => f.disk === r.disk))}`));
}

// left says how long it takes until some disks are full, if that is known of each.
const left = (filling) => (filling.length && filling.every((f) => f.left_ns) ? `, ${lasting(Math.max(...filling.map((f) => f.left_ns)) / 1e6)} left` : "");

// fills says how far those disks of a node have come that lack data.
function fills(filling) {
  const sum = (key) => filling.reduce((n, f) => n + f[key], 0) * 2 ** 20;
  const which = filling.length === 1 ? `disk ${filling[0].disk} is` : `${filling.length} disks are`;
  return el("p", { class: "quiet fills" }, `${which} being filled: ${part(sum("done_mib"), sum("total_mib"))}${left(filling)}`);
}

// causes returns the keys of all present problems, such as node-3 and disk-7.
const causes = (s) => new Set(s.findings.flatMap((f) => f.keys));

function node(s, n, picked, acts) {
  const tags = [n.id === s.self && "this node", n.id === s.leader && "leader", n.witness && "witness", n.leaving ? "leaving" : n.retiring ? "retiring" : n.draining && "draining"].filter(Boolean);
  const serves = s.volumes.filter((v) => v.owner === n.id);
  const cables = n.paths.filter((p) => !p.carrier || !p.mtu_ok).length;
  const disks = s.disks.filter((d) => d.node === n.id);
  const filling = s.filling.filter((f) => disks.some((d) => d.id === f.disk));
  const wrong = [...causes(s)];
  const cause = wrong.some((k) => `${k}-`.startsWith(`node-${n.id}-`)) || disks.some((d) => wrong.includes(`disk-${d.id}`));
  return el("article", { class: `node ${n.state}${cause ? " cause" : ""}`, "data-node": n.name },
    el("div", { class: "head" }, el("h3", {}, el("i", { class: "dot" }), el("span", { title: n.name }, n.name)), el("span", { class: "state" }, n.state)),
    el("p", { class: "quiet addr", title: n.addr }, [n.addr, ...tags].join(" · ")),
    el("div", { class: "serves" }, serves.length ? serves.map((v) => el("button", { type: "button", class: `chip ${v.health}${v.id === chosen ? " chosen" : ""}`,
      title: v.name, onclick: () => choose(v.id) }, v.address)) : el("span", { class: "quiet" }, n.witness ? "votes only" : "serves nothing")),
    disks.length ? el("div", { class: `bays${disks.length > 12 ? " many" : ""}` }, disks.map((d) => bay(s, d, picked)),
      el("span", { class: "room quiet" }, room(disks))) : null,
    filling.length ? fills(filling) : null,
    cables && n.state === "up" ? el("p", { class: "state" }, `${cables} of ${n.paths.length} SAN paths do not work`) : null,
    acts && !n.witness && !n.leaving && !n.retiring ? el("p", { class: "acts" }, el("button", { type: "button", class: "plain", onclick: () => drain(n) }, n.draining ? "Let it serve again" : "Drain")) : null);
}

// bay is a disk as a drive bay, filled as far as it is used.
function bay(s, d, picked) {
  const share = d.capacity_mib ? Math.min(1, d.used_mib / d.capacity_mib) : 0;
  const busy = s.volumes.some((v) => (v.resync ?? []).some((r) => r.disk === d.id));
  const lit = !picked ? "" : picked.stale.includes(d.id) ? " stale" : picked.in_sync.includes(d.id) ? " lit" : " dim";
  const state = busy ? "resync" : d.state;
  return el("span", { class: `bay ${state}${lit}`, "data-disk": d.id, tabindex: "0", role: "img", "aria-label": `disk ${d.id}, ${state}`,
    title: `disk ${d.id}: ${d.label}\n${state}; ${room([d])} taken${d.written_mib === undefined ? "" : ` (${bytes(d.written_mib * 2 ** 20)} written, ${bytes((d.used_mib - d.written_mib) * 2 ** 20)} promised)`}, ${bytes(d.free_mib * 2 ** 20)} free` },
  el("i", { class: "fill", style: { height: `${Math.round(share * 100)}%` } }), el("span", {}, String(d.id)));
}

// propose commits a command, as those of clade do.
const propose = (type, body) => ask("POST", "/v1/request", { kind: "propose", type, body: btoa(JSON.stringify(body)) });

function drain(n) {
  const undo = n.draining;
  dialog(undo ? `Let ${n.name} serve again?` : `Drain ${n.name}?`,
    [undo ? "The node can serve volumes again. The same as " : "Its volumes move to other nodes; initiators notice a pause of some milliseconds. The same as ",
      command(`clade drain ${n.name}${undo ? " --undo" : ""}`)], [], undo ? "Let it serve" : "Drain", () => propose("set_draining", { node: n.id, on: !undo }));
}

function handOff(s, v) {
  const to = s.nodes.filter((n) => n.id !== v.owner && n.state === "up" && !n.witness && !n.draining);
  if (!to.length) return dialog(`Hand ${v.address} off`, ["No other node can serve it now."], [], "Close", async () => {});
  const say = el("span", {});
  const select = el("select", { "aria-label": "Node", oninput: () => say.replaceChildren(command(`clade handoff ${v.address} ${select.selectedOptions[0].textContent}`)) },
    to.map((n) => el("option", { value: n.id }, n.name)));
  select.dispatchEvent(new Event("input"));
  dialog(`Hand ${v.address} off`, ["Another node serves the volume; initiators notice a pause of some milliseconds. The same as ", say], [select], "Hand off",
    () => propose("handoff", { vol: v.id, epoch: v.epoch, target: Number(select.value) }));
}

function grow(v) {
  const say = el("span", {});
  const field = el("input", { value: "+10GiB", size: "12", spellcheck: "false", autocomplete: "off", "aria-label": "Size",
    oninput: () => say.replaceChildren(command(`clade volume grow ${v.address} --size ${field.value.trim()}`)) });
  field.dispatchEvent(new Event("input"));
  dialog(`Grow ${v.address}`, [`It has ${bytes(v.size_bytes)}. A + adds to that; volumes do not shrink. The same as `, say], [field], "Grow", async () => {
    const m = field.value.trim().match(/^(\+?)(\d+(?:\.\d+)?)\s*([KMGTP])iB$/i);
    if (!m) throw new Error("Write a size with its unit, as in +10GiB or 500GiB");
    const n = Number(m[2]) * 1024 ** ("KMGTP".indexOf(m[3].toUpperCase()) + 1);
    const size = (m[1] ? v.size_bytes : 0) + Math.ceil(n / 4096) * 4096;
    if (size <= v.size_bytes) throw new Error(`It has ${bytes(v.size_bytes)} already, and volumes do not shrink`);
    await propose("grow", { vol: v.id, size_bytes: size });
  });
}
