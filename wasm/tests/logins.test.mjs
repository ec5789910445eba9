// Tests computed logins: functions, identity tokens, AWS and files. Every identity request goes to a mock on 127.0.0.1.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { Client } from "baokit";
import { SecretsApi } from "baokit/service";
import { issuer } from "./issuer.mjs";
import { missing } from "./missing.mjs";
import { LIVENESS_QUERY, realServer } from "./servers.mjs";

const URI = "openbao+kv2://secret/app#key";
const MARKER = "marker-secret";

const [{ url, stop }, idp] = await Promise.all([realServer(), issuer()]);
const folder = mkdtempSync(join(tmpdir(), "baokit-logins-"));
after(async () => {
  idp.stop();
  rmSync(folder, { recursive: true });
  await stop();
});
const BASE = { url, allowedMounts: ["secret"] };
const ENV = { OPENBAO_URL: url, TENANT_ALLOWED_MOUNTS: "secret" };
const root = new Client({ ...BASE, token: "root" });
const ROLE = { role_type: "jwt", user_claim: "sub", bound_audiences: ["bao"], token_policies: ["app"] };
for (const [path, body] of Object.entries({
  "sys/policies/acl/app": { policy: 'path "secret/*" { capabilities = ["read"] }' },
  "sys/auth/jwt": { type: "jwt" },
  "auth/jwt/config": { jwks_url: `${idp.url}/jwks` },
  "auth/jwt/role/app": ROLE,
  "auth/jwt/role/brief": { ...ROLE, token_max_ttl: 2 },
  "sys/auth/userpass": { type: "userpass" },
  "auth/userpass/users/ada": { password: MARKER, token_policies: ["app"] },
  "sys/auth/approle": { type: "approle" },
  "auth/approle/role/app": { token_policies: ["app"] },
})) {
  await root.request("POST", path, body);
}
await root.write(URI, "value");

const newJwt = () => idp.token({ aud: "bao" });
const read = async (client) => (await client.read(URI)).exposeString();
const failure = (client) => client.read(URI).then(() => assert.fail("it succeeded"), (error) => error);
/** Revokes the client's token, so that its next call logs in again. */
const revoke = async (client) => root.request("POST", "auth/token/revoke-accessor", { accessor: (await client.lookupSelf()).accessor });

/** Starts a server that records its requests, and responds with `respond(request)` as JSON. */
async function mock(t, respond, tls) {
  const requests = [];
  const handle = async (incoming, response) => {
    const request = { url: incoming.url, headers: incoming.headers, body: (await incoming.toArray()).join("") };
    if (request.url !== LIVENESS_QUERY) requests.push(request);
    const { status = 200, headers, json = {} } = respond(request);
    response.writeHead(status, { "content-type": "application/json", ...headers }).end(JSON.stringify(json));
  };
  const server = tls ? https.createServer(tls, handle) : http.createServer(handle);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `http${tls ? "s" : ""}://127.0.0.1:${server.address().port}`, requests };
}

const FUNCTIONS = {
  login: (jwt) => ({ login: () => ({ path: "auth/jwt/login", body: { role: "app", jwt: jwt() } }) }),
  "async login": (jwt) => ({ login: async () => ({ path: "auth/jwt/login", body: { role: "app", jwt: jwt() } }) }),
  jwt: (jwt) => ({ jwt, authRole: "app" }),
  "async jwt": (jwt) => ({ jwt: async () => jwt(), authRole: "app", authMount: "jwt" }),
};

for (const [name, options] of Object.entries(FUNCTIONS)) {
  test(`the ${name} function runs once per login, and replaces the environment's token`, async (t) => {
    const jwt = t.mock.fn(newJwt);
    const client = Client.fromEnv({ ...ENV, OPENBAO_TOKEN: "wrong" }, options(jwt));
    assert.deepEqual(await Promise.all([read(client), read(client)]), ["value", "value"]);
    assert.equal(jwt.mock.callCount(), 1);
    await revoke(client);
    assert.equal(await read(client), "value");
    assert.equal(jwt.mock.callCount(), 2);
    assert.equal(client.settings.credential, name.endsWith("jwt") ? "jwt" : "login_from");
  });

  test(`an exception from the ${name} function is the cause`, async () => {
    const thrown = new RangeError(MARKER);
    const error = await failure(new Client({ ...BASE, ...options(() => assert.fail(thrown)) }));
    assert.deepEqual([error.code, error.cause === thrown, error.message.includes(MARKER)], ["LOCAL_IO", true, false]);
  });
}

test("a malformed login is rejected without showing it", async () => {
  const [path, body] = ["auth/userpass/login/ada", { password: MARKER }];
  for (const [result, expected] of [
    [{ path: "sys/policies/acl/app", body }, /a path below auth\//],
    [MARKER, /must be an object, not a string/],
    [{ path, body: MARKER }, /body must be an object/],
    [{ path, body: { ...body, ttl: undefined } }, /JSON can't hold/],
    [{ path, body, namespace: "a" }, /only path and body/],
  ]) {
    const output = inspect(await failure(new Client({ ...BASE, login: () => result })));
    assert.match(output, expected);
    assert(!output.includes(MARKER));
  }
});

test("a second credential or an unused option is an error", () => {
  const unused = () => assert.fail("it was called");
  for (const [options, message] of [
    [{ login: unused, jwt: unused }, /another login/],
    [{ login: unused, token: unused }, /another login/],
    [{ login: unused, token: "root" }, /login: token belongs to another login/],
    [{ login: unused, authRole: "app" }, /authRole belongs/],
    [{ login: unused, inline: true }, /inline/],
    [{ jwt: unused, authRole: "app", roleId: "role" }, /roleId belongs/],
    [{ jwt: unused }, /AUTH_ROLE/],
    [{ jwt: MARKER, authRole: "app" }, /jwt must be a function, not a string/],
    [{ awsCredentials: unused, token: "root" }, /awsCredentials: authMethod isn't aws/],
  ]) {
    assert.throws(() => new Client({ ...BASE, ...options }), { code: /^(INVALID|MISSING)_SETTING$/, message });
  }
  assert.throws(() => Client.viaSecretsApi(url, unused, { login: unused }), /another login/);
  assert.throws(() => new SecretsApi({ token: unused, jwt: unused }), /another login/);
});

const readThrough = async (api, env) => (await api.read(URI, new Request("http://localhost/"), { ...env, SECRETS_API_REQUIRE_AUTH: "false" })).exposeString();

test("the Secrets API logs in with a function", async () => {
  const audit = () => {};
  assert.equal(await readThrough(new SecretsApi({ audit, ...FUNCTIONS.login(newJwt) }), ENV), "value");
  assert.equal(await readThrough(new SecretsApi({ audit, jwt: newJwt }), { ...ENV, OPENBAO_AUTH_ROLE: "app" }), "value");
});

test("GitHub's identity token is requested directly, and again after token_max_ttl", async (t) => {
  const github = await mock(t, () => ({ json: { value: newJwt() } }));
  // As proxy libraries do.
  t.mock.method(http, "request", () => assert.fail("http.request was used"));
  t.mock.method(http.globalAgent, "addRequest", () => assert.fail("the global agent was used"));
  const own = t.mock.fn(fetch);
  const client = Client.fromEnv({
    ...ENV, OPENBAO_IDENTITY: "github", OPENBAO_IDENTITY_AUDIENCE: "bao", OPENBAO_AUTH_ROLE: "brief",
    ACTIONS_ID_TOKEN_REQUEST_URL: `${github.url}/token?v=2`, ACTIONS_ID_TOKEN_REQUEST_TOKEN: MARKER,
  }, { fetch: own });
  assert.equal(await read(client), "value");
  const before = github.requests.length;
  await sleep(2100);
  assert.equal(await read(client), "value");
  assert(github.requests.length > before);
  const [{ url: target, headers }] = github.requests;
  assert.deepEqual([target, headers.authorization], ["/token?v=2&audience=bao", `Bearer ${MARKER}`]);
  assert.deepEqual(Object.keys(headers).sort(), ["accept-encoding", "authorization", "connection", "host", "user-agent"]);
  assert(own.mock.calls.every(({ arguments: [address] }) => address.startsWith(`${url}/`)));
  assert(!inspect(client.settings).includes(MARKER));
});

const AZURE = { ...BASE, identity: "azure", identityAudience: "bao", authRole: "app" };

test("an identity request follows no redirect, and limits the response", async (t) => {
  const other = await mock(t, () => ({ json: { access_token: newJwt() } }));
  assert.equal(await read(new Client({ ...AZURE, identityUrl: other.url })), "value");
  for (const [response, message] of [
    [{ status: 302, headers: { location: other.url }, json: MARKER }, /status 302/],
    [{ json: { access_token: newJwt(), padding: MARKER.repeat(6000) } }, /larger than 65536 bytes/],
  ]) {
    const error = await failure(new Client({ ...AZURE, identityUrl: (await mock(t, () => response)).url }));
    assert.match(error.message, message);
    assert.deepEqual([error.code, inspect(error).includes(MARKER)], ["AUTHENTICATION_FAILED", false]);
  }
  assert.equal(other.requests.length, 1);
});

test("an identity request verifies its server despite the client's and Node's TLS settings", { skip: missing.openssl }, async (t) => {
  const [keyFile, certificateFile] = [join(folder, "key"), join(folder, "crt")];
  execFileSync("openssl", ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", "/CN=mock",
    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", keyFile, "-out", certificateFile], { stdio: "ignore" });
  const tls = { key: readFileSync(keyFile, "utf8"), cert: readFileSync(certificateFile, "utf8") };
  const server = await mock(t, () => ({}), tls);
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
  t.after(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
  const error = await failure(new Client({ ...AZURE, url: server.url, identityUrl: server.url, caPem: tls.cert }));
  assert.match(error.message, /SELF_SIGNED/);
  assert.deepEqual(server.requests, []);
});

/** Starts a fake OpenBao. `logins` returns the signed headers of each AWS login. */
async function awsServer(t) {
  const auth = { client_token: "token", accessor: "a", policies: [], lease_duration: 3600, renewable: true };
  const data = { data: { key: "value" }, metadata: { version: 1, created_time: "2026-01-01T00:00:00Z" } };
  const mount = { type: "kv", path: "secret/", options: { version: "2" } };
  const responses = { "/v1/auth/aws/login": { auth }, "/v1/secret/data/app": { data } };
  const server = await mock(t, (request) => ({ json: responses[request.url] ?? { data: mount } }));
  const sent = () => server.requests.filter((it) => it.url === "/v1/auth/aws/login");
  const env = { ...ENV, OPENBAO_URL: server.url, OPENBAO_AUTH_METHOD: "aws", OPENBAO_AUTH_ROLE: "app", OPENBAO_CONSISTENCY: "session" };
  return { env, logins: () => sent().map((it) => JSON.parse(atob(JSON.parse(it.body).iam_request_headers))) };
}

const accessKeyOf = (headers) => /Credential=(\w+)/.exec(headers.Authorization[0])[1];

test("AWS credentials are read from the given environment at login", async (t) => {
  const { env, logins } = await awsServer(t);
  const variables = { ...env, OPENBAO_AWS_REGION: "eu-west-1", OPENBAO_AWS_SERVER_ID: "bao.example" };
  assert.match((await failure(Client.fromEnv(variables))).message, /AWS_ACCESS_KEY_ID .* isn't set.*awsCredentials/);
  const client = Client.fromEnv(variables);
  Object.assign(variables, { AWS_ACCESS_KEY_ID: "AKIDGIVEN", AWS_SECRET_ACCESS_KEY: MARKER, AWS_SESSION_TOKEN: "session" });
  assert.equal(await read(client), "value");
  const [headers] = logins();
  assert.match(headers.Authorization[0], /^AWS4-HMAC-SHA256 Credential=AKIDGIVEN\/\d{8}\/eu-west-1\/sts\/aws4_request, /);
  assert.deepEqual([headers["X-Amz-Security-Token"], headers["X-Vault-AWS-IAM-Server-ID"]], [["session"], ["bao.example"]]);
  assert.equal(client.settings.credential, "aws");
  assert(!JSON.stringify([headers, client.settings]).includes(MARKER));
  assert.equal(await readThrough(new SecretsApi({ audit() {} }), variables), "value");
  assert.equal(logins().length, 2);
});

test("an environment that is reused for another tenant doesn't change a client's AWS credentials", async (t) => {
  const { env, logins } = await awsServer(t);
  const clients = ["ACME", "GLOBEX"].map((name) =>
    Client.fromEnv(Object.assign(env, { OPENBAO_AUTH_ROLE: name, AWS_ACCESS_KEY_ID: name, AWS_SECRET_ACCESS_KEY: MARKER })),
  );
  for (const client of clients) await read(client);
  assert.deepEqual(logins().map(accessKeyOf), ["ACME", "GLOBEX"]);
});

test("the Secrets API keeps tenants apart that differ only in their AWS credentials", async (t) => {
  const { env, logins } = await awsServer(t);
  const api = new SecretsApi({ audit() {} });
  Object.assign(env, { SECRETS_API_REQUIRE_AUTH: "false", AWS_SECRET_ACCESS_KEY: MARKER });
  const readAs = (name) => api.read(URI, new Request("http://localhost/"), Object.assign(env, { AWS_ACCESS_KEY_ID: name }));
  await Promise.all(["ACME", "GLOBEX", "ACME"].map(readAs));
  assert.deepEqual(logins().map(accessKeyOf).sort(), ["ACME", "GLOBEX"]);
});

test("without an environment, AWS credentials come from the process's", async (t) => {
  const { env, logins } = await awsServer(t);
  const original = process.env;
  t.after(() => (process.env = original));
  process.env = { AWS_ACCESS_KEY_ID: "AKIDPROCESS", AWS_SECRET_ACCESS_KEY: MARKER };
  await read(new Client({ ...BASE, url: env.OPENBAO_URL, authMethod: "aws", consistency: "session" }));
  assert.match(logins()[0].Authorization[0], /Credential=AKIDPROCESS\/\d{8}\/us-east-1\//);
  assert.equal((await failure(Client.fromEnv(env))).code, "AUTHENTICATION_FAILED");
});

test("awsCredentials replaces the variables, and identityUrl is refused", async (t) => {
  const { env, logins } = await awsServer(t);
  const awsCredentials = async () => ({ accessKeyId: "AKIDFUNCTION", secretAccessKey: MARKER, expiration: new Date() });
  await read(Client.fromEnv({ ...env, AWS_ACCESS_KEY_ID: "AKIDGIVEN", AWS_SESSION_TOKEN: "session" }, { awsCredentials }));
  assert.match(logins()[0].Authorization[0], /Credential=AKIDFUNCTION\/.*SignedHeaders=content-type;host;x-amz-date, /);

  const thrown = new RangeError(MARKER);
  const error = await failure(Client.fromEnv(env, { awsCredentials: () => Promise.reject(thrown) }));
  assert.deepEqual([error.code, error.cause === thrown, error.message.includes(MARKER)], ["AUTHENTICATION_FAILED", true, false]);
  assert.match((await failure(Client.fromEnv(env, { awsCredentials: () => ({}) }))).cause.message, /accessKeyId must be a string/);
  assert.match((await failure(Client.fromEnv(env, { awsCredentials, identityUrl: env.OPENBAO_URL }))).message, /remove identityUrl/);
  assert.equal(logins().length, 1);
});

test("a secret ID and a password are read from their files for each login", async () => {
  const appRole = async (method, path) => (await root.request(method, `auth/approle/role/app/${path}`)).expose().data;
  const file = join(folder, "secret");
  const variables = { ...ENV, OPENBAO_ROLE_ID: (await appRole("GET", "role-id")).role_id, OPENBAO_SECRET_ID_FILE: file };
  assert.match((await failure(Client.fromEnv(variables))).message, /ENOENT/);
  const client = Client.fromEnv(variables);
  for (let round = 0; round < 2; round += 1) {
    const { secret_id } = await appRole("POST", "secret-id");
    writeFileSync(file, `${secret_id}\n`);
    assert.equal(await read(client), "value");
    await revoke(client);
    await root.request("POST", "auth/approle/role/app/secret-id/destroy", { secret_id });
  }
  writeFileSync(file, `${MARKER}\n`);
  assert.equal(await read(new Client({ ...BASE, username: "ada", passwordFile: file })), "value");
});
