// Writes a secret, reads and changes its keys, and handles a missing secret.

import { Client } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["secret"] });
// Write all keys.
const uri = "openbao+kv2://secret/app/db";
await client.write(uri, { user: "app", password: "one" });

// Read one key, then all.
console.log((await client.read(`${uri}#password`)).exposeString()); // prints one
console.log((await client.read(uri)).expose().user); // prints app

// Change some keys.
await client.write(`${uri}#password`, "two");
await client.patch(uri, { password: "three", host: "db.example.com" });
console.log((await client.read(`${uri}#user`)).exposeString()); // prints app

// Handle a missing secret.
try {
  await client.read("openbao+kv2://secret/app/missing");
} catch (error) {
  if (!error.isNotFound) throw error;
  console.log("no such secret"); // prints no such secret
}

client.close();
