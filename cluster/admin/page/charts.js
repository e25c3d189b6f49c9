// The history of the cluster, or of one volume or disk, drawn by uPlot. A page shows one of them.
import { request } from "./api.js";
import { $, el, redraw } from "./dom.js";
import { bytes, latency, moment, rate, whole } from "./format.js";
import { card } from "./widgets.js";

const everyMs = 10_000; // the node updates the last point this often
const day = 86_400;
const spans = Object.entries({
  "1 hour": 3600,
  "6 hours": 21_600,
  Day: day,
  Week: 7 * day,
  Month: 31 * day,
  Year: 365 * day,
});

const powersOfTwo = Array.from({ length: 60 }, (_, i) => 2 ** i);

// What a chart measures: how to write a value, the least top of its axis, and its grid steps.
const measures = {
  iops: { format: whole, least: 10 },
  bytes: { format: rate, least: 1 << 20, steps: powersOfTwo },
  latency: { format: latency, least: 1e6, gaps: true }, // without requests there is no latency
};

const clusterSpecs = [
  { id: "chart-iops", title: "IOPS (frames or commands)", ...measures.iops, series: [["requests", "iops", "--blue"]] },
  {
    id: "chart-bytes",
    title: "Throughput",
    ...measures.bytes,
    series: [
      ["read", "read_bytes", "--blue"],
      ["write", "write_bytes", "--violet"],
    ],
  },
  {
    id: "chart-latency",
    title: "Latency",
    ...measures.latency,
    series: [
      ["median", "typical_ns", "--blue"],
      ["99 %", "slow_ns", "--violet"],
    ],
  },
  {
    id: "chart-stalls",
    title: "Slowest request",
    ...measures.latency,
    least: 1e7,
    bars: true,
    series: [["max", "slowest_ns", "--amber"]],
  },
];
/** @param {string} suffix */
const readWrite = (suffix) => [
  ["read", `read_${suffix}`, "--blue"],
  ["write", `write_${suffix}`, "--violet"],
];
const volumeSpecs = [
  { id: "chart-iops", title: "IOPS (frames or commands)", ...measures.iops, series: readWrite("iops") },
  { id: "chart-bytes", title: "Throughput", ...measures.bytes, series: readWrite("bytes") },
  { id: "chart-latency", title: "Mean latency", ...measures.latency, series: readWrite("latency_ns") },
];

const diskSpecs = [
  { id: "chart-iops", title: "IOPS of the device", ...measures.iops, series: [["requests", "iops", "--blue"]] },
  { id: "chart-bytes", title: "Throughput", ...measures.bytes, series: [["total", "bytes", "--blue"]] },
  volumeSpecs[2],
];
const spaceSpec = {
  id: "chart-space",
  title: "Used space",
  ...measures.bytes,
  format: bytes,
  gaps: true,
  series: [
    ["written", "written_bytes", "--blue"],
    ["allocated", "allocated_bytes", "--violet"],
    ["usable", "usable_bytes", "--quiet"],
  ],
};

/** @type {Partial<ChartSource>} of the charts that were last part of a page */
let source = {};
/** @type {uPlot[]} */
let plots = [];
/**
 * The period that the user has chosen, for all pages. Without a choice, it is as much of the last
 * day as there is.
 * @type {{seconds?: number, since_ms?: number, until_ms?: number}}
 */
let chosen = {};

/** @param {typeof chosen} next */
function choose(next) {
  chosen = next;
  redraw();
}

/**
 * period returns the chosen period as a query, and a key that changes only with the choice.
 * @param {Status} s
 */
export function period(s) {
  const { seconds = day, since_ms = s.now_ms - seconds * 1000, until_ms } = chosen;
  return { key: JSON.stringify(chosen), query: { since_ms, until_ms } };
}

/** @param {Status} s */
export const clusterCharts = (s) => chartsCard(s, {}, clusterSpecs);
/** @param {Status} s @param {Volume} v */
export const volumeCharts = (s, v) =>
  chartsCard(s, { volume: v.id }, [...volumeSpecs, { ...spaceSpec, series: spaceSpec.series.slice(0, 2) }]);
/** @param {Status} s @param {Disk} d */
export const diskCharts = (s, d) => chartsCard(s, { disk: d.id }, diskSpecs);
/** @param {Status} s */
export const historyCharts = (s) => chartsCard(s, {}, [...clusterSpecs, spaceSpec], periodInputs(s));

/**
 * periodInputs asks for any period, in local time.
 * @param {Status} s
 */
function periodInputs(s) {
  const { since_ms, until_ms = s.now_ms } = period(s).query;
  /** @param {string} name @param {number} ms */
  const input = (name, ms) =>
    el("input", { type: "datetime-local", name, "aria-label": name, required: true, value: moment(ms).slice(0, 16) });
  /** @param {Event & {target: HTMLFormElement}} e */
  const onsubmit = (e) => {
    e.preventDefault();
    const ends = [...new FormData(e.target).values()].map((text) => Math.max(Date.parse(String(text)), 0));
    choose({ since_ms: Math.min(...ends), until_ms: Math.max(...ends) + 59_999 });
  };
  // It is drawn again only for another choice, so that the passing time does not disturb typing.
  return el(
    "form",
    { id: "period", class: "tools", "data-key": period(s).key, "data-own": true, onsubmit },
    input("from", since_ms),
    "to",
    input("to", until_ms),
    el("button", { type: "submit", class: "plain" }, "Show"),
  );
}

/** @param {Status} s @param {Record<string, number>} subject @param {ChartSpec[]} specs @param {Content} [tools] */
function chartsCard(s, subject, specs, tools) {
  const key = JSON.stringify([location.hash, subject, period(s).key]);
  if (source.key !== key) source = { key, specs, history: { at_ms: [] }, fetchedMs: 0 };
  source.query = { ...subject, ...period(s).query };
  const current = chosen.until_ms ? 0 : (chosen.seconds ?? day);
  return card(
    "load",
    "I/O",
    [
      tools,
      el(
        "div",
        { class: "spans", role: "group", "aria-label": "Time shown", "data-key": "spans" },
        spans.map(([label, seconds]) =>
          el(
            "button",
            { type: "button", "aria-pressed": String(seconds === current), onclick: () => choose({ seconds }) },
            label,
          ),
        ),
      ),
    ],
    el(
      "p",
      { class: "error", hidden: !source.failed },
      "The charts are out of date: the node did not send new samples.",
    ),
    el(
      "div",
      { class: `charts of-${specs.length}${source.failed ? " stale" : ""}` },
      specs.map((c) => el("figure", {}, el("figcaption", {}, c.title), el("div", { id: c.id, "data-own": true }))),
    ),
  );
}

/** drawCharts fills the boxes that the current page has left for charts. */
export function drawCharts() {
  if (!$("load")) return;
  if (!source.fetchedMs || plots[0]?.root.parentElement !== $(source.specs[0].id)) build();
  if (Math.abs(Date.now() - source.fetchedMs) >= (source.history.at_ms.length ? everyMs : 2000)) fetchHistory(source);
}

/** @param {Partial<ChartSource>} from */
async function fetchHistory(from) {
  from.fetchedMs = Date.now();
  /** @type {ChartSource["history"]} */
  const history = await request("GET", "/v1/load", { query: from.query }).catch(() => {});
  from.failed = !history?.at_ms;
  if (!from.failed) from.history = history;
  if (from !== source) return;
  fill();
  redraw();
}

/** @param {HTMLElement} box */
const sizeOf = (box) => ({ width: Math.max(200, box.clientWidth), height: 140 });
const resizer = new ResizeObserver(() =>
  plots.forEach((p) => p.root.isConnected && p.setSize(sizeOf(p.root.parentElement))),
);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => $("load") && build());

function build() {
  plots.forEach((p) => p.destroy());
  plots = source.specs.map(plot);
  resizer.disconnect();
  resizer.observe($("load"));
  fill();
}

/** @param {ChartSpec} c */
function plot(c) {
  /** @param {string} name */
  const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  /** @param {number} seconds @param {number} _ @param {number[]} ticks */
  const tickText = (seconds, _, ticks) =>
    moment(seconds * 1000).slice(...(ticks[1] - ticks[0] >= day - 3600 ? [5, 10] : [11, 16]));
  const axis = {
    stroke: color("--quiet"),
    grid: { stroke: color("--line"), width: 1 },
    ticks: { show: false },
    font: "11px system-ui",
    size: 26,
  };
  /** @type {PlotSeries[]} */
  const series = c.series.map(([label, , name]) => ({
    label,
    stroke: color(name),
    value: (_, v) => (v == null ? "–" : c.format(v)),
    ...look(c, color(name)),
  }));
  return new uPlot(
    {
      ...sizeOf($(c.id)),
      cursor: { sync: { key: "load" }, points: { size: 6 }, drag: { x: true, setScale: false } },
      padding: [8, 16, 0, 0],
      scales: { y: { range: (_, lo, hi) => [0, Math.max(hi || 0, c.least) * 1.1] } },
      axes: [
        {
          ...axis,
          space: 60,
          incrs: [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720]
            .map((m) => m * 60)
            .concat([1, 2, 7, 14, 30, 60, 120].map((n) => n * day)),
          values: (_, ts) => ts.map(tickText),
        },
        { ...axis, size: 68, space: 30, incrs: c.steps, values: (_, vs) => vs.map(c.format) },
      ],
      hooks: { setCursor: [showLatest], setSelect: [zoom] },
      series: [{ value: (_, t) => (t ? moment(t * 1000) : "") }, ...series],
    },
    [[]],
    $(c.id),
  );
}

/**
 * look chooses how a series is drawn, so that even a single sample is visible.
 * @param {ChartSpec} c
 * @param {string} color
 * @returns {PlotSeries}
 */
function look(c, color) {
  if (c.bars)
    return { width: 0, fill: color, points: { show: false }, paths: uPlot.paths.bars({ size: [0.8, 10, 2] }) };
  /**
   * A line needs two samples. Where points would touch, only the isolated samples get one.
   * @param {number[]} values
   */
  const isolated = (values) =>
    [...values.keys()].filter((i) => values[i] != null && values[i - 1] == null && values[i + 1] == null);
  return {
    width: 1.75,
    fill: c.gaps ? undefined : `${color}22`,
    points: {
      size: 5,
      show: (p, _, from, to) => Boolean(c.gaps) && (to - from) * 9 < p.width,
      filter: (p, k, shown) => (shown ? null : isolated(p.data[k])),
    },
  };
}

/**
 * showLatest makes the legend show the last values while the cursor points at no others.
 * @param {uPlot} p
 */
const showLatest = (p) =>
  setTimeout(() => {
    if (p.cursor.idx == null && p.data[0].length) p.setLegend({ idx: p.data[0].length - 1 }, false);
  });

/**
 * zoom chooses the period that the user has dragged over.
 * @param {uPlot} p
 */
function zoom(p) {
  const { left, width } = p.select;
  const [since_ms, until_ms] = [left, left + width].map((x) => Math.round(p.posToVal(x, "x") * 1000));
  if (width > 5) setTimeout(() => choose({ since_ms, until_ms })); // the chart is still handling the mouse
}

function fill() {
  const { history, specs, query } = source;
  const at = history.at_ms.map((ms) => ms / 1000);
  const since = query.since_ms / 1000;
  const end = query.until_ms ? query.until_ms / 1000 : Math.max(since + (chosen.seconds ?? day), at.at(-1) ?? 0);
  const start = chosen.seconds || chosen.until_ms ? since : Math.min(at[0] ?? end, end - 120);
  /**
   * A sample without a value breaks the line before each sample that follows a gap.
   * @param {number[]} values
   * @param {(i: number) => number} inGap
   */
  const withGaps = (values, inGap) => values.flatMap((v, i) => (history.after_gap?.[i] ? [inGap(i), v] : [v]));
  const times = withGaps(at, (i) => (at[i - 1] + at[i]) / 2);
  plots.forEach((p, i) => {
    if (!p.root.isConnected) return;
    const values = (/** @type {string[]} */ [, key]) =>
      withGaps(
        (history[key] ?? []).map((v) => (specs[i].gaps && !v ? null : v)),
        () => null,
      );
    p.setData([times, ...specs[i].series.map(values)], false);
    p.setScale("x", { min: start, max: end });
    showLatest(p);
  });
}
