// Tests the operator API, the AppRole, userpass and JWT logins, and the cache. Most tests use a real server.

import assert from "node:assert/strict";
import { generateKeyPairSync, sign } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { inspect } from "node:util";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";
import { realServer } from "./servers.mjs";

const URI = "openbao+kv2://secret/app#token";

/** @type {{ url: string, stop(): Promise<void> }} */
let server;
/** @type {Client} */
let client;
/** @type {import("baokit/sys").Sys} */
let sys;

before(async () => {
  server = await realServer();
  client = new Client({ url: server.url, token: "root", allowedMounts: ["secret"] });
  sys = client.sys();
  await client.write(URI, "value");
  await sys.putPolicy("app", 'path "secret/data/app" { capabilities = ["read"] }');
});
after(() => server.stop());

/** Reads the secret with these login options. @param {object} options */
async function readBy(options) {
  const user = new Client({ url: server.url, allowedMounts: ["secret"], revokeOnClose: true, ...options });
  const value = (await user.read(URI)).exposeString();
  await user.close();
  return [user.settings.credential, value];
}

test("health, seal status and leader report a node's state", async () => {
  const health = await sys.at(server.url).health({ timeout: 5 });
  assert.deepEqual([health.initialized, health.sealed, health.standby], [true, false, false]);
  assert.equal((await sys.sealStatus()).threshold, 1);
  assert.equal((await sys.leader()).haEnabled, false);
  assert.throws(() => sys.at("https://stranger.example"), { code: "INVALID_NODE" });
});

test("mount names are not camel-cased, and a wrapping token is single-use", async () => {
  await sys.enableMount("my_team", "kv", { description: "ours", options: { version: 2 } });
  const { my_team: none, "my_team/": mount } = await sys.mounts();
  assert.deepEqual([none, mount?.kind, mount?.description, mount?.options], [undefined, "kv", "ours", { version: "2" }]);
  await sys.disableMount("my_team");
  const { token, ttl, creationPath } = await sys.wrap({ pin: "1234" }, 60);
  assert.deepEqual([ttl, creationPath, inspect(token)], [60, "sys/wrapping/wrap", "SecretValue([redacted])"]);
  assert.equal((await sys.wrappingLookup(token.exposeString())).creationTtl, 60);
  /** @type {{ data: { pin: string } }} */
  const document = (await sys.unwrap(token.exposeString())).expose();
  assert.equal(document.data.pin, "1234");
  await assert.rejects(sys.unwrap(token.exposeString()), { code: "WRAPPING_TOKEN_SPENT" });
  await assert.rejects(sys.init(300, 1), { code: "INVALID_VALUE" });
});

test("AppRole login accepts plain and wrapped secret IDs", async () => {
  await sys.enableAuth("approle", "approle");
  const appRole = sys.appRole("approle");
  await appRole.putRole("app", { tokenPolicies: ["app"], tokenTtl: 600 });
  assert.deepEqual((await appRole.role("app")).tokenPolicies, ["app"]);
  const roleId = (await appRole.roleId("app")).exposeString();
  const { secretId } = await appRole.secretId("app");
  assert.deepEqual(await readBy({ roleId, secretId: secretId.exposeString() }), ["app_role", "value"]);
  const wrapped = await appRole.wrappedSecretId("app", 60);
  const options = { roleId, wrappedSecretId: wrapped.token.exposeString(), authRole: "app" };
  assert.deepEqual(await readBy(options), ["wrapped_app_role", "value"]);
  await assert.rejects(readBy(options), { code: "WRAPPING_TOKEN_SPENT" });
});

test("userpass login requires the correct password", async () => {
  await sys.enableAuth("userpass", "userpass");
  await client.request("POST", "auth/userpass/users/ada", { password: "correct horse", token_policies: ["app"] });
  assert.deepEqual(await readBy({ username: "ada", password: "correct horse" }), ["user_pass", "value"]);
  await assert.rejects(readBy({ username: "ada", password: "wrong" }), { code: "AUTHENTICATION_FAILED" });
  await assert.rejects(readBy({ username: "ada" }), { code: "INVALID_SETTING", subject: "password" });
});

test("JWT login accepts a token from idToken or tokenFile", async (t) => {
  const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  await sys.enableAuth("jwt", "jwt");
  await client.request("POST", "auth/jwt/config", { jwt_validation_pubkeys: [publicKey.export({ type: "spki", format: "pem" })] });
  const role = { role_type: "jwt", user_claim: "sub", bound_subject: "job", token_policies: ["app"] };
  await client.request("POST", "auth/jwt/role/app", role);
  const part = (/** @type {object} */ value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const iat = Math.floor(Date.now() / 1000);
  const text = `${part({ alg: "RS256" })}.${part({ sub: "job", iat, exp: iat + 300 })}`;
  const jwt = `${text}.${sign("sha256", Buffer.from(text), privateKey).toString("base64url")}`;
  assert.deepEqual(await readBy({ authRole: "app", idToken: jwt }), ["jwt", "value"]);
  const folder = mkdtempSync(join(tmpdir(), "baokit-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const tokenFile = join(folder, "jwt");
  await assert.rejects(readBy({ authMethod: "jwt", authRole: "app", tokenFile }), /ENOENT/);
  writeFileSync(tokenFile, `${jwt}\n`);
  assert.deepEqual(await readBy({ authMethod: "jwt", authRole: "app", tokenFile }), ["jwt", "value"]);
});

test("the cache serves reads until the client's own write invalidates it", async () => {
  const { env, fetch } = new DevServer();
  const cached = Client.fromEnv(env, { fetch, cacheTtl: 60, cacheStaleIfError: 600 });
  await cached.write(URI, "one");
  await cached.read(URI);
  const other = Client.fromEnv(env, { fetch });
  await other.write(URI, "two");
  assert.deepEqual([(await cached.read(URI)).exposeString(), (await other.read(URI)).exposeString()], ["one", "two"]);
  await cached.write(URI, "three");
  assert.equal((await cached.read(URI)).exposeString(), "three");
});

test("Raft snapshots and autopilot settings round-trip", async () => {
  const settings = {
    cleanup_dead_servers: false, dead_server_last_contact_threshold: "24h0m0s", last_contact_threshold: "10s",
    max_trailing_logs: 1000, min_quorum: 0, server_stabilization_time: "10s",
  };
  const member = {
    id: "node_1", address: "a:8201", node_status: "alive", status: "leader", healthy: true, last_contact: "0s", last_index: 7,
    version: "2.7.2",
  };
  const state = { healthy: true, failure_tolerance: 0, leader: "node_1", voters: ["node_1"], servers: { node_1: member } };
  const leader = { ha_enabled: true, is_self: true, leader_address: "http://127.0.0.1:1" };
  const health = { initialized: true, sealed: false, standby: false, version: "2.7.2", server_time_utc: 1 };
  /** @type {Record<string, object>} */
  const responses = { leader, health, "storage/raft/autopilot/configuration": { data: settings }, "storage/raft/autopilot/state": { data: state } };
  /** @type {[string, unknown][]} */
  const sent = [];
  const archive = new Uint8Array(readFileSync(`${process.env.BAOKIT_TOOLS}/../core/testing/raft.snap`));
  const fetch = async (/** @type {string} */ url, /** @type {RequestInit} */ { method, body }) => {
    const path = new URL(url).pathname.slice("/v1/sys/".length);
    if (method !== "GET") sent.push([path, body && Buffer.from(/** @type {Uint8Array} */ (body)).toString()]);
    if (method !== "GET") return new Response(null, { status: 204 });
    return path.endsWith("snapshot") ? new Response(archive) : Response.json(responses[path]);
  };
  const raft = new Client({ url: "http://127.0.0.1:1", token: "root", fetch }).sys().raft();
  assert.equal((await raft.autopilotState()).servers.node_1?.lastIndex, 7);
  const configuration = await raft.autopilotConfiguration();
  await raft.setAutopilotConfiguration({ ...configuration, minQuorum: 3 });
  assert.deepEqual(JSON.parse(String(sent[0]?.[1])), { ...settings, min_quorum: 3 });
  const snapshot = await raft.snapshot();
  assert.ok(Buffer.from(snapshot).equals(archive));
  await raft.restore(snapshot);
  assert.deepEqual(sent[1], ["storage/raft/snapshot", Buffer.from(archive).toString()]);
});
