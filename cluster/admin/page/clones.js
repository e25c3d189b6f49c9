// A volume's origin and clones, and the changes that can be made to them.
import { request } from "./api.js";
import { classFields, classFlags, classOf } from "./classes.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { MiB, bytes, clade } from "./format.js";
import { progress } from "./problems.js";
import { accessFields, accessFlags, accessOf, nameOf, of, protection } from "./volume_actions.js";
import { action, actionsColumn, badge, card, clipped, quiet, table, volumeLink } from "./widgets.js";

/** @param {Volume} v */
export const dependsOnParent = (v) => Boolean(v.origin) && v.origin.state !== "independent";

/**
 * clonesOf returns the volumes that depend on a volume, or on one of its snapshots.
 * @param {Status} s
 * @param {Volume} v
 * @param {api.Snapshot} [snapshot]
 */
export const clonesOf = (s, v, snapshot) =>
  s.volumes.filter(
    (c) => dependsOnParent(c) && c.origin.parent_id === v.id && (!snapshot || c.origin.snapshot_id === snapshot.id),
  );

/** @param {report.OriginStatus} origin */
const stateBadge = ({ state, flattened_percent: percent }) =>
  badge(state, state === "flattening" ? `flattening, ${percent}\u00a0%` : state);

/** @param {Volume} v */
const flattenButton = (v) =>
  !v.trash &&
  { linked: action("Flatten", () => flatten(v)), flattening: action("Cancel flatten", () => cancelFlatten(v)) }[
    v.origin.state
  ];

/** @param {Status} s @param {Volume} v */
export function originCard(s, v) {
  const o = v.origin;
  if (!o) return null;
  const parent = s.volumes.find((p) => p.id === o.parent_id);
  return card(
    "origin",
    ["Origin ", stateBadge(o)],
    flattenButton(v),
    el(
      "p",
      { class: "note" },
      "Cloned from ",
      parent ? volumeLink(parent) : "a volume that has since been deleted",
      o.snapshot && [", snapshot ", el("b", {}, o.snapshot)],
      ". ",
      dependsOnParent(v)
        ? "The clone reads unchanged blocks from that snapshot, so neither can be deleted."
        : "It no longer depends on that volume.",
    ),
    o.state === "flattening" && progress("flatten", o.flattened_bytes / MiB, o.size_bytes / MiB, 0, o.waiting),
    o.state === "cancelling" && o.waiting && el("p", { class: "quiet note" }, `Waiting: ${o.waiting}`),
    o.out_of_space && el("p", { class: "warning note" }, "The last flatten was cancelled because the disks were full."),
    o.unavailable && el("p", { class: "error" }, `Inherited blocks cannot be read: ${o.unavailable}`),
    [o.degraded, o.weakness].map((text) => text && el("p", { class: "warning" }, `Warning: ${text}`)),
  );
}

/** @param {Status} s @param {Volume} v */
export function clonesCard(s, v) {
  const clones = clonesOf(s, v);
  return (
    clones.length > 0 &&
    card(
      "clones",
      ["Clones ", quiet(`${clones.length} · they depend on this volume`)],
      null,
      table(
        "clones",
        clones,
        [
          { title: "Name", sort: (c) => c.name, cell: (c) => volumeLink(c) },
          { title: "Snapshot", look: "wide", sort: (c) => c.origin.snapshot, cell: (c) => clipped(c.origin.snapshot) },
          {
            title: "State",
            sort: (c) => c.origin.state,
            cell: (c) => (c.trash ? badge("", "in the trash") : stateBadge(c.origin)),
          },
          { title: "Written", look: "number wide", sort: (c) => c.written_bytes, cell: (c) => bytes(c.written_bytes) },
          actionsColumn(flattenButton),
        ],
        { key: (c) => c.id },
      ),
    )
  );
}

/**
 * clone clones a snapshot, or without one the volume's current contents.
 * @param {Status} s
 * @param {Volume} v
 * @param {api.Snapshot} [snapshot]
 */
export const clone = (s, v, snapshot) =>
  openDialog({
    title: `Clone ${nameOf(v)}${snapshot ? `@${snapshot.name}` : ""}`,
    verb: "Clone",
    text: "The clone is writable immediately, and needs space only for its changes. It depends on this volume until it is flattened.",
    fields: [
      { name: "name", label: "Name of the clone" },
      {
        name: "flatten",
        type: "checkbox",
        label: "Flatten: copy the data in the background, to make the clone independent",
      },
      ...classFields(s),
      ...accessFields(s),
    ],
    cli: (i) =>
      clade(
        "volume",
        "clone",
        snapshot ? `${v.address}@${snapshot.name}` : v.address,
        i.name || "NAME",
        i.flatten && "--flatten",
        classFlags(i),
        accessFlags(i),
      ),
    run: async (i) => {
      const made = await request("POST", of(v, "clones"), {
        body: {
          name: i.name,
          snapshot: snapshot?.id,
          flatten: i.flatten,
          class: classOf(i),
          exclusive: true,
          ...accessOf(i),
        },
      });
      location.hash = `#/volumes/${made.address}`;
      return `Created clone ${made.name} (${made.address}). ${protection(made)}`;
    },
  });

/** @param {Volume} v */
export const flatten = (v) =>
  openDialog({
    title: `Flatten ${nameOf(v)}`,
    verb: "Flatten",
    dryRun: true,
    text: "The clone copies the blocks that it inherits, and stays online. This continues if you leave this page.",
    cli: () => clade("volume", "flatten", v.address),
    run: async (_, dry) => {
      const result = await request("PUT", of(v, "flatten"), { query: { dry_run: dry } });
      return dry ? result : `Flattening ${nameOf(v)}`;
    },
  });

/** @param {Volume} v */
const cancelFlatten = (v) =>
  openDialog({
    title: `Cancel the flatten of ${nameOf(v)}`,
    verb: "Cancel flatten",
    text: "The copied blocks are freed, and the clone stays linked to its parent. Its data does not change.",
    cli: () => clade("volume", "flatten", v.address, "--cancel"),
    run: () => request("DELETE", of(v, "flatten")),
  });
