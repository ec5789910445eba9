// Keeps a secret up to date, and reacts to each change.

import { Client } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["secret"] });

/** Stands in for another process, which replaces the secret and then deletes it. */
async function changeElsewhere(seen) {
  if (seen === 1) await client.write("openbao+kv2://secret/app/api#token", "two");
  else await client.delete("openbao+kv2://secret/app/api");
}

await client.write("openbao+kv2://secret/app/api#token", "one");

// Keep the current value in memory.
const kept = await client.keep("openbao+kv2://secret/app/api");
console.log(kept.current().value.expose().token); // prints one
await kept.close();

// React to each change.
const uri = "openbao+kv2://secret/app/api";
for await (const change of client.watch(uri, { every: 1 })) {
  if (change.isDeleted) break;
  const token = await client.read(`${uri}#token`, { minVersion: change.version });
  console.log("reloading", token.exposeString()); // prints reloading one
  await changeElsewhere(change.version);
}

client.close();
