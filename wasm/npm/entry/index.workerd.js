// The entry for Workers, where a module is imported as such.

import module from "../wasm/baokit_bg.wasm";
import { warmUp } from "../warm-up.js";
import { initSync } from "../wasm/baokit.js";

initSync({ module });
warmUp();

export * from "../client.js";
