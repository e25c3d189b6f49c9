// The list of the backups in a repository, and the dialogs that restore one.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el, redraw } from "./dom.js";
import { bytes, clade, moment, withLocalZone } from "./format.js";
import { action, actionsColumn, badge, card, clipped, quiet, search, table } from "./widgets.js";

/** @param {...string} which a repository, and perhaps a series */
export const showBackups = (...which) =>
  el("a", { href: `#/backups/${which.join("/")}`, "data-action": "Show backups" }, "Show backups");

/**
 * Reading a repository costs requests, so the list is fetched once for each visit.
 * @type {{which?: string, listing?: api.BackupListing, error?: string}}
 */
let shown = {};
addEventListener("hashchange", () => {
  if (location.hash !== `#/backups/${shown.which}`) shown = {};
});

/** @param {string} which */
async function fetchList(which) {
  const [repository, series] = which.split("/");
  shown = { which };
  const own = shown;
  for (let refresh = true; shown === own; refresh = false) {
    const listing = await request("GET", path("backup-repositories", repository, "backups"), {
      query: { series, refresh },
    }).catch((e) => ({ error: e.message }));
    if (!listing.pending) {
      Object.assign(own, listing.error ? { error: listing.error } : { listing });
      break;
    }
    await new Promise((resume) => setTimeout(resume, 500));
  }
  redraw();
}

/** @param {string} which a repository, or REPOSITORY/SERIES */
export function listPage(which) {
  if (shown.which !== which) fetchList(which);
  const [repository] = which.split("/");
  const { listing, error } = shown;
  const onclick = () => {
    shown = {};
    redraw();
  };
  return card(
    "backup-list",
    [`Backups in ${repository} `, listing && quiet(`as of ${moment(listing.time_ms)}`)],
    [
      search("backup-list", "Volume, group or date"),
      el("button", { type: "button", class: "plain", onclick }, "Refresh"),
    ],
    error && el("p", { class: "error" }, `The backups cannot be listed: ${error}`),
    !error && !listing && el("p", { class: "quiet empty" }, "An agent is reading the repository."),
    listing && listTable(repository, listing.backups),
    listing?.omitted > 0 && el("p", { class: "quiet" }, `For ${listing.omitted} older backups, use clade backup list.`),
  );
}

/**
 * backupTime shows the time that names a backup in the browser's zone, like all other times.
 * @param {string} time
 */
export const backupTime = (time) =>
  /T.*(Z|[+-]\d\d:\d\d)$/.test(time) && Date.parse(time) ? moment(Date.parse(time)) : time;

/** @param {api.ListedBackup} b */
const backupState = (b) =>
  b.damage ? [badge("failed", "damaged"), quiet(` ${b.damage}`)] : badge(b.expired ? "expired" : "ok");

/** @param {string} repository @param {api.ListedBackup[]} backups */
const listTable = (repository, backups) =>
  table(
    "backup-list",
    backups,
    [
      { title: "Volume", sort: (b) => b.volume ?? "", cell: (b) => clipped(b.volume) },
      { title: "Time", sort: (b) => b.time, cell: (b) => backupTime(b.time) },
      { title: "Group", look: "wide", cell: (b) => clipped(b.group) },
      { title: "Cluster", look: "wide", cell: (b) => clipped(b.cluster_name) },
      { title: "Kind", look: "wide", cell: (b) => b.volume && (b.manual ? "manual" : "scheduled") },
      { title: "Size", look: "number wide", cell: (b) => b.volume && bytes(b.size_bytes) },
      { title: "Data", look: "number wide", cell: (b) => b.volume && bytes(b.data_bytes) },
      { title: "State", look: "wrap", cell: backupState },
      actionsColumn(
        (b) =>
          !b.damage && [
            action("Restore", () => restore({ ...b, repository, group: undefined }, [])),
            Boolean(b.group) && action("Restore group", () => restore({ ...b, repository, volume: undefined }, [])),
          ],
      ),
    ],
    {
      key: (b) => `${b.series}/${b.time}/${b.volume}`,
      text: (b) => [b.volume, b.group, b.cluster_name, backupTime(b.time)],
      empty: "There are no backups.",
    },
  );

/** @param {Volume} v @param {api.BackupSeries} x */
export const restoreVolume = (v, x) => restore({ repository: x.repository, series: x.id, volume: v.name }, []);

/** @param {api.BackupSeries} x */
export const restoreGroup = (x) => restore({ repository: x.repository, series: x.id, group: x.group }, []);

/** @param {api.BackupRepository[]} repositories */
export const restoreByName = (repositories) =>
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
    const { repository, series, volume, group, time, name } = { ...known, ...i };
    return { repository, series, volume, group, time, name };
  };
  const what = known.group ? `group ${known.group}` : (known.volume ?? "a volume");
  openDialog({
    title: `Restore ${what}${known.time ? `@${backupTime(known.time)}` : ""}`,
    verb: "Restore",
    text: known.group
      ? "All members become new thin volumes in a new group, and hosts can use them once all are complete. " +
        "If the group gets another name, they are called NAME-MEMBER. No other volume changes."
      : "The backup becomes a new thin volume, which hosts can use once it is complete. No other volume changes.",
    fields: [
      ...fields,
      { name: "name", label: `Name of the new ${known.group ? "group" : "volume"}` },
      !known.time && {
        name: "time",
        label: "Newest backup up to",
        optional: true,
        complete: withLocalZone,
        hint: `An age such as 6h, or a local time such as ${moment(Date.now()).slice(0, 16)}. Default: now`,
      },
    ].filter(Boolean),
    cli: (i) => {
      const x = specOf(i);
      const source = `${x.group || x.volume || "VOLUME"}${x.time && `@${x.time}`}`;
      return clade(
        "backup",
        "restore",
        x.group ? ["--group", source] : source,
        x.name || "NAME",
        "--from",
        x.repository,
      );
    },
    run: async (i) => {
      await request("POST", "/v1/backup-restores", { body: specOf(i) });
      location.hash = "#/backups";
      return `The restore into ${i.name} is requested`;
    },
  });
}
