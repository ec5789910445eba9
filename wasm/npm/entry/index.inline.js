// The entry for browsers, Deno, Bun and bundlers: the module is part of the code, so that no tool can lose it.

import encoded from "../wasm/baokit_base64.js";
import { initSync } from "../wasm/baokit.js";
import { decode } from "./base64.js";

initSync({ module: decode(encoded) });

export * from "../client.js";
