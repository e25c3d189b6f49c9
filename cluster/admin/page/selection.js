// Selecting several volumes in their table, and acting on all of them.
import { request } from "./api.js";
import { dependsOnParent } from "./clones.js";
import { openDialog } from "./dialog.js";
import { el, redraw } from "./dom.js";
import { clade, count } from "./format.js";
import { deletionText, of } from "./volume_actions.js";
import { action } from "./widgets.js";

/** @type {Set<number>} ids, which unlike addresses never pass to another volume */
const selected = new Set();
addEventListener("hashchange", () => selected.clear());

/** @param {Volume[]} volumes @param {boolean} on */
function select(volumes, on) {
  for (const v of volumes) selected[on ? "add" : "delete"](v.id);
  redraw();
}

/** @type {Column<Volume>} */
export const selectColumn = {
  title: "",
  cell: (v) =>
    el(
      "button",
      {
        type: "button",
        class: "check",
        role: "checkbox",
        "aria-label": `Select ${v.name}`,
        "aria-checked": String(selected.has(v.id)),
        onclick: () => select([v], !selected.has(v.id)),
      },
      selected.has(v.id) && "\u2713",
    ),
};

/**
 * selectionTools has the actions on the selected volumes. A volume that is no longer shown loses its
 * tick, so that it cannot return selected: from the trash, from another page, or after a search.
 * @param {Volume[]} shown
 */
export function selectionTools(shown) {
  const chosen = shown.filter((v) => selected.has(v.id));
  selected.clear();
  for (const v of chosen) selected.add(v.id);
  const clones = chosen.filter(dependsOnParent);
  const all = chosen.length === shown.length;
  return [
    shown.length > 1 && action(all ? "Select none" : "Select all", () => select(shown, !all)),
    clones.length > 0 && action(`Flatten ${count(clones.length, "clone")}`, () => flattenAll(clones)),
    chosen.length > 0 && action(`Delete ${count(chosen.length, "volume")}`, () => deleteAll(chosen)),
  ];
}

/**
 * forEach sends one request for each volume that is left, and joins their results. It stops at the
 * first error. Each volume that is done is taken from the list, so that a retry continues there.
 * @param {Volume[]} left
 * @param {boolean} dry
 * @param {(v: Volume) => Promise<api.Result>} send
 */
async function forEach(left, dry, send) {
  const volumes = [...left];
  const results = [];
  for (const v of volumes) {
    try {
      results.push(await send(v));
    } catch (e) {
      if (!dry) e.message = `${results.length} of ${volumes.length} are done. ${v.name}: ${e.message}`;
      throw e;
    }
    if (!dry) selected.delete(left.shift().id);
  }
  return {
    effects: results.map((r) => (r.effects ?? []).join(" ")),
    warnings: results.flatMap((r, i) => (r.warnings ?? []).map((text) => `${volumes[i].name}: ${text}`)),
  };
}

/** @param {Volume[]} volumes */
function deleteAll(volumes) {
  const left = volumes.toSorted((a, b) => b.id - a.id); // clones before their parents
  const names = new Set(volumes.map((v) => v.name));
  openDialog({
    title: `Delete ${count(volumes.length, "volume")}`,
    verb: "Delete",
    dryRun: true,
    confirm: `delete ${volumes.length}`,
    text: deletionText,
    force: "Delete the volumes although they are in use",
    cli: (i) =>
      clade(
        "volume",
        "delete",
        volumes.filter((v) => left.includes(v)).map((v) => v.address),
        i.force && "--force",
      ),
    run: (i, dry) =>
      forEach(left, dry, (v) => {
        const after_clones = dry && Boolean(v.clones?.every((name) => names.has(name)));
        return request("DELETE", of(v), {
          query: { force: i.force, dry_run: dry, after_clones, delete_snapshots: true },
        }).catch((e) => {
          if (dry || e.code !== "not_found") throw e;
          return {}; // an earlier attempt, which got no answer, has deleted it
        });
      }),
  });
}

/** @param {Volume[]} clones */
const flattenAll = (clones) =>
  openDialog({
    title: `Flatten ${count(clones.length, "clone")}`,
    verb: "Flatten",
    dryRun: true,
    text: "The dry run checks the space for each clone alone.",
    cli: () => clade("volume", "flatten", ...clones.map((v) => v.address)),
    run: (_, dry) => forEach(clones, dry, (v) => request("PUT", of(v, "flatten"), { query: { dry_run: dry } })),
  });
