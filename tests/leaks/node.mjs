// Creates, uses and closes many clients, and fails unless memory, threads and descriptors stay level. Linux only.
//
//     baokit-devserver node --expose-gc tests/leaks/node.mjs COUNT [PACKAGE]
//
// PACKAGE is the folder of the built npm package, by default target/npm.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const URIS = ["openbao+kv2://secret/leaks/first", "openbao+kv2://secret/leaks/second"];
const WARM_UP = 1000;
/** How much each figure may grow. Resident memory also depends on V8's compiler and on the spare capacity of its heap. */
const ALLOWED_GROWTH = { heapKiB: 2048, wasmKiB: 256, residentKiB: 65_536, threads: 0, descriptors: 4 };

const count = Number(process.argv[2]);
assert(Number.isSafeInteger(count) && count > 0 && globalThis.gc, "usage: node --expose-gc node.mjs COUNT [PACKAGE]");
const { OPENBAO_URL: url, OPENBAO_TOKEN: token } = process.env;
assert(url && token, "OPENBAO_URL or OPENBAO_TOKEN isn't set: run this under baokit-devserver");

const folder = process.argv[3] ?? fileURLToPath(new URL("../../target/npm", import.meta.url));
const require = createRequire(resolve(folder, "package.json"));
const { Client } = require("baokit");
// The module is already instantiated, so `initSync` only returns its exports.
const { memory } = require("./cjs/wasm/baokit.js").initSync();

/** Outlives all clients, like an application's shutdown signal. */
const { signal } = new AbortController();

/** Uses one client as a request handler would. The scope of its callbacks has the client. */
async function useClient(index) {
  // The periods are coprime, so that every combination occurs.
  const transport = index % 2 === 0 ? "node" : undefined;
  const credential = index % 3 === 0 ? token : () => token;
  const closesHandle = index % 5 !== 0;

  const client = new Client({ url, token: credential, transport, allowedMounts: ["secret"] });
  client.observe({ onEnd: () => client.stats() });
  const secrets = await Promise.all(URIS.map((uri) => client.read(uri, { signal, timeout: 20 })));
  assert.equal(secrets[0].expose().key, "value");
  const kept = await client.keep(URIS[0]);
  assert.equal(kept.current().value.expose().key, "value");
  if (closesHandle) await kept.close();
  client.close();
  await assert.rejects(client.read(URIS[0]), { code: "CLIENT_CLOSED" });
}

async function measureAfter(clients) {
  for (let index = 0; index < clients; index += 1) await useClient(index);
  // Finalizers run between collections, and `fetch` holds its cancelled timers for up to a second.
  for (let round = 0; round < 4; round += 1) {
    await sleep(400);
    globalThis.gc();
  }
  const { heapUsed, rss } = process.memoryUsage();
  return {
    heapKiB: Math.round(heapUsed / 1024),
    wasmKiB: memory.buffer.byteLength / 1024,
    residentKiB: rss / 1024,
    threads: readdirSync("/proc/self/task").length,
    descriptors: readdirSync("/proc/self/fd").length,
  };
}

const writer = new Client({ url, token, allowedMounts: ["secret"] });
for (const uri of URIS) await writer.write(uri, { key: "value" });
writer.close();

const before = await measureAfter(WARM_UP);
console.log(`after the warm-up: ${JSON.stringify(before)}`);
const after = await measureAfter(count);
console.log(`after ${count} clients: ${JSON.stringify(after)}`);

for (const [name, allowed] of Object.entries(ALLOWED_GROWTH)) {
  const growth = after[name] - before[name];
  if (growth > allowed) {
    console.error(`${name} grew by ${growth}, but may grow by only ${allowed}`);
    process.exitCode = 1;
  }
}
