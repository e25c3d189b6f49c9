// The changes that can be made to a volume. Requests name it by id, because its address may belong
// to a new volume by the time that a dialog is confirmed.
import { path, request } from "./api.js";
import { classFields, classFlags, classOf } from "./classes.js";
import { openDialog } from "./dialog.js";
import { bytes, clade, count, moment, parseSize } from "./format.js";
import { hasNVMe, hasSAN, nvmeOf } from "./nvme.js";
import { domainFields, domainOf } from "./racks.js";

export const periods = /** @type {const} */ (["hourly", "daily", "weekly", "monthly"]);

/** @param {Volume} v @param {...string} rest */
export const of = (v, ...rest) => path("volumes", `id:${v.id}`, ...rest);
/** @param {Volume} v */
export const nameOf = (v) => v.name || v.address;
/** @param {Volume} v @param {api.Snapshot} x */
const ref = (v, x) => `${v.address}@${x.name}`;
/** @param {Values} input */
const force = (input) => input.force && "--force";
/**
 * @param {string} name
 * @param {string} label
 * @param {number} value
 * @param {string} [step]
 * @returns {Field}
 */
export const amount = (name, label, value, step) => ({
  name,
  label,
  value: value || "",
  type: "number",
  min: 0,
  step,
  optional: true,
});

/**
 * lossOf asks a dry run what its change would lose.
 * @param {string} route
 * @param {object} body
 * @returns {Promise<string | undefined>}
 */
export const lossOf = async (route, body) => (await request("POST", route, { body })).loss;

/** @param {object} body */
async function create(body) {
  const v = await request("POST", path("volumes"), { body: { ...body, exclusive: true } });
  location.hash = `#/volumes/${v.address}`;
  return `Created ${v.name} (${v.address}) with ${bytes(v.size_bytes)} and layout ${v.layout}. ${protection(v)}`;
}

/**
 * protection says which failures a new volume tolerates now, whatever its layout promises.
 * @param {{health: string, tolerates: number}} v
 */
export function protection({ health, tolerates }) {
  if (health !== "healthy" && health !== "degraded") return `It is ${health}.`;
  return `It is ${health}, and ${tolerates ? `tolerates ${count(tolerates, "failed disk")}` : "has no redundancy"}.`;
}

/** @param {Status} s @returns {Field[]} */
const transportFields = (s) =>
  hasNVMe(s)
    ? [{ name: "nvme", type: "checkbox", label: "Attach over NVMe/TCP (implied for a host without MAC addresses)" }]
    : [];

/** @param {Status} s @returns {Field[]} */
export function accessFields(s) {
  const hosts = { name: "hosts", flag: "attach", label: "Attach to hosts", optional: true, placeholder: "web1, web2" };
  if (!hasSAN(s)) return [{ ...hosts, hint: "Only attached hosts can use a volume." }, ...transportFields(s)];
  const hint = `open admits every AoE host. The cluster's default is ${s.default_access ?? "open"}.`;
  return [
    { name: "access", label: "Access", options: ["default", "open", "nobody"], hint },
    { ...hosts, label: "Or attach to hosts" },
    ...transportFields(s),
  ];
}

const strictText = "Strict volumes read more slowly, but are safe on nodes that can be paused, as in a cloud.";

/**
 * accessOf returns the part of a new volume's specification that accessFields describe.
 * @param {Values} i
 * @returns {{ access?: string, hosts?: string[], nvme?: boolean }}
 */
export function accessOf(i) {
  const hosts = i.hosts.split(/[\s,]+/).filter(Boolean);
  return {
    access: ["open", "nobody"].includes(i.access) ? i.access : undefined,
    hosts: hosts.length ? hosts : undefined,
    nvme: i.nvme || undefined,
  };
}

/** @param {Values} i */
export function accessFlags(i) {
  const { access, hosts, nvme } = accessOf(i);
  return [
    ...(access ? ["--access", access] : []),
    ...(hosts ? ["--attach", hosts.join(",")] : []),
    ...(nvme ? ["--nvme"] : []),
  ];
}

/** @param {Status} s */
export const createVolume = (s) =>
  openDialog({
    title: "Create a volume",
    verb: "Create",
    fields: [
      { name: "name", label: "Name" },
      { name: "size", label: "Size", value: "100GiB", hint: "G and GiB are powers of 1024, GB of 1000." },
      {
        name: "layout",
        label: "Layout",
        optional: true,
        placeholder: "automatic",
        hint: "Data and parity shards, such as 2+1.",
      },
      ...domainFields(s),
      ...classFields(s),
      { name: "thin", type: "checkbox", label: "Thin provisioning: allocate space as data is written" },
      { name: "strict", label: "Strict", options: ["default", "on", "off"], hint: strictText },
      ...accessFields(s),
    ],
    cli: (i) =>
      clade(
        "volume",
        "create",
        i.name || "NAME",
        "--size",
        i.size,
        i.layout ? ["--layout", i.layout] : [],
        domainOf(i) ? ["--domain", i.domain] : [],
        classFlags(i),
        i.thin && "--thin",
        i.strict === "on" && "--strict",
        i.strict === "off" && "--strict=false",
        accessFlags(i),
      ),
    run: (i) =>
      create({
        name: i.name,
        size_bytes: parseSize(i.size),
        thin: i.thin,
        strict: i.strict === "on" || undefined,
        not_strict: i.strict === "off" || undefined,
        layout: i.layout || undefined,
        failure_domain: domainOf(i),
        class: classOf(i),
        ...accessOf(i),
      }),
  });

/** @param {Status} s @param {Volume} v @param {api.Snapshot} x */
export const copySnapshot = (s, v, x) =>
  openDialog({
    title: `Copy ${x.name} to a new volume`,
    verb: "Copy",
    text: "The new volume is a full, independent copy. The copy continues if you leave this page.",
    fields: [{ name: "name", label: "Name of the new volume" }, ...classFields(s), ...accessFields(s)],
    cli: (i) => clade("volume", "create", i.name || "NAME", "--from", ref(v, x), classFlags(i), accessFlags(i)),
    run: (i) =>
      create({ name: i.name, from_snapshot: { volume: v.address, snapshot: x.id }, class: classOf(i), ...accessOf(i) }),
  });

/** @param {Volume} v */
export function grow(v) {
  /** @param {Values} i */
  const sizeOf = (i) => {
    const size = i.size.startsWith("+") ? v.size_bytes + parseSize(i.size.slice(1)) : parseSize(i.size);
    if (size <= v.size_bytes) throw new Error(`The volume already has ${bytes(v.size_bytes)}, and cannot shrink.`);
    return size;
  };
  openDialog({
    title: `Grow ${nameOf(v)}`,
    verb: "Grow",
    text: `The volume has ${bytes(v.size_bytes)}, and stays online. Volumes cannot shrink.`,
    fields: [{ name: "size", label: "New size", value: "+10GiB", hint: "A leading + adds to the present size." }],
    cli: (i) => clade("volume", "grow", v.address, "--size", i.size),
    guard: (i) => lossOf(of(v, "growth", "dry-run"), { size_bytes: sizeOf(i) }),
    run: async (i) => {
      const size = sizeOf(i);
      await request("PATCH", of(v), { body: { size_bytes: size, from_bytes: v.size_bytes } });
      return `Growing ${nameOf(v)} to ${bytes(size)}`;
    },
  });
}

/** @param {Volume} v */
export const toggleStrict = (v) =>
  openDialog({
    title: `Strict mode of ${nameOf(v)}`,
    verb: v.strict ? "Turn off" : "Turn on",
    text: `${strictText} The volume stays online, and its I/O pauses briefly.`,
    cli: () => clade("volume", "strict", v.address, v.strict ? "off" : "on"),
    run: () => request("PATCH", of(v), { body: { strict: !v.strict } }),
  });

/** @param {Volume} v */
export const rename = (v) =>
  openDialog({
    title: `Rename ${nameOf(v)}`,
    verb: "Rename",
    text: `Hosts are not affected: the address stays ${v.address}.`,
    fields: [{ name: "name", label: "New name", value: v.name }],
    cli: (i) => clade("volume", "rename", v.address, i.name || "NAME"),
    run: (i) => request("PATCH", of(v), { body: { name: i.name } }),
  });

/** @param {Volume} v */
export const limit = (v) =>
  openDialog({
    title: `Limit ${nameOf(v)}`,
    verb: "Set limit",
    text:
      "The QoS limit applies to all hosts of the volume together. Leave a field empty for no limit. " +
      "A large request counts once here, but once for each frame in the IOPS chart.",
    fields: [amount("iops", "IOPS", v.limit?.iops), amount("mbps", "Throughput in MB/s", v.limit?.mbps, "any")],
    cli: (i) => clade("volume", "limit", v.address, "--iops", i.iops || 0, "--mbps", i.mbps || 0),
    run: (i) => request("PATCH", of(v), { body: { limit: { iops: Number(i.iops), mbps: Number(i.mbps) } } }),
  });

/** @param {Volume} v */
export const changeLayout = (v) =>
  openDialog({
    title: `Change the layout of ${nameOf(v)}`,
    verb: "Migrate",
    dryRun: true,
    text: `The volume has layout ${v.layout}, and stays online while its data migrates.`,
    fields: [{ name: "layout", label: "New layout", hint: "Data and parity shards, such as 4+2." }],
    cli: (i) => clade("volume", "migrate", v.address, "--layout", i.layout || "K+M"),
    run: async (i, dry) => {
      const result = await request("PUT", of(v, "migration"), { body: { layout: i.layout }, query: { dry_run: dry } });
      return dry ? result : result.effects.join(" ");
    },
  });

/** @param {Volume} v */
export const scrub = (v) =>
  openDialog({
    title: `Scrub ${nameOf(v)}`,
    verb: "Start scrub",
    text: "A scrub reads all of the volume, verifies checksums and parity, and repairs what it can. The volume stays online.",
    cli: () => clade("volume", "scrub", v.address),
    run: async () => {
      await request("POST", of(v, "scrub"));
      return `Scrubbing ${nameOf(v)}`;
    },
  });

/** @param {Status} s @param {Volume} v */
export function handOff(s, v) {
  const options = s.nodes
    .filter((n) => n.id !== v.owner && n.state === "up" && !n.witness && !n.draining)
    .map((n) => n.name);
  openDialog({
    title: `Hand off ${nameOf(v)}`,
    verb: "Hand off",
    text: options.length
      ? "Another node serves the volume. Hosts notice a short pause."
      : "No other node can serve the volume now.",
    fields: [{ name: "node", label: "New owner", options, value: options[0] }],
    cli: (i) => clade("handoff", v.address, i.node || "NODE"),
    run: (i) => request("PATCH", of(v), { body: { node: i.node } }),
  });
}

/**
 * deletionText promises the trash only if the dry run does, for each of its volumes.
 * @param {api.Result} plan
 */
export function deletionText(plan) {
  if (!plan) return "";
  const deletions = plan.effects.filter((text) => text.startsWith("Volume "));
  if (!deletions.every((text) => text.includes("will be moved to the trash"))) return "This cannot be undone.";
  return deletions.length > 1
    ? "You can undelete them while they are in the trash."
    : "You can undelete it while it is in the trash.";
}

/** @param {Volume} v */
export const deleteVolume = (v) =>
  openDialog({
    title: `Delete ${nameOf(v)}`,
    verb: "Delete volume",
    dryRun: true,
    confirm: nameOf(v),
    text: deletionText,
    force: "Delete the volume although it is in use",
    cli: (i) => clade("volume", "delete", v.address, force(i)),
    run: async (i, dry) => {
      const result = await request("DELETE", of(v), {
        query: { force: i.force, dry_run: dry, delete_snapshots: true },
      });
      if (!dry) location.hash = "#/volumes";
      return result;
    },
  });

/** @returns {Field} */
export const snapshotNameField = () => ({
  name: "name",
  label: "Name",
  value: `manual-${new Date().toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-")}`,
});

/** @param {api.Schedule} [now] */
export const keptText = (now) =>
  periods
    .filter((p) => now?.[p])
    .map((p) => `${now[p]} ${p}`)
    .join(", ") + (now?.timezone ? ` (${now.timezone})` : "");
/**
 * schedulesText describes the own schedule of a volume or group, and the schedules for many volumes.
 * @param {api.Schedule} own
 * @param {Volume} [v] the volume, or a member of the group
 */
export function schedulesText(own, v) {
  const [kept, ruled] = [own, v?.room?.schedule_by_rules].map(keptText);
  const all = [kept && `the schedule keeps ${kept}`, ruled && `schedules for many volumes keep ${ruled}`];
  return all.filter(Boolean).join("; ") || "no schedule";
}
/** @param {api.Schedule} [now] */
export const scheduleFields = (now) => [
  ...periods.map((p) => amount(p, p[0].toUpperCase() + p.slice(1), now?.[p])),
  timezoneField(now?.timezone),
  {
    name: "when_full",
    label: "When the disks are full",
    options: ["wait", "delete"],
    value: now?.delete_when_full ? "delete" : "wait",
    hint: "wait: writes wait for space. delete: scheduled snapshots and recovery points are deleted.",
  },
];
/** @param {string} [value] @returns {Field} */
export function timezoneField(value) {
  const own = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  const zones = [...new Set([own, "UTC", ...Intl.supportedValuesOf("timeZone")])];
  /** A browser lists only one name of each zone, so any other gets the usual capitals. */
  const capitalized = (/** @type {string} */ text) => text.replace(/(?<=^|[/_])[a-z]/g, (c) => c.toUpperCase());
  return {
    name: "timezone",
    label: "Time zone",
    value,
    optional: true,
    placeholder: "UTC",
    suggestions: zones,
    complete: (text) => zones.find((zone) => zone.toLowerCase() === text.toLowerCase()) ?? capitalized(text),
    hint: `This browser is in ${own}.`,
  };
}
/** @param {Values} i @param {{timezone?: string}} [now] */
export const timezoneFlags = (i, now) => (i.timezone || now?.timezone ? ["--timezone", i.timezone || "UTC"] : []);
/** @param {Values} i @param {api.Schedule} [now] */
export const scheduleFlags = (i, now) =>
  periods.some((p) => Number(i[p])) || i.when_full === "delete"
    ? [...periods.flatMap((p) => [`--${p}`, i[p] || 0]), ...timezoneFlags(i, now), "--when-full", i.when_full]
    : "--off";
/** @param {Values} i */
export const scheduleOf = (i) => ({
  ...Object.fromEntries(periods.map((p) => [p, Number(i[p])])),
  delete_when_full: i.when_full === "delete" || undefined,
  timezone: i.timezone || undefined,
});

/** @param {Volume} v */
export const snapshot = (v) =>
  openDialog({
    title: `Take a snapshot of ${nameOf(v)}`,
    verb: "Take snapshot",
    text: "A snapshot is a crash-consistent, point-in-time image. The volume stays online.",
    fields: [snapshotNameField()],
    cli: (i) => clade("snapshot", "create", v.address, i.name || "NAME"),
    run: (i) => request("POST", of(v, "snapshots"), { body: { name: i.name, exclusive: true } }),
  });

/** @param {Volume} v */
export function schedule(v) {
  const now = v.room?.schedule;
  openDialog({
    title: `Schedule snapshots of ${nameOf(v)}`,
    verb: "Set schedule",
    text: "Enter how many snapshots of each kind to keep. Scheduled snapshots beyond these numbers are deleted.",
    fields: scheduleFields(now),
    cli: (i) => clade("snapshot", "schedule", v.address, scheduleFlags(i, now)),
    guard: (i) => lossOf(of(v, "schedule", "dry-run"), scheduleOf(i)),
    run: (i) => request("PUT", of(v, "schedule"), { body: scheduleOf(i) }),
  });
}

/** @param {Volume} v @param {api.Snapshot} x */
export const rollBack = (v, x) =>
  openDialog({
    title: `Roll ${nameOf(v)} back to ${x.name}`,
    verb: "Roll back",
    dryRun: true,
    confirm: nameOf(v),
    text: `The volume returns to its state of ${moment(x.created_ms)}.`,
    force: "Roll back although the volume is in use",
    cli: (i) => clade("snapshot", "rollback", ref(v, x), force(i)),
    run: async (i, dry) => {
      const result = await request("POST", of(v, "snapshots", x.id, "rollback"), {
        query: { force: i.force, dry_run: dry },
      });
      return !dry && result.undo_snapshot
        ? `Rolled back. Snapshot ${result.undo_snapshot} holds the previous state.`
        : result;
    },
  });

/** @param {Volume} v @param {api.Snapshot} x */
export const deleteSnapshot = (v, x) =>
  openDialog({
    title: `Delete snapshot ${x.name}`,
    verb: "Delete snapshot",
    dryRun: true,
    confirm: x.name,
    text: "This cannot be undone.",
    cli: () => clade("snapshot", "delete", ref(v, x)),
    run: (_, dry) => request("DELETE", of(v, "snapshots", x.id), { query: { dry_run: dry } }),
  });

/** @param {Volume} v @param {api.Snapshot} x */
export const exportSnapshot = (v, x) =>
  openDialog({
    title: `Export ${x.name}`,
    verb: "Export",
    text: "AoE hosts can read the snapshot at an address of its own. NVMe/TCP hosts need a clone instead.",
    cli: () => clade("snapshot", "export", ref(v, x)),
    run: async () =>
      `Exported as ${(await request("PUT", of(v, "snapshots", x.id, "export"), { body: {} })).export.address}`,
  });

/** @param {Volume} v @param {api.Snapshot} x */
export const unexport = (v, x) =>
  openDialog({
    title: `Unexport ${x.name}`,
    verb: "Unexport",
    text: `Hosts can no longer read ${x.export.address}. The snapshot is kept.`,
    cli: () => clade("snapshot", "unexport", x.export.address),
    run: () => request("DELETE", of(v, "snapshots", x.id, "export")),
  });

/** @param {Status} s @param {Volume} v */
export function attach(s, v) {
  const sharedText = "Shared: the hosts coordinate their writes, as in a cluster file system";
  const options = s.hosts.map((h) => h.name).filter((name) => !v.attached?.includes(name));
  /** @type {Field[]} */
  const fields = [
    { name: "host", label: "Host", options, value: options[0] },
    ...(hasSAN(s) ? transportFields(s) : []),
    ...(v.attached?.length && !v.shared ? [{ name: "shared", type: "checkbox", label: sharedText }] : []),
  ];
  /** @param {Values} i */
  const nvme = (i) => i.nvme || !hasSAN(s);
  openDialog({
    title: `Attach ${nameOf(v)}`,
    verb: "Attach",
    force: "Attach although other hosts that use the volume lose access",
    text: options.length
      ? "Only attached hosts can read and write the volume."
      : "There is no host to attach. Add one on the Hosts page first.",
    fields,
    cli: (i) =>
      clade("volume", "attach", v.address, i.host || "HOST", nvme(i) && "--nvme", i.shared && "--shared", force(i)),
    run: (i) =>
      request("PUT", of(v, "attachments", i.host), { query: { nvme: nvme(i), shared: i.shared, force: i.force } }),
  });
}

/** @param {Volume} v @param {string} host */
export const detach = (v, host) =>
  openDialog({
    title: `Detach ${nameOf(v)} from ${host}`,
    verb: "Detach",
    text: `${host} loses access immediately. Unmount the volume there first, or unwritten data is lost.`,
    confirm: nvmeOf(v, host) || v.clients?.some((c) => c.host === host && c.open) ? host : undefined,
    cli: () => clade("volume", "detach", v.address, host),
    run: () => request("DELETE", of(v, "attachments", host)),
  });
