// Benchmark driver for tests/lib/peers.py. Each input line is a number of reads to run with the named client.

import { createInterface } from "node:readline";

async function reader(client) {
  if (client === "baokit") {
    const { Client } = await import("baokit");
    const ours = Client.fromEnv();
    return async () => (await ours.read("openbao+kv2://secret/bench")).expose();
  }
  const { default: vault } = await import("node-vault");
  const theirs = vault({ endpoint: process.env.OPENBAO_URL, token: process.env.OPENBAO_TOKEN });
  return async () => (await theirs.read("secret/data/bench")).data.data;
}

const read = await reader(process.argv[2]);
await read();
console.log("ready");
for await (const line of createInterface({ input: process.stdin })) {
  for (let left = Number(line); left > 0; left--) await read();
  console.log("done");
}
process.exit();
