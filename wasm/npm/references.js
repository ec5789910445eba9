// Replaces the KV references in an object, such as `process.env`, with their values.

import { BaokitError } from "./error.js";
import { warn } from "./host.js";
import { checkOptions } from "./options.js";
import { isEnvironment, search } from "./reference-search.js";
import { mistake, wrong } from "./shapes.js";

/** @typedef {import("./reference-search.js").Slot} Slot */
/** @typedef {{ value: unknown } | BaokitError | undefined} Result `undefined` is a missing optional secret. */
/** @typedef {{ Client: any, readReferences: (client: any, references: unknown[]) => Promise<any[]> }} Api Supplied by client.js. */

const REVOKE_SECONDS = 2;

/** How many distinct failures an error describes, and how many keys it names for each. */
const MAX_LISTED = 20;

/** @param {Api} api @param {any} settings @param {any} options */
export async function resolve(api, settings, options) {
  if (!isObject(settings)) wrong("settings", "an object with keys, such as process.env", undefined, settings);
  if (!isObject(options ?? {}) || options instanceof api.Client) wrong("options", "an object such as { client }", undefined);
  checkOptions("resolveReferences", options);
  const { client, literal } = options ?? {};
  if (client != null && !(client instanceof api.Client)) wrong("client", "a Client", undefined, client);
  if (literal != null && !(Array.isArray(literal) && literal.every((name) => typeof name === "string"))) {
    wrong("literal", "an array of key names", undefined, literal);
  }
  const slots = search(settings, new Set(literal));
  requireWritable(slots);
  /** @type {Map<Slot, Result>} */
  const results = new Map(slots.map((slot) => [slot, slot.error]));
  throwFailures(results);
  if (slots.length > 0) {
    let temporary;
    try {
      temporary = client ? undefined : api.Client.fromEnv();
      const reads = await api.readReferences(client ?? temporary, slots.map((slot) => slot.reference));
      for (const [index, slot] of slots.entries()) {
        results.set(slot, reads[index].reason ?? toResult(reads[index].value, isEnvironment(slot.container)));
      }
    } catch (error) {
      if (!(error instanceof BaokitError)) throw error;
      for (const slot of slots) results.set(slot, error);
    } finally {
      await temporary?.logOut({ timeout: REVOKE_SECONDS }).catch((/** @type {Error} */ error) => {
        warn(`could not revoke the token, which stays valid until it expires: ${error.message}`);
      });
    }
  }
  throwFailures(results);
  // Backwards, so that removing an item moves no other slot.
  for (const [{ container, key }, result] of [...results].reverse()) {
    if (result && "value" in result) container[key] = result.value;
    else if (Array.isArray(container)) container.splice(Number(key), 1);
    else delete container[key];
  }
  return settings;
}

/** Returns `false` for an array, a map or a promise. @param {unknown} value */
function isObject(value) {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** @param {Slot[]} slots */
function requireWritable(slots) {
  const fixed = slots.filter(({ container, key, isOptional }) => {
    // Deno describes its variables as read-only, although they can be set.
    if (isEnvironment(container)) return false;
    const property = Object.getOwnPropertyDescriptor(container, key);
    return !property?.writable || (isOptional && !property.configurable);
  });
  if (fixed.length > 0) throw mistake(`can't resolve ${fixed.map((it) => it.name).join(", ")}: the key is read-only; pass a copy`);
}

/** @param {any} secret @param {boolean} isVariable @returns {Result} */
function toResult(secret, isVariable) {
  if (secret === null) return undefined;
  const value = secret.expose();
  if (!isVariable) return { value };
  const text = typeof value === "string" ? value : JSON.stringify(value);
  if (!text.includes("\0")) return { value: text };
  return failure("INVALID_VALUE", "the value has a character that a variable can't hold, such as NUL", "store it as base64");
}

/** @param {string} code @param {string} reason @param {string} advice */
function failure(code, reason, advice) {
  return new BaokitError(`${code}: ${reason}; ${advice}`, code, "caller", 400, false, advice, undefined, undefined, 0, []);
}

/**
 * Throws an error with the first failure's code, and a line for each distinct message.
 * @param {Map<Slot, Result>} results
 */
function throwFailures(results) {
  const failures = [...results].flatMap(([{ name }, error]) => (error instanceof BaokitError ? [{ name, error }] : []));
  if (failures.length === 0) return;
  /** @type {Map<string, string[]>} */
  const names = new Map();
  for (const { name, error } of failures) {
    if (!names.has(error.message)) names.set(error.message, []);
    names.get(error.message)?.push(name);
  }
  const lines = [...names].slice(0, MAX_LISTED).map(([text, keys]) => `can't resolve ${list(keys)}: ${text}`);
  const omitted = [...names.values()].slice(MAX_LISTED).flat().length;
  const message = [...lines, ...(omitted > 0 ? [`${omitted} more references failed`] : [])].join("\n");
  const [{ name, error: cause }] = failures;
  const { code, family, httpStatus, retryable, advice, node, tries, serverStatus } = cause;
  const approval = /** @type {any} */ (cause.approval);
  // A missing secret must not hide a denial or an outage of another reference.
  const status = { isNotFound: failures.every(({ error }) => error.isNotFound), serverStatus };
  const error = new BaokitError(message, code, family, httpStatus, retryable, advice, name, node, tries, [], approval, status);
  throw Object.defineProperty(error, "cause", { value: cause, configurable: true, writable: true });
}

/** @param {string[]} keys */
function list(keys) {
  const listed = keys.slice(0, MAX_LISTED).join(", ");
  return keys.length > MAX_LISTED ? `${listed} and ${keys.length - MAX_LISTED} more` : listed;
}
