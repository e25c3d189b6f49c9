// The tokens of the admin API. Only administrators may list them.
import { isAdmin, path, request } from "./api.js";
import { openDialog, showSecret } from "./dialog.js";
import { el, redraw } from "./dom.js";
import { clade } from "./format.js";
import { action, actionsColumn, card, quiet, table } from "./widgets.js";

const dayMs = 86_400_000;

/** @type {{status?: Status, all?: api.Token[], error?: string}} */
const listed = {};

/**
 * tokens returns what has arrived so far, and asks again for each new status.
 * @param {Status} s
 */
function tokens(s) {
  if (!isAdmin()) return { error: "this needs an admin token" };
  if (listed.status !== s) {
    listed.status = s;
    request("GET", path("tokens"))
      .then(
        (all) => Object.assign(listed, { all, error: null }),
        (e) => Object.assign(listed, { all: null, error: e.message }),
      )
      .then(redraw);
  }
  return listed;
}

/** @param {number} ms */
const date = (ms) => new Date(ms).toLocaleDateString(undefined, { dateStyle: "medium" });

/** @param {Status} s @param {api.Token} t */
function expiry(s, t) {
  if (!t.expires_ms) return quiet("never");
  return t.expires_ms > s.now_ms ? date(t.expires_ms) : el("span", { class: "warn" }, "expired");
}

/** @param {Status} s */
export function tokensPage(s) {
  const { all, error } = tokens(s);
  return card(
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
            { title: "Created", look: "wide", sort: (t) => t.created_ms, cell: (t) => date(t.created_ms) },
            { title: "Expires", cell: (t) => expiry(s, t) },
            actionsColumn((t) => action("Revoke", () => revoke(t), "plain danger")),
          ],
          { key: (t) => t.name, empty: "No tokens." },
        )
      : el("p", { class: "quiet empty", role: "status" }, error ? `The tokens cannot be listed: ${error}` : "Loading…"),
  );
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
      { name: "days", label: "Days until it expires", type: "number", min: 1, optional: true, placeholder: "never" },
    ],
    cli: (i) => clade("token", "create", i.name || "NAME", "--role", i.role, i.days ? ["--expires", `${i.days}d`] : []),
    run: async (i) => {
      const body = { name: i.name, role: i.role, expires_ms: i.days ? s.now_ms + i.days * dayMs : undefined };
      const created = await request("POST", path("tokens"), { body });
      showSecret(`Token ${created.name}`, "Store it now:", created.token);
    },
  });

/** @param {api.Token} t */
const revoke = (t) =>
  openDialog({
    title: `Revoke token ${t.name}`,
    verb: "Revoke",
    confirm: t.name,
    text: "Everyone who uses this token loses access immediately. That may include this browser tab.",
    cli: () => clade("token", "revoke", t.name),
    run: () => request("DELETE", path("tokens", t.name)),
  });
