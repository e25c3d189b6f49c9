// Uses the admin API only through types that openapi-typescript has generated from its description.
// The compiler checks every path, parameter and key below against that description.
import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { components, paths } from "./clade.js";

const clade = createClient<paths>({
  baseUrl: process.env.CLADE_URL,
  headers: { Authorization: `Bearer ${process.env.CLADE_TOKEN}` },
});

function dataOf<T>({ data, error }: { data?: T; error?: components["schemas"]["Error"] }): T {
  assert.ok(data, error?.err);
  return data;
}

/** follow yields the events that arrive after a cursor. */
async function* follow(after: string) {
  for (;;) {
    const page = dataOf(await clade.GET("/v1/events", { params: { query: { after, wait: 30 } } }));
    yield* page.events;
    after = page.cursor;
  }
}

async function creationOf(volume: string, after: string) {
  for await (const event of follow(after)) {
    if (event.kind === "volume_created" && event.volume === volume) return event;
  }
}

const { cursor } = dataOf(await clade.GET("/v1/events", { params: { query: { limit: 1 } } }));
const created = creationOf("db", cursor);

const body = { name: "db", size_bytes: 8 << 20, labels: { env: "test" } };
const volume = dataOf(await clade.POST("/v1/volumes", { body }));
assert.deepEqual(volume.labels, body.labels);
console.log(`created ${volume.address}, served by ${volume.node}`);

const event = await created;
assert.equal(event?.volume_id, volume.id);
console.log(`event: ${event?.message}`);

const health = dataOf(await clade.GET("/v1/health"));
const problems = dataOf(await clade.GET("/v1/problems"));
assert.equal(health.health, "healthy", problems.map((p) => p.message).join("; "));
console.log(`cluster ${health.cluster} is ${health.health}`);

const { error } = await clade.POST("/v1/volumes", { body: { ...body, size_bytes: 16 << 20 } });
assert.equal(error?.code, "exists");
