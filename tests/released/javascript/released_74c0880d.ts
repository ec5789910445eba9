// Programs written against commit 74c0880d, for `destroySecret` and `headers`; never edited afterwards.
// tsc --strict compiles them, and Node runs them.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type Options, type SecretsApiOptions } from "baokit";

declare const process: { env: Record<string, string | undefined> };

const PATH = "74c0880d/javascript";
const SECRET = `openbao+kv2://secret/${PATH}`;
const ROOT: Options = { url: process.env.RELEASED_DEV_URL, token: "root", allowedMounts: ["secret"] };

test("destroySecret erases the whole secret", async () => {
  const client = new Client(ROOT);
  await client.write(`${SECRET}/destroyed`, { user: "app" });
  await client.kv2("secret").destroySecret(`${PATH}/destroyed`, { timeout: 60 });
  await assert.rejects(client.read(`${SECRET}/destroyed`), { code: "SECRET_NOT_FOUND" });
});

test("every request has the gateway's headers", async () => {
  const seen = new Set<string | null>();
  const { headers }: SecretsApiOptions = { headers: { "X-Gateway": "key" } };
  const client = new Client({
    ...ROOT,
    headers,
    fetch: (url, init) => {
      seen.add(new Headers(init.headers).get("X-Gateway"));
      return fetch(url, { ...init, headers: { ...init.headers } });
    },
  });
  await client.write(`${SECRET}/gateway`, { user: "app" });
  assert.deepEqual([...seen], ["key"]);
});
