// The package in Node, through its public API: what users do first, what they do wrong, what they may
// not see, and what may not be left behind.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { format, inspect } from "node:util";
import { BaokitError, Client, SecretPointer, SecretPrefix, SecretRef, SecretUri } from "baokit";
import { DevServer } from "baokit/testing";
import { missing } from "./missing.mjs";
import { devServer, freePort, LIVENESS_QUERY, realServer, silentServer } from "./servers.mjs";
import { appRole, smoke } from "./smoke.mjs";

const URI = "openbao+kv2://secret/app/api";
const CANARY = "canary-7f3a9c";

let dev;
before(async () => (dev = await devServer()));
after(() => dev.stop());

/** A client of a fresh model, and the model. */
function fresh(options = {}, server = new DevServer()) {
  const client = new Client({ url: "http://127.0.0.1:1", token: "root", allowedMounts: ["secret"], fetch: server.fetch, ...options });
  return { client, server };
}

function clone(object) {
  try {
    return structuredClone(object);
  } catch (error) {
    return error;
  }
}

/** The code of what the work fails with, which must be one of baokit's errors. */
async function code(work) {
  const error = await Promise.resolve().then(work).then(() => assert.fail("it did not fail"), (error) => error);
  assert(error instanceof BaokitError, `${error?.stack}`);
  return error.code;
}

// ---- what users do first

for (const [name, server] of [["dev", devServer], ["real", realServer]]) {
  test(`the smoke test on the ${name} server`, { skip: name === "real" && missing.openbao }, async (t) => {
    const { url, stop } = await server();
    t.after(stop);
    assert.equal(await smoke({ Client, url, credential: await appRole({ Client, url }), name: "node" }), "smoke: ok");
  });
}

test("the smoke test without a server", async () => {
  const { fetch } = new DevServer();
  const url = "http://127.0.0.1:1";
  const credential = await appRole({ Client, url, fetch });
  assert.equal(await smoke({ Client, url, fetch, credential, name: "model" }), "smoke: ok");
});

test("a URI object serves as its text, and versions may be numbers or bigints", async () => {
  const { client } = fresh();
  const kv2 = client.kv2("secret");
  await kv2.write("app/api", { n: 1.5 }, { cas: 0 });
  assert.equal(await code(() => kv2.write("app/api", {}, { cas: 0n })), "CAS_CONFLICT");
  assert.equal((await client.read(SecretUri.parse(`${URI}#n`))).expose(), 1.5);
  const nested = SecretUri.parse("openbao+kv2://team/kv/app", { mounts: ["team/kv"] });
  assert.deepEqual([nested.mount, nested.path], ["team/kv", "app"]);
});

test("the dev server has a clock and a log, and can be sealed", async () => {
  const { client, server } = fresh();
  const credential = await appRole({ Client, url: "http://127.0.0.1:1", fetch: server.fetch });
  const other = fresh({ token: undefined, ...credential }, server).client;
  await other.lookupSelf();
  server.clearRequests();
  server.advance(7200);
  assert.equal(await code(() => other.read("openbao+kv2://secret/smoke/none")), "SECRET_NOT_FOUND");
  assert.deepEqual(server.requests.map(({ target }) => target).slice(-2), ["/v1/auth/approle/login", "/v1/secret/data/smoke/none"]);
  server.seal();
  assert.equal(await code(() => fresh({ timeout: 0.2 }, server).client.read(URI)), "SERVER_SEALED");
  server.unseal();
  assert.equal(await code(() => client.read(URI)), "SECRET_NOT_FOUND");
});

// ---- what they may not see

test("nothing that holds a secret or a token shows it", async () => {
  const logged = [];
  const console_ = { ...console };
  for (const level of ["log", "warn", "error", "info", "debug"]) console[level] = (...words) => logged.push(format(...words));
  try {
    const server = new DevServer({ rootToken: CANARY });
    const { client } = fresh({ url: "http://openbao.example:1", token: CANARY }, server);
    await client.write(URI, { token: CANARY, list: [CANARY] });
    await client.request("POST", "secret/metadata/app/api", { custom_metadata: { owner: CANARY } });
    const secret = await client.read(URI);
    const text = await client.read(`${URI}#token`);
    const document = await client.request("GET", "secret/data/app/api");
    assert.deepEqual([secret.expose().token, text.exposeString(), secret.customMetadata.owner], [CANARY, CANARY, CANARY]);
    assert.equal(document.expose().data.data.token, CANARY);
    const versions = await client.versions(URI);
    assert.equal(versions.customMetadata.owner, CANARY);
    const role = fresh({ token: undefined, roleId: CANARY, secretId: CANARY }, server).client;
    const holders = { client, role, kv2: client.kv2("secret"), secret, text, document, versions, server };
    for (const [name, holder] of Object.entries(holders)) {
      const deep = { depth: null, showHidden: true };
      const own = { ...holder };
      const shown = [
        String(holder), `${holder}`, holder + "", JSON.stringify(holder), JSON.stringify({ holder }), JSON.stringify(own),
        format("%s %o %O %j %d", holder, holder, holder, holder, holder), inspect(holder), inspect([holder], deep),
        inspect(holder, { ...deep, customInspect: false }), inspect(own, deep), inspect(clone(holder), deep),
      ];
      console.log(holder);
      console.dir(holder);
      for (const line of shown) assert(!line.includes(CANARY), `${name}: ${line}`);
    }
    const faults = [
      () => client.read("openbao+kv2://secret/none#x"), () => client.read("openbao+kv2://other/a"), () => role.read(URI),
      () => client.write(URI, CANARY), () => client.rotate(`${URI}?version=1`, CANARY), () => new Client({ url: "http://a", token: `${CANARY}\n` }),
      () => client.write(URI, { secret }), () => client.write(URI, { [CANARY]: undefined }), () => client.read(CANARY),
      () => Client.fromEnv({ OPENBAO_URL: "http://a", OPENBAO_TOKEN: `${CANARY} ` }),
      () => fresh({ fetch: async (_, init) => { throw new Error(JSON.stringify(init.headers)); }, token: CANARY, timeout: 0.1 }).client.read(URI),
      () => fresh({ fetch: async () => new Response(CANARY, { status: 400 }), token: CANARY }).client.read(URI),
    ];
    for (const fault of faults) {
      const error = await Promise.resolve().then(fault).then(() => assert.fail(`${fault}`), (error) => error);
      for (const line of [String(error), inspect(error, { depth: null, showHidden: true }), JSON.stringify(error), error.stack]) {
        assert(!line.includes(CANARY), line);
      }
    }
    assert(logged.some((line) => line.includes("PLAIN_HTTP")));
    for (const line of logged) assert(!line.includes(CANARY), line);
  } finally {
    Object.assign(console, console_);
  }
});

test("a secret that was disposed of is gone, and a secret is not written by mistake", async () => {
  const { client } = fresh();
  await client.write(URI, { token: "value" });
  const secret = await client.read(URI);
  await assert.rejects(client.write(URI, { copy: secret }), TypeError);
  const dispose = Symbol.dispose ?? Symbol.for("Symbol.dispose");
  secret[dispose]();
  secret[dispose]();
  assert.throws(() => secret.expose(), TypeError);
  assert.throws(() => secret.version, TypeError);
  client[dispose]();
  assert.equal(await code(() => client.read(URI)), "CLIENT_CLOSED");
});

// ---- what they do wrong

test("wrong types are TypeErrors that name the argument", async () => {
  const { client } = fresh();
  const kv2 = client.kv2("secret");
  const calls = [
    () => client.read(), () => client.read(7), () => client.read(null), () => client.read(URI, 7), () => client.read(URI, { signal: {} }),
    () => client.read("openbao+kv2://secret/\ud800"), () => client.write(URI), () => client.write(URI, undefined), () => client.write(URI, { a: NaN }),
    () => client.write(URI, { a: () => 0 }), () => client.write(URI, { a: 1n }), () => client.write(URI, new Map()), () => client.write(URI, Symbol("a")),
    () => client.rotate(URI, { a: { b: [undefined] } }), () => client.delete({}), () => client.versions([]), () => client.kv2(), () => kv2.read(1),
    () => kv2.read("a", { version: "1" }), () => kv2.read("a", { version: 1.5 }), () => kv2.write("a", {}, { cas: -1 }), () => kv2.write("a", {}, { cas: 2n ** 64n }),
    () => kv2.delete("a", { versions: 1 }), () => kv2.delete("a", { versions: ["1"] }), () => client.request(), () => client.request("GET"), () => client.request("GET", "a", 1n),
    () => client.renewSelf({ increment: "1h" }), () => client.undelete(URI, 1), () => client.undelete(URI, ["1"]), () => client.setOwner(URI), () => client.copy(URI),
    () => client.copy(URI, URI, { overwrite: 1 }), () => client.patch(URI), () => client.read(URI, { minVersion: -1 }), () => new Client(7), () => new Client({ url: 7 }), () => new Client({ urls: "http://a" }), () => new Client({ urls: [7] }),
    () => new Client({ timeout: "30" }), () => new Client({ verifyTls: "no" }), () => new Client({ fetch: "fetch" }), () => new Client({ tokn: "a" }),
    () => client.read(URI, { timeout: "2" }), () => client.read(URI, { timeout: -1 }), () => kv2.list("a", { timeout: NaN }), () => client.search("openbao+kv2://secret/"),
    () => Client(), () => Client.fromEnv(7), () => Client.fromEnv({ OPENBAO_URL: {} }),
    () => Client.describeSettings(7), () => Client.describeSettings({}, 7), () => SecretUri.parse(7), () => SecretUri.parse(URI, { acceptLegacy: "yes" }),
    () => SecretUri.parse(URI, { mount: 7 }), () => SecretPointer.parse({}), () => new SecretUri(), () => new (client.kv2("a").constructor)(),
    () => new DevServer({ seed: -1 }), () => new DevServer({ rootToken: 7 }), () => Client.prototype.read.call({}, URI),
  ];
  for (const call of calls) await assert.rejects(Promise.resolve().then(call), TypeError, `${call}`);
  const cyclic = {};
  cyclic.self = cyclic;
  await assert.rejects(client.write(URI, cyclic), TypeError);
  const binding = { get: async () => "root" };
  const messages = [
    [() => client.read(undefined), "uri must be a string, not undefined"], [() => client.read([URI]), "uri must be a string, not an array"],
    [() => Client.fromEnv({ OPENBAO_TOKEN: binding }), "OPENBAO_TOKEN must be a string, not an object with get(): pass what get() returns"],
    [() => client.write(Promise.resolve(URI), {}), "uri must be a string, not a promise: await it first"],
    [() => client.read(URI, { timeout: "2" }), "timeout must be a number of seconds, 0 or more, not a string"],
    [() => client.read(URI, { timeout: -1 }), "timeout must be a number of seconds, 0 or more"],
  ];
  for (const [call, message] of messages) await assert.rejects(Promise.resolve().then(call), { message });
});

test("what JSON would change is refused by its place, and the value stays unsaid", async () => {
  const { client, server } = fresh();
  class Point {
    constructor() {
      this.x = CANARY;
    }
  }
  const wrong = [
    new RegExp(CANARY), new Map([[CANARY, CANARY]]), new Set([CANARY]), new Uint8Array(4), Buffer.from("canary"), new DataView(new ArrayBuffer(4)), new ArrayBuffer(4), Promise.resolve(CANARY),
    new Point(), new Error(CANARY), new WeakMap(), new Date(NaN), new String(CANARY), { [Symbol(CANARY)]: CANARY }, [, 1], new Proxy(new Point(), {}),
    Object.create({ inherited: CANARY }), { toJSON: () => undefined }, { toJSON: () => new Map() }, Infinity, 7n, Symbol(CANARY), () => CANARY,
  ];
  for (const item of wrong) {
    const error = await client.write(URI, { [CANARY]: [0, item] }).then(() => assert.fail(`${typeof item}`), (error) => error);
    assert(error instanceof TypeError, error);
    assert.equal(error.code, "INVALID_VALUE");
    assert.match(error.message, /^the value\[key 1\]\[1\]/);
    assert(!error.stack.includes(CANARY), error.stack);
  }
  assert.equal(server.requests.length, 0);
  const nullish = Object.assign(Object.create(null), { a: new Date(0), b: SecretUri.parse(URI), c: JSON.parse('{"__proto__": 1}'), d: { toJSON: () => [1] } });
  await client.write(URI, { nullish, twice: [nullish, nullish] });
  const plain = { a: "1970-01-01T00:00:00.000Z", b: URI, c: JSON.parse('{"__proto__": 1}'), d: [1] };
  assert.equal(JSON.stringify((await client.read(URI)).expose()), JSON.stringify({ nullish: plain, twice: [plain, plain] }));
  // However deep: it is core that refuses it.
  assert.equal(await code(() => client.write(URI, { a: Array.from({ length: 1e5 }).reduce((deep) => [deep], 1) })), "INVALID_VALUE");
});

test("a wrong type has the code that core would give", async () => {
  const { client } = fresh();
  const wrong = [
    ["INVALID_URI", () => client.read(7)], ["INVALID_URI", () => client.kv2("secret").read(7)], ["INVALID_URI", () => SecretUri.parse(7)],
    ["INVALID_URI", () => SecretPrefix.parse(7)], ["INVALID_URI", () => SecretRef.parse(7)], ["INVALID_URI", () => client.admitPrefix(7)],
    ["INVALID_SETTING", () => new Client({ tokn: "a" })], ["INVALID_SETTING", () => new Client({ timeout: "30" })], ["INVALID_SETTING", () => new Client(7)],
    ["INVALID_SETTING", () => Client.fromEnv({ OPENBAO_URL: {} })], ["INVALID_SETTING", () => new Client({ fetch: 7 })],
    ["INVALID_VALUE", () => client.write(URI)], ["INVALID_VALUE", () => client.renewSelf({ increment: "1h" })], ["INVALID_VALUE", () => client.read(URI, { signal: {} })],
  ];
  for (const [expected, call] of wrong) {
    const found = Promise.resolve().then(call);
    await assert.rejects(found, (error) => error instanceof TypeError && error.code === expected, `${call}`);
  }
});

test("prefixes and references are parsed, and the guard is asked", async () => {
  const { client, server } = fresh();
  const parts = ({ provider, mount, path, wildcard }) => [provider, mount, path, wildcard];
  assert.deepEqual(parts(SecretPrefix.parse("openbao+kv2://secret")), ["openbao+kv2", "secret", "", false]);
  assert.deepEqual(parts(SecretPrefix.parse("openbao+kv2://secret/a%20b/c")), ["openbao+kv2", "secret", "a b/c", false]);
  const star = SecretPrefix.parse(" openbao+kv2://secret//app/* ", { acceptLegacy: true, wildcard: true });
  assert.deepEqual([...parts(star), `${star}`, JSON.stringify(star), inspect(star)],
    ["openbao+kv2", "secret", "app", true, "openbao+kv2://secret/app/*", '"openbao+kv2://secret/app/*"', "SecretPrefix(openbao+kv2://secret/app/*)"]);
  assert.deepEqual(parts(SecretPrefix.parse("yaml://secret/*", { wildcard: true })), ["yaml", "secret", "", true]);
  const uri = SecretUri.parse("openbao+kv2://secret/a%20b/c%3Fd#k%23%C3%A9?version=7");
  assert.deepEqual([uri.mount, uri.path, uri.fragment, uri.version], ["secret", "a b/c?d", "k#é", 7]);
  const bare = SecretUri.parse(URI);
  assert.deepEqual([bare.fragment, bare.version], [undefined, undefined]);
  assert.equal(await code(() => SecretPrefix.parse("openbao+kv2://secret/*")), "INVALID_WILDCARD");
  assert.equal(await code(() => SecretPrefix.parse("openbao+kv2://secret", { mount: "secret" })), "DOUBLE_MOUNT_SOURCE");
  assert(SecretRef.parse(URI) instanceof SecretUri);
  const pointer = SecretRef.parse("FILE:main:a");
  assert.deepEqual([pointer instanceof SecretPointer, `${pointer}`], [true, "file:main:a"]);
  assert.throws(() => new SecretPrefix(), TypeError);
  assert.equal(`${client.admitPrefix("openbao+kv2://secret/app")}`, "openbao+kv2://secret/app/");
  assert.equal(await code(() => client.admitPrefix("openbao+kv2://other/app")), "TENANT_MOUNT_MISMATCH");
  assert.equal(server.requests.length, 0);
});

test("a dev server that was disposed of is gone", async () => {
  const { client, server } = fresh();
  for (const seconds of [Infinity, NaN, -1]) assert.throws(() => server.advance(seconds), RangeError);
  assert.throws(() => server.advance("1"), TypeError);
  const dispose = Symbol.dispose ?? Symbol.for("Symbol.dispose");
  server[dispose]();
  server[dispose]();
  const calls = [
    () => server.fetch("http://127.0.0.1"), () => server.requests, () => server.clearRequests(), () => server.advance(1),
    () => server.seal(), () => server.unseal(), () => server.revoke("a"), () => server.rootToken,
  ];
  for (const call of calls) {
    await assert.rejects(Promise.resolve().then(call), { name: "TypeError", code: "INVALID_VALUE" }, `${call}`);
  }
  client.close();
});

test("only what a handshake says counts as unsent", async () => {
  const found = async (error, call) => {
    let requests = 0;
    const fetch = async () => {
      requests += 1;
      throw new TypeError("fetch failed", { cause: Object.assign(new Error("tls"), { code: error }) });
    };
    return [await code(() => call(fresh({ fetch, timeout: 1 }).client)), requests];
  };
  const post = (client) => client.request("POST", "sys/tools/hash", {});
  for (const error of ["CERT_HAS_EXPIRED", "ERR_TLS_CERT_ALTNAME_INVALID", "DEPTH_ZERO_SELF_SIGNED_CERT", "ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED"]) {
    assert.equal((await found(error, post))[0], "TLS_FAILED", error);
  }
  const midway = ["ERR_SSL_DECRYPTION_FAILED_OR_BAD_RECORD_MAC", "ERR_SSL_BAD_RECORD_TYPE", "ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_UNEXPECTED_EOF_WHILE_READING",
    "ERR_SSL_SSLV3_ALERT_BAD_RECORD_MAC", "ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR", "ERR_TLS_INVALID_STATE"];
  for (const error of midway) assert.deepEqual(await found(error, post), ["INDETERMINATE", 1], error);
  assert.equal((await found("ERR_SSL_WRONG_VERSION_NUMBER", (client) => client.read(URI)))[0], "CONNECTION_LOST");
});

test("wrong settings and values have baokit's codes", async () => {
  const { client } = fresh();
  const url = "http://127.0.0.1:1";
  const wrong = [
    ["MISSING_SETTING", () => new Client()], ["MISSING_SETTING", () => new Client({ url })], ["MISSING_SETTING", () => Client.fromEnv({})],
    ["MISSING_SETTING", () => Client.describeSettings({})], ["UNSUPPORTED_ENGINE", () => new Client({ provider: "openbao+kv1" })],
    ["INVALID_SETTING", () => new Client({ url: "127.0.0.1", token: "a" })], ["INVALID_SETTING", () => new Client({ url, roleId: "a" })],
    ["INVALID_SETTING", () => new Client({ url, urls: [url], token: "a" })],
    ["INVALID_SETTING", () => new Client({ url: "https://a", token: "a", verifyTls: false, fetch })],
    ["INVALID_SETTING", () => new Client({ url: "https://a", token: "a", caPem: "-----BEGIN CERTIFICATE-----", fetch })],
    ["INVALID_SETTING", () => new Client({ url: "https://a", token: "a", clientCertificatePem: "-----BEGIN A", clientKeyPem: "-----BEGIN B" })],
    ["INVALID_SETTING", () => Client.fromEnv({ OPENBAO_URL: "https://a", OPENBAO_TOKEN: "a", OPENBAO_CACERT: "/ca.pem" })],
    ["INVALID_SETTING", () => Client.fromEnv({ OPENBAO_URL: url, OPENBAO_TOKEN: "a", VAULT_TIMEOUT: "soon" })],
    ...[0, -1, NaN, Infinity, 1e300].map((timeout) => ["INVALID_SETTING", () => new Client({ url, token: "a", timeout })]),
    ...[0, -1, NaN, 1.5, 1e300].map((size) => ["INVALID_SETTING", () => new Client({ url, token: "a", maxConcurrent: size })]),
    ...[-1, NaN, 1e300].map((seconds) => ["INVALID_SETTING", () => new Client({ url, token: "a", renewalThreshold: seconds })]),
    ...[0, 1e9].map((size) => ["INVALID_SETTING", () => new Client({ url, token: "a", poolSize: size })]),
    ["INVALID_VALUE", () => client.write(URI, "scalar")], ["INVALID_VALUE", () => client.write(`${URI}#a`, "\ud800")],
    ["INVALID_VALUE", () => client.write(`${URI}#a`, Array.from({ length: 300 }).reduce((deep) => [deep], 1))],
    ["INVALID_URI", () => client.read("secret/app")], ["ILLEGAL_SEGMENT", () => client.kv2("secret").read("a/../b")],
    ["NOT_SUPPORTED", () => client.request("BREW", "sys/health")], ["INVALID_POINTER", () => SecretPointer.parse("file:../a")],
    ["AMBIGUOUS_MOUNT", () => SecretUri.parse(URI, { mount: "other" })],
  ];
  for (const [expected, call] of wrong) assert.equal(await code(call), expected, `${call}`);
  // Variables of a Worker may be numbers and booleans.
  const settings = Client.fromEnv({ OPENBAO_URL: url, OPENBAO_TOKEN: "a", VAULT_TIMEOUT: 7, VAULT_VERIFY_SSL: true }).settings;
  assert.deepEqual([settings.timeout, settings.verify_tls, settings.credential], [7, true, "token"]);
  assert.deepEqual(Client.describeSettings({ OPENBAO_URL: url, OPENBAO_ROLE_ID: "a", OPENBAO_SECRET_ID: "b" }).credential, "app_role");
});

test("an error tells who has to act", async () => {
  const { client } = fresh();
  const error = await client.read(`${URI}`).catch((error) => error);
  const { name, code, family, httpStatus, retryable, node, tries } = error;
  assert.deepEqual({ name, code, family, httpStatus, retryable, node, tries },
    { name: "BaokitError", code: "SECRET_NOT_FOUND", family: "caller", httpStatus: 404, retryable: false, node: "http://127.0.0.1:1", tries: 1 });
  assert(error instanceof Error && error.advice && error.subject && error.message.startsWith("SECRET_NOT_FOUND: "));
});

test("a fetch that misbehaves is an error, not a crash", async () => {
  const odd = [
    async () => undefined, async () => null, async () => 7, async () => ({}), async () => { throw undefined; }, async () => { throw "text"; },
    async () => { throw { get code() { throw new Error("odd"); } }; },
    () => { throw new Error("at once"); }, () => 7, async () => ({ status: 200, headers: new Headers(), body: { getReader: () => ({ read: async () => 7 }) } }),
    async () => Response.error(), async () => new Response("{", { headers: { "content-type": "application/json" } }), () => new Promise(() => {}),
    async () => new Response(null, { status: 204 }), async () => ({ status: "x", headers: [], body: null }),
  ];
  for (const fetch of odd) {
    const found = await code(() => fresh({ fetch, timeout: 0.2 }).client.read(URI));
    assert(["CONNECTION_LOST", "MALFORMED_ANSWER", "DEADLINE_EXCEEDED"].includes(found), `${fetch}: ${found}`);
  }
  const redirect = async () => Object.defineProperty(new Response(), "type", { value: "opaqueredirect" });
  assert.equal(await code(() => fresh({ fetch: redirect, timeout: 0.2 }).client.read(URI)), "REDIRECT_REFUSED");
  let seen;
  const look = async (url, init) => ((seen = { url, ...init }), new Response("{}", { status: 404, headers: { "content-type": "application/json" } }));
  await code(() => fresh({ fetch: look, timeout: 0.2 }).client.read(URI));
  const { redirect: mode, credentials, cache, referrerPolicy } = seen;
  assert.deepEqual({ mode, credentials, cache, referrerPolicy }, { mode: "manual", credentials: "omit", cache: "no-store", referrerPolicy: "no-referrer" });
});

test("requests use the fetch option, a mocked global fetch and the global dispatcher", async (t) => {
  const seen = [];
  const server = createHttpServer(({ url, headers }, response) => {
    if (url !== LIVENESS_QUERY) seen.push(headers["user-agent"]);
    response.writeHead(404, { "content-type": "application/json" }).end('{"errors":[]}');
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => (server.closeAllConnections(), server.close()));
  const url = `http://127.0.0.1:${server.address().port}`;
  // With `leader`, a client's first "not found" is followed by a status request.
  const consistency = "session";
  const { client } = fresh({ fetch: undefined, url, consistency });
  const read = async (reader) => assert.equal(await code(() => reader.read(URI)), "SECRET_NOT_FOUND");
  await read(client);
  assert.deepEqual(seen, ["baokit"]);

  const missing = async () => Response.json({ errors: [] }, { status: 404 });
  const own = t.mock.fn(missing);
  await read(fresh({ fetch: own, url, consistency }).client);
  const mocked = t.mock.method(globalThis, "fetch", missing);
  await read(client);
  assert.deepEqual([own.mock.callCount(), mocked.mock.callCount(), seen.length], [1, 1, 1]);
  mocked.mock.restore();

  // Where undici's setGlobalDispatcher puts one.
  const dispatch = t.mock.method(globalThis[Symbol.for("undici.globalDispatcher.2")], "dispatch");
  await read(client);
  const dispatched = dispatch.mock.calls.filter((call) => call.arguments[0].path !== LIVENESS_QUERY);
  assert.deepEqual([dispatched.length, seen.length], [1, 2]);
});

test("a GET, LIST or HEAD request with a body succeeds", async () => {
  const { client } = fresh({ fetch: undefined, url: dev.url });
  await client.write(URI, { token: "v" });
  await client.request("GET", "sys/mounts", {});
  await client.request("LIST", "secret/metadata", {});
  await client.send("HEAD", "sys/health", { body: {}, checked: false });
});

test("a request to a port that fetch blocks counts as unsent", async () => {
  const { client } = fresh({ fetch: undefined, url: "http://127.0.0.1:1", timeout: 1 });
  await assert.rejects(client.request("POST", "sys/tools/hash", {}), { code: "SERVER_UNREACHABLE", message: /fetch blocks this port/ });
});

// ---- what may not be left behind

test("an abort ends the call and its request", async (t) => {
  const silent = await silentServer();
  t.after(silent.stop);
  const { client } = fresh({ fetch: undefined, url: silent.url });
  const controller = new AbortController();
  const call = client.read(URI, { signal: controller.signal });
  const timer = setInterval(() => silent.requests() && controller.abort(new Error("enough")), 10);
  await assert.rejects(call, { message: "enough" });
  clearInterval(timer);
  await silent.closed;
  assert.equal(silent.open(), 0);
  await assert.rejects(client.read(URI, { signal: controller.signal }), { message: "enough" });
  const second = new AbortController();
  const writing = client.write(URI, {}, { signal: second.signal });
  const again = setInterval(() => silent.requests() === 2 && second.abort(new Error("enough again")), 10);
  await assert.rejects(writing, { message: "enough again" });
  clearInterval(again);
  // Nothing is left that would hold a place or a log-in.
  for (const end = Date.now() + 20_000; silent.open() && Date.now() < end; ) await new Promise((resolve) => setTimeout(resolve, 10));
  assert.equal(silent.open(), 0);
  assert.equal(silent.requests(), 2);
});

test("no method sends anything under a signal that is aborted already", async () => {
  let requests = 0;
  const { client } = fresh({ fetch: async () => ((requests += 1), new Response("{}")) });
  const words = {
    Client: { read: [URI], write: [URI, {}], rotate: [URI, {}], delete: [URI], versions: [URI], request: ["GET", "sys/health", undefined], lookupSelf: [], renewSelf: [],
      list: ["openbao+kv2://secret/"], send: ["GET", "sys/health"], revokeSelf: [], patch: [URI, {}], undelete: [URI, [1]], destroy: [URI, [1]], metadata: [URI], logOut: [],
      rotationStatus: ["openbao+kv2://secret/"],
      setOwner: [URI, "a"], rotateWith: [URI, undefined], search: ["openbao+kv2://secret/", "a"], copy: [URI, `${URI}2`], move: [URI, `${URI}2`],
      readMany: [[URI]], keep: [URI], lease: [URI], renewLease: [URI, "a"], revokeLease: [URI, "a"], issue: [URI, "a"],
      rotateApplied: [URI, undefined, { apply() {}, test() {}, undo() {} }] },
    Kv2: { read: ["a"], write: ["a", {}], delete: ["a"], versions: ["a"], list: ["a"], patch: ["a", {}], undelete: ["a", [1]], destroy: ["a", [1]],
      destroySecret: ["a"],
      metadata: ["a"], subkeys: ["a"], scan: ["a"], config: [], writeConfig: [{}], writeMetadata: ["a", {}], patchMetadata: ["a", {}], listDetailed: ["a"] },
  };
  // What sends nothing, whatever becomes of it.
  const silent = ["constructor", "sys", "kv2", "admitPrefix", "close", "toJSON", "toString", "settings", "rotation", "watch", "transit", "observe", "stats"];
  for (const [name, object] of Object.entries({ Client: client, Kv2: client.kv2("secret") })) {
    const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(object)).filter((method) => !silent.includes(method));
    assert.deepEqual(methods.sort(), Object.keys(words[name]).sort());
    for (const method of methods) {
      const reason = new Error(`${name} ${method}`);
      const call = object[method](...words[name][method], { signal: AbortSignal.abort(reason) });
      await assert.rejects(call, (error) => error === reason, `${name}.${method}`);
    }
  }
  assert.equal(requests, 0);
});

test("a call settles even where its task can't be dropped", async () => {
  // No public call gets there without a panic, so this is the loop itself.
  const { run } = await import("./node_modules/baokit/host.js");
  const broken = (poll) => ({ poll, free: () => { throw new Error("in use"); } });
  assert.equal(await run(broken(() => 7)), 7);
  await assert.rejects(run(broken(() => { throw new Error("a panic"); })), { message: "a panic" });
  await assert.rejects(run(broken((_, pending) => pending), AbortSignal.abort(new Error("enough"))), { message: "enough" });
});

test("a fetch that aborts its own caller does no harm", async () => {
  const controller = new AbortController();
  const { client } = fresh({ fetch: () => (controller.abort(new Error("inside")), new Promise(() => {})) });
  await assert.rejects(client.read(URI, { signal: controller.signal }), { message: "inside" });
  assert.equal(await code(() => fresh().client.read(URI)), "SECRET_NOT_FOUND");
});

test("the deadline ends the request as well", async (t) => {
  const silent = await silentServer();
  t.after(silent.stop);
  const { client } = fresh({ fetch: undefined, url: silent.url, timeout: 2 });
  assert.equal(await code(() => client.read(URI)), "DEADLINE_EXCEEDED");
  await silent.closed;
  assert.equal(silent.open(), 0);
});

test("a call under way sends nothing more once its client is closed", async () => {
  let answer;
  const { client } = fresh({ fetch: () => new Promise((resolve) => (answer = resolve)) });
  const call = code(() => client.read(URI));
  await new Promise((resolve) => setTimeout(resolve, 10));
  client.close();
  answer(new Response("{}", { status: 503 }));
  assert.equal(await call, "CLIENT_CLOSED");
});

test("ten thousand calls leave memory flat", async (t) => {
  const { client } = fresh({ fetch: undefined, url: dev.url });
  await client.write(URI, { token: "v".repeat(1000) });
  const settle = async () => {
    for (let round = 0; round < 5; round += 1) {
      globalThis.gc();
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    const { heapUsed, arrayBuffers, external, rss } = process.memoryUsage();
    return { heapUsed, arrayBuffers, external, rss };
  };
  const calls = async (count) => {
    for (let left = count; left > 0; left -= 20) {
      await Promise.all(Array.from({ length: 20 }, (_, at) => (at % 10 ? client.read(`${URI}#token`) : client.read("openbao+kv2://secret/none").catch(() => {}))));
    }
  };
  const grownBy = async (count) => {
    const before = await settle();
    await calls(count);
    const after = await settle();
    return Object.fromEntries(Object.keys(before).map((key) => [key, after[key] - before[key]]));
  };
  // The module's memory grows until each size of allocation has found its place. A leak grows in every round.
  const isFlat = ({ heapUsed, external }) => Math.max(heapUsed, external) < 1 << 20;
  let grown;
  for (let round = 0; round < 5 && !(round && isFlat(grown)); round += 1) {
    grown = await grownBy(10_000);
    t.diagnostic(`memory after 10,000 calls, in KiB: ${Object.entries(grown).map(([key, bytes]) => `${key} ${Math.round(bytes / 1024)}`).join(", ")}`);
  }
  assert(isFlat(grown), `it grew in each of five rounds; in the last by ${JSON.stringify(grown)}`);
});

// ---- what JavaScript adds to calls that the vectors test

test("an empty list of versions deletes nothing", async () => {
  const { client } = fresh();
  await client.write(URI, { a: 1 });
  const kv2 = client.kv2("secret");
  assert.equal(await code(() => kv2.delete("app/api", { versions: [] })), "INVALID_VERSION");
  assert.equal((await client.read(URI)).version, 1);
  await kv2.delete("app/api");
  assert.equal(await code(() => client.read(URI)), "SECRET_DELETED");
});

test("a secret by its URI, from its first version to its last", async () => {
  const { client } = fresh();
  await client.write(URI, { token: "one", old: "x" });
  const patched = await client.patch(URI, { token: "two", old: null });
  assert.deepEqual([patched.oldVersion, patched.newVersion], [1, 2]);
  assert.deepEqual((await client.read(URI, { minVersion: 2 })).expose(), { token: "two" });
  await client.delete(URI);
  await client.undelete(URI, [2n]);
  await client.setOwner(URI, "payments");
  const { currentVersion, customMetadata, maxVersions, casRequired, deleteVersionAfter, ...others } = await client.metadata(URI);
  assert.deepEqual([currentVersion, customMetadata, maxVersions, casRequired, deleteVersionAfter], [2, { owner: "payments" }, 0, false, 0]);
  assert(!inspect(others, { depth: null, showHidden: true }).includes("payments"));
  assert.deepEqual(await client.search("openbao+kv2://secret/", "PAY"), { uris: [URI], isComplete: true });
  const [spare, last] = ["openbao+kv2://secret/spare", SecretUri.parse("openbao+kv2://secret/last")];
  assert.deepEqual(await client.copy(URI, spare), { sourceVersion: 2, oldVersion: 0, newVersion: 1 });
  assert.equal(await code(() => client.copy(URI, spare)), "CAS_CONFLICT");
  assert.deepEqual(await client.copy(`${URI}?version=1`, spare, { overwrite: true }), { sourceVersion: 1, oldVersion: 1, newVersion: 2 });
  assert.deepEqual(await client.move(URI, last), { sourceVersion: 2, oldVersion: 0, newVersion: 1 });
  assert.equal(await code(() => client.read(URI)), "SECRET_DELETED");
  assert.equal((await client.copy(spare, `${spare}2`, { allVersions: true })).newVersion, 2);
  assert.deepEqual((await client.read(`${spare}2?version=1`)).expose(), { token: "two" });
  await client.destroy(last, [1]);
  assert.equal(await code(() => client.read(last)), "SECRET_DESTROYED");
  assert.equal(await code(() => client.undelete(URI, [])), "INVALID_VERSION");
});

test("a watch tells of each change until it is left or aborted", async () => {
  const { client } = fresh();
  await client.write(URI, { a: 1 });
  const told = [];
  const next = [() => client.write(URI, { a: 2 }), () => client.delete(URI)];
  for await (const change of client.watch(URI, { every: 1 })) {
    told.push(change);
    if (!next.length) break;
    await next.shift()();
  }
  assert.deepEqual(told, [{ version: 1, isDeleted: false }, { version: 2, isDeleted: false }, { version: 2, isDeleted: true }]);
  const controller = new AbortController();
  const watch = client.watch(URI, { signal: controller.signal });
  assert.equal((await watch.next()).value.version, 2);
  const waiting = watch.next();
  controller.abort(new Error("enough"));
  await assert.rejects(waiting, { message: "enough" });
  assert.deepEqual(await watch.next(), { done: true, value: undefined });
  for (const wrong of [client.watch(7), client.watch(URI, { every: "1" })]) await assert.rejects(wrong.next(), TypeError);
  assert.equal(await code(() => client.watch(`${URI}#a`).next()), "FRAGMENT_NOT_ALLOWED");
});

test("a call may last as long as it says, and no longer", async () => {
  const { client } = fresh({ fetch: () => new Promise(() => {}) });
  for (const timeout of [0, 0.05]) assert.equal(await code(() => client.read(URI, { timeout })), "DEADLINE_EXCEEDED");
  const server = new DevServer();
  const slowly = (...words) => new Promise((resolve) => setTimeout(() => resolve(server.fetch(...words)), 200));
  const { client: hasty } = fresh({ timeout: 0.05, fetch: slowly });
  assert.equal(await code(() => hasty.read(URI)), "DEADLINE_EXCEEDED");
  assert.equal((await hasty.write(URI, {}, { timeout: Infinity })).newVersion, 1);
});

test("a recorded rotation makes one version, however often it is resumed", async () => {
  const { client } = fresh();
  await client.write(URI, { token: "one" });
  const options = { length: 40, alphabet: "0123456789abcdef", mustExist: true };
  const rotation = client.rotation(options);
  const done = await client.rotateWith(`${URI}#token`, rotation);
  assert.deepEqual(done, { ...rotation, oldVersion: 1, newVersion: 2, isRecorded: true, created: null });
  assert.match((await client.read(`${URI}#token`)).exposeString(), /^[0-9a-f]{40}$/);
  assert.deepEqual(await client.rotateWith(`${URI}#token`, client.rotation({ ...options, ...rotation })), done);
  assert.equal((await client.rotateWith(URI, client.rotation({ value: { user: "ada" }, mustExist: false }))).newVersion, 3);
  assert.deepEqual((await client.read(URI)).expose(), { user: "ada" });
  assert.equal((await client.rotateWith(`${URI}#token`, client.rotation({ mustExist: false }))).created, "key");
  assert.equal(await code(() => client.rotateWith(URI, client.rotation({ operationId: "unknown" }))), "INVALID_VALUE");
  assert.equal(await code(() => client.rotateWith(`${URI}#token`, client.rotation({ operationId: "unknown" }))), "ROTATION_UNKNOWN");
  assert.equal(await code(() => client.rotation({ alphabet: "a" })), "INVALID_VALUE");
  for (const wrong of [{ length: "40" }, { alphabet: 7 }, { operationId: 7 }, { value: "a", length: 40 }, { value: () => 0 }]) assert.throws(() => client.rotation(wrong), TypeError);
  await assert.rejects(client.rotateWith(URI, { operationId: "a" }), TypeError);
});

test("a function returns the token, once for all calls, and again when a server doesn't know it", async () => {
  const { client: root, server } = fresh();
  const tokens = [];
  for (let count = 0; count < 2; count += 1) tokens.push((await root.request("POST", "auth/token/create", {})).expose().auth.client_token);
  let called = 0;
  const { client } = fresh({ token: async () => tokens[called++] }, server);
  assert.equal(client.settings.credential, "token_from");
  await Promise.all([client.write(URI, { a: 1 }), client.lookupSelf()]);
  assert.equal(called, 1);
  server.revoke(tokens[0]);
  assert.equal((await client.read(URI)).version, 1);
  assert.equal(called, 2);
  await client.close();
  const failing = [
    ["RangeError", () => { throw new RangeError(CANARY); }], ["EACCES", async () => { throw Object.assign(new Error(CANARY), { code: "EACCES" }); }],
    ["no string", () => 7], ["no string", () => undefined], ["no reason", () => { throw CANARY; }], ["no reason", () => { throw { code: `${CANARY} ` }; }],
    ["no reason", () => { throw { get code() { throw new Error(CANARY); } }; }],
  ];
  for (const [reason, token] of failing) {
    const error = await fresh({ token }).client.read(URI).catch((error) => error);
    assert.equal(error.code, "LOCAL_IO");
    assert(error.message.includes(reason) && !error.message.includes(CANARY), error.message);
  }
});

test("a function that hangs ends with its call, and the next call calls it again", async () => {
  let called = 0;
  const token = () => ((called += 1) % 2 ? new Promise(() => {}) : "root");
  const { client } = fresh({ token });
  assert.equal(await code(() => client.write(URI, {}, { timeout: 0.05 })), "DEADLINE_EXCEEDED");
  assert.equal((await client.write(URI, {})).newVersion, 1);
  const { client: other } = fresh({ token });
  const controller = new AbortController();
  const call = other.write(URI, {}, { signal: controller.signal });
  controller.abort(new Error("enough"));
  await assert.rejects(call, { message: "enough" });
  called = 1;
  assert.equal((await other.write(URI, {})).newVersion, 1);
});

test("settings of a mount are an object, whose fields may be undefined", async () => {
  const { client, server } = fresh();
  const kv2 = client.kv2("secret");
  for (const wrong of [undefined, null, 5, "x", []]) {
    for (const call of [() => kv2.writeConfig(wrong), () => kv2.writeMetadata("a", wrong), () => kv2.patchMetadata("a", wrong)]) await assert.rejects(call, TypeError);
  }
  assert.equal(server.requests.length, 0);
  await kv2.writeConfig({ maxVersions: 7, casRequired: undefined });
  assert.equal((await kv2.config()).maxVersions, 7);
});

test("lists are awaited as a whole, or gone over", async () => {
  const { client } = fresh();
  for (const name of ["a", "b/c"]) await client.write(`openbao+kv2://secret/app/${name}`, {});
  const [kv2, folder] = [client.kv2("secret"), "openbao+kv2://secret/app/"];
  const all = async (list) => {
    const items = [];
    for await (const item of list) items.push(item.name ?? item);
    return items;
  };
  assert.deepEqual(await client.list(folder), { names: ["a", "b/"], isComplete: true });
  assert.deepEqual(await client.search(folder, "C"), { uris: [`${folder}b/c`], isComplete: true });
  const lists = [client.list(folder), client.search(folder, ""), kv2.list("app"), kv2.listDetailed("app"), kv2.scan("app")];
  assert.deepEqual(await Promise.all(lists.map(all)), [["a", "b/"], [`${folder}a`, `${folder}b/c`], ["a", "b/"], ["a", "b/"], ["a", "b/c"]]);
  await assert.rejects(all(client.list("openbao+kv2://other/")), { code: "TENANT_MOUNT_MISMATCH" });
});

test("a secret by mount and path, from its first version to its end", async () => {
  const { client } = fresh();
  const kv2 = client.kv2("secret");
  await kv2.write("app/api", { a: { b: 1 } });
  assert.equal((await kv2.patch("app/api", { c: 2 }, { cas: 1 })).newVersion, 2);
  assert.deepEqual((await kv2.subkeys("app/api")).expose(), { a: { b: null }, c: null });
  assert.deepEqual((await kv2.subkeys("app/api", { version: 1, depth: 1 })).expose(), { a: null });
  assert.deepEqual(await kv2.scan(), { names: ["app/api"], isComplete: true });
  await kv2.delete("app/api", { versions: [1] });
  await kv2.undelete("app/api", [1]);
  await kv2.destroy("app/api", [1]);
  assert.deepEqual((await kv2.metadata("app/api")).versions.map(({ destroyed }) => destroyed), [true, false]);
  await kv2.writeConfig({ ...(await kv2.config()), maxVersions: 7 });
  assert.deepEqual(await kv2.config(), { maxVersions: 7, casRequired: false, metadataCasRequired: false, deleteVersionAfter: 0 });
  await kv2.writeMetadata("app/api", { maxVersions: 20, deleteVersionAfter: 3600, customMetadata: { owner: "a", team: "b" } });
  await kv2.patchMetadata("app/api", { casRequired: true, customMetadata: { team: null } });
  const { entries } = await kv2.listDetailed("app");
  const { maxVersions, deleteVersionAfter, casRequired, customMetadata } = entries[0].metadata;
  assert.deepEqual([entries[0].name, maxVersions, deleteVersionAfter, casRequired, customMetadata], ["api", 20, 3600, true, { owner: "a" }]);
  for (const wrong of [{ maxVersion: 1 }, { maxVersions: "1" }, { customMetadata: { a: 1 } }]) {
    assert.equal(await code(() => kv2.patchMetadata("app/api", wrong)), "INVALID_VALUE");
  }
  await kv2.destroySecret("app/api");
  assert.equal(await code(() => kv2.metadata("app/api")), "SECRET_NOT_FOUND");
});

test("what a server said or sent shows only to who asks", async () => {
  const { client } = fresh();
  const bytes = new TextEncoder().encode(`{"data":{"token":"${CANARY}"}}`);
  await client.send("POST", "secret/data/app", { body: bytes, headers: { "Content-Type": "application/json" } });
  const answer = await client.send("GET", "secret/data/app");
  assert.equal(answer.headers.get("Content-Type"), "application/json");
  assert(new TextDecoder().decode(answer.exposeBytes()).includes(CANARY));
  const error = await client.request("POST", "auth/approle/role/app", { token_ttl: "2h", token_max_ttl: "1h" }).catch((error) => error);
  for (const text of [CANARY, ...error.serverMessages()]) {
    for (const it of [answer, error]) assert(!`${it} ${inspect(it, { depth: null, showHidden: true })} ${JSON.stringify(it)}`.includes(text));
  }
});

test("numbers come back as they were written", async () => {
  const { client } = fresh();
  const numbers = [0.1 + 0.2, -0.5, 5e-324, Number.MAX_VALUE, 1e21, 2 ** 53, 0];
  await client.write("openbao+kv2://secret/numbers", { numbers });
  assert.deepEqual((await client.read("openbao+kv2://secret/numbers#numbers")).expose(), numbers);
  // The module reads them for this, and writes them again.
  await client.write("openbao+kv2://secret/numbers#other", 1.5);
  assert.deepEqual((await client.read("openbao+kv2://secret/numbers")).expose(), { numbers, other: 1.5 });
});

test("a client revokes at its end the token that it obtained, and none that it was given", async () => {
  const { client: root, server } = fresh();
  const given = (await root.request("POST", "auth/token/create", {})).expose().auth.client_token;
  const role = { token: undefined, ...(await appRole({ Client, url: "http://127.0.0.1:1", fetch: server.fetch })) };
  const revoked = () => server.requests.filter(({ target }) => target === "/v1/auth/token/revoke-self").length;
  for (const end of ["close", Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]) {
    for (const options of [{ ...role, revokeOnClose: true }, role, { token: given, revokeOnClose: true }]) {
      const { client } = fresh(options, server);
      await client.lookupSelf();
      await client[end]();
    }
  }
  assert.equal(revoked(), 2);
  await fresh({ token: given }, server).client.lookupSelf();
});

test("a private CA and a client certificate work in Node, by files, folders and text", { skip: missing.openssl }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "baokit-tls-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const [certificate, key] = ["cert.pem", "key.pem"].map((name) => join(folder, name));
  execFileSync("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=bao.test", "-addext", "subjectAltName=DNS:bao.test,IP:127.0.0.1",
    "-keyout", key, "-out", certificate], { stdio: "ignore" });
  const [clientCertificatePem, clientKeyPem] = [certificate, key].map((file) => readFileSync(file, "utf8"));
  const model = new DevServer();
  const server = createTlsServer({ cert: clientCertificatePem, key: clientKeyPem, ca: clientCertificatePem, requestCert: true, rejectUnauthorized: false }, async (request, response) => {
    const body = Buffer.concat(await request.toArray());
    const { method, url, headers } = request;
    const answer = await model.fetch(`http://dev${url}`, { method, headers, body: body.length ? body : undefined });
    response.writeHead(answer.status, { ...Object.fromEntries(answer.headers), authorized: String(request.socket.authorized) });
    response.end(Buffer.from(await answer.arrayBuffer()));
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => (server.closeAllConnections(), server.close()));
  const url = `https://127.0.0.1:${server.address().port}`;
  const env = { OPENBAO_URL: url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret" };
  const client = Client.fromEnv({ ...env, OPENBAO_CACERT: certificate });
  assert.equal((await client.write(URI, { token: "value" })).newVersion, 1);
  // As Kubernetes mounts a ConfigMap.
  mkdirSync(join(folder, "..data"));
  assert.equal((await new Client({ url, token: "root", allowedMounts: ["secret"], caPath: folder }).read(URI)).version, 1);
  assert.equal(await code(() => Client.fromEnv(env).read(URI)), "TLS_FAILED");
  assert.equal(await code(() => Client.fromEnv({ ...env, OPENBAO_CACERT: certificate, OPENBAO_TLS_SERVER_NAME: "other.test" }).read(URI)), "TLS_FAILED");
  const options = { url, token: "root", allowedMounts: ["secret"], tlsServerName: "bao.test", clientCertificatePem, clientKeyPem };
  const both = new Client({ ...options, caPem: clientCertificatePem });
  assert.equal((await both.send("GET", "secret/data/app/api")).headers.get("authorized"), "true");
  const files = { OPENBAO_CACERT: certificate, OPENBAO_CLIENT_CERT: certificate, OPENBAO_CLIENT_KEY: key };
  for (const setting of Object.keys(files)) {
    const message = new RegExp(`^INVALID_SETTING: ${setting}: .*ENOENT`);
    assert.throws(() => Client.fromEnv({ ...env, ...files, [setting]: "/none.pem" }), { message });
  }
  assert.equal(await code(() => Client.fromEnv({ ...env, OPENBAO_CACERT: certificate }, { fetch })), "INVALID_SETTING");
});

test("what fetch can't do is refused by name, and TLS settings mean nothing without TLS", async () => {
  const refused = async (options) => {
    const error = await Promise.resolve().then(() => new Client({ token: "a", ...options })).catch((error) => error);
    return [error.code, error.subject?.split(",")[0]];
  };
  assert.deepEqual(await refused({ url: "unix:///run/bao.sock" }), ["INVALID_SETTING", "url"]);
  assert.deepEqual(await refused({ url: "http://a", proxy: "http://b" }), ["INVALID_SETTING", "proxy"]);
  assert.deepEqual(await refused({ url: "https://a", tlsServerName: "b", fetch }), ["INVALID_SETTING", "tls_server_name"]);
  // What is about all programs of the machine is the runtime's own matter.
  const machine = { SSL_CERT_FILE: "/etc/ssl/cert.pem", REQUESTS_CA_BUNDLE: "/etc/ssl/cert.pem" };
  for (const url of ["http://127.0.0.1:1", "https://127.0.0.1:1"]) Client.fromEnv({ OPENBAO_URL: url, OPENBAO_TOKEN: "a", ...machine }).close();
});

test("a timeout in milliseconds is warned of", async (t) => {
  const warned = t.mock.method(console, "warn", () => {});
  const { client } = fresh({ timeout: 30_000 });
  await client.write(URI, {}, { timeout: 5000 });
  await client.read(URI, { timeout: 5 });
  const texts = warned.mock.calls.map(({ arguments: [text] }) => text);
  assert.deepEqual(texts.map((text) => text.match(/LONG_TIMEOUT: timeout is (\d+) seconds/)?.[1]), ["30000", "5000"]);
});

test("a thousand reads log in once when their token has expired", async () => {
  const { client: root, server } = fresh();
  await root.write("openbao+kv2://secret/smoke/shared", {});
  const { client } = fresh({ token: undefined, ...(await appRole({ Client, url: "http://127.0.0.1:1", fetch: server.fetch })), maxConcurrent: 1000 }, server);
  const read = () => client.read("openbao+kv2://secret/smoke/shared");
  await read();
  server.advance(7200);
  server.clearRequests();
  await Promise.all(Array.from({ length: 1000 }, read));
  assert.equal(server.requests.filter(({ target }) => target === "/v1/auth/approle/login").length, 1);
});

/** A browser's fetch in a page of this origin: it asks the server first, and hides what the page may not see. */
function browser(server, allowed) {
  // OpenBao's own list of headers (internal/vault/cors.go), and its methods (internal/http/cors.go).
  const headers = ["content-type", "authorization", "x-vault-token", "x-vault-mfa", "x-vault-no-request-forwarding", "x-vault-wrap-format",
    "x-vault-wrap-ttl", "x-requested-with", "x-vault-aws-iam-server-id", "x-vault-policy-override"];
  const methods = ["DELETE", "GET", "POST", "PUT"];
  return async (url, init) => {
    if (init.mode === "no-cors") return Response.error();
    const isAllowed = allowed === location.origin && methods.includes(init.method) && init.headers.every(([name]) => headers.includes(name));
    if (!isAllowed) throw new TypeError("Failed to fetch");
    const answer = await server.fetch(url, init);
    return new Response(answer.body, { status: answer.status, headers: { "content-type": answer.headers.get("content-type") ?? "" } });
  };
}

test("a page sends what OpenBao allows by default, and is told if its origin is not allowed", async (t) => {
  globalThis.location = { origin: "https://app.example" };
  t.after(() => delete globalThis.location);
  const server = new DevServer();
  const credential = await appRole({ Client, url: "http://127.0.0.1:1", fetch: server.fetch });
  const page = (origin, options) => fresh({ token: undefined, ...credential, fetch: browser(server, origin), ...options }, server).client;
  const [client, uri] = [page("https://app.example"), "openbao+kv2://secret/smoke/page"];
  await client.write(uri, { a: 1, b: 2 });
  await client.patch(uri, { b: null });
  assert.deepEqual((await client.read(uri)).expose(), { a: 1 });
  await page("https://app.example", { roleId: undefined, secretId: undefined, token: "root" }).setOwner(uri, "ada");
  assert.equal((await client.read(uri)).customMetadata.owner, "ada");
  server.clearRequests();
  await page("https://app.example", { namespace: "team" }).read(uri).catch(() => {});
  assert.equal(server.requests[0].target, "/v1/team/auth/approle/login");
  const error = await page("https://other.example").read(uri).catch((error) => error);
  assert.deepEqual([error.code, error.tries], ["CORS_REFUSED", 1]);
  // The server's own pages may send all.
  const own = [];
  const fetch = async (url, init) => (own.push(...init.headers.map(([name]) => name)), server.fetch(url, init));
  await fresh({ url: "https://app.example", fetch }, server).client.lookupSelf();
  assert(own.includes("x-vault-request"));
});

test("a server that refuses connections is waited for, and the wrong protocol is named", async (t) => {
  const plain = createServer((socket) => socket.on("error", () => {}).end("no HTTP\r\n\r\n"));
  plain.listen(0, "127.0.0.1");
  await once(plain, "listening");
  t.after(() => plain.close());
  const { port } = plain.address();
  const found = async (url, timeout) => {
    const error = await fresh({ url, timeout, fetch: undefined }).client.read(URI).catch((error) => error);
    return `${error.code} ${error.message}`;
  };
  // It may be starting: only the deadline ends the tries.
  assert.match(await found(`http://127.0.0.1:${await freePort()}`, 1), /^SERVER_UNREACHABLE .*ECONNREFUSED/);
  assert.match(await found(`https://127.0.0.1:${port}`, 2), /use http:\/\//);
  assert.match(await found(`http://127.0.0.1:${port}`, 2), /use https:\/\//);
});

test("the command dev-server ends with the command that it starts, also with one that doesn't exist", () => {
  const run = (...words) => spawnSync(process.execPath, ["node_modules/baokit/bin/baokit.js", "dev-server", ...words], { encoding: "utf8", timeout: 30_000, killSignal: "SIGKILL" });
  const missing = run("no-such-program");
  assert.deepEqual([missing.status, missing.stderr], [1, "baokit: spawn no-such-program ENOENT\n"]);
  // OpenBao answers a GET that has a body.
  const program = `require("node:http").request(process.env.OPENBAO_URL + "/v1/sys/health", { method: "GET", headers: { "Content-Length": 2 } },
    (answer) => process.exit(answer.statusCode === 200 ? 7 : 1)).end("{}")`;
  assert.equal(run(process.execPath, "-e", program).status, 7);
});

test("the commands dev-server and quickstart ignore the variables of a real server", () => {
  const names = ["OPENBAO_URL", "OPENBAO_NAMESPACE", "BAO_ADDR", "VAULT_ADDR", "HASHICORP_URL", "BAOKIT_SECRETS_API"];
  const env = Object.fromEntries(names.map((name) => [name, "http://127.0.0.1:1/canary"]));
  const run = (...words) => spawnSync(process.execPath, ["node_modules/baokit/bin/baokit.js", ...words], { env, encoding: "utf8", timeout: 30_000 });
  const inherited = run("dev-server", process.execPath, "-p", "JSON.stringify(process.env)").stdout;
  assert.ok(inherited.includes("OPENBAO_URL") && !inherited.includes("canary"), inherited);
  assert.match(run("quickstart").stdout, /in-memory server.*still holds first-value/s);
});

test("an address with a path", async () => {
  const asked = [];
  const fetch = async (url) => {
    asked.push(url);
    return new Response("{}", { headers: { "Content-Type": "application/json" } });
  };
  await fresh({ url: "https://apps.example/openbao", fetch }).client.request("GET", "sys/mounts");
  assert.deepEqual(asked, ["https://apps.example/openbao/v1/sys/mounts"]);
});
