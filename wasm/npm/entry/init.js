// The entry point for tools that can't load the WebAssembly module automatically. The application supplies it.

import { initSync } from "../wasm/baokit.js";

/** @param {WebAssembly.Module | BufferSource} module */
export function init(module) {
  initSync({ module });
}

export * from "../client.js";
