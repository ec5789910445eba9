// Reads credential files in Node, Deno and Bun.

/**
 * Returns a function that reads a file. If it fails, only the error's code is reported to the application.
 * @param {string} path
 */
export function file(path) {
  return async () => {
    const fs = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:fs");
    if (!fs) throw Object.assign(new Error(), { code: "NO_FILES" });
    return fs.promises.readFile(path, "utf8");
  };
}
