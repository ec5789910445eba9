// Tests `client.observe` and `client.stats`, without a telemetry library.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

const URI = "openbao+kv2://secret/app/api";
const TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/** Returns a client of a server that has the secret, and the `traceparent` of each of its requests. */
async function connect() {
  const [server, sent] = [new DevServer(), []];
  await Client.fromEnv(server.env, { fetch: server.fetch }).write(URI, { token: "value" });
  const fetch = (url, init) => {
    sent.push(new Headers(init.headers).get("traceparent"));
    return server.fetch(url, init);
  };
  return { client: Client.fromEnv(server.env, { fetch }), sent };
}

test("an observer gets each span and its outcome", async () => {
  const { client } = await connect();
  const observer = new (class {
    #started = [];
    ended = [];
    onStart(span) {
      this.#started.push(span);
    }
    onEnd(span, outcome) {
      this.ended.push({ ...span, outcome, isSameObject: this.#started.pop() === span });
    }
  })();
  client.observe(observer);
  await assert.rejects(client.read(`${URI}/missing`));
  const [attempt, operation] = [observer.ended[0], observer.ended.at(-1)];
  assert.deepEqual(operation, {
    id: attempt.parent, parent: null, name: "baokit.read", kind: "operation", isBackground: false, isSameObject: true,
    attributes: { "baokit.operation": "read" },
    outcome: { duration: operation.outcome.duration, error: "SECRET_NOT_FOUND", attributes: { "error.type": "SECRET_NOT_FOUND" } },
  });
  assert.deepEqual([attempt.name, attempt.kind, attempt.outcome.attributes["http.response.status_code"]], ["GET", "attempt", 404]);
  assert(attempt.outcome.duration > 0 && attempt.outcome.duration <= operation.outcome.duration);
  await client.read(URI);
  assert.equal(observer.ended.at(-1).outcome.error, null);
});

test("stats() counts without an observer", async () => {
  const { client } = await connect();
  await client.read(URI);
  const { operations: [{ microseconds, ...read }], ...others } = client.stats();
  assert.deepEqual(read, { operation: "read", code: null, calls: 1 });
  assert.equal(typeof microseconds, "number");
  assert.deepEqual(others, { attempts: 1, failovers: 0, cacheHits: 0, tokenTtl: null, credentialTtls: {}, fallbackReads: 0, staleCacheHits: 0 });
});

test("only a valid traceparent is sent", async () => {
  const { client, sent } = await connect();
  let result;
  client.observe({ onStart: () => result });
  for (result of [TRACEPARENT, `${TRACEPARENT}\r\nx: y`, "", 7, null, Promise.resolve(TRACEPARENT)]) await client.read(URI);
  assert.deepEqual(sent, [TRACEPARENT, null, null, null, null, null]);
});

test("an invalid or second observer is an error", async () => {
  const { client } = await connect();
  for (const observer of [undefined, () => {}, {}, { onend() {} }, { onEnd: "a" }, { onEnd() {}, includePaths: "yes" }]) {
    assert.throws(() => client.observe(observer), { name: "TypeError", code: "INVALID_VALUE" });
  }
  client.observe({ onEnd() {} });
  assert.throws(() => client.observe({ onEnd() {} }), { code: "INVALID_VALUE", message: /already has one/ });
});

const fail = () => {
  throw new RangeError("canary");
};
for (const [kind, method] of Object.entries({ exception: fail, rejection: async () => fail() })) {
  // The test runner fails on an unhandled rejection.
  test(`an observer's ${kind} breaks no call, and is logged once without its message`, async (t) => {
    const { mock } = t.mock.method(console, "warn", fail);
    const { client } = await connect();
    client.observe({ onStart: method, onEnd: method });
    assert.equal((await client.read(`${URI}#token`)).exposeString(), "value");
    await nextTurn();
    assert.equal(mock.callCount(), 1);
    assert.match(mock.calls[0].arguments[0], /OBSERVER_FAILED: the observer threw RangeError/);
    assert.doesNotMatch(mock.calls[0].arguments[0], /canary/);
  });
}

test("an observer may call the client", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const { client } = await connect();
  const [names, parents, nested] = [new Map(), [], []];
  const use = ({ id, parent }) => {
    client.stats();
    if ([id, parent].some((it) => names.get(it) === "baokit.read")) nested.push(client.versions(URI));
  };
  client.observe({
    onStart(span) {
      names.set(span.id, span.name);
      parents.push(`${names.get(span.parent)} > ${span.name}`);
      use(span);
    },
    onEnd: use,
  });
  assert.equal((await client.read(`${URI}#token`)).exposeString(), "value");
  assert.equal((await Promise.all(nested)).length, 4);
  assert.deepEqual([...new Set(parents)].sort(), ["baokit.read > GET", "baokit.versions > GET", "undefined > baokit.read", "undefined > baokit.versions"]);
  assert.equal(mock.callCount(), 0);
});

test("an observer may abort its call and close the client", async () => {
  const { client } = await connect();
  const [controller, ends] = [new AbortController(), []];
  client.observe({
    onStart: ({ kind }) => void (kind === "attempt" && controller.abort()),
    onEnd(_, { error, attributes }) {
      client.close();
      ends.push([error, attributes["baokit.cancelled"]]);
    },
  });
  await assert.rejects(client.read(URI, { signal: controller.signal }), { name: "AbortError" });
  assert.deepEqual(ends, [[null, 1], [null, 1]]);
});
