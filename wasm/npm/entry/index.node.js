// The entry point for Node. The build converts it to CommonJS, which serves both `import` and `require`, so that an
// application loads only one copy.

import { initSync } from "../wasm/baokit.js";

// @ts-expect-error: `Buffer` is left undeclared, because the other files also run in browsers.
initSync({ module: readModule() ?? Buffer.from(require("../wasm/baokit_base64.js").default, "base64") });

/**
 * Reads the module's file, which is faster than decoding the embedded copy and needs less memory. Returns `undefined`
 * in a bundle: a bundler with custom conditions also selects this entry point, and doesn't copy the file.
 */
function readModule() {
  // Only a CommonJS loader sets this. In a bundle, `__dirname` could lead to the module of another version.
  if (!module.filename) return undefined;
  try {
    // Jest's mocks replace `require("node:fs")`.
    const fs = /** @type {any} */ (globalThis).process.getBuiltinModule("node:fs");
    // File tracers such as nft recognize a path that starts with `__dirname`.
    return fs.readFileSync(`${__dirname}/../wasm/baokit_bg.wasm`);
  } catch {
    return undefined;
  }
}

export * from "../client.js";
