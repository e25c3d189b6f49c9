// Where alerts go, and whether they arrive. The node never returns a URL or a password.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { el } from "./dom.js";
import { clade, moment, parseDuration } from "./format.js";
import { polled } from "./polled.js";
import { problemsOf } from "./problems.js";
import { action, actionsColumn, badge, card, clipped, none, quiet, table } from "./widgets.js";

const current = polled(() => /** @type {Promise<api.Alerts>} */ (request("GET", path("alerts"))));

/** @param {api.AlertsUpdate} body */
const change = (body) => request("PATCH", path("alerts"), { body });

/** @param {api.AlertTarget} t */
const delivery = (t) => (t.error ? [badge("failed", "failing"), quiet(` ${t.error}`)] : quiet(`${t.pending} waiting`));

/** @param {Status} s */
export function alertsPage(s) {
  const { answer: alerts, error } = current(s);
  if (!alerts) {
    const text = error ? `The alerts cannot be shown: ${error}` : "Loading…";
    return card("alert-targets", "Alert targets", null, el("p", { class: "quiet empty", role: "status" }, text));
  }
  return [
    problemsOf(s, "alerts"),
    card(
      "alert-targets",
      "Alert targets",
      [
        action("Set webhook", setWebhook),
        action("Set mail", () => setMail(alerts.mail)),
        action("Set heartbeat", () => setURL("heartbeat", "It is called regularly while the cluster serves.")),
        alerts.targets.length > 0 && action("Test", test, "primary"),
      ],
      table(
        "alert-targets",
        alerts.targets,
        [
          { title: "Target", cell: (t) => t.kind },
          { title: "To", cell: (t) => clipped(t.to) },
          { title: "Last alert", look: "wide", cell: (t) => (t.sent_ms ? moment(t.sent_ms) : none()) },
          { title: "Delivery", look: "wrap", cell: delivery },
          actionsColumn((t) => t.kind !== "notify" && action("Remove", () => remove(t.kind), "plain danger")),
        ],
        { key: (t) => t.kind, empty: "There is none, so nobody is told of a failure." },
      ),
    ),
    card(
      "open-alerts",
      [
        "Open alerts ",
        quiet(alerts.muted_until_ms ? `muted until ${moment(alerts.muted_until_ms)}` : "repeated daily"),
      ],
      alerts.muted_until_ms ? action("Unmute", unmute) : action("Mute", mute),
      table(
        "open-alerts",
        alerts.open,
        [
          { title: "Since", cell: (a) => moment(a.began_ms) },
          { title: "Problem", look: "wrap", cell: (a) => a.what },
        ],
        { key: (a) => `${a.key} ${a.began_ms}`, empty: "No open alerts." },
      ),
    ),
  ];
}

/** @param {"webhook" | "heartbeat"} kind @param {string} hint */
const setURL = (kind, hint) =>
  openDialog({
    title: `Set the ${kind}`,
    verb: "Save",
    fields: [
      { name: "url", flag: kind, label: "URL", placeholder: "https://…", hint: `${hint} The URL is not shown again.` },
    ],
    cli: () => clade("alert", "set", `--${kind}`, "URL"),
    run: (i) => change({ [kind]: i.url }),
  });

export const setWebhook = () => setURL("webhook", "An ntfy topic, or a Slack-compatible receiver.");

/** @param {api.AlertMail} [mail] */
const setMail = (mail) =>
  openDialog({
    title: "Set up alerts by mail",
    verb: "Save",
    fields: [
      { name: "to", flag: "mail-to", label: "Recipients, separated by commas", value: mail?.to.join(", ") },
      { name: "from", flag: "mail-from", label: "Sender", value: mail?.from, optional: true },
      { name: "server", flag: "smtp", label: "Mail server", value: mail?.server, placeholder: "mail.example.org:587" },
      {
        name: "tls",
        flag: "smtp-tls",
        label: "Encryption",
        value: mail?.tls ?? "starttls",
        options: ["starttls", "tls", "none"],
      },
      { name: "user", flag: "smtp-user", label: "User", value: mail?.user, optional: true },
      {
        name: "password",
        flag: "smtp-password-file",
        label: "Password",
        type: "password",
        optional: true,
        hint: mail && "Empty: keep it.",
      },
    ],
    cli: (i) =>
      clade(
        "alert",
        "set",
        ["--mail-to", i.to || "ADDRESS", "--smtp", i.server || "HOST", "--smtp-tls", i.tls],
        i.from || mail?.from ? ["--mail-from", i.from] : [],
        i.user || mail?.user ? ["--smtp-user", i.user] : [],
        i.password ? ["--smtp-password-file", "FILE"] : [],
      ),
    run: (i) =>
      change({
        mail_to: i.to,
        mail_from: i.from,
        smtp: i.server,
        smtp_tls: i.tls,
        smtp_user: i.user,
        smtp_password: i.password || undefined,
      }),
  });

/** @param {string} kind */
const remove = (kind) =>
  openDialog({
    title: `Remove the ${kind} target`,
    verb: "Remove",
    cli: () => clade("alert", "set", kind === "mail" ? "--mail-to" : `--${kind}`, "off"),
    run: () => change({ [kind === "mail" ? "mail_to" : kind]: "" }),
  });

const mute = () =>
  openDialog({
    title: "Mute alerts",
    verb: "Mute",
    text: "No alerts are sent for this long, for example during maintenance. Problems that remain are sent afterwards.",
    fields: [{ name: "duration", label: "Duration", value: "2h", hint: "Up to 7d." }],
    cli: (i) => clade("alert", "mute", i.duration || "DURATION"),
    run: (i) => change({ mute_seconds: Math.ceil(parseDuration(i.duration)) }),
  });

export const unmute = () =>
  openDialog({
    title: "Send alerts again",
    verb: "Unmute",
    cli: () => clade("alert", "mute", "off"),
    run: () => change({ mute_seconds: 0 }),
  });

export const test = () =>
  openDialog({
    title: "Send a test message to each target",
    verb: "Send",
    cli: () => clade("alert", "test"),
    run: async () => {
      /** @type {api.AlertTest[]} */
      const results = await request("POST", path("alerts", "test"), { body: {} });
      const failed = results.filter((x) => x.error).map((x) => `${x.kind} failed on ${x.node}: ${x.error}`);
      if (failed.length) throw new Error(failed.join("; "));
      return "Every target has accepted its message.";
    },
  });
