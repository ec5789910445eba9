// Tests `createPool` with a fake login and credential. The suite `pools` runs it on PostgreSQL.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createPool } from "baokit/pg";

const pg = createRequire(`${process.env.BAOKIT_TOOLS}/`)("pg");
const failure = (code) => Object.assign(new Error(code), { code });

function start(config = {}) {
  const [revoked, logins, checked] = [new Set(), [], []];
  const kept = {
    generation: 1,
    code: undefined,
    current() {
      if (this.code) throw failure(this.code);
      const login = { username: `user${this.generation}`, password: "password" };
      return { generation: this.generation, value: { expose: () => login } };
    },
    async refresh() {
      Object.assign(this, { generation: this.generation + 1, code: undefined });
    },
  };
  class Client extends pg.Client {
    connect(callback) {
      logins.push(this.user);
      const error = revoked.has(this.user) ? failure("28P01") : undefined;
      this.connection.emit(error ? "errorMessage" : "readyForQuery", error);
      setImmediate(callback, error);
    }
    async query() {
      checked.push(this);
      if (revoked.has(this.user)) throw failure("42704");
    }
  }
  return { kept, revoked, logins, checked, pool: createPool(pg, kept, { Client, max: 1, idleTimeoutMillis: 0, ...config }) };
}

const deny = (client) => client.connection.emit("errorMessage", failure("42501"));

async function user(pool, shouldClose = false) {
  const client = await pool.connect();
  client.release(shouldClose);
  return client.user;
}

test("permission denied checks only that connection, and only a revoked user is refreshed", async () => {
  const { pool, revoked, logins, checked } = start({ max: 2 });
  const both = () => Promise.all([pool.connect(), pool.connect()]);
  const [denied, other] = await both();
  deny(denied);
  for (const client of [denied, other]) client.release();
  await both();
  assert.deepEqual([checked.length, checked[0] === denied, logins.length], [1, true, 2]);
  revoked.add("user1");
  deny(denied);
  // The other connection is next, and must not fail a query first.
  for (const client of [denied, other]) client.release();
  assert.equal(await user(pool), "user2");
});

test("a denial in onConnect causes one login", async () => {
  const { pool, logins } = start({
    onConnect(client) {
      assert.ok(logins.length < 5, "the pool keeps reconnecting");
      deny(client);
    },
  });
  assert.deepEqual([await user(pool), await user(pool), logins.length], ["user1", "user1", 1]);
});

test("the previous user serves until the new one can log in", async () => {
  const { pool, kept, revoked } = start();
  await user(pool);
  revoked.add("user2");
  await kept.refresh();
  assert.deepEqual([await user(pool, true), await user(pool)], ["user1", "user1"]);
  revoked.clear();
  await sleep(1100);
  assert.equal(await user(pool), "user2");
});

test("a queued caller doesn't get an earlier user's connection", async () => {
  const { pool, kept } = start();
  const held = await pool.connect();
  const queued = pool.connect();
  await kept.refresh();
  held.release();
  assert.equal((await queued).user, "user2");
});

test("the last password is tried while the credential is expired, and a closed handle fails the checkout", async () => {
  const { pool, kept, revoked } = start();
  kept.code = "CREDENTIAL_EXPIRED";
  assert.equal(await user(pool, true), "user1");
  revoked.add("user1");
  assert.equal(await user(pool), "user2");
  kept.code = "CLIENT_CLOSED";
  await assert.rejects(pool.connect(), { code: "CLIENT_CLOSED" });
});

test("the login error is reported if the refresh fails", async () => {
  const { pool, kept, revoked } = start();
  await user(pool, true);
  revoked.add("user1");
  kept.refresh = () => Promise.reject(failure("RATE_LIMITED"));
  await assert.rejects(pool.connect(), (error) => error.code === "28P01" && error.cause.code === "RATE_LIMITED");
});

test("connectionTimeoutMillis bounds a refresh", async () => {
  const { pool, kept, revoked } = start({ connectionTimeoutMillis: 1000 });
  await user(pool, true);
  revoked.add("user1");
  kept.refresh = () => new Promise(() => {});
  await assert.rejects(pool.connect(), { message: "timeout exceeded when trying to connect" });
});

test("a terminated session doesn't throw", async () => {
  const { pool } = start();
  const client = await pool.connect();
  client.emit("error", failure("57P01"));
  client.release();
  client.emit("error", failure("57P01"));
  assert.equal(pool.totalCount, 0);
});

test("connectionString names the database, but not the user", async () => {
  const client = await start({ connectionString: "postgres://127.0.0.1:1/shop?application_name=a@b" }).pool.connect();
  assert.deepEqual([client.getStartupConf().user, client.password, client.database], ["user1", "password", "shop"]);
  for (const connectionString of ["postgres://app@127.0.0.1/shop", "postgres://127.0.0.1/shop?password=static"]) {
    assert.throws(() => start({ connectionString }), /would override the kept credential/);
  }
});

test("a native client is rejected", () => {
  assert.throws(() => createPool({ Pool: pg.Pool, Client: class {} }, start().kept), /pg\.native isn't supported/);
});
