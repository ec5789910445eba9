// Tests the Secrets API's audit function in Node: its failures, its recovery, and the promises for `waitUntil`.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { SecretsApi } from "baokit/service";
import { DevServer } from "baokit/testing";

const URI = "openbao+kv2://secret/app/api#token";
const REQUIRED = { AUDIT_REQUIRED: "true" };

console.warn = () => {};

/** Creates an API in front of a new dev server. Each method sends one request, with `settings` added to the server's. */
function start(audit) {
  const server = new DevServer();
  const api = new SecretsApi({ fetch: server.fetch, audit });
  const connect = (settings, context) => {
    const env = { ...server.env, SECRETS_API_REQUIRE_AUTH: "false", ...settings };
    const send = async (path, init) => {
      const response = await api.fetch(new Request(`http://api.example${path}`, init), env, context);
      await nextTurn();
      return response;
    };
    const rotation = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ uri: URI, value: "a" }) };
    return {
      write: async () => (await send("/api/secrets/rotate", rotation)).status,
      ready: async () => (await send("/readyz")).status,
      failures: async () => Number((await (await send("/metrics")).text()).match(/^audit_sink_failed_total (\d+)$/m)[1]),
      read: () => api.read(URI, new Request("http://api.example/own"), env),
    };
  };
  return connect;
}

/** Returns a disk whose async `append` rejects while it is full. */
function fullDisk() {
  const disk = { isFull: true, events: [], attempts: 0 };
  disk.append = async (event) => {
    disk.attempts += 1;
    if (disk.isFull) throw new Error("no space left on device");
    disk.events.push(event);
  };
  return disk;
}

/** Returns an audit function whose promises the test settles through `calls`. */
function manualAudit() {
  const calls = [];
  return { calls, audit: () => new Promise((resolve, reject) => calls.push({ resolve, reject })) };
}

test("with AUDIT_REQUIRED, a rejected audit promise stops writes until a later one succeeds", async () => {
  const disk = fullDisk();
  const service = start(disk.append)(REQUIRED);
  const statuses = [];
  for (let count = 0; count < 20; count += 1) statuses.push(await service.write());
  assert.deepEqual(statuses, [200, ...Array(19).fill(503)]);
  assert.equal(await service.failures(), 20);
  await assert.rejects(service.read(), { code: "AUDIT_FAILED" });
  await nextTurn();

  disk.isFull = false;
  // The event of the rejected request shows that the function works again.
  assert.deepEqual([await service.write(), await service.write()], [503, 200]);
});

test("/readyz alone recovers, by passing the failed event to the audit function again", async () => {
  const disk = fullDisk();
  const service = start(disk.append)(REQUIRED);
  await service.write();
  assert.deepEqual([await service.ready(), await service.ready()], [503, 503]);
  assert.equal(await service.failures(), 3, "the event and two readiness checks");

  disk.isFull = false;
  assert.deepEqual([await service.ready(), await service.ready()], [200, 200]);
  assert.deepEqual(disk.events.map(({ sequence }) => sequence), [1]);
  assert.equal(await service.write(), 200);
});

test("a retry of the audit function that hangs blocks neither /readyz nor later retries", async (t) => {
  const { calls, audit } = manualAudit();
  const service = start(audit)(REQUIRED);
  await service.write();
  calls[0].reject(new Error("down"));
  await nextTurn();
  assert.deepEqual(await Promise.all([service.ready(), service.ready(), service.ready()]), [503, 503, 503]);
  assert.equal(calls.length, 2, "concurrent checks share one retry");

  const now = performance.now.bind(performance);
  t.mock.method(performance, "now", () => now() + 5000);
  assert.equal(await service.ready(), 503);
  calls[2].resolve();
  await nextTurn();
  assert.equal(await service.ready(), 200);
});

test("audit promises that settle out of order count in the order of their events", async () => {
  const { calls, audit } = manualAudit();
  const service = start(audit)(REQUIRED);
  for (let count = 0; count < 3; count += 1) await service.write();
  calls[2].reject(new Error("down"));
  calls[1].resolve();
  await nextTurn();
  assert.equal(await service.write(), 503, "an earlier success doesn't end the failure");

  calls[3].resolve();
  calls[0].reject(new Error("down"));
  await nextTurn();
  assert.equal(await service.write(), 200, "an earlier failure doesn't undo the recovery");
  assert.equal(await service.failures(), 2);
});

test("each service has its own audit state", async () => {
  const connect = start(async ({ tenant_id }) => assert.notEqual(tenant_id, "acme"));
  const acme = connect({ ...REQUIRED, TENANT_ID: "acme" });
  const globex = connect({ ...REQUIRED, TENANT_ID: "globex" });
  assert.deepEqual([await acme.write(), await globex.write(), await acme.write(), await globex.write()], [200, 200, 503, 200]);
  assert.deepEqual([await acme.failures(), await globex.failures()], [2, 0]);
});

test("without AUDIT_REQUIRED, a rejected audit promise is only counted and logged", async (t) => {
  const warn = t.mock.method(console, "warn");
  const disk = fullDisk();
  const service = start(disk.append)();
  assert.deepEqual([await service.write(), await service.write(), await service.ready()], [200, 200, 200]);
  assert.deepEqual([await service.failures(), disk.attempts], [2, 2]);
  assert.equal(warn.mock.calls.filter(({ arguments: [text] }) => text.includes("an audit event was lost")).length, 2);
});

test("read awaits the audit function, also for a failed read", async () => {
  const { calls, audit } = manualAudit();
  const service = start(audit)();
  const read = service.read().catch(({ code }) => code);
  while (calls.length === 0) await nextTurn();
  assert.equal(await Promise.race([read, sleep(50, "pending")]), "pending");
  calls[0].resolve();
  assert.equal(await read, "SECRET_NOT_FOUND");
  assert.equal(await service.failures(), 0);
});

test("a rejected audit promise is counted before read returns its value", async () => {
  const service = start(({ event }) => (event === "SECRET_PERMIT" ? sleep(50).then(() => assert.fail("full")) : undefined))();
  await service.write();
  assert.equal((await service.read()).exposeString(), "a");
  assert.equal(await service.failures(), 1);
});

test("read stops waiting for the audit function at the client's timeout, and counts that", async (t) => {
  const warn = t.mock.method(console, "warn");
  const service = start(manualAudit().audit)({ OPENBAO_TIMEOUT: "1" });
  await service.write();
  assert.equal((await service.read()).exposeString(), "a");
  assert.equal(await service.failures(), 1);
  assert.match(warn.mock.calls.at(-1).arguments[0], /took longer than OPENBAO_TIMEOUT/);
});

test("an audit function that throws is counted once for each event", async () => {
  const service = start(() => assert.fail("full"))(REQUIRED);
  assert.deepEqual([await service.write(), await service.write(), await service.failures()], [200, 503, 2]);
});

test("AUDIT_REQUIRED without an audit function warns once", async (t) => {
  t.mock.method(console, "log", () => {});
  const warn = t.mock.method(console, "warn");
  const warnings = () => warn.mock.calls.filter(({ arguments: [text] }) => text.includes("AUDIT_REQUIRED")).length;
  await start(() => {})(REQUIRED).write();
  const connect = start(undefined);
  await connect().write();
  assert.equal(warnings(), 0);

  for (const TENANT_ID of ["acme", "acme", "globex"]) assert.equal(await connect({ ...REQUIRED, TENANT_ID }).write(), 200);
  assert.equal(warnings(), 1);
});

test("waitUntil gets the audit promises of its own request", async () => {
  const { calls, audit } = manualAudit();
  const connect = start(audit);
  const states = [];
  const write = (index) => {
    const promises = [];
    const status = connect({}, { waitUntil: (promise) => promises.push(promise) }).write();
    return status.then(() => void Promise.all(promises).then(() => states.push(index)));
  };
  await Promise.all([write(0), write(1)]);
  await sleep(10);
  assert.deepEqual([calls.length, states.length], [2, 0]);

  calls[1].reject(new Error("down"));
  await nextTurn();
  assert.equal(states.length, 1);
  calls[0].resolve();
  await nextTurn();
  assert.equal(states.length, 2);
});
