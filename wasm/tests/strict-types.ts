// Uses the package with the strictest compiler options, and without the DOM library or a runtime's types.

import { Client, type Secret, type Settled, joinUri, resolveReferences } from "baokit";
import wasm from "baokit/baokit.wasm";
import { init } from "baokit/init";
import { SecretsApi } from "baokit/service";
import { DevServer } from "baokit/testing";

declare const text: string | undefined;
declare const count: number | undefined;
declare const flag: boolean | undefined;
declare const bytes: Uint8Array;

init(wasm);
init(bytes);
const server = new DevServer({ rootToken: text });
const client = new Client({ url: text, token: text, timeout: count, caPem: bytes, clientKeyPem: bytes, fetch: server.fetch });
export const api = new SecretsApi({ token: undefined, fetch: undefined, jwt: undefined });

export async function undefinedOptions(uri: string): Promise<void> {
  await client.read(uri, { timeout: count, minVersion: count, strong: flag, signal: undefined });
  await client.kv2("secret").write("app", {}, { cas: count });
  await client.patch(joinUri("openbao+kv2://secret/", "app", undefined), {}, { cas: count });
  await client.kv2("secret").writeConfig({ maxVersions: count });
  await client.kv2("secret").patchMetadata("app", { maxVersions: count });
  await client.keep(uri, { commonName: "app", ttl: count });
  await client.transit(uri, { hashAlgorithm: text }).dataKey({ bits: undefined });
  await client.sys().appRole("approle").putRole("app", { tokenTtl: count });
  await client.sys().raft().join("https://leader", { caPem: bytes, retry: flag });
  await resolveReferences({}, { client: undefined });
  client.watch(uri, { every: count });
}

export async function destructuring(uris: string[]): Promise<(string | undefined)[]> {
  const [first, second] = await client.readMany(["openbao+kv2://secret/a#b", "openbao+kv2://secret/a#c"], null);
  const all: Settled<Secret>[] = await client.readMany(uris);
  const [unknown] = await client.readMany(uris);
  // @ts-expect-error: the list may be empty.
  void unknown.status;
  // @ts-expect-error: the read may have failed.
  first.value.expose();
  const text = second.status === "fulfilled" ? second.value.exposeString() : second.reason.code;
  return [text, ...all.map((result) => ("value" in result ? result.value.exposeString() : result.reason.code))];
}
