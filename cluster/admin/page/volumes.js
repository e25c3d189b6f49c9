// The table of all volumes.
import { isAdmin } from "./api.js";
import { dependsOnParent } from "./clones.js";
import { el } from "./dom.js";
import { bytes, latency, rate, whole } from "./format.js";
import { tags } from "./labels.js";
import { problemsOf } from "./problems.js";
import { snapshotRulesCard } from "./snapshot_rules.js";
import { selectColumn, selectionTools } from "./selection.js";
import { classesMatter } from "./classes.js";
import { trashCard } from "./trash.js";
import { createVolume } from "./volume_actions.js";
import {
  action,
  card,
  clipped,
  command,
  groupLink,
  healthBadge,
  none,
  pageOf,
  quiet,
  search,
  severity,
  showsDetails,
  table,
  tail,
  viewSwitch,
  volumeLink,
} from "./widgets.js";

/** @param {Volume} v */
export const iops = ({ io }) => io.read_iops + io.write_iops;
/** @param {Volume} v */
export const throughput = ({ io }) => io.read_bytes_per_second + io.write_bytes_per_second;
/** @param {Volume} v */
export const meanLatency = (v) =>
  (v.io.read_latency_ns * v.io.read_iops + v.io.write_latency_ns * v.io.write_iops) / (iops(v) || 1);

/** @param {Volume} v */
export const accessText = (v) => ({ open: "any host", nobody: "none" })[v.access] ?? v.attached.join(", ");

/** @param {Volume} v */
export function limitText({ limit }) {
  if (!limit) return "";
  return [limit.iops && `${whole(limit.iops)}\u00a0IOPS`, limit.mbps && `${limit.mbps}\u00a0MB/s`]
    .filter(Boolean)
    .join(", ");
}

/**
 * spaceTone says how close a volume is to running out of space, with the thresholds of `clade status`.
 * @param {Volume} v
 */
export function spaceTone({ room: r }) {
  if (!r?.known || (r.safe && !r.full)) return null;
  return r.full || r.percent >= 90 ? "bad" : r.percent >= 75 ? "warn" : null;
}

export const noVolumes = () => ["No volumes yet. To create one: ", command("clade volume create NAME --size 100GiB")];

/** @param {Volume} v */
const kind = (v) =>
  v.replication?.role === "replica" ? "replica" : dependsOnParent(v) ? "clone" : v.thin ? "thin" : "";

/**
 * @param {string} title
 * @param {(v: Volume) => number} of
 * @param {(n: number) => string} format
 * @param {string} look
 * @returns {Column<Volume>}
 */
const figure = (title, of, format, look) => ({ title, look, sort: of, cell: (v) => (of(v) ? format(of(v)) : none()) });

/**
 * claim names the Kubernetes claim of a volume, whose own name is a UUID.
 * @param {Volume} v
 */
const claim = ({ labels = {} }) =>
  [labels["kubernetes.namespace"], labels["kubernetes.claim"]].filter(Boolean).join("/");

/** @type {Column<Volume>} */
const claimColumn = {
  title: "Claim",
  overview: true,
  look: "wide",
  sort: claim,
  cell: (v) => (claim(v) ? tail(claim(v)) : none()),
};

/** @param {Status} s @returns {Column<Volume>[]} */
const nameColumns = (s) => [
  { title: "Name", overview: true, sort: (v) => v.name, cell: (v) => [volumeLink(v), tags(v)] },
  ...(s.volumes.some(claim) ? [claimColumn] : []),
  { title: "Address", overview: true, look: "wide", sort: (v) => addressRank(v), cell: (v) => v.address },
];

/** @param {Status} s @returns {Column<Volume>[]} */
export const volumeColumns = (s) => [
  ...nameColumns(s),
  { title: "Health", overview: true, sort: (v) => severity(v.health), cell: (v) => healthBadge(v) },
  { ...figure("Size", (v) => v.size_bytes, bytes, "number"), overview: true },
  {
    title: "Written",
    look: "number wide",
    overview: true,
    sort: (v) => v.written_bytes,
    cell: (v) =>
      el("span", { class: spaceTone(v), title: spaceTone(v) && "running out of space" }, bytes(v.written_bytes)),
  },
  { title: "Layout", look: "wide", sort: (v) => v.layout, cell: (v) => [v.layout, " ", quiet(kind(v))] },
  {
    title: "Owner",
    look: "wide",
    overview: true,
    sort: (v) => v.owner_name,
    cell: (v) => clipped(v.owner_name, "short"),
  },
  { ...figure("IOPS", iops, whole, "number"), overview: true },
  { ...figure("Throughput", throughput, rate, "number wide"), overview: true },
  { ...figure("Latency", meanLatency, latency, "number wide"), overview: true },
];

/** @param {Volume} v */
const parentName = (v) => (dependsOnParent(v) ? v.origin.parent : "");

/** @type {Column<Volume>} */
const parentColumn = { title: "Parent", look: "wide", sort: parentName, cell: (v) => clipped(parentName(v), "short") };

/** @type {Column<Volume>} */
const groupColumn = {
  title: "Group",
  look: "wide",
  sort: (v) => v.group ?? "",
  cell: (v) => (v.group ? el("span", { class: "list" }, groupLink(v.group)) : none()),
};

/** @type {Column<Volume>} */
const classColumn = { title: "Class", look: "wide", sort: (v) => v.class ?? "", cell: (v) => v.class ?? none() };

/** @param {Status} s @returns {(Column<Volume> | false)[]} */
const detailColumns = (s) => [
  ...nameColumns(s),
  figure("Allocated", (v) => v.allocated_bytes, bytes, "number"),
  {
    title: "Hosts",
    look: "wide",
    sort: accessText,
    cell: (v) => (v.access === "hosts" ? clipped(accessText(v), "short") : quiet(accessText(v))),
  },
  figure("Snapshots", (v) => v.room?.snapshots ?? 0, whole, "number wide"),
  {
    title: "QoS limit",
    look: "wide wrap",
    sort: limitText,
    cell: (v) => el("span", { class: v.limit?.throttled && "warn" }, limitText(v) || none()),
  },
  classesMatter(s) && classColumn,
  Boolean(s.groups) && groupColumn,
  s.volumes.some(dependsOnParent) && parentColumn,
];

/**
 * searchText has only what the chosen columns show, so that it is clear why a volume matches.
 * @param {Volume} v
 */
const searchText = (v) => [
  v.name,
  v.address,
  claim(v),
  v.protected ? "protected" : "",
  ...Object.entries(v.labels ?? {}),
  ...(showsDetails("volumes") ? [...(v.attached ?? []), v.group] : [v.health, v.layout, kind(v), v.owner_name]),
];

/** @param {Volume} v */
const addressRank = (v) => parseInt(v.address.slice(1)) * 256 + Number(v.address.split(".")[1]);

/** @param {Status} s */
export function volumesPage(s) {
  const volumes = s.volumes.filter((v) => !v.trash).toSorted((a, b) => addressRank(a) - addressRank(b));
  const columns = /** @type {Column<Volume>[]} */ (
    (showsDetails("volumes") ? detailColumns(s) : volumeColumns(s)).filter(Boolean)
  );
  const list = card(
    "volumes",
    ["Volumes ", quiet(String(volumes.length))],
    [
      viewSwitch("volumes"),
      search("volumes", "Search volumes"),
      selectionTools(pageOf("volumes", volumes, columns, searchText).rows),
      action("Create volume", () => createVolume(s), "primary"),
    ],
    table("volumes", volumes, [isAdmin() && selectColumn, ...columns], {
      key: (v) => v.address,
      empty: noVolumes(),
      text: searchText,
    }),
  );
  return [problemsOf(s, "volumes"), list, snapshotRulesCard(s), trashCard(s)];
}
