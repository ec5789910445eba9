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
    [() => client.delete(URI, { versions: [1] }), "append ?version=N to the URI, or use kv2(mount).delete(path, { versions })"],
    [() => client.read(URI, { version: 1 }), "append ?version=N to the URI, or use kv2(mount).read(path, { version })"],
    [() => client.write(URI, {}, { CAS: 0 }), "did you mean cas?"],
    [() => client.write(URI, {}, { must_exist: true }), "use client.rotate(uri, value, { mustExist })"],
    [() => client.rotate(URI, {}, { mustExists: true }), "did you mean mustExist?"],
    [() => client.rotateWith(URI, undefined, { length: 40 }), "use client.rotation({ length })"],
    [() => client.rotation({ lenght: 40 }), "did you mean length?"],
    [() => client.rotation({ size: 64 }), "has no option size: it takes value, length"],
    [() => client.transit("openbao+transit://transit/a", { additionalData: new Uint8Array(1) }), "it takes context, associatedData"],
    [() => client.close({ timout: 1 }), "did you mean timeout?"],
    [() => client.rotation({ timeout: 1 }), "sends no request"],
    [() => client.read(URI, { timeoutMs: 1 }), "did you mean timeout?"],
    [() => client.read(URI, { namespace: "team" }), "use client.send(method, path, { namespace })"],
    [() => client.read(URI, new AbortController().signal), "pass { signal }"],
    [() => client.watch(URI, { timeout: 1 }).next(), "AbortSignal.timeout"],
    [() => client.send("GET", "sys/health", { header: {} }), "did you mean headers?"],
    [() => kv2.delete("app/api", { version: 1 }), "did you mean versions?"],
    [() => kv2.write("app/api", {}, { CAS: 0 }), "did you mean cas?"],
    [() => sys.enableMount("kv", "kv", { version: 2 }), "sys.enableMount() has no option version"],
    [() => sys.raft().join("https://leader", { non_voter: true }), "did you mean nonVoter?"],
    [() => SecretUri.parse(URI, { wildcard: true }), "use SecretPrefix.parse(text, { wildcard })"],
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

test("each generated method accepts exactly the options that its type declares", async (t) => {
  const warned = t.mock.method(console, "warn", () => {});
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
  // Unrelated calls only warn about a certificate's options.
  const all = methods.flatMap(({ declared }) => declared).filter((option) => !certificate.includes(option));
  for (const { label, call, declared } of methods) {
    for (const option of new Set([...all, ...declared])) {
      const { message } = await call({ [option]: 1 }).catch((error) => error);
      assert.equal(message.includes("has no option"), !declared.includes(option), `${label}, ${option}: ${message}`);
    }
  }
  assert.equal(warned.mock.callCount(), 0);
});

test("an unknown option warns once, unless it is null or undefined", async (t) => {
  const warned = t.mock.method(console, "warn", () => {});
  const { client } = start();
  const shared = { timeout: 30, session: "value-1", count: 1, cas: undefined, version: null };
  await client.write(URI, { a: 1 }, shared);
  assert.equal((await client.read(URI, shared)).version, 1);
  assert.deepEqual(warned.mock.calls.map(({ arguments: [text] }) => text), [
    "baokit: UNKNOWN_OPTION: client.write() ignores the option session; it takes cas, timeout, signal",
    "baokit: UNKNOWN_OPTION: client.write() ignores the option count; it takes cas, timeout, signal",
  ]);
});
