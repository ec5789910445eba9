// Tests that a write succeeds, and is sent once, after the server has closed the idle connection, and that closing
// a client closes its own connections.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { Agent, createServer } from "node:https";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { Client } from "baokit";

const REQUEST = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1";
const KEY_AND_CERTIFICATE = execFileSync("openssl", `${REQUEST} -keyout -`.split(" "), { encoding: "utf8", stdio: "pipe" });
// A private CA selects the transport over `node:https`.
const TRANSPORTS = { fetch: undefined, "node:https": KEY_AND_CERTIFICATE };
const WAITS = {
  idle: (closed) => Atomics.waitAsync(closed, 0, 0, 30_000).value,
  blocked: (closed) => void Atomics.wait(closed, 0, 0, 30_000),
};

for (const [transport, pem] of Object.entries(TRANSPORTS)) {
  for (const [state, wait] of Object.entries(WAITS)) {
    test(`${transport} replaces a connection that was closed while the event loop was ${state}`, async (t) => {
      const closed = new Int32Array(new SharedArrayBuffer(4));
      const server = new Worker("./closing-server.mjs", { workerData: { closed, pem } });
      t.after(() => server.terminate());
      const [port] = await once(server, "message");
      const caPem = pem?.slice(pem.indexOf("-----BEGIN CERTIFICATE"));
      const client = new Client({ url: `${pem ? "https" : "http"}://127.0.0.1:${port}`, authMethod: "none", caPem });
      const write = async () => (await client.request("POST", "secret/data/app", {})).expose().count;
      assert.equal(await write(), 1);
      // Lets the connection return to the pool.
      await sleep(20);
      server.postMessage("close");
      await wait(closed);
      assert.equal(await write(), 2);
    });
  }
}

/** Starts a server that leaves responding to the test, and returns it with a client that has its own connections. */
async function serverAndClient(t) {
  const server = createServer({ key: KEY_AND_CERTIFICATE, cert: KEY_AND_CERTIFICATE, keepAliveTimeout: 60_000 });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const caPem = KEY_AND_CERTIFICATE.slice(KEY_AND_CERTIFICATE.indexOf("-----BEGIN CERTIFICATE"));
  return { server, client: new Client({ url: `https://127.0.0.1:${server.address().port}`, token: "token", caPem }) };
}

/** Records the client's sockets. Their state shows what `close` did, whereas the server can't tell that from the idle timeout. */
function clientSockets(t) {
  const connect = t.mock.method(Agent.prototype, "createConnection");
  return () => connect.mock.calls.map((call) => call.result);
}

for (const method of ["close", "logOut", "revokeSelf"]) {
  test(`${method} closes the client's idle connection`, async (t) => {
    const sockets = clientSockets(t);
    const { server, client } = await serverAndClient(t);
    server.on("request", (_, response) => response.writeHead(204).end());
    await client.request("GET", "sys/mounts");
    await client[method]();
    await sleep(20);
    assert.deepEqual(new Set(sockets().map((socket) => socket.destroyed)), new Set([true]));
  });
}

test("a request in flight completes before its connection closes", async (t) => {
  const sockets = clientSockets(t);
  const { server, client } = await serverAndClient(t);
  server.on("request", (_, response) => {
    client.close();
    response.setHeader("Content-Type", "application/json").end('{"data":1}');
  });
  assert.deepEqual((await client.request("GET", "sys/mounts")).expose(), { data: 1 });
  await sleep(20);
  assert.deepEqual(new Set(sockets().map((socket) => socket.destroyed)), new Set([true]));
});

test("a call that is aborted before its connection is checked sends nothing", async (t) => {
  const fetch = t.mock.fn(async (url) => Object.defineProperty(new Response("{}"), "url", { value: url }));
  const client = new Client({ url: "http://127.0.0.1:8200", authMethod: "none", fetch });
  await client.request("GET", "sys/mounts");
  const controller = new AbortController();
  await sleep(50);
  const write = client.request("POST", "secret/data/app", {}, { signal: controller.signal });
  controller.abort();
  await assert.rejects(write, { name: "AbortError" });
  await sleep(50);
  assert.equal(fetch.mock.callCount(), 1);
});
