// Checks the types of a client's settings, and converts them for core.

import { warn } from "./host.js";
import { closest } from "./options.js";
import { NAMES, camelCase, snakeCase } from "./setting-names.js";
import { SETTING_TYPES } from "./setting-types.js";
import { SETTING, boolean, mistake, object, optional, pemText, string, strings, wrong } from "./shapes.js";

// The module imports it from this file.
export { camelCase };

/** @param {unknown} value @param {string} name @param {string} code */
function number(value, name, code) {
  return typeof value === "number" ? value : wrong(name, "a number", code, value);
}

/** Converts an object of strings to the JSON that core parses. @param {any} value @param {string} name @param {string} code */
function map(value, name, code) {
  // A `Headers` or a `Map` has no enumerable properties, so it would count as empty.
  const entries = Symbol.iterator in object(value, name, code) ? [...value] : Object.entries(value);
  return JSON.stringify(Object.fromEntries(entries.map(([key, text]) => [key, string(text, `each of ${name}`, code)])));
}

/** @type {Record<string, (value: unknown, name: string, code: string) => unknown>} */
const CHECKS = { boolean, map, number, pem: pemText, string, strings };

/** Logs a warning from core about the settings. @param {string} text */
export const warnOfSetting = (text) => warn(camelCase(text));

/** Returns the settings after checking their names and types. @param {object} options */
export function checked(options) {
  /** @type {Record<string, any>} */
  const result = {};
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(SETTING_TYPES, name)) {
      const suggestion = closest(name, NAMES);
      throw mistake(`unknown option ${name}${suggestion ? `: did you mean ${suggestion}?` : ""}`, SETTING);
    }
    result[name] = optional(CHECKS[SETTING_TYPES[name]])(value, name, SETTING);
  }
  return result;
}

/**
 * Returns alternating names and values in core's spelling: `maxConcurrent: 8` becomes `max_concurrent` and `8`.
 * @param {Record<string, any>} options
 */
export function texts(options) {
  const text = (/** @type {unknown} */ value) => (typeof value !== "number" || Number.isInteger(value) ? String(value) : value.toFixed(9));
  // Keep the table's order: core needs a certificate before its key.
  const given = Object.keys(SETTING_TYPES).filter((name) => options[name] !== undefined);
  return given.flatMap((name) => [snakeCase(name), text(options[name])]);
}
