// The tokens of the admin API. Only administrators may list them.
import { isAdmin, path, request } from "./api.js";
import { openDialog, showSecret } from "./dialog.js";
import { el } from "./dom.js";
import { clade, moment, parseDuration, withUnit } from "./format.js";
import { polled } from "./polled.js";
import { problemsOf } from "./problems.js";
import { action, actionsColumn, card, quiet, table } from "./widgets.js";

/** @param {Values} i */
const lifetimeOf = (i) => (/^(never|off)$/i.test(i.expires) ? "" : withUnit(i.expires, "d"));

const tokens = polled(() => /** @type {Promise<api.Token[]>} */ (request("GET", path("tokens"))));

/** @param {Status} s @param {api.Token} t */
function expiry(s, t) {
  if (!t.expires_ms) return quiet("never");
  return t.expires_ms > s.now_ms ? moment(t.expires_ms) : el("span", { class: "warn" }, "expired");
}

/** @param {Status} s */
export function tokensPage(s) {
  const { answer: all, error } = isAdmin() ? tokens(s) : { error: "this needs an admin token" };
  const list = card(
    "tokens",
    ["Tokens ", quiet("for the web UI, the command line and the API")],
    action("Create token", () => create(s), "primary"),
    all
      ? table(
          "tokens",
          all,
          [
            { title: "Name", sort: (t) => t.name, cell: (t) => el("b", { class: "name", title: t.name }, t.name) },
            { title: "Role", sort: (t) => t.role, cell: (t) => t.role },
            { title: "Created", look: "wide", sort: (t) => t.created_ms, cell: (t) => moment(t.created_ms) },
            { title: "Expires", cell: (t) => expiry(s, t) },
            actionsColumn((t) => action("Revoke", () => revoke(t), "plain danger")),
          ],
          { key: (t) => t.name, empty: "No tokens." },
        )
      : el("p", { class: "quiet empty", role: "status" }, error ? `The tokens cannot be listed: ${error}` : "Loading…"),
  );
  return [problemsOf(s, "tokens"), list];
}

/** @param {Status} s */
const create = (s) =>
  openDialog({
    title: "Create a token",
    verb: "Create",
    fields: [
      { name: "name", label: "Name" },
      {
        name: "role",
        label: "Role",
        value: "read",
        options: ["read", "metrics", "admin"],
        hint: "metrics is for Prometheus. read adds the status and the web UI. admin allows everything.",
      },
      { name: "expires", label: "Expires after", optional: true, placeholder: "never", hint: "As in 12h or 90d." },
    ],
    cli: (i) =>
      clade("token", "create", i.name || "NAME", "--role", i.role, lifetimeOf(i) ? ["--expires", lifetimeOf(i)] : []),
    run: async (i) => {
      const expiresMs = lifetimeOf(i) ? s.now_ms + Math.round(parseDuration(lifetimeOf(i)) * 1000) : undefined;
      const body = { name: i.name, role: i.role, expires_ms: expiresMs };
      const created = await request("POST", path("tokens"), { body });
      showSecret(`Token ${created.name}`, "Store it now:", created.token);
    },
  });

/** @param {{name: string}} t */
export const revoke = (t) =>
  openDialog({
    title: `Revoke token ${t.name}`,
    verb: "Revoke",
    confirm: t.name,
    text: "Everyone who uses this token loses access immediately. That may include this browser tab.",
    cli: () => clade("token", "revoke", t.name),
    run: () => request("DELETE", path("tokens", t.name)),
  });
