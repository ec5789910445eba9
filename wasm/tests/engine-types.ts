// Uses the types of the engines and of baokit/pg, for `tsc --strict`.

import type { BaokitError, Certificate, Client, Code, DataKey, Json, Kept, Lease, Leased } from "baokit";
import { createPool } from "baokit/pg";
import pg from "pg";

export async function database(client: Client, uri: string): Promise<pg.Pool> {
  const leased: Leased = await client.lease(uri);
  const lease: Lease = await client.renewLease(uri, leased.leaseId, { increment: 60 });
  await client.revokeLease(uri, lease.leaseId);
  await using kept: Kept = await client.keep(uri, { timeout: 5 });
  for await (const { reason, value } of kept.changes()) if (reason === "expiring") value.expose<{ username: string }>();
  // @ts-expect-error: the credential comes from `kept`.
  createPool(pg, kept, { user: "app" });
  return createPool(pg, kept, { host: "127.0.0.1", max: 4 });
}

export async function login(kept: Kept): Promise<[string, string, number | null, Json]> {
  const { value, expiresAt } = kept.current();
  const { username, password } = value.expose();
  const whole = value.expose();
  if (typeof whole === "string") whole.toUpperCase();
  // @ts-expect-error: the value itself isn't `any`.
  whole satisfies number;
  await kept.writePem("web.pem");
  await kept.close({ timeout: 1 });
  return [username, password, expiresAt, whole];
}

export const finish = (client: Client, { approval }: BaokitError) => approval && client.sys().unwrap(approval.token);

export async function certificate(client: Client, uri: string): Promise<Certificate> {
  await client.keep(uri, { commonName: "a.test", ttl: 60 });
  return client.issue(uri, "a.test", { altNames: ["b.test"] });
}

export async function transit(client: Client, uri: string, input: Uint8Array): Promise<(Uint8Array | Code)[]> {
  const key = client.transit(uri, { context: input });
  (await key.verifyBatch([[input, await key.sign(input)]])) satisfies boolean[];
  (await key.verifyHmacBatch([[input, await key.hmac(input)]])) satisfies boolean[];
  const { plaintext }: DataKey = await key.dataKey({ bits: 512 });
  await key.encryptBatch([plaintext.expose()], { contexts: [input] });
  // @ts-expect-error: a plaintext is bytes.
  await key.encrypt("text");
  const results = await key.decryptBatch([await key.encrypt(input)]);
  return results.map((it) => (it.status === "fulfilled" ? it.value.expose() : it.reason.code));
}

export async function rotation(client: Client, uri: string): Promise<number | undefined> {
  await client.rotateApplied(uri, client.rotation(), { apply: (old) => old?.version, test: async (next) => next.expose(), undo() {} });
  const [first] = await client.readMany([uri]);
  return first.status === "fulfilled" ? first.value.version : undefined;
}

export async function scheduled(client: Client, uri: string): Promise<string[]> {
  const steps = { apply() {}, test() {}, undo() {} };
  const daily = client.rotation({ ifOlderThan: 86_400 });
  await client.rotateApplied(uri, daily, { ...steps, create: async (_old, generated) => ({ password: generated.exposeString() }) });
  const unrelated = { ...steps, create: (table: string) => table.length };
  await client.rotateApplied(uri, daily, unrelated);
  return (await client.rotationStatus(uri)).map((status) => status.state);
}
