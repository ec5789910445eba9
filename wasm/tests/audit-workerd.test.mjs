// Tests an async audit function in workerd, which cancels a request's pending work after its response.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { serveWorker } from "./worker-host.mjs";

const ROTATION = {
  method: "POST",
  headers: { "content-type": "application/json" },
  body: JSON.stringify({ uri: "openbao+kv2://secret/app/api#token", value: "a" }),
};

/** Starts a collector of events, and a Worker that posts to it. */
async function start(t, settings) {
  const collector = { isFull: false, events: [] };
  const server = createServer(async (request, response) => {
    const event = await json(request);
    if (!collector.isFull) collector.events.push(event);
    response.writeHead(collector.isFull ? 507 : 204).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const variables = { SECRETS_API_REQUIRE_AUTH: "false", COLLECTOR: `http://127.0.0.1:${server.address().port}`, ...settings };
  const workerd = await serveWorker("audit-worker.mjs", { variables });
  t.after(workerd.stop);
  const send = (path, init) => fetch(`${workerd.url}${path}`, { ...init, signal: AbortSignal.timeout(20_000) });
  const status = async (path, init) => (await send(path, init)).status;
  const failures = async () => Number((await (await send("/metrics")).text()).match(/^audit_sink_failed_total (\d+)$/m)[1]);
  return { collector, status, failures, write: () => status("/api/secrets/rotate", ROTATION), log: workerd.log };
}

/** Waits until `probe` returns `expected`. */
async function eventually(probe, expected) {
  const deadline = Date.now() + 10_000;
  let actual = await probe();
  while (actual !== expected && Date.now() < deadline) {
    await sleep(50);
    actual = await probe();
  }
  assert.equal(actual, expected);
}

test("workerd stores the events of an async audit function, also of concurrent requests", async (t) => {
  const { collector, status, write, log } = await start(t);
  for (let count = 0; count < 3; count += 1) assert.equal(await write(), 200);
  await eventually(() => collector.events.length, 3);

  await Promise.all(Array.from({ length: 30 }, () => status("/api/secrets/value?uri=openbao%2Bkv2://secret/app/api")));
  await eventually(() => collector.events.length, 33);
  assert.deepEqual(log.filter((line) => /different request|never|\b(hang|hung)/i.test(line)), []);
});

test("on workerd, fetch without a context stores its event before it responds", async (t) => {
  const { collector, write } = await start(t, { OMITS_CONTEXT: "true" });
  assert.deepEqual([await write(), collector.events.length], [200, 1]);
});

for (const route of ["requests", "/readyz"]) {
  test(`on workerd, AUDIT_REQUIRED follows an async audit function, and recovers through ${route}`, async (t) => {
    const { collector, status, failures, write } = await start(t, { AUDIT_REQUIRED: "true" });
    const probe = route === "requests" ? write : () => status(route);
    collector.isFull = true;
    assert.equal(await write(), 200);
    await eventually(failures, 1);
    assert.equal(await probe(), 503);

    collector.isFull = false;
    await eventually(probe, 200);
    assert.notEqual(collector.events.length, 0);
    assert.equal(await write(), 200);
  });
}

test("on workerd, read stores its event before it returns, and counts a rejection", async (t) => {
  const { collector, status, failures } = await start(t, { AUDIT_REQUIRED: "true" });
  assert.deepEqual([await status("/own"), collector.events.length], [404, 1]);
  collector.isFull = true;
  assert.deepEqual([await status("/own"), await failures(), await status("/own")], [404, 1, 503]);
  collector.isFull = false;
  // The event of the rejected read shows that the function works again.
  assert.deepEqual([await status("/own"), await status("/own")], [503, 404]);
});
