// For each line of input, reads the URIs that the arguments name with `readMany`, and prints their values in one line.

import { createInterface } from "node:readline";
import { Client } from "baokit";

const client = Client.fromEnv();
for await (const _ of createInterface({ input: process.stdin })) {
  const results = await client.readMany(process.argv.slice(2));
  console.log(results.map((result) => result.value?.expose() ?? result.reason).join(" "));
}
