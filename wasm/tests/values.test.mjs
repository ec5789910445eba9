// Tests values that would store something other than the intended password.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

const server = new DevServer();
const client = Client.fromEnv(server.env, { fetch: server.fetch });

/** Records the warnings of a test, and returns a function that lists their codes. */
function warningCodes(context) {
  const { mock } = context.mock.method(console, "warn", () => {});
  return () => mock.calls.map((call) => call.arguments.join(" ").match(/[A-Z_]{8,}/)?.[0]);
}

test("a rotation's length is an option", () => {
  assert.throws(() => client.rotation(40), { code: "INVALID_VALUE", message: /pass \{ length \}/ });
  assert.ok(client.rotation({ length: 40 }).operationId);
});

test("a rotation is refused as a value", async () => {
  const uri = "openbao+kv2://secret/rotation#token";
  await client.write(uri, "old");
  const rotation = client.rotation({ length: 40 });
  const refusal = { name: "TypeError", code: "INVALID_VALUE", message: /rotateWith\(\)/ };
  await assert.rejects(client.rotate(uri, rotation), refusal);
  await assert.rejects(client.write(uri, rotation), refusal);
  await assert.rejects(client.patch(uri, { nested: rotation }), refusal);
  await assert.rejects(client.kv2("secret").write("rotation", rotation), refusal);
  assert.throws(() => client.rotation({ value: rotation }), refusal);

  assert.deepEqual(rotation, { operationId: rotation.operationId });
  assert.equal((await client.rotateWith(uri, rotation)).newVersion, 2);
  assert.equal((await client.read(uri)).exposeString().length, 40);
});

test("a formatted secret is written with one warning", async (context) => {
  const codes = warningCodes(context);
  const uri = "openbao+kv2://secret/formatted";
  await client.write(`${uri}#password`, "canary");
  const secret = await client.read(`${uri}#password`);
  for (let round = 0; round < 2; round++) {
    await client.write(`${uri}#url`, `postgres://app:${secret.exposeString()}@db`);
    await client.write(`${uri}#url`, `postgres://app:${secret}@db`);
  }
  assert.equal((await client.read(`${uri}#url`)).expose(), "postgres://app:[redacted]@db");
  assert.deepEqual(codes(), ["REDACTED_TEXT_WRITTEN"]);
});

test("a rotation to an object around the value warns", async (context) => {
  const codes = warningCodes(context);
  const uri = "openbao+kv2://secret/wrapped#token";
  await client.write(uri, "old");
  await client.rotate(uri, { token: "new" });
  assert.deepEqual((await client.read(uri)).expose(), { token: "new" });
  assert.deepEqual(codes(), ["ROTATED_TO_UNLIKELY_VALUE"]);
});
