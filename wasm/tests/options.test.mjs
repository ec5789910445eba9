// Tests that no option of any call is silently ignored.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Client, SecretPrefix, SecretUri } from "baokit";
import { DevServer } from "baokit/testing";

const URI = "openbao+kv2://secret/app/api";

function start() {
  const server = new DevServer();
  return { server, client: Client.fromEnv(server.env, { fetch: server.fetch }) };
}

test("a client that doesn't read the variables says how to create one that does", async () => {
  const server = new DevServer();
  const options = { allowedMounts: ["secret"], fetch: server.fetch };
  assert.throws(() => new Client(options), { code: "MISSING_SETTING", message: /doesn't read variables.*from the environment/ });
  assert.throws(() => Client.fromEnv(options), { code: "MISSING_SETTING", message: /fromEnv\(process\.env, \{ allowedMounts \}\)$/ });
  await Client.fromEnv(server.env, options).write(URI, { token: "v" });
});

test("a misplaced or misspelled option throws with a suggestion and sends nothing", async () => {
  const { client, server } = start();
  const [kv2, sys] = [client.kv2("secret"), client.sys()];
  const cases = [
    [() => client.delete(URI, { versions: [1] }), "append ?version=N to the URI"],
    [() => client.read(URI, { version: 1 }), "append ?version=N to the URI"],
    [() => client.write(URI, {}, { CAS: 0 }), "did you mean cas?"],
    [() => client.write(URI, {}, { must_exist: true }), "has no option must_exist: it takes cas, timeout, signal"],
    [() => client.rotate(URI, {}, { mustExists: true }), "did you mean mustExist?"],
    [() => client.rotateWith(URI, undefined, { length: 40 }), "has no option length: it takes timeout, signal"],
    [() => client.rotation({ lenght: 40 }), "did you mean length?"],
    [() => client.rotation({ size: 64 }), "has no option size: it takes value, length"],
    [() => client.transit("openbao+transit://transit/a", { additionalData: new Uint8Array(1) }), "it takes context, associatedData"],
    [() => client.close({ timout: 1 }), "did you mean timeout?"],
    [() => client.rotation({ timeout: 1 }), "has no option timeout: it takes value, length"],
    [() => client.read(URI, { timeoutMs: 1 }), "did you mean timeout?"],
    [() => client.read(URI, { namespace: "team" }), "has no option namespace: it takes minVersion, strong"],
    [() => client.read(URI, new AbortController().signal), "pass { signal }"],
    [() => client.watch(URI, { timeout: 1 }).next(), "AbortSignal.timeout"],
    [() => client.send("GET", "sys/health", { header: {} }), "did you mean headers?"],
    [() => kv2.delete("app/api", { version: 1 }), "did you mean versions?"],
    [() => kv2.write("app/api", {}, { CAS: 0 }), "did you mean cas?"],
    [() => sys.enableMount("kv", "kv", { version: 2 }), "sys.enableMount() has no option version"],
    [() => sys.raft().join("https://leader", { non_voter: true }), "did you mean nonVoter?"],
    [() => SecretUri.parse(URI, { wildcard: true }), "has no option wildcard: it takes acceptLegacy"],
    [() => SecretPrefix.parse(URI, { wildCard: true }), "did you mean wildcard?"],
    [() => new DevServer({ root_token: "a" }), "did you mean rootToken?"],
    [() => new Client({ role_id: "a" }), "did you mean roleId?"],
  ];
  for (const [call, advice] of cases) {
    const isExpected = (error) => error instanceof TypeError && error.message.includes(advice);
    await assert.rejects(Promise.resolve().then(call), isExpected, `${call}`);
  }
  assert.deepEqual(server.requests, []);
});

test("each generated method accepts exactly the options that its type declares", async () => {
  const { client } = start();
  const sys = client.sys();
  const objects = { Client: client, Kv2: client.kv2("secret"), Sys: sys, Raft: sys.raft(), AppRole: sys.appRole("approle") };
  const certificate = ["altNames", "ipSans", "uriSans", "ttl"];
  const named = { MountOptions: ["description", "options"], JoinOptions: ["caPem", "nonVoter", "retry"], CertificateOptions: certificate };
  const types = readFileSync("node_modules/baokit/wasm/baokit.d.ts", "utf8");
  const methods = Object.entries(objects).flatMap(([owner, object]) => {
    const [body] = types.match(new RegExp(`^export class ${owner} \\{$.*?^\\}`, "ms"));
    return [...body.matchAll(/^ +(\w+)\((.*)options\?: (.*)\): /gm)].map(([, name, before, type]) => ({
      label: `${owner}.${name}`,
      // Pass invalid arguments, so that nothing is sent. The options are checked before the arguments.
      call: (options) => object[name](...(before.match(/\w\??: /g) ?? []).map(() => 7), { signal: AbortSignal.abort(), ...options }),
      declared: ["timeout", ...(named[type.split(" ")[0]] ?? type.match(/\w+(?=\?:)/g) ?? [])],
    }));
  });
  assert(methods.length > 90, `only ${methods.length} methods were found`);
  const all = new Set([...methods.flatMap(({ declared }) => declared), "dryRun"]);
  for (const { label, call, declared } of methods) {
    for (const option of all) {
      const { message } = await call({ [option]: 1 }).catch((error) => error);
      assert.equal(message.includes("has no option"), !declared.includes(option), `${label}, ${option}: ${message}`);
    }
  }
});

test("an unknown option throws instead of destroying or overwriting", async () => {
  const { client, server } = start();
  await client.write(URI, { a: 1 });
  server.clearRequests();
  const refusal = (message) => ({ name: "TypeError", code: "INVALID_VALUE", message });
  await assert.rejects(client.destroy(URI, [1], { dryRun: true }), refusal("client.destroy() has no option dryRun: it takes timeout, signal"));
  const overwrite = client.write(URI, { a: 2 }, { ifNotExists: true });
  await assert.rejects(overwrite, refusal("client.write() has no option ifNotExists: it takes cas, timeout, signal"));
  assert.deepEqual(server.requests, []);
});

test("an unknown option that is null or undefined counts as absent", async () => {
  const { client } = start();
  const shared = { timeout: 30, cas: undefined, version: null };
  await client.write(URI, { a: 1 }, shared);
  assert.equal((await client.read(URI, shared)).version, 1);
});

test("destroySecret rejects a key instead of erasing the whole secret", async () => {
  const { client } = start();
  await client.write(URI, { a: 1, b: 2 });
  await assert.rejects(client.kv2("secret").destroySecret("app/api", { key: "a" }), { name: "TypeError", message: /no option key/ });
  assert.deepEqual((await client.read(URI)).expose(), { a: 1, b: 2 });
});
