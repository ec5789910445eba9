// Compares the latency of a read with a plain fetch, alternating between them sequentially in one process. Prints the
// medians, and the memory growth after the first tenth of the reads.
//
//   cargo run -p baokit-devserver -- node --expose-gc latency.mjs [READS]

import { Client } from "baokit";

const reads = Number(process.argv[2] ?? 10_000);
const { OPENBAO_URL: url, OPENBAO_TOKEN: token } = process.env;
const uri = "openbao+kv2://secret/latency";
const client = Client.fromEnv();
await client.write(uri, { user: "app", token: "x".repeat(32) });

const readers = {
  "plain fetch": async () => {
    const response = await fetch(`${url}/v1/secret/data/latency`, { headers: { "X-Vault-Token": token } });
    return JSON.parse(await response.text()).data.data;
  },
  baokit: async () => (await client.read(uri)).expose(),
};

/** Returns the MiB in use after garbage collection: the JavaScript heap plus wasm memory and buffers. */
async function memory() {
  for (let round = 0; round < 5; round += 1) {
    globalThis.gc?.();
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  const { heapUsed, external } = process.memoryUsage();
  return (heapUsed + external) / 2 ** 20;
}

const times = Object.keys(readers).map(() => new Float64Array(reads));
let before;
for (let at = 0; at < reads; at += 1) {
  if (at === Math.floor(reads / 10)) before = await memory();
  for (const [index, read] of Object.values(readers).entries()) {
    const began = performance.now();
    await read();
    times[index][at] = performance.now() - began;
  }
}
const medians = times.map((all) => 1000 * all.sort()[Math.floor(reads / 2)]);
for (const [index, name] of Object.keys(readers).entries()) console.log(`${name}: ${medians[index].toFixed()} µs`);
console.log(`more: ${(medians[1] - medians[0]).toFixed()} µs; memory: ${((await memory()) - before).toFixed(2)} MiB more`);
client.close();
process.exit();
