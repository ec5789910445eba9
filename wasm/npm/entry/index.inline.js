// The entry point for browsers, Deno, Bun and bundlers. The module is embedded, so that no bundler can drop it.

import encoded from "../wasm/baokit_base64.js";
import { initSync } from "../wasm/baokit.js";
import { decode } from "./base64.js";

initSync({ module: decode(encoded) });

export * from "../client.js";
