// Tests `Client.viaSecretsApi` against the `secrets-api` binary, with access tokens, scopes and DPoP.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Client, joinUri, SecretPrefix } from "baokit";
import { issuer, thumbprint } from "./issuer.mjs";
import { devServer, freePort, start } from "./servers.mjs";

const URI = "openbao+kv2://secret/app/api";
const SCOPES = ["read", "write", "rotate", "delete", "destroy", "read_metadata", "set_owner"].map((name) => `secrets.${name}`).join(" ");

let bao, idp, api, url;
before(async () => {
  [bao, idp] = await Promise.all([devServer(), issuer()]);
  const address = `127.0.0.1:${await freePort()}`;
  url = `http://${address}`;
  const env = {
    BIND: address, OPENBAO_URL: bao.url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret", SECRETS_PUBLIC_URL: url,
    TENANT_SALT: "the salt of these tests", OIDC_ISSUER: idp.url, SECRETS_ALLOWED_ORIGINS: "https://app.example",
  };
  api = await start(process.env.BAOKIT_SECRETS_API, [], { until: (line) => line.includes(address), env });
});
after(async () => {
  await api?.stop();
  await bao?.stop();
  idp?.stop();
});

const code = (work) => work.then(() => assert.fail("expected an error"), (error) => error.code);

test("URI methods succeed via the Secrets API, and kv2() reads are unsupported", async () => {
  const client = Client.viaSecretsApi(url, () => idp.token({ scope: SCOPES }));
  assert.deepEqual(await client.write(URI, { token: "one", user: "api" }), { oldVersion: 0, newVersion: 1, created: "secret" });
  assert.deepEqual(await client.rotate(`${URI}#token`, "two"), { oldVersion: 1, newVersion: 2, created: null });
  await client.patch(URI, { user: null });
  const secret = await client.read(URI, { minVersion: 3 });
  assert.deepEqual([secret.version, secret.expose()], [3, { token: "two" }]);
  await client.setOwner(URI, "payments");
  const metadata = await client.metadata(URI);
  assert.deepEqual([metadata.currentVersion, metadata.versions.length, metadata.customMetadata.owner], [3, 3, "payments"]);
  assert.equal((await client.versions(URI)).currentVersion, 3);
  const names = [];
  for await (const name of client.list("openbao+kv2://secret/app/")) names.push(name);
  assert.deepEqual(names, ["api"]);
  assert.deepEqual((await client.search("openbao+kv2://secret/", "PAYMENTS")).uris, [URI]);
  assert.equal((await client.copy(URI, `${URI}-copy`)).newVersion, 1);
  assert.equal((await client.move(`${URI}-copy`, `${URI}-moved`)).newVersion, 1);
  await client.delete(URI);
  assert.equal(await code(client.read(URI)), "SECRET_DELETED");
  await client.undelete(URI, [3]);
  await client.destroy(URI, [1]);
  assert.equal(await code(client.read(`${URI}?version=1`)), "VERSION_DESTROYED");
  assert.equal(await code(client.lookupSelf()), "NOT_SUPPORTED");
  assert.equal(await code(client.kv2("secret").read("app/api")), "NOT_SUPPORTED");
  client.close();
});

test("a listed secret is edited with cas, directly and via the Secrets API", async () => {
  const direct = new Client({ url: bao.url, token: "root", allowedMounts: ["secret"] });
  const remote = Client.viaSecretsApi(url, () => idp.token({ scope: SCOPES }));
  for (const [path, client] of Object.entries({ direct, remote })) {
    const folder = SecretPrefix.parse(`openbao+kv2://secret/${path}/`);
    await direct.kv2("secret").write(`${path}/C# 50%25`, { "API key": "one" });
    const [name] = (await client.list(folder)).names;
    const key = joinUri(folder, name, "API key");
    assert.equal((await client.write(key, "two", { cas: 1 })).newVersion, 2);
    assert.equal(await code(client.write(key, "stale", { cas: 0 })), "CAS_CONFLICT");
    assert.equal(await code(client.patch(key, "stale", { cas: 1 })), "CAS_CONFLICT");
    await client.patch(joinUri(folder, name), { user: "ada" }, { cas: 2n });
    assert.deepEqual((await client.read(joinUri(folder, name))).expose(), { "API key": "two", user: "ada" });
  }
});

test("an expired token is refetched once, and a missing scope is denied", async () => {
  const tokens = [idp.token({ exp: 1 }), idp.token()];
  let calls = 0;
  const client = Client.viaSecretsApi(url, async () => tokens[Math.min(calls++, 1)]);
  const reads = Array.from({ length: 20 }, () => client.read(`${URI}#token`));
  assert.ok((await Promise.all(reads)).every((secret) => secret.exposeString() === "two"));
  assert.equal(calls, 2);
  assert.equal(await code(client.destroy(URI, [1])), "PERMISSION_DENIED");
});

test("a DPoP-bound token requires its non-extractable key", async () => {
  const pair = () => crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, ["sign", "verify"]);
  const [dpopKey, other] = [await pair(), await pair()];
  await assert.rejects(crypto.subtle.exportKey("jwk", dpopKey.privateKey));
  const jkt = thumbprint({ jwk: await crypto.subtle.exportKey("jwk", dpopKey.publicKey) });
  const token = () => idp.token({ cnf: { jkt } });
  const client = Client.viaSecretsApi(url, token, { dpopKey });
  assert.equal((await client.read(`${URI}#token`)).exposeString(), "two");
  assert.equal((await client.rotate(`${URI}#token`, "three")).newVersion, 4);
  assert.equal(await code(Client.viaSecretsApi(url, token, { dpopKey: other }).read(URI)), "AUTHENTICATION_FAILED");
  assert.equal(await code(Client.viaSecretsApi(url, token).read(URI)), "AUTHENTICATION_FAILED");
});

test("a rejected proof corrects the clock, and has its own advice", async (t) => {
  const dpopKey = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, ["sign", "verify"]);
  const token = idp.token({ cnf: { jkt: thumbprint({ jwk: await crypto.subtle.exportKey("jwk", dpopKey.publicKey) }) } });
  const { advice, message } = await Client.viaSecretsApi(url, () => token).read(URI).catch((error) => error);
  assert(/DPoP/.test(advice) && message.endsWith(advice), advice);
  const now = Date.now;
  t.mock.method(Date, "now", () => now() - 600_000);
  assert.equal((await Client.viaSecretsApi(url, () => token, { dpopKey }).read(`${URI}#token`)).exposeString(), "three");
});

test("CORS preflight accepts the client's headers from allowed origins only", async () => {
  const preflight = (origin) =>
    fetch(`${url}/api/secrets/value`, {
      method: "OPTIONS", headers: { origin, "access-control-request-method": "GET", "access-control-request-headers": "authorization,dpop" },
    });
  const { status, headers } = await preflight("https://app.example");
  assert.deepEqual([status, headers.get("access-control-allow-origin")], [204, "https://app.example"]);
  assert.match(headers.get("access-control-allow-headers"), /authorization, content-type, dpop/);
  assert.equal((await preflight("https://evil.example")).headers.get("access-control-allow-origin"), null);
});

test("the access token can be a string", async () => {
  const client = Client.viaSecretsApi(url, idp.token({ scope: SCOPES }));
  await client.write(`${URI}-string`, { token: "one" });
  assert.equal((await client.read(`${URI}-string#token`)).exposeString(), "one");
  assert.equal(await code(Client.viaSecretsApi(url, "invalid").read(URI)), "AUTHENTICATION_FAILED");
});

test("invalid settings throw before any request is sent", async () => {
  const wrong = (work, text) => assert.throws(work, (error) => error.code === "INVALID_SETTING" && error.message.includes(text));
  wrong(() => Client.viaSecretsApi("http://crud.example", () => ""), "use https");
  wrong(() => Client.viaSecretsApi(url, undefined), "an access token, or a function");
  wrong(() => Client.viaSecretsApi(url, () => "", { dpopKey: {} }), "CryptoKeyPair");
  const dpopKey = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-384" }, false, ["sign", "verify"]);
  wrong(() => Client.viaSecretsApi(url, () => "", { dpopKey }), "P-256");
});
