// Tests that a call keeps its caller's async context and stack, and that its errors follow JavaScript's conventions.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import { SecretsApi } from "baokit/service";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";
import { appRole } from "./smoke.mjs";

const URI = "openbao+kv2://secret/app/api";
const URL = "http://127.0.0.1:1";

const connect = (options, server = new DevServer()) =>
  new Client({ url: URL, token: "root", allowedMounts: ["secret"], fetch: server.fetch, ...options });
const failure = (work) => Promise.resolve().then(work).then(() => assert.fail(`${work} did not fail`), (error) => error);

for (const reason of ["a login", "a token function", "a slot"]) {
  test(`calls that wait for ${reason} resume in their own async context`, async () => {
    const [server, storage, seen] = [new DevServer(), new AsyncLocalStorage(), {}];
    const fetch = (url, init) => {
      const [, name] = url.match(/data\/smoke\/(\w+)/) ?? [];
      if (name) seen[name] = storage.getStore();
      return server.fetch(url, init);
    };
    const options = {
      "a login": { token: undefined, ...(await appRole({ Client, url: URL, fetch })) },
      "a token function": { token: async () => "root" },
      "a slot": { maxConcurrent: 1 },
    };
    const client = connect({ ...options[reason], fetch });
    const names = ["a", "b", "c", "d", "e"];
    await Promise.all(names.map((name) => storage.run(name, () => client.write(`openbao+kv2://secret/smoke/${name}`, {}))));
    assert.deepEqual(seen, Object.fromEntries(names.map((name) => [name, name])));
  });
}

test("only a direct client's token function sees the caller's async context", async () => {
  const storage = new AsyncLocalStorage();
  const token = () => storage.getStore();
  await storage.run("root", () => connect({ token }).write(URI, {}));

  const client = Client.viaSecretsApi(URL, token, { fetch: () => assert.fail("a request was sent") });
  assert.equal((await storage.run("root", () => failure(() => client.read(URI)))).code, "LOCAL_IO");
});

test("a failed token function of a Secrets API client reports that it had no async context", async () => {
  const storage = new AsyncLocalStorage();
  const read = (token) => storage.run({ token: "root" }, () => failure(() => Client.viaSecretsApi(URL, token).read(URI)));
  const cases = [
    [() => storage.getStore().token, "TypeError"],
    [() => storage.getStore()?.token, "it returned no string"],
    [() => storage.getStore()?.token ?? "", "it returned an empty string"],
  ];
  for (const [token, reason] of cases) {
    const error = await read(token);
    assert.match(error.message, new RegExp(`^LOCAL_IO: .*: ${reason}; it ran outside the caller's async context: .*a client for each request`));
    assert.equal(error.cause?.name, reason === "TypeError" ? reason : undefined);
  }

  const thrown = new Error("a secret");
  const error = await read(() => Promise.reject(thrown));
  assert.equal(error.cause, thrown);
  assert.doesNotMatch(error.message, /a secret/);
  const signal = Object.assign(new Error(), { digest: "DYNAMIC_SERVER_USAGE" });
  assert.equal(await read(() => Promise.reject(signal)), signal);

  const direct = await failure(() => connect({ token: () => Promise.reject(thrown) }).read(URI));
  assert.doesNotMatch(direct.message, /async context/);
});

test("the stack of an error includes the caller", async () => {
  const client = connect();
  const api = new SecretsApi({ fetch: new DevServer().fetch, audit() {} });
  const calls = [
    () => client.read(URI), () => client.read(7), () => client.write(URI, { a: [[[[[[undefined]]]]]] }), () => client.kv2("secret").read("none"),
    () => client.sys().appRole("none").role("app"), () => client.send("GET", "secret/data/none"), () => client.rotateWith(URI),
    () => client.watch(`${URI}#key`).next(), () => client.list("openbao+kv2://other/"), () => connect({ timeout: -1 }),
    () => api.read(URI, new Request("http://localhost/"), { ...new DevServer().env, SECRETS_API_REQUIRE_AUTH: "false" }),
  ];
  for (const call of calls) {
    const loadConfiguration = () => call();
    const error = await failure(loadConfiguration);
    assert(error.stack.startsWith(`${error.name}: ${error.message}\n`), error.stack);
    assert.match(error.stack, /at loadConfiguration /);
  }
});

test("an abort reason is rethrown with its original stack", async () => {
  const client = connect();
  for (const reason of [new TypeError("enough"), await failure(() => client.read(URI))]) {
    const { stack } = reason;
    assert.equal(await failure(() => client.read(URI, { signal: AbortSignal.abort(reason) })), reason);
    assert.equal(reason.stack, stack);
  }
});

test("a token function's exception is the cause of each pending call's error", async () => {
  const thrown = new RangeError("the identity provider is down");
  const token = async () => Promise.reject(thrown);
  const client = connect({ token });
  const api = new SecretsApi({ token, fetch: new DevServer().fetch, audit() {} });
  const env = { OPENBAO_URL: URL, TENANT_ALLOWED_MOUNTS: "secret", SECRETS_API_REQUIRE_AUTH: "false" };
  const calls = [() => client.read(URI), () => client.kv2("secret").list(), () => api.read(URI, new Request("http://localhost/"), env)];
  for (const error of await Promise.all(calls.map(failure))) {
    assert.equal(error.code, "LOCAL_IO");
    assert.equal(error.cause, thrown);
  }
  assert(!("cause" in (await failure(() => client.read("openbao+kv2://other/a")))));
});

test("messages spell options in camelCase, and leave paths and keys unchanged", async (t) => {
  const client = connect();
  await client.write(URI, { role_id: "a" });
  const cases = [
    [() => connect({ maxConcurrent: 0 }), /^INVALID_SETTING: maxConcurrent: /],
    [() => connect({ secretId: "a" }), /roleId: secretId is set without it/],
    [() => connect({ url: "https://a", tlsServerName: "b" }), /: tlsServerName, /],
    [() => client.read("openbao+kv2://other/a"), /allowedMounts doesn't allow it/],
    [() => client.kv2("secret").writeMetadata("a", { customMetadata: { a: null } }), /a key of customMetadata/],
    [() => client.request("POST", "sys/mounts/secret", { type: "kv" }), /according to serverMessages\(\)$/],
    [() => client.read("openbao+kv2://secret/role_id"), /role_id/],
    [() => client.rotate(`${URI}#role_ids`, "b"), /role_id\b/],
  ];
  for (const [call, expected] of cases) assert.match((await failure(call)).message, expected);
  assert.match((await failure(() => connect({ allowedMounts: [] }).read(URI))).advice, /allowedMounts/);
  const warned = t.mock.method(console, "warn", () => {});
  connect({ url: "https://127.0.0.1:1", verifyTls: false, fetch: undefined });
  assert.match(warned.mock.calls[0].arguments[0], /TLS_NOT_VERIFIED: verifyTls is off/);
});

test("the global fetch gets Node's signal after jsdom replaces AbortController", async (t) => {
  const original = AbortController;
  t.after(() => Object.assign(globalThis, { AbortController: original }));
  globalThis.AbortController = class {
    signal = new EventTarget();
    abort() {}
  };
  const { mock } = t.mock.method(globalThis, "fetch", async () => Response.json({}));
  await connect({ fetch: undefined }).request("GET", "sys/mounts");
  assert.ok(mock.calls.at(-1).arguments[1].signal instanceof AbortSignal);
});
