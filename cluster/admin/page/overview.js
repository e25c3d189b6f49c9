// The first page: health, problems, capacity, load, and the volumes and events that matter most.
import { clusterCharts } from "./charts.js";
import { diskState } from "./disks.js";
import { el } from "./dom.js";
import { eventList } from "./events.js";
import { bytes, count, rate, whole } from "./format.js";
import { trendNote } from "./history.js";
import { nodeState } from "./nodes.js";
import { activity, problems } from "./problems.js";
import { rackStops } from "./racks.js";
import { iops, noVolumes, throughput, volumeColumns } from "./volumes.js";
import { badge, card, facts, quiet, severity, table, tone } from "./widgets.js";

const fewVolumes = 8;
const fewDisks = 4;
const fewEvents = 5;

/** @param {Status} s */
export function overviewPage(s) {
  /** @param {string} at @param {string} text */
  const more = (at, text) => el("a", { href: `#/${at}` }, text);
  const first = s.volumes
    .filter((v) => !v.trash)
    .toSorted((a, b) => severity(a.health) - severity(b.health) || iops(b) - iops(a))
    .slice(0, fewVolumes);
  const columns = volumeColumns(s)
    .filter((c) => c.overview)
    .map(({ sort, ...unsorted }) => unsorted);
  return [
    hero(s),
    problems(s),
    activity(s),
    el(
      "div",
      { class: "pair", "data-key": "pair" },
      s.classes
        ? el(
            "div",
            { class: "classes" },
            s.classes.map((c) => capacity(c, c.class)),
          )
        : capacity(s.capacity),
      card(
        "picture",
        "Nodes",
        more("nodes", "Details"),
        el(
          "div",
          { class: "nodes" },
          s.nodes.map((n) => node(s, n)),
        ),
        stops(s),
      ),
    ),
    clusterCharts(s),
    card(
      "volumes",
      s.volumes.length > fewVolumes ? "Top volumes" : "Volumes",
      more("volumes", "All volumes"),
      table("first-volumes", first, columns, { key: (v) => v.address, empty: noVolumes() }),
    ),
    card("past", "Recent events", more("events", "All events"), eventList(s.past.slice(-fewEvents))),
  ];
}

/** @param {Status} s */
function shelvesText(s) {
  const further = (s.shelves ?? []).filter((x) => x.slots).length - 1;
  return further > 0 ? `shelf ${s.shelf} and ${further} more` : `shelf ${s.shelf}`;
}

/** @param {Status} s */
function hero(s) {
  const self = s.nodes.find((n) => n.id === s.self)?.name ?? "this node";
  const verdict = s.health !== "healthy" ? count(s.findings.length, "problem") : "No problems";
  /**
   * @template T
   * @param {string} label
   * @param {T[]} all
   * @param {(item: T) => boolean} good
   */
  const share = (label, all, good) => {
    const n = all.filter(good).length;
    return [label, `${n} of ${all.length}`, n < all.length && "off"];
  };
  /** @param {(v: Volume) => number} of */
  const sum = (of) => s.volumes.reduce((n, v) => n + of(v), 0);
  return el(
    "section",
    { id: "hero" },
    el(
      "h1",
      {},
      el("span", { class: "dot" }),
      el("span", { id: "health" }, s.health.toUpperCase()),
      quiet(
        `${verdict} · ${shelvesText(s)} · ${s.leader_name ? `leader ${s.leader_name}` : "no leader"} · as seen from ${self}`,
      ),
    ),
    facts([
      share("Nodes up", s.nodes, (n) => n.state === "up"),
      share("Disks working", s.disks, (d) => d.state === "ok"),
      share("Volumes healthy", s.volumes, (v) => v.health === "healthy" && !v.condition),
      ["IOPS", whole(sum(iops))],
      ["Throughput", rate(sum(throughput))],
    ]),
  );
}

/**
 * capacity shows the figures of `clade df`, for the cluster or for a disk class.
 * @param {report.Capacity} c
 * @param {string} [diskClass]
 */
function capacity(c, diskClass) {
  /** @param {string} look @param {number} value */
  const bar = (look, value) => el("progress", { class: look, max: c.usable_bytes || 1, value, "aria-hidden": "true" });
  return card(
    diskClass ? `capacity-${diskClass}` : "capacity",
    diskClass ? `Capacity of class ${diskClass}` : "Capacity",
    quiet(`${bytes(c.usable_bytes)} usable with layout ${c.layout}`),
    el("div", { class: "stack" }, bar("allocated", c.allocated_bytes), bar("written", c.written_bytes)),
    facts([
      ["Written", bytes(c.written_bytes), "written"],
      ["Allocated", bytes(c.allocated_bytes), "allocated"],
      ["Free", bytes(c.free_bytes)],
      c.trash_bytes > 0 && ["In the trash", bytes(c.trash_bytes)],
      ["Raw", bytes(c.raw_bytes)],
      ["Provisioned", bytes(c.provisioned_bytes)],
      ["Overcommit", c.overcommit > 1 ? `${c.overcommit.toFixed(2)}×` : "none", c.overcommit > 1 && "caution"],
    ]),
    trendNote(diskClass),
    rebuildVerdict(c.rebuild),
  );
}

/**
 * rebuildVerdict says what would happen if a disk failed now.
 * @param {report.Rebuild} rebuild
 */
function rebuildVerdict({ possible, reason, further, unprotected, borrows, pending }) {
  const subject = further ? "Another failed disk" : "A failed disk";
  const note = (/** @type {string} */ text) => el("p", { class: "quiet note" }, text);
  if (pending) return note("Still checking whether a failed disk could be rebuilt.");
  if (possible) return note(`${subject} could be rebuilt on the other disks.`);
  if (unprotected) return note(`${subject} could not be rebuilt: ${reason}.`);
  if (borrows) return note(`No spare capacity: ${reason}.`);
  return el(
    "details",
    { class: "quiet note" },
    el("summary", {}, `${subject} is rebuilt only once it is replaced: there is no spare capacity.`),
    `${reason}.`,
  );
}

/** @param {Status} s @param {ClusterNode} n */
function node(s, n) {
  const disks = s.disks.filter((d) => d.node === n.id);
  return el(
    "article",
    { class: `node ${n.state}`, "data-key": n.id, "data-node": n.name },
    el("div", { class: "head" }, el("b", { class: "name whole", title: n.name }, n.name), badge(nodeState(n))),
    el("p", { class: "quiet" }, n.witness ? "witness" : count(n.owns, "volume"), n.id === s.leader && " · leader"),
    el(
      "div",
      { class: "bays" },
      disks.map((d) =>
        el(
          "a",
          {
            href: `#/disks/${d.id}`,
            class: `bay ${tone(d.state === "ok" ? diskState(s, d) : d.state)}`,
            "data-disk": d.id,
            title: `disk ${d.id} (${d.label}): ${diskState(s, d)}`,
          },
          disks.length > fewDisks ? `#${d.id}` : `disk ${d.id}`,
        ),
      ),
    ),
  );
}

/**
 * stops says which nodes may be stopped now, as `clade status` does.
 * @param {Status} s
 */
function stops(s) {
  const up = s.nodes.filter((n) => n.stop);
  if (!s.leader_name || s.nodes.length < 2 || !up.length) return null;
  const warnings = up.filter((n) => !n.stop.may).map((n) => n.stop.warning);
  return el(
    "div",
    { id: "stops", class: "note" },
    warnings.length
      ? [
          warnings.slice(0, 3).map((text) => el("p", { class: "warning" }, text)),
          warnings.length > 3 && el("a", { href: "#/nodes" }, `and ${warnings.length - 3} more`),
        ]
      : el("p", { class: "quiet" }, "Any one node may stop now."),
    rackStops(s),
  );
}
