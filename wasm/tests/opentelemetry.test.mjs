// Tests baokit/opentelemetry with the real SDK. The shared scenario is in telemetry-scenario.test.mjs.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { test } from "node:test";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { DiagLogLevel, SpanStatusCode, diag, metrics, propagation, trace } from "@opentelemetry/api";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { HttpInstrumentation } from "@opentelemetry/instrumentation-http";
import { UndiciInstrumentation } from "@opentelemetry/instrumentation-undici";
import { AlwaysOffSampler } from "@opentelemetry/sdk-trace";
import { Client } from "baokit";
import { instrument } from "baokit/opentelemetry";
import { DevServer } from "baokit/testing";
import { appRole } from "./smoke.mjs";
import { sdk } from "./telemetry.mjs";
import { LIVENESS_QUERY } from "./servers.mjs";

const require = createRequire(import.meta.url);
const URI = "openbao+kv2://secret/smoke/api";
const URL = "http://127.0.0.1:1";

const server = new DevServer();
const connect = (options) => new Client({ url: URL, token: "root", allowedMounts: ["secret", "openbao+database:database"], fetch: server.fetch, ...options });
const root = connect();
await root.write(URI, { token: "value" });
await root.request("POST", "sys/mounts/database", { type: "database" });
for (const ttl of [1000, 5000]) await root.request("POST", `database/roles/${ttl}`, { default_ttl: ttl });

function instrumented(telemetry, options, clientOptions) {
  const client = connect(clientOptions);
  instrument(client, { ...telemetry.providers, ...options });
  return client;
}

const names = (spans) => spans.map(({ name }) => name);
const values = (metric) => metric?.dataPoints.map(({ value }) => value) ?? [];
const traceparent = (span) => `00-${span.spanContext().traceId}-${span.spanContext().spanId}-01`;

test("concurrent calls that share a login and two slots have their own parents", async () => {
  const [telemetry, sent] = [sdk(), new Map()];
  const fetch = (url, init) => {
    sent.set(url.split("/").pop(), new Headers(init.headers).get("traceparent"));
    return server.fetch(url, init);
  };
  const credential = await appRole({ Client, url: URL, fetch: server.fetch });
  const client = instrumented(telemetry, {}, { token: undefined, ...credential, maxConcurrent: 2, fetch });
  const callers = Array.from({ length: 50 }, (_, index) => `caller${index}`);
  await Promise.all(callers.map((name) => telemetry.inSpan(name, () => client.kv2("secret").write(`smoke/${name}`, {}))));
  assert.deepEqual(names(telemetry.childrenOf(undefined)), callers);
  for (const caller of telemetry.childrenOf(undefined)) {
    const [operation, ...others] = telemetry.childrenOf(caller);
    const children = telemetry.childrenOf(operation);
    assert.deepEqual([others, names(children).includes("baokit.login")], [[], caller.name === "caller0"]);
    assert.equal(sent.get(caller.name), traceparent(children.at(-1)));
  }
});

test("an abort ends all spans, and is no error", async () => {
  const [telemetry, controller] = [sdk(), new AbortController()];
  const fetch = () => nextTurn().then(() => new Promise(() => controller.abort()));
  const client = instrumented(telemetry, {}, { token: undefined, roleId: "role", secretId: "secret", fetch });
  await assert.rejects(client.read(URI, { signal: controller.signal }), { name: "AbortError" });
  assert.deepEqual(
    telemetry.started.map(({ name, ended, status, attributes }) => [name, ended, status.code, attributes["error.type"], attributes["baokit.cancelled"]]),
    ["baokit.read", "baokit.login", "GET"].map((name) => [name, true, SpanStatusCode.UNSET, undefined, 1]),
  );
  const found = await telemetry.metrics();
  assert.deepEqual(values(found["baokit.operation.errors"]), []);
  assert.deepEqual(
    found["baokit.operation.duration"].dataPoints.map(({ attributes }) => attributes),
    ["login", "read"].map((name) => ({ "baokit.operation": name, "baokit.cancelled": 1 })),
  );
});

test("includePaths names the secret in spans, but not in metrics", async () => {
  const telemetry = sdk();
  await instrumented(telemetry, { includePaths: true }).read(URI);
  const [operation, attempt] = telemetry.started;
  assert.deepEqual([operation.attributes["baokit.uri"], attempt.attributes["url.path"]], [URI, "/v1/secret/data/smoke/api"]);
  assert.equal(attempt.attributes["url.full"], `${URL}/v1/secret/data/smoke/api`);
  assert.doesNotMatch(JSON.stringify(await telemetry.metrics()), /smoke/);
});

test("unsampled calls are counted, and failovers start at 0", async () => {
  const telemetry = sdk({ sampler: new AlwaysOffSampler() });
  await instrumented(telemetry).read(URI);
  const found = await telemetry.metrics();
  assert.deepEqual([telemetry.started, values(found["baokit.attempts"]), values(found["baokit.failovers"])], [[], [1], [0]]);
});

test("fallback reads and stale cache hits are counted", async () => {
  const [telemetry, index] = [sdk(), btoa('{"cluster":"c","value":"7"}')];
  let isDown = false;
  const standby = async (url, init) => {
    const needsLeader = (new Headers(init.headers).get("x-vault-index") ?? index) !== index;
    if (isDown || needsLeader) return Response.json({ errors: ["local node not active but active cluster node not found"] }, { status: 503 });
    return Response.json(await (await server.fetch(url, init)).json(), { headers: { "x-vault-index": index } });
  };
  const client = instrumented(telemetry, {}, { fetch: standby, cacheTtl: 1, cacheStaleIfError: 600 });
  const counts = () => [client.stats().fallbackReads, client.stats().staleCacheHits];
  await client.read(URI);
  assert.deepEqual(counts(), [1, 0]);
  isDown = true;
  await sleep(1100);
  await client.read(URI);
  await client.read(URI);
  assert.deepEqual(counts(), [1, 2]);
  const found = await telemetry.metrics();
  assert.deepEqual([values(found["baokit.fallback.reads"]), values(found["baokit.cache.stale_hits"])], [[1], [2]]);
});

test("gauges have the minimum of the clients in use, and don't keep one alive", async (t) => {
  const warnings = [];
  diag.setLogger({ warn: (text) => warnings.push(text), error: (text) => warnings.push(text) }, DiagLogLevel.WARN);
  t.after(() => diag.disable());
  const telemetry = sdk();
  const ttl = async () => values((await telemetry.metrics())["baokit.credential.ttl"])[0];
  const collect = async () => {
    await nextTurn();
    globalThis.gc();
  };
  // Only the handles refer to the clients.
  const handles = [];
  for (const role of [5000, 1000]) handles.push(await instrumented(telemetry).keep(`openbao+database://database/${role}`));
  await collect();
  assert((await ttl()) <= 1000);
  await handles.pop().close();
  assert((await ttl()) > 1000);

  const dropped = await (async () => {
    const client = instrumented(telemetry);
    await client.read(URI);
    return new WeakRef(client);
  })();
  for (let round = 0; round < 100 && dropped.deref(); round += 1) await collect();
  assert.equal(dropped.deref(), undefined);
  assert((await ttl()) > 1000);
  assert.deepEqual(warnings, []);
  await handles.pop().close();
});

test("a wrong argument or a second observer is an error", () => {
  const client = connect();
  for (const options of [{ includePath: true }, { tracer: {} }, { tracerProvider: {} }, { meterProvider: {} }, { includePaths: 1 }, "a"]) {
    assert.throws(() => instrument(client, options), { name: "TypeError", code: "INVALID_VALUE" });
  }
  assert.throws(() => instrument({}), /client must be a Client/);
  instrument(client);
  assert.throws(() => instrument(client), /already has one/);
});

test("require and the ES module for bundlers work too", async () => {
  assert.equal(require("baokit/opentelemetry").instrument, instrument);
  const [telemetry, client] = [sdk(), connect()];
  (await import("./node_modules/baokit/opentelemetry.js")).instrument(client, telemetry.providers);
  await client.read(URI);
  assert.deepEqual(names(telemetry.finished()), ["GET", "baokit.read"]);
});

test("global providers may be registered after instrument()", async (t) => {
  const [telemetry, client] = [sdk(), connect()];
  instrument(client);
  const kept = await client.keep("openbao+database://database/1000");
  assert(!server.requests.at(-1).headers.includes("traceparent"));
  trace.setGlobalTracerProvider(telemetry.providers.tracerProvider);
  metrics.setGlobalMeterProvider(telemetry.providers.meterProvider);
  t.after(() => [trace, metrics].map((api) => api.disable()));
  await client.read(URI);
  const found = await telemetry.metrics();
  assert.deepEqual(names(telemetry.started), ["baokit.read", "GET"]);
  assert.deepEqual([values(found["baokit.attempts"]), values(found["baokit.credential.ttl"]).length], [[1], 1]);
  await kept.close();
});

test("with the undici and http instrumentations, the server gets only the attempt's traceparent", async (t) => {
  const received = [];
  const listener = createServer((request, response) => {
    if (request.url !== LIVENESS_QUERY) received.push(request.headersDistinct.traceparent);
    response.end("{}");
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  t.after(() => listener.close().closeAllConnections());
  const url = `http://127.0.0.1:${listener.address().port}`;
  const telemetry = sdk();
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  for (const instrumentation of [new UndiciInstrumentation(), new HttpInstrumentation({ disableIncomingRequestInstrumentation: true })]) {
    instrumentation.setTracerProvider(telemetry.providers.tracerProvider);
    t.after(() => instrumentation.disable());
  }
  // The instrumentation patches the module when it is required.
  require("node:http");
  for (const options of [{}, { transport: "node" }]) {
    for (const client of [connect({ url, fetch: undefined, ...options }), instrumented(telemetry, {}, { url, fetch: undefined, ...options })]) {
      await client.request("GET", "sys/mounts");
      assert.deepEqual(received.pop(), [traceparent(telemetry.started.at(-1))]);
    }
    // The first span is the instrumentation's, for the client without the adapter.
    assert.deepEqual(names(telemetry.started.splice(0)), ["GET", "baokit.request", "GET"]);
  }
});
