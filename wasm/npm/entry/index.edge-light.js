// The entry point for Next.js edge routes, which import a compiled WebAssembly module.

import module from "../wasm/baokit_bg.wasm?module";
import { initSync } from "../wasm/baokit.js";

// Next.js compiles the module in another realm, so `instanceof` would fail without this prototype.
initSync({ module: Object.setPrototypeOf(module, WebAssembly.Module.prototype) });

export * from "../client.js";
