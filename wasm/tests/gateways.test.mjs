// Tests what a gateway, a proxy or a Worker's limits do to a client.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { Client, resolveReferences } from "baokit";
import { DevServer } from "baokit/testing";

const URI = "openbao+kv2://secret/app";

/** Returns a client whose `fetch` passes each request through `wrap`. */
function wrapped(wrap, options = {}) {
  const server = new DevServer();
  return Client.fromEnv(server.env, { fetch: (url, init) => server.fetch(url, wrap(init)), ...options });
}

const WRAPPERS = {
  "spreads them into an object": ({ headers }) => ({ ...headers, "x-gateway": "key" }),
  "spreads them into an array": ({ headers }) => [...headers, ["x-gateway", "key"]],
  "appends to them": ({ headers }) => Object.assign(headers, { [headers.length]: ["x-gateway", "key"] }),
  "converts them to Headers": ({ headers }) => new Headers([...new Headers(headers), ["x-gateway", "key"]]),
  "converts them to an object": ({ headers }) => ({ ...Object.fromEntries(headers), "x-gateway": "key" }),
};
for (const [name, wrap] of Object.entries(WRAPPERS)) {
  test(`a fetch keeps the headers if it ${name}`, async () => {
    const names = new Set();
    const client = wrapped((init) => {
      const headers = new Headers(wrap(init));
      for (const [key] of headers) names.add(key);
      return { ...init, headers };
    });
    assert.equal((await client.write(URI, { a: "1" })).newVersion, 1);
    assert.deepEqual([names.has("x-gateway"), names.has("x-vault-token"), names.has("0")], [true, true, false]);
  });
}

test("the option headers takes an object, a Map or Headers", async () => {
  const fields = { "CF-Access-Client-Secret": "canary-header" };
  for (const headers of [fields, new Map(Object.entries(fields)), new Headers(fields)]) {
    const sent = new Set();
    const record = (init) => {
      sent.add(new Headers(init.headers).get("cf-access-client-secret"));
      return init;
    };
    await wrapped(record, { headers }).write(URI, { a: "1" });
    assert.deepEqual([...sent], ["canary-header"]);
  }
  for (const headers of ["a: b", { a: undefined }, { "X-Vault-Token": "canary-header" }]) {
    assert.throws(() => wrapped(null, { headers }), (error) => error.code === "INVALID_SETTING" && !error.message.includes("canary"));
  }
});

const proxyError = new Error("Proxy response (407) !== 200 when HTTP Tunneling");
const FINAL = [
  ["the subrequest limit", new Error("Too many subrequests."), "LOCAL_IO", /used up its subrequests/],
  ["an unbound fetch", new TypeError("Illegal invocation: function called with incorrect `this` reference."), "LOCAL_IO", /without its object/],
  ["a wrong proxy password", new TypeError("fetch failed", { cause: proxyError }), "INVALID_SETTING", /407/],
];
for (const [name, exception, code, message] of FINAL) {
  test(`${name} is final, and isn't blamed on the network`, async () => {
    let requests = 0;
    const fail = () => {
      requests += 1;
      throw exception;
    };
    await assert.rejects(wrapped(fail, { timeout: 2 }).request("POST", "secret/data/app", {}), { code, message });
    assert.equal(requests, 1);
  });
}

test("an unreachable server's error names a proxy that fetch ignores", async (t) => {
  const { env } = process;
  t.after(() => Object.assign(process, { env }));
  process.env = { HTTPS_PROXY: "http://127.0.0.1:2" };
  const client = new Client({ url: "http://127.0.0.1:3", token: "token", allowedMounts: ["secret"], timeout: 1 });
  await assert.rejects(client.read(URI), { code: "SERVER_UNREACHABLE", message: /HTTPS_PROXY is set/ });
});

test("connections that a NAT has dropped cost the Node transport one attempt", async (t) => {
  const count = 10;
  const used = new Set();
  const waiting = [];
  const lost = [];
  const server = createServer((request, response) => {
    // A query while the connections are still being opened must not count as one of them.
    if (request.url === "/v1/sys/leader" && lost.length === 0) {
      response.writeHead(200, { "content-type": "application/json", connection: "close" }).end('{"ha_enabled":false}');
      return;
    }
    if (used.has(request.socket)) {
      lost.push(request.url);
      return;
    }
    used.add(request.socket);
    waiting.push(response);
    if (used.size < count) return;
    for (const each of waiting.splice(0)) each.setHeader("content-type", "application/json").end("{}");
  });
  server.keepAliveTimeout = 120_000;
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const client = new Client({ url: `http://127.0.0.1:${server.address().port}`, token: "token", transport: "node" });
  await Promise.all(Array.from({ length: count }, () => client.request("GET", "sys/audit")));
  await client.request("GET", "sys/audit");
  // The liveness query for that attempt also takes an idle connection.
  assert.deepEqual(lost, ["/v1/sys/audit", "/v1/sys/leader"]);
});

test("the error of many failed references stays short", async () => {
  const references = Array.from({ length: 900 }, (_, index) => [`KEY_${index}`, `${URI}/${index % 300}#a`]);
  const resolving = resolveReferences(Object.fromEntries(references), { client: wrapped((init) => init) });
  await assert.rejects(resolving, ({ message }) => message.split("\n").length === 21 && message.endsWith("\n840 more references failed"));
});
