// Backup repositories and schedules.
import { path, request } from "./api.js";
import { showBackups } from "./backup_restore.js";
import { openDialog } from "./dialog.js";
import { clade, count } from "./format.js";
import { timezoneField, timezoneFlags } from "./volume_actions.js";
import { action, actionsColumn, badge, card, clipped, none, quiet, table, tail } from "./widgets.js";

/** @param {api.BackupRepository} r */
const verifyPercent = (r) => Number(r.verify_percent.toFixed(2));

/** @param {Status} s @param {api.BackupRepository} r */
function repositoryState(s, r) {
  if (r.error) return [badge("failed", "failing"), quiet(` ${r.error}`)];
  const check = s.notices?.find((x) => s.nodes.some((n) => x.key === `backup-agent-${n.name}-${r.name}`));
  if (check) return [badge("degraded"), quiet(` ${check.what}`)];
  return r.suspended ? badge("suspended") : quiet(r.read_only ? "read-only" : "read-write");
}

/** @param {Status} s @param {api.BackupRepository[]} repositories */
export const repositoriesCard = (s, repositories) =>
  card(
    "backup-repositories",
    "Repositories",
    null,
    table(
      "backup-repositories",
      repositories,
      [
        { title: "Name", cell: (r) => clipped(r.name) },
        { title: "Location", look: "wide", cell: (r) => tail(r.url, `${r.url} ${r.endpoint ?? ""}`) },
        { title: "Lock", look: "wide", cell: (r) => (r.lock_days ? count(r.lock_days, "day") : none()) },
        { title: "Rate limit", look: "number wide", cell: (r) => (r.mbps ? `${r.mbps} MB/s` : none()) },
        { title: "Verified daily", look: "number wide", cell: (r) => `${verifyPercent(r)}%` },
        { title: "State", look: "wrap", cell: (r) => repositoryState(s, r) },
        { title: "Contents", cell: (r) => showBackups(r.name) },
        actionsColumn((r) => [
          r.suspended && action("Resume", () => resume(r)),
          action("Edit", () => editRepository(r)),
        ]),
      ],
      { key: (r) => r.name, empty: "There is none. To add one, run on a node: clade backup repository add --help" },
    ),
  );

/** @param {{name: string}} r */
export const resume = (r) =>
  openDialog({
    title: `Resume backups to ${r.name}`,
    verb: "Resume",
    text: "Do not resume if the recovery was a drill. Each schedule starts again with a full backup.",
    cli: () => clade("backup", "repository", "resume", r.name),
    run: () => request("PATCH", path("backup-repositories", r.name), { body: { resume: true } }),
  });

/** @param {api.BackupRepository} r */
function editRepository(r) {
  const number = { type: "number", min: 0, step: "any" };
  openDialog({
    title: `Edit repository ${r.name}`,
    verb: "Save",
    fields: [
      {
        ...number,
        name: "mbps",
        label: "Upload limit of each agent, in MB/s",
        value: r.mbps ?? 0,
        hint: "0: unlimited",
      },
      { ...number, name: "verify", label: "Percentage of the data verified daily", value: verifyPercent(r), max: 100 },
    ],
    cli: (i) => clade("backup", "repository", "set", r.name, "--mbps", i.mbps, "--verify-percent", i.verify),
    run: (i) => {
      const percent = Number(i.verify) === verifyPercent(r) ? undefined : Number(i.verify);
      const body = { mbps: Number(i.mbps), verify_percent: percent };
      return request("PATCH", path("backup-repositories", r.name), { body });
    },
  });
}

const periods = /** @type {const} */ (["hourly", "daily", "weekly", "monthly"]);
const selections = /** @type {const} */ (["volume", "group", "label"]);

/** @param {Partial<api.BackupSchedule>} x */
const selectionOf = (x) => selections.find((kind) => x[kind]);

/** @param {Partial<api.BackupSchedule>} x */
const selectionText = (x) => (x.all ? "all volumes" : `${selectionOf(x)} ${x[selectionOf(x)]}`);

/** @param {Partial<api.BackupSchedule>} x @param {...string} flags */
function scheduleCommand(x, ...flags) {
  const kind = selectionOf(x);
  const named = kind && kind !== "volume" ? [`--${kind}`, x[kind]] : x.volume || "NAME";
  return clade("backup", "schedule", x.all ? "--all" : named, "--to", x.repository, flags);
}

/** @param {api.BackupKeep} keep */
const keepText = (keep) =>
  periods
    .filter((period) => keep[period])
    .map((period) => `${keep[period]} ${period}`)
    .join(", ");

/** @param {api.BackupSchedule[]} schedules @param {api.BackupRepository[]} repositories */
export const schedulesCard = (schedules, repositories) =>
  card(
    "backup-schedules",
    "Schedules",
    action("Add a schedule", () => editSchedule({}, repositories)),
    table(
      "backup-schedules",
      schedules,
      [
        { title: "For", sort: selectionText, cell: (x) => clipped(selectionText(x)) },
        { title: "Repository", look: "wide", cell: (x) => clipped(x.repository) },
        { title: "Keeps", look: "wrap", cell: (x) => keepText(x.keep) },
        { title: "Start", look: "wide", cell: (x) => `${x.start ?? "00:00"} ${x.timezone ?? "UTC"}` },
        actionsColumn((x) => [
          action("Edit", () => editSchedule(x, repositories)),
          action("Remove", () => removeSchedule(x)),
        ]),
      ],
      { key: (x) => `${x.repository}/${selectionText(x)}`, empty: "No backups are scheduled." },
    ),
  );

/** @param {Partial<api.BackupSchedule>} body @param {boolean} dry */
const setSchedule = (body, dry) => request("POST", "/v1/backup-schedules", { body, query: { dry_run: dry } });

/**
 * editSchedule asks for the counts, and for the selection and the repository unless they are known.
 * @param {Partial<api.BackupSchedule>} known
 * @param {api.BackupRepository[]} repositories
 */
export function editSchedule(known, repositories) {
  const selected = Boolean(known.all || selectionOf(known));
  const keep = known.keep ?? { daily: 7 };
  const names = repositories.map((r) => r.name);
  /** @param {Values} i */
  const scheduleOf = (i) => ({
    ...(selected ? known : { [i.kind]: i.kind === "all" || i.name }),
    repository: known.repository ?? i.repository,
    keep: Object.fromEntries(periods.map((period) => [period, Number(i[period])])),
    start: i.start,
    timezone: i.timezone || undefined,
  });
  openDialog({
    title: selected ? `Schedule backups of ${selectionText(known)}` : "Schedule backups",
    verb: "Save",
    dryRun: true,
    fields: [
      !selected && { name: "kind", label: "Select volumes by", value: "all", options: ["all", ...selections] },
      !selected && { name: "name", label: "Volume, group or label", optional: true },
      !known.repository && { name: "repository", label: "Repository", value: names[0], options: names },
      ...periods.map((name) => ({ name, label: `Keep ${name}`, type: "number", min: 0, value: keep[name] ?? 0 })),
      { name: "start", label: "Start time", value: known.start, optional: true, placeholder: "00:00" },
      timezoneField(known.timezone),
    ].filter(Boolean),
    cli: (i) =>
      scheduleCommand(
        scheduleOf(i),
        ...[...periods, "start"].flatMap((x) => (i[x] ? [`--${x}`, i[x]] : [])),
        ...timezoneFlags(i, known),
      ),
    run: (i, dry) => {
      if (i.kind === "all" && i.name) throw new Error("Choose whether that is a volume, a group or a label.");
      return setSchedule(scheduleOf(i), dry);
    },
  });
}

/** @param {api.BackupSchedule} x */
const removeSchedule = (x) =>
  openDialog({
    title: `Remove the backup schedule of ${selectionText(x)}`,
    verb: "Remove",
    dryRun: true,
    cli: () => scheduleCommand(x, "--off"),
    run: (_, dry) => setSchedule({ ...x, keep: {}, start: "", timezone: undefined }, dry),
  });
