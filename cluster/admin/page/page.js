// The entry point: polls the node's status, and draws the page that the URL's fragment names.
import { alertsPage } from "./alerts.js";
import { isAdmin, noteDrawn, request, setToken, token } from "./api.js";
import { backupsPage } from "./backups.js";
import { drawCharts } from "./charts.js";
import { openDialog } from "./dialog.js";
import { diskPage, disksPage } from "./disks.js";
import { $, el, update } from "./dom.js";
import { eventsPage } from "./events.js";
import { clade, duration, moment } from "./format.js";
import { groupPage, groupsPage } from "./groups.js";
import { historyPage } from "./history.js";
import { hostsPage } from "./hosts.js";
import { nodesPage } from "./nodes.js";
import { overviewPage } from "./overview.js";
import { trustNode } from "./proof.js";
import { replicationPage } from "./replication.js";
import { tokensPage } from "./tokens.js";
import { volumePage } from "./volume.js";
import { volumesPage } from "./volumes.js";
import { badge, command } from "./widgets.js";

// The status of thousands of volumes has megabytes, so it is fetched less often.
const pollMs = () => Math.max(2000, status?.volumes?.length ?? 0);
/** @type {{at: string, title: string, admin?: boolean, draw(s: Status, which: string): Content}[]} */
const pages = [
  { at: "", title: "Overview", draw: overviewPage },
  { at: "volumes", title: "Volumes", draw: (s, which) => (which ? volumePage(s, which) : volumesPage(s)) },
  { at: "groups", title: "Groups", draw: (s, which) => (which ? groupPage(s, which) : groupsPage(s)) },
  { at: "nodes", title: "Nodes", draw: nodesPage },
  { at: "disks", title: "Disks", draw: (s, which) => (which ? diskPage(s, which) : disksPage(s)) },
  { at: "hosts", title: "Hosts", draw: hostsPage },
  { at: "replication", title: "Replication", draw: replicationPage },
  { at: "backups", title: "Backups", draw: backupsPage },
  { at: "history", title: "History", draw: historyPage },
  { at: "events", title: "Events", draw: eventsPage },
  { at: "alerts", title: "Alerts", draw: alertsPage },
  { at: "tokens", title: "Tokens", admin: true, draw: tokensPage },
];

/** @type {Status} the latest that could be drawn */
let status = null;
/** @type {RequestError} why the last poll did not lead to a new page */
let failure = null;
let heardMs = 0; // when the status arrived, by this browser's clock
/** @type {(value?: unknown) => void} ends the wait for the next poll */
let wake = () => {};

async function poll() {
  for (;;) {
    const woken = new Promise((resolve) => {
      wake = resolve;
    });
    if (!document.hidden) await fetchStatus();
    await Promise.race([
      woken,
      new Promise((resolve) => {
        setTimeout(resolve, pollMs());
      }),
    ]);
  }
}

/**
 * fetchStatus counts a status as current only after it has been drawn. Any error, in the network,
 * the answer or this code, therefore leaves the previous status marked as out of date.
 */
async function fetchStatus() {
  const previous = status;
  try {
    status = await request("GET", "/v1/status");
    drawPage();
    noteDrawn(status);
    [failure, heardMs] = [null, Date.now()];
  } catch (e) {
    [failure, status] = [e, previous];
    if (isLocked()) forgetCluster();
  }
  drawFreshness();
}

const isLocked = () => failure?.status === 401 || failure?.status === 403;

/** forgetCluster removes all that the page shows, because its token is no longer valid. */
function forgetCluster() {
  if (!status) return;
  status = null;
  /** @type {HTMLDialogElement} */ ($("dialog")).close();
  for (const id of ["view", "nav", "dialog"]) $(id).replaceChildren();
  $("cluster").textContent = "Clade";
}

/** drawFreshness says whether the page is current. It also runs on a timer, for polls that hang. */
function drawFreshness() {
  const age = Date.now() - heardMs;
  const stale = Boolean(failure) || (Boolean(status) && Math.abs(age) >= 3 * pollMs());
  document.documentElement.dataset.health = stale || !status ? "unknown" : status.health;
  document.documentElement.toggleAttribute("data-stale", stale);
  $("seen").textContent = !status ? "" : stale ? `as of ${duration(age)} ago` : "live";
  $("seen").classList.toggle("late", stale);
  Object.assign($("key"), { hidden: false, textContent: token() ? "Forget the token" : "Use a token" });
  $("silent").hidden = !stale;
  if (!stale) return;
  if ($("health")) $("health").textContent = "UNKNOWN";
  const locked = isLocked();
  document.title = locked ? "Clade" : "No answer · Clade";
  $("silent").className = locked ? "card" : "card bad";
  update($("silent"), locked ? tokenNeeded() : noAnswer());
}

const tokenNeeded = () => [
  el("h2", {}, "This page needs a token"),
  el(
    "p",
    {},
    token() ? `${failure.message}. ` : "",
    "To create one, run on any node: ",
    command("clade token create NAME --role read"),
    el("button", { type: "button", onclick: askForToken }, "Use a token"),
  ),
];

/**
 * serviceOf names the packaged service that runs the node of a data directory.
 * @param {string} dir
 */
function serviceOf(dir) {
  const instance = /^\/var\/lib\/clade-([\w.-]+)$/.exec(dir)?.[1];
  return instance ? `clade@${instance}` : "clade";
}

const noAnswer = () => [
  el("h2", {}, "This node does not answer"),
  el("p", {}, status && `What you see is from ${moment(heardMs)}, and may be out of date. `, failure?.message),
  el(
    "p",
    {},
    "Open the web UI of another node. If this node has stopped, start its service: ",
    command(`systemctl start ${serviceOf(status?.dir ?? "")}`),
    " Without the package: ",
    command(clade("serve", status ? ["--dir", status.dir] : [])),
  ),
];

/** draw draws the status again, for example after the user has chosen another page. */
function draw() {
  if (!status) return;
  try {
    drawPage();
  } catch (e) {
    failure = e;
  }
  drawFreshness();
}

function drawPage() {
  const [at = "", ...rest] = location.hash.slice(2).split("/");
  const page = pages.find((p) => p.at === at) ?? pages[0];
  const unwell = status.health !== "healthy";
  document.title = `${unwell ? `${status.health.toUpperCase()} · ` : ""}${page.title} · ${status.name} · Clade`;
  $("cluster").textContent = status.name;
  update(
    $("nav"),
    pages
      .filter((p) => !p.admin || isAdmin())
      .map((p) =>
        el(
          "a",
          { href: `#/${p.at}`, "aria-current": p === page && "page" },
          p.at === "" && unwell ? badge(status.health, p.title) : p.title,
        ),
      ),
  );
  update(
    $("view"),
    el("div", { class: "page", "data-key": location.hash || "#/" }, page.draw(status, decode(rest.join("/")))),
  );
  drawCharts();
}

/** @param {string} text */
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function askForToken() {
  openDialog({
    title: "Use a token",
    verb: "Use it",
    text: [
      "An admin token lets you make changes here. To create one, run on any node: ",
      command("clade token create NAME --role admin"),
    ],
    fields: [{ name: "token", label: "Token", type: "password", placeholder: "clade_…" }],
    run: async (input) => {
      const previous = token();
      await trustNode(input.token.trim());
      setToken(input.token.trim());
      await request("GET", "/v1/status").catch((e) => {
        setToken(previous);
        throw e;
      });
      location.reload();
    },
  });
}

$("key").onclick = () => {
  if (!token()) return askForToken();
  setToken(null);
  location.reload();
};

setInterval(drawFreshness, 1000);

addEventListener("hashchange", () => {
  draw();
  scrollTo(0, 0);
});
document.addEventListener("redraw", draw);
for (const event of ["refresh", "visibilitychange"]) document.addEventListener(event, () => wake());
poll();
