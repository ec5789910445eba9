// Loads the package as a Worker does, and reads a secret after the warm-up. With `--trace-wasm-compilation-times`, V8 prints
// each function that it compiles.

import { readFileSync, writeSync } from "node:fs";

// The package detects Workers by this class.
globalThis.WebSocketPair = class {};
const { initSync } = await import("./node_modules/baokit/wasm/baokit.js");
const { Client } = await import("./node_modules/baokit/client.js");
const { warmUp } = await import("./node_modules/baokit/warm-up.js");

initSync({ module: readFileSync("node_modules/baokit/wasm/baokit_bg.wasm") });
// Node's HTTP parser is WebAssembly too.
await (await fetch(`${process.env.OPENBAO_URL}/v1/sys/health`)).text();
writeSync(1, `warm: ${await warmUp()}\n`);
await Client.fromEnv().read("openbao+kv2://secret/smoke/app#token");
