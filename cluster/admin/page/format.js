// Numbers, sizes and times as text, written the way the command line writes them.

const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
export const MiB = 2 ** 20;

/**
 * bytes writes a size: 1.5 GiB. A no-break space keeps the number and its unit on one line.
 * @param {number} n
 */
export function bytes(n) {
  let i = 0;
  while (n >= 1024 && i < units.length - 1) [n, i] = [n / 1024, i + 1];
  return `${n < 10 && i > 0 ? Number(n.toFixed(1)) : Math.round(n)}\u00a0${units[i]}`;
}

/** @param {number} n */
export const rate = (n) => `${bytes(n)}/s`;

/**
 * part writes a part of a size: 31 of 300 GiB.
 * @param {number} some
 * @param {number} all
 */
export function part(some, all) {
  const [n, unit] = bytes(some).split("\u00a0");
  return `${some && !bytes(all).endsWith(`\u00a0${unit}`) ? bytes(some) : n} of ${bytes(all)}`;
}

/**
 * parseSize reads a size such as 1.5GiB, 500 GB or 100G, and rounds it up to whole 4 KiB blocks.
 * As on the command line, G and GiB are powers of 1024, and GB of 1000.
 * @param {string} text
 */
export function parseSize(text) {
  const m = text.trim().match(/^(\d+(?:\.\d+)?)\s*([KMGTP])(iB?|B)?$/i);
  const n = m ? Number(m[1]) * (/^B$/i.test(m[3] ?? "") ? 1000 : 1024) ** ("KMGTP".indexOf(m[2].toUpperCase()) + 1) : 0;
  if (!n) throw new Error("Enter a size with its unit, such as 10GiB or 2TiB.");
  if (n > Number.MAX_SAFE_INTEGER) throw new Error(`${text.trim()} is larger than any volume can be.`);
  return Math.ceil(n / 4096) * 4096;
}

/** @param {number} n */
export const whole = (n) => Math.round(n).toLocaleString("en-US");
/** @param {number} n @param {string} one @param {string} many */
export const count = (n, one, many = `${one}s`) => `${n} ${n === 1 ? one : many}`;

/**
 * duration writes 3m12s, 5h2m or 3 days.
 * @param {number} ms
 */
export function duration(ms) {
  const s = Math.max(0, Math.round(ms / 1000));
  const [h, m] = [Math.floor(s / 3600), Math.floor(s / 60)];
  if (h >= 48) return `${Math.floor(h / 24)} days`;
  if (h > 0) return `${h}h${m % 60}m`;
  return m > 0 ? `${m}m${s % 60}s` : `${s}s`;
}

/** @type {[RegExp, number][]} */
const secondsPerUnit = [
  [/^ms$/, 0.001],
  [/^(s|secs?|seconds?)$/, 1],
  [/^(m|mins?|minutes?)$/, 60],
  [/^(h|hrs?|hours?)$/, 3600],
  [/^(d|days?)$/, 86_400],
  [/^(w|weeks?)$/, 7 * 86_400],
  [/^(y|years?)$/, 365 * 86_400],
];

/**
 * withUnit completes a duration that is only a number.
 * @param {string} text
 * @param {string} unit
 */
export const withUnit = (text, unit) => (/^[\d.]+$/.test(text) ? text + unit : text);

/**
 * parseDuration reads a duration such as 90s, 1h30m or 2 weeks, as the command line does, and
 * returns seconds.
 * @param {string} text
 */
export function parseDuration(text) {
  if (/^[\d. ]+M$/.test(text)) throw new Error(`${text} is ambiguous: write m for minutes, or 30d for a month.`);
  const compact = text.toLowerCase().replaceAll(" ", "");
  let seconds = /^([\d.]+[a-z]+)+$/.test(compact) ? 0 : NaN;
  for (const [, n, unit] of compact.matchAll(/([\d.]+)([a-z]+)/g)) {
    seconds += Number(n) * (secondsPerUnit.find(([name]) => name.test(unit))?.[1] ?? NaN);
  }
  if (!(seconds > 0)) throw new Error("Enter a duration with its unit, such as 30s, 12h or 14d.");
  return seconds;
}

/** @param {number} ns */
export function latency(ns) {
  if (ns === 0) return "0";
  if (ns >= 1e9) return `${Number((ns / 1e9).toFixed(ns < 1e10 ? 1 : 0))}\u00a0s`;
  if (ns >= 1e6) return `${Number((ns / 1e6).toFixed(ns < 1e7 ? 1 : 0))}\u00a0ms`;
  return `${Math.round(ns / 1e3)}\u00a0µs`;
}

/**
 * moment writes a time in the browser's zone, as every command accepts it: 2026-12-24T18:30:00+01:00.
 * @param {number} ms
 */
export function moment(ms) {
  const east = -Math.round(new Date(ms).getTimezoneOffset());
  const offset = new Date(Math.abs(east) * 60_000).toISOString().slice(11, 16);
  const zone = east ? `${east < 0 ? "-" : "+"}${offset}` : "Z";
  return new Date(ms + east * 60_000).toISOString().slice(0, 19) + zone;
}

/**
 * withLocalZone adds the browser's offset to a typed time that has none, because the node would not
 * read it as local. Any other text stays.
 * @param {string} text
 */
export function withLocalZone(text) {
  const m = text.match(/^(today|yesterday|(\d{4}-\d\d-\d\d))?[T ]*(\d?\d:[\d:.]+)?$/);
  if (!text || !m) return text;
  return (
    text + moment((m[2] && Date.parse(`${m[2]}T${(m[3] ?? "12:00").replace(/^\d:/, "0$&")}`)) || Date.now()).slice(19)
  );
}

/** @param {string} word */
const quote = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * clade builds a command line in which each argument is one shell word. false and undefined are
 * left out, and lists are flattened, so an option can be written as: thin && "--thin".
 * @param {...(string | number | false | (string | number)[])} words
 */
export const clade = (...words) =>
  [
    "clade",
    ...words
      .flat()
      .filter((w) => w !== false && w !== undefined)
      .map((w) => quote(String(w))),
  ].join(" ");
