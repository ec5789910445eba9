// Waits for work that only background timers trigger, and then leaves everything open. It must print "ok" and exit.

import assert from "node:assert/strict";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

async function main() {
  const server = new DevServer();
  const client = Client.fromEnv(server.env, { fetch: server.fetch, keepTokenAlive: true, allowedMounts: ["secret", "openbao+database:database"] });
  await client.request("POST", "sys/mounts/database", { type: "database" });
  await client.request("POST", "database/roles/app", { default_ttl: 3, max_ttl: 3 });
  for await (const { generation } of (await client.keep("openbao+database://database/app")).changes()) {
    if (generation > 1) break;
  }
  await client.write("openbao+kv2://secret/tls", { private_key: "key", certificate: "certificate" });
  const writing = (await client.keep("openbao+kv2://secret/tls")).writePem("idle.pem");
  if (globalThis.Deno || globalThis.Bun) await assert.rejects(writing, { code: "NOT_SUPPORTED" });
  else await writing;
  // The secret was just read, so the background task waits for a second before it reads it again.
  await client.write("openbao+kv2://secret/app#password", "old");
  const kept = await client.keep("openbao+kv2://secret/app#password");
  await client.write("openbao+kv2://secret/app#password", "ok");
  await new Promise((resolve) => setTimeout(resolve, 10));
  return (await kept.refresh()).value.exposeString();
}

main().then(console.log);
