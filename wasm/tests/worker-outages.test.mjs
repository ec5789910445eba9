// Tests what a Worker reports if it can't reach OpenBao. A mock stands in for Cloudflare's error pages.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { test } from "node:test";
import { missing } from "./missing.mjs";
import { serveWorker } from "./worker-host.mjs";

/** Returns the result of a new Worker's read from `server`. */
async function readFrom(t, scheme, server, settings = {}) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `${scheme}://127.0.0.1:${server.address().port}`;
  const variables = { OPENBAO_URL: url, OPENBAO_TOKEN: "token", TENANT_ALLOWED_MOUNTS: "secret", ...settings };
  const workerd = await serveWorker("read-worker.mjs", { variables });
  t.after(workerd.stop);
  return (await fetch(`${workerd.url}/baokit`, { signal: AbortSignal.timeout(60_000) })).text();
}

const errorPages = (status) => createServer((_, response) => response.writeHead(status).end(`error code: ${status}`));

test("a 521 for the whole default timeout is named, and leaves most subrequests", async (t) => {
  let requests = 0;
  const server = errorPages(521).on("request", () => (requests += 1));
  assert.match(await readFrom(t, "http", server), /SERVER_ERROR.*returned 521/);
  t.diagnostic(`${requests} subrequests`);
  assert(requests <= 20);
});

test("a 526 names the certificate", async (t) => {
  assert.match(await readFrom(t, "http", errorPages(526), { OPENBAO_TIMEOUT: "2" }), /returned 526.*certificate/);
});

test("an untrusted certificate is named as a possible cause", { skip: missing.openssl }, async (t) => {
  const create = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-keyout", "-"];
  const pem = execFileSync("openssl", [...create, "-subj", "/CN=bao", "-addext", "subjectAltName=IP:127.0.0.1"], { stdio: "pipe" });
  let failedHandshakes = 0;
  const server = createTlsServer({ key: pem, cert: pem }).on("tlsClientError", () => (failedHandshakes += 1));
  assert.match(await readFrom(t, "https", server, { OPENBAO_TIMEOUT: "2" }), /CONNECTION_LOST.*certificate.*private CA/);
  assert(failedHandshakes > 0);
});
