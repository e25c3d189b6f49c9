// What has happened in the cluster, the newest first: a summary for the overview, and the event log.
import { request } from "./api.js";
import { el, redraw } from "./dom.js";
import { clade, moment } from "./format.js";
import { badge, card, command, table } from "./widgets.js";

const limit = 500;

/** @param {report.Story[]} stories */
export function eventList(stories) {
  if (!stories.length) return el("p", { class: "quiet empty" }, "No events yet.");
  return el(
    "ol",
    { id: "events", class: "events" },
    stories
      .toReversed()
      .map((story) =>
        el(
          "li",
          { class: story.by_hand ? "by-hand" : story.failure && "failure" },
          time(story.time_ms),
          el("span", {}, story.text),
        ),
      ),
  );
}

/** @param {number} ms */
const time = (ms) => el("time", { datetime: new Date(ms).toISOString() }, moment(ms));

/** @type {Record<string, string>} the filters that the user has set, named as in the API and the CLI */
const filters = {};
/** @type {{query?: string, status?: Status, pending?: boolean, list?: api.EventList, error?: string}} */
let fetched = {};

/**
 * events returns what has arrived so far, and asks again for each new status or filter.
 * @param {Status} s
 */
function events(s) {
  const query = JSON.stringify(filters);
  if (fetched.query !== query) fetched = { query };
  const mine = fetched;
  if (mine.status === s || mine.pending) return mine;
  Object.assign(mine, { status: s, pending: true });
  request("GET", "/v1/events", { query: { ...filters, limit } })
    .then(
      (list) => Object.assign(mine, { list, error: null, pending: false }),
      (e) => Object.assign(mine, { list: null, error: e.message, pending: false }),
    )
    .then(redraw);
  return mine;
}

/**
 * filter is a menu whose first entry selects all events.
 * @param {string} name
 * @param {string} all
 * @param {string[][]} choices each a value, and its text if that differs
 */
function filter(name, all, choices) {
  const chosen = filters[name] ?? "";
  const gone = chosen && !choices.some(([value]) => value === chosen) ? [[chosen]] : [];
  const oninput = (/** @type {{target: HTMLSelectElement}} */ e) => {
    filters[name] = e.target.value || undefined;
    redraw();
  };
  return el(
    "select",
    { name, "aria-label": name, "data-key": `events-${name}`, oninput },
    [["", all], ...choices, ...gone].map(([value, text = value]) =>
      el("option", { value, selected: value === chosen, "data-key": `=${value}` }, text),
    ),
  );
}

/** @param {Status} s */
const filterMenus = (s) => [
  filter("since", "Any time", [
    ["1h", "Last hour"],
    ["24h", "Last 24 hours"],
    ["7d", "Last 7 days"],
    ["30d", "Last 30 days"],
  ]),
  filter("severity", "Any severity", [
    ["warning", "Warnings and errors"],
    ["error", "Errors"],
  ]),
  filter("kind", "Any kind", [
    ["command", "Commands"],
    ["failover,handoff", "Failovers and handoffs"],
    ["problem", "Problems"],
    ["migration", "Migrations"],
    ["deletion", "Automatic deletions"],
  ]),
  filter(
    "volume",
    "Any volume",
    s.volumes.map((v) => [v.name || v.address]),
  ),
  filter(
    "node",
    "Any node",
    s.nodes.map((n) => [n.name]),
  ),
];

/** @type {Record<string, string>} the states whose colors the severities have */
const looksLike = { warning: "degraded", error: "failed" };

/**
 * message leaves out the caller and the success of a command, which have columns of their own.
 * @param {api.Event} e
 */
const message = (e) =>
  e.reporter ? e.message.replace(`; by ${e.by}, through node ${e.reporter}: done`, "") : e.message;

/** @type {Column<api.Event>[]} */
const columns = [
  { title: "Time", cell: (e) => time(e.time_ms) },
  { title: "Severity", cell: (e) => badge(looksLike[e.severity], e.severity) },
  { title: "Kind", cell: (e) => e.kind.replace("_", " ") },
  { title: "Event", look: "message", cell: message },
  { title: "By", cell: (e) => el("span", { class: "name", title: e.by }, e.by) },
  { title: "Outcome", cell: (e) => e.outcome },
];

/** @param {Status} s */
export function eventsPage(s) {
  const { list, error } = events(s);
  const flags = Object.entries(filters).flatMap(([name, value]) => (value ? [`--${name}`, value] : []));
  return card(
    "event-log",
    "Events",
    filterMenus(s),
    list
      ? table("events", list.events.toReversed(), columns, { key: (e) => e.id, empty: "No events." })
      : el("p", { class: "quiet empty", role: "status" }, error ? `The events cannot be read: ${error}` : "Loading…"),
    list?.more &&
      el("p", { class: "quiet empty" }, `These are the newest ${limit}. For all: `, command(clade("events", flags))),
  );
}
