// The table of disks, and the changes that can be made to them.
import { path, request } from "./api.js";
import { diskCharts } from "./charts.js";
import { classFlags, classOf, classesMatter, setDiskClass } from "./classes.js";
import { openDialog } from "./dialog.js";
import { $, el } from "./dom.js";
import { MiB, bytes, clade, parseSize, whole } from "./format.js";
import { activity, problemsAbout, problemsOf } from "./problems.js";
import {
  action,
  actionsColumn,
  badge,
  card,
  diskLink,
  facts,
  meter,
  none,
  quiet,
  search,
  severity,
  showsDetails,
  table,
  tail,
  viewSwitch,
  volumeLinks,
} from "./widgets.js";

/** @param {string | number} id a disk's number, or a pattern */
const keysOf = (id) => new RegExp(`^(disk|unknown|spare|empty)-(${id})(-|$)`);

/** @type {WeakMap<Status, Set<number>>} */
const suspects = new WeakMap();

/**
 * isSuspect reports whether a problem or a notice asks for action on a disk.
 * @param {Status} s
 * @param {Disk} d
 */
function isSuspect(s, d) {
  if (!suspects.has(s)) {
    const keys = keysOf("\\d+");
    const failures = [...(s.problems ?? []), ...s.notices].filter((p) => !p.quiet);
    suspects.set(s, new Set(failures.map((p) => Number(p.key.match(keys)?.[2]))));
  }
  return suspects.get(s).has(d.id);
}

/** @param {Status} s @param {Disk} d */
export function diskState(s, d) {
  if (d.state !== "ok") return d.opening ? "opening" : d.state;
  if (d.emptying) return "evacuating";
  return s.filling.some((f) => f.disk === d.id) ? "resyncing" : isSuspect(s, d) ? "suspect" : "ok";
}

/**
 * @param {string} title
 * @param {"capacity_mib" | "used_mib" | "written_mib" | "free_mib"} key
 * @param {string} look
 * @returns {Column<Disk>}
 */
const size = (title, key, look = "number wide") => ({
  title,
  look,
  sort: (d) => d[key] ?? -1,
  cell: (d) => (d[key] === undefined ? none() : bytes(d[key] * MiB)),
});

/** @type {Column<Disk>} */
const driveColumn = {
  title: "Drive",
  sort: (d) => d.serial ?? "",
  cell: (d) => el("span", { title: d.stable_path }, d.serial ?? none(), el("br", {}), quiet(d.model ?? "")),
};

/** @type {Column<Disk>} */
const smartColumn = {
  title: "SMART",
  look: "wrap",
  sort: (d) => d.smart?.health ?? "",
  cell: ({ smart }) =>
    smart
      ? el(
          "span",
          { class: smart.health === "failing" && "warn", title: smart.error },
          smart.health,
          smart.wear_percent !== undefined && `, ${smart.wear_percent}% worn`,
          smart.too_hot && ", too hot",
          ...Object.entries(smart.defects ?? {}).map(([kind, n]) => `, ${n} ${kind.replace("_", " ")}`),
        )
      : none(),
};

/** @type {Column<Disk>} */
const classColumn = { title: "Class", sort: (d) => d.class ?? "", cell: (d) => d.class ?? none() };

/** @param {Status} s @returns {Column<Disk>[]} */
export const diskColumns = (s) => [
  { title: "Disk", sort: (d) => d.id, cell: (d) => diskLink(d.id) },
  {
    title: "Node",
    sort: (d) => d.node_name,
    cell: (d) => el("span", { class: "name short whole" }, d.node_name || none()),
  },
  { title: "Path", look: "wide", sort: (d) => d.label, cell: (d) => tail(d.label, d.stable_path) },
  ...(classesMatter(s) ? [classColumn] : []),
  { title: "State", sort: (d) => severity(diskState(s, d)), cell: (d) => badge(diskState(s, d)) },
];

/** @type {Column<Disk>[]} */
const spaceColumns = [
  {
    title: "Usage",
    look: "wide",
    sort: (d) => d.used_mib / d.capacity_mib,
    cell: (d) => meter(d.used_mib, d.capacity_mib, `allocated part of disk ${d.id}`),
  },
  size("Capacity", "capacity_mib", "number"),
  size("Allocated", "used_mib"),
  size("Written", "written_mib"),
  size("Free", "free_mib"),
];

/** @type {Column<Disk>} */
const stallsColumn = {
  title: "Stalls in 24 h",
  look: "number wide",
  sort: (d) => d.stalls ?? 0,
  cell: (d) => (d.stalls ? el("span", { class: "warn" }, whole(d.stalls)) : none()),
};

/** @param {Status} s @returns {Column<Disk>[]} */
const hardwareColumns = (s) => [
  ...(s.disks.some((d) => d.serial || d.model) ? [driveColumn] : []),
  ...(s.disks.some((d) => d.smart) ? [smartColumn] : []),
  ...(s.disks.some((d) => d.stalls) ? [stallsColumn] : []),
  {
    title: "Latency",
    look: "number wide",
    sort: (d) => d.write_latency_us ?? -1,
    cell: (d) => (d.write_latency_us ? `${(d.write_latency_us / 1000).toFixed(2)} ms` : none()),
  },
  {
    title: "Bad blocks",
    look: "number wide",
    sort: (d) => d.bad_blocks ?? 0,
    cell: (d) => (d.bad_blocks ? el("span", { class: "warn" }, whole(d.bad_blocks)) : none()),
  },
];

/** @param {Status} s @param {Disk} d */
const buttons = (s, d) => [
  classesMatter(s) && action("Class", () => setDiskClass(s, d)),
  d.bad_blocks > 0 && action("Dismiss", () => dismiss(s, d)),
  d.used_mib > 0 && action("Replace", () => replace(s, d)),
  d.emptying ? action("Keep", () => keep(d)) : d.used_mib > 0 && action("Evacuate", () => evacuate(d)),
  d.used_mib === 0 && action("Remove", () => remove(d), "plain danger"),
];

/** @param {Status} s @param {string} which */
export function diskPage(s, which) {
  const d = s.disks.find((x) => String(x.id) === which);
  if (!d) {
    const text = el("p", { class: "empty" }, `There is no disk ${which}.`);
    return card("gone", "No such disk", el("a", { href: "#/disks" }, "All disks"), text);
  }
  const volumes = s.volumes.filter((v) => v.in_sync.includes(d.id) || v.stale.includes(d.id));
  const columns = [...diskColumns(s).slice(1, -1), ...spaceColumns.slice(1), ...hardwareColumns(s)];
  return [
    el(
      "section",
      { id: "disk" },
      el(
        "div",
        { class: "head" },
        el("h1", {}, el("span", { class: "title" }, `Disk ${d.id}`), badge(diskState(s, d))),
        el("div", { class: "tools" }, buttons(s, d)),
      ),
      facts(columns.map((c) => [c.title, c.cell(d)])),
    ),
    problemsAbout(s, keysOf(d.id), (p) => d.state === "unreachable" && p.key === `node-${d.node}`),
    diskCharts(s, d),
    card(
      "on-disk",
      ["Volumes ", quiet(String(volumes.length))],
      null,
      el("p", { class: "note" }, volumeLinks(volumes, 100)),
    ),
  ];
}

/** @param {Status} s */
export function disksPage(s) {
  /** @param {Disk} d */
  const inDetails = (d) => isSuspect(s, d) && buttons(s, d); // the other disks' buttons would not fit
  return [
    problemsOf(s, "disks"),
    activity(s),
    card(
      "disks",
      ["Disks ", quiet(`${s.disks.length} · raw space, including parity`)],
      [viewSwitch("disks"), search("disks", "Search disks"), action("Add disk", () => add(s), "primary")],
      table(
        "disks",
        s.disks,
        [
          ...diskColumns(s),
          ...(showsDetails("disks") ? hardwareColumns(s) : spaceColumns),
          actionsColumn((d) => (showsDetails("disks") ? inDetails(d) : buttons(s, d))),
        ],
        {
          key: (d) => d.id,
          text: (d) => [
            d.id,
            d.node_name,
            d.label,
            d.model ?? "",
            d.serial ?? "",
            d.stable_path ?? "",
            diskState(s, d),
          ],
          empty: "No disks yet.",
        },
      ),
    ),
  ];
}

/**
 * newDisk asks for a device, by default on the given node.
 * @param {Status} s
 * @param {number} preferred
 */
function newDisk(s, preferred) {
  const options = s.nodes
    .filter((n) => n.state === "up" && !n.witness && !n.retiring)
    .toSorted((a, b) => Number(b.id === preferred) - Number(a.id === preferred))
    .map((n) => n.name);
  return [
    { name: "node", label: "Node that has the new disk", options, value: options[0] },
    { name: "path", label: "Path on that node", placeholder: "/dev/disk/by-id/…" },
    { name: "size", label: "Size", optional: true, hint: "Only to create a file as the disk." },
  ];
}

/** offerCandidates lists the blank devices in the open dialog. A click fills in the node and the path. */
async function offerCandidates() {
  const form = $("dialog").querySelector("form");
  const list = el("div", { id: "disk-candidates" }, quiet("Looking for blank devices…"));
  form.after(list); // outside of the form, which is redrawn
  /** @param {api.DiskCandidate} c */
  const choose = (c) => {
    for (const name of /** @type {const} */ (["node", "path"])) {
      /** @type {HTMLInputElement} */ (form.elements.namedItem(name)).value = c[name];
    }
    form.dispatchEvent(new Event("input"));
  };
  /** @param {api.DiskCandidate} c */
  const describe = (c) => [c.node, c.device, bytes(c.size_bytes), c.model, c.serial].filter(Boolean).join(" · ");
  try {
    /** @type {api.DiskCandidates} */
    const found = await request("GET", path("disks", "candidates"));
    list.replaceChildren(
      el("h3", {}, found.devices.length ? "Blank devices" : "No blank device was found"),
      ...found.devices.map((c) =>
        el("button", { type: "button", class: "plain", onclick: () => choose(c) }, describe(c)),
      ),
      ...found.unknown.map((n) => el("p", { class: "quiet" }, `Devices of ${n.node} are unknown: ${n.reason}`)),
    );
  } catch (e) {
    list.replaceChildren(quiet(`The blank devices are unknown: ${e.message}`));
  }
}

/** @param {Values} i */
const newDiskBody = (i) => ({ node: i.node, path: i.path, size_bytes: i.size ? parseSize(i.size) : undefined });
/** @param {Values} i */
const newDiskWords = (i) => [i.path || "PATH", "--node", i.node || "NODE", ...(i.size ? ["--size", i.size] : [])];

/** @param {Status} s */
export function add(s) {
  openDialog({
    title: "Add a disk",
    verb: "Add disk",
    fields: [
      ...newDisk(s, s.self),
      { name: "class", label: "Disk class", optional: true, placeholder: "detected", hint: "ssd, hdd, or a new name." },
    ],
    text: "Clade formats the disk. It refuses a disk that holds data.",
    cli: (i) => clade("disk", "add", newDiskWords(i), classFlags(i)),
    run: (i) => request("POST", path("disks"), { body: { ...newDiskBody(i), class: classOf(i), exclusive: true } }),
  });
  offerCandidates();
}

/**
 * begin sends a request that starts a migration, or its dry run.
 * @param {string} method
 * @param {Disk} d
 * @param {string} what
 * @param {boolean} dry
 * @param {string} started
 * @param {object} [body]
 */
async function begin(method, d, what, dry, started, body) {
  const result = await request(method, path("disks", d.uuid, what), { body, query: { dry_run: dry } });
  return dry ? result : `${started} disk ${d.id}`;
}

/** @param {Status} s @param {Disk} d */
export function replace(s, d) {
  openDialog({
    title: `Replace disk ${d.id}`,
    verb: "Replace",
    dryRun: true,
    confirm: String(d.id),
    fields: newDisk(s, d.node),
    text: `The new disk takes over the data of disk ${d.id} (${d.label} on ${d.node_name}).`,
    cli: (i) => clade("disk", "replace", d.id, newDiskWords(i)),
    run: (i, dry) => begin("POST", d, "replace", dry, "Replacing", newDiskBody(i)),
  });
  offerCandidates();
}

/** @param {Disk} d */
export const evacuate = (d) =>
  openDialog({
    title: `Evacuate disk ${d.id}`,
    verb: "Evacuate",
    dryRun: true,
    text: "Its data migrates to the other disks. Volumes stay online.",
    cli: () => clade("disk", "evacuate", d.id),
    run: (_, dry) => begin("PUT", d, "evacuation", dry, "Evacuating"),
  });

/** @param {Disk} d */
export const keep = (d) =>
  openDialog({
    title: `Keep disk ${d.id}`,
    verb: "Keep",
    text: "The evacuation ends. Data that has already migrated stays where it is.",
    cli: () => clade("disk", "evacuate", d.id, "--undo"),
    run: () => request("DELETE", path("disks", d.uuid, "evacuation")),
  });

/** @param {Disk} d */
export const remove = (d) =>
  openDialog({
    title: `Remove disk ${d.id}`,
    verb: "Remove",
    dryRun: true,
    confirm: String(d.id),
    cli: () => clade("disk", "remove", d.id),
    run: (_, dry) => request("DELETE", path("disks", d.uuid), { query: { dry_run: dry } }),
  });

/** @param {Status} s @param {Disk} d */
export const dismiss = (s, d) =>
  openDialog({
    title: `Dismiss the errors of disk ${d.id}`,
    verb: "Dismiss",
    text: "The disk stays in use, and its count of bad blocks is cleared. Further errors are reported again.",
    cli: () => clade("disk", "dismiss", d.id),
    run: () =>
      request("POST", path("request"), {
        body: { kind: "propose", type: "disk_dismiss", body: { disk: d.id, gen: s.attach_gens[d.id] } },
      }),
  });
