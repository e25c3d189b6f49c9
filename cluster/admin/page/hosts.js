// The hosts that volumes can be attached to, and the initiators that have no name yet.
import { path, request } from "./api.js";
import { openDialog, showSecret } from "./dialog.js";
import { el } from "./dom.js";
import { clade } from "./format.js";
import { hasNVMe, hasSAN, nvmeOf, sourcesText } from "./nvme.js";
import { problemsOf } from "./problems.js";
import { action, actionsColumn, card, none, quiet, search, table, volumeLinks } from "./widgets.js";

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
    problemsOf(s, "hosts"),
    card(
      "hosts",
      ["Hosts ", quiet(String(s.hosts.length))],
      [search("hosts", "Search hosts"), action("Add host", () => add(s), "primary")],
      table(
        "hosts",
        s.hosts,
        [
          { title: "Name", sort: (h) => h.name, cell: (h) => el("b", { class: "name", title: h.name }, h.name) },
          hasSAN(s) && { title: "MAC addresses", look: "wide wrap", cell: (h) => h.macs.join(", ") || none() },
          s.hosts.some((h) => h.nqn) && { title: "NQN", look: "wide wrap", cell: login },
          {
            title: "Attached volumes",
            look: "wrap",
            sort: (h) => h.volumes.length,
            cell: (h) => volumeLinks(attached(h)),
          },
          { title: "Open now", look: "wide wrap", cell: (h) => volumeLinks(s.volumes.filter((v) => uses(h, v))) },
          actionsColumn((h) => action("Remove", () => remove(h), "plain danger")),
        ],
        {
          key: (h) => h.name,
          text: (h) => [h.name, h.nqn ?? "", ...h.macs, ...attached(h).map((v) => v.name)],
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
            actionsColumn((mac) => action("Add as host", () => add(s, mac))),
          ],
          { key: (mac) => mac },
        ),
      ),
  ];
}

/** @param {report.HostStatus} h @param {Volume} v */
const uses = (h, v) => nvmeOf(v, h.name)?.paths || v.clients?.some((c) => c.open && c.host === h.name);

/** @param {report.HostStatus} h */
function login(h) {
  if (!h.nqn) return none();
  const key = h.auth === "none" ? "no key" : h.old_keys ? "key (an old key is still valid)" : "key";
  return [
    h.nqn,
    el("div", {}, quiet(key, h.from && `, from ${h.from}`)),
    h.sources && el("div", {}, quiet("connected ", sourcesText(h))),
  ];
}

/** @param {Values} input */
const macsOf = (input) => (input.macs ?? "").split(/[\s,]+/).filter(Boolean);

/** @param {Status} s @param {string} [mac] */
function add(s, mac) {
  /** @type {Field[]} */
  const fields = [{ name: "name", label: "Name" }];
  if (hasSAN(s)) {
    const hint = "For AoE. One for each of its SAN interfaces, separated by commas.";
    fields.push({ name: "macs", flag: "mac", label: "MAC addresses", value: mac, optional: hasNVMe(s), hint });
  }
  if (hasNVMe(s)) {
    fields.push(
      { name: "nqn", label: "NQN", optional: hasSAN(s), hint: "For NVMe/TCP. See /etc/nvme/hostnqn on the host." },
      { name: "from", label: "Admit the NQN only from", optional: true, placeholder: "10.0.2.0/24" },
      { name: "no_auth", label: "No key: check only that address", type: "checkbox" },
    );
  }
  openDialog({
    title: "Add a host",
    verb: "Add host",
    fields,
    cli: (i) =>
      clade(
        "host",
        "add",
        i.name || "NAME",
        i.macs || (hasSAN(s) && !i.nqn) ? ["--mac", macsOf(i).join(",") || "MAC"] : [],
        i.nqn || !hasSAN(s) ? ["--nqn", i.nqn || "NQN"] : [],
        i.no_auth && "--no-auth",
        i.from ? ["--from", i.from] : [],
      ),
    run: async (i) => {
      const nvme = i.nqn || i.from || i.no_auth ? { nqn: i.nqn, from: i.from, no_auth: i.no_auth } : undefined;
      /** @type {api.Host} */
      const host = await request("POST", path("hosts"), { body: { name: i.name, macs: macsOf(i), nvme } });
      if (host.key) showSecret(`Key of ${host.name}`, "Store it on the host as /etc/nvme/hostkey:", host.key, true);
    },
  });
}

/** @param {report.HostStatus} h */
const remove = (h) =>
  openDialog({
    title: `Remove host ${h.name}`,
    verb: "Remove",
    text: "The cluster forgets its name, addresses and key. It must not be attached to any volume, even in the trash.",
    cli: () => clade("host", "remove", h.name),
    run: () => request("DELETE", path("hosts", h.name)),
  });
