// The volumes' last backups, and restores. Agents do the work, so it continues without this page.
import { request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el, redraw } from "./dom.js";
import { clade, moment, part } from "./format.js";
import { action, actionsColumn, badge, card, clipped, quiet, table, volumeLink } from "./widgets.js";

// Repositories and restores are not in the status. They are fetched again with each new status.
/** @type {{status?: Status, repositories?: api.BackupRepository[], restores?: api.BackupRestore[], error?: string}} */
const fetched = {};

/** @param {Status} s */
function lists(s) {
  if (fetched.status !== s) {
    fetched.status = s;
    Promise.all([request("GET", "/v1/backup-repositories"), request("GET", "/v1/backup-restores")])
      .then(
        ([repositories, restores]) => Object.assign(fetched, { repositories, restores, error: "" }),
        (e) => Object.assign(fetched, { error: e.message }),
      )
      .then(redraw);
  }
  return fetched;
}

/** @param {Status} s */
export function backupsPage(s) {
  const { repositories, restores, error } = lists(s);
  const uncovered = s.volumes.filter((v) => !v.backups).length;
  return [
    restores?.length > 0 && restoresCard(s, restores),
    card(
      "backups",
      ["Backups ", uncovered > 0 && quiet(`${uncovered} of ${s.volumes.length} volumes have none`)],
      repositories?.length > 0 && action("Restore by name", () => restoreByName(repositories)),
      el("p", { class: "error", hidden: !error }, `The restores cannot be listed: ${error}`),
      seriesTable("backups", s.volumes),
    ),
  ];
}

/** @param {Volume} v */
export const backupsCard = (v) => v.backups && card("backups", "Backups", null, seriesTable("volume-backups", [v]));

/** @param {string} name @param {Volume[]} volumes */
const seriesTable = (name, volumes) =>
  table(
    name,
    volumes.flatMap((v) => (v.backups ?? []).map((series) => ({ v, series }))),
    [
      { title: "Volume", sort: (r) => r.v.name, cell: (r) => volumeLink(r.v) },
      {
        title: "Repository",
        look: "wide",
        sort: (r) => r.series.repository,
        cell: (r) => [clipped(r.series.repository), r.series.group && el("div", {}, quiet("with its group"))],
      },
      {
        title: "Last backup",
        sort: (r) => r.series.last_ms,
        cell: (r) => (r.series.last_ms ? moment(r.series.last_ms) : "none"),
      },
      { title: "Kept", look: "number wide", cell: (r) => String(r.series.backups) },
      { title: "State", look: "wrap", cell: (r) => seriesState(r.series) },
      actionsColumn(({ v, series }) => [
        !series.paused && action("Back up now", () => backUp(series)),
        series.last_ms > 0 && action("Restore", () => restoreVolume(v, series)),
      ]),
    ],
    {
      key: (r) => `${r.v.id}/${r.series.repository}/${r.series.group}`,
      empty: "Nothing is backed up. To begin: clade backup repository add --help",
    },
  );

/** @param {api.BackupRun} run */
const runText = (run) => `running on ${run.node}${run.total_bytes ? `: ${part(run.done_bytes, run.total_bytes)}` : ""}`;

/** @param {api.BackupSeries} x */
function seriesState(x) {
  const waiting = !x.last_ms || (x.request && !x.request.ended);
  const text = x.running ? runText(x.running) : x.paused || x.error || (waiting ? "waiting for an agent" : "");
  return [
    x.overdue && badge("failed", "overdue"),
    x.damage.backups > 0 && badge("failed", `${x.damage.backups} damaged`),
    text ? quiet(` ${text}`) : !x.overdue && x.damage.backups === 0 && badge("ok"),
  ];
}

/** @param {api.BackupRestore} x */
function restoreState(x) {
  if (x.error) return [badge("failed"), quiet(` ${x.error}`)];
  if (x.ended) return badge("ok", "restored");
  return quiet(x.running ? runText(x.running) : "waiting for an agent");
}

/** @param {Status} s @param {api.BackupRestore[]} restores */
function restoresCard(s, restores) {
  /** @param {api.BackupRestore} x */
  const target = (x) => s.volumes.find((v) => v.name === x.name);
  return card(
    "restores",
    "Restores",
    null,
    table(
      "restores",
      restores.toReversed(),
      [
        { title: "New volume", cell: (x) => (target(x) ? volumeLink(target(x)) : clipped(x.name)) },
        {
          title: "From",
          look: "wide wrap",
          cell: (x) => `${x.volume}${x.time ? `@${x.time}` : ""} in ${x.repository}`,
        },
        { title: "Requested", look: "wide", cell: (x) => moment(x.created_ms) },
        { title: "State", look: "wrap", cell: restoreState },
      ],
      { key: (x) => x.id },
    ),
  );
}

/** @param {api.BackupSeries} series */
const backUp = ({ repository, volume, group }) =>
  openDialog({
    title: `Back up ${volume ?? `group ${group}`} to ${repository}`,
    verb: "Back up",
    text: "This backup stays until you delete it.",
    cli: () => clade("backup", "create", volume ?? ["--group", group], "--to", repository),
    run: async () => {
      await request("POST", "/v1/backups", { body: { repository, volume, group } });
      return "The backup is requested";
    },
  });

/** @param {Volume} v @param {api.BackupSeries} x */
const restoreVolume = (v, x) => restore({ repository: x.repository, series: x.id, volume: v.name }, []);

/** @param {api.BackupRepository[]} repositories */
const restoreByName = (repositories) =>
  restore({}, [
    { name: "repository", label: "Repository", value: repositories[0].name, options: repositories.map((r) => r.name) },
    { name: "volume", label: "Volume", hint: "It may have been deleted, or be from another cluster" },
  ]);

/**
 * @param {Values} known
 * @param {Field[]} fields these ask for the rest of the source
 */
function restore(known, fields) {
  /** @param {Values} i */
  const specOf = (i) => {
    const { repository, series, volume, time, name } = { ...known, ...i };
    return { repository, series, volume, time, name };
  };
  openDialog({
    title: `Restore ${known.volume ?? "a volume"}`,
    verb: "Restore",
    text: "The backup becomes a new thin volume, which hosts can use once it is complete. No other volume changes.",
    fields: [
      ...fields,
      { name: "name", label: "Name of the new volume" },
      {
        name: "time",
        label: "Newest backup up to",
        optional: true,
        hint: "A time in UTC, such as 2026-03-01 or 2026-03-01T14:30. Default: now",
      },
    ],
    cli: (i) => {
      const x = specOf(i);
      const source = `${x.volume || "VOLUME"}${x.time && `@${x.time}`}`;
      return clade("backup", "restore", source, x.name || "NAME", "--from", x.repository);
    },
    run: async (i) => {
      await request("POST", "/v1/backup-restores", { body: specOf(i) });
      location.hash = "#/backups";
      return `The restore into ${i.name} is requested`;
    },
  });
}
