// Tests `createPool` with the dev server and a fake login. The suite `pools` runs it on PostgreSQL.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client as Baokit } from "baokit";
import { createPool } from "baokit/pg";
import { DevServer } from "baokit/testing";

const pg = createRequire(`${process.env.BAOKIT_TOOLS}/`)("pg");
const failure = (code) => Object.assign(new Error(code), { code });
const URI = "openbao+database://database/app";
/** The milliseconds after which a credential can be replaced. */
const FRESH = 1100;

/** Creates a pool whose database knows users by their generation, and accepts all but `revoked`. */
async function start(config = {}, ttl = 3600) {
  const [revoked, logins, checked, generations] = [new Set(), [], [], new Map()];
  const server = new DevServer();
  const client = Baokit.fromEnv(server.env, { fetch: server.fetch, allowedMounts: ["openbao+database:database"] });
  await client.request("POST", "sys/mounts/database", { type: "database" });
  await client.request("POST", "database/roles/app", { default_ttl: ttl });
  const kept = await client.keep(URI);
  generations.set(kept.current().value.expose().username, 1);
  class Client extends pg.Client {
    connect(callback) {
      // Only the ownership check uses the form with a promise.
      if (!callback) return Promise.reject(new Error("the fake has no catalog"));
      this.generation = generations.get(this.user) ?? kept.current().generation;
      generations.set(this.user, this.generation);
      logins.push(this.generation);
      const error = revoked.has(this.generation) ? failure("28P01") : undefined;
      this.connection.emit(error ? "errorMessage" : "readyForQuery", error);
      setImmediate(callback, error);
    }
    async query() {
      checked.push(this);
      if (revoked.has(this.generation)) throw failure("42704");
    }
  }
  const pool = createPool(pg, kept, { Client, max: 1, idleTimeoutMillis: 0, ...config });
  return { server, client, kept, revoked, logins, checked, pool };
}

const deny = (client) => client.connection.emit("errorMessage", failure("42501"));

async function user(pool, shouldClose = false) {
  const client = await pool.connect();
  client.release(shouldClose);
  return client.generation;
}

test("permission denied checks only that connection, and only a revoked user is refreshed", async () => {
  const { pool, revoked, logins, checked } = await start({ max: 2 });
  const both = () => Promise.all([pool.connect(), pool.connect()]);
  const [denied, other] = await both();
  deny(denied);
  for (const client of [denied, other]) client.release();
  await both();
  assert.deepEqual([checked.length, checked[0] === denied, logins.length], [1, true, 2]);
  revoked.add(1);
  await sleep(FRESH);
  deny(denied);
  // The other connection is next, and must not fail a query first.
  for (const client of [denied, other]) client.release();
  assert.equal(await user(pool), 2);
});

test("a denial in onConnect causes one login", async () => {
  const { pool, logins } = await start({
    onConnect(client) {
      assert.ok(logins.length < 5, "the pool keeps reconnecting");
      deny(client);
    },
  });
  assert.deepEqual([await user(pool), await user(pool), logins.length], [1, 1, 1]);
});

test("the previous user serves until the new one can log in", async () => {
  const { pool, kept, revoked } = await start();
  await user(pool);
  revoked.add(2);
  await sleep(FRESH);
  await kept.refresh();
  assert.deepEqual([await user(pool, true), await user(pool)], [1, 1]);
  revoked.clear();
  await sleep(1100);
  assert.equal(await user(pool), 2);
});

test("a queued caller doesn't get an earlier user's connection", async () => {
  const { pool, kept } = await start();
  const held = await pool.connect();
  const queued = pool.connect();
  await sleep(FRESH);
  await kept.refresh();
  held.release();
  assert.equal((await queued).generation, 2);
});

test("the last password is tried during an outage", async () => {
  const { pool, server, kept } = await start({}, 3);
  server.seal();
  await sleep(3000);
  assert.throws(() => kept.current(), { code: "CREDENTIAL_EXPIRED" });
  assert.deepEqual([await user(pool, true), await user(pool), await user(pool)], [1, 1, 1]);
  server.unseal();
  await kept.close();
});

test("a connection is checked after a freeze that outlasts its lease", async () => {
  const { pool, revoked, kept } = await start({}, 3);
  const first = await user(pool);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3100);
  revoked.add(first);
  assert.notEqual(await user(pool), first);
  await kept.close();
});

test("a closed handle fails the checkout, although another is open", async () => {
  const { pool, client, kept } = await start();
  await user(pool);
  await client.keep(URI);
  await kept.close();
  await assert.rejects(pool.connect(), { code: "CLIENT_CLOSED" });
});

test("the login error is reported if the refresh fails", async () => {
  const { pool, client, revoked } = await start();
  await user(pool, true);
  revoked.add(1);
  await client.request("DELETE", "sys/mounts/database");
  await sleep(FRESH);
  await assert.rejects(pool.connect(), (error) => error.code === "28P01" && error.cause.code === "MOUNT_NOT_FOUND");
});

test("connectionTimeoutMillis bounds a refresh", async () => {
  const { pool, server, kept, revoked } = await start({ connectionTimeoutMillis: 1000 });
  await user(pool, true);
  revoked.add(1);
  server.seal();
  await sleep(FRESH);
  await assert.rejects(pool.connect(), { message: "timeout exceeded when trying to connect" });
  server.unseal();
  await kept.close();
});

test("a terminated session doesn't throw", async () => {
  const { pool } = await start();
  const client = await pool.connect();
  client.emit("error", failure("57P01"));
  client.release();
  client.emit("error", failure("57P01"));
  assert.equal(pool.totalCount, 0);
});

test("connectionString names the database, but not the user", async () => {
  const { pool, kept } = await start({ connectionString: "postgres://127.0.0.1:1/shop?application_name=a@b" });
  const client = await pool.connect();
  const { username, password } = kept.current().value.expose();
  assert.deepEqual([client.getStartupConf().user, client.password, client.database], [username, password, "shop"]);
  for (const connectionString of ["postgres://app@127.0.0.1/shop", "postgres://127.0.0.1/shop?password=static"]) {
    await assert.rejects(start({ connectionString }), /would override the kept credential/);
  }
});

test("a native client is rejected", async () => {
  const { kept } = await start();
  assert.throws(() => createPool({ Pool: pg.Pool, Client: class {} }, kept), /pg\.native isn't supported/);
});
