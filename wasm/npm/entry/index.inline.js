// The entry point for browsers, Deno, Bun and bundlers. The module is embedded, so that no bundler can drop it.

import { isWorker } from "../exchange.js";
import encoded from "../wasm/baokit_base64.js";
import { initSync } from "../wasm/baokit.js";
import { decode } from "./base64.js";

try {
  initSync({ module: decode(encoded) });
} catch (cause) {
  if (!isWorker) throw cause;
  const advice = 'with Next, add "baokit" to serverExternalPackages in next.config; with another bundler, set the export condition workerd';
  throw new Error(`Workers can't compile the WebAssembly module that baokit embeds for other runtimes; ${advice}`, { cause });
}

export * from "../client.js";
