// The entry point for tools that can't use the others: the application supplies the WebAssembly module.

import { initSync } from "../wasm/baokit.js";

/** @param {WebAssembly.Module | BufferSource} module */
export function init(module) {
  initSync({ module });
}

export * from "../client.js";
