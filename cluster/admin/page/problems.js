// Problems, notices and data migrations, in the words and the order of `clade status`.
import { el, redraw } from "./dom.js";
import { MiB, duration, moment, part } from "./format.js";
import { remedyButtons } from "./remedies.js";
import { card, command, meter } from "./widgets.js";

const few = 3; // urgent problems are always shown, however many there are
let showAll = false;

/** @param {Status} s */
export function problems(s) {
  const all = [...s.findings, ...s.notices];
  /** @param {report.Problem} p @param {number} i */
  const folded = (p, i) => i >= few && !p.urgent;
  const more = all.filter(folded).length;
  const toggle = () => {
    showAll = !showAll;
    redraw();
  };
  return el(
    "section",
    { id: "problems", "aria-label": "Problems and notices" },
    all.map((p, i) => problem(s, p, i < s.findings.length ? "problem" : "notice", !showAll && folded(p, i))),
    more > 0 &&
      el(
        "button",
        { type: "button", class: "plain later", onclick: toggle },
        showAll ? "Show fewer" : `Show ${more} more`,
      ),
  );
}

/** The keys of the problems that belong on each page. Any other problem is one of the nodes. */
const keysByPage = {
  volumes: /^(slots|taken|volume-limit|shelf)(-|$)/,
  groups: /^groups?-/,
  disks: /^(disk|unknown|spare|empty|capacity|filling|rebuild|heal|smart|local|moves?|copies)(-|$)|^node-\d+-disks$/,
  hosts: /^(host|client|plan9|nvme|open)(-|$)/,
  replication: /^(replication|peer)-/,
  backups: /^backup-/,
  alerts: /(^|-)(alerts?|notify)(-|$)/,
  tokens: /^token-/,
};

/**
 * problemsOf shows the problems and notices on a page that lists objects.
 * @param {Status} s
 * @param {keyof typeof keysByPage | "nodes"} page
 */
export function problemsOf(s, page) {
  if (page !== "nodes") return problemsAbout(s, keysByPage[page]);
  const others = [/^volume-\d/, ...Object.values(keysByPage)];
  return problemsAbout(s, /^(node|local-san)-/, (p) => !others.some((keys) => keys.test(p.key)));
}

/**
 * problemsAbout shows the problems and notices of one object.
 * @param {Status} s
 * @param {RegExp} keys
 * @param {(p: report.Problem) => boolean} [also] accepts those with other keys
 */
export function problemsAbout(s, keys, also) {
  /** @param {report.Problem} p */
  const about = (p) => keys.test(p.key) || Boolean(also?.(p));
  return el(
    "section",
    { id: "problems", "data-key": "problems" },
    s.problems?.filter(about).map((p) => problem(s, p, "problem")),
    s.notices?.filter(about).map((p) => problem(s, p, "notice")),
  );
}

/**
 * @param {Status} s
 * @param {report.Problem & {effects?: report.Problem[]}} p
 * @param {string} kind
 * @param {boolean} [hidden]
 */
function problem(s, p, kind, hidden) {
  const buttons = hidden ? [] : remedyButtons(s, p.do ?? "").filter(Boolean);
  const sinceMs = Math.round(s.now_ms - p.age_ns / 1e6);
  return el(
    "article",
    { class: `card ${kind}`, "data-key": p.key, hidden },
    el(
      "div",
      { class: "head" },
      el("p", { class: "what" }, p.what),
      el("time", { title: moment(sinceMs), "data-since": sinceMs }, `for ${duration(p.age_ns / 1e6)}`),
    ),
    p.do ? el("p", { class: "do" }, advice(p.do)) : null,
    p.effects &&
      el(
        "ul",
        { class: "effects" },
        p.effects.map((e) => el("li", {}, e.what, e.do ? el("span", {}, ": ", advice(e.do)) : null)),
      ),
    buttons.length > 0 && el("div", { class: "tools remedies" }, buttons),
  );
}

/**
 * advice sets commands apart from the words around them: "start it: clade serve". After the first
 * command, only those count that a colon or "then" announces.
 * @param {string} text
 * @param {RegExp} announced
 * @returns {Content[]}
 */
export function advice(text, announced = /(^|[\s(])(clade|systemctl) [a-z]/) {
  const i = text.search(announced);
  if (i < 0) return [text];
  const from = i + text.slice(i).search(/(clade|systemctl) /);
  const [line] = text.slice(from).match(/^(?:'[^']*'|[^;,])*?(?= when | on the | on node |;|,|\)|(?<!\.)\.( |$)|$)/);
  return [
    text.slice(0, from),
    command(line),
    ...advice(text.slice(from + line.length), /(: |then )(clade|systemctl) [a-z]/),
  ];
}

/**
 * @param {string} what
 * @param {number} doneMiB
 * @param {number} totalMiB
 * @param {number} [leftNs]
 * @param {string} [waits]
 */
export function progress(what, doneMiB, totalMiB, leftNs, waits) {
  const rest = waits ? `; waiting: ${waits}` : leftNs ? `, ${duration(leftNs / 1e6)} left` : "";
  return el(
    "div",
    { class: "progress" },
    meter(doneMiB, totalMiB, what, "warn"),
    el("p", { class: "quiet" }, `${what}: ${part(doneMiB * MiB, totalMiB * MiB)}${rest}`),
  );
}

/** @param {report.Move} m */
export const migration = (m) => progress(`moving ${m.what}`, m.done_mib, m.total_mib, m.left_ns, m.waits);

/**
 * activity shows the resyncs and migrations that are in progress.
 * @param {Status} s
 */
export function activity(s) {
  const all = [
    ...s.filling.map((f) => progress(`resync of disk ${f.disk}`, f.done_mib, f.total_mib, f.left_ns)),
    ...(s.moves ?? []).map(migration),
  ];
  return all.length > 0 && card("moves", "In progress", null, all);
}
