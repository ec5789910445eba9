// Programs written against commit 71c713b8, for typed batches, PEM bytes and telemetry; never edited afterwards.
// tsc --strict compiles them, and Node runs them.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type Options, type Secret, type Settled, type Stats } from "baokit";

declare const process: { env: Record<string, string | undefined> };

const PATH = "71c713b8/javascript";
const SECRET = `openbao+kv2://secret/${PATH}`;

function connect(server: "DEV" | "REAL"): Client {
  return new Client({ url: process.env[`RELEASED_${server}_URL`], token: "root", allowedMounts: ["secret"], namespace: undefined });
}

test("readMany has a position for each URI of a literal", async () => {
  const client = connect("DEV");
  await client.write(`${SECRET}/many`, { user: "app" });
  const results: { 0: Settled<Secret>; 1: Settled<Secret> } = await client.readMany([`${SECRET}/many#user`, `${SECRET}/missing`]);
  assert(results[0].status === "fulfilled" && results[1].status === "rejected");
  assert.deepEqual([results[0].value.exposeString(), results[1].reason.code], ["app", "SECRET_NOT_FOUND"]);

  let reassigned: Settled<Secret>[] = await client.readMany([`${SECRET}/many#user`]);
  reassigned = reassigned.filter(({ status }) => status === "rejected");
  assert.deepEqual(reassigned, []);
});

test("stats and the full URL", async () => {
  const client = connect("DEV");
  const urls: unknown[] = [];
  await client.write(`${SECRET}/observed#user`, "app");
  client.observe({ includePaths: true, onEnd: (span) => void urls.push(span.attributes["url.full"]) });
  await client.read(`${SECRET}/observed#user`);
  assert(urls.includes(`${process.env.RELEASED_DEV_URL}/v1/secret/data/${PATH}/observed`));
  const { fallbackReads, staleCacheHits }: Stats = client.stats();
  assert.deepEqual([fallbackReads, staleCacheHits], [0, 0]);
});

test("PEM options take bytes", async () => {
  const issued = await connect("REAL").request("POST", "pki/issue/web", { common_name: "a.test" });
  const { data } = issued.expose<{ data: Record<string, string> }>();
  const bytes = (name: string) => new TextEncoder().encode(data[name]);
  const pems: Options = { caPem: bytes("issuing_ca"), clientCertificatePem: bytes("certificate"), clientKeyPem: bytes("private_key") };
  // This client sends nothing.
  const client = new Client({ url: "https://127.0.0.1:1", authMethod: "cert", ...pems });
  assert.deepEqual(client.settings.nodes, ["https://127.0.0.1:1"]);
  await client.close();
});
