// Tests the Workers in examples/edge on workerd.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHmac } from "node:crypto";
import { existsSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "baokit";
import { issuer, makeKey, pdp, proof, thumbprint } from "./issuer.mjs";
import { devServer, start } from "./servers.mjs";

const URI = "openbao+kv2://secret/app/api";
const SALT = { TENANT_SALT: "the salt of these tests" };
const run = promisify(execFile);

for (const tool of ["esbuild", "workerd"]) {
  const link = join("node_modules", tool);
  if (!existsSync(link)) symlinkSync(join(process.env.BAOKIT_TOOLS, link), link);
}

/** Starts a Worker like its package script does: against an in-memory server, unless `settings` has OPENBAO_URL. */
async function worker(t, file, settings) {
  const args = ["edge/start.js", `edge/${file}`];
  const command = settings.OPENBAO_URL ? args : ["node_modules/baokit/bin/baokit.js", "dev-server", process.execPath, ...args];
  const { found, log, stop } = await start(process.execPath, command, {
    until: (line) => line.match(/listens on (\S+)/)?.[1], env: { PORT: "0", ...settings }, signal: "SIGTERM",
  });
  t.after(stop);
  return { url: found, log };
}

/** Sends the guide's three calls and returns their responses. */
async function threeCalls(url, token) {
  const header = token ? ["-H", `Authorization: Bearer ${token}`] : [];
  const body = JSON.stringify({ uri: `${URI}#token`, value: { token: "new-value" } });
  const calls = [
    ["-X", "POST", `${url}/api/secrets/rotate`, ...header, "-H", "Content-Type: application/json", "--data", body],
    [`${url}/api/secrets/value?uri=${URI}#token`, ...header],
    [`${url}/api/secrets/versions?uri=${URI}`, ...header],
  ];
  const responses = [];
  for (const call of calls) responses.push(JSON.parse((await run("curl", ["-sS", ...call], { timeout: 20_000 })).stdout));
  return responses;
}

async function assertCallsSucceed(url, token) {
  for (const version of [1, 2]) {
    const [rotated, value, versions] = await threeCalls(url, token);
    assert.deepEqual([rotated.old_version, rotated.new_version], [version - 1 || null, version]);
    // curl doesn't send the fragment, so the response contains the whole secret.
    assert.deepEqual(value, { uri: URI, value: { token: "new-value" }, version });
    assert.equal(versions.current_version, version);
  }
}

test("rotate, value and versions succeed if authentication is explicitly off", async (t) => {
  const { url, log } = await worker(t, "secrets-api.js", { SECRETS_API_REQUIRE_AUTH: "false" });
  await assertCallsSucceed(url);
  // Simulates DNS rebinding.
  const { stdout } = await run("curl", ["-sS", "-H", "Host: evil.example", `${url}/api/secrets/value?uri=${URI}`], { timeout: 20_000 });
  assert.equal(JSON.parse(stdout).code, "HOST_NOT_LOCAL");
  const events = log.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line));
  assert.deepEqual(events.slice(0, 2).map(({ event, subject }) => [event, subject]), [["SECRET_ROTATED", "anonymous"], ["SECRET_PERMIT", "anonymous"]]);
});

test("the Worker enforces authentication, scopes and PDP decisions", async (t) => {
  const [identity, policies] = [await issuer(), await pdp()];
  t.after(identity.stop);
  t.after(policies.stop);
  const checks = [
    [{ ...SALT, OIDC_ISSUER: identity.url }, undefined, "unauthorized"],
    [{}, identity.token({ scope: "other" }), "insufficient_scope"],
    [{ PDP_URL: policies.url }, identity.token({ sub: "svc-other" }), "access_denied"],
  ];
  const settings = {};
  for (const [setting, refused, error] of checks) {
    const { url } = await worker(t, "secrets-api.js", Object.assign(settings, setting));
    await assertCallsSucceed(url, identity.token());
    assert.deepEqual((await threeCalls(url, refused)).map((response) => response.error), [error, error, error]);
  }
  const evaluated = policies.questions.slice(0, 3).map(({ action, subject }) => `${subject.id} ${action.name}`);
  assert.deepEqual(evaluated, ["svc-billing rotate", "svc-billing execute", "svc-billing read_metadata"]);
});

test("Workers share DPoP replay state, and concurrent requests succeed", async (t) => {
  const [server, identity] = [await devServer(), await issuer()];
  t.after(server.stop);
  t.after(identity.stop);
  const root = new Client({ url: server.url, token: "root", allowedMounts: ["secret"] });
  await root.request("POST", "sys/mounts/pep", { type: "kv", options: { version: "2" } });
  await root.write(URI, { token: "one" });
  const settings = {
    OPENBAO_URL: server.url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret", SECRETS_STORE: "openbao+kv2://pep/state",
    ...SALT, OIDC_ISSUER: identity.url, SECRETS_PUBLIC_URL: "https://api.example",
  };
  const workers = [await worker(t, "secrets-api.js", settings), await worker(t, "secrets-api.js", settings)];
  const key = makeKey("ES256");
  const token = identity.token({ cnf: { jkt: thumbprint(key) } });
  const read = async ({ url }, dpop) => {
    const headers = { authorization: `DPoP ${token}`, dpop };
    const response = await fetch(`${url}/api/secrets/value?uri=${URI}`, { headers, signal: AbortSignal.timeout(20_000) });
    return (await response.json()).code ?? response.status;
  };
  const newProof = (path = "value") => proof(key, "GET", `https://api.example/api/secrets/${path}`, token);
  const sharedProof = newProof();
  assert.equal(await read(workers[0], sharedProof), 200);
  assert.deepEqual([await read(workers[0], sharedProof), await read(workers[1], sharedProof)], ["DPOP_PROOF_REPLAYED", "DPOP_PROOF_REPLAYED"]);
  assert.equal(await read(workers[1], newProof("versions")), "DPOP_PROOF_INVALID");
  const statuses = await Promise.all(Array.from({ length: 100 }, (_, at) => read(workers[at % 2], newProof())));
  assert.deepEqual(new Set(statuses), new Set([200]));
});

test("a Worker without a shared store rejects a proof from before its start", async (t) => {
  const identity = await issuer();
  t.after(identity.stop);
  const key = makeKey("ES256");
  const token = identity.token({ cnf: { jkt: thumbprint(key) } });
  const sign = () => ({ authorization: `DPoP ${token}`, dpop: proof(key, "GET", "https://api.example/api/secrets/value", token) });
  const early = sign();
  await sleep(1000);
  const settings = { ...SALT, OIDC_ISSUER: identity.url, SECRETS_PUBLIC_URL: "https://api.example" };
  const { url } = await worker(t, "secrets-api.js", settings);
  const read = async (headers) => (await (await fetch(`${url}/api/secrets/value?uri=${URI}/missing`, { headers })).json()).code;
  assert.equal(await read(early), "DPOP_PROOF_REPLAYED");
  assert.equal(await read(sign()), "SECRET_NOT_FOUND");
});

test("a Worker without authentication settings rejects all requests", async (t) => {
  const { url, log } = await worker(t, "secrets-api.js", { ENVIRONMENT: "dev" });
  assert.equal((await fetch(`${url}/healthz`)).status, 500);
  assert.ok(log.some((line) => /OIDC_ISSUER.*SECRETS_API_REQUIRE_AUTH=false/.test(line)), log.join("\n"));
});

test("a Worker signs with a key that it generated", async (t) => {
  const server = await devServer();
  t.after(server.stop);
  const settings = { OPENBAO_URL: server.url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret" };
  const { url } = await worker(t, "sign.js", settings);
  const sign = async () => (await fetch(url, { method: "POST", body: "hello" })).text();
  const signatures = await Promise.all([sign(), sign()]);
  const key = await Client.fromEnv(settings).read("openbao+kv2://secret/edge/sign#key");
  const expected = createHmac("sha256", key.exposeString()).update("hello").digest("hex");
  assert.deepEqual(signatures, [`${expected}\n`, `${expected}\n`]);
});
