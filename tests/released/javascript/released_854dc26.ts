// Programs written against commit 854dc26; never edited afterwards. They use the calls that are new since e6d8aec.
// tsc --strict compiles them, Node runs them.

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type ApiResponse, BaokitError, Client, type Copied, type Kv2Config, type Metadata, type Names, type Options, type Rotated,
  type Rotation, SecretUri, type Watched, escape as escapeName,
} from "baokit";
import { Client as ApiClient } from "baokit/api";
import { SecretsApi } from "baokit/service";
import { type Health, type Role, Client as SysClient } from "baokit/sys";
import { DevServer } from "baokit/testing";

const FOLDER = "openbao+kv2://secret/app/";
const URI = `${FOLDER}api`;

function fresh(options: Options = {}, server = new DevServer()): Client {
  return Client.fromEnv(server.env, { fetch: server.fetch, ...options });
}

test("operations on URIs", async () => {
  const client = fresh();
  assert.equal((await client.write(URI, { token: "one", old: 1 }, { timeout: 60 })).created, "secret");
  assert.equal((await client.patch(URI, { old: null })).newVersion, 2);
  assert.deepEqual((await client.read(URI, { minVersion: 2 })).expose(), { token: "one" });
  await assert.rejects(client.rotate(`${URI}#tokn`, "two", { mustExist: true }), { name: "BaokitError" });
  await client.delete(URI);
  await client.undelete(URI, [2]);
  await client.setOwner(URI, "payments");
  const metadata: Metadata = await client.metadata(URI);
  assert.deepEqual([metadata.currentVersion, metadata.maxVersions, metadata.customMetadata], [2, 0, { owner: "payments" }]);
  assert.deepEqual(await client.search(FOLDER, "PAY"), { uris: [URI], isComplete: true });
  const copied: Copied = await client.copy(URI, `${FOLDER}copy`, { allVersions: true });
  assert.deepEqual([copied.sourceVersion, copied.oldVersion, copied.newVersion], [2, 0, 2]);
  assert.equal((await client.move(URI, `${FOLDER}copy`, { overwrite: true })).newVersion, 3);
  await client.destroy(URI, [1]);
  await assert.rejects(client.read(`${URI}?version=1`), { code: "VERSION_DESTROYED" });
  const names: Names = await client.list(FOLDER);
  assert.deepEqual(names, { names: ["api", "copy"], isComplete: true });
  for await (const name of client.list(FOLDER)) assert(names.names.includes(name));
  const change: Watched = { version: 3, isDeleted: false };
  for await (const first of client.watch(`${FOLDER}copy`, { every: 1, signal: AbortSignal.timeout(60_000) })) {
    assert.deepEqual(first, change);
    break;
  }
  assert.equal(SecretUri.parse("openbao+kv2://team/kv/app", { mounts: ["team/kv"] }).mount, "team/kv");
});

test("a rotation that is resumed", async () => {
  const client = fresh();
  await client.write(URI, { token: "one" });
  const options = { length: 40, alphabet: "0123456789abcdef", mustExist: true };
  const rotation: Rotation = client.rotation(options);
  const done: Rotated = await client.rotateWith(`${URI}#token`, rotation, { timeout: 60 });
  assert.deepEqual([done.operationId, done.newVersion, done.isRecorded], [rotation.operationId, 2, true]);
  assert.deepEqual(await client.rotateWith(`${URI}#token`, client.rotation({ ...options, ...rotation })), done);
  assert.equal((await client.read(`${URI}#token`)).exposeString().length, 40);
  assert.equal((await client.rotateWith(URI, client.rotation({ value: { user: "ada" } }))).newVersion, 3);
});

test("operations on a mount", async () => {
  const kv2 = fresh().kv2("secret");
  const path = `app/${escapeName("100%")}`;
  await kv2.write(path, { a: { b: 1 } });
  assert.equal((await kv2.patch(path, { c: 2 }, { cas: 1 })).newVersion, 2);
  assert.deepEqual((await kv2.subkeys(path, { version: 1, depth: 1 })).expose(), { a: null });
  await kv2.delete(path, { versions: [1, 2] });
  await kv2.undelete(path, [2]);
  await kv2.destroy(path, [1]);
  await kv2.writeMetadata(path, { maxVersions: 20, customMetadata: { owner: "a", team: "b" } });
  await kv2.patchMetadata(path, { customMetadata: { team: null } });
  const { maxVersions, customMetadata, versions } = await kv2.metadata(path);
  assert.deepEqual([maxVersions, customMetadata, versions.map((it) => it.destroyed)], [20, { owner: "a" }, [true, false]]);
  assert.deepEqual([(await kv2.list()).names, (await kv2.scan()).names], [["app/"], [path]]);
  assert.equal((await kv2.listDetailed("app")).entries[0]?.metadata?.currentVersion, 2);
  await kv2.writeConfig({ maxVersions: 7 });
  const config: Kv2Config = await kv2.config();
  assert.equal(config.maxVersions, 7);
  await kv2.deleteKey(path);
  await assert.rejects(kv2.metadata(path), { code: "SECRET_NOT_FOUND" });
});

test("any request, and a token from a function", async () => {
  const client = fresh({ token: async () => "root" });
  await client.send("POST", "secret/data/app", { body: { data: { a: 1 } }, headers: { "X-Request": "1" } });
  const response: ApiResponse = await client.send("GET", "secret/data/app", { query: { version: 1 }, namespace: "" });
  assert.deepEqual([response.status, response.headers.get("content-type")], [200, "application/json"]);
  assert.deepEqual(JSON.parse(new TextDecoder().decode(response.exposeBytes())), response.expose());
  assert.equal((await client.send("GET", "secret/data/app", { token: "", checked: false })).status, 403);
  const error = await client.request("GET", "nothing/here").catch((error: unknown) => error);
  assert(error instanceof BaokitError && error.serverMessages().length > 0);
  await client.logOut();
  await assert.rejects(client.read(URI), { code: "CLIENT_CLOSED" });
});

test("operators, the cache, and revoking a token", async () => {
  const server = new DevServer();
  const client = SysClient.fromEnv(server.env, { fetch: server.fetch, cacheTtl: 600, cacheStaleIfError: 60 });
  await client.write(URI, { token: "one" });
  await client.read(URI);
  server.clearRequests();
  assert.deepEqual([(await client.read(URI)).version, server.requests.length], [1, 0]);

  const sys = client.sys();
  const health: Health = await sys.at("http://127.0.0.1").health({ timeout: 60 });
  assert.deepEqual([health.sealed, (await sys.sealStatus()).initialized], [false, true]);
  await sys.enableMount("team", "kv", { description: "ours", options: { version: 2 } });
  assert.equal((await sys.mounts())["team/"]?.kind, "kv");
  await sys.putPolicy("app", 'path "secret/*" { capabilities = ["read"] }');
  await sys.enableAuth("approle", "approle");
  const roles = sys.appRole("approle");
  const role: Partial<Role> = { tokenPolicies: ["app"], tokenTtl: 600 };
  await roles.putRole("app", role);
  const login = { roleId: (await roles.roleId("app")).exposeString(), secretId: (await roles.secretId("app")).secretId.exposeString() };

  const [first, second] = [fresh({ ...login, revokeOnClose: true }, server), fresh(login, server)];
  assert.equal((await first.read(`${URI}#token`)).exposeString(), "one");
  await first.close();
  await second.lookupSelf();
  await second.revokeSelf();
  assert.equal(server.requests.filter(({ target }) => target === "/v1/auth/token/revoke-self").length, 2);
});

test("the Secrets API and its client", async () => {
  const server = new DevServer();
  const env = { ...server.env, ENVIRONMENT: "dev" };
  const events: string[] = [];
  const api = new SecretsApi({ fetch: server.fetch, audit: ({ event }) => void events.push(event) });
  const client = ApiClient.viaSecretsApi("http://localhost", () => "token", { fetch: (url, init) => api.fetch(new Request(url, init), env) });
  assert.equal((await client.rotate(`${URI}#token`, "one")).newVersion, 1);
  assert.equal((await client.read(`${URI}#token`)).exposeString(), "one");
  assert.equal((await api.read(`${URI}#token`, new Request("http://localhost/report"), env)).exposeString(), "one");
  assert.deepEqual(events, ["SECRET_ROTATED", "SECRET_PERMIT", "SECRET_PERMIT"]);
  await assert.rejects(client.lookupSelf(), { code: "NOT_SUPPORTED" });
});
