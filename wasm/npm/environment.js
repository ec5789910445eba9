// Reads environment variables.

import { SETTING, mistake, optional, string } from "./shapes.js";

/** Returns `process.env`. Throws if the platform doesn't have it. */
export function ownEnvironment() {
  const env = /** @type {any} */ (globalThis).process?.env;
  if (!env) throw mistake("this platform has no process.env: pass an environment as the first argument", SETTING);
  return env;
}

/**
 * Wraps `env` in a lookup that returns strings. A Worker's variables may also be numbers or booleans.
 * @param {any} env
 */
export function lookup(env) {
  return {
    /** @param {string} key */
    text(key) {
      if (isDeniedVariant(env, key)) return undefined;
      const value = env[key];
      if (typeof value === "number" || typeof value === "boolean") return String(value);
      return optional(string)(value, key, SETTING);
    },
  };
}

/**
 * Returns `true` if `key` has the byte-order mark that core also tries, and Deno doesn't permit it. Reading it would throw or prompt.
 * @param {unknown} env @param {string} key
 */
function isDeniedVariant(env, key) {
  const { Deno, process } = /** @type {any} */ (globalThis);
  if (!Deno?.permissions?.querySync || !key.startsWith("\uFEFF") || env !== process?.env) return false;
  return Deno.permissions.querySync({ name: "env", variable: key }).state !== "granted";
}
