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
      const value = env[key];
      if (typeof value === "number" || typeof value === "boolean") return String(value);
      return optional(string)(value, key, SETTING);
    },
  };
}
