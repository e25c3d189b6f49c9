// The hosts that volumes can be attached to, and the initiators that have no name yet.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { clade } from "./format.js";
import { action, actionsColumn, card, quiet, search, table, volumeLinks } from "./widgets.js";

/** @param {Status} s */
export function hostsPage(s) {
  const byAddress = new Map(s.volumes.map((v) => [v.address, v]));
  /** @param {report.HostStatus} h */
  const attached = (h) => h.volumes.map((address) => byAddress.get(address)).filter(Boolean);
  /** @param {(c: report.ClientStatus) => boolean} is */
  const openBy = (is) => s.volumes.filter((v) => v.clients?.some((c) => c.open && is(c)));
  const unnamed = [
    ...new Set(
      s.volumes
        .flatMap((v) => v.clients ?? [])
        .filter((c) => !c.host)
        .map((c) => c.mac),
    ),
  ];
  return [
    card(
      "hosts",
      ["Hosts ", quiet(String(s.hosts.length))],
      [search("hosts", "Search hosts"), action("Add host", () => add(), "primary")],
      table(
        "hosts",
        s.hosts,
        [
          { title: "Name", sort: (h) => h.name, cell: (h) => el("b", { class: "name", title: h.name }, h.name) },
          { title: "MAC addresses", look: "wide wrap", cell: (h) => h.macs.join(", ") },
          {
            title: "Attached volumes",
            look: "wrap",
            sort: (h) => h.volumes.length,
            cell: (h) => volumeLinks(attached(h)),
          },
          { title: "Open now", look: "wide wrap", cell: (h) => volumeLinks(openBy((c) => c.host === h.name)) },
          actionsColumn((h) => action("Remove", () => remove(h), "plain danger")),
        ],
        {
          key: (h) => h.name,
          text: (h) => [h.name, ...h.macs, ...attached(h).map((v) => v.name)],
          empty: "No hosts yet. Add a host to restrict a volume to it.",
        },
      ),
    ),
    unnamed.length > 0 &&
      card(
        "initiators",
        "Other initiators",
        quiet("they have used a volume, but belong to no host"),
        table(
          "initiators",
          unnamed,
          [
            { title: "MAC address", cell: (mac) => mac },
            { title: "Open now", look: "wrap", cell: (mac) => volumeLinks(openBy((c) => c.mac === mac)) },
            actionsColumn((mac) => action("Add as host", () => add(mac))),
          ],
          { key: (mac) => mac },
        ),
      ),
  ];
}

/** @param {Values} input */
const macsOf = (input) => input.macs.split(/[\s,]+/).filter(Boolean);

/** @param {string} [mac] */
const add = (mac) =>
  openDialog({
    title: "Add a host",
    verb: "Add host",
    fields: [
      { name: "name", label: "Name" },
      {
        name: "macs",
        label: "MAC addresses",
        value: mac,
        hint: "One for each of its SAN interfaces, separated by commas.",
      },
    ],
    cli: (i) => clade("host", "add", i.name || "NAME", "--mac", macsOf(i).join(",") || "MAC"),
    run: (i) => request("POST", path("hosts"), { body: { name: i.name, macs: macsOf(i) } }),
  });

/** @param {report.HostStatus} h */
const remove = (h) =>
  openDialog({
    title: `Remove host ${h.name}`,
    verb: "Remove",
    text: "The cluster forgets its name and MAC addresses. It must not be attached to any volume.",
    cli: () => clade("host", "remove", h.name),
    run: () => request("DELETE", path("hosts", h.name)),
  });
