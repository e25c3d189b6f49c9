// What has happened in the cluster, the newest first: a summary for the overview, and the event log.
import { request } from "./api.js";
import { el, redraw } from "./dom.js";
import { clade, moment } from "./format.js";
import { badge, card, command, quiet, table } from "./widgets.js";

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
          { class: story.failure ? "failure" : story.warning && "warning" },
          time(story.time_ms),
          el("span", {}, storyText(story)),
        ),
      ),
  );
}

/**
 * parseCommand takes apart the message of a command, which is its line in the audit log.
 * @param {string} text
 */
const parseCommand = (text) =>
  text.match(/^(?<what>.*); by (?<by>.*?), through node .*?: (?:done|failed: (?<error>.*))$/)?.groups;

/** @param {string} by */
const caller = (by) => by.replace("the unix socket, ", "");

/** @param {report.Story} story */
function storyText({ text, by_hand }) {
  if (!by_hand) return text;
  const c = parseCommand(text);
  if (!c) return caller(text);
  return [
    c.error && el("b", {}, "Failed: "),
    el("code", {}, c.what),
    quiet(` by ${caller(c.by)}`),
    c.error && el("div", {}, c.error),
  ];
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
function message(e) {
  const c = e.kind === "command" && parseCommand(e.message);
  return c ? [el("code", {}, c.what), c.error && el("div", { class: "warning" }, c.error)] : e.message;
}

/** @type {Record<string, string>} the kinds of events that only repeat a command, and that command */
const echoOf = { volume_created: "volume create ", volume_deleted: "volume delete " };
const echoWithinMs = 10_000;

/**
 * withoutEchoes leaves out each creation or deletion whose command is in the list too.
 * @param {api.Event[]} all
 */
function withoutEchoes(all) {
  const commands = all.filter((e) => e.kind === "command" && e.outcome === "done");
  /** @param {api.Event} e @param {api.Event} c */
  const causes = (e, c) =>
    c.message.startsWith("volume clone ") // its event belongs to the parent
      ? e.kind === "volume_created" && c.message.includes(` --name ${e.volume} `)
      : c.volume === e.volume && c.message.startsWith(echoOf[e.kind]);
  /** @param {api.Event} e @param {api.Event} c */
  const echoes = (e, c) => causes(e, c) && Math.abs(c.time_ms - e.time_ms) < echoWithinMs;
  return all.filter((e) => !echoOf[e.kind] || !commands.some((c) => echoes(e, c)));
}

/** @type {Column<api.Event>[]} */
const columns = [
  { title: "Time", look: "time", cell: (e) => time(e.time_ms) },
  { title: "Severity", look: "severity", cell: (e) => badge(looksLike[e.severity], e.severity) },
  { title: "Kind", look: "wide", cell: (e) => e.kind.replace("_", " ") },
  { title: "Event", look: "message", cell: message },
  { title: "By", look: "wide", cell: (e) => el("span", { class: "name", title: e.by }, caller(e.by)) },
  { title: "Outcome", look: "wide", cell: (e) => e.outcome },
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
      ? table("events", withoutEchoes(list.events).toReversed(), columns, { key: (e) => e.id, empty: "No events." })
      : el("p", { class: "quiet empty", role: "status" }, error ? `The events cannot be read: ${error}` : "Loading…"),
    list?.more &&
      el("p", { class: "quiet empty" }, `These are the newest ${limit}. For all: `, command(clade("events", flags))),
  );
}
