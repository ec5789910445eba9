// The scenario that every runtime runs: login, write, read, rotate, list, watch, denied access, tracing and failover.
// It then rotates through the Secrets API, with a token bound to a key that the runtime generated.

import { Client } from "baokit";

const TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/**
 * Throws if any result is unexpected.
 * @param {{ url: string, failing: string, api: string, tokens: string, roleId: string, secretId: string }} servers
 *   `failing` is a node of the same cluster that drops each read of a secret named `failover`. `tokens` issues an
 *   access token for a public key.
 */
export async function scenario({ url, failing, api, tokens, roleId, secretId }) {
  const options = { roleId, secretId, allowedMounts: ["secret"] };
  const client = new Client({ url, ...options });
  const folder = `openbao+kv2://secret/smoke/${crypto.randomUUID()}`;
  const uri = `${folder}/api`;

  await client.write(uri, { token: "old" });
  equal((await client.read(`${uri}#token`)).exposeString(), "old");
  const { oldVersion, newVersion } = await client.rotate(`${uri}#token`, "new");
  equal([oldVersion, newVersion], [1, 2]);
  equal((await client.read(uri)).expose(), { token: "new" });
  const names = [];
  for await (const name of client.list(`${folder}/`)) names.push(name);
  equal(names, ["api"]);

  const seen = [];
  for await (const { version } of client.watch(uri, { every: 0.2 })) {
    seen.push(version);
    if (version === 3) break;
    await client.write(uri, { token: "newest" });
  }
  equal(seen, [2, 3]);

  equal(await client.read("openbao+kv2://secret/others").catch(({ code }) => code), "PERMISSION_DENIED");
  equal(await client.read("openbao+kv2://elsewhere/a").catch(({ code }) => code), "TENANT_MOUNT_MISMATCH");

  let sent;
  const recordingFetch = (address, init) => {
    sent = new Headers(init.headers).get("traceparent");
    return fetch(address, init);
  };
  const traced = new Client({ url, ...options, fetch: recordingFetch });
  traced.observe({ onStart: () => TRACEPARENT });
  equal((await traced.read(`${uri}#token`)).exposeString(), "newest");
  // OpenBao's CORS would refuse the header.
  equal(sent, "document" in globalThis ? null : TRACEPARENT);
  traced.close();

  await client.write(`${folder}/failover`, { token: "there" });
  const both = new Client({ urls: [failing, url], ...options });
  equal((await both.read(`${folder}/failover#token`)).exposeString(), "there");
  client.close();
  both.close();

  const dpopKey = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, ["sign", "verify"]);
  const body = JSON.stringify(await crypto.subtle.exportKey("jwk", dpopKey.publicKey));
  const token = async () => (await fetch(tokens, { method: "POST", body })).text();
  const remote = Client.viaSecretsApi(api, token, { dpopKey, fetch: recordingFetch });
  remote.observe({ onStart: () => TRACEPARENT });
  equal((await remote.rotate(`${uri}#token`, "last")).newVersion, 4);
  equal((await remote.read(`${uri}#token`)).exposeString(), "last");
  equal(sent, TRACEPARENT);
  remote.close();
}

/** @param {unknown} found @param {unknown} wanted */
export function equal(found, wanted) {
  const texts = [found, wanted].map((value) => JSON.stringify(value));
  if (texts[0] !== texts[1]) throw new Error(`found ${texts[0]}, wanted ${texts[1]}`);
}
