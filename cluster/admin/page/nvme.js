// Which transports a cluster and a volume use.

/** @param {Status} s */
export const hasNVMe = (s) => s.nodes.some((n) => n.nvme);
/** @param {Status} s */
export const hasSAN = (s) => !hasNVMe(s) || s.nodes.some((n) => !n.no_san && !n.witness);
/** @param {Volume} v @param {string} host */
export const nvmeOf = (v, host) => v.nvme?.find((x) => x.host === host);
/** @param {{sources?: string[], refused?: string[]}} x a host or an attachment */
export const sourcesText = (x) =>
  `from ${x.sources.join(", ")}${x.refused ? `; refused a second machine at ${x.refused.join(", ")}` : ""}`;
