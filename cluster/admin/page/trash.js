// Protection from deletion, and the trash that keeps deleted volumes for a period.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { bytes, clade, moment } from "./format.js";
import { tags } from "./labels.js";
import { nameOf, of } from "./volume_actions.js";
import { action, actionsColumn, card, clipped, facts, quiet, table, volumeHeader, volumeLink } from "./widgets.js";

/**
 * periodText writes a period exactly, in the largest unit that divides it.
 * @param {number} seconds
 */
function periodText(seconds) {
  if (!seconds) return "off";
  const [unit, length] = Object.entries({ d: 86400, h: 3600, m: 60, s: 1 }).find(([, n]) => seconds % n === 0);
  return `${seconds / length}${unit}`;
}

/** @param {Volume} v */
function keptUntil({ trash: t }) {
  const end = t.expires_ms ? moment(t.expires_ms) : `${periodText(t.period_seconds)} from now`;
  return t.needed_by ? `${end}, or while needed by ${t.needed_by}` : end;
}

/**
 * deletionFact says what a deletion would do, unless that is simply permanent.
 * @param {Volume} v
 */
export function deletionFact(v) {
  if (v.protected) return ["Deletion", "protected"];
  return v.trash_seconds > 0 && ["Deletion", `to the trash for ${periodText(v.trash_seconds)}`];
}

/** @param {Volume} v */
export const toggleProtection = (v) =>
  openDialog({
    title: `Deletion protection of ${nameOf(v)}`,
    verb: v.protected ? "Turn off" : "Turn on",
    text: "Every deletion of a protected volume fails, even a forced one. Writes and snapshots are not affected.",
    cli: () => clade("volume", "protect", v.address, v.protected ? "off" : "on"),
    run: () => request("PATCH", of(v), { body: { protected: !v.protected } }),
  });

/** @param {Status} s */
const setPeriod = (s) =>
  openDialog({
    title: "Trash period",
    verb: "Set period",
    text: "Deleted volumes keep their data and their space for this long. Those in the trash keep their period.",
    fields: [
      { name: "period", label: "Period", value: periodText(s.trash_seconds), hint: "Such as 12h or 7d, or off." },
    ],
    cli: (i) => clade("volume", "trash", i.period || "PERIOD"),
    run: (i) => request("PATCH", path("settings"), { body: { trash_period: i.period } }),
  });

/** @param {Volume} v */
const undelete = (v) =>
  openDialog({
    title: `Undelete ${v.trash.name}`,
    verb: "Undelete",
    text: "The volume returns with its data, snapshots, hosts and settings.",
    fields: [{ name: "name", label: "Name", value: v.trash.name }],
    cli: (i) => clade("volume", "undelete", v.name, i.name !== v.trash.name && ["--name", i.name || "NAME"]),
    run: async (i) => {
      const result = await request("POST", of(v, "undelete"), { body: { name: i.name } });
      return [...result.effects, ...result.warnings].join(" ");
    },
  });

/** @param {Volume} v */
export const purge = (v) =>
  openDialog({
    title: `Permanently delete ${v.trash.name}`,
    verb: "Delete permanently",
    dryRun: true,
    confirm: v.trash.name,
    text: "This cannot be undone.",
    cli: () => clade("volume", "delete", "--purge", v.name),
    run: async (_, dry) => {
      const result = await request("DELETE", of(v), { query: { purge: true, dry_run: dry } });
      if (!dry) location.hash = "#/volumes";
      return result;
    },
  });

/** @param {Volume} v */
const trashActions = (v) => [action("Undelete", () => undelete(v)), action("Purge", () => purge(v), "plain danger")];

/**
 * trashCard lists the trash, below the volumes.
 * @param {Status} s
 */
export function trashCard(s) {
  const trashed = s.volumes.filter((v) => v.trash);
  const held = trashed.reduce((sum, v) => sum + v.allocated_bytes, 0);
  const period = s.trash_seconds ? `keeps deleted volumes for ${periodText(s.trash_seconds)}` : "off";
  return card(
    "trash",
    ["Trash ", quiet(trashed.length ? `${period}; holds ${bytes(held)}` : period)],
    action("Set period", () => setPeriod(s)),
    trashed.length > 0 &&
      table(
        "trash",
        trashed,
        [
          { title: "Previous name", sort: (v) => v.trash.name, cell: (v) => [clipped(v.trash.name), tags(v)] },
          { title: "Name in the trash", look: "wide", cell: (v) => volumeLink(v) },
          { title: "Address", look: "wide", cell: (v) => v.address },
          {
            title: "Allocated",
            look: "number wide",
            sort: (v) => v.allocated_bytes,
            cell: (v) => bytes(v.allocated_bytes),
          },
          { title: "Kept until", look: "message", sort: (v) => v.trash.expires_ms ?? 0, cell: keptUntil },
          actionsColumn(trashActions),
        ],
        { key: (v) => v.id, empty: "The trash is empty." },
      ),
  );
}

/**
 * trashedSummary replaces the head of a volume's page while the volume is in the trash.
 * @param {Volume} v
 */
export const trashedSummary = (v) =>
  volumeHeader(
    v,
    trashActions(v),
    facts([
      ["In the trash until", keptUntil(v), "caution"],
      ["Previous name", clipped(v.trash.name)],
      ["Size", bytes(v.size_bytes)],
      ["Snapshots", String(v.room?.snapshots ?? 0)],
    ]),
  );
