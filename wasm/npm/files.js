// Reads credential files in Node, Deno and Bun.

/**
 * Returns a function that reads a file, or `undefined` if the runtime has no files. If it fails, only the error's code
 * is reported to the application.
 * @param {string} path
 */
export function file(path) {
  const fs = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:fs");
  return fs ? () => fs.promises.readFile(path, "utf8") : undefined;
}
