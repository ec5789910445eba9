// Checks that the test of the escape leaves no promise hook enabled. Run it with `--no-async-context-frame`.

import { executionAsyncId } from "node:async_hooks";
import { Client } from "baokit";

const fetch = async () => Response.json({ value: "secret", version: 1 });
await Client.viaSecretsApi("https://api.example", () => "token", { fetch }).read("openbao+kv2://secret/app/api#token");

// Node removes its hooks in a later microtask.
await new Promise(setImmediate);
await Promise.resolve();
// Only a hook gives a promise's continuation an ID.
console.log(executionAsyncId() === 0 ? "ok" : "promises are still tracked");
