// Tests against real TLS servers that a client in Node reloads its certificate files when they change.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { Client } from "baokit";
import { LIVENESS_QUERY } from "./servers.mjs";

const URI = "openbao+kv2://secret/app/api#token";
const SECRET = JSON.stringify({ data: { data: { token: "v" }, metadata: { version: 1, created_time: "2026-01-01T00:00:00Z" } } });

/** Creates two self-signed certificates and their keys, in a folder that is removed after the test. */
function certificates(t) {
  const folder = mkdtempSync(join(tmpdir(), "baokit-tls-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const make = (name) => {
    const [key, certificate] = ["key", "crt"].map((type) => join(folder, `${name}.${type}`));
    execFileSync("openssl", ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", `/CN=${name}`,
      "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], { stdio: "ignore" });
    return { key: readFileSync(key, "utf8"), cert: readFileSync(certificate, "utf8") };
  };
  return { folder, old: make("old"), next: make("next") };
}

/** Starts a server that responds to every request with a secret. Closes each connection unless `keepAlive` is set. */
async function serve(t, options, keepAlive) {
  const peers = [];
  const server = createServer(options, (request, response) => {
    if (request.url !== LIVENESS_QUERY) peers.push(request.socket.getPeerCertificate().subject?.CN);
    response.writeHead(200, { "content-type": "application/json", ...(keepAlive ? {} : { connection: "close" }) }).end(SECRET);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  const env = { OPENBAO_URL: `https://127.0.0.1:${server.address().port}`, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret" };
  return { server, env, peers };
}

/** Replaces a file atomically. */
function replace(file, text) {
  writeFileSync(`${file}.new`, text);
  renameSync(`${file}.new`, file);
}

test("a client reloads its CA file and ignores unusable content", async (t) => {
  const { folder, old, next } = certificates(t);
  const { server, env } = await serve(t, old, false);
  const file = join(folder, "ca.crt");
  writeFileSync(file, old.cert);
  const client = Client.fromEnv({ ...env, OPENBAO_CACERT: file });
  // A TLS failure of an address that has verified before is retried until the timeout.
  const read = () => client.read(URI, { timeout: 8 }).then((secret) => secret.version, (error) => error.code);
  const warned = t.mock.method(console, "warn", () => {});

  assert.equal(await read(), 1);
  server.setSecureContext(next);
  assert.equal(await read(), "TLS_FAILED");
  replace(file, old.cert + next.cert);
  assert.equal(await read(), 1);

  for (const broken of ["", "no PEM", next.cert.slice(0, 300), old.cert + next.cert.slice(0, 300)]) {
    const before = warned.mock.callCount();
    writeFileSync(file, broken);
    assert.deepEqual([await read(), await read()], [1, 1], broken);
    assert.equal(warned.mock.callCount(), before + 1);
  }
  rmSync(file);
  assert.equal(await read(), 1);

  replace(file, old.cert);
  assert.equal(await read(), "TLS_FAILED", "a removed CA is no longer trusted");
  server.setSecureContext(old);
  assert.equal(await read(), 1);
});

test("a client presents a renewed certificate on a new connection", async (t) => {
  const { folder, old, next } = certificates(t);
  const { env, peers } = await serve(t, { ...old, requestCert: true, rejectUnauthorized: false }, true);
  const [certificate, key] = ["own.crt", "own.key"].map((name) => join(folder, name));
  writeFileSync(certificate, old.cert);
  writeFileSync(key, old.key);
  const client = Client.fromEnv({ ...env, OPENBAO_CACERT: join(folder, "old.crt"), OPENBAO_CLIENT_CERT: certificate, OPENBAO_CLIENT_KEY: key });
  const warned = t.mock.method(console, "warn", () => {});
  await client.read(URI);
  await client.read(URI);
  replace(key, next.key);
  await client.read(URI);
  assert.equal(warned.mock.callCount(), 1, "the key doesn't match the certificate yet");
  replace(certificate, next.cert);
  await client.read(URI);
  assert.deepEqual(peers, ["old", "old", "old", "next"]);
});

test("with a private CA, an oversized, truncated or aborted response closes the socket", async (t) => {
  const { old } = certificates(t);
  const { server, env } = await serve(t, old, true);
  const client = Client.fromEnv(env, { caPem: old.cert, timeout: 5 });
  const closed = [];
  const respond = (handler) =>
    server.removeAllListeners("request").on("request", (request, response) => {
      closed.push(new Promise((resolve) => request.socket.once("close", resolve)));
      handler(response);
    });

  respond((response) => response.writeHead(200, { "X-Note": ["a:1", "b"], "content-length": 2 ** 31 }).end());
  assert.equal((await client.send("HEAD", "sys/health")).headers.get("x-note"), "a:1, b");
  respond((response) => response.writeHead(200, { "content-length": 2 ** 31 }).write("{"));
  await assert.rejects(client.read(URI), { code: "ANSWER_TOO_LARGE" });
  respond((response) => response.writeHead(200, { "content-length": 9 }).write("{", () => response.destroy()));
  await assert.rejects(client.request("POST", "sys/tools/hash", {}), { code: "INDETERMINATE" });
  const controller = new AbortController();
  respond((response) => response.write("{", () => controller.abort(new Error("enough"))));
  await assert.rejects(client.read(URI, { signal: controller.signal }), { message: "enough" });
  await Promise.all(closed);
});

test("caPem with a proxy variable warns unless NO_PROXY lists the nodes", (t) => {
  const caPem = certificates(t).old.cert;
  const warned = t.mock.method(console, "warn", () => {});
  const original = process.env;
  t.after(() => (process.env = original));
  const warnings = (env, options) => {
    process.env = env;
    warned.mock.resetCalls();
    new Client({ url: "https://bao.internal.example:8200", token: "root", ...options }).close();
    return warned.mock.calls.map(({ arguments: [text] }) => text).join("\n");
  };
  const HTTPS_PROXY = "http://user:hunter2@127.0.0.1:1";
  const text = warnings({ HTTPS_PROXY }, { caPem });
  assert.match(text, /PROXY_BYPASSED: HTTPS_PROXY is set, but with caPem .*NODE_EXTRA_CA_CERTS/);
  assert(!text.includes("hunter2"));
  assert.match(warnings({ http_proxy: HTTPS_PROXY, NO_PROXY: "ternal.example,bao.internal.example:443" }, { caPem }), /PROXY_BYPASSED/);
  for (const NO_PROXY of ["*", "localhost, .internal.example", "bao.internal.example:8200"]) {
    assert.equal(warnings({ HTTPS_PROXY, NO_PROXY }, { caPem }), "", NO_PROXY);
  }
  assert.deepEqual([warnings({ HTTPS_PROXY }, {}), warnings({}, { caPem })], ["", ""]);
});

test("PEM options accept a Buffer", async (t) => {
  const { old, next } = certificates(t);
  const { env, peers } = await serve(t, { ...old, ca: next.cert, requestCert: true });
  const [caPem, clientCertificatePem, clientKeyPem] = [old.cert, next.cert, next.key].map((text) => Buffer.from(text));
  await Client.fromEnv(env, { caPem, clientCertificatePem, clientKeyPem }).read(URI);
  assert.deepEqual(peers, ["next"]);

  let sent;
  const fetch = async (_, { body }) => {
    sent = JSON.parse(Buffer.from(body));
    return Response.json({ joined: true });
  };
  await Client.fromEnv(env, { fetch }).sys().raft().join("https://127.0.0.1:1", { caPem });
  assert.equal(sent.leader_ca_cert, old.cert);
});

test("a missing client certificate's advice names its options", async (t) => {
  const { old, next } = certificates(t);
  const { env } = await serve(t, { ...old, ca: next.cert, requestCert: true });
  const refused = Client.fromEnv(env, { caPem: old.cert, timeout: 5 }).read(URI);
  await assert.rejects(refused, { code: "TLS_FAILED", advice: /set clientCertificatePem and clientKeyPem/ });
  await Client.fromEnv(env, { caPem: old.cert, clientCertificatePem: next.cert, clientKeyPem: next.key }).read(URI);
});

test("an unknown CA's advice names a setting that the transport accepts", async (t) => {
  const { old } = certificates(t);
  const { env } = await serve(t, old);
  const read = (options) => Client.fromEnv(env, { timeout: 5, ...options }).read(URI);
  await assert.rejects(read({}), { code: "TLS_FAILED", advice: /caPath.*OPENBAO_CACERT/ });
  await assert.rejects(read({ fetch }), { code: "TLS_FAILED", advice: /NODE_EXTRA_CA_CERTS/ });
  assert.throws(() => read({ fetch, caPem: old.cert }), { code: "INVALID_SETTING", message: /NODE_EXTRA_CA_CERTS/ });
});

test("an endless CA file is refused", { skip: process.platform === "win32" }, () => {
  const env = { OPENBAO_URL: "https://127.0.0.1:1", OPENBAO_TOKEN: "token", OPENBAO_CACERT: "/dev/zero" };
  assert.throws(() => Client.fromEnv(env), { code: "INVALID_SETTING", message: /LONGER_THAN_16_MIB/ });
});
