// The Backups page: how each volume is protected. Agents do the work, so it continues without this page.
import { path, request } from "./api.js";
import { backupTime, listPage, restoreByName, restoreGroup, restoreVolume, showBackups } from "./backup_restore.js";
import { editSchedule, repositoriesCard, schedulesCard } from "./backup_settings.js";
import { openDialog } from "./dialog.js";
import { el, redraw } from "./dom.js";
import { clade, moment, part } from "./format.js";
import { problemsOf } from "./problems.js";
import {
  action,
  actionsColumn,
  badge,
  card,
  clipped,
  groupLink,
  none,
  quiet,
  search,
  table,
  volumeLink,
} from "./widgets.js";

/**
 * These lists are not in the status. They are fetched again with each new status.
 * @type {{status?: Status, repositories?: api.BackupRepository[], schedules?: api.BackupSchedule[],
 *   idle?: api.BackupSeries[], restores?: api.BackupRestore[], error?: string}}
 */
const fetched = {};

/** @param {Status} s */
function lists(s) {
  if (fetched.status !== s) {
    fetched.status = s;
    Promise.all(["repositories", "schedules", "idle-series", "restores"].map((x) => request("GET", `/v1/backup-${x}`)))
      .then(
        ([repositories, schedules, idle, restores]) =>
          Object.assign(fetched, { repositories, schedules, idle, restores, error: "" }),
        (e) => Object.assign(fetched, { error: e.message }),
      )
      .then(redraw);
  }
  return fetched;
}

/** @param {api.BackupSeries} x */
const isScheduled = (x) => Object.values(x.keep).some(Boolean);

/** @param {Status} s @param {string} which a repository, or REPOSITORY/SERIES */
export function backupsPage(s, which) {
  if (which) return listPage(which);
  const { repositories, schedules, idle, restores, error } = lists(s);
  const uncovered = s.volumes.filter((v) => !v.backups?.some(isScheduled)).length;
  return [
    problemsOf(s, "backups"),
    Boolean(error) && el("p", { class: "error" }, `Repositories, schedules and restores may be out of date: ${error}`),
    restores?.length > 0 && restoresCard(s, restores),
    repositories && repositoriesCard(s, repositories),
    repositories?.length > 0 && schedulesCard(schedules, repositories),
    card(
      "backups",
      ["Volumes ", uncovered > 0 && quiet(`${uncovered} of ${s.volumes.length} without a backup schedule`)],
      [
        search("backups", "Search volumes"),
        repositories?.length > 0 && action("Restore by name", () => restoreByName(repositories)),
      ],
      seriesTable("backups", s.volumes),
    ),
    idle?.length > 0 && idleCard(idle),
  ];
}

/** @param {Volume} v */
export const backupsCard = (v) => v.backups && card("backups", "Backups", null, seriesTable("volume-backups", [v]));

/** @type {Column<{series?: api.BackupSeries, v?: Volume, name?: string}>[]} an unprotected volume has no series */
const seriesColumns = [
  {
    title: "Repository",
    look: "wide",
    sort: ({ series }) => series?.repository ?? "",
    cell: ({ series }) => [clipped(series?.repository), series?.group && el("div", {}, quiet("as a group"))],
  },
  {
    title: "Last backup",
    sort: ({ series }) => series?.last_ms ?? 0,
    cell: ({ series }) => (series?.last_ms ? moment(series.last_ms) : "none"),
  },
  {
    title: "Last verified",
    look: "wide",
    sort: ({ series }) => series?.verified_ms ?? 0,
    cell: ({ series }) => (series?.verified_ms ? moment(series.verified_ms) : series ? quiet("not yet") : none()),
  },
  { title: "Kept", look: "number wide", cell: ({ series }) => String(series?.backups ?? 0) },
  {
    title: "State",
    look: "wrap",
    cell: ({ series }) => (series ? seriesState(series) : badge("degraded", "unprotected")),
  },
  { title: "History", cell: ({ series }) => series?.last_ms > 0 && showBackups(series.repository, series.id) },
];

/** @param {string} name @param {Volume[]} volumes */
const seriesTable = (name, volumes) =>
  table(
    name,
    volumes.flatMap((v) => (v.backups ?? [undefined]).map((series) => ({ v, series }))),
    [
      { title: "Volume", sort: (r) => r.v.name, cell: (r) => volumeLink(r.v) },
      ...seriesColumns,
      actionsColumn(({ v, series }) => (series ? seriesActions(v, series) : unprotectedActions(v))),
    ],
    {
      key: (r) => `${r.v.id}/${r.series?.repository}/${r.series?.group}`,
      text: (r) => [r.v.name, r.v.address, r.series?.repository ?? "unprotected"],
      empty: "There are no volumes.",
    },
  );

/** @param {Volume} v @param {api.BackupSeries} series */
const seriesActions = (v, series) => [
  !series.paused && action("Back up now", () => backUp(series)),
  series.last_ms > 0 && action("Restore", () => restoreVolume(v, series)),
  restoreGroupAction(series),
  !isScheduled(series) &&
    action("Schedule", () =>
      editSchedule({ repository: series.repository, volume: series.volume, group: series.group }, []),
    ),
  acknowledgeAction(series),
];

/** @param {api.BackupSeries} x */
const restoreGroupAction = (x) => Boolean(x.group) && x.last_ms > 0 && action("Restore group", () => restoreGroup(x));

/** @param {Volume} v */
function unprotectedActions(v) {
  const writable = fetched.repositories?.filter((r) => !r.read_only) ?? [];
  const selection = v.group ? { group: v.group } : { volume: v.name };
  return (
    writable.length > 0 && [
      action("Back up now", () =>
        backUp(
          selection,
          writable.map((r) => r.name),
        ),
      ),
      action("Schedule", () => editSchedule(selection, writable)),
    ]
  );
}

/** @param {api.BackupSeries[]} idle */
const idleCard = (idle) =>
  card(
    "idle-backups",
    "Deleted volumes and ended series",
    search("idle-backups", "Search names"),
    table(
      "idle-backups",
      idle.toReversed().map((series) => ({ series, name: series.volume ?? series.group })),
      [
        { title: "Name", sort: (r) => r.name, cell: (r) => clipped(r.name) },
        ...seriesColumns,
        actionsColumn((r) => [restoreGroupAction(r.series), acknowledgeAction(r.series)]),
      ],
      { key: (r) => r.series.id, text: (r) => [r.name, r.series.id] },
    ),
  );

/** @param {api.BackupRun} run */
function runText(run) {
  if (run.waiting) return `waiting: ${run.waiting}`;
  const progress = run.total_bytes ? `: ${part(run.done_bytes, run.total_bytes)}` : "";
  return `${run.kind === "verify" ? "verifying" : "running"} on ${run.node}${progress}`;
}

/** @param {api.BackupSeries} x */
function activity(x) {
  if (x.running) return runText(x.running);
  if (x.queued) return "queued behind backups of a similar size";
  const waiting = (!x.last_ms && isScheduled(x)) || (x.request && !x.request.ended);
  return x.paused || x.error || x.verify_error || (waiting ? "waiting for an agent" : "");
}

/**
 * seriesState is green only if the volume has intact backups, and will get more.
 * @param {api.BackupSeries} x
 */
function seriesState(x) {
  const text = activity(x);
  const badges = [
    x.overdue && badge("failed", "overdue"),
    x.damage.backups > 0 && badge("failed", `${x.damage.backups} damaged`),
    x.lost > 0 && badge("failed", `${x.lost} lost`),
    x.verify_error && badge("failed", "unverified"),
    x.error && badge("degraded", "failing"),
    x.idle ? badge("", "idle") : !isScheduled(x) && badge("degraded", "no schedule"),
  ].filter(Boolean);
  return text || badges.length ? [badges, quiet(` ${text}`)] : badge("ok");
}

/** @param {api.BackupSeries} x */
const acknowledgeAction = (x) =>
  x.damage.backups > (x.acknowledged ?? 0) && action("Acknowledge", () => acknowledge(x));

/** @param {api.BackupSeries} x */
export const acknowledge = (x) =>
  openDialog({
    title: `Acknowledge the damaged backups of ${x.volume ?? x.group}`,
    verb: "Acknowledge",
    text: "They no longer count as a problem. Nothing is deleted, and further damage is reported again.",
    cli: () => clade("backup", "acknowledge", x.id),
    run: () => request("PATCH", path("backup-series", x.id), { body: { acknowledge: true } }),
  });

/** @param {api.BackupRestore} x */
function restoreState(x) {
  if (x.error) return [badge("failed"), quiet(` ${x.error}`)];
  if (x.ended) return badge("ok", "restored");
  return quiet(x.running ? runText(x.running) : "waiting for an agent");
}

/** @param {Status} s @param {api.BackupRestore[]} restores */
function restoresCard(s, restores) {
  /** @param {api.BackupRestore} x */
  const target = (x) => {
    if (x.group) return s.groups?.some((g) => g.name === x.name) ? groupLink(x.name) : clipped(x.name);
    const volume = s.volumes.find((v) => v.name === x.name);
    return volume ? volumeLink(volume) : clipped(x.name);
  };
  return card(
    "restores",
    "Restores",
    null,
    table(
      "restores",
      restores.toReversed(),
      [
        { title: "Restored as", cell: target },
        {
          title: "From",
          look: "wide wrap",
          cell: (x) =>
            `${x.group ? `group ${x.group}` : x.volume}${x.time ? `@${backupTime(x.time)}` : ""} in ${x.repository}`,
        },
        { title: "Requested", look: "wide", cell: (x) => moment(x.created_ms) },
        { title: "State", look: "wrap", cell: restoreState },
      ],
      { key: (x) => x.id },
    ),
  );
}

/**
 * @param {Partial<api.BackupSeries>} series
 * @param {string[]} [choices] the repositories to offer if the volume has no series yet
 */
const backUp = ({ repository, volume, group }, choices) =>
  openDialog({
    title: `Back up ${volume ?? `group ${group}`}${repository ? ` to ${repository}` : ""}`,
    verb: "Back up",
    text: "This backup stays until you delete it.",
    fields: choices ? [{ name: "repository", label: "Repository", value: choices[0], options: choices }] : [],
    cli: (i) => clade("backup", "create", volume ?? ["--group", group], "--to", repository ?? i.repository),
    run: async (i) => {
      await request("POST", "/v1/backups", { body: { repository: repository ?? i.repository, volume, group } });
      return "The backup is requested";
    },
  });
