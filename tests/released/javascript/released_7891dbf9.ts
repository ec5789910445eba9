// A program written against commit 7891dbf9, for `cas` and `joinUri`; never edited afterwards.
// tsc --strict compiles it, and Node runs it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, joinUri } from "baokit";

declare const process: { env: Record<string, string | undefined> };

const FOLDER = "openbao+kv2://secret/7891dbf9/javascript/";

test("a form is saved only over its own version", async () => {
  const client = new Client({ url: process.env.RELEASED_DEV_URL, token: "root", allowedMounts: ["secret"] });
  const uri: string = joinUri(FOLDER, "wifi office");
  await client.write(uri, { "C#": "first" }, { cas: 0 });
  const opened = await client.read(uri);
  await client.patch(uri, { "C#": "second" }, { cas: opened.version });
  const outcome = await client.patch(uri, { "C#": "third" }, { cas: opened.version }).catch((error) => error.code);
  assert.equal(outcome, "CAS_CONFLICT");
  assert.equal((await client.read(joinUri(FOLDER, "wifi office", "C#"))).expose(), "second");
});
