// Tests one Secrets API with several tenants. Each namespace is an in-memory server.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { issuer, makeKey, pdp, proof, thumbprint } from "./issuer.mjs";

/** The services that have not been freed. The glue code registers each one, and Workers may run no finalizers. */
const live = new Set();
globalThis.FinalizationRegistry = class {
  register(object) {
    if (object.constructor?.name === "Service") live.add(object);
  }

  unregister(object) {
    live.delete(object);
  }
};
const { Client } = await import("baokit");
const { SecretsApi } = await import("baokit/service");
const { DevServer } = await import("baokit/testing");

const BASE = "http://localhost/api/secrets";
const URI = "openbao+kv2://secret/app#owner";
const COMMON = { OPENBAO_URL: "http://127.0.0.1", TENANT_ALLOWED_MOUNTS: "secret", ENVIRONMENT: "dev", SECRETS_API_REQUIRE_AUTH: "false" };
const ACME = { ...COMMON, TENANT_ID: "acme", OPENBAO_NAMESPACE: "acme" };
const GLOBEX = { ...COMMON, TENANT_ID: "globex", OPENBAO_NAMESPACE: "globex" };
/** Hono's `c.env` in Node, and the second argument of a handler in Deno and in Bun. */
const CONNECTIONS = [
  { incoming: { socket: { remoteAddress: "127.0.0.1" } }, outgoing: {} },
  { remoteAddr: { hostname: "127.0.0.1" } },
  { requestIP: () => ({ address: "127.0.0.1" }) },
];

const idp = await issuer();
const decider = await pdp();
after(idp.stop);
after(decider.stop);
const AUTH = { SECRETS_API_REQUIRE_AUTH: "true", OIDC_ISSUER: idp.url, SECRETS_AUDIENCE: "crud.secrets", SECRETS_PUBLIC_URL: "http://localhost" };
const PDP = { PDP_URL: decider.url };

console.warn = () => {};

/** Creates an API. `read` returns the secret, which is its tenant's name, or the error code. */
async function start(t, processEnv = {}) {
  const servers = { acme: new DevServer(), globex: new DevServer() };
  for (const [name, server] of Object.entries(servers)) await Client.fromEnv(server.env, { fetch: server.fetch }).write(URI, name);
  const send = (url, init) => {
    if (!url.startsWith(`${COMMON.OPENBAO_URL}/`)) return fetch(url, init);
    const headers = new Headers(init.headers);
    const namespace = headers.get("x-vault-namespace") ?? "acme";
    // The service probes with an invented namespace, which OpenBao doesn't find.
    if (!(namespace in servers)) return Promise.resolve(Response.json({ errors: ["namespace not found"] }, { status: 404 }));
    headers.delete("x-vault-namespace");
    return servers[namespace].fetch(url, { ...init, headers });
  };
  const original = process.env;
  t.after(() => {
    process.env = original;
  });
  process.env = { ...processEnv };
  live.clear();

  const events = [];
  const token = t.mock.fn(() => "root");
  const api = new SecretsApi({ fetch: send, token, audit: (event) => events.push(event) });
  const read = async (env, headers) => {
    const response = await api.fetch(new Request(`${BASE}/value?uri=${encodeURIComponent(URI)}`, { headers }), env);
    const { value, code } = await response.json();
    return value ?? code;
  };
  return { api, events, read, logins: () => token.mock.callCount() };
}

/** Moves the wall clock past the time for which a replaced service is kept. */
function skipSixMinutes(t) {
  const { now } = Date;
  t.mock.method(Date, "now", () => now() + 6 * 60_000);
}

test("settings that come with connection info select the tenant, and keep the peer address", async (t) => {
  const { api, events, read } = await start(t, ACME);
  for (const connection of CONNECTIONS) {
    const env = { ...connection, ...GLOBEX, TRUSTED_PROXY_CIDRS: "127.0.0.0/8" };
    assert.equal(await read(env, { "x-node-id": "node-1" }), "globex");
    assert.deepEqual([events.at(-1).tenant_id, events.at(-1).node_id], ["globex", "node-1"]);
    assert.equal((await api.read(URI, new Request(BASE), env)).exposeString(), "globex");
    assert.equal(await read(Object.assign(Object.create(GLOBEX), connection)), "globex");
    assert.equal(await read({ ...connection, DATABASE_URL: "unrelated" }), "acme");
    await assert.rejects(read({ ...connection, OPENBAO_NAMESPACE: "globex" }), { code: "MISSING_SETTING" });
  }
});

test("settings that come with connection info can't drop a check of the process", async (t) => {
  const rules = JSON.stringify([{ subject: "svc-billing", prefix: "openbao+kv2://secret/", purposes: ["read"] }]);
  const checks = { ...AUTH, ...PDP, SECRETS_ENFORCE_SCOPES: "true", SECRETS_POLICY: rules };
  const { read } = await start(t, { ...ACME, ...checks });
  const disabled = [
    ["SECRETS_API_REQUIRE_AUTH", { SECRETS_API_REQUIRE_AUTH: "false" }],
    ["SECRETS_ENFORCE_SCOPES", { SECRETS_ENFORCE_SCOPES: "false" }],
    ["ENABLE_AUTHORIZATION", { ENABLE_AUTHORIZATION: "false" }],
    ["ENABLE_AUTHORIZATION", { ENABLE_AUTHORIZATION: undefined, PDP_URL: undefined }],
    ["SECRETS_POLICY", { SECRETS_POLICY: undefined }],
  ];
  for (const [subject, change] of disabled) {
    const env = { ...GLOBEX, ...checks, ...change };
    // Settings alone are independent of the process. This also creates the service that must then be refused.
    await read(env);
    await assert.rejects(read({ ...CONNECTIONS[0], ...env }), { code: "INVALID_SETTING", subject });
  }
  assert.equal(await read({ ...CONNECTIONS[0], ...GLOBEX, ...checks, SECRETS_AUDIENCE: "globex" }), "TOKEN_MISSING");
});

test("a reused object selects the tenant that it has at each call", async (t) => {
  const { read } = await start(t);
  for (const env of [{}, process.env]) {
    const reads = [ACME, GLOBEX, ACME, AUTH].map((settings) => read(Object.assign(env, settings)));
    assert.deepEqual(await Promise.all(reads), ["acme", "globex", "acme", "TOKEN_MISSING"]);
  }
});

test("a new object for each request needs one login per tenant", async (t) => {
  const { logins, read } = await start(t, ACME);
  for (let request = 0; request < 3; request += 1) {
    assert.deepEqual([await read({ ...ACME, request }), await read({ request, ...GLOBEX }), await read()], ["acme", "globex", "acme"]);
  }
  assert.equal(logins(), 2);
});

test("a tenant keeps its login when another one reads a variable that it overrides", async (t) => {
  const { logins, read } = await start(t);
  const globex = { ...COMMON, VAULT_NAMESPACE: "globex" };
  const acme = { ...globex, ...ACME };
  assert.deepEqual([await read(acme), await read(globex), await read(acme), logins()], ["acme", "globex", "acme", 2]);
  assert.deepEqual([await read(COMMON), await read(globex)], ["acme", "globex"]);
});

test("a used proof stays used when tenants take turns and credentials change", async (t) => {
  const { read } = await start(t);
  const key = makeKey("ES256");
  const bound = idp.token({ cnf: { jkt: thumbprint(key) } });
  const sign = () => ({ authorization: `DPoP ${bound}`, dpop: proof(key, "GET", `${BASE}/value`, bound) });
  await read({ ...ACME, ...AUTH });
  const used = sign();
  assert.deepEqual([await read({ ...ACME, ...AUTH }, used), await read({ ...GLOBEX, ...AUTH }, sign())], ["acme", "globex"]);
  for (const settings of [ACME, { ...ACME, OPENBAO_TOKEN: "rotated" }, GLOBEX]) {
    assert.equal(await read({ ...settings, ...AUTH }, used), "DPOP_PROOF_REPLAYED");
  }
});

test("each tenant keeps its own permits, even with the same TENANT_ID and PDP", async (t) => {
  const { read } = await start(t);
  const headers = { authorization: `Bearer ${idp.token()}` };
  const before = decider.questions.length;
  for (const tenant of [ACME, GLOBEX, ACME, GLOBEX]) {
    assert.equal(await read({ ...tenant, ...AUTH, ...PDP, TENANT_ID: "one", GRANT_MAX_USES_DEFAULT: 10 }, headers), tenant.TENANT_ID);
  }
  assert.equal(decider.questions.length - before, 2);
});

test("the number of services is limited, and a used token outlives its service", async (t) => {
  const { api, logins, read } = await start(t, GLOBEX);
  const env = { ...ACME, ...AUTH, ANTI_REPLAY_TTL_S: "300" };
  const headers = { authorization: `Bearer ${idp.token()}` };
  assert.deepEqual([await read(env, headers), await read()], ["acme", "globex"]);
  const [first] = live;
  for (let count = 0; count < 1000; count += 1) {
    await api.fetch(new Request("http://localhost/healthz"), { ...COMMON, TENANT_ID: `tenant-${count}` });
  }
  assert.deepEqual([live.size, live.has(first)], [1000, false]);
  assert.deepEqual([await read(), logins()], ["globex", 2]);
  assert.equal(await read(env, headers), "TOKEN_REPLAYED");
});

test("a replaced service is freed after its requests, and its event stream ends", async (t) => {
  const { api, read } = await start(t);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const events = await api.fetch(new Request(`${BASE}/events`), ACME);
  const { readable, writable } = new TransformStream();
  const init = { method: "POST", headers: { "content-type": "application/json" }, body: readable, duplex: "half" };
  const upload = api.fetch(new Request(`${BASE}/rotate`, init), ACME);

  const rotated = { ...ACME, OPENBAO_TOKEN: "rotated" };
  await read(rotated);
  skipSixMinutes(t);
  await read(rotated);
  assert.equal(live.size, 2);

  await Response.json({ uri: URI, value: "new" }).body.pipeTo(writable);
  assert.deepEqual([(await upload).status, live.size], [200, 1]);
  assert.match(await events.text(), /SECRET_ROTATED/);
});

test("idle tenants, and two sets of settings that one tenant uses, keep their logins", async (t) => {
  const { logins, read } = await start(t);
  const readAll = async () => {
    for (const env of [GLOBEX, ACME, { ...ACME, SECRETS_AUDIENCE: "admin" }, ACME]) await read({ ...env });
  };
  await readAll();
  skipSixMinutes(t);
  await readAll();
  assert.equal(logins(), 3);
});

test("requests without settings read process.env once", async (t) => {
  const { read } = await start(t, ACME);
  await read();
  delete process.env.OPENBAO_URL;
  assert.deepEqual([await read(), await read(CONNECTIONS[0])], ["acme", "acme"]);
});
