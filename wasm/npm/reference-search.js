// Finds the references in an object. docs/command.md defines them, and the Python package has the same rules.

import { warn } from "./host.js";
import { mistake } from "./shapes.js";

const OPTIONAL = "optional:";
// Neither a transit URI nor an allowed mount, such as `openbao+database:database`.
const PROVIDER = /^(?!openbao\+transit:\/\/)(openbao|hashicorp)\+(?!\w+:[^/#][^#]*$)/i;
const MISSPELT = /^(openbao|bao|vault|hashicorp)([+-](kv[12]?|database|pki|lease))?:\/\//i;
const QUOTES = /^["'`“‘]+/;
const MAX_DEPTH = 64;
const MAX_VALUES = 1_000_000;

/**
 * @typedef {object} Slot A reference, or a string with a placeholder.
 * @property {any} container
 * @property {string} key
 * @property {string} name The keys that lead to it, joined by dots.
 * @property {string | undefined} uri Absent for a placeholder.
 * @property {boolean} isOptional
 */

/** @param {string} text */
const withoutOptional = (text) => (text.startsWith(OPTIONAL) ? text.slice(OPTIONAL.length) : text);
/** @param {string} text */
const isReference = (text) => PROVIDER.test(withoutOptional(text).trimStart());
/** @param {string} text */
const hasPlaceholder = (text) => text.split("{{").some((part, index) => index > 0 && isReference(part.replace(/^\{?\s*/, "")));

/**
 * Returns `true` for an array or a plain object, also from another realm.
 * @param {unknown} value
 */
function isContainer(value) {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/**
 * Returns the slots in document order, and warns about near misses.
 * @param {object} settings @param {Set<string>} literal
 */
export function search(settings, literal) {
  /** @type {Slot[]} */
  const slots = [];
  const seen = new Set();
  let count = 0;

  /** @param {any} container @param {string} prefix @param {number} depth */
  function visit(container, prefix, depth) {
    if (seen.has(container)) return;
    seen.add(container);
    const entries = Object.entries(container);
    count += entries.length;
    if (depth > MAX_DEPTH || count > MAX_VALUES) {
      throw mistake(`the settings have more than ${MAX_DEPTH} levels or ${MAX_VALUES} values: pass a part of them`);
    }
    for (const [key, value] of entries) {
      const name = prefix + key;
      if (literal.has(name) || (key === "CREDENTIAL" && container.ENGINE === "baokit.django")) continue;
      if (isContainer(value)) visit(value, `${name}.`, depth + 1);
      if (typeof value !== "string") continue;
      const unquoted = value.replace(QUOTES, "");
      if (isReference(value)) {
        slots.push({ container, key, name, uri: withoutOptional(value), isOptional: value.startsWith(OPTIONAL) });
      } else if (hasPlaceholder(value)) {
        slots.push({ container, key, name, uri: undefined, isOptional: false });
      } else if (isReference(unquoted) || MISSPELT.test(withoutOptional(unquoted))) {
        warn(`${name} isn't a reference, and stays as it is: if it means a secret, write openbao+kv2://… without quotes`);
      }
    }
  }

  visit(settings, "", 0);
  return slots;
}
