// Tests `joinUri` with the cases that all languages share.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { joinUri } from "baokit";

test("joinUri matches the shared vectors", () => {
  const { cases } = JSON.parse(readFileSync("uri_join.json", "utf8"));
  assert(cases.length > 0);
  for (const { about, folder, name, key, canonical, code } of cases) {
    if (code) assert.throws(() => joinUri(folder, name, key), { code }, about);
    else assert.equal(joinUri(folder, name, key), canonical, about);
  }
});

test("joinUri rejects arguments that aren't strings", () => {
  const folder = "openbao+kv2://secret/";
  for (const values of [[7, "app"], [folder], [folder, "app", { key: "token" }]]) assert.throws(() => joinUri(...values), TypeError);
});
