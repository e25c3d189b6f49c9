// The History page: which volumes were busiest and which disks slowest in any period.
import { request } from "./api.js";
import { historyCharts, period } from "./charts.js";
import { el, redraw } from "./dom.js";
import { bytes, count, latency, moment, rate, whole } from "./format.js";
import { card, clipped, diskLink, none, quiet, search, table } from "./widgets.js";

const everyMs = 30_000;

/**
 * fetcher returns a function that has the last answer of a route. It asks again regularly, and
 * whenever the key changes.
 * @template Answer
 * @param {string} route
 */
function fetcher(route) {
  /** @type {{key?: string, askedMs?: number, answer?: Answer, error?: string}} */
  let last = {};
  /** @param {string} key @param {Record<string, number>} [query] */
  return (key, query) => {
    if (last.key !== key) last = { key, askedMs: 0 };
    const mine = last;
    if (Math.abs(Date.now() - mine.askedMs) >= everyMs) {
      mine.askedMs = Date.now();
      request("GET", route, { query })
        .then(
          (answer) => Object.assign(mine, { answer, error: undefined }),
          (e) => Object.assign(mine, { answer: undefined, error: e.message }),
        )
        .then(redraw);
    }
    return mine;
  };
}

const top = /** @type {ReturnType<typeof fetcher<lowlevel.Top>>} */ (fetcher("/v1/load/top"));
const trends = /** @type {ReturnType<typeof fetcher<lowlevel.Trend[]>>} */ (fetcher("/v1/load/trends"));

/**
 * trendNote says how fast the allocated space grows, as `clade df` does.
 * @param {string} [diskClass]
 */
export function trendNote(diskClass) {
  const t = trends("").answer?.find((x) => x.class === diskClass);
  if (!t) return null;
  const [perDay, days] = [t.bytes_per_day, t.full_in_days];
  const change = perDay ? `${perDay > 0 ? "grows" : "shrinks"} by ${bytes(Math.abs(perDay))} a day` : "is steady";
  const when = days < 1 ? "within a day" : `in about ${count(Math.round(days), "day")}`;
  return el(
    "p",
    { class: `note trend ${days === undefined ? "quiet" : "warning"}` },
    perDay === undefined ? "The trend needs three days of history. " : `Allocated space ${change}. `,
    days !== undefined && `At that rate, the ${diskClass ? "class" : "cluster"} will be full ${when}. `,
    el("a", { href: "#/history" }, "History"),
  );
}

/**
 * @template Row
 * @param {string} title
 * @param {(row: Row) => number} of
 * @param {(n: number) => string} format
 * @param {string} look
 * @returns {Column<Row>}
 */
const figure = (title, of, format, look = "number wide") => ({
  title,
  look,
  sort: of,
  cell: (row) => (of(row) ? format(of(row)) : none()),
});

/** @type {Column<lowlevel.TopVolume>[]} */
const volumeColumns = [
  {
    title: "Volume",
    sort: (v) => v.name,
    cell: (v) =>
      v.deleted
        ? [clipped(v.name), quiet(" deleted")]
        : el("a", { href: `#/volumes/${v.address}`, class: "name", title: v.name }, v.name),
  },
  figure("IOPS", (v) => v.read_iops + v.write_iops, whole, "number"),
  figure("Throughput", (v) => v.read_bytes_per_second + v.write_bytes_per_second, rate, "number"),
  figure("Read latency", (v) => v.read_latency_ns, latency),
  figure("Write latency", (v) => v.write_latency_ns, latency),
  figure("Peak IOPS", (v) => v.peak_iops, whole),
  figure("Peak at", (v) => v.peak_ms, moment),
];

/** @type {Column<lowlevel.TopDisk>[]} */
const diskColumns = [
  { title: "Disk", sort: (d) => d.id, cell: (d) => (d.node_name ? diskLink(d.id) : d.id) },
  { title: "Node", sort: (d) => d.node_name, cell: (d) => clipped(d.node_name || "removed", "short") },
  figure("IOPS", (d) => d.iops, whole),
  figure("Throughput", (d) => d.bytes_per_second, rate),
  figure("Read latency", (d) => d.read_latency_ns, latency, "number"),
  figure("Write latency", (d) => d.write_latency_ns, latency, "number"),
  figure("Peak latency", (d) => d.peak_latency_ns, latency),
  figure("Peak at", (d) => d.peak_ms, moment),
];

/** @param {lowlevel.Gap[]} gaps */
const gapsNote = (gaps) =>
  gaps.length > 0 &&
  el(
    "p",
    { id: "gaps", class: "quiet note" },
    "This node has no records from ",
    gaps
      .slice(-3)
      .map((gap) => `${moment(gap.since_ms)} to ${moment(gap.until_ms)}`)
      .join(", or from "),
    gaps.length > 3 && `, or of ${count(gaps.length - 3, "earlier gap")}`,
    ".",
  );

/** @param {Status} s */
export function historyPage(s) {
  const charts = historyCharts(s);
  const { key, query } = period(s);
  const { answer, error } = top(key, query);
  const empty = error ? `The history cannot be read: ${error}` : answer ? "There was no I/O." : "Loading…";
  return [
    charts,
    card(
      "busiest",
      ["Busiest volumes ", quiet("means over the recorded time")],
      search("busiest", "Search volumes"),
      gapsNote(answer?.gaps ?? []),
      table("busiest", answer?.volumes ?? [], volumeColumns, { key: (v) => v.id, text: (v) => [v.name], empty }),
    ),
    card(
      "slowest",
      "Slowest disks",
      null,
      table("slowest", answer?.disks ?? [], diskColumns, { key: (d) => d.id, empty }),
    ),
  ];
}
