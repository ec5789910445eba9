// Tests that closing a client frees its memory and callbacks, without finalizers, and what a closed client still does.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";

const URI = "openbao+kv2://secret/app";
const KEY = "openbao+transit://transit/key";
const ADDRESS = "http://127.0.0.1:1";
const CLOSED = { code: "CLIENT_CLOSED" };

/** The number of wasm objects that have not been freed. The glue code registers each one. */
let allocated = 0;
globalThis.FinalizationRegistry = class {
  register(object) {
    if ("__wbg_ptr" in object) allocated += 1;
  }

  unregister(object) {
    if ("__wbg_ptr" in object) allocated -= 1;
  }
};
const { Client } = await import("baokit");
const { DevServer } = await import("baokit/testing");

const server = new DevServer();
const SETTINGS = { url: server.env.OPENBAO_URL, fetch: server.fetch, allowedMounts: ["secret", "team%20a/kv", "openbao+transit:transit"] };
const connect = (options = { token: "root" }) => new Client({ ...SETTINGS, ...options });
await connect().write(URI, { key: "value" });

const deny = async () => Response.json({ errors: ["permission denied"] }, { status: 403 });
const { signal } = new AbortController();

async function isCollected(reference) {
  for (let round = 0; round < 5; round += 1) {
    await nextTurn();
    globalThis.gc();
    if (!reference.deref()) return true;
  }
  return false;
}

/** Runs `scenario` with a new request object. Returns its result, and a weak reference to the request. */
async function handleRequest(scenario) {
  const request = { token: "root" };
  return { result: await scenario(request), reference: new WeakRef(request) };
}

/** Each creates a client that refers to `request` through one option. */
const CLIENTS = {
  viaSecretsApi: (request) => Client.viaSecretsApi(ADDRESS, () => request.token, { fetch: deny }),
  token: (request) => connect({ token: () => request.token, keepTokenAlive: true }),
  login: (request) => connect({ login: () => ({ path: "auth/own/login", body: { token: request.token } }), fetch: deny }),
  jwt: (request) => connect({ jwt: () => request.token, authRole: "app", fetch: deny }),
  awsCredentials(request) {
    const awsCredentials = () => ({ accessKeyId: "id", secretAccessKey: request.token });
    return connect({ awsCredentials, authMethod: "aws", authRole: "app", fetch: deny });
  },
  fetch: (request) => connect({ token: "root", fetch: () => deny(request) }),
  async dpopKey(request) {
    const pair = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, ["sign"]);
    return Client.viaSecretsApi(ADDRESS, () => "root", { dpopKey: { ...pair, request }, fetch: deny });
  },
};

for (const [option, create] of Object.entries(CLIENTS)) {
  test(`close releases ${option} while the client is still referenced`, async () => {
    const before = allocated;
    const { result: client, reference } = await handleRequest(create);
    await Promise.allSettled([client.read(URI), client.read(URI, { timeout: 5, signal })]);
    client.close();
    assert(await isCollected(reference));
    await assert.rejects(client.read(URI), CLOSED);
    assert.equal(allocated, before);
    assert.deepEqual(getEventListeners(signal, "abort"), []);
  });
}

for (const method of ["close", "logOut", "revokeSelf"]) {
  test(`${method} frees a client that has open handles`, async () => {
    const token = (await connect().request("POST", "auth/token/create", {})).expose().auth.client_token;
    const before = allocated;
    const client = connect({ token });
    const [kv2, raft, key] = [client.kv2("secret"), client.sys().raft(), client.transit(KEY)];
    const kept = await client.keep(URI);
    await client[method]();
    await assert.rejects(kv2.read("app"), CLOSED);
    await assert.rejects(raft.configuration(), CLOSED);
    await assert.rejects(key.encrypt(new Uint8Array(1)), CLOSED);
    await assert.rejects(kept.refresh(), CLOSED);
    await nextTurn();
    assert.equal(allocated, before);
  });
}

test("a closed client is collected although its callbacks refer to it and to an unfinished watch", async () => {
  const { reference } = await handleRequest(async (request) => {
    request.client = connect({ token: () => request.token, fetch: (url, init) => server.fetch(url, init) });
    request.client.observe({ onEnd: () => request.client.stats() });
    request.watch = request.client.watch(URI);
    await request.watch.next();
    request.client.close();
  });
  assert(await isCollected(reference));
});

test("a call in flight completes and is counted before the client is freed", async () => {
  const before = allocated;
  const fetch = (url, init) => {
    client.close();
    return server.fetch(url, init);
  };
  const client = connect({ token: "root", fetch });
  await client.sys().mounts();
  assert.equal(client.stats().attempts, 1);
  assert.equal(allocated, before);
});

test("an aborted logOut leaves the client open", async () => {
  const client = connect();
  await assert.rejects(client.logOut({ signal: AbortSignal.abort() }), { name: "AbortError" });
  await client.read(URI);
});

test("a closed client keeps its settings, counters, checks and observer", async (t) => {
  const client = connect();
  const errors = [];
  client.observe({ onEnd: (_, { error }) => errors.push(error) });
  const kept = await client.keep(URI);
  const describe = () => [client.settings, client.stats().attempts, String(client), JSON.stringify(client)];
  const before = describe();
  const warn = t.mock.method(console, "warn");
  client.close();

  assert.deepEqual(describe(), before);
  assert.equal(client.admitPrefix(`${URI}/`).mount, "secret");
  assert(client.rotation().operationId);
  assert.throws(() => client.observe({ onEnd() {} }), { code: "INVALID_VALUE" });
  await assert.rejects(client.read("openbao+kv2://other/app"), { code: "TENANT_MOUNT_MISMATCH" });
  await assert.rejects(client.sys().at(SETTINGS.url).health(), CLOSED);
  await assert.rejects(client.watch(URI).next(), CLOSED);

  errors.length = 0;
  await assert.rejects(client.read(URI), CLOSED);
  await assert.rejects(client.read(URI), CLOSED);
  assert.deepEqual(errors, [CLOSED.code, CLOSED.code]);
  assert.equal(client.stats().operations.find(({ operation, code }) => operation === "read" && code === CLOSED.code).calls, 2);

  assert.throws(() => kept.current(), CLOSED);
  assert((await kept.changes().next()).done);
  await kept.close();
  await client.logOut();
  client.close();
  assert.equal(warn.mock.callCount(), 0);
});

test("revokeSelf as the first call revokes the token of a function", async () => {
  const token = (await connect().request("POST", "auth/token/create", {})).expose().auth.client_token;
  await connect({ token: async () => token }).revokeSelf();
  await assert.rejects(connect({ token }).lookupSelf(), { code: "AUTHENTICATION_FAILED" });
});

test("a closed client remembers whether its token was revoked", async () => {
  const root = connect();
  await root.request("POST", "sys/auth/approle", { type: "approle" });
  await root.request("POST", "auth/approle/role/app", { token_policies: ["default"] });
  const roleId = (await root.request("GET", "auth/approle/role/app/role-id")).expose().data.role_id;
  const secretId = (await root.request("POST", "auth/approle/role/app/secret-id", {})).expose().data.secret_id;
  const [revoked, closed] = [connect({ roleId, secretId }), connect({ roleId, secretId })];
  await Promise.all([revoked.lookupSelf(), closed.lookupSelf()]);

  await revoked.logOut();
  await revoked.logOut();
  await revoked.revokeSelf();

  closed.close();
  await assert.rejects(closed.logOut(), { ...CLOSED, message: /wasn't revoked/ });
  await assert.rejects(closed.revokeSelf(), CLOSED);

  root.close();
  await root.logOut();
  await assert.rejects(root.revokeSelf(), { ...CLOSED, message: /with a new client/ });
});
