// The clusters with which this one replicates volumes, and the changes that can be made to them.
import { path, request } from "./api.js";
import { openDialog, showSecret } from "./dialog.js";
import { el } from "./dom.js";
import { clade, moment, parseSize, part } from "./format.js";
import { amount } from "./volume_actions.js";
import { action, actionsColumn, badge, card, none, quiet, severity, table, volumeLinks } from "./widgets.js";

/** @param {Partial<api.Peer>} p */
const slotsText = (p) => (p.slots ? `${p.slots.first}-${p.slots.last}` : "");

/** @param {Status} s */
export function peersCard(s) {
  const peers = s.peers ?? [];
  return card(
    "peers",
    ["Peers ", quiet(String(peers.length))],
    [action("Invite", invite), action("Add peer", add, "primary")],
    table(
      "peers",
      peers,
      [
        {
          title: "Name",
          sort: (p) => p.name,
          cell: (p) => el("b", { class: "name", title: p.addresses?.join(", ") }, p.name),
        },
        {
          title: "State",
          look: "wrap",
          sort: (p) => severity(p.state),
          cell: (p) => [badge(p.state), p.message && el("div", {}, quiet(p.message))],
        },
        {
          title: "Volumes",
          look: "wide wrap",
          cell: (p) =>
            volumeLinks(
              s.volumes.filter((v) => v.replication?.peer === p.name),
              3,
            ),
        },
        {
          title: "Space for its replicas",
          look: "number wide",
          cell: (p) => (p.capacity_bytes ? part(p.used_bytes, p.capacity_bytes) : none()),
        },
        { title: "Slots", look: "number wide", cell: (p) => slotsText(p) || none() },
        {
          title: "Bandwidth limit",
          look: "number wide",
          cell: (p) => (p.mbps ? `${p.mbps}\u00a0MB/s (${8 * p.mbps}\u00a0Mbit/s)` : none()),
        },
        actionsColumn((p) => [
          p.state === "suspended" && action("Resume", () => resume(p)),
          action("Limits", () => setLimits(p)),
          action("Remove", () => remove(p), "plain danger"),
        ]),
      ],
      {
        key: (p) => p.name,
        empty: "No peers yet. Choose Invite in the cluster that has the volumes, and Add peer in the other one.",
      },
    ),
  );
}

/** @param {Partial<api.Peer>} p @param {string} unset */
const limitFields = (p, unset) => [
  {
    name: "capacity",
    label: "Space for the peer's replicas in this cluster",
    optional: true,
    placeholder: unset,
    hint: "Such as 20TiB.",
  },
  {
    name: "slots",
    label: "Slots for those replicas",
    optional: true,
    placeholder: unset,
    value: slotsText(p),
    hint: "Such as 20-39.",
  },
  amount("mbps", "Bandwidth limit in MB/s", p.mbps, "any"),
];
/** @param {Values} i */
const limitWords = (i) => [
  ...["capacity", "slots"].flatMap((key) => (i[key] ? [`--${key}`, i[key]] : [])),
  "--mbps",
  i.mbps || 0,
];

/** @param {Values} i */
function limitsOf(i) {
  const range = i.slots.match(/^(\d+)(?:\s*-\s*(\d+))?$/);
  if (i.slots && !range) throw new Error("Enter the slots as a range, such as 20-39.");
  return {
    capacity_bytes: i.capacity ? parseSize(i.capacity) : undefined,
    mbps: Number(i.mbps),
    slots: range ? { first: Number(range[1]), last: Number(range[2] ?? range[1]) } : undefined,
  };
}

const invite = () =>
  openDialog({
    title: "Invite a peer",
    verb: "Create invitation",
    text: "An invitation lets one other cluster become a peer of this one.",
    cli: () => clade("peer", "invite"),
    run: async () => {
      const invitation = await request("POST", path("invitations"), { body: {} });
      showSecret("Invitation", "Enter it under Add peer in the other cluster:", invitation.token);
      return `The invitation works once, until ${moment(invitation.expires_ms)}`;
    },
  });

const add = () =>
  openDialog({
    title: "Add a peer",
    verb: "Add peer",
    text: "Without space and slots, the peer cannot create replicas in this cluster.",
    fields: [
      { name: "token", label: "Token of the other cluster's invitation", type: "password" },
      ...limitFields({}, "none"),
    ],
    cli: (i) => clade("peer", "add", "TOKEN", limitWords(i)),
    run: (i) => request("POST", path("peers"), { body: { token: i.token.trim(), ...limitsOf(i) } }),
  });

/** @param {Partial<api.Peer>} p */
const setLimits = (p) =>
  openDialog({
    title: `Limits of peer ${p.name}`,
    verb: "Save",
    fields: limitFields(p, "unchanged"),
    cli: (i) => clade("peer", "set", p.name, limitWords(i)),
    run: (i) => request("PATCH", path("peers", p.name), { body: limitsOf(i) }),
  });

/** @param {Partial<api.Peer>} p */
export const resume = (p) =>
  openDialog({
    title: `Resume peer ${p.name}`,
    verb: "Resume",
    confirm: p.name,
    text: "Replication was suspended because this cluster was recovered. Do not resume it during a recovery drill.",
    cli: () => clade("peer", "resume", p.name),
    run: () => request("POST", path("peers", p.name, "resume")),
  });

/** @param {Partial<api.Peer>} p */
export const remove = (p) =>
  openDialog({
    title: `Remove peer ${p.name}`,
    verb: "Remove",
    dryRun: true,
    confirm: p.name,
    cli: () => clade("peer", "remove", p.name),
    run: (_, dry) => request("DELETE", path("peers", p.name), { query: { dry_run: dry } }),
  });
