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
 * As on the command line, only units with an i are powers of 1024.
 * @param {string} text
 */
export function parseSize(text) {
  const m = text.trim().match(/^(\d+(?:\.\d+)?)\s*([KMGTP])(i?)B?$/i);
  const n = m ? Number(m[1]) * (m[3] ? 1024 : 1000) ** ("KMGTP".indexOf(m[2].toUpperCase()) + 1) : 0;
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

/** @param {number} ns */
export function latency(ns) {
  if (ns === 0) return "0";
  if (ns >= 1e9) return `${Number((ns / 1e9).toFixed(ns < 1e10 ? 1 : 0))}\u00a0s`;
  if (ns >= 1e6) return `${Number((ns / 1e6).toFixed(ns < 1e7 ? 1 : 0))}\u00a0ms`;
  return `${Math.round(ns / 1e3)}\u00a0µs`;
}

const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });
const day = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });

/**
 * moment writes a time of day, with the date unless that is today.
 * @param {number} ms
 */
export function moment(ms) {
  const t = new Date(ms);
  return t.toDateString() === new Date().toDateString() ? clock.format(t) : `${day.format(t)} ${clock.format(t)}`;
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
