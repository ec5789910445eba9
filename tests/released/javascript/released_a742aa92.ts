// A program written against commit a742aa92, for `isNotFound` and `serverStatus`; never edited afterwards.
// tsc --strict compiles it, and Node runs it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { BaokitError, Client } from "baokit";

declare const process: { env: Record<string, string | undefined> };

test("an error says that the secret is missing", async () => {
  const client = new Client({ url: process.env.RELEASED_DEV_URL, token: "root", allowedMounts: ["secret"] });
  await client.request("GET", "/sys/mounts");
  const error = await client.read("openbao+kv2://secret/a742aa92/javascript").catch((thrown: unknown) => thrown);
  if (!(error instanceof BaokitError)) throw new Error("expected a BaokitError");
  const status: [boolean, number | undefined] = [error.isNotFound, error.serverStatus];
  assert.deepEqual(status, [true, 404]);
});
