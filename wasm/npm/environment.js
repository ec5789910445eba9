// Reads environment variables.

import { SETTING, mistake, optional, string } from "./shapes.js";

/** Returns `process.env`, if the platform has it. */
export const processEnvironment = () => /** @type {any} */ (globalThis).process?.env;

/** Returns `process.env`. Throws if the platform doesn't have it. */
export function ownEnvironment() {
  const env = processEnvironment();
  if (!env) throw mistake("this platform has no process.env: pass an environment as the first argument", SETTING);
  return env;
}

/**
 * Wraps `env` in a lookup that returns strings. A Worker's variables may also be numbers or booleans.
 * @param {any} env
 */
export function lookup(env) {
  const isRestricted = "Deno" in globalThis && env === processEnvironment();
  /** @type {(key: string) => unknown} */
  const read = (key) => (isRestricted && isDeniedVariant(key) ? undefined : env[key]);
  return {
    /** Returns a variable without checking its type. */
    value: read,
    /** @param {string} key */
    text(key) {
      const value = read(key);
      if (typeof value === "number" || typeof value === "boolean") return String(value);
      return optional(string)(value, key, SETTING);
    },
  };
}

/**
 * Returns the names of an environment's variables.
 * @param {object} env @returns {string[]}
 */
export function variableNames(env) {
  try {
    return Object.keys(env);
  } catch {
    // Deno may be permitted to read individual variables, but not to list them.
    return [];
  }
}

/**
 * Returns `true` if `key` has the byte-order mark that core also tries, and Deno doesn't permit it. Reading it would throw or prompt.
 * @param {string} key
 */
function isDeniedVariant(key) {
  const { Deno } = /** @type {any} */ (globalThis);
  if (!Deno?.permissions?.querySync || !key.startsWith("\uFEFF")) return false;
  return Deno.permissions.querySync({ name: "env", variable: key }).state !== "granted";
}
