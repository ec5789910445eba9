// Tests the schemes openbao+kv1 and openbao+lease on the in-memory server.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

const { env, fetch } = new DevServer();
const client = Client.fromEnv(env, { fetch, allowedMounts: ["secret", "openbao+kv1:legacy", "openbao+lease:queue"] });

test("KVv1 can be read, listed and copied, but not changed", async () => {
  await client.request("POST", "sys/mounts/legacy", { type: "kv" });
  await client.request("POST", "legacy/app/db", { password: "old" });
  const uri = "openbao+kv1://legacy/app/db";
  const secret = await client.read(`${uri}#password`);
  assert.deepEqual([secret.exposeString(), secret.version], ["old", 0]);
  assert.deepEqual((await client.list("openbao+kv1://legacy/app/")).names, ["db"]);
  assert.equal((await client.copy(uri, "openbao+kv2://secret/db")).newVersion, 1);
  const results = await client.readMany([uri, "openbao+kv2://secret/db", `${uri}#typo`]);
  assert.deepEqual(results.map((it) => it.value?.expose() ?? it.reason.code), [{ password: "old" }, { password: "old" }, "FRAGMENT_NOT_FOUND"]);
  await assert.rejects(client.write(uri, {}), { code: "UNSUPPORTED_ENGINE" });
});

test("openbao+lease works with lease and keep", async () => {
  await client.request("POST", "sys/mounts/queue", { type: "database" });
  await client.request("POST", "queue/roles/app", { default_ttl: "1h" });
  const uri = "openbao+lease://queue/app";
  const { leaseId } = await client.lease(uri);
  assert.equal((await client.renewLease(uri, leaseId)).leaseId, leaseId);
  await client.revokeLease(uri, leaseId);
  const kept = await client.keep(uri);
  assert.deepEqual(Object.keys(kept.current().value.expose()).sort(), ["password", "username"]);
  await kept.close();
});
