// Tests the client of a Secrets API with the globals of a Next edge route. runtimes/edge-visitors.mjs runs on Next itself.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Client } from "baokit";

const URI = "openbao+kv2://secret/app/api";
const REQUEST_CONTEXT = Symbol.for("@next/request-context");
const CLOSED = { code: "CLIENT_CLOSED" };

const storage = new AsyncLocalStorage();
const NEXT = { get: () => storage.getStore() };
globalThis.EdgeRuntime = "edge-runtime";

/** Returns a shared client, the visitors that its token function has seen, and the tokens that it has sent. */
function setUp(requestContext = NEXT) {
  globalThis[REQUEST_CONTEXT] = requestContext;
  const runs = [];
  const sent = [];
  const token = () => {
    runs.push(storage.getStore().visitor);
    return runs.at(-1);
  };
  const fetch = async (url, { headers }) => {
    const visitor = new Headers(headers).get("authorization").replace("Bearer ", "");
    sent.push(visitor);
    if (url.includes("unreachable")) throw new TypeError("fetch failed");
    return Response.json({ value: { visitor }, version: 1 });
  };
  return { client: Client.viaSecretsApi("https://api.example", token, { fetch }), runs, sent };
}

const as = (visitor, work) => storage.run({ visitor }, work);
const visitorOf = async (secret) => (await secret).expose().visitor;

async function collectGarbage() {
  for (let round = 0; round < 5; round += 1) {
    await nextTurn();
    globalThis.gc();
  }
  await nextTurn();
}

test("concurrent requests each keep their own token", async () => {
  const { client, runs } = setUp();
  const readTwice = async () => [await visitorOf(client.read(URI)), await visitorOf(client.read(URI))];
  const results = await Promise.all([as("alice", readTwice), as("bob", readTwice)]);
  assert.deepEqual(results, [["alice", "alice"], ["bob", "bob"]]);
  assert.deepEqual(runs, ["alice", "bob"]);
});

test("a handle from an earlier request uses the current request's token", async () => {
  const { client, sent } = setUp();
  const key = as("alice", () => client.transit("openbao+transit://transit/key"));
  for (const visitor of ["alice", "bob"]) await as(visitor, () => key.encrypt(new Uint8Array(1)).catch(() => {}));
  assert.deepEqual(sent, ["alice", "bob"]);
});

test("requests don't share a kept secret", async () => {
  const { client } = setUp();
  const alice = await as("alice", () => client.keep(URI));
  const bob = await as("bob", () => client.keep(URI));
  await collectGarbage();
  assert.deepEqual([alice, bob].map((kept) => kept.current().value.expose().visitor), ["alice", "bob"]);
  client.close();
  for (const kept of [alice, bob]) assert.throws(() => kept.current(), CLOSED);
});

const BROKEN_CONTEXTS = {
  "is missing": null,
  "has no method get": {},
  "returns nothing": { get() {} },
  "returns no object": { get: () => "request" },
  throws: { get: () => assert.fail("there is no request") },
};
for (const [problem, requestContext] of Object.entries(BROKEN_CONTEXTS)) {
  test(`each call gets a token if Next's request context ${problem}`, async () => {
    const { client, runs } = setUp(requestContext);
    const visitors = ["alice", "alice", "bob"];
    for (const visitor of visitors) assert.equal(await as(visitor, () => visitorOf(client.read(URI))), visitor);
    assert.deepEqual(runs, visitors);
  });
}

for (const [unit, requestContext] of Object.entries({ request: NEXT, call: null })) {
  test(`close closes the client of every ${unit}`, async () => {
    const { client, sent } = setUp(requestContext);
    const alice = { visitor: "alice" };
    await storage.run(alice, () => client.read(URI));
    const retrying = as("bob", () => client.read(`${URI}/unreachable`, { timeout: 10 }));
    await collectGarbage();
    as("carol", () => client.close());
    await assert.rejects(retrying, CLOSED);
    await assert.rejects(storage.run(alice, () => client.read(URI)), CLOSED);
    await assert.rejects(as("dave", () => client.read(URI)), CLOSED);
    assert.deepEqual(new Set(sent), new Set(["alice", "bob"]));
  });
}

test("the observer and the counters cover all requests, also collected ones", async () => {
  const { client } = setUp();
  const alice = { visitor: "alice" };
  await storage.run(alice, () => client.read(URI));
  const ended = [];
  client.observe({ onEnd: (span) => span.name === "baokit.read" && ended.push(span.name) });
  assert.throws(() => client.observe({ onEnd() {} }), { code: "INVALID_VALUE" });
  await as("bob", () => client.read(URI));
  await collectGarbage();
  await storage.run(alice, () => client.read(URI));
  assert.deepEqual(ended, ["baokit.read", "baokit.read"]);
  const { attempts, operations } = client.stats();
  assert.equal(attempts, 3);
  assert.deepEqual(Object.fromEntries(operations.map(({ operation, calls }) => [operation, calls])), { login: 2, read: 3 });
});

test("a shared client releases the clients of finished requests", async (t) => {
  const references = [];
  const { WeakRef: Original } = globalThis;
  t.after(() => Object.assign(globalThis, { WeakRef: Original }));
  globalThis.WeakRef = class extends Original {
    constructor(target) {
      super(target);
      references.push(this);
    }
  };
  const { client } = setUp();
  for (let visitor = 0; visitor < 100; visitor += 1) await as(`visitor-${visitor}`, () => client.read(URI));
  await collectGarbage();
  assert(references.length >= 100);
  assert(references.filter((reference) => reference.deref()).length < 10);
  assert.equal(client.stats().attempts, 100);
});
