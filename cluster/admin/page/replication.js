// Replication links: their table, their card on a volume's page, and the changes that can be made
// to them. A forced promotion and a resync discard writes, so they are left to the command line.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { MiB, clade, duration, parseDuration, withUnit } from "./format.js";
import { peersCard } from "./peers.js";
import { advice, problemsOf, progress } from "./problems.js";
import { amount, nameOf, of } from "./volume_actions.js";
import { action, badge, card, command, facts, none, quiet, search, severity, table, volumeLink } from "./widgets.js";

const periods = /** @type {const} */ (["hourly", "daily", "weekly"]);

/** @param {Volume} v */
export const isReplica = (v) => v.replication?.role === "replica";

/** @param {api.Replication} r */
const stateText = (r) => r.state.replace("_", " ");
/** @param {api.Replication} r */
const stateBadge = (r) => badge(r.state, stateText(r));
/** @param {api.Replication} r */
const lags = (r) => r.lag_seconds > r.alert_seconds;
/**
 * A clearly negative lag means that a clock was set back.
 * @param {api.Replication} r
 */
const lagText = (r) => (r.empty ? "no data" : r.lag_seconds < -5 ? "unknown" : duration(r.lag_seconds * 1000));
/** @param {api.Replication} r */
const pointsText = (r) => (r.points_unknown ? "unknown" : String(r.points));
/** @param {api.Replication} r */
const farSide = (r) => [r.peer_volume || r.peer_group, r.peer || "its previous peer"].filter(Boolean).join(" on ");
/**
 * The members of a group are replicated together, so their dialogs act on the group.
 * @param {Volume} v
 */
const alone = (v) => !(v.replication ?? v).group;
/** @param {Volume} v */
const title = (v) => (alone(v) ? nameOf(v) : `group ${v.group}`);
/** @param {Volume} v */
const words = (v) => (alone(v) ? [v.address] : ["--group", v.group]);
/** @param {Volume} v @param {...string} rest */
const link = (v, ...rest) =>
  alone(v) ? of(v, "replication", ...rest) : path("groups", v.group, "replication", ...rest);
/** @param {number} seconds */
const period = (seconds) => duration(seconds * 1000).replace(/(?<=[hm])0[ms]$/, "");

/** @param {Status} s */
export function replicationPage(s) {
  const replicated = s.volumes.filter((v) => v.replication && !v.trash);
  /**
   * @param {string} title
   * @param {(r: api.Replication) => string | number} sort
   * @param {(r: api.Replication) => Content} cell
   * @param {string} [look]
   * @returns {Column<Volume>}
   */
  const column = (title, sort, cell, look) => ({
    title,
    look,
    sort: (v) => sort(v.replication),
    cell: (v) => cell(v.replication),
  });
  /** @param {api.Replication} r */
  const transfer = ({ transfer: t }) =>
    t ? `${Math.floor((100 * t.done_bytes) / t.total_bytes)}\u00a0%${t.full ? ", full" : ""}` : none();
  return [
    problemsOf(s, "replication"),
    card(
      "links",
      ["Replicated volumes ", quiet(String(replicated.length))],
      replicated.length > 0 && search("links", "Search volumes"),
      table(
        "links",
        replicated,
        [
          { title: "Volume", sort: (v) => v.name, cell: (v) => volumeLink(v) },
          column(
            "Role",
            (r) => r.role,
            (r) => r.role,
            "wide",
          ),
          column("Other side", farSide, (r) => el("span", { class: "name" }, farSide(r)), "wide"),
          column("State", (r) => severity(r.state), stateBadge),
          column(
            "Lag",
            (r) => r.lag_seconds,
            (r) => el("span", { class: lags(r) && "bad" }, lagText(r)),
            "number",
          ),
          column(
            "Interval",
            (r) => r.interval_seconds,
            (r) => period(r.interval_seconds),
            "number wide",
          ),
          column("Recovery points", (r) => r.points, pointsText, "number wide"),
          column("Transfer", (r) => r.transfer?.done_bytes ?? -1, transfer, "number wide"),
        ],
        {
          key: (v) => v.id,
          text: (v) => [v.name, v.address, v.replication.role, farSide(v.replication), stateText(v.replication)],
          empty: "No volume is replicated. Add a peer, then choose Replicate on the volume's page.",
        },
      ),
    ),
    peersCard(s),
  ];
}

/** @param {Status} s @param {Volume} v */
export const replicateButton = (s, v) =>
  !v.replication && s.peers?.length > 0 && action("Replicate", () => start(s, v));

/** @param {Volume} v */
export function replicationCard(v) {
  const r = v.replication;
  if (!r) return null;
  const linked = r.state !== "stopped" || Boolean(r.next); // with advice, only the other side has stopped
  const kept = periods
    .filter((p) => r.retention[p])
    .map((p) => `${r.retention[p]}\u00a0${p}`)
    .join(", ");
  return card(
    "replication",
    ["Replication ", stateBadge(r)],
    linked && [
      !isReplica(v) && action("Sync now", () => sync(v)),
      action("Settings", () => settings(v)),
      isReplica(v) ? r.state === "demoted" && action("Promote", () => promote(v)) : action("Demote", () => demote(v)),
      action("Stop", () => stop(v), "plain danger"),
    ],
    facts([
      ["Role", [r.role, r.group && quiet(` with group ${r.group}`), r.membership && quiet(` (${r.membership})`)]],
      [isReplica(v) ? "Source" : "Replica", farSide(r)],
      ["Lag", [lagText(r), quiet(` alert at ${period(r.alert_seconds)}`)], lags(r) && "bad"],
      ["Interval", period(r.interval_seconds)],
      ["Recovery points", [pointsText(r), isReplica(v) && quiet(` ${kept}`)]],
    ]),
    r.transfer &&
      progress(
        r.transfer.full ? "full transfer" : "incremental transfer",
        r.transfer.done_bytes / MiB,
        r.transfer.total_bytes / MiB,
      ),
    r.message && el("p", { class: "warning note" }, r.message),
    r.next && el("p", { class: "do" }, advice(r.next)),
    isReplica(v) &&
      r.state !== "demoted" &&
      el(
        "p",
        { class: "quiet note" },
        "Hosts cannot use a replica. For a planned switchover, demote the primary first. If the primary is lost: ",
        command(clade("replication", "promote", words(v), "--force")),
      ),
  );
}

/** @param {number} intervalSeconds @param {Partial<api.Retention>} retention */
const linkFields = (intervalSeconds, retention) => [
  {
    name: "every",
    label: "Time between recovery points",
    value: `${intervalSeconds}s`,
    hint: "From 10s to 24h, as in 5m.",
  },
  ...(retention
    ? periods.map((p) => amount(p, `${p[0].toUpperCase()}${p.slice(1)} points that the replica keeps`, retention[p]))
    : []),
];
/** @param {Values} i */
const intervalOf = (i) => parseDuration(withUnit(i.every, "s"));
/** @param {Values} i */
const retentionOf = (i) => Object.fromEntries(periods.filter((p) => p in i).map((p) => [p, Number(i[p])]));
/** @param {Values} i */
const linkWords = (i) => [
  "--every",
  withUnit(i.every, "s"),
  ...Object.entries(retentionOf(i)).flatMap(([p, n]) => [`--${p}`, n]),
];

/** @param {Status} s @param {Volume} v */
function start(s, v) {
  const options = s.peers.map((p) => p.name);
  openDialog({
    title: `Replicate ${title(v)}`,
    verb: "Start",
    text: "The peer gets a replica, which receives the whole volume once, and then only the changes.",
    fields: [{ name: "peer", label: "Peer", options, value: options[0] }, ...linkFields(60, { hourly: 24, daily: 7 })],
    cli: (i) => clade("replication", "start", words(v), "--to", i.peer, linkWords(i)),
    run: (i) =>
      request("POST", link(v), { body: { peer: i.peer, interval_seconds: intervalOf(i), retention: retentionOf(i) } }),
  });
}

/**
 * The replica alone decides what it keeps.
 * @param {Volume} v
 */
export const settings = (v) =>
  openDialog({
    title: `Replication of ${title(v)}`,
    verb: "Save",
    text: isReplica(v)
      ? "Recovery points beyond these numbers are deleted."
      : "Retention is set in the replica's cluster.",
    fields: linkFields(v.replication.interval_seconds, isReplica(v) && v.replication.retention),
    cli: (i) => clade("replication", "set", words(v), linkWords(i)),
    guard: async (i) =>
      isReplica(v) ? (await request("PATCH", link(v), { body: { ...retentionOf(i), dry_run: true } })).loss : "",
    run: (i) => request("PATCH", link(v), { body: { interval_seconds: intervalOf(i), ...retentionOf(i) } }),
  });

/** @param {Volume} v */
export const sync = (v) =>
  openDialog({
    title: `Sync ${title(v)}`,
    verb: "Sync",
    text: "Takes a recovery point now, and waits until it has arrived at the peer.",
    cli: () => clade("replication", "sync", words(v)),
    run: () => request("POST", link(v, "sync")),
  });

/** @param {Volume} v */
const demote = (v) =>
  openDialog({
    title: `Demote ${title(v)}`,
    verb: "Demote",
    dryRun: true,
    confirm: alone(v) ? nameOf(v) : v.group,
    text: "This is the first step of a planned switchover. Unmount the volume on its hosts first.",
    cli: () => clade("replication", "demote", words(v)),
    run: (_, dry) => request("POST", link(v, "demote"), { query: { dry_run: dry } }),
  });

/** @param {Volume} v @param {boolean} [force] */
export const promote = (v, force) =>
  openDialog({
    title: `Promote ${title(v)}`,
    verb: "Promote",
    dryRun: true,
    confirm: force ? (alone(v) ? nameOf(v) : v.group) : undefined,
    text: force
      ? "This is a failover: writes that have not arrived from the primary are missing."
      : "This completes a planned switchover, after the final recovery point has arrived.",
    cli: () => clade("replication", "promote", words(v), force && "--force"),
    run: (_, dry) => request("POST", link(v, "promote"), { query: { force, dry_run: dry } }),
  });

/** @param {Volume} v */
export const resync = (v) =>
  openDialog({
    title: `Resync ${title(v)}`,
    verb: "Resync",
    dryRun: true,
    confirm: alone(v) ? nameOf(v) : v.group,
    force: "Resync although it is in use",
    cli: (i) => clade("replication", "resync", words(v), i.force && "--force"),
    run: (i, dry) => request("POST", link(v, "resync"), { query: { force: i.force, dry_run: dry } }),
  });

/** @param {Volume} v */
export const stop = (v) =>
  openDialog({
    title: `Stop replicating ${title(v)}`,
    verb: "Stop replication",
    dryRun: true,
    confirm: alone(v) ? nameOf(v) : v.group,
    cli: () => clade("replication", "stop", words(v)),
    run: (_, dry) => request("DELETE", link(v), { query: { dry_run: dry } }),
  });
