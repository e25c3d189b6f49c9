// The table of nodes, and the changes that can be made to them.
import { path, request } from "./api.js";
import { openDialog, showSecret } from "./dialog.js";
import { el } from "./dom.js";
import { MiB, clade, moment, part, whole } from "./format.js";
import { hasNVMe, hasSAN } from "./nvme.js";
import { activity, problemsOf } from "./problems.js";
import { racksCard, setRack } from "./racks.js";
import { iops } from "./volumes.js";
import { action, actionsColumn, badge, card, none, quiet, severity, table, volumeLinks } from "./widgets.js";

/** @param {ClusterNode} n */
export function nodeState(n) {
  if (n.state !== "up") return n.state;
  return n.retiring || n.leaving ? "retiring" : n.draining ? "draining" : "up";
}

/** @param {Status} s */
export function nodesPage(s) {
  /** @param {ClusterNode} n */
  const served = (n) => s.volumes.filter((v) => v.owner === n.id);
  /** @param {ClusterNode} n */
  const load = (n) => served(n).reduce((sum, v) => sum + iops(v), 0);
  /** @param {ClusterNode} n @param {"used_mib" | "capacity_mib"} key */
  const space = (n, key) => s.disks.filter((d) => d.node === n.id).reduce((sum, d) => sum + d[key] * MiB, 0);
  /** @param {ClusterNode} n */
  const roles = (n) =>
    [
      n.rack && `rack ${n.rack}`,
      n.id === s.leader && "leader",
      n.witness && "witness",
      n.id === s.self && "this node",
    ].filter(Boolean);
  /** @param {ClusterNode} n */
  const paths = (n) => n.paths.filter((p) => p.carrier && p.mtu_ok).length;
  return [
    problemsOf(s, "nodes"),
    card(
      "nodes",
      ["Nodes ", quiet(String(s.nodes.length))],
      action("Add node", invite, "primary"),
      table(
        "nodes",
        s.nodes,
        [
          {
            title: "Name",
            sort: (n) => n.name,
            cell: (n) => [
              el("b", { class: "name short whole", title: n.name }, n.name),
              el("div", {}, quiet(roles(n).join(", "))),
            ],
          },
          { title: "State", sort: (n) => severity(nodeState(n)), cell: (n) => badge(nodeState(n)) },
          {
            title: "Address",
            look: "wide",
            sort: (n) => n.addr,
            cell: (n) => [n.addr, el("div", {}, n.release && quiet(`version ${n.release}`))],
          },
          hasNVMe(s) && {
            title: "NVMe/TCP",
            look: "wide",
            cell: (n) => n.nvme?.map((address) => el("div", {}, address)) ?? none(),
          },
          hasSAN(s) && {
            title: "SAN paths",
            look: "wide",
            cell: (n) =>
              n.state === "up" && n.paths.length
                ? el("span", { class: paths(n) < n.paths.length && "bad" }, `${paths(n)} of ${n.paths.length}`)
                : none(),
          },
          { title: "Volumes", look: "wide wrap", sort: (n) => n.owns, cell: (n) => volumeLinks(served(n), 3) },
          { title: "IOPS", look: "number wide", sort: load, cell: (n) => (load(n) ? whole(load(n)) : none()) },
          {
            title: "Allocated (raw)",
            look: "number wide",
            sort: (n) => space(n, "used_mib"),
            cell: (n) => (space(n, "capacity_mib") ? part(space(n, "used_mib"), space(n, "capacity_mib")) : none()),
          },
          {
            title: "May stop now",
            look: "wrap",
            cell: (n) =>
              !n.stop
                ? none()
                : n.stop.may
                  ? ["yes", el("div", {}, quiet("one at a time"))]
                  : el("span", { class: "warn" }, n.stop.warning),
          },
          actionsColumn((n) => buttons(s, n)),
        ],
        { key: (n) => n.name, empty: "No nodes." },
      ),
    ),
    racksCard(s),
    activity(s),
  ];
}

/** @param {Status} s @param {ClusterNode} n */
function buttons(s, n) {
  if (n.leaving) return null;
  if (n.retiring) return action("Cancel retirement", () => undo(n, "retirement", `Keep ${n.name}`, ["node", "retire"]));
  return [
    n.draining ? action("Undrain", () => undrain(n)) : !n.witness && action("Drain", () => drain(n)),
    action("Rack", () => setRack(s, n)),
    action("Retire", () => retire(n), "plain danger"),
  ];
}

export const invite = () =>
  openDialog({
    title: "Add a node",
    verb: "Create invitation",
    text: "Install Clade on the new machine first. An invitation lets one machine join this cluster.",
    cli: () => clade("node", "invite"),
    run: async () => {
      const invitation = await request("POST", path("node-invitations"));
      showSecret("Invitation", "Run this on the new machine:", invitation.command);
      return `The invitation works once, until ${moment(invitation.expires_ms)}`;
    },
  });

/** @param {ClusterNode} n */
const drain = (n) =>
  openDialog({
    title: `Drain ${n.name}`,
    verb: "Drain",
    dryRun: true,
    text: "Other nodes take over its volumes, for example before maintenance. Hosts notice a short pause.",
    force: "Drain although volumes need one of the drained nodes",
    cli: (i) => clade("drain", n.name, i.force && "--force"),
    run: async (i, dry) => {
      const result = await request("PUT", path("nodes", n.name, "drain"), { query: { force: i.force, dry_run: dry } });
      return dry ? result : `Draining ${n.name}`;
    },
  });

/** @param {ClusterNode} n */
export const retire = (n) =>
  openDialog({
    title: `Retire ${n.name}`,
    verb: "Retire",
    dryRun: true,
    confirm: n.name,
    text: "Its data migrates to the other nodes. Then the node leaves the cluster permanently.",
    cli: () => clade("node", "retire", n.name),
    run: async (_, dry) => {
      const result = await request("PUT", path("nodes", n.name, "retirement"), { query: { id: n.id, dry_run: dry } });
      return dry ? result : `Retiring ${n.name}`;
    },
  });

/** @param {ClusterNode} n */
export const remove = (n) =>
  openDialog({
    title: `Remove ${n.name}`,
    verb: "Remove",
    dryRun: true,
    confirm: n.name,
    cli: () => clade("node", "remove", n.name),
    run: (_, dry) => request("DELETE", path("nodes", n.name), { query: { id: n.id, dry_run: dry } }),
  });

/** @param {ClusterNode} n */
export const undrain = (n) => undo(n, "drain", `Undrain ${n.name}`, ["drain"]);

/** @param {ClusterNode} n @param {string} what @param {string} title @param {string[]} words */
const undo = (n, what, title, words) =>
  openDialog({
    title,
    verb: "Confirm",
    text: "The node can serve volumes again.",
    cli: () => clade(words, n.name, "--undo"),
    run: () => request("DELETE", path("nodes", n.name, what)),
  });
