// Resolves references in `process.env`, which each runtime implements differently. Prints "ok".

import assert from "node:assert/strict";
import { Client, resolveReferences } from "baokit";
import { DevServer } from "baokit/testing";

const URI = "openbao+kv2://secret/app";
const server = new DevServer();
const client = Client.fromEnv(server.env, { fetch: server.fetch });
await client.write(URI, { token: "value", ports: [1] });
Object.assign(process.env, { TOKEN: `${URI}#token`, PORTS: `${URI}#ports`, DSN: `optional:${URI}#dsn` });
await resolveReferences(process.env, { client });
assert.deepEqual([process.env.TOKEN, process.env.PORTS, process.env.DSN], ["value", "[1]", undefined]);
console.log("ok");
