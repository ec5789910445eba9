// Finds the references in an object, and warns about those that can't be replaced. Core classifies each string.

import { BaokitError } from "./error.js";
import { warn } from "./host.js";
import { mistake } from "./shapes.js";
import { TextDecoder } from "./text.js";
import { classify, classifySetting, isOwnSetting, rejectEncoded } from "./wasm/baokit.js";

const MAX_DEPTH = 64;
const MAX_VALUES = 1_000_000;
/** How much of a buffer is searched. */
const MAX_BYTES = 65_536;

/**
 * @typedef {object} Slot A reference, which may be broken.
 * @property {any} container
 * @property {string} key
 * @property {string} name The keys that lead to it, joined by dots.
 * @property {string} reference
 * @property {BaokitError | undefined} error Why the reference is broken.
 * @property {boolean} isOptional
 */

/**
 * Returns `true` for an array or a plain object, also from another realm.
 * @param {unknown} value
 */
function isContainer(value) {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** @param {unknown} value */
export function isEnvironment(value) {
  return value === /** @type {any} */ (globalThis).process?.env;
}

/**
 * @param {unknown} value @param {boolean} isVariable
 * @returns {{ kind?: string, advice?: string, error?: BaokitError }}
 */
function inspect(value, isVariable) {
  try {
    if (typeof value === "string") return classifySetting(value, isVariable);
    if (isBytes(value)) rejectEncoded(decode(value));
    return {};
  } catch (error) {
    if (error instanceof BaokitError) return { error };
    throw error;
  }
}

/**
 * Returns the slots in document order, and warns about the values that stay.
 * @param {object} settings @param {Set<string>} literal
 */
export function search(settings, literal) {
  /** @type {Slot[]} */
  const slots = [];
  /** @type {[string, unknown][]} */
  const others = [];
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
      if (literal.has(name) || isOwnSetting(key) || (key === "CREDENTIAL" && container.ENGINE === "baokit.django")) continue;
      const { kind, advice, error } = inspect(value, isEnvironment(container));
      if (isContainer(value)) {
        visit(value, `${name}.`, depth + 1);
        if (!Array.isArray(value)) others.push([name, Object.keys(value)]);
      } else if (kind === "reference" || kind === "optional" || error) {
        slots.push({ container, key, name, reference: value, error, isOptional: kind === "optional" });
      } else if (advice) {
        warn(`${name} isn't a reference, and stays as it is: if it means a secret, ${advice}`);
      } else {
        others.push([name, value]);
      }
    }
  }

  visit(settings, "", 0);
  for (const [name] of others.filter(([, value]) => containsReference(value, seen))) {
    warn(`${name} contains a reference that stays unresolved: call resolveReferences first and derive it afterwards, or list it in literal`);
  }
  return slots;
}

/**
 * Returns `true` if there is a reference anywhere in `root`.
 * @param {unknown} root @param {Set<unknown>} searched The containers whose references are replaced.
 */
function containsReference(root, searched) {
  // Iteration includes the values that are added meanwhile, each once.
  const values = new Set([root]);
  for (const value of values) {
    if (typeof value === "string") {
      // A password in a URL is percent-encoded.
      const { kind } = classify(value.replace(/%[2-7][\da-f]/gi, decodeURIComponent));
      if (kind !== "text" && kind !== "mistake") return true;
    } else if (!searched.has(value) && values.size < MAX_VALUES) {
      for (const part of parts(value)) values.add(part);
    }
  }
  return false;
}

/**
 * Returns the contents of a built-in type, also from another realm. Runs no getter of a plain object.
 * @param {any} value @returns {Iterable<unknown>}
 */
function parts(value) {
  if (isContainer(value)) return Object.values(Object.getOwnPropertyDescriptors(value)).map((property) => property.value);
  const type = typeOf(value);
  if (["Set", "Map", "Headers", "URLSearchParams"].includes(type)) return value;
  if (isBytes(value)) return [decode(value)];
  return type === "URL" ? [value.href] : [];
}

/**
 * Returns the name of a built-in type, also from another realm.
 * @param {unknown} value
 */
function typeOf(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** @param {unknown} value @returns {value is Uint8Array | ArrayBuffer} */
function isBytes(value) {
  return ["Uint8Array", "ArrayBuffer"].includes(typeOf(value));
}

/** @param {Uint8Array | ArrayBuffer} bytes */
function decode(bytes) {
  return new TextDecoder().decode(bytes.slice(0, MAX_BYTES));
}
