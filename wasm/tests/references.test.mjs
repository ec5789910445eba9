// Tests `resolveReferences`: the cases shared with Python, on a real server, and dotenv.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { after, test } from "node:test";
import { inspect, promisify } from "node:util";
import { BaokitError, Client, resolveReferences } from "baokit";
import { realServer } from "./servers.mjs";

const { mounts, setup, cases } = JSON.parse(readFileSync("references.json", "utf8"));
const TOKEN = "openbao+kv2://secret/app#token";
const { url, stop } = await realServer();
after(stop);
const connect = (options) => new Client({ url, token: "root", allowedMounts: mounts, ...options });
for (const [method, path, body] of setup) await connect().request(method, path, body ?? undefined);

for (const count of [31, 300]) {
  test(`references to ${count} secrets are resolved`, { timeout: 120_000 }, async () => {
    const client = connect();
    const names = Array.from({ length: count }, (_, index) => `many-${index}`);
    await Promise.all(names.map((name) => client.write(`openbao+kv2://secret/${name}`, { name })));
    const settings = Object.fromEntries(names.map((name) => [name, `openbao+kv2://secret/${name}#name`]));
    await resolveReferences(settings, { client });
    assert.deepEqual(Object.values(settings), names);
  });
}

test("errors have isNotFound and serverStatus, also through a reference", async () => {
  for (const [client, uri, expected] of [
    [connect(), "openbao+kv2://secret/absent#token", { isNotFound: true, serverStatus: 404 }],
    [connect(), `${TOKEN}-absent`, { isNotFound: true, serverStatus: undefined }],
    [connect({ token: "wrong" }), TOKEN, { isNotFound: false, serverStatus: 403 }],
  ]) {
    await assert.rejects(client.read(uri), expected);
    await assert.rejects(resolveReferences({ uri }, { client }), expected);
    await assert.rejects(client.read(uri), (error) => !("status" in error || "statusCode" in error));
  }
  const mixed = { a: "openbao+kv2://secret/absent#token", b: "openbao+kv2://forbidden/app#token" };
  await assert.rejects(resolveReferences(mixed, { client: connect() }), { isNotFound: false });
});

for (const shared of cases) {
  test(shared.name, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const fetch = t.mock.fn(globalThis.fetch);
    const options = { client: connect({ fetch, namespace: shared.namespace }), literal: shared.literal };
    const keys = Object.keys(shared.settings);
    const settings = Object.assign(shared.environment ? process.env : {}, structuredClone(shared.settings));
    t.after(() => keys.map((key) => delete settings[key]));
    if (shared.code) {
      await assert.rejects(resolveReferences(settings, options), (error) => {
        assert.ok(error instanceof BaokitError, error);
        assert.equal(error.code, shared.code);
        assert.deepEqual([...error.message.matchAll(/^can't resolve (.+?): /gm)].flatMap(([, it]) => it.split(", ")).sort(), shared.failing);
        for (const text of shared.says ?? []) assert.ok(error.message.includes(text), error.message);
        return !inspect(error).includes("canary");
      });
    } else {
      assert.equal(await resolveReferences(settings, options), settings);
    }
    assert.deepEqual(Object.fromEntries(Object.entries(settings).filter(([key]) => keys.includes(key))), shared.resolved ?? shared.settings);
    assert.deepEqual(warn.mock.calls.map((it) => it.arguments[0].split(" ")[1]).sort(), (shared.warnings ?? []).toSorted());
    assert.ok(warn.mock.calls.every((it) => !it.arguments[0].includes("canary")));
    const requests = fetch.mock.calls.filter((it) => !/auth\/token|sys\/(health|leader)/.test(it.arguments[0]));
    if ("requests" in shared) assert.equal(requests.length, shared.requests);
  });
}

for (const { name, uri, optional, value, code, says } of JSON.parse(readFileSync("resolvers.json", "utf8")).cases) {
  test(`all resolvers: ${name}`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const result = resolveReferences({ key: optional ? `optional:${uri}` : uri }, { client: connect() });
    if (code) await assert.rejects(result, (error) => error.code === code && error.message.includes(says ?? ""));
    else assert.deepEqual(await result, value === undefined ? {} : { key: value });
    assert.equal(warn.mock.callCount(), 0);
  });
}

const DERIVED = [
  `Bearer ${TOKEN}`,
  Buffer.from(`Bearer ${TOKEN}`),
  new TextEncoder().encode(`Bearer ${TOKEN}`).buffer,
  new Set([TOKEN, `${TOKEN}2`]),
  new Map([["login", { password: TOKEN }]]),
  Object.assign(new URL("amqp://user@mq/"), { password: TOKEN }),
  new URLSearchParams({ key: TOKEN }),
  new Headers({ authorization: `Bearer ${TOKEN}` }),
];
for (const value of DERIVED) {
  test(`a derived ${value.constructor.name} warns without its value`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    assert.equal((await resolveReferences({ a: { b: value }, c: value }, { literal: ["c"] })).a.b, value);
    assert.equal(warn.mock.callCount(), 1);
    assert.match(warn.mock.calls[0].arguments[0], /^baokit: a\.b [^/]+ derive it afterwards[^/]+$/);
  });
}

test("a reference that was converted to bytes is refused", async () => {
  for (const value of [Buffer.from(TOKEN), new TextEncoder().encode(TOKEN).buffer]) {
    await assert.rejects(resolveReferences({ a: { b: value } }), { code: "INVALID_URI", message: /a\.b.*converted to bytes/ });
    assert.equal((await resolveReferences({ c: value }, { literal: ["c"] })).c, value);
  }
});

test("cycles end, and other values don't warn", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const settings = { set: new Set(), a: TOKEN, b: ["openbao+kv1://old/app#token"], c: "%ff\ud800", d: Buffer.of(255), e: undefined };
  settings.self = settings;
  settings.set.add(settings.set).add(settings.b);
  await resolveReferences(settings, { client: connect() });
  assert.deepEqual([settings.a, settings.b, warn.mock.callCount()], ["canary", ["canary-1"], 0]);
});

test("dotenv supplies the references and the client's settings", async () => {
  const path = `${mkdtempSync("dotenv-")}/.env`;
  const lines = [`OPENBAO_URL=${url}`, "OPENBAO_TOKEN=root", "TENANT_ALLOWED_MOUNTS=secret", `API_TOKEN="${TOKEN}"`, `DSN='optional:${TOKEN}-typo'`];
  writeFileSync(path, lines.join("\n"));
  const dotenv = createRequire(`${process.env.BAOKIT_TOOLS}/`).resolve("dotenv");
  const program = `
    require(${JSON.stringify(dotenv)}).config({ path: ${JSON.stringify(path)}, quiet: true });
    require("baokit").resolveReferences(process.env).then(() => console.log(process.env.API_TOKEN, "DSN" in process.env));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["-e", program], { env: {}, timeout: 60_000 });
  assert.equal(stdout, "canary false\n");
});

test("a client's settings are needed only for references", async (t) => {
  process.env.OPENBAO_URL = "not a URL";
  t.after(() => delete process.env.OPENBAO_URL);
  assert.deepEqual(await resolveReferences({ a: "text" }), { a: "text" });
  await assert.rejects(resolveReferences({ a: TOKEN, b: `optional:${TOKEN}` }), { message: /^can't resolve a, b: \w+_SETTING/ });
});

test("a read-only key changes nothing", async () => {
  const settings = { a: Object.freeze({ b: TOKEN }), c: TOKEN };
  await assert.rejects(resolveReferences(settings, { client: connect() }), { name: "TypeError", message: /a\.b: the key is read-only/ });
  assert.equal(settings.c, TOKEN);
});

test("wrong arguments are rejected", async () => {
  const deep = { a: JSON.parse("[".repeat(70) + "]".repeat(70)) };
  const calls = [[], [new Map()], [Promise.resolve({})], [deep], [{}, connect()], [{}, { client: {} }], [{}, { literal: "a" }], [{}, { timeout: 1 }]];
  for (const values of calls) await assert.rejects(resolveReferences(...values), TypeError);
});

test("a temporary client revokes its login, and only warns if it can't", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const send = async (...request) => (await connect().request(...request)).expose()?.data;
  await send("POST", "sys/auth/approle", { type: "approle" });
  await send("PUT", "sys/policies/acl/job", { policy: 'path "secret/*" { capabilities = ["read"] }' });
  await send("POST", "auth/approle/role/job", { role_id: "job", token_policies: "job" });
  const { secret_id } = await send("POST", "auth/approle/role/job/secret-id", {});
  const env = { OPENBAO_URL: url, OPENBAO_ROLE_ID: "job", OPENBAO_SECRET_ID: secret_id, TENANT_ALLOWED_MOUNTS: "secret" };
  Object.assign(process.env, env);
  t.after(() => Object.keys(env).map((name) => delete process.env[name]));
  for (const remaining of [0, 1]) {
    await send("POST", "auth/approle/role/job", { token_no_default_policy: remaining > 0 });
    assert.deepEqual(await resolveReferences({ a: TOKEN }), { a: "canary" });
    const { keys } = await send("LIST", "auth/token/accessors");
    assert.deepEqual([keys.length - 1, warn.mock.callCount()], [remaining, remaining]);
  }
});
