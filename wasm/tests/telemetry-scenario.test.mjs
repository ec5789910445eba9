// Runs the scenario of tests/telemetry, which every language shares.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { SpanKind, SpanStatusCode } from "@opentelemetry/api";
import { DataPointType } from "@opentelemetry/sdk-metrics";
import { Client } from "baokit";
import { instrument } from "baokit/opentelemetry";
import { devServer, freePort } from "./servers.mjs";
import { sdk } from "./telemetry.mjs";

const expected = JSON.parse(readFileSync("telemetry.json", "utf8"));
const { version } = JSON.parse(readFileSync("node_modules/baokit/package.json", "utf8"));
const TYPES = { histogram: DataPointType.HISTOGRAM, counter: DataPointType.SUM, gauge: DataPointType.GAUGE };

function checkSpans(telemetry, parent, wanted) {
  const spans = telemetry.childrenOf(parent);
  assert.deepEqual(spans.map(({ name }) => name), wanted.map(({ name }) => name));
  for (const [index, { kind = "internal", attributes, children = [] }] of wanted.entries()) {
    const span = spans[index];
    const masked = Object.entries(span.attributes).map(([name, value]) => [name, attributes[name] === "*" ? "*" : value]);
    assert.deepEqual(Object.fromEntries(masked), attributes);
    assert.deepEqual([span.kind, span.ended, span.events], [SpanKind[kind.toUpperCase()], true, []]);
    assert.deepEqual(span.status, { code: attributes["error.type"] ? SpanStatusCode.ERROR : SpanStatusCode.UNSET });
    if (parent) assert.deepEqual([span.instrumentationScope.name, span.instrumentationScope.version], ["baokit", version]);
    checkSpans(telemetry, span, children);
  }
}

function checkMetrics(metrics) {
  assert.deepEqual(Object.keys(metrics).sort(), Object.keys(expected.metrics).sort());
  for (const [name, { description, type, unit, buckets, points }] of Object.entries(expected.metrics)) {
    const { scope, descriptor, dataPointType, dataPoints } = metrics[name];
    assert.deepEqual([scope.name, scope.version, descriptor.unit, dataPointType], ["baokit", version, unit, TYPES[type]]);
    assert.equal(descriptor.description, description);
    assert.equal(dataPoints.length, points.length, name);
    for (const { attributes, value, between: [low, high] = [value, value] } of points) {
      const found = dataPoints.find((point) => inspect(point.attributes, { sorted: true }) === inspect(attributes, { sorted: true }))?.value;
      const number = buckets ? found?.count : found;
      assert(number >= low && number <= high, `${name} ${inspect(attributes)} is ${number}`);
      if (buckets) assert.deepEqual(found.buckets.boundaries, buckets);
    }
  }
}

function checkStats({ operations, attempts, failovers, cacheHits, staleCacheHits, fallbackReads, tokenTtl, credentialTtls }) {
  const points = (name) => expected.metrics[`baokit.${name}`].points;
  assert.deepEqual(
    operations.map(({ operation, code, calls }) => [operation, code, calls]).sort(),
    points("operation.duration").map(({ attributes, value }) => [attributes["baokit.operation"], attributes["error.type"] ?? null, value]).sort(),
  );
  const counters = { attempts, failovers, "cache.hits": cacheHits, "cache.stale_hits": staleCacheHits, "fallback.reads": fallbackReads };
  for (const [name, value] of Object.entries(counters)) assert.equal(value, points(name)[0].value, name);
  for (const [name, ttl] of Object.entries({ "token.ttl": tokenTtl, "credential.ttl": credentialTtls.database })) {
    const [low, high] = points(name)[0].between;
    assert(ttl >= low && ttl <= high, `${name} is ${ttl}`);
  }
}

test("the shared scenario gives the expected spans and metrics", { timeout: 120_000 }, async (t) => {
  const { url, stop } = await devServer();
  t.after(stop);
  const root = new Client({ url, token: "root" });
  for (const { method, path, body } of expected.setup) await root.request(method, path, body);
  const roleId = (await root.request("GET", "auth/approle/role/app/role-id")).expose().data.role_id;
  const secretId = (await root.request("POST", "auth/approle/role/app/secret-id", {})).expose().data.secret_id;
  const tokens = new Set();
  const client = new Client({
    urls: [`http://127.0.0.1:${await freePort()}`, url], roleId, secretId, consistency: "session", cacheTtl: 60,
    allowedMounts: ["secret", "openbao+database:database"],
    fetch(address, init) {
      for (const [name, value] of init.headers) if (name === "x-vault-token") tokens.add(value);
      return fetch(address, init);
    },
  });
  const telemetry = sdk();
  instrument(client, telemetry.providers);

  const kept = await telemetry.inSpan("caller", async () => {
    await client.read("openbao+kv2://secret/private/api#token");
    await client.read("openbao+kv2://secret/private/api#token");
    await assert.rejects(client.read("openbao+kv2://secret/private/missing"));
    return client.keep("openbao+database://database/app");
  });
  while (!telemetry.finished().some(({ name }) => name === "baokit.keep.renew")) await sleep(50, undefined, { signal: t.signal });

  const metrics = await telemetry.metrics();
  checkSpans(telemetry, undefined, expected.traces);
  checkMetrics(metrics);
  checkStats(client.stats());
  const exported = JSON.stringify([metrics, telemetry.started.map(({ name, attributes }) => [name, attributes])]);
  assert.equal(tokens.size, 1);
  for (const text of [...expected.private, secretId, ...tokens]) assert(!exported.includes(text));
  await kept.close();
});
