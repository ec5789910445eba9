// Tests which exceptions of `fetch` are retried as network failures, and which reach the caller unchanged.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";
import { appRole } from "./smoke.mjs";

const URI = "openbao+kv2://secret/smoke/api";
const URLS = ["http://127.0.0.1:1", "http://127.0.0.1:2"];

const withFields = (error, fields) => Object.assign(error, fields);
const dynamicUsage = () => withFields(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" });
class FetchError extends Error {}
class WrapperError extends Error {}

/** Returns an AppRole client of two nodes. Its `fetch` first calls `state.before`, which may throw. */
async function setUp(options = {}) {
  const server = new DevServer();
  const credential = await appRole({ Client, url: URLS[0], fetch: server.fetch });
  await Client.fromEnv(server.env, { fetch: server.fetch }).write(URI, { token: "value" });
  const state = { before: () => {}, requests: 0 };
  const fetch = async (url, init) => {
    state.requests += 1;
    await state.before(url, init);
    return server.fetch(url, init);
  };
  return { client: new Client({ urls: URLS, allowedMounts: ["secret"], fetch, timeout: 5, ...credential, ...options }), state };
}

const read = async (client) => (await client.read(`${URI}#token`)).exposeString();
const post = (client) => client.request("POST", "secret/data/smoke/api", { data: { token: "value" } });

/** Makes the next request that matches `pattern` throw, and counts from that one. */
function throwOnce(state, exception, pattern = /./) {
  state.before = (url, { method }) => {
    if (!pattern.test(`${method} ${url}`)) return;
    Object.assign(state, { before: () => {}, requests: 1 });
    throw exception;
  };
}

const NETWORK_FAILURES = {
  "a browser": new TypeError("Failed to fetch"),
  undici: new TypeError("fetch failed", { cause: withFields(new WrapperError(), { code: "UND_ERR_SOCKET" }) }),
  workerd: withFields(new Error("Network connection lost."), { retryable: true }),
  "a mock": new Error("offline"),
  "node-fetch": withFields(new FetchError("network timeout"), { type: "request-timeout" }),
  "a wrapper with a code": withFields(new WrapperError(), { code: "ECONNRESET" }),
  "a wrapper with a cause": new WrapperError("failed", { cause: new TypeError("fetch failed") }),
  "a minified wrapper": withFields(new WrapperError(), { name: "TimeoutError" }),
  "a wrapper's own timeout": new DOMException("timed out", "TimeoutError"),
  "an error that Next has logged": withFields(new TypeError("fetch failed"), { digest: "2718281828" }),
};
for (const [name, exception] of Object.entries(NETWORK_FAILURES)) {
  test(`a network failure of ${name} fails over, and makes a write indeterminate`, async () => {
    const { client, state } = await setUp();
    await read(client);
    let failing;
    state.before = (url) => {
      failing ??= new URL(url).origin;
      if (url.startsWith(failing)) throw exception;
    };
    assert.equal(await read(client), "value");
    throwOnce(state, exception);
    await assert.rejects(post(client), { code: "INDETERMINATE" });
    assert.equal(state.requests, 1);
  });
}

const SIGNALS = {
  "Next's dynamic usage": dynamicUsage(),
  "Next's aborted prerender": withFields(new Error(), { digest: "HANGING_PROMISE_REJECTION" }),
  "Next's static bailout": withFields(new Error(), { code: "NEXT_STATIC_GEN_BAILOUT" }),
  "React's postponed render": withFields(new Error(), { $$typeof: Symbol.for("react.postpone") }),
};
const BUGS = {
  "a ReferenceError": new ReferenceError("x is not defined"),
  "a mock's assertion": new assert.AssertionError({ message: "unexpected request" }),
  "Next's redirect": withFields(new Error("NEXT_REDIRECT"), { digest: "NEXT_REDIRECT;replace;/login;307;" }),
  "Next's conflict of settings": new Error("cache: 'no-store' used on fetch with 'export const fetchCache = 'only-cache'"),
  "Node's missing permission": new TypeError("fetch failed", { cause: withFields(new Error(), { code: "ERR_ACCESS_DENIED" }) }),
  "the application's own error": new WrapperError(),
};
for (const [name, exception] of Object.entries({ ...SIGNALS, ...BUGS })) {
  test(`${name} is rethrown unchanged from a login and a read, without a retry`, async () => {
    const { client, state } = await setUp();
    const { stack } = exception;
    for (const step of ["/login", "/data/"]) {
      throwOnce(state, exception, new RegExp(step));
      await assert.rejects(read(client), (error) => error === exception && error.stack === stack, step);
      assert.equal(state.requests, 1, step);
      assert.equal(await read(client), "value", step);
    }
  });
}

test("a write is indeterminate after any exception but Next's signal, which precedes the request", async () => {
  const { client, state } = await setUp();
  await read(client);
  for (const write of [post, () => client.write(URI, { token: "value" })]) {
    throwOnce(state, new RangeError(), /^POST/);
    await assert.rejects(write(client), { code: "INDETERMINATE" });
    throwOnce(state, dynamicUsage(), /^POST/);
    await assert.rejects(write(client), { digest: "DYNAMIC_SERVER_USAGE" });
    assert.equal(state.requests, 1);
  }
});

test("a write whose response was lost is indeterminate after Next's signal", async () => {
  const { client, state } = await setUp();
  await read(client);
  state.before = (url, { method }) => {
    if (method !== "POST" || !url.includes("/data/")) return;
    state.before = () => Promise.reject(dynamicUsage());
    throw new TypeError("fetch failed");
  };
  await assert.rejects(client.write(URI, { token: "new" }), { code: "INDETERMINATE" });
});

test("Next's signal doesn't stop the upkeep of a kept secret", async (t) => {
  const warnings = [];
  t.mock.method(console, "warn", (text) => warnings.push(text));
  const { client, state } = await setUp({ timeout: 30 });
  const kept = await client.keep(URI);
  await client.write(URI, { token: "new" });
  throwOnce(state, dynamicUsage());
  await kept.refresh();
  await client.write(URI, { token: "newer" });
  assert.deepEqual([(await kept.refresh()).value.expose(), warnings], [{ token: "newer" }, []]);
  await kept.close();
});

test("a token renewal is retried after an exception", async (t) => {
  const { client, state } = await setUp();
  await read(client);
  let now = Date.now();
  const started = now;
  const uptime = performance.now.bind(performance);
  t.mock.method(Date, "now", () => now);
  t.mock.method(performance, "now", () => uptime() + now - started);
  throwOnce(state, new WrapperError(), /renew-self/);
  now += 51 * 60_000;
  assert.equal(await read(client), "value");
  const changes = [];
  state.before = (url, { method }) => method === "GET" || changes.push(new URL(url).pathname);
  now += 4 * 60_000;
  await read(client);
  assert.deepEqual(changes, ["/v1/auth/token/renew-self"]);
});

test("Next's signal reaches only its own caller of a shared login or read", async () => {
  for (const options of [{}, { cacheTtl: 60 }]) {
    for (const isLoggedIn of [false, true]) {
      const { client, state } = await setUp(options);
      if (isLoggedIn) await client.lookupSelf();
      throwOnce(state, dynamicUsage());
      const results = await Promise.all([1, 2, 3].map(() => read(client).catch(({ digest }) => digest)));
      assert.deepEqual(results, ["DYNAMIC_SERVER_USAGE", "value", "value"]);
    }
  }
});

test("Next's signal rejects batches and keep, however often it is thrown", async () => {
  const { client, state } = await setUp();
  state.before = () => Promise.reject(dynamicUsage());
  for (let round = 0; round < 5; round++) {
    const calls = [client.readMany([URI, `${URI}-2`]), client.keep(URI), client.keep(URI), client.list("openbao+kv2://secret/smoke/")];
    await Promise.all(calls.map((call) => assert.rejects(call, { digest: "DYNAMIC_SERVER_USAGE" })));
  }
  state.before = () => {};
  const kept = await client.keep(URI);
  assert.deepEqual(kept.current().value.expose(), { token: "value" });
  await kept.close();
});

test("Next's signal is rethrown from a token function", async () => {
  const { env, fetch } = new DevServer();
  const client = Client.fromEnv(env, { fetch, token: () => Promise.reject(dynamicUsage()) });
  await assert.rejects(read(client), { digest: "DYNAMIC_SERVER_USAGE" });
});

test("an interrupted status query doesn't hide the result of a write in flight", async () => {
  const { client, state } = await setUp({ urls: [URLS[0]], timeout: 60 });
  await read(client);
  let release;
  const interrupted = new Promise((resolve) => {
    release = resolve;
  });
  state.before = (url, { method }) => {
    if (method !== "GET") return interrupted;
    if (!url.endsWith("/sys/leader")) return undefined;
    setTimeout(release);
    throw dynamicUsage();
  };
  await client.write(URI, { token: "late" });
  assert.equal(await read(client), "late");
});
