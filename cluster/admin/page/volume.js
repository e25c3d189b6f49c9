// The page of one volume: its figures, charts, snapshots, hosts and disks.
import { path, request } from "./api.js";
import { backupsCard } from "./backups.js";
import { volumeCharts } from "./charts.js";
import { classesMatter, migrateToClass } from "./classes.js";
import { clone, clonesCard, clonesOf, originCard } from "./clones.js";
import { defragmentButton, fragmentationFact, sweepProgress } from "./defragment.js";
import { diskColumns } from "./disks.js";
import { el, redraw } from "./dom.js";
import { bytes, clade, count, duration, latency, moment, rate, whole } from "./format.js";
import { editLabels, labelTexts } from "./labels.js";
import { hasNVMe, hasSAN, nvmeOf, sourcesText } from "./nvme.js";
import { migration, problemsAbout, progress } from "./problems.js";
import { changeDomain } from "./racks.js";
import { isReplica, replicateButton, replicationCard } from "./replication.js";
import { reservationCard } from "./reservation.js";
import { deletionFact, toggleProtection, trashedSummary } from "./trash.js";
import * as change from "./volume_actions.js";
import { iops, limitText, meanLatency, spaceTone, throughput } from "./volumes.js";
import {
  action,
  actionsColumn,
  badge,
  card,
  clipped,
  command,
  facts,
  groupLink,
  none,
  quiet,
  table,
  volumeHeader,
  volumeLinks,
} from "./widgets.js";

/** @param {Status} s @param {string} which */
export function volumePage(s, which) {
  const v = s.volumes.find((x) => x.address === which) ?? s.volumes.find((x) => x.name === which);
  if (!v)
    return card(
      "gone",
      "No such volume",
      el("a", { href: "#/volumes" }, "All volumes"),
      el("p", { class: "empty" }, `There is no volume ${which}.`),
    );
  const address = new RegExp(`(^|[ (])${v.address.replace(".", "\\.")}\\b`);
  const findings = problemsAbout(
    s,
    new RegExp(`^(volume|replication|replication-lifetime)-${v.id}(-|$)`),
    (p) => address.test(p.what) || (p.key.startsWith("backup-") && p.key.includes(`-volume-${v.id}-`)),
  );
  const labels = labelTexts(v);
  if (v.trash) return [trashedSummary(v), findings, inProgress(s, v), disks(s, v)];
  return [
    volumeHeader(
      v,
      [
        action("Grow", () => change.grow(v)),
        action("Limit", () => change.limit(v)),
        action("Layout", () => change.changeLayout(v)),
        action("Strict", () => change.toggleStrict(v)),
        action("Scrub", () => change.scrub(v)),
        classesMatter(s) && action("Class", () => migrateToClass(s, v)),
        s.racks && action("Failure domain", () => changeDomain(v)),
        action("Clone", () => clone(s, v)),
        replicateButton(s, v),
        action("Rename", () => change.rename(v)),
        action("Labels", () => editLabels(v)),
        action("Hand off", () => change.handOff(s, v)),
        action(v.protected ? "Unprotect" : "Protect", () => toggleProtection(v)),
        action("Delete", () => change.deleteVolume(v), "plain danger"),
      ],
      summary(s, v),
      labels.length > 0 && el("p", { id: "labels", class: "quiet note" }, `Labels: ${labels.join(", ")}`),
      v.limit?.iops > 0 &&
        el(
          "p",
          { class: "quiet note" },
          "IOPS count AoE frames and NVMe commands. The QoS limit counts the frames of a large request as one.",
        ),
    ),
    findings,
    inProgress(s, v),
    spaceCard(v),
    replicationCard(v),
    originCard(s, v),
    connectCard(s, v),
    volumeCharts(s, v),
    snapshots(s, v),
    backupsCard(v),
    clonesCard(s, v),
    hosts(s, v),
    reservationCard(v),
    disks(s, v),
  ];
}

/** @param {Status} s @param {Volume} v */
function summary(s, v) {
  const served = ["healthy", "degraded", "receiving"].includes(v.health);
  return facts([
    ["Size", [bytes(v.size_bytes), v.thin && quiet(" thin")]],
    ["Layout", v.next_layout ? `${v.layout} → ${v.next_layout}` : v.layout],
    v.strict && ["Reads", "strict"],
    deletionFact(v),
    s.racks && [
      "Failure domain",
      [v.domain, v.in_rack && quiet(` ${v.in_rack.shards} shards in rack ${v.in_rack.rack}`)],
      v.in_rack?.shards > Number(v.layout.split("+")[1]) && "caution",
    ],
    classesMatter(s) && [
      "Class",
      [v.class ?? none(), v.outside_class && quiet(" partly outside")],
      v.outside_class && "caution",
    ],
    served && ["Tolerates", count(v.tolerates, "failed disk"), v.tolerates === 0 && "caution"],
    ["Owner", el("span", { class: "name short", title: v.owner_name }, v.owner_name || none())],
    scrubFact(v),
    v.group && ["Group", groupLink(v.group)],
    ["IOPS", [whole(iops(v)), !v.nvme && quiet(" frames/s")]],
    ["Throughput", rate(throughput(v))],
    ["Latency", iops(v) ? latency(meanLatency(v)) : none()],
    [
      "QoS limit",
      [limitText(v) || "none", v.limit?.throttled && quiet(" throttling")],
      v.limit?.throttled && "caution",
    ],
  ]);
}

/**
 * scrubFact shows the progress or the findings of requested scrubs.
 * @param {Volume} v
 */
function scrubFact({ scrub: { left, total, asked, bad, odd, kept, lost, skipped } }) {
  if (left) return ["Scrub", `${Math.floor((100 * (total - left)) / total)} % done`];
  if (lost) return ["Scrub", `${count(lost, "row")} lost`, "caution"];
  if (kept) return ["Scrub", `${count(kept, "block")} not repaired`, "caution"];
  if (skipped) return ["Scrub", `${count(skipped, "region")} not verified`, "caution"];
  return asked > 0 && ["Scrub", bad + odd ? `${count(bad + odd, "block")} repaired` : "no errors"];
}

/**
 * spaceCard divides the allocated space into data, snapshots and overhead.
 * @param {Volume} v
 */
function spaceCard(v) {
  const r = v.room;
  const held = r?.snapshots ? snapshotList(v).usage?.frees_bytes : 0;
  const known = !r || (r.known && held !== undefined);
  const data = v.thin ? Math.min(v.written_bytes - held, v.size_bytes) : v.size_bytes;
  /** @param {number} n @param {string} meaning */
  const figure = (n, meaning) => [Number.isNaN(n) ? "unknown" : bytes(Math.max(n, 0)), el("div", {}, quiet(meaning))];
  const ifKnown = (/** @type {number} */ n) => (known ? n : NaN);
  const reserved = r ? "reserved in full" : `reserved, ${bytes(v.written_bytes)} written`;
  const lasts = r?.days_left ? `for about ${count(Math.ceil(r.days_left), "day")}` : "shared with other volumes";
  return card(
    "space",
    "Space",
    defragmentButton(v),
    facts([
      ["Data", v.thin ? figure(ifKnown(data), "with its block map") : figure(data, reserved)],
      ["Snapshots", figure(ifKnown(held), "held only by snapshots"), "held"],
      ["Overhead", figure(ifKnown(v.allocated_bytes - data - held), "metadata and reserve")],
      ["Allocated in total", figure(v.allocated_bytes, `${bytes(v.disks_bytes)} with parity`)],
      r?.known && !r.safe && ["Free for new writes", figure(r.available_bytes, lasts), spaceTone(v) && "caution"],
      fragmentationFact(v),
    ]),
  );
}

/** @param {Status} s @param {Volume} v */
function inProgress(s, v) {
  const all = [
    ...(v.resync ?? []).map((r) =>
      progress(`resync of disk ${r.disk}`, r.done, r.total, s.filling.find((f) => f.disk === r.disk)?.left_ns),
    ),
    ...(s.moves ?? []).filter((m) => m.volumes.includes(v.address)).map(migration),
    ...sweepProgress(v),
    ...(v.growing ? [el("p", { class: "quiet note" }, `growing to ${bytes(v.grows_to_bytes)}: ${v.growing}`)] : []),
  ];
  return all.length > 0 && card("moves", "In progress", null, all);
}

// The status only counts snapshots. Their list is fetched when that count or an export changes,
// after each change made here, and otherwise twice a minute.
const snapshotsEveryMs = 30_000;
/** @type {{version?: string, id?: number, all?: api.Snapshot[], usage?: wire.SnapshotReply, error?: string}} */
let listed = {};
document.addEventListener("refresh", () => {
  listed.version = "";
});

/** @param {Volume} v */
function snapshotList(v) {
  const version = JSON.stringify([
    v.id,
    v.room?.snapshots,
    v.room?.newest_ms,
    v.shown?.map((x) => x.id),
    Math.floor(Date.now() / snapshotsEveryMs),
  ]);
  if (listed.version !== version) {
    listed = { version, id: v.id, ...(listed.id === v.id && { all: listed.all, usage: listed.usage }) };
    const next = listed;
    request("GET", path("volumes", v.address, "snapshots"))
      .then(
        (all) => {
          next.all = all;
        },
        (e) => {
          next.error = e.message;
        },
      )
      .then(redraw);
    // Counting what each snapshot holds takes a while, so the list does not wait for it.
    if (v.room?.snapshots) {
      request("GET", "/v1/snapshots", { query: { volume: v.id, usage: "total" } })
        .then(
          (reply) => {
            next.usage = reply;
          },
          () => {},
        )
        .then(redraw);
    }
  }
  return listed;
}

/** @param {Status} s @param {Volume} v */
function snapshots(s, v) {
  const { all, usage, error } = snapshotList(v);
  /** @param {api.Snapshot} x */
  const frees = (x) => usage?.snapshots.find((u) => u.id === x.id)?.frees_bytes;
  return card(
    "snapshots",
    ["Snapshots ", quiet(change.schedulesText(v.room?.schedule, v))],
    !isReplica(v) && [
      action("Schedule", () => change.schedule(v)),
      action("Take snapshot", () => change.snapshot(v), "primary"),
    ],
    el("p", { class: "error", hidden: !error }, `The snapshots cannot be listed: ${error}`),
    all &&
      table(
        "snapshots",
        all.toReversed(),
        [
          {
            title: "Name",
            sort: (x) => x.name,
            cell: (x) => [
              el("span", { class: "name", title: x.name }, x.name),
              x.backup_base ? quiet(" backup base") : x.temporary && quiet(" temporary"),
            ],
          },
          { title: "Created", sort: (x) => x.created_ms, cell: (x) => moment(x.created_ms) },
          {
            title: "Deleting frees",
            look: "number wide",
            sort: (x) => frees(x) ?? -1,
            cell: (x) => (frees(x) === undefined ? none() : bytes(frees(x))),
          },
          all.some((x) => x.group_snapshot_id) && {
            title: "Group",
            look: "wide",
            cell: (x) =>
              x.group
                ? el("span", { class: "list" }, groupLink(x.group))
                : x.group_snapshot_id
                  ? quiet("a list of volumes")
                  : none(),
          },
          v.clones?.length > 0 && {
            title: "Clones",
            look: "wide wrap",
            cell: (x) => volumeLinks(clonesOf(s, v, x), 2),
          },
          { title: "Exported as", look: "wide", cell: (x) => x.export?.address ?? none() },
          actionsColumn((x) => [
            !isReplica(v) && !(x.group && x.group === v.group) && action("Roll back", () => change.rollBack(v, x)),
            action("Clone", () => clone(s, v, x)),
            action("Copy", () => change.copySnapshot(s, v, x)),
            x.export
              ? action("Unexport", () => change.unexport(v, x))
              : hasSAN(s) && action("Export", () => change.exportSnapshot(v, x)),
            !x.group_snapshot_id &&
              !x.backup_base &&
              action("Delete", () => change.deleteSnapshot(v, x), "plain danger"),
          ]),
        ],
        { key: (x) => x.id, empty: "No snapshots yet." },
      ),
  );
}

/**
 * hosts lists the attached hosts, and the other initiators that have used the volume.
 * @param {Status} s
 * @param {Volume} v
 */
function hosts(s, v) {
  const [clients, attached] = [v.clients ?? [], v.attached ?? []];
  const rows = [
    ...attached.map((name) => ({
      name,
      attached: true,
      macs: s.hosts.find((h) => h.name === name)?.macs ?? [],
      clients: clients.filter((c) => c.host === name),
    })),
    ...clients
      .filter((c) => !attached.includes(c.host))
      .map((c) => ({ name: c.host, attached: false, macs: [c.mac], clients: [c] })),
  ];
  /** @param {(typeof rows)[number]} r */
  const state = (r) => {
    const nvme = nvmeOf(v, r.name);
    if (v.reservation?.fenced?.includes(r.name)) return "fenced";
    if (nvme) return nvme.paths && !nvme.stale ? "connected" : "not connected";
    return r.clients.some((c) => c.shut_out) ? "fenced" : r.clients.some((c) => c.open) ? "open" : "not in use";
  };
  /** @param {(typeof rows)[number]} r */
  const paths = (r) => {
    const nvme = nvmeOf(v, r.name);
    const list = (nvme ? nvme.paths : r.macs)?.join(", ") ?? none();
    return [list, nvme?.sources && el("div", {}, quiet(sourcesText(nvme)))];
  };
  /** @param {(typeof rows)[number]} r */
  const lastIO = (r) => Math.min(...r.clients.map((c) => c.io_age_ns).filter((ns) => ns >= 0));
  /** @type {Record<string, string>} */
  const who = {
    open: hasSAN(s) ? "any host on the SAN has access" : "no host has access",
    hosts: "only attached hosts have access",
    nobody: "no host has access",
  };
  return card(
    "hosts",
    ["Hosts ", quiet(who[v.access], v.shared && "; shared")],
    action("Attach", () => change.attach(s, v), "primary"),
    table(
      "volume-hosts",
      rows,
      [
        { title: "Host", cell: (r) => clipped(r.name ?? r.macs[0]) },
        hasNVMe(s) && { title: "Transport", cell: (r) => (nvmeOf(v, r.name) ? "NVMe/TCP" : "AoE") },
        { title: hasNVMe(s) ? "Paths" : "MAC addresses", look: "wide wrap", cell: paths },
        { title: "State", cell: (r) => [badge(state(r)), r.attached && quiet(" attached")] },
        hasSAN(s) && {
          title: "Last I/O",
          look: "wide",
          cell: (r) => (lastIO(r) < Infinity ? `${duration(lastIO(r) / 1e6)} ago` : none()),
        },
        actionsColumn((r) => r.attached && action("Detach", () => change.detach(v, r.name))),
      ],
      { key: (r) => (r.attached ? r.name : r.macs[0]), empty: "No host is attached, and none has used the volume." },
    ),
  );
}

/** @param {Status} s @param {Volume} v */
function disks(s, v) {
  const rows = s.disks.filter((d) => v.in_sync.includes(d.id) || v.stale.includes(d.id));
  const old = [...v.stale, ...(v.behind ?? [])];
  /** @type {Column<Disk>} */
  const data = { title: "Data", cell: (d) => (old.includes(d.id) ? badge("degraded", "out of sync") : "in sync") };
  return card(
    "disks",
    "Disks",
    null,
    table("volume-disks", rows, [...diskColumns(s), data], { key: (d) => d.id, empty: "No disks." }),
  );
}

/**
 * connectCard says how a host starts to use the volume.
 * @param {Status} s
 * @param {Volume} v
 */
function connectCard(s, v) {
  if (isReplica(v)) return null;
  const onlyNVMe = !hasSAN(s) || (v.nvme?.length === v.attached?.length && Boolean(v.nvme));
  const address = s.nodes.find((n) => n.state === "up" && n.nvme)?.nvme[0] ?? "ADDRESS";
  return card(
    "connect",
    "Connect",
    null,
    (v.access !== "open" || onlyNVMe) &&
      el(
        "p",
        {},
        "Only attached hosts can use it. To attach one: ",
        command(clade("volume", "attach", v.address, "HOST")),
      ),
    v.nvme &&
      el(
        "p",
        {},
        "On an NVMe/TCP host, this prints its block device: ",
        command(clade("host", "connect", v.name, "--transport", "nvme", "--nvme", address)),
      ),
    !onlyNVMe &&
      el(
        "p",
        {},
        "On a Linux host of the SAN, this prints its block device: ",
        command(clade("host", "connect", v.address)),
      ),
  );
}
