// Transit keys, and the bytes that pass between them and the module.

import { borrow, call, invoke, operate, release } from "./boundary.js";
import { checkOptions } from "./options.js";
import { NOT_A_VALUE, OURS, address, isBytes, mistake, object, optional, ours, wrong } from "./shapes.js";

const INSPECT = Symbol.for("nodejs.util.inspect.custom");
const DISPOSE = Symbol.dispose ?? Symbol.for("Symbol.dispose");
const IDENTITY = Symbol("identity");

/** The number of arguments of each method, including its options. */
const METHODS = {
  encrypt: 2, decrypt: 2, rewrap: 2, sign: 2, verify: 3, hmac: 2, verifyHmac: 3, dataKey: 1, wrappedDataKey: 1,
  encryptBatch: 2, decryptBatch: 2, rewrapBatch: 2, signBatch: 2, verifyBatch: 2, hmacBatch: 2, verifyHmacBatch: 2,
};

/**
 * Returns the methods of a transit key. It holds none of the module's memory between calls.
 * @param {import("./client-owner.js").ClientOwner} owner @param {unknown} uri @param {unknown} options
 */
export function transit(owner, uri, options) {
  checkOptions("client.transit", options);
  const { context, associatedData, hashAlgorithm, signatureAlgorithm } = object(options ?? {}, "options");
  // Copy the bytes, since the caller may reuse its buffers.
  const copy = optional((/** @type {unknown} */ value, /** @type {string} */ name) => Uint8Array.from(bytes(value, name)));
  const key = { context: copy(context, "context"), associatedData: copy(associatedData, "associatedData"), hashAlgorithm, signatureAlgorithm };
  const open = (/** @type {any} */ client) => client.transit(address(uri), key);
  release(call(() => owner.use(open)));
  /** @param {string} name @param {number} length */
  const method = (name, length) => (/** @type {unknown[]} */ ...values) => {
    const withOptions = Array.from({ length }, (_, index) => values[index]);
    return operate(() => owner.use((client) => borrow(open(client), (raw) => invoke("transit", raw, name, withOptions))));
  };
  return Object.freeze(Object.fromEntries(Object.entries(METHODS).map(([name, length]) => [name, method(name, length)])));
}

/** Decrypted bytes, which only `expose` returns. */
export class Plaintext {
  /** @type {Uint8Array | undefined} */
  #bytes;

  /** @param {symbol} key @param {Uint8Array} bytes */
  constructor(key, bytes) {
    ours(key);
    this.#bytes = bytes;
    // Deep equality sees only enumerable properties, and would otherwise find all plaintexts equal.
    Reflect.set(this, IDENTITY, Symbol());
  }

  expose() {
    if (!this.#bytes) throw mistake("the plaintext was disposed of: decrypt it again");
    return this.#bytes.slice();
  }

  get [NOT_A_VALUE]() {
    return "is a Plaintext: write what its expose() returns, as text such as base64; of a data key, write only the ciphertext";
  }

  [DISPOSE]() {
    this.#bytes?.fill(0);
    this.#bytes = undefined;
  }

  toJSON() {
    return this.toString();
  }

  toString() {
    return "[redacted]";
  }

  [INSPECT]() {
    return `Plaintext(${this})`;
  }
}

// The module calls the rest.

/** @param {Uint8Array} view A view of the module's memory. */
export const plaintext = (view) => new Plaintext(OURS, view.slice());

/** @param {any} value @param {string} name @returns {Uint8Array} */
export function bytes(value, name) {
  if (!isBytes(value)) wrong(name, "a Uint8Array", undefined, value);
  return value;
}

/** @param {Record<string, Uint8Array | undefined>} key @param {string} name */
export const bytesOption = (key, name) => key[name];

/** @param {unknown} options */
export const contexts = (options) => object(options ?? {}, "options").contexts;

/** @param {unknown} list @param {string} name */
export const items = (list, name) => (Array.isArray(list) ? list : wrong(name, "an array", undefined, list));

/** @param {unknown} pair @param {number} index */
export const half = (pair, index) => (Array.isArray(pair) && pair.length === 2 ? pair[index] : wrong("each of pairs", "[input, signature] or [input, hmac]"));
