// The types of baokit/init.

import type { WebAssemblyModule } from "./helper-types.js";

export * from "./index.js";

/**
 * Instantiates the client's WebAssembly module, which this entry point doesn't include. Call it once, before anything
 * else.
 */
export function init(module: WebAssemblyModule | ArrayBuffer | ArrayBufferView): void;
