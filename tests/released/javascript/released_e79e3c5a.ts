// Programs written against commit e79e3c5a, for logins, telemetry, references and more engines; never edited afterwards.
// tsc --strict compiles them, and Node runs them.

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  BaokitError, Client, type DataKey, type LoginRequest, type Observer, type OperationStats, type Options, type Outcome, type Settled,
  type Span, type Stats, type Wrapped, resolveReferences,
} from "baokit";

declare const process: {
  env: Record<string, string | undefined>;
  getBuiltinModule(name: "node:fs"): { readFileSync(path: string, encoding: "utf8"): string };
};

const SECRET = "openbao+kv2://secret/e79e3c5a/javascript";
const ORDERS = "openbao+transit://transit/orders";
const DATA = Uint8Array.of(0, 255, 42);

function connect(server: "DEV" | "REAL", options: Options = { token: "root" }): Client {
  const allowedMounts = ["secret", "openbao+lease:database", "openbao+transit:transit", "openbao+pki:pki", "openbao+kv1:legacy"];
  return new Client({ url: process.env[`RELEASED_${server}_URL`], allowedMounts, ...options });
}

function ok<T>(item: Settled<T>): T {
  if (item.status === "rejected") throw item.reason;
  return item.value;
}

const bytes = (text: string) => new TextEncoder().encode(text);

test("strong reads, over Node's transport", async () => {
  const client = connect("REAL", { token: "root", consistency: "session", transport: "node" });
  await client.write(`${SECRET}/strong`, { user: "app" });
  const secret = await client.read(`${SECRET}/strong`, { strong: true });
  assert.deepEqual([secret.expose().user, secret.expose<{ user: string }>().user], ["app", "app"]);
  assert.equal((await client.kv2("secret").read("e79e3c5a/javascript/strong", { strong: true })).version, 1);
  await client.close({ timeout: 60 });
});

test("observer and stats", async () => {
  const client = connect("DEV", { token: "root", cacheTtl: 600 });
  const [uri, missing] = [`${SECRET}/observed#user`, `${SECRET}/missing`];
  const ended: unknown[] = [];
  const observer: Observer = {
    includePaths: true,
    onStart: () => "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
    onEnd(span: Span, outcome: Outcome) {
      if (span.kind === "operation") ended.push([span.name, span.attributes["baokit.uri"], outcome.error]);
    },
  };
  await client.write(uri, "app");
  client.observe(observer);
  await client.read(uri);
  await client.read(uri);
  await assert.rejects(client.read(missing), { code: "SECRET_NOT_FOUND" });
  assert.deepEqual(ended, [["baokit.read", uri, null], ["baokit.read", uri, null], ["baokit.read", missing, "SECRET_NOT_FOUND"]]);

  const { operations, attempts, failovers, cacheHits, tokenTtl, credentialTtls }: Stats = client.stats();
  assert.deepEqual([attempts > 0, failovers, cacheHits, tokenTtl, credentialTtls], [true, 0, 1, null, {}]);
  const failed: OperationStats[] = operations.filter(({ code }) => code !== null);
  assert.deepEqual(failed.map(({ operation, code, calls }) => [operation, code, calls]), [["read", "SECRET_NOT_FOUND", 1]]);
});

test("login function and approval", async () => {
  connect("REAL", { authRole: "app", jwt: async () => "jwt" });
  const login = async (): Promise<LoginRequest> => ({ path: "auth/userpass/login/app", body: { password: "password" } });
  const client = connect("REAL", { login });
  const error: unknown = await client.sys().putPolicy("deferred", "# none").catch((thrown: unknown) => thrown);
  assert(error instanceof BaokitError && error.code === "APPROVAL_REQUIRED");
  const approval: Wrapped | undefined = error.approval;
  assert(approval?.accessor);
  await assert.rejects(client.sys().unwrap(approval.token), BaokitError);
});

test("resolveReferences", async () => {
  const [client, uri] = [connect("DEV"), `${SECRET}/settings#user`];
  await client.write(uri, "app");
  const settings = { db: { user: uri }, raw: uri, extra: `optional:${SECRET}/missing#key` };
  assert.deepEqual(await resolveReferences(settings, { client, literal: ["raw"] }), { db: { user: "app" }, raw: uri });
});

test("KVv1, leases and PEM files", async () => {
  const client = connect("REAL");
  assert.equal((await client.read("openbao+kv1://legacy/app#user")).exposeString(), "app");
  const certificate = await client.keep("openbao+pki://pki/web", { commonName: "a.test" });
  await certificate.writePem("e79e3c5a.pem");
  assert(process.getBuiltinModule("node:fs").readFileSync("e79e3c5a.pem", "utf8").includes("PRIVATE KEY"));
  await certificate.close();

  const kept = await connect("DEV").keep("openbao+lease://database/app");
  assert.equal(typeof kept.current().expiresAt, "number");
  await kept.close({ timeout: 60 });
});

test("data keys, HMACs and contexts", async () => {
  const client = connect("REAL");
  const dataKey: DataKey = await client.transit(ORDERS, { context: bytes("one") }).dataKey();
  const wrapped: string = await client.transit(ORDERS, { context: bytes("two") }).wrappedDataKey({ bits: 512 });
  const key = client.transit(ORDERS);
  const [first, second] = (await key.decryptBatch([dataKey.ciphertext, wrapped], { contexts: [bytes("one"), bytes("two")] })).map(ok);
  assert.deepEqual([first.expose(), second.expose().length], [dataKey.plaintext.expose(), 64]);
  assert.equal(await key.verifyHmac(DATA, await key.hmac(DATA)), true);
  const [hmac] = (await key.hmacBatch([DATA])).map(ok);
  assert.deepEqual((await key.verifyHmacBatch([[DATA, hmac], [bytes("other"), hmac]])).map(ok), [true, false]);
});
