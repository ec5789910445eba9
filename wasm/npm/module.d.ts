// The type of baokit/baokit.wasm, for tools that import WebAssembly modules.

import type { WebAssemblyModule } from "./helper-types.js";

declare const module: WebAssemblyModule;
export default module;
