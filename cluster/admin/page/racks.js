// The table of racks, and the changes that can be made to them.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { clade } from "./format.js";
import { action, actionsColumn, badge, card, none, quiet, table } from "./widgets.js";

/** @param {Status} s */
const namedRacks = (s) => (s.racks ?? []).filter((r) => !r.unnamed);

/**
 * racksCard lists the racks. A cluster without racks has no such card.
 * @param {Status} s
 */
export function racksCard(s) {
  const racks = namedRacks(s);
  if (!racks.length) return null;
  /** @param {string} rack */
  const nodes = (rack) => s.nodes.filter((n) => n.rack === rack);
  /** @param {string} rack */
  const draining = (rack) => nodes(rack).every((n) => n.draining);
  return card(
    "racks",
    ["Racks ", quiet(String(racks.length))],
    null,
    table(
      "racks",
      racks,
      [
        { title: "Name", sort: (r) => r.name, cell: (r) => el("b", { class: "name short", title: r.name }, r.name) },
        { title: "State", cell: (r) => badge(r.state === "up" && draining(r.name) ? "draining" : r.state) },
        {
          title: "Nodes",
          look: "wide wrap",
          cell: (r) =>
            nodes(r.name)
              .map((n) => n.name)
              .join(", "),
        },
        { title: "Votes", look: "number wide", sort: (r) => r.votes, cell: (r) => String(r.votes) },
        {
          title: "May fail now",
          look: "wrap",
          cell: (r) => (!r.stop ? none() : r.stop.may ? "yes" : el("span", { class: "warn" }, r.stop.warning)),
        },
        actionsColumn((r) =>
          draining(r.name) ? action("Undrain", () => undrain(r.name)) : action("Drain", () => drain(r.name)),
        ),
      ],
      { key: (r) => r.name, empty: "No racks." },
    ),
  );
}

/**
 * rackStops says whether a rack may fail now, as `clade status` does.
 * @param {Status} s
 */
export function rackStops(s) {
  const racks = s.racks ?? [];
  if (!racks.length || s.health === "down") return null;
  if (racks.every((r) => r.stop?.may)) return el("p", { class: "quiet" }, "Any one rack may fail or stop now.");
  return racks
    .filter((r) => r.stop && !r.stop.may)
    .slice(0, 3)
    .map((r) => el("p", { class: "warning" }, r.stop.warning));
}

/** @param {Status} s @param {ClusterNode} n */
export function setRack(s, n) {
  const names = namedRacks(s).map((r) => r.name);
  openDialog({
    title: `Rack of ${n.name}`,
    verb: "Save",
    text: "A rack is any group of machines that can fail together. No data is migrated.",
    fields: [
      {
        name: "rack",
        label: "Rack",
        value: n.rack ?? "",
        optional: true,
        hint: `A new name creates the rack.${names.length ? ` The racks are: ${names.join(", ")}.` : ""}`,
      },
    ],
    cli: (i) => clade("node", "set", n.name, `--rack=${i.rack}`),
    run: (i) => request("PATCH", path("nodes", n.name), { body: { rack: i.rack } }),
  });
}

const domains = ["rack", "machine", "node", "disk"];

/**
 * domainFields lets a new volume choose its failure domain, in a cluster with racks.
 * @param {Status} s
 * @returns {Field[]}
 */
export const domainFields = (s) =>
  s.racks ? [{ name: "domain", label: "Failure domain", options: ["automatic", ...domains], value: "automatic" }] : [];

/** @param {Values} i @returns {string | undefined} */
export const domainOf = (i) => (domains.includes(i.domain) ? i.domain : undefined);

/** @param {Volume} v */
export const changeDomain = (v) =>
  openDialog({
    title: `Failure domain of ${v.name}`,
    verb: "Change",
    text: "Shards are migrated online to fit the failure domain, and are spread evenly over the racks.",
    fields: [{ name: "domain", label: "Failure domain", options: domains, value: v.domain }],
    cli: (i) => clade("volume", "domain", v.address, i.domain),
    run: (i) => request("PATCH", path("volumes", `id:${v.id}`), { body: { failure_domain: i.domain } }),
  });

/** @param {string} rack */
const drain = (rack) =>
  openDialog({
    title: `Drain rack ${rack}`,
    verb: "Drain",
    dryRun: true,
    text: "Other racks take over its volumes, for example before maintenance. Hosts notice a short pause.",
    force: "Drain although volumes need one of the drained nodes",
    cli: (i) => clade("drain", "--rack", rack, i.force && "--force"),
    run: async (i, dry) => {
      const result = await request("PUT", path("racks", rack, "drain"), { query: { force: i.force, dry_run: dry } });
      return dry ? result : `Draining rack ${rack}`;
    },
  });

/** @param {string} rack */
const undrain = (rack) =>
  openDialog({
    title: `Undrain rack ${rack}`,
    verb: "Confirm",
    text: "Its nodes can serve volumes again, unless they were also drained separately.",
    cli: () => clade("drain", "--rack", rack, "--undo"),
    run: () => request("DELETE", path("racks", rack, "drain")),
  });
