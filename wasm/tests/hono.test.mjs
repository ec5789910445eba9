// Tests the tenants guide's snippet, which mounts the Secrets API in Hono.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";

import { Client } from "baokit";
import { SecretsApi } from "baokit/service";
import { DevServer } from "baokit/testing";

const require = createRequire(`${process.env.BAOKIT_TOOLS}/`);
const { Hono } = require("hono");
const { mount } = require("hono/mount");

const URI = "openbao+kv2://secret/app#token";

test("a mounted API gets the tenant's settings, the connection and the context", async (t) => {
  t.mock.method(console, "warn", () => {});
  const server = new DevServer();
  await Client.fromEnv(server.env, { fetch: server.fetch }).write(URI, "value");
  const events = [];
  const api = new SecretsApi({ fetch: server.fetch, audit: async (event) => events.push(event) });
  const acme = { ...server.env, TENANT_ID: "acme", SECRETS_API_REQUIRE_AUTH: "false", TRUSTED_PROXY_CIDRS: "127.0.0.1/32" };

  const app = new Hono();
  const serveAcme = (request, env, ctx) => api.fetch(request, { ...env, ...acme }, ctx);
  app.all("/acme/*", mount(serveAcme));

  const request = new Request(`http://localhost/acme/api/secrets/value?uri=${encodeURIComponent(URI)}`, { headers: { "x-node-id": "one" } });
  const waitUntil = t.mock.fn();
  const response = await app.fetch(request, { incoming: { socket: { remoteAddress: "127.0.0.1" } } }, { waitUntil });
  assert.equal((await response.json()).value, "value");
  assert.deepEqual([events.at(-1).tenant_id, events.at(-1).node_id], ["acme", "one"]);
  assert(waitUntil.mock.callCount() > 0);
});
