// A volume's fragmentation, and the background work that moves its blocks.
import { request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { MiB, bytes, clade } from "./format.js";
import { progress } from "./problems.js";
import { nameOf, of } from "./volume_actions.js";
import { action, quiet } from "./widgets.js";

/**
 * fragmentationFact is absent for a volume without a block map, which cannot be fragmented.
 * @param {Volume} v
 */
export function fragmentationFact(v) {
  const f = v.room?.fragmentation;
  if (!f) return false;
  const share = f.percent === null ? "not measured yet" : `about ${f.percent} %`;
  const policy = f.automatic ? "defragmented automatically" : "defragmented on request";
  return ["Fragmentation", [share, el("div", {}, quiet(policy))]];
}

/** @param {Volume} v */
export function defragmentButton(v) {
  const f = v.room?.fragmentation;
  if (!f) return null;
  return f.requested ? action("Stop defragmenting", () => stop(v)) : action("Defragment", () => start(v));
}

/**
 * sweepProgress shows how far defragmenting and shrinking are, or what they wait for.
 * @param {Volume} v
 */
export function sweepProgress(v) {
  const all = [];
  const sizeMiB = v.size_bytes / MiB;
  const f = v.room?.fragmentation;
  if (f?.running) all.push(progress("defragmenting", (f.done_bytes ?? 0) / MiB, sizeMiB, 0, f.waiting));
  const x = v.room?.shrinking;
  if (x && x.state !== "pending") {
    const what = `scan to return ${bytes(x.bytes)} of unused space`;
    all.push(progress(what, (sizeMiB * x.percent) / 100, sizeMiB, (x.seconds_left ?? 0) * 1e9, x.obstacle));
  }
  return all;
}

/** @param {Volume} v */
const start = (v) =>
  openDialog({
    title: `Defragment ${nameOf(v)}`,
    verb: "Defragment",
    dryRun: true,
    text: "Sequential I/O becomes fast again, and snapshots stay shared. This continues if you leave this page.",
    cli: () => clade("volume", "defragment", v.address),
    run: async (_, dry) => {
      const result = await request("PUT", of(v, "defragment"), { query: { dry_run: dry } });
      return dry ? result : `Defragmenting ${nameOf(v)}`;
    },
  });

/** @param {Volume} v */
const stop = (v) =>
  openDialog({
    title: `Stop defragmenting ${nameOf(v)}`,
    verb: "Stop defragmenting",
    text: "The data that has already moved stays in order.",
    cli: () => clade("volume", "defragment", v.address, "--cancel"),
    run: () => request("DELETE", of(v, "defragment")),
  });
