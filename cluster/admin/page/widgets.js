// Parts that several pages use.
import { isAdmin } from "./api.js";
import { el, redraw } from "./dom.js";
import { moment } from "./format.js";

/** @type {Record<string, string>} */
const tones = {
  healthy: "good",
  independent: "good",
  flattening: "warn",
  cancelling: "warn",
  up: "good",
  ok: "good",
  open: "good",
  degraded: "warn",
  suspect: "warn",
  booting: "warn",
  partial: "warn",
  opening: "warn",
  draining: "warn",
  retiring: "warn",
  evacuating: "warn",
  resyncing: "warn",
  detached: "warn",
  fenced: "warn",
  connected: "good",
  idle: "good",
  sending: "good",
  receiving: "good",
  pairing: "warn",
  starting: "warn",
  demoted: "warn",
  stopped: "warn",
  stalled: "bad",
  needs_resync: "bad",
  split_brain: "bad",
  down: "bad",
  lost: "bad",
  suspended: "bad",
  missing: "bad",
  failed: "bad",
  unreachable: "bad",
};

/** @param {string} state */
export const tone = (state) => tones[state] ?? "none";
/** @param {string} state @param {string} text */
export const badge = (state, text = state) => el("span", { class: `badge ${tone(state)}` }, text);
/** @param {{health: string, condition?: string}} of a volume or a group */
export const healthBadge = ({ health, condition }) =>
  condition ? badge("failed", health === "healthy" ? condition : `${health}, ${condition}`) : badge(health);
/** @param {...Content} text */
export const quiet = (...text) => el("span", { class: "quiet" }, text);
export const none = () => quiet("–");

/**
 * severity orders states for sorting, the worst first.
 * @param {string} state
 */
export const severity = (state) => ["bad", "warn", "none", "good"].indexOf(tone(state));

/** @param {Volume} v @param {string} text */
export const volumeLink = (v, text = v.name || v.address) =>
  el("a", { href: `#/volumes/${v.address}`, class: "name", title: v.name }, text);

/**
 * tail shows a text whose end matters most, such as a path. If it is too long, its start is cut off.
 * @param {string} text
 * @param {string} title
 */
export const tail = (text, title = text) => el("span", { class: "name tail", title }, el("bdi", {}, text));

/**
 * clipped shows a name that may be cut off. Its tooltip has all of it.
 * @param {string} text
 * @param {string} look
 */
export const clipped = (text, look = "") => (text ? el("span", { class: `name ${look}`, title: text }, text) : none());

/** @param {string} name */
export const groupLink = (name) => el("a", { href: `#/groups/${name}`, class: "name", title: name }, name);

/** @param {number} id */
export const diskLink = (id) => el("a", { href: `#/disks/${id}` }, el("b", {}, String(id)));

/**
 * inLocalTime rewrites the times in a sentence of the node, which are in UTC, as all other times
 * are shown. A time that is part of a name or a command stays.
 * @param {string} text
 */
export const inLocalTime = (text) =>
  text.replace(/(?<=\b(?:of|at|from|since|until|before|about) )\d{4}-\d\d-\d\dT[\d:]{8}Z(?![\w-])/g, (time) =>
    Date.parse(time) ? moment(Date.parse(time)) : time,
  );

/**
 * volumeLinks lists the first few volumes by name.
 * @param {Volume[]} volumes
 * @param {number} few
 */
export function volumeLinks(volumes, few = 4) {
  if (!volumes.length) return none();
  const rest = volumes.length - few;
  return el(
    "span",
    { class: "list" },
    volumes.slice(0, few).map((v) => volumeLink(v)),
    rest > 0 && quiet(`and ${rest} more`),
  );
}

/** @param {string} id @param {Content} title @param {Content} tools @param {...Content} content */
export const card = (id, title, tools, ...content) =>
  el(
    "section",
    { id, class: "card", "data-key": id },
    el("div", { class: "head" }, el("h2", {}, title), el("div", { class: "tools" }, tools)),
    content,
  );

/**
 * volumeHeader is the first section of a volume's page.
 * @param {Volume} v @param {Content} tools @param {...Content} content
 */
export const volumeHeader = (v, tools, ...content) =>
  el(
    "section",
    { id: "volume", "data-volume": v.address },
    el(
      "div",
      { class: "head" },
      el("h1", {}, el("span", { class: "title" }, v.name), quiet(v.address), healthBadge(v)),
      el("div", { class: "tools" }, tools),
    ),
    content,
  );

/**
 * facts shows labelled values. Each entry is [label, value, class].
 * @param {(false | Content[])[]} entries
 */
export const facts = (entries) =>
  el(
    "dl",
    { class: "facts" },
    entries
      .filter(Array.isArray)
      .map(([label, value, look]) => el("div", { class: look }, el("dt", {}, label), el("dd", {}, value))),
  );

/** @param {number} value @param {number} max @param {string} label @param {string} [look] */
export const meter = (value, max, label, look) =>
  el("progress", { max: max || 1, value, "aria-label": label, class: look });

/**
 * action is a button that changes the cluster. It is shown only with an admin token.
 * @param {string} label
 * @param {() => void} onclick
 * @param {string} look
 */
export const action = (label, onclick, look = "plain") =>
  isAdmin() && el("button", { type: "button", class: look, "data-action": label, onclick }, label);

/**
 * @template Row
 * @param {(row: Row) => Content} buttons
 * @returns {Column<Row> | false}
 */
export const actionsColumn = (buttons) =>
  isAdmin() && { title: "", look: "actions", cell: (row) => el("div", { class: "tools" }, buttons(row)) };

/**
 * command shows a command line with a button that copies it.
 * @param {string} text
 */
export function command(text) {
  const copy = async (/** @type {{currentTarget: HTMLElement}} */ { currentTarget: button }) => {
    try {
      await navigator.clipboard.writeText(text);
      button.textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(button.previousSibling); // only secure origins may use the clipboard
      button.textContent = "Press Ctrl+C";
    }
  };
  return el(
    "span",
    { class: "command" },
    el("code", {}, text),
    el("button", { type: "button", class: "copy", onclick: copy }, "Copy"),
  );
}

const orders = new Map(); // by table: the column that the user chose, and the direction
/** @type {Map<string, string>} by table: the content of its search field */
const queries = new Map();
/** @type {Map<string, number>} by table: the index of its first visible row */
const offsets = new Map();
const pageRows = 256; // drawing thousands of rows with each poll would block the browser
const collator = new Intl.Collator(undefined, { numeric: true });

/** @type {Map<string, boolean>} by table: the user has chosen its second set of columns */
const details = new Map();
/** @param {string} name */
export const showsDetails = (name) => Boolean(details.get(name));

/**
 * viewSwitch chooses between two sets of columns, for a table that has too many for a laptop's screen.
 * @param {string} name
 */
export function viewSwitch(name) {
  /** @param {string} label @param {boolean} on */
  const button = (label, on) => {
    const onclick = () => {
      details.set(name, on);
      redraw();
    };
    return el(
      "button",
      { type: "button", "data-view": label, "aria-pressed": String(showsDetails(name) === on), onclick },
      label,
    );
  };
  return el("div", { class: "spans", "data-key": "views" }, button("Summary", false), button("Details", true));
}

/**
 * search is the field that filters the table with the same name.
 * @param {string} name
 * @param {string} placeholder
 */
export const search = (name, placeholder) =>
  el("input", {
    type: "search",
    placeholder,
    "aria-label": placeholder,
    "data-key": `search-${name}`,
    value: queries.get(name),
    oninput: (/** @type {{target: HTMLInputElement}} */ e) => {
      queries.set(name, e.target.value);
      offsets.delete(name);
      redraw();
    },
  });

/**
 * pageOf returns the rows that a table shows now, their position, and how many match its search.
 * @template Row
 * @param {string} name
 * @param {Row[]} allRows
 * @param {Column<Row>[]} columns
 * @param {(row: Row) => unknown[]} text
 */
export function pageOf(name, allRows, columns, text) {
  const rows = matching(name, allRows, text);
  const order = orders.get(name);
  const by = columns.find((c) => c.title === order?.title)?.sort;
  /** @param {any} a @param {any} b */
  const compare = (a, b) => (typeof a === "number" ? a - b : collator.compare(a, b));
  if (by) rows.sort((a, b) => order.direction * compare(by(a), by(b)));
  const lastPage = Math.floor(Math.max(rows.length - 1, 0) / pageRows) * pageRows;
  const from = Math.min(offsets.get(name) ?? 0, lastPage);
  return { rows: rows.slice(from, from + pageRows), from, matches: rows.length };
}

/**
 * table shows rows, filtered by search(name) and sorted by the column that the user chose.
 * @template Row
 * @param {string} name
 * @param {Row[]} allRows
 * @param {(Column<Row> | false)[]} allColumns
 * @param {TableOptions<Row>} options
 */
export function table(name, allRows, allColumns, options) {
  const { key, text, empty } = options;
  if (!allRows.length) return el("p", { class: "quiet empty" }, empty);
  const columns = /** @type {Column<Row>[]} */ (allColumns.filter(Boolean));
  const { rows, from, matches } = pageOf(name, allRows, columns, text);
  return el(
    "div",
    { class: "scroll" },
    matches > pageRows && pager(name, from, matches),
    el(
      "table",
      { "data-table": name },
      el(
        "thead",
        {},
        el(
          "tr",
          {},
          columns.map((c) => heading(name, c)),
        ),
      ),
      el(
        "tbody",
        {},
        rows.map((row) =>
          el(
            "tr",
            { "data-key": key(row) },
            columns.map((c) => el("td", { class: c.look }, c.cell(row))),
          ),
        ),
      ),
    ),
    Boolean(text && queries.get(name)?.trim()) &&
      el("p", { class: "quiet empty", role: "status" }, `${matches} of ${allRows.length} match`),
  );
}

/**
 * pager moves through the pages of a long table.
 * @param {string} name
 * @param {number} from
 * @param {number} count
 */
function pager(name, from, count) {
  /** @param {string} label @param {number} to */
  const button = (label, to) => {
    const onclick = () => {
      offsets.set(name, to);
      redraw();
    };
    return el("button", { type: "button", class: "plain", disabled: to < 0 || to >= count, onclick }, label);
  };
  return el(
    "div",
    { class: "tools pager", "data-key": "pager" },
    quiet(`${from + 1} to ${Math.min(from + pageRows, count)} of ${count}`),
    button("Previous", from - pageRows),
    button("Next", from + pageRows),
  );
}

/**
 * matching returns the rows of a table that its search shows. A word matches any part of a text
 * or a label, in any case. Only key=value must match whole, so env=test never selects env=test2.
 * @template Row
 * @param {string} name
 * @param {Row[]} rows
 * @param {(row: Row) => unknown[]} text
 */
function matching(name, rows, text) {
  /** @type {string[]} */
  const words = ((text && queries.get(name)) || "").toLowerCase().split(/\s+/).filter(Boolean);
  /** @param {unknown} field a text, or a label as [key, value] @param {string} word */
  const matches = (field, word) =>
    Array.isArray(field) && word.includes("=")
      ? field.join("=").toLowerCase() === word
      : [field ?? ""].flat().some((part) => `${part}`.toLowerCase().includes(word));
  return rows.filter((row) => words.every((word) => text(row).some((field) => matches(field, word))));
}

/** @param {string} name @param {Column<any>} column */
function heading(name, { title, sort, look }) {
  const direction = orders.get(name)?.title === title ? orders.get(name).direction : 0;
  const choose = () => {
    offsets.delete(name);
    orders.set(name, { title, direction: -direction || (look?.includes("number") ? -1 : 1) });
    redraw();
  };
  return el(
    "th",
    { scope: "col", class: look, "aria-sort": direction ? (direction > 0 ? "ascending" : "descending") : null },
    sort ? el("button", { type: "button", onclick: choose }, title) : title,
  );
}
