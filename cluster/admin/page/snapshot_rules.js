// The snapshot schedules for a label, and for all volumes.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { clade } from "./format.js";
import { polled } from "./polled.js";
import { keptText, scheduleFields, scheduleFlags, scheduleOf } from "./volume_actions.js";
import { action, actionsColumn, card, clipped, quiet, table } from "./widgets.js";

const route = path("snapshot-schedules");
const rules = polled(() => /** @type {Promise<api.SnapshotRule[]>} */ (request("GET", route)));

/** @param {string} [label] */
const subject = (label) => (label ? `volumes with the label ${label}` : "all volumes");
/** @param {string} [label] */
const flags = (label) => (label ? ["--label", label] : "--all");
/** @param {string} label @param {object} schedule @param {boolean} dry */
const set = (label, schedule, dry) =>
  request("POST", route, { body: { ...(label ? { label } : { all: true }), schedule }, query: { dry_run: dry } });

/** @type {Field} */
const labelField = {
  name: "label",
  label: "Label",
  optional: true,
  hint: "KEY=VALUE, or KEY. Leave it empty for all volumes.",
};

/** @param {api.SnapshotRule} [rule] */
function edit(rule) {
  /** @param {Values} i */
  const labelOf = (i) => (rule ? rule.label : i.label);
  openDialog({
    title: rule ? `Schedule snapshots of ${subject(rule.label)}` : "Schedule snapshots of many volumes",
    verb: "Set schedule",
    dryRun: true,
    text: "Enter how many snapshots of each kind to keep. The schedule also covers future volumes.",
    fields: [...(rule ? [] : [labelField]), ...scheduleFields(rule?.schedule)],
    cli: (i) => clade("snapshot", "schedule", flags(labelOf(i)), scheduleFlags(i, rule?.schedule)),
    run: (i, dry) => set(labelOf(i), scheduleOf(i), dry),
  });
}

/** @param {api.SnapshotRule} rule */
const remove = ({ label }) =>
  openDialog({
    title: `Remove the schedule of ${subject(label)}`,
    verb: "Remove",
    dryRun: true,
    cli: () => clade("snapshot", "schedule", flags(label), "--off"),
    run: (_, dry) => set(label, {}, dry),
  });

/** @param {Status} s */
export function snapshotRulesCard(s) {
  const { answer, error } = rules(s);
  return card(
    "snapshot-rules",
    ["Snapshot schedules ", quiet("for many volumes")],
    action("Add a schedule", () => edit()),
    el("p", { class: "error", hidden: !error }, `The schedules cannot be listed: ${error}`),
    answer &&
      table(
        "snapshot-rules",
        answer,
        [
          { title: "Label", cell: (x) => (x.all ? quiet("all volumes") : clipped(x.label)) },
          { title: "Keeps", look: "wrap", cell: (x) => keptText(x.schedule) },
          {
            title: "When the disks are full",
            look: "wide",
            cell: (x) => (x.schedule.delete_when_full ? "delete" : "wait"),
          },
          actionsColumn((x) => [action("Edit", () => edit(x)), action("Remove", () => remove(x), "plain danger")]),
        ],
        { key: (x) => x.label ?? "", empty: "None. A volume or group can also have a schedule of its own." },
      ),
  );
}
