// Tests `keep`, leases and `keepTokenAlive` on the dev server, in Node and in workerd.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect, promisify } from "node:util";
import { Client } from "baokit";
import { createPool } from "baokit/pg";
import { SecretsApi } from "baokit/service";
import { DevServer } from "baokit/testing";
import { devServer } from "./servers.mjs";
import { serveWorker } from "./worker-host.mjs";

const URI = "openbao+database://database/app";
const MOUNTS = { allowedMounts: ["secret", "openbao+database:database"] };

async function createRole(client, role = { default_ttl: 3600 }) {
  await client.request("POST", "sys/mounts/database", { type: "database" });
  await client.request("POST", "database/roles/app", role);
}

async function start(role) {
  const server = new DevServer();
  const client = Client.fromEnv(server.env, { fetch: server.fetch, ...MOUNTS });
  await createRole(client, role);
  const count = (path) => server.requests.filter(({ target }) => target.includes(path)).length;
  return { server, client, count };
}

const user = ({ value }) => value.expose().username;

describe("in Node", { concurrency: true, timeout: 60_000 }, () => {
  test("handles share one lease, and closing the last one revokes it", async () => {
    const { client, count } = await start();
    const [first, ...others] = await Promise.all(Array.from({ length: 1000 }, () => client.keep(URI)));
    const value = first.current();
    assert.deepEqual([value.generation, value.reason, count("creds/app")], [1, "initial", 1]);
    assert(!`${inspect([first, value], { depth: null, showHidden: true })}${JSON.stringify(value)}`.includes(value.value.expose().password));

    await Promise.all(others.flatMap((kept) => [kept.close(), kept.close()]));
    assert.throws(() => others[0].current(), { code: "CLIENT_CLOSED" });
    await assert.rejects(others[0].refresh(), { code: "CLIENT_CLOSED" });
    assert.deepEqual([user(first.current()), count("leases/revoke")], [user(value), 0]);
    await first.close();
    assert.equal(count("leases/revoke"), 1);
    assert.notEqual(user((await client.keep(URI)).current()), user(value));
    client.close();
  });

  test("the credential is renewed and then replaced in the background", async () => {
    const { client, count } = await start({ default_ttl: 6, max_ttl: 7 });
    const kept = await client.keep(URI);
    for (let wait = 0; wait < 300 && count("creds/app") < 2; wait += 1) await sleep(100);
    assert.deepEqual([count("creds/app"), count("leases/renew") > 0], [2, true]);
    for await (const { generation, reason } of kept.changes()) {
      if (generation > 1) {
        assert.equal(reason, "expiring");
        break;
      }
    }
    client.close();
  });

  test("changes ends when its handle or the client is closed, and rejects when aborted", async () => {
    const { client } = await start();
    const [kept, other] = [await client.keep(URI), await client.keep(URI)];
    const controller = new AbortController();
    const streams = [kept.changes(), other.changes(), other.changes({ signal: controller.signal })];
    for (const stream of streams) assert.equal((await stream.next()).value.generation, 1);
    const [closed, withClient, aborted] = streams.map((stream) => stream.next());
    controller.abort(new Error("enough"));
    await assert.rejects(aborted, { message: "enough" });
    await kept.close();
    assert.equal((await closed).done, true);
    assert.equal(await Promise.race([withClient, sleep(50, "waiting")]), "waiting");
    client.close();
    assert.equal((await withClient).done, true);
    assert.throws(() => other.current(), { code: "CLIENT_CLOSED" });
  });

  test("concurrent refreshes share one replacement", async () => {
    const { client, count } = await start();
    const kept = await client.keep(URI);
    await sleep(1100);
    const values = await Promise.all([kept.refresh(), kept.refresh()]);
    assert.deepEqual(values.map(({ generation, reason }) => `${generation} ${reason}`), ["2 rejected", "2 rejected"]);
    assert.equal(count("creds/app"), 2);
    client.close();
  });

  test("a kept value has its expiry, and a new lease bypasses a proxy's cache", async () => {
    const { client, server } = await start();
    const kept = await client.keep(URI);
    assert(Math.abs(kept.current().expiresAt - Date.now() / 1000 - 3600) < 300);
    assert(server.requests.find(({ target }) => target.includes("creds/app")).headers.includes("x-requested-with"));
    await assert.rejects(kept.writePem("unwritten.pem"), { code: "WRONG_TYPE" });
    client.close();
  });

  test("invalid arguments send nothing", async () => {
    const { client, server } = await start();
    server.clearRequests();
    await assert.rejects(client.keep(URI, { ttl: 60 }), /commonName must be a string/);
    await assert.rejects(client.keep(URI, { common_name: "a" }), /did you mean commonName/);
    await assert.rejects(client.lease(URI, { ttl: 60 }), /has no option ttl/);
    await assert.rejects(client.keep("openbao+database://other/app"), { code: "TENANT_MOUNT_MISMATCH" });
    assert.deepEqual(server.requests, []);
  });

  // The suite `pools` tests the pool on PostgreSQL.
  test("a pool rejects settings and values that it can't log in with", async () => {
    const pg = createRequire(`${process.env.BAOKIT_TOOLS}/`)("pg");
    const { client } = await start();
    await client.write("openbao+kv2://secret/db", { user: "app" });
    const kept = await client.keep("openbao+kv2://secret/db");
    assert.throws(() => createPool(pg, kept, { connectionString: "postgres://app@127.0.0.1/app" }), /would override the kept credential/);
    assert.throws(() => createPool(pg, Promise.resolve(kept)), /await it first/);
    const pool = createPool(pg, kept);
    await assert.rejects(pool.query("SELECT 1"), { code: "WRONG_TYPE", message: /needs the strings username and password/ });
    await kept.close();
    await assert.rejects(pool.connect(), { code: "CLIENT_CLOSED" });
  });

  test("keepTokenAlive renews the token of an idle client until it is closed", async () => {
    const { client: root, server, count } = await start();
    const { auth } = (await root.request("POST", "auth/token/create", { ttl: "6s", policies: ["default"] })).expose();
    const client = Client.fromEnv(server.env, { fetch: server.fetch, token: auth.client_token, keepTokenAlive: true });
    for (let wait = 0; wait < 300 && count("renew-self") === 0; wait += 1) await sleep(100);
    assert(count("renew-self") > 0);
    client.close();
    server.clearRequests();
    await sleep(3500);
    assert.deepEqual(server.requests, []);
  });

  test("a Secrets API keeps its token alive if it serves leases", async () => {
    const { client: root, server, count } = await start();
    const { auth } = (await root.request("POST", "auth/token/create", { ttl: "6s", policies: ["default"] })).expose();
    const env = { ...server.env, ENVIRONMENT: "dev", SECRETS_API_REQUIRE_AUTH: "false", OPENBAO_TOKEN: auth.client_token, TENANT_ALLOWED_MOUNTS: MOUNTS.allowedMounts.join() };
    await new SecretsApi({ fetch: server.fetch, audit() {} }).fetch(new Request("http://localhost/api/secrets/audit"), env);
    for (let wait = 0; wait < 300 && count("renew-self") === 0; wait += 1) await sleep(100);
    assert(count("renew-self") > 0);
  });

  test("upkeep doesn't keep the process alive, but awaited calls do", async () => {
    const { stdout } = await promisify(execFile)(process.execPath, ["idle.mjs"], { timeout: 50_000 });
    assert.equal(stdout.trim(), "ok");
  });
});

test("close gives up after its timeout, and stays open after an invalid option", async (t) => {
  const warned = t.mock.method(console, "warn", () => {});
  const { client, server } = await start();
  const kept = await client.keep(URI);
  await assert.rejects(kept.close({ timeout: "1" }), /timeout must be a number/);
  await assert.rejects(kept.close({ timout: 1 }), /did you mean timeout/);
  assert.equal(kept.current().generation, 1);
  server.seal();
  await kept.close({ timeout: 0.1 });
  assert.match(warned.mock.calls.map((call) => call.arguments).join(), /LEASE_NOT_REVOKED(?!.*within 3s)/);
  client.close();
});

test("a credential expires while the system sleeps, but not if the clock is set back", async (t) => {
  const { client } = await start();
  const kept = await client.keep(URI);
  const now = Date.now;
  let hours = -2;
  t.mock.method(Date, "now", () => now() + hours * 3_600_000);
  assert.equal(kept.current().generation, 1);
  hours = 2;
  assert.throws(() => kept.current(), { code: "CREDENTIAL_EXPIRED" });
  assert.equal((await kept.refresh()).generation, 2);
  client.close();
});

test("a clock that is set forward costs a renewal, and no new user", async (t) => {
  const { url, stop } = await devServer();
  t.after(stop);
  const client = new Client({ url, token: "root", ...MOUNTS });
  await createRole(client, { default_ttl: 3600 });
  const kept = await client.keep(URI);
  const now = Date.now;
  t.mock.method(Date, "now", () => now() + 48 * 3_600_000);
  const second = await client.keep(URI);
  assert.equal(second.current().generation, 1);
  await Promise.all([kept.close(), second.close()]);
  client.close();
});

describe("in workerd", async () => {
  const [workerd, { url, stop }] = await Promise.all([serveWorker("keep-worker.mjs"), devServer()]);
  after(() => Promise.all([workerd.stop(), stop()]));
  const call = async (route) => (await fetch(`${workerd.url}/${route}?url=${url}`, { signal: AbortSignal.timeout(20_000) })).text();

  test("requests share one credential, and replace it on use", async () => {
    await createRole(new Client({ url, token: "root" }), { default_ttl: 3600 });
    const users = new Set(await Promise.all(Array.from({ length: 30 }, () => call("user"))));
    assert.equal(users.size, 1);
    assert.match([...users][0], /^1 v-app-/);

    await new Client({ url, token: "root" }).request("POST", "database/roles/app", { default_ttl: 4, max_ttl: 4 });
    await sleep(1100);
    assert.match(await call("refresh"), /^2 v-app-/);
    await sleep(3000);
    assert.match(await call("user"), /^3 v-app-/);
    assert.deepEqual(workerd.log.filter((line) => /different request|never|hang/i.test(line)), []);
  });

  test("writePem is rejected", async () => {
    assert.match(await call("pem"), /^NOT_SUPPORTED: writePem: it needs Node/);
  });

  test("keepTokenAlive is rejected", async () => {
    assert.match(await call("alive"), /^INVALID_SETTING: keepTokenAlive.*no background tasks/);
  });
});
