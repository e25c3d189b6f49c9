// A volume's NVMe reservation and its registrants.
import { request } from "./api.js";
import { openDialog } from "./dialog.js";
import { clade } from "./format.js";
import { nameOf, of } from "./volume_actions.js";
import { action, card, clipped, quiet, table } from "./widgets.js";

/** @param {Volume} v */
export function reservationCard(v) {
  const r = v.reservation;
  if (!r) return null;
  return card(
    "reservation",
    ["NVMe reservation ", quiet(r.type_name)],
    action("Clear", () => clear(v), "plain danger"),
    table(
      "registrants",
      r.registrants,
      [
        { title: "Host", cell: (x) => clipped(x.host) },
        { title: "Key", look: "wide", cell: (x) => x.key },
        { title: "Role", cell: (x) => [x.holder ? "holder" : "registrant", x.detached && quiet(" detached")] },
      ],
      { key: (x) => x.host, empty: "No host is registered." },
    ),
  );
}

/** @param {Volume} v */
export const clear = (v) =>
  openDialog({
    title: `Clear the reservation of ${nameOf(v)}`,
    verb: "Clear",
    text: "Every attached host can then write, including fenced hosts. Power those off or detach them first.",
    confirm: v.name || v.address,
    cli: () => clade("volume", "clear-reservation", v.address, "--force"),
    run: () => request("DELETE", of(v, "reservation"), { query: { force: true } }),
  });
