// Generates a value, and resumes the rotation by its operation ID.

import { Client } from "baokit";

const uri = "openbao+kv2://secret/app/cache#password";

const client = Client.fromEnv(process.env, { allowedMounts: ["secret"] });
await client.write(uri, "old");
const rotation = client.rotation();
const { operationId } = rotation; // store this first
console.log((await client.rotateWith(uri, rotation)).newVersion); // prints 2

const resumed = client.rotation({ operationId });
console.log((await client.rotateWith(uri, resumed)).newVersion); // prints 2
console.log((await client.read(uri)).exposeString().length); // prints 32
client.close();
