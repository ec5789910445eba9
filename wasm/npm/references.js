// Replaces the KV references in an object, such as `process.env`, with their values.

import { BaokitError } from "./error.js";
import { warn } from "./host.js";
import { checkOptions } from "./options.js";
import { search } from "./reference-search.js";
import { mistake, wrong } from "./shapes.js";

/** @typedef {import("./reference-search.js").Slot} Slot */
/** @typedef {{ value: unknown } | BaokitError | undefined} Result `undefined` is a missing optional secret. */
/** @typedef {{ Client: any, SecretUri: any, escape: (name: string) => string }} Api What client.js exports. */

const LEASE = /^\s*\w+\+(database|lease|pki):\/\//i;
const KV1 = /^\s*\w+\+kv1:/i;
const MISSING = /^(FRAGMENT_NOT_FOUND|(SECRET|VERSION)_(NOT_FOUND|DELETED|DESTROYED))$/;
/** The server or the Secrets API doesn't describe mounts to this caller. */
const UNDESCRIBED = ["PERMISSION_DENIED", "NOT_FOUND", "NOT_SUPPORTED"];
const REVOKE_SECONDS = 2;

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
  const isEnvironment = settings === /** @type {any} */ (globalThis).process?.env;
  /** @type {Map<Slot, Result>} */
  const results = new Map(slots.map((slot) => [slot, rejection(slot)]));
  const pending = slots.filter((slot) => !results.get(slot));
  if (pending.length > 0) {
    let temporary;
    try {
      temporary = client ? undefined : api.Client.fromEnv();
      for (const [slot, result] of await read(api, client ?? temporary, pending, isEnvironment)) results.set(slot, result);
    } catch (error) {
      if (!(error instanceof BaokitError)) throw error;
      for (const slot of pending) results.set(slot, error);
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
    const property = Object.getOwnPropertyDescriptor(container, key);
    return !property?.writable || (isOptional && !property.configurable);
  });
  if (fixed.length > 0) throw mistake(`can't resolve ${fixed.map((it) => it.name).join(", ")}: the key is read-only; pass a copy`);
}

/** Returns the error for a value that isn't a whole KV reference. @param {Slot} slot */
function rejection({ uri }) {
  if (uri === undefined) return failure("INVALID_URI", "the value has a placeholder", "fill it with `baokit run`, or list the key in literal");
  if (LEASE.test(uri)) return failure("UNSUPPORTED_ENGINE", "a lease or certificate expires", "use `keep` or `baokit run`, which renew it");
  return undefined;
}

/** @param {Api} api @param {any} client @param {Slot[]} slots @param {boolean} isEnvironment */
async function read(api, client, slots, isEnvironment) {
  /** @type {Map<Slot, Result>} */
  const results = new Map();
  /** @type {Map<string, BaokitError | undefined>} */
  const mounts = new Map();
  const reads = await client.readMany(slots.map((slot) => slot.uri));
  for (const [index, slot] of slots.entries()) {
    const result = reads[index].reason ?? validate(reads[index].value, isEnvironment);
    const isIgnored = slot.isOptional && result instanceof BaokitError && MISSING.test(result.code);
    results.set(slot, isIgnored ? undefined : result);
    // A KVv2 read on a KVv1 mount looks like a missing secret. The client itself confirms the mounts of KVv1 URIs.
    if (isIgnored && result.code === "SECRET_NOT_FOUND" && !KV1.test(slot.uri ?? "")) {
      const allowed = client.settings.allowed_mounts.filter((/** @type {string} */ it) => !it.includes(":"));
      const { mount } = api.SecretUri.parse(slot.uri, { acceptLegacy: true, mounts: allowed });
      if (!mounts.has(mount)) mounts.set(mount, await mountError(api, client, mount));
      results.set(slot, mounts.get(mount));
    }
  }
  return results;
}

/** @param {any} secret @param {boolean} isEnvironment @returns {Result} */
function validate(secret, isEnvironment) {
  const value = secret.expose();
  if (value === null) return failure("FRAGMENT_NOT_FOUND", "the key's value is null", "store a value, or write optional: before the URI");
  if (!isEnvironment) return { value };
  const text = typeof value === "string" ? value : JSON.stringify(value);
  if (!text.includes("\0")) return { value: text };
  return failure("INVALID_VALUE", "the value has a character that a variable can't hold, such as NUL", "store it as base64");
}

/**
 * Returns an error if the server says that the mount isn't KVv2, or fails to respond.
 * @param {Api} api @param {any} client @param {string} mount
 */
async function mountError(api, client, mount) {
  try {
    const response = await client.request("GET", `sys/internal/ui/mounts/${mount.split("/").map(api.escape).join("/")}`);
    const { type, options } = response.expose()?.data ?? {};
    if (typeof type !== "string" || (type === "kv" && options?.version === "2")) return undefined;
    return failure("UNSUPPORTED_ENGINE", `the mount ${mount} isn't KVv2`, "for KVv1, write openbao+kv1://");
  } catch (error) {
    if (!(error instanceof BaokitError)) throw error;
    return UNDESCRIBED.includes(error.code) ? undefined : error;
  }
}

/** @param {string} code @param {string} reason @param {string} advice */
function failure(code, reason, advice) {
  const status = code === "FRAGMENT_NOT_FOUND" ? 404 : 400;
  return new BaokitError(`${code}: ${reason}; ${advice}`, code, "caller", status, false, advice, undefined, undefined, 0, []);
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
  const message = [...names].map(([text, keys]) => `can't resolve ${keys.join(", ")}: ${text}`).join("\n");
  const [{ name, error: cause }] = failures;
  const { code, family, httpStatus, retryable, advice, node, tries, approval } = cause;
  const error = new BaokitError(message, code, family, httpStatus, retryable, advice, name, node, tries, [], /** @type {any} */ (approval));
  throw Object.defineProperty(error, "cause", { value: cause, configurable: true, writable: true });
}
