// The entry point: polls the node's status, and draws the page that the URL's fragment names.
import { request, setToken, token } from "./api.js";
import { drawCharts } from "./charts.js";
import { openDialog } from "./dialog.js";
import { disksPage } from "./disks.js";
import { $, el, update } from "./dom.js";
import { eventsPage } from "./events.js";
import { clade, duration } from "./format.js";
import { hostsPage } from "./hosts.js";
import { nodesPage } from "./nodes.js";
import { overviewPage } from "./overview.js";
import { replicationPage } from "./replication.js";
import { volumePage } from "./volume.js";
import { volumesPage } from "./volumes.js";
import { badge, command } from "./widgets.js";

const pollMs = 2000;
const pages = [
  { at: "", title: "Overview", draw: overviewPage },
  { at: "volumes", title: "Volumes", draw: (s, which) => (which ? volumePage(s, which) : volumesPage(s)) },
  { at: "nodes", title: "Nodes", draw: nodesPage },
  { at: "disks", title: "Disks", draw: disksPage },
  { at: "hosts", title: "Hosts", draw: hostsPage },
  { at: "replication", title: "Replication", draw: replicationPage },
  { at: "events", title: "Events", draw: eventsPage },
];

let status = null; // the latest
let heardMs = 0; // when it arrived, by this browser's clock
let wake = () => {}; // ends the wait for the next poll

async function poll() {
  for (;;) {
    const woken = new Promise((resolve) => { wake = resolve; });
    if (!document.hidden) {
      const failure = await request("GET", "/v1/status").then((s) => { [status, heardMs] = [s, Date.now()]; }, (e) => e);
      drawFailure(failure);
      if (!failure) draw();
    }
    await Promise.race([woken, new Promise((resolve) => { setTimeout(resolve, pollMs); })]);
  }
}

// drawFailure says that the node does not answer, or wants a token. The last status stays visible.
function drawFailure(e) {
  const locked = e?.status === 401 || e?.status === 403;
  Object.assign($("silent"), { hidden: !e, className: locked ? "card" : "card bad" });
  Object.assign($("key"), { hidden: false, textContent: token() ? "Forget the token" : "Use a token" });
  if (!e) return;
  document.title = locked ? "Clade" : "No answer · Clade";
  update($("silent"), locked
    ? [el("h2", {}, "This page needs a token"), el("p", {}, token() ? `${e.message}. ` : "", "To create one, run on any node: ",
      command("clade token create NAME --role read"), el("button", { type: "button", onclick: askForToken }, "Use a token"))]
    : [el("h2", {}, "This node does not answer"), el("p", {}, "Open the web UI of another node. If this node has stopped, start it: ",
      command(clade("serve", status ? ["--dir", status.dir] : [])))]);
}

function draw() {
  if (!status) return;
  const [at = "", ...rest] = location.hash.slice(2).split("/");
  const page = pages.find((p) => p.at === at) ?? pages[0];
  const unwell = status.health !== "healthy";
  document.title = `${unwell ? `${status.health.toUpperCase()} · ` : ""}${page.title} · ${status.name} · Clade`;
  document.documentElement.dataset.health = status.health;
  $("cluster").textContent = status.name;
  update($("nav"), pages.map((p) => el("a", { href: `#/${p.at}`, "aria-current": p === page && "page" },
    p.at === "" && unwell ? badge(status.health, p.title) : p.title)));
  update($("view"), el("div", { class: "page", "data-key": location.hash || "#/" }, page.draw(status, decode(rest.join("/")))));
  drawCharts();
}

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function askForToken() {
  openDialog({
    title: "Use a token", verb: "Use it",
    text: ["An admin token lets you make changes here. To create one, run on any node: ",
      command("clade token create NAME --role admin")],
    fields: [{ name: "token", label: "Token", type: "password", placeholder: "clade_…" }],
    run: async (input) => {
      const previous = token();
      setToken(input.token);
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

setInterval(() => {
  const age = Date.now() - heardMs;
  const late = age >= 3 * pollMs;
  $("seen").textContent = !status ? "" : late ? `as of ${duration(age)} ago` : "live";
  $("seen").classList.toggle("late", late);
}, 1000);

addEventListener("hashchange", () => {
  draw();
  scrollTo(0, 0);
});
document.addEventListener("redraw", draw);
for (const event of ["refresh", "visibilitychange"]) document.addEventListener(event, () => wake());
poll();
