// Tests that the module's memory stays flat in a runtime that never runs finalizers, such as Workers with an old
// compatibility date.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import { test } from "node:test";
import { promisify } from "node:util";

const URI = "openbao+kv2://secret/app/api";

/** The wasm objects that have not been freed. The glue code registers each one. */
const live = new Set();
globalThis.FinalizationRegistry = class {
  register(object) {
    // Track only wasm objects: Node's fetch registers its own objects too.
    if ("__wbg_ptr" in object) live.add(object);
  }

  unregister(object) {
    live.delete(object);
  }
};
const { Client } = await import("baokit");
const { SecretsApi } = await import("baokit/service");
const { DevServer } = await import("baokit/testing");
// The module is already instantiated, so `initSync` only returns its exports.
const { memory } = createRequire(import.meta.url)("./node_modules/baokit/cjs/wasm/baokit.js").initSync();

const server = new DevServer();
const client = Client.fromEnv(server.env, { fetch: server.fetch, cacheTtl: 3600 });

test("secrets that are not disposed of don't grow the module's memory", async () => {
  await client.write(URI, { token: "x".repeat(20_000) });
  await client.read(URI);
  const before = memory.buffer.byteLength;
  for (let count = 0; count < 500; count += 1) assert.equal((await client.read(`${URI}#token`)).exposeString().length, 20_000);
  assert(memory.buffer.byteLength - before < 2 ** 20, `it grew by ${memory.buffer.byteLength - before} bytes`);
});

test("handles that are never closed share one wasm object, and transit keys hold none", async () => {
  const engines = Client.fromEnv(server.env, { fetch: server.fetch, allowedMounts: ["secret", "openbao+transit:transit"] });
  await engines.write(URI, {});
  const before = live.size;
  const handles = [];
  for (let count = 0; count < 100; count += 1) handles.push(await engines.keep(URI));
  await assert.rejects(engines.transit("openbao+transit://transit/key").encrypt(new Uint8Array()));
  assert.equal(live.size - before, 2, "the shared handle and its background task");
  await Promise.all(handles.map((kept) => kept.close()));
  await new Promise(setImmediate);
  assert.equal(live.size, before);
});

test("client and Secrets API methods free their wasm objects", async () => {
  const api = new SecretsApi({ fetch: server.fetch, audit() {} });
  const env = { ...server.env, ENVIRONMENT: "dev", SECRETS_API_REQUIRE_AUTH: "false" };
  await api.fetch(new Request("http://localhost/api/secrets/audit"), env);
  await client.sys().enableAuth("approle", "approle");
  const before = new Set(live);
  assert(before.size > 0, "the glue code no longer registers its objects");

  await client.kv2("secret").write("app/api", { token: "one" });
  await client.read(URI);
  await client.request("GET", "sys/mounts");
  await client.send("GET", "sys/mounts");
  await client.rotateWith(`${URI}#token`, client.rotation({ value: "two" }));
  await client.rotateWith(`${URI}#token`);
  await assert.rejects(client.kv2("secret").read(7));
  const roles = client.sys().at(server.env.OPENBAO_URL).appRole("approle");
  await roles.putRole("app", {});
  await roles.secretId("app");
  for await (const _ of client.watch(URI)) break;
  await api.read(URI, new Request("http://localhost/"), env);
  await (await api.fetch(new Request("http://localhost/api/secrets/events"), env)).body.cancel();

  assert.deepEqual([...live].filter((object) => !before.has(object)).map((object) => object.constructor.name), []);
});

test("a rotation keeps the value that it was prepared with", async () => {
  await client.write(URI, { user: "old" });
  const value = { user: "ada" };
  const rotation = client.rotation({ value });
  value.user = "grace";
  await client.rotateWith(URI, rotation);
  assert.deepEqual((await client.read(URI)).expose(), { user: "ada" });
});

test("a secret returns its exact value, and dispose zeroes its bytes", async (t) => {
  const value = { text: '\ufeff"ü\0', number: 1 };
  await client.write(URI, value);
  const [whole, text, number] = await Promise.all(["", "#text", "#number"].map((key) => client.read(URI + key)));
  assert.deepEqual([whole.expose(), text.expose(), text.exposeString(), number.expose()], [value, value.text, value.text, 1]);
  assert.throws(() => number.exposeString(), { name: "BaokitError", code: "WRONG_TYPE" });
  const decode = t.mock.method(TextDecoder.prototype, "decode");
  text.expose();
  const [bytes] = decode.mock.calls[0].arguments;
  text[Symbol.dispose]();
  assert.deepEqual([...bytes], Array(7).fill(0));
});

test("a binary response exposes its bytes, and expose() throws WRONG_TYPE", async () => {
  const binary = new Client({ url: "http://127.0.0.1:1", token: "root", fetch: async () => new Response(new Uint8Array([255, 0])) });
  const response = await binary.send("GET", "pki/ca");
  response.exposeBytes().fill(1);
  assert.deepEqual([...response.exposeBytes()], [255, 0]);
  assert.throws(() => response.expose(), { code: "WRONG_TYPE" });
});

test("running out of wasm memory rejects with an out-of-memory error", async () => {
  const script = `
    const client = new (require("baokit").Client)({ url: "http://127.0.0.1:1", token: "root", allowedMounts: ["secret"] });
    client.write("${URI}", { token: "x".repeat(2 ** 24) }).catch((error) => console.log(error.name, error.message));`;
  // 128 pages are 8 MiB.
  const { stdout } = await promisify(execFile)(process.execPath, ["--wasm-max-mem-pages=128", "-e", script], { timeout: 120_000 });
  assert.match(stdout, /^BaokitError INTERNAL: .*out of memory/);
});
