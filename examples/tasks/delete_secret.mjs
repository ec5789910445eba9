// Deletes and restores a secret, removes a key, and destroys versions.

import { Client } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["secret"] });
// Delete the newest version.
const uri = "openbao+kv2://secret/app/api";
await client.write(uri, { user: "app", token: "one" });
await client.delete(uri);
await client.read(uri).catch((error) => console.log(error.code)); // prints SECRET_DELETED

// Restore it.
const { currentVersion } = await client.versions(uri);
await client.undelete(uri, [currentVersion]);
console.log((await client.read(`${uri}#token`)).exposeString()); // prints one

// Remove one key.
await client.patch(uri, { token: null });
console.log((await client.read(uri)).expose()); // prints { user: 'app' }

// Destroy one version.
await client.destroy(uri, [1]);
console.log((await client.versions(uri)).versions.map((version) => version.destroyed)); // prints [ true, false ]

// Destroy the whole secret.
await client.kv2("secret").destroySecret("app/api");
console.log((await client.list("openbao+kv2://secret/app/")).names); // prints []

client.close();
