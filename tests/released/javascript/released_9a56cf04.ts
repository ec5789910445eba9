// Programs written against commit 9a56cf04, for `keep`, transit and `readMany`; never edited afterwards.
// tsc --strict compiles them, and Node runs them.

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  Client, type KeepOptions, type Kept, type KeptValue, type Options, type Plaintext, type Secret, type Settled, type Transit,
  type TransitOptions,
} from "baokit";

declare const process: { env: Record<string, string | undefined> };

const SECRET = "openbao+kv2://secret/9a56cf04/javascript";
const ORDERS = "openbao+transit://transit/orders";
const DATA = Uint8Array.of(0, 255, 42);

function connect(server: "DEV" | "REAL", options: Options = {}): Client {
  const allowedMounts = ["secret", "openbao+database:database", "openbao+transit:transit", "openbao+pki:pki"];
  return new Client({ url: process.env[`RELEASED_${server}_URL`], token: "root", allowedMounts, ...options });
}

function ok<T>(item: Settled<T>): T {
  if (item.status === "rejected") throw item.reason;
  return item.value;
}

const code = (item: Settled<unknown>) => (item.status === "rejected" ? item.reason.code : undefined);
const field = (kept: KeptValue, name: string) => (kept.value.expose() as Record<string, string>)[name];
const bytes = (text: string) => new TextEncoder().encode(text);

test("readMany", async () => {
  const client = connect("DEV");
  await client.write(`${SECRET}/many`, { user: "app", port: 5432 });
  const uris = [`${SECRET}/many#user`, `${SECRET}/many`, `${SECRET}/many#host`, `${SECRET}/missing`];
  const items: Settled<Secret>[] = await client.readMany(uris, { timeout: 60 });
  assert.deepEqual([ok(items[0]).exposeString(), ok(items[1]).expose()], ["app", { user: "app", port: 5432 }]);
  assert.deepEqual(items.map(code), [undefined, undefined, "FRAGMENT_NOT_FOUND", "SECRET_NOT_FOUND"]);
});

test("keep replaces a secret and a database user", async () => {
  const client = connect("DEV", { keepTokenAlive: true });
  const signal = AbortSignal.timeout(120_000);
  await client.write(`${SECRET}/kept#password`, "one");
  const user: Kept = await client.keep("openbao+database://database/app", { timeout: 60 });
  const first: KeptValue = user.current();
  assert.deepEqual([first.generation, first.reason], [1, "initial"]);

  const secret = await client.keep(`${SECRET}/kept#password`);
  assert.equal(secret.current().value.exposeString(), "one");
  await client.write(`${SECRET}/kept#password`, "two");
  // This takes a second, after which the user is old enough to be replaced.
  const updated = await secret.refresh({ signal });
  assert.deepEqual([updated.value.exposeString(), updated.generation, updated.reason], ["two", 2, "updated"]);
  await secret.close();

  const second = await user.refresh();
  assert.deepEqual([second.generation, second.reason], [2, "rejected"]);
  assert(field(second, "username") !== field(first, "username"));
  const seen: number[] = [];
  for await (const value of user.changes({ signal })) {
    seen.push(value.generation);
    await user.close();
  }
  assert.deepEqual(seen, [2]);
  assert.throws(() => user.current(), { code: "CLIENT_CLOSED" });
  await client.close();
});

test("keep a certificate", async () => {
  const options: KeepOptions = { commonName: "a.test", altNames: ["b.test"], ipSans: ["127.0.0.1"], uriSans: ["spiffe://a/b"], ttl: 600 };
  const kept = await connect("REAL").keep("openbao+pki://pki/web", options);
  assert(field(kept.current(), "certificate").includes("BEGIN CERTIFICATE"));
  assert(field(kept.current(), "private_key").includes("PRIVATE KEY"));
  await kept.close();
});

test("transit", async () => {
  const client = connect("REAL");
  const options: TransitOptions = { context: bytes("tenant") };
  const key: Transit = client.transit(ORDERS, options);
  const plaintext: Plaintext = await key.decrypt(await key.rewrap(await key.encrypt(DATA, { timeout: 60 })));
  assert.deepEqual(plaintext.expose(), DATA);
  const [ciphertext] = (await key.rewrapBatch((await key.encryptBatch([DATA])).map(ok))).map(ok);
  const [bad, good] = await key.decryptBatch(["malformed", ciphertext]);
  assert.deepEqual([code(bad), ok(good).expose()], ["REQUEST_REJECTED", DATA]);

  const row = client.transit(ORDERS, { ...options, associatedData: bytes("row 1") });
  const bound: string = await row.encrypt(DATA);
  assert.deepEqual((await row.decrypt(bound)).expose(), DATA);
  await assert.rejects(key.decrypt(bound), { code: "REQUEST_REJECTED" });

  const signer = client.transit("openbao+transit://transit/signer", { hashAlgorithm: "sha2-512", signatureAlgorithm: "pkcs1v15" });
  assert.equal(await signer.verify(DATA, await signer.sign(DATA)), true);
  const [signature] = (await signer.signBatch([DATA])).map(ok);
  assert.deepEqual((await signer.verifyBatch([[DATA, signature], [bytes("other"), signature]])).map(ok), [true, false]);
});
