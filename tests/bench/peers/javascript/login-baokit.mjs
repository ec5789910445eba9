// Logs in with baokit, prints the secrets that the arguments name, and waits for the end of the input.

import { Client } from "baokit";

const uris = process.argv.slice(2).map((path) => `openbao+kv2://secret/${path}#token`);
const results = await Client.fromEnv().readMany(uris);
console.log(results.map((result) => result.value.expose()).join(" "));
process.stdin.resume();
