// Replaces one key of a secret with check-and-set.

import { Client } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["secret"] });
await client.write("openbao+kv2://secret/app/db", { user: "app", password: "old" });
const change = await client.rotate("openbao+kv2://secret/app/db#password", "new");
console.log(change.oldVersion, change.newVersion); // prints 1 2
console.log((await client.read("openbao+kv2://secret/app/db#user")).exposeString()); // prints app
client.close();
