// Lists a secret's versions, reads an old one, and rolls back to it.

import { Client } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["secret"] });
// Write two versions, and list them.
const uri = "openbao+kv2://secret/app/api";
await client.write(uri, { token: "one" });
await client.write(uri, { token: "two" });
const history = await client.versions(uri);
for (const { version, createdTime } of history.versions) console.log(version, createdTime);
console.log(history.currentVersion); // prints 2

// Read an old version.
console.log((await client.read(`${uri}#token?version=1`)).exposeString()); // prints one

// Roll back.
const old = await client.read(`${uri}?version=1`);
console.log((await client.write(uri, old.expose())).newVersion); // prints 3
console.log((await client.read(`${uri}#token`)).exposeString()); // prints one

// Keep more versions.
await client.kv2("secret").patchMetadata("app/api", { maxVersions: 50 });
console.log((await client.metadata(uri)).maxVersions); // prints 50

client.close();
