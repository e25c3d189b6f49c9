// The labels of a volume: how lists show them, and the dialog that edits them.
import { request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { clade } from "./format.js";
import { nameOf, of } from "./volume_actions.js";

/** @param {Volume} v */
export const labelTexts = (v) => Object.entries(v.labels ?? {}).map(([key, value]) => `${key}=${value}`);

/**
 * tags shows a volume's protection and labels, below its name.
 * @param {Volume} v
 */
export const tags = (v) =>
  Boolean(v.protected || v.labels) &&
  el(
    "div",
    { class: "tags" },
    v.protected && el("span", { class: "tag protected" }, "protected"),
    labelTexts(v).map((text) => el("span", { class: "tag", title: text }, text)),
  );

/**
 * changesOf returns the labels that a text sets or removes. Labels that the user has not touched are
 * left out, so that those which another user sets meanwhile stay.
 * @param {Volume} v
 * @param {string} text
 * @returns {[string, string][]}
 */
function changesOf(v, text) {
  const was = new Map(Object.entries(v.labels ?? {}));
  const wanted = new Map([...was.keys()].map((key) => [key, ""]));
  const untouched = labelTexts(v);
  for (const line of text.split("\n").filter((line) => line.trim())) {
    const same = untouched.find((label) => label.trim() === line.trim());
    const [key, ...value] = (same ?? line.trim()).split("=");
    wanted.set(key, value.join("="));
  }
  return [...wanted].filter(([key, value]) => was.get(key) !== value);
}

/** @param {Volume} v */
export const editLabels = (v) =>
  openDialog({
    title: `Labels of ${nameOf(v)}`,
    verb: "Save",
    text: "Schedules that select volumes by a label follow the change.",
    fields: [
      {
        name: "labels",
        label: "Labels",
        type: "lines",
        value: labelTexts(v).join("\n"),
        optional: true,
        hint: "One on each line, such as env=test.",
      },
    ],
    cli: (i) =>
      clade(
        "volume",
        "label",
        v.address,
        changesOf(v, i.labels).map((label) => label.join("=")),
      ),
    run: (i) => {
      const changes = changesOf(v, i.labels);
      const bare = changes.find(([key, value]) => !value && !Object.hasOwn(v.labels ?? {}, key));
      if (bare) throw new Error(`The label ${bare[0]} needs a value, as in env=test.`);
      if (!changes.length) return "The labels are unchanged.";
      return request("PATCH", of(v), { body: { labels: Object.fromEntries(changes) } });
    },
  });
