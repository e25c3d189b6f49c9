// What has happened in the cluster, the newest first.
import { el } from "./dom.js";
import { moment } from "./format.js";
import { card, quiet } from "./widgets.js";

/** @param {report.Story[]} stories */
export function eventList(stories) {
  if (!stories.length) return el("p", { class: "quiet empty" }, "No events yet.");
  return el(
    "ol",
    { id: "events", class: "events" },
    stories
      .toReversed()
      .map((story) =>
        el(
          "li",
          { class: story.by_hand ? "by-hand" : story.failure && "failure" },
          el("time", { datetime: new Date(story.time_ms).toISOString() }, moment(story.time_ms)),
          el("span", {}, story.text),
        ),
      ),
  );
}

/** @param {Status} s */
export function eventsPage(s) {
  const self = s.nodes.find((n) => n.id === s.self)?.name ?? "this node";
  return card("past", "Events", quiet(`since ${self} started, ${moment(s.started_ms)}`), eventList(s.past));
}
