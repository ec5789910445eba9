// Reads the secrets three times, prints the milliseconds of each time, and waits for the end of the input.
// Usage: node distant.mjs baokit|node-vault many|all|loop PATH...

import assert from "node:assert/strict";
import { Client } from "baokit";
import vault from "node-vault";

const [library, method, ...paths] = process.argv.slice(2);
const client = library === "baokit" ? Client.fromEnv() : vault();
const uri = (path) => `openbao+kv2://secret/${path}#token`;

async function read(path) {
  if (library === "baokit") return (await client.read(uri(path))).expose();
  return (await client.read(`secret/data/${path}`)).data.data.token;
}

async function readAll() {
  if (method === "many") return (await client.readMany(paths.map(uri))).map((result) => result.value.expose());
  if (method === "all") return Promise.all(paths.map(read));
  const tokens = [];
  for (const path of paths) tokens.push(await read(path));
  return tokens;
}

const times = [];
for (let round = 0; round < 3; round++) {
  const began = performance.now();
  assert.deepEqual(await readAll(), paths);
  times.push(performance.now() - began);
}
console.log(times.join(" "));
process.stdin.resume();
