// Tests the option `transport`, and that both transports behave alike. tls.test.mjs and connections.test.mjs cover TLS.

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { createServer } from "node:http";
import { createServer as createTcpServer } from "node:net";
import { test } from "node:test";
import { Client } from "baokit";
import { SecretsApi } from "baokit/service";
import { devServer, freePort, LIVENESS_QUERY } from "./servers.mjs";

const URI = "openbao+kv2://secret/app#token";
const JSON_TYPE = { "content-type": "application/json" };
const secret = (token) => JSON.stringify({ data: { data: { token }, metadata: { version: 1, created_time: "2026-01-01T00:00:00Z" } } });
const connect = (url, options) => new Client({ url, token: "root", allowedMounts: ["secret"], transport: "node", ...options });
const post = (client, options) => client.request("POST", "sys/tools/hash", {}, options);

/** Starts a server that records its requests, and never closes an idle connection. */
async function serve(t, respond) {
  const requests = [];
  const server = createServer(async (request, response) => {
    const { method, url, headersDistinct: headers, socket } = request;
    const closed = new Promise((resolve) => socket.once("close", resolve));
    const body = (await request.toArray()).join("");
    if (!url.endsWith(LIVENESS_QUERY)) requests.push({ method, url, headers, socket, closed, body });
    respond(response);
  });
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}`, requests };
}

for (const transport of [undefined, "node"]) {
  const name = transport ?? "fetch";

  test(`${name} passes on the request and the response`, async (t) => {
    const { url, requests } = await serve(t, (response) => response.writeHead(409, { "X-Note": ["a:1", "b"] }).end("text"));
    const options = { query: { a: "b c" }, headers: { "X-Own": "1" }, body: { key: "ü" }, checked: false };
    const response = await connect(`${url}/prefix`, { transport }).send("DELETE", "own/path", options);
    assert.deepEqual([response.status, response.headers.get("x-note"), Buffer.from(response.exposeBytes()).toString()], [409, "a:1, b", "text"]);
    const [{ method, url: target, headers, body }, ...others] = requests;
    assert.deepEqual([method, target, body, others], ["DELETE", "/prefix/v1/own/path?a=b%20c", '{"key":"ü"}', []]);
    assert.deepEqual([headers["x-own"], headers["x-vault-token"], headers["user-agent"]], [["1"], ["root"], ["baokit"]]);
  });

  test(`${name} reads a secret that arrives in many chunks`, async (t) => {
    const token = Array.from({ length: 100_000 }, (_, index) => `${index}€`).join("");
    const { url } = await serve(t, (response) => response.writeHead(200, JSON_TYPE).end(secret(token)));
    assert((await connect(url, { transport }).read(URI)).exposeString() === token);
  });

  test(`${name} doesn't resend a write whose connection breaks`, async (t) => {
    const truncate = (response) => response.writeHead(200, { "content-length": 9 }).write("{", () => response.destroy());
    const upgrade = ({ socket }) => socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n");
    for (const respond of [(response) => response.destroy(), truncate, upgrade]) {
      const { url, requests } = await serve(t, respond);
      await assert.rejects(post(connect(url, { transport })), { code: "INDETERMINATE" });
      assert.equal(requests.length, 1);
    }
  });

  test(`${name} closes the connection of an oversized response or an aborted call`, async (t) => {
    const large = await serve(t, (response) => response.writeHead(200, { "content-length": 2 ** 31 }).write("{"));
    await assert.rejects(connect(large.url, { transport }).read(URI), { code: "ANSWER_TOO_LARGE" });
    const controller = new AbortController();
    const silent = await serve(t, () => controller.abort());
    await assert.rejects(post(connect(silent.url, { transport }), { signal: controller.signal }), { name: "AbortError" });
    await Promise.all([large, silent].map(({ requests }) => requests[0].closed));
  });
}

test("node reports a refused connection as unsent, and names the wrong protocol", async (t) => {
  const { url } = await serve(t, (response) => response.socket.end("no HTTP\r\n\r\n"));
  await Promise.all([
    assert.rejects(post(connect(`http://127.0.0.1:${await freePort()}`, { timeout: 2 })), { code: "SERVER_UNREACHABLE", message: /ECONNREFUSED/ }),
    assert.rejects(post(connect(url)), { message: /use https:\/\// }),
    assert.rejects(post(connect(url.replace("http", "https"))), { message: /use http:\/\// }),
  ]);
});

test("node sends a write to the next node if a TLS handshake stalls or breaks", async (t) => {
  for (const onData of [() => {}, (socket) => socket.end(), (socket) => socket.resetAndDestroy()]) {
    const broken = createTcpServer((socket) => socket.on("error", () => {}).once("data", () => onData(socket)));
    await once(broken.listen(0, "127.0.0.1"), "listening");
    t.after(() => broken.close());
    const { url, requests } = await serve(t, (response) => response.writeHead(200, JSON_TYPE).end("{}"));
    await post(connect(undefined, { urls: [`https://127.0.0.1:${broken.address().port}`, url] }));
    assert.equal(requests.filter(({ method }) => method === "POST").length, 1);
  }
});

test("calls share one listener on their signal", async (t) => {
  const { url } = await serve(t, () => {});
  const [client, controller] = [connect(url), new AbortController()];
  const calls = Array.from({ length: 32 }, () => assert.rejects(post(client, { signal: controller.signal }), { name: "AbortError" }));
  assert.equal(getEventListeners(controller.signal, "abort").length, 1);
  controller.abort();
  await Promise.all(calls);
  assert.equal(getEventListeners(controller.signal, "abort").length, 0);
});

test("node sends nothing for a call that is aborted before its connection is checked", async (t) => {
  const { url, requests } = await serve(t, (response) => response.writeHead(200, JSON_TYPE).end("{}"));
  const [client, controller] = [connect(url), new AbortController()];
  // Blocks the event loop.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  const aborted = post(client, { signal: controller.signal });
  controller.abort();
  await assert.rejects(aborted, { name: "AbortError" });
  await client.request("GET", "sys/mounts");
  assert.deepEqual(requests.map(({ method }) => method), ["GET"]);
});

test("node reuses a connection, and closes it before the announced timeout", async (t) => {
  let seconds = 600;
  const { url, requests } = await serve(t, (response) => response.writeHead(200, { ...JSON_TYPE, "keep-alive": `timeout=${seconds}` }).end("{}"));
  const client = connect(url);
  for (seconds of [600, 1, 2]) await post(client);
  assert.deepEqual(requests.map(({ socket }) => socket === requests[0].socket), [true, true, false]);
  await requests[2].closed;
});

test("node reuses no connection after the system has slept for over a minute", async (t) => {
  const { url, requests } = await serve(t, (response) => response.writeHead(200, { ...JSON_TYPE, "keep-alive": "timeout=600" }).end("{}"));
  const client = connect(url, { token: undefined, authMethod: "none" });
  const { now } = Date;
  let slept = 0;
  t.mock.method(Date, "now", () => now() + slept);
  for (slept of [0, 10_000, 71_000]) await post(client);
  assert.deepEqual(requests.map(({ socket }) => socket === requests[0].socket), [true, true, false]);
});

for (const transport of [undefined, "node"]) {
  test(`${transport ?? "fetch"} sends status queries beside a stalled read, which stays open`, async (t) => {
    let stalled;
    let queries = 0;
    const { url } = await serve(t, (response) => {
      if (response.req.url.startsWith("/v1/secret/")) {
        stalled ??= response;
        return;
      }
      response.writeHead(200, JSON_TYPE).end('{"ha_enabled":false,"is_self":false,"leader_address":""}');
      // By then, the read's first time limit has expired.
      if (stalled && ++queries === 6) stalled.writeHead(200, JSON_TYPE).end(secret("late"));
    });
    assert.equal((await connect(url, { transport, maxConcurrent: 1, timeout: 60 }).read(URI)).exposeString(), "late");
  });
}

test("node's clients share their connections, and request no compression", async (t) => {
  const { url, requests } = await serve(t, (response) => response.writeHead(200, { ...JSON_TYPE, "keep-alive": "timeout=600" }).end("{}"));
  for (const client of [connect(url), connect(url)]) {
    await post(client);
    client.close();
  }
  assert.equal(requests[0].socket, requests[1].socket);
  assert.deepEqual(requests[0].headers["accept-encoding"], ["identity"]);
});

test("node bypasses the global fetch, also in the Secrets API", async (t) => {
  const { url, stop } = await devServer();
  t.after(stop);
  const { mock } = t.mock.method(globalThis, "fetch");
  await connect(url).write(URI, "value");
  const env = { OPENBAO_URL: url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret", SECRETS_API_REQUIRE_AUTH: "false" };
  const api = new SecretsApi({ transport: "node", audit() {} });
  const secrets = [await Client.fromEnv(env, { transport: "node" }).read(URI), await api.read(URI, new Request("http://localhost/"), env)];
  assert.deepEqual([...secrets.map((value) => value.exposeString()), mock.callCount()], ["value", "value", 0]);
});

test("a wrong transport, or a setting that it can't apply, is an error", () => {
  const cases = [
    [{ transport: "http" }, /transport must be "node"/],
    [{ fetch }, /doesn't call the option fetch/],
    [{ transprt: "node" }, /did you mean transport/],
    [{ proxy: "http://127.0.0.1:1" }, /proxy.*the Node transport can't use/],
    [{ caPath: "/none.pem" }, /caPath.*ENOENT/],
  ];
  for (const [options, message] of cases) assert.throws(() => connect("https://127.0.0.1:1", options), { code: "INVALID_SETTING", message });
  connect("http://127.0.0.1:1", { transport: null, fetch }).close();
});

test("node warns once if it bypasses a proxy", (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const original = process.env;
  t.after(() => (process.env = original));
  process.env = { HTTPS_PROXY: "http://127.0.0.1:1" };
  for (const options of [{}, { tlsServerName: "bao" }]) connect("https://127.0.0.1:1", options).close();
  process.env.NO_PROXY = "127.0.0.1";
  connect("https://127.0.0.1:1").close();
  assert.deepEqual(mock.calls.map(({ arguments: [text] }) => text.match(/PROXY_BYPASSED: .*? with (\w+)/)[1]), ["transport", "tlsServerName"]);
});

test("a list keeps empty strings and newlines", async () => {
  for (const policies of [[], [""], ["", "ü", ""], ["a\nb", "c"]]) {
    const fetch = async () => Response.json({ data: { accessor: "a", policies, renewable: false, ttl: 0, creation_ttl: 0, num_uses: 0 } });
    assert.deepEqual((await connect("http://127.0.0.1:1", { transport: undefined, fetch }).lookupSelf()).policies, policies);
  }
});
