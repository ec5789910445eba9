// Tests the package's layout, which decides its size and how fast Node starts.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, realpathSync } from "node:fs";
import { createRequire } from "node:module";
import { join, relative } from "node:path";
import { test } from "node:test";

const require = createRequire(import.meta.url);
const PACKAGE = realpathSync("node_modules/baokit");
/** The ES module behind each export. */
const SOURCES = { baokit: "client.js", "baokit/service": "service.js", "baokit/testing": "testing.js", "baokit/pg": "pg.js" };

for (const [kind, load] of Object.entries({ import: 'import("baokit")', require: 'require("baokit")' })) {
  test(`${kind} loads two scripts, and not the embedded module`, () => {
    const script = `Promise.resolve(${load}).then(() => console.log(JSON.stringify(Object.keys(require.cache))))`;
    const loaded = JSON.parse(execFileSync(process.execPath, ["-e", script], { encoding: "utf8", timeout: 60_000 }));
    assert.deepEqual(loaded.map((file) => relative(PACKAGE, file)), ["entry/index.node.cjs", "cjs/shared.js"]);
  });
}

test("each module is embedded once", () => {
  const files = readdirSync(PACKAGE, { recursive: true }).filter((file) => /\.c?js$/.test(file));
  // The base64 of WebAssembly's magic number.
  const embedding = files.filter((file) => readFileSync(join(PACKAGE, file), "utf8").includes('"AGFzbQ'));
  assert.deepEqual(embedding.sort(), ["baokit", "service", "testing"].map((name) => `wasm/${name}_base64.js`));
});

for (const [name, source] of Object.entries(SOURCES)) {
  test(`import and require of ${name} give the same objects, under the source's names`, async () => {
    const [imported, required, original] = [await import(name), require(name), await import(join(PACKAGE, source))];
    assert.deepEqual(Object.keys(required).sort(), Object.keys(original));
    for (const [key, value] of Object.entries(required)) {
      assert.equal(imported[key], value, key);
      if (/^[A-Z]/.test(key)) assert.equal(value.name, original[key].name);
    }
  });
}

test("all entry points share the client's classes", () => {
  const { BaokitError, Client, SecretValue } = require("baokit");
  for (const name of ["sys", "init"]) assert.equal(require(`baokit/${name}`).Client, Client);
  assert.equal(require("baokit/service").BaokitError, BaokitError);
  assert.equal(require("baokit/service").SecretValue, SecretValue);
});
