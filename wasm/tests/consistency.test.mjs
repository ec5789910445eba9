// Tests the setting `consistency` in Node and in web pages, and the option `strong` where the shared flows don't.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

const PAGE = "https://app.example";
const OTHER = "https://bao.example";
const ENV = { OPENBAO_URL: OTHER, OPENBAO_TOKEN: "unused" };

const consistency = (options, env = ENV) => Client.fromEnv(env, options).settings.consistency;

function enterPage(t) {
  globalThis.location = { origin: PAGE };
  t.after(() => delete globalThis.location);
}

test("the option overrides the variable", () => {
  assert.equal(consistency({ consistency: "session" }), "session");
  assert.equal(consistency({ consistency: "leader" }, { ...ENV, OPENBAO_CONSISTENCY: "session" }), "leader");
});

test("a page of another origin uses session, and rejects leader", (t) => {
  enterPage(t);
  assert.equal(consistency({}), "session");
  assert.equal(consistency({ urls: [PAGE, OTHER] }), "session");
  assert.equal(Client.describeSettings(ENV).consistency, "session");
  const rejection = { code: "INVALID_SETTING", message: /consistency.*CORS.*use session/ };
  assert.throws(() => consistency({ consistency: "leader" }), rejection);
  assert.throws(() => consistency({}, { ...ENV, OPENBAO_CONSISTENCY: "leader" }), rejection);
});

test("a page of the server's own origin uses leader", (t) => {
  enterPage(t);
  assert.equal(consistency({ url: PAGE }), "leader");
  assert.equal(consistency({ url: PAGE, consistency: "leader" }), "leader");
});

test("strong wraps a read and subkeys, also in a page", async (t) => {
  enterPage(t);
  const server = new DevServer();
  const client = Client.fromEnv(server.env, { fetch: server.fetch });
  await client.write("openbao+kv2://secret/app#token", "one");
  server.clearRequests();
  assert.equal((await client.read("openbao+kv2://secret/app#token", { strong: true })).exposeString(), "one");
  assert.deepEqual((await client.kv2("secret").subkeys("app", { strong: true })).expose(), { token: null });
  assert.equal(server.requests.filter(({ target }) => target === "/v1/sys/wrapping/unwrap").length, 2);
  await assert.rejects(client.kv2("secret").read("app", { strong: "yes" }), /strong must be/);
});
