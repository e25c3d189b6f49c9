// The load of the cluster or of one volume over time, drawn by uPlot. A page shows one of the two.
import { request } from "./api.js";
import { $, el, redraw } from "./dom.js";
import { latency, moment, rate, whole } from "./format.js";
import { card } from "./widgets.js";

const everyMs = 10_000; // the node adds a point this often
/** @type {ChartSource["choices"]} */
const spans = [
  ["15 min", 900],
  ["1 hour", 3600],
  ["6 hours", 21600],
];

// What a chart measures: how to write a value, the least top of its axis, and its grid steps.
const measures = {
  iops: { format: whole, least: 10 },
  bytes: { format: rate, least: 1 << 20, steps: Array.from({ length: 50 }, (_, i) => 2 ** i) },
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

/** @type {Partial<ChartSource>} of the charts that were last part of a page */
let source = {};
/** @type {uPlot[]} */
let plots = [];
let chosenSpan = 0; // 0: as much as there is

export const clusterCharts = () => chartsCard(undefined, clusterSpecs, spans);
/** @param {Volume} v */
export const volumeCharts = (v) => chartsCard(v.id, volumeSpecs, spans.slice(0, 2));

/** @param {number} volume @param {ChartSpec[]} specs @param {ChartSource["choices"]} choices */
function chartsCard(volume, specs, choices) {
  if (!source.specs || source.volume !== volume)
    [source, chosenSpan] = [{ volume, specs, choices, history: { at_ms: [] }, fetchedMs: 0 }, 0];
  /** @param {number} seconds */
  const choose = (seconds) => {
    chosenSpan = seconds;
    fill();
    redraw();
  };
  return card(
    "load",
    "I/O",
    el(
      "div",
      { class: "spans", role: "group", "aria-label": "Time shown" },
      choices.map(([label, seconds]) =>
        el(
          "button",
          { type: "button", "aria-pressed": String(seconds === span()), onclick: () => choose(seconds) },
          label,
        ),
      ),
    ),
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

function span() {
  const at = source.history.at_ms;
  return (
    chosenSpan ||
    (source.choices.find(([, seconds]) => seconds >= (at.at(-1) - at[0] || 0) / 1000) ?? source.choices.at(-1))[1]
  );
}

/** drawCharts fills the boxes that the current page has left for charts. */
export function drawCharts() {
  if (!$("load")) return;
  if (plots[0]?.root.parentElement !== $(source.specs[0].id)) build();
  if (Date.now() - source.fetchedMs >= (source.history.at_ms.length ? everyMs : 2000)) fetchMore(source);
}

/** @param {Partial<ChartSource>} from */
async function fetchMore(from) {
  from.fetchedMs = Date.now();
  const old = from.history;
  /** @type {ChartSource["history"]} */
  const more = await request("GET", "/v1/load", {
    query: { volume: from.volume, since_ms: old.at_ms.at(-1) ?? 0 },
  }).catch(() => {});
  from.failed = !more?.at_ms;
  if (!more?.at_ms?.length || from.history !== old) return;
  const most = (spans.at(-1)[1] * 1000) / everyMs;
  const keep = old.at_ms.filter((ms) => ms < more.at_ms[0]).length;
  from.history = Object.fromEntries(
    Object.entries(more).map(([key, points]) => [
      key,
      [...(old[key] ?? []).slice(0, keep), ...(points ?? [])].slice(-most),
    ]),
  );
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
  /** @param {number} seconds */
  const clock = (seconds) => moment(seconds * 1000).slice(11);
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
      cursor: { sync: { key: "load" }, points: { size: 6 }, drag: { x: false } },
      padding: [8, 16, 0, 0],
      scales: { y: { range: (_, lo, hi) => [0, Math.max(hi || 0, c.least) * 1.1] } },
      axes: [
        {
          ...axis,
          space: 60,
          incrs: [1, 2, 5, 10, 15, 30, 60, 120, 180, 360].map((m) => m * 60),
          values: (_, ts) => ts.map((t) => clock(t).slice(0, 5)),
        },
        { ...axis, size: 68, space: 30, incrs: c.steps, values: (_, vs) => vs.map(c.format) },
      ],
      hooks: { setCursor: [showLatest] },
      series: [{ value: (_, t) => (t ? clock(t) : "") }, ...series],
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
  if (!c.gaps) return { width: 1.75, fill: `${color}22`, points: { show: false } };
  /**
   * A line needs two samples. Where points would touch, only the isolated samples get one.
   * @param {number[]} values
   */
  const isolated = (values) =>
    [...values.keys()].filter((i) => values[i] != null && values[i - 1] == null && values[i + 1] == null);
  return {
    width: 1.75,
    points: {
      size: 5,
      show: (p, _, from, to) => (to - from) * 9 < p.width,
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

function fill() {
  const { history, specs } = source;
  const at = history.at_ms.map((ms) => ms / 1000);
  const now = at.at(-1) ?? Date.now() / 1000;
  const start = chosenSpan ? now - span() : Math.max(now - span(), Math.min(at[0] ?? now, now - 120));
  const first = Math.max(
    at.findIndex((t) => t >= start),
    0,
  );
  plots.forEach((p, i) => {
    const values = (/** @type {string[]} */ [, key]) =>
      (history[key] ?? []).slice(first).map((v) => (specs[i].gaps && !v ? null : v));
    if (!p.root.isConnected) return;
    p.setData([at.slice(first), ...specs[i].series.map(values)], false);
    p.setScale("x", { min: start, max: now });
    showLatest(p);
  });
}
