// Data that move between disks, each with its progress, as `clade moves` lists them.
import { $, el, lasting, part, put } from "./text.js";

export function drawMoves(s) {
  const moves = s.moves ?? [];
  $("moves").hidden = !moves.length;
  put($("moves"), [moves], () => moves.map(move));
}

function move(m) {
  const rest = m.waits ? `; waiting: ${m.waits}` : m.left_ns ? `, ${lasting(m.left_ns / 1e6)} left` : "";
  return el("div", { class: "move", "data-reason": m.reason },
    el("progress", { max: m.total_mib || 1, value: m.done_mib, "aria-label": `moving ${m.what}` }),
    el("p", { class: "quiet" }, `moving ${m.what}: ${part(m.done_mib * 2 ** 20, m.total_mib * 2 ** 20)}${rest}`));
}
