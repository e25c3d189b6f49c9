// Volume groups, their group snapshots, and the changes that can be made to them. Requests name
// both by id, because a name may belong to another one by the time that a dialog is confirmed.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el, redraw } from "./dom.js";
import { bytes, clade, count, latency, moment } from "./format.js";
import { tags } from "./labels.js";
import { problemsAbout, problemsOf } from "./problems.js";
import { replicateButton, replicationCard } from "./replication.js";
import {
  accessFields,
  accessFlags,
  accessOf,
  schedulesText,
  lossOf,
  scheduleFields,
  scheduleFlags,
  scheduleOf,
  snapshotNameField,
} from "./volume_actions.js";
import {
  action,
  actionsColumn,
  badge,
  card,
  command,
  groupLink,
  healthBadge,
  none,
  quiet,
  search,
  table,
  volumeLink,
  volumeLinks,
} from "./widgets.js";

/** @param {api.Group} g @param {...string} rest */
const of = (g, ...rest) => path("groups", `id:${g.id}`, ...rest);
/** @param {api.GroupSnapshot} x */
const ref = (x) => `${x.group ?? ""}@${x.name}`;
/** @param {string} text */
const names = (text) => text.split(/[\s,]+/).filter(Boolean);

/** @param {api.Group} g */
const stateBadge = (g) => [
  g.closed ? badge("down", "closed") : healthBadge(g),
  g.replication?.role === "replica" && quiet(" replica"),
  g.schedule_overdue && [" ", badge("degraded", "schedule overdue")],
];

/** @param {Status} s */
export function groupsPage(s) {
  const groups = s.groups ?? [];
  const byID = new Map(s.volumes.map((v) => [v.id, v]));
  const list = card(
    "groups",
    ["Groups ", quiet(String(groups.length))],
    [search("groups", "Search groups"), action("Create group", create, "primary")],
    table(
      "groups",
      groups,
      [
        { title: "Name", sort: (g) => g.name, cell: (g) => groupLink(g.name) },
        { title: "Health", cell: stateBadge },
        { title: "Volumes", look: "wide wrap", cell: (g) => volumeLinks(g.volume_ids.map((id) => byID.get(id))) },
        { title: "Snapshots", look: "number", sort: (g) => g.snapshot_count, cell: (g) => g.snapshot_count },
        {
          title: "Newest",
          look: "wide",
          sort: (g) => g.newest_snapshot_ms ?? 0,
          cell: (g) => (g.newest_snapshot_ms ? moment(g.newest_snapshot_ms) : none()),
        },
        { title: "Schedule", look: "wide wrap", cell: (g) => schedulesText(g.schedule, byID.get(g.volume_ids[0])) },
        actionsColumn((g) => action("Take snapshot", () => snapshot(g))),
      ],
      {
        key: (g) => g.id,
        text: (g) => [g.name, ...g.volumes],
        empty: [
          "No groups yet. A group snapshots several volumes at the same moment. To create one: ",
          command("clade group create NAME VOLUME VOLUME"),
        ],
      },
    ),
  );
  return [problemsOf(s, "groups"), list];
}

/** @param {Status} s @param {string} name */
export function groupPage(s, name) {
  const g = s.groups?.find((x) => x.name === name);
  if (!g)
    return card(
      "gone",
      "No such group",
      el("a", { href: "#/groups" }, "All groups"),
      el("p", { class: "empty" }, `There is no group ${name}.`),
    );
  const members = s.volumes.filter((v) => v.group === g.name);
  return [
    el(
      "section",
      { id: "group" },
      el(
        "div",
        { class: "head" },
        el("h1", {}, el("span", { class: "title" }, g.name), stateBadge(g)),
        el(
          "div",
          { class: "tools" },
          members.length > 0 && replicateButton(s, members[0]),
          action("Delete", () => deleteGroup(g), "plain danger"),
        ),
      ),
      g.closed && el("p", { class: "error" }, `No host can use the members: ${g.closed}.`),
    ),
    problemsAbout(s, new RegExp(`^(backup-[a-z]+-)?group-${g.id}(-|$)`)),
    g.replication && replicationCard({ ...members[0], replication: g.replication }),
    membersCard(g, members),
    snapshotsCard(s, g, members),
  ];
}

/** @param {api.Group} g @param {Volume[]} members */
const membersCard = (g, members) =>
  card(
    "members",
    ["Volumes ", quiet(String(members.length))],
    action("Add volumes", () => add(g)),
    table(
      "members",
      members,
      [
        { title: "Name", sort: (v) => v.name, cell: (v) => [volumeLink(v), tags(v)] },
        { title: "Address", look: "wide", cell: (v) => v.address },
        { title: "Health", cell: (v) => healthBadge(v) },
        { title: "Size", look: "number", sort: (v) => v.size_bytes, cell: (v) => bytes(v.size_bytes) },
        {
          title: "Owner",
          look: "wide",
          cell: (v) => el("span", { class: "name", title: v.owner_name }, v.owner_name || none()),
        },
        actionsColumn((v) => action("Remove", () => remove(g, v))),
      ],
      { key: (v) => v.id, empty: "The group has no volumes." },
    ),
  );

// The status only counts group snapshots. Their list is fetched whenever the group has changed.
/** @type {{version?: string, id?: number, all?: api.GroupSnapshot[], error?: string}} */
let listed = {};

/** @param {api.Group} g */
function snapshotList(g) {
  const retry = listed.error && Math.floor(Date.now() / 5000);
  const version = JSON.stringify([g, retry || 0]);
  if (listed.version !== version) {
    listed = { version, id: g.id, ...(listed.id === g.id && { all: listed.all, error: listed.error }) };
    const next = listed;
    request("GET", path("group-snapshots"), { query: { group: `id:${g.id}` } })
      .then(
        (all) => Object.assign(next, { all, error: undefined }),
        (e) => Object.assign(next, { error: e.message }),
      )
      .then(redraw);
  }
  return listed;
}

/** @param {Status} s @param {api.Group} g @param {Volume[]} members */
function snapshotsCard(s, g, members) {
  const { all, error } = snapshotList(g);
  return card(
    "snapshots",
    ["Group snapshots ", quiet(schedulesText(g.schedule, members[0]))],
    [action("Schedule", () => schedule(g)), action("Take snapshot", () => snapshot(g), "primary")],
    el("p", { class: "error", hidden: !error }, `The group snapshots cannot be listed: ${error}`),
    all &&
      table(
        "group-snapshots",
        all.toReversed(),
        [
          {
            title: "Name",
            sort: (x) => x.name,
            cell: (x) => [
              el("span", { class: "name", title: x.name }, x.name),
              !x.complete && [" ", badge("degraded", "incomplete")],
              x.suspect && [" ", badge("degraded", "may be damaged")],
            ],
          },
          { title: "Created", sort: (x) => x.created_ms, cell: (x) => moment(x.created_ms) },
          { title: "Kind", look: "wide", sort: (x) => x.kind, cell: (x) => x.kind },
          { title: "Volumes", look: "number wide", cell: (x) => x.members.filter((m) => !m.lost).length },
          { title: "Pause", look: "number wide", cell: (x) => (x.pause_us ? latency(x.pause_us * 1000) : none()) },
          actionsColumn((x) => [
            x.kind !== "point" && action("Roll back", () => rollBack(x)),
            x.complete && action("Clone", () => clone(s, x)),
            action("Delete", () => deleteSnapshot(x), "plain danger"),
          ]),
        ],
        { key: (x) => x.id, empty: "No group snapshots yet." },
      ),
  );
}

/** @type {Field} */
const volumesField = { name: "volumes", label: "Volumes", hint: "Names or addresses, separated by commas." };

const create = () =>
  openDialog({
    title: "Create a group",
    verb: "Create",
    text: "A group has up to 32 volumes. A volume belongs to at most one group.",
    fields: [{ name: "name", label: "Name" }, volumesField],
    cli: (i) => clade("group", "create", i.name || "NAME", i.volumes ? names(i.volumes) : "VOLUME"),
    run: async (i) =>
      visit(
        await request("POST", path("groups"), { body: { name: i.name, volumes: names(i.volumes), exclusive: true } }),
      ),
  });

/** @param {api.Group} made */
function visit(made) {
  location.hash = `#/groups/${made.name}`;
  return `Created group ${made.name} with ${count(made.volumes.length, "volume")}`;
}

/** @param {api.Group} g */
const add = (g) =>
  openDialog({
    title: `Add volumes to ${g.name}`,
    verb: "Add",
    text: "While they are members, the group cannot be rolled back to an earlier group snapshot.",
    fields: [volumesField],
    cli: (i) => clade("group", "add", g.name, i.volumes ? names(i.volumes) : "VOLUME"),
    run: (i) => request("PATCH", of(g), { body: { add: names(i.volumes) } }),
  });

/** @param {api.Group} g @param {Volume} v */
const remove = (g, v) =>
  openDialog({
    title: `Remove ${v.name} from ${g.name}`,
    verb: "Remove",
    text: [
      "The volume keeps its data, and stays in existing group snapshots.",
      g.replication && " Its replication ends.",
    ],
    force: "Remove the volume although its rollback has not finished",
    cli: (i) => clade("group", "remove", g.name, v.address, i.force && "--force"),
    run: (i) => request("PATCH", of(g), { body: { remove: [`id:${v.id}`], force: i.force } }),
  });

/** @param {api.Group} g */
const deleteGroup = (g) =>
  openDialog({
    title: `Delete group ${g.name}`,
    verb: "Delete group",
    dryRun: true,
    confirm: g.name,
    text: "This cannot be undone.",
    cli: () => clade("group", "delete", g.name),
    run: async (_, dry) => {
      const result = await request("DELETE", of(g), { query: { dry_run: dry, delete_snapshots: true } });
      if (!dry) location.hash = "#/groups";
      return result;
    },
  });

/** @param {api.Group} g */
export const snapshot = (g) =>
  openDialog({
    title: `Take a snapshot of group ${g.name}`,
    verb: "Take snapshot",
    text: "All members are captured at the same moment. They stay online, and their writes pause briefly.",
    fields: [snapshotNameField()],
    cli: (i) => clade("group", "snapshot", g.name, i.name || "NAME"),
    run: (i) =>
      request("POST", path("group-snapshots"), { body: { group: `id:${g.id}`, name: i.name, exclusive: true } }),
  });

/** @param {api.Group} g */
export const schedule = (g) =>
  openDialog({
    title: `Schedule snapshots of group ${g.name}`,
    verb: "Set schedule",
    text: "Enter how many group snapshots of each kind to keep. Scheduled ones beyond these numbers are deleted.",
    fields: scheduleFields(g.schedule),
    cli: (i) => clade("group", "schedule", g.name, scheduleFlags(i, g.schedule)),
    guard: (i) => lossOf(of(g, "schedule", "dry-run"), scheduleOf(i)),
    run: (i) => request("PUT", of(g, "schedule"), { body: scheduleOf(i) }),
  });

/** @param {api.GroupSnapshot} x */
const rollBack = (x) =>
  openDialog({
    title: `Roll ${x.group} back to ${x.name}`,
    verb: "Roll back",
    dryRun: true,
    confirm: x.group,
    text: `All members return to their state of ${moment(x.created_ms)}.`,
    force: "Roll back although a member is in use",
    cli: (i) => clade("group", "rollback", ref(x), i.force && "--force"),
    run: async (i, dry) => {
      const result = await request("POST", path("group-snapshots", x.id, "rollback"), {
        query: { force: i.force, dry_run: dry },
      });
      if (dry) return result;
      const undo = result.undo_snapshot; // it may have been deleted already
      return undo ? `Rolled back. Group snapshot ${undo} holds the previous state.` : "Rolled back.";
    },
  });

/** @param {Status} s @param {api.GroupSnapshot} x */
const clone = (s, x) =>
  openDialog({
    title: `Clone ${ref(x)}`,
    verb: "Clone",
    text: "The new group has an instant clone of each member, which is named after the group.",
    fields: [{ name: "name", label: "Name of the new group" }, ...accessFields(s)],
    cli: (i) => clade("group", "clone", ref(x), i.name || "NAME", accessFlags(i)),
    run: async (i) =>
      visit(
        await request("POST", path("group-snapshots", x.id, "clones"), {
          body: { name: i.name, exclusive: true, ...accessOf(i) },
        }),
      ),
  });

/** @param {api.GroupSnapshot} x */
const deleteSnapshot = (x) =>
  openDialog({
    title: `Delete group snapshot ${x.name}`,
    verb: "Delete snapshot",
    dryRun: true,
    confirm: x.name,
    text: "This cannot be undone.",
    cli: () => clade("group", "delete-snapshot", ref(x)),
    run: async (_, dry) => {
      const result = await request("DELETE", path("group-snapshots", x.id), { query: { dry_run: dry } });
      listed.version = undefined; // the status does not count recovery points
      return result;
    },
  });
