// Tests the Secrets API in Node, with an in-memory server in place of OpenBao.

import assert from "node:assert/strict";
import { test } from "node:test";
import { BaokitError, SecretsApi } from "baokit/service";
import { DevServer } from "baokit/testing";
import { issuer, makeKey, proof, thumbprint } from "./issuer.mjs";

const BASE = "http://api.example/api/secrets";
const URI = "openbao+kv2://secret/app/api#token";
const OPEN = { ENVIRONMENT: "dev", SECRETS_API_REQUIRE_AUTH: "false" };
const SALT = { TENANT_SALT: "the salt of these tests" };

console.warn = () => {};

/** Creates an API in front of a new dev server. `call` sends a request and returns its status, headers and fields. */
function start(settings = OPEN, given = undefined) {
  const server = new DevServer();
  const events = [];
  const env = { ...server.env, ...settings };
  // Requests to the issuer use the global fetch.
  const send = (url, init) => (url.startsWith(`${env.OPENBAO_URL}/`) ? server.fetch : fetch)(url, init);
  const api = new SecretsApi({ fetch: send, audit: (event) => events.push(event) });
  const call = async (path, { body, ...init } = {}) => {
    const more = body && { method: "POST", body: JSON.stringify(body) };
    const headers = new Headers(init.headers);
    headers.set("content-type", "application/json");
    const response = await api.fetch(new Request(`${BASE}${path}`, { ...more, ...init, headers }), given ?? env);
    const text = await response.text();
    return { status: response.status, headers: response.headers, ...(text && JSON.parse(text)) };
  };
  return { api, call, env, events, server };
}

test("rotate, read and list succeed and emit audit events", async () => {
  const { call, events, server } = start();
  const rotated = await call("/rotate", { body: { uri: URI, value: { token: "öne" } } });
  assert.deepEqual([rotated.status, rotated.old_version, rotated.new_version], [200, null, 1]);
  const value = await call(`/value?uri=${encodeURIComponent(URI)}`);
  assert.deepEqual([value.uri, value.value, value.version], [URI, "öne", 1]);
  assert.equal(value.headers.get("cache-control"), "no-store");
  assert.deepEqual((await call("/metadata?prefix=openbao%2Bkv2://secret/")).items, ["app/"]);
  assert.equal((await call("/value?uri=openbao%2Bkv2://other/app")).code, "TENANT_MOUNT_MISMATCH");
  assert.deepEqual(events.map(({ event }) => event), ["SECRET_ROTATED", "SECRET_PERMIT", "SECRET_PERMIT", "SECRET_DENY"]);
  assert.ok(!JSON.stringify(events).includes("öne"));
  assert.ok(server.requests.length > 0);
});

test("HEAD returns no body, and an oversized body is rejected", async () => {
  const { call } = start();
  const { status, headers, ...rest } = await call("/audit", { method: "HEAD" });
  assert.deepEqual([status, headers.get("content-type"), rest], [200, "application/json", {}]);
  const refused = await call("/rotate", { body: { uri: URI, value: "x".repeat(2 ** 21) } });
  assert.deepEqual([refused.status, refused.code], [413, "BODY_TOO_LARGE"]);
});

/** Starts an upload that announces 2 MiB, sends `size` bytes and stalls. Resolves once they were read. */
async function stall({ api, env }, size) {
  const upload = {};
  await new Promise((resolve) => {
    const source = {
      start(controller) {
        controller.enqueue(new Uint8Array(size));
        upload.end = () => upload.response ?? controller.close();
      },
      pull: resolve,
      cancel: resolve,
    };
    const body = new ReadableStream(source, { highWaterMark: 0 });
    const headers = { "content-length": String(2 ** 21), "content-type": "application/json" };
    const request = new Request(BASE, { method: "POST", headers, body, duplex: "half" });
    upload.done = api.fetch(request, env).then((response) => {
      upload.response = response;
    });
  });
  await new Promise(setImmediate);
  return upload;
}

test("stalled uploads share a memory budget, which counts only received bytes", async () => {
  const service = start();
  const write = async (size) => (await service.call("/rotate", { body: { uri: URI, value: "x".repeat(size) } })).status;
  for (const [size, rejected, large] of [[2 ** 21 - 1, 112, 503], [1, 0, 200]]) {
    const uploads = [];
    for (let count = 0; count < 128; count++) uploads.push(await stall(service, size));
    try {
      assert.equal(uploads.filter(({ response }) => response?.status === 503).length, rejected);
      assert.deepEqual([await write(1000), await write(900_000)], [200, large]);
    } finally {
      for (const upload of uploads) upload.end();
      await Promise.all(uploads.map(({ done }) => done));
    }
  }
});

test("a stalled upload times out after 30 s", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const upload = await stall(start(), 1);
  t.mock.timers.tick(30_000);
  await new Promise(setImmediate);
  assert.equal(upload.response?.status, 408);
});

test("with AUDIT_REQUIRED, readiness follows the audit function", async () => {
  const server = new DevServer();
  const env = { ...server.env, ...OPEN, AUDIT_REQUIRED: "true" };
  let isFull = true;
  const api = new SecretsApi({ fetch: server.fetch, audit: () => assert.ok(!isFull) });
  const status = async (path) => (await api.fetch(new Request(`http://api.example${path}`), env)).status;
  assert.deepEqual([await status(`/api/secrets/value?uri=${encodeURIComponent(URI)}`), await status("/readyz")], [404, 503]);
  isFull = false;
  assert.equal(await status("/readyz"), 200);
});

test("numbers round-trip exactly", async () => {
  const { call } = start();
  await call("/rotate", { body: { uri: URI, value: [0.1, 1e21, -3, 1.5e-7, 12345678901234] } });
  assert.deepEqual((await call(`/value?uri=${encodeURIComponent(URI)}`)).value, [0.1, 1e21, -3, 1.5e-7, 12345678901234]);
});

test("audit events are streamed", async () => {
  const { api, call, env } = start();
  const response = await api.fetch(new Request(`${BASE}/events`), env);
  assert.equal(response.headers.get("content-type"), "text/event-stream");
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  assert.match((await reader.read()).value, /^id: \S+\n\n$/);
  await call("/rotate", { body: { uri: URI, value: "one" } });
  assert.match((await reader.read()).value, /event: SECRET_ROTATED\ndata: \{"event":"SECRET_ROTATED"/);
  await reader.cancel();
});

test("tokens are verified with each algorithm, and scopes are enforced", async (t) => {
  const { url, stop, token } = await issuer();
  t.after(stop);
  const { call } = start({ ...SALT, OIDC_ISSUER: url });
  const codeOf = async (text) => (await call("/rotate", { body: { uri: URI, value: "one" }, headers: text && { authorization: text } })).code;
  for (const algorithm of ["RS256", "ES256", "ES384", "EdDSA"]) {
    assert.equal(await codeOf(`Bearer ${token({}, algorithm)}`), undefined);
    const [[header, , signature], [, claims]] = [token({}, algorithm).split("."), token({}, algorithm).split(".")];
    assert.equal(await codeOf(`Bearer ${header}.${claims}.${signature}`), "TOKEN_INVALID");
  }
  assert.equal(await codeOf(), "TOKEN_MISSING");
  assert.equal(await codeOf(`Bearer ${token({ exp: 1_000_000_000 })}`), "TOKEN_EXPIRED");
  assert.equal(await codeOf(`Bearer ${token({ scope: "secrets.read" })}`), "SECRET_AUTHZ_FAILED");
});

test("a token without aud needs the audience in a scope, or a listed client", async (t) => {
  const { url, stop, token } = await issuer();
  t.after(stop);
  const read = (claims, settings) => {
    const headers = { authorization: `Bearer ${token({ aud: undefined, ...claims }, "ES256", "JWT")}` };
    return start({ ...SALT, OIDC_ISSUER: url, ...settings }).call(`/value?uri=${encodeURIComponent(URI)}`, { headers });
  };
  for (const claims of [{}, { aud: [] }]) assert.equal((await read(claims)).error, "invalid_audience");
  assert.equal((await read({ scope: "crud.secrets/secrets.read" })).code, "SECRET_NOT_FOUND");
  assert.equal((await read({}, { SECRETS_CLIENTS: "billing" })).code, "SECRET_NOT_FOUND");
  assert.equal((await read({}, { SECRETS_AUDIENCE: "billing" })).error, "invalid_audience");
});

test("the audit endpoint needs an explicit ENVIRONMENT", async () => {
  assert.equal((await start({ SECRETS_API_REQUIRE_AUTH: "false" }).call("/audit")).code, "OPERATION_NOT_SUPPORTED");
});

test("DPoP proofs with weak keys are rejected", async (t) => {
  const { url, stop, token } = await issuer();
  t.after(stop);
  const { call } = start({ ...SALT, OIDC_ISSUER: url, SECRETS_PUBLIC_URL: "https://api.example" });
  const one = Buffer.from([1, ...new Uint8Array(31)]);
  const keys = {
    "small order": { alg: "EdDSA", jwk: { crv: "Ed25519", kty: "OKP", x: one.toString("base64url") } },
    "exponent is 1": { alg: "RS256", jwk: { ...makeKey("RS256").jwk, e: "AQ" } },
    "2048 to 4096": { alg: "RS256", jwk: { e: "AQAB", kty: "RSA", n: Buffer.alloc(128, 0x81).toString("base64url") } },
  };
  for (const [reason, key] of Object.entries(keys)) {
    const bound = token({ cnf: { jkt: thumbprint(key) } });
    const dpopProof = proof(key, "GET", "https://api.example/api/secrets/value", bound, Buffer.concat([one, Buffer.alloc(32)]));
    const { code, message } = await call(`/value?uri=${encodeURIComponent(URI)}`, { headers: { authorization: `DPoP ${bound}`, dpop: dpopProof } });
    assert.deepEqual([code, message.includes(reason)], ["DPOP_PROOF_INVALID", true], message);
  }
});

test("a replayed DPoP proof is rejected across copies of the environment", async (t) => {
  const { url, stop, token } = await issuer();
  t.after(stop);
  const { api, env } = start({ ...SALT, OIDC_ISSUER: url, SECRETS_PUBLIC_URL: "https://api.example" });
  const key = makeKey("ES256");
  const bound = token({ cnf: { jkt: thumbprint(key) } });
  const headers = { authorization: `DPoP ${bound}`, dpop: proof(key, "GET", "https://api.example/api/secrets/value", bound) };
  const call = async (more) => {
    const request = new Request(`${BASE}/value?uri=${encodeURIComponent(URI)}`, { headers });
    return (await (await api.fetch(request, { ...env, ...more })).json()).code;
  };
  assert.deepEqual([await call(), await call({ OTHER: "1" })], ["SECRET_NOT_FOUND", "DPOP_PROOF_REPLAYED"]);
  assert.equal(await call({ SECRETS_PUBLIC_URL: "https://other.example" }), "DPOP_PROOF_INVALID");
});

test("without authentication, a non-local Host header is rejected", async () => {
  const { api, call, env } = start();
  const codeFor = async (host) => (await call(`/value?uri=${encodeURIComponent(URI)}`, { headers: { host } })).code;
  assert.deepEqual([await codeFor("localhost:8787"), await codeFor("evil.example:8787")], ["SECRET_NOT_FOUND", "HOST_NOT_LOCAL"]);
  const own = new Request("http://api.example/report", { headers: { host: "evil.example" } });
  await assert.rejects(api.read(URI, own, env), { code: "HOST_NOT_LOCAL", httpStatus: 421 });
});

test("a rejected audit promise is logged and doesn't fail the request", async (t) => {
  const warn = t.mock.method(console, "warn");
  const server = new DevServer();
  const api = new SecretsApi({ fetch: server.fetch, audit: async () => Promise.reject(new Error("the queue is full")) });
  assert.equal((await api.fetch(new Request(`${BASE}/audit`), { ...server.env, ...OPEN })).status, 200);
  assert.ok(warn.mock.calls.some(({ arguments: [text] }) => text.includes("an audit event was lost: Error: the queue is full")));
});

test("a misspelled variable and a rule that grants nothing are logged", async (t) => {
  const warn = t.mock.method(console, "warn");
  const rules = [{ client: "*", prefix: "openbao+kv2://secret/", purposes: ["execute"] }];
  const { call } = start({ ...OPEN, SECRET_AUDIENCE: "api", SECRETS_POLICY: JSON.stringify(rules) });
  assert.equal((await call(`/value?uri=${encodeURIComponent(URI)}`)).status, 403);
  const logged = warn.mock.calls.map(({ arguments: [text] }) => text).join("\n");
  assert.match(logged, /SECRET_AUDIENCE is not a setting and is ignored: did you mean SECRETS_AUDIENCE/);
  assert.match(logged, /SECRETS_POLICY: rule 1: client contains/);
});

test("read() authorizes callers of an application's own endpoint", async (t) => {
  const { url, stop, token } = await issuer();
  t.after(stop);
  const { api, call, env, events } = start({ ...SALT, OIDC_ISSUER: url });
  const from = (claims) => ({ authorization: `Bearer ${token(claims)}` });
  await call("/rotate", { body: { uri: URI, value: "one" }, headers: from() });
  const read = (headers) => api.read(URI, new Request("http://api.example/report", { headers }), env);
  const secret = await read(from());
  assert.deepEqual([secret.exposeString(), `${secret}`], ["one", "[redacted]"]);
  await assert.rejects(read(from({ scope: "other" })), { name: "BaokitError", code: "SECRET_AUTHZ_FAILED", httpStatus: 403, family: "policy" });
  await assert.rejects(read({}), { code: "TOKEN_MISSING", httpStatus: 401 });
  assert.deepEqual(events.map(({ event }) => event), ["SECRET_ROTATED", "SECRET_PERMIT", "SECRET_DENY", "SECRET_DENY"]);
});

test("connection info is used for the peer address, not as the environment", async () => {
  const connections = [
    { requestIP: () => ({ address: "10.0.0.1" }) },
    { remoteAddr: { transport: "tcp", hostname: "10.0.0.1", port: 1 } },
    { incoming: { socket: { remoteAddress: "10.0.0.1", address: () => ({ address: "10.0.0.2" }) } }, outgoing: {} },
  ];
  for (const given of connections) {
    const { call, env, events } = start(OPEN, given);
    Object.assign(process.env, env, { TRUSTED_PROXY_CIDRS: "10.0.0.0/8" });
    await call(`/value?uri=${URI}`, { headers: { "x-node-id": "node-1" } });
    await call(`/value?uri=${URI}`, { headers: [["x-node-id", "forged"], ["x-node-id", "node-1"]] });
    assert.deepEqual(events.map((event) => event.node_id), ["node-1", undefined]);
  }
});

test("errors for unsafe or unsupported settings name the setting", async () => {
  const refusal = async (settings) => {
    const error = await start(settings).call("/audit").catch((error) => error);
    assert.ok(error instanceof BaokitError);
    return `${error.code} ${error.subject}`;
  };
  for (const settings of [{}, { ENVIRONMENT: "dev" }, { SECRETS_ENFORCE_SCOPES: "true" }, { AUTH_JWKS_URL: "http://127.0.0.1:1" }]) {
    assert.equal(await refusal(settings), "MISSING_SETTING OIDC_ISSUER");
  }
  assert.equal(await refusal({ OIDC_ISSUER: "http://127.0.0.1:1" }), "MISSING_SETTING TENANT_SALT");
  const production = { ...OPEN, ...SALT, ENVIRONMENT: "production", SECRETS_ENFORCE_SCOPES: "true" };
  assert.equal(await refusal(production), "INVALID_SETTING SECRETS_API_REQUIRE_AUTH");
  assert.equal(await refusal({ SECRETS_API_REQUIRE_AUTH: true }), "MISSING_SETTING OIDC_ISSUER");
  assert.equal(await refusal({ ...OPEN, FILE_ALLOWED_NAMES: "a" }), "INVALID_SETTING FILE_ALLOWED_NAMES");
  assert.equal(await refusal({ ...OPEN, SECRETS_STORE: "openbao+kv2://secret/state" }), "INVALID_SETTING SECRETS_STORE");
  const binding = start({ ...OPEN, SECRETS_STORE: { get: async () => "openbao+kv2://pep/state" } });
  await assert.rejects(binding.call("/audit"), { code: "INVALID_SETTING", message: /SECRETS_STORE/ });
  assert.throws(() => new SecretsApi({ audit: "console" }), { code: "INVALID_SETTING", message: /audit must be a function/ });
  assert.throws(() => new SecretsApi({ audits: () => {} }), { code: "INVALID_SETTING", message: /audits/ });
});

test("all bytes of a PDP request ID come from crypto.getRandomValues", async (t) => {
  const { url, stop, token } = await issuer();
  t.after(stop);
  const [server, ids] = [new DevServer(), []];
  const send = (address, init) => {
    if (address.startsWith(url)) return fetch(address, init);
    if (address.startsWith(`${server.env.OPENBAO_URL}/`)) return server.fetch(address, init);
    if (init.method === "POST") ids.push(new Headers(init.headers).get("x-request-id"));
    return Response.json({ decision: false });
  };
  const settings = { ...SALT, OIDC_ISSUER: url, PDP_URL: "http://127.0.0.1:1" };
  const request = new Request(BASE, { headers: { authorization: `Bearer ${token()}` } });
  t.mock.method(crypto, "getRandomValues", (bytes) => bytes.fill(0xab));
  const api = new SecretsApi({ fetch: send, audit() {} });
  await assert.rejects(api.read(URI, request, { ...server.env, ...settings }), { httpStatus: 403 });
  assert.deepEqual(ids, ["ab".repeat(16)]);
});
