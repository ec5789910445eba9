// The package in workerd: bundled as users bundle it, driven over loopback. It may reach nothing but
// this machine.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, before, test } from "node:test";
import { Client } from "baokit";
import { missing } from "./missing.mjs";
import { devServer, realServer, silentServer } from "./servers.mjs";
import { appRole } from "./smoke.mjs";
import { serveWorker } from "./worker-host.mjs";

let workerd;

before(async () => (workerd = await serveWorker("worker.mjs")));
after(() => workerd?.stop());

async function ask(route, parameters = {}, signal = AbortSignal.timeout(20_000)) {
  const answer = await fetch(`${workerd.url}/${route}?${new URLSearchParams(parameters)}`, { signal });
  return answer.text();
}

test("the dev server without a socket", async () => {
  assert.equal(await ask("model"), "smoke: ok");
});

for (const [name, server] of [["dev", devServer], ["real", realServer]]) {
  test(`the ${name} server`, { skip: name === "real" && missing.openbao }, async (t) => {
    const { url, stop } = await server();
    t.after(stop);
    assert.equal(await ask("smoke", { url, name: "workerd" }), "smoke: ok");
  });
}

test("requests that share a client log in once and do not hang, though each lives in a context of its own", async (t) => {
  const { url, stop } = await devServer();
  t.after(stop);
  const credential = await appRole({ Client, url });
  const root = new Client({ url, token: "root", allowedMounts: ["secret"] });
  await root.write("openbao+kv2://secret/smoke/shared", { token: "value" });
  const parameters = {
    OPENBAO_URL: url, OPENBAO_ROLE_ID: credential.roleId, OPENBAO_SECRET_ID: credential.secretId,
    uri: "openbao+kv2://secret/smoke/shared#token",
  };
  // More than may be in flight at once, so that they wait for places as well as for the log-in.
  const texts = await Promise.all(Array.from({ length: 200 }, () => ask("shared", parameters)));
  assert.deepEqual(new Set(texts), new Set(["value"]));
  const accessors = (await root.request("LIST", "auth/token/accessors")).expose().data.keys;
  assert.equal(accessors.length, 2, "the root token's and that of the one log-in");
  const complaints = workerd.log.filter((line) => /different request|never|hang/i.test(line));
  assert.deepEqual(complaints, []);
});

test("identity tokens and files are refused without a request", async (t) => {
  const silent = await silentServer();
  t.after(silent.stop);
  assert.match(await ask("refused", { url: silent.url }), /only Node .* the function jwt\n.*\/secret: NO_FILES: this runtime can't read files/);
  assert.equal(silent.requests(), 0);
});

test("a secret is watched", async (t) => {
  const { url, stop } = await devServer();
  t.after(stop);
  assert.equal(await ask("watch", { url }), "1,2");
});

for (const count of [31, 10_000]) {
  test(`readMany reads ${count} secrets`, async () => {
    assert.equal(await ask("many", { count }, AbortSignal.timeout(150_000)), `${count}`);
  });
}

test("an abort leaves no request running", async (t) => {
  const silent = await silentServer();
  t.after(silent.stop);
  // Tells when the silent server was asked.
  const asked = createServer((_, response) => {
    const timer = setInterval(() => silent.requests() && (clearInterval(timer), response.end("asked")), 10);
    response.on("close", () => clearInterval(timer));
  });
  asked.listen(0, "127.0.0.1");
  await once(asked, "listening");
  t.after(() => asked.close());
  const found = await ask("abort", { url: silent.url, asked: `http://127.0.0.1:${asked.address().port}` });
  assert.match(found, /^TimeoutError/);
  await silent.closed;
  assert.equal(silent.open(), 0);
});

test("a request that is gone gives its place back", async (t) => {
  const silent = await silentServer();
  t.after(silent.stop);
  const gone = ask("narrow", { url: silent.url }, AbortSignal.timeout(300));
  await assert.rejects(gone, { name: "TimeoutError" });
  await new Promise((resolve) => setTimeout(resolve, 3500));
  const requests = silent.requests();
  assert.equal(await ask("narrow", { url: silent.url }), "DEADLINE_EXCEEDED secret/data/a");
  assert.equal(silent.requests(), requests + 1);
});

test("others log in soon if the request that did so is gone", async (t) => {
  let logIns = 0;
  const server = createServer(({ url }, response) => {
    const answer = (document) => response.setHeader("Content-Type", "application/json").end(JSON.stringify(document));
    if (!url.endsWith("/login")) return answer({ data: { data: { token: "value" }, metadata: { version: 1, created_time: "" } } });
    // The first is never answered.
    if ((logIns += 1) > 1) answer({ auth: { client_token: "token", lease_duration: 3600 } });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => (server.closeAllConnections(), server.close()));
  const url = `http://127.0.0.1:${server.address().port}`;
  assert.equal(await ask("leave", { url }), "gone");
  // Within their deadline, which is shorter than they would wait for a log-in that is slow.
  assert.deepEqual(new Set(await Promise.all(Array.from({ length: 20 }, () => ask("hasty", { url })))), new Set(["value"]));
  assert.equal(logIns, 2);
});
