// Tests values that would store something other than the intended password.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

const server = new DevServer();
const client = Client.fromEnv(server.env, { fetch: server.fetch });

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

test("a formatted secret is refused", async () => {
  const uri = "openbao+kv2://secret/formatted";
  await client.write(`${uri}#password`, "canary");
  const secret = await client.read(`${uri}#password`);
  await client.write(`${uri}#url`, `postgres://app:${secret.exposeString()}@db`);
  await assert.rejects(client.write(`${uri}#url`, `postgres://app:${secret}@db`), { code: "INVALID_VALUE" });
  assert.equal((await client.read(`${uri}#url`)).expose(), "postgres://app:canary@db");
});

const ROTATIONS = {
  rotate: (uri, value, mustExist) => client.rotate(uri, value, { mustExist }),
  rotateWith: (uri, value, mustExist) => client.rotateWith(uri, client.rotation({ value, mustExist })),
};

for (const [name, rotate] of Object.entries(ROTATIONS)) {
  test(`${name} needs an existing value of the same shape, unless mustExist is false`, async () => {
    const uri = `openbao+kv2://secret/shape/${name}`;
    await client.write(uri, { token: "old" });
    for (const mustExist of [undefined, null, true]) {
      await assert.rejects(rotate(`${uri}#tokn`, "new", mustExist), { code: "FRAGMENT_NOT_FOUND" });
      await assert.rejects(rotate(`${uri}#token`, { token: "new" }, mustExist), { code: "INVALID_VALUE" });
    }
    await assert.rejects(async () => rotate(`${uri}#token`, "new", "false"), { name: "TypeError", message: /mustExist must be a boolean/ });
    assert.equal((await client.read(uri)).version, 1);

    assert.equal((await rotate(`${uri}#other`, "new", false)).created, "key");
    await rotate(`${uri}#token`, 40, false);
    assert.deepEqual((await client.read(uri)).expose(), { token: 40, other: "new" });
  });
}

test("a value that repeats one string or array is refused before it is serialized", async () => {
  const uri = "openbao+kv2://secret/large";
  const repeat = (item) => Array(5000).fill(item);
  const megabyte = "x".repeat(2 ** 20);
  // The refusal must have the fields of core's own error.
  const refused = Client.fromEnv(server.env, { fetch: async () => Response.json({ errors: ["request body too large"] }, { status: 413 }) });
  const { family, httpStatus, retryable, advice } = await refused.write(uri, { key: "x" }).catch((error) => error);
  const refusal = { name: "BaokitError", code: "VALUE_TOO_LARGE", family, httpStatus, retryable, advice, tries: 0 };
  for (const items of [repeat(megabyte), repeat({ [megabyte]: 1 }), repeat(repeat(repeat(0)))]) {
    await assert.rejects(client.write(uri, { items }), refusal);
  }
});
