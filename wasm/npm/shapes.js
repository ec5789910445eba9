// What passes between programs and the module: arguments, whose types are checked here since those
// mistakes are the language's, and answers by the names that JavaScript gives to their fields.

import { BaokitError } from "./error.js";
import { warn } from "./host.js";
import { TextDecoder } from "./text.js";

const INSPECT = Symbol.for("nodejs.util.inspect.custom");
const DISPOSE = Symbol.dispose ?? Symbol.for("Symbol.dispose");
const REDACTED = "[redacted]";
/** The limit of a request, and what each item of a value counts apart from its strings. The same as in Python's to_json.rs. */
const [MAX_BYTES, ITEM_BYTES] = [32 * 2 ** 20, 16];
const FINGERPRINT = Symbol("fingerprint");
// A byte-order mark at the start of a secret is part of it.
const UTF8 = new TextDecoder("utf-8", { ignoreBOM: true });
/** Only this package can make secrets and names; the key under which it passes an environment is its own, too. */
export const OURS = Symbol("baokit");
/** The method of a kept credential that `baokit/pg` calls. It is registered, because a bundler may load another copy of this file. */
export const FOR_POOL = Symbol.for("baokit.forPool");
/** The property of an object that must not be written as a value. It holds the reason, and is registered like `FOR_POOL`. */
export const NOT_A_VALUE = Symbol.for("baokit.notAValue");
/** The codes that wrong types have, beside the language's own kind of error. */
export const [VALUE, SETTING, URI] = ["INVALID_VALUE", "INVALID_SETTING", "INVALID_URI"];

export const table = (keys, values) => Object.fromEntries(keys.map((key, at) => [key, values[at]]));

/** Splits `count` strings that were joined with newlines. Returns `undefined` if one of them contained a newline itself. */
export function lines(text, count) {
  const items = text.split("\n");
  return items.length === count ? items : undefined;
}

export const fulfilled = (value) => ({ status: "fulfilled", value });
export const rejected = (reason) => ({ status: "rejected", reason });

/** Builds a result. One with `customMetadata` is a `Versions`, which keeps that field out of logs. */
export function record(names, values) {
  const { customMetadata, ...fields } = table(names, values);
  return customMetadata ? Object.assign(new Versions(customMetadata), fields) : fields;
}

/** The versions of a secret, or all its metadata. What people wrote into that is not shown by a log. */
export class Versions {
  #customMetadata;

  constructor(customMetadata) {
    this.#customMetadata = customMetadata;
  }

  get customMetadata() {
    return { ...this.#customMetadata };
  }
}

// The module passes bytes as views of its own memory.
export const content = (bytes, notString) => ({ bytes: bytes.slice(), notString });
export const unreadable = (error) => ({ notString: error, notValue: error });
export const secretValue = (content, fingerprint) => new SecretValue(OURS, content, fingerprint);
export const secret = (content, fingerprint, version, createdTime, customMetadata) =>
  new Secret(OURS, Object.assign(content, { version, createdTime, customMetadata }), fingerprint);
export const response = (content, fingerprint, status, headers, body) =>
  new ApiResponse(OURS, Object.assign(content, { status, headers, body: body.slice() }), fingerprint);

/** What a secret holds; only this file can ask. */
let held;

/** Maps an argument of the rotation step `test` to a function that returns what it prints as. */
export const placeholders = new WeakMap();
const placeholderOf = (secret) => placeholders.get(secret)?.() ?? REDACTED;

/** A value that leaves only through `expose`. It is stored as bytes, which can be wiped. */
export class SecretValue {
  #content;

  constructor(key, content, fingerprint) {
    ours(key);
    this.#content = content;
    // Deep equality in test frameworks sees only enumerable properties. Without a fingerprint, it compares identity.
    this[FINGERPRINT] = fingerprint ?? Symbol();
  }

  static {
    held = (secret) => {
      if (!secret.#content) throw mistake("the secret was disposed of: read it again");
      return secret.#content;
    };
  }

  expose() {
    const { bytes, notString, notValue } = held(this);
    if (notValue) throw notValue.create();
    return notString ? JSON.parse(UTF8.decode(bytes)) : UTF8.decode(bytes);
  }

  exposeString() {
    const { bytes, notString } = held(this);
    if (notString) throw notString.create();
    return UTF8.decode(bytes);
  }

  [DISPOSE]() {
    this.#content?.bytes?.fill(0);
    this.#content?.body?.fill(0);
    this.#content = undefined;
  }

  toJSON() {
    return placeholderOf(this);
  }

  toString() {
    return placeholderOf(this);
  }

  [INSPECT]() {
    return `${this.constructor.name}(${placeholderOf(this)})`;
  }
}

/** A secret as it was read. */
export class Secret extends SecretValue {
  get version() {
    return held(this).version;
  }

  get createdTime() {
    return held(this).createdTime;
  }

  get customMetadata() {
    return JSON.parse(held(this).customMetadata);
  }
}

/** Any answer of OpenBao's. */
export class ApiResponse extends SecretValue {
  get status() {
    return held(this).status;
  }

  get headers() {
    const headers = new Headers();
    const texts = held(this).headers;
    for (let at = 0; at < texts.length; at += 2) headers.append(texts[at], texts[at + 1]);
    return headers;
  }

  exposeBytes() {
    return held(this).body.slice();
  }
}

/** Names in their canonical text, which is all that shows of them. */
export class Name {
  #text;

  constructor(key, text, parts) {
    ours(key);
    this.#text = text;
    Object.assign(this, parts);
    Object.freeze(this);
  }

  toString() {
    return this.#text;
  }

  toJSON() {
    return this.#text;
  }

  [INSPECT]() {
    return `${this.constructor.name}(${this.#text})`;
  }
}

// Types of arguments: each function gives the value back or throws a TypeError that names it, and that
// has the code which core would give to it.

export function ours(key) {
  if (key !== OURS) throw mistake("this class has no public constructor: use the client's calls, or parse");
}

/** A TypeError with the code of baokit that fits. */
export function mistake(message, code = VALUE) {
  return Object.assign(new TypeError(message), { code });
}

/** Says what is expected, and of the value that was passed no more than its type: it may be a secret. */
export function wrong(name, wanted, code, ...passed) {
  // Of a number out of range, the type explains nothing.
  const types = passed.map(typeOf).filter((type) => type !== "a number" || !/\bnumber\b/.test(wanted));
  throw mistake([`${name} must be ${wanted}`, ...types].join(", not "), code);
}

function typeOf(value) {
  if (value === undefined || value === null || Number.isNaN(value)) return String(value);
  if (Array.isArray(value)) return "an array";
  if (typeof value?.then === "function") return "a promise: await it first";
  // Such as a binding of Cloudflare's Secrets Store.
  if (typeof value === "object" && value.get?.length === 0) return "an object with get(): pass what get() returns";
  return `${typeof value === "object" ? "an" : "a"} ${typeof value}`;
}

export function string(value, name, code) {
  if (typeof value !== "string") wrong(name, "a string", code, value);
  // It would arrive as U+FFFD, and name something else.
  if (/\p{Surrogate}/u.test(value)) wrong(name, "a string without lone surrogates", code);
  return value;
}

/** Accepts a string, or a secret that contains one. */
export const secretString = (value, name) => (value instanceof SecretValue ? value.exposeString() : string(value, name));

export function strings(value, name, code) {
  if (!Array.isArray(value)) wrong(name, "an array of strings", code, value);
  return Array.from(value, (item) => string(item, `each of ${name}`, code));
}

/** Also recognizes a `Uint8Array` or `Buffer` of another realm, as under jest. */
export const isBytes = (value) => ArrayBuffer.isView(value) && value[Symbol.toStringTag] === "Uint8Array";

/** Accepts PEM as a string, or as the bytes of a file. */
export function pemText(value, name, code) {
  if (isBytes(value)) return new TextDecoder().decode(value);
  return typeof value === "string" ? string(value, name, code) : wrong(name, "a string or a Uint8Array", code, value);
}

export function boolean(value, name, code) {
  return typeof value === "boolean" ? value : wrong(name, "a boolean", code, value);
}

/** A count as the module takes it: a bigint of 64 bits. */
export function count(value, name) {
  const legal = typeof value === "bigint" ? value >= 0n && value < 2n ** 64n : Number.isSafeInteger(value) && value >= 0;
  return legal ? BigInt(value) : wrong(name, "a whole number, 0 or more", VALUE, value);
}

export function time(value, name) {
  if (typeof value !== "number" || !(value >= 0)) wrong(name, "a number of seconds, 0 or more", VALUE, value);
  if (name === "timeout" && value > 3600 && value < Infinity) {
    warn(`LONG_TIMEOUT: timeout is ${value} seconds, more than an hour: it doesn't count milliseconds`);
  }
  return value;
}

function counts(value, name) {
  if (!Array.isArray(value)) wrong(name, "an array of whole numbers", VALUE, value);
  return BigUint64Array.from(value, (item) => count(item, `each of ${name}`));
}

/** Names and values in turn. */
export function pairs(texts, name) {
  return Object.entries(object(texts ?? {}, name)).flatMap(([key, value]) => {
    return [string(key, name), string(typeof value === "number" ? String(value) : value, `each of ${name}`)];
  });
}

export function object(value, name, code) {
  return value !== null && typeof value === "object" && !Array.isArray(value) ? value : wrong(name, "an object", code, value);
}

export function optional(check) {
  return (value, name, code) => (value === undefined || value === null ? undefined : check(value, name, code));
}

export function address(uri) {
  return uri instanceof Name ? uri.toString() : string(uri, "uri", URI);
}

export function addresses(uris) {
  return Array.isArray(uris) ? Array.from(uris, address) : wrong("uris", "an array", URI, uris);
}

export function signal(options) {
  const { signal } = object(options ?? {}, "options");
  const legal = signal === undefined || signal === null || signal instanceof AbortSignal;
  return legal ? (signal ?? undefined) : wrong("signal", "an AbortSignal", VALUE, signal);
}

// What the module asks for: positional arguments, and the fields of a call's options.

/** A path or a folder. */
export const path = (value) => string(value, "path", URI);
export const versions = (value) => counts(value, "versions");

/** A field of a call's options, of which none need be given. */
function field(check) {
  return (options, name) => optional(check)(object(options ?? {}, "options")[name], name);
}

export const number = field(count);
export const numbers = field(counts);
export const word = field(string);
export const pem = field(pemText);
export const words = (options, name) => field(strings)(options, name) ?? [];
export const seconds = field(time);
export const optionalFlag = field(boolean);
export const flag = (options, name) => optionalFlag(options, name) ?? false;

/**
 * A value as JSON. What JSON would leave out or change is refused: it would be lost unnoticed. Core refuses more than
 * `deepest` levels, so that nothing below the next one matters.
 */
export function json(value, deepest) {
  return JSON.stringify(faithful(value, deepest, [], new Set(), { bytes: 0 }));
}

/** Counts towards the limit of a request. A small value can be far larger as JSON, because it may repeat one string or array. */
function addBytes(size, bytes) {
  size.bytes += bytes;
  if (size.bytes <= MAX_BYTES) return;
  const advice = "split the secret: the limits are 1000 strings (about 500 key-value pairs), and 1 MiB on Raft storage";
  const message = `VALUE_TOO_LARGE: value: it is too large for a request, whose limit is ${MAX_BYTES} bytes; ${advice}`;
  throw new BaokitError(message, "VALUE_TOO_LARGE", "caller", 413, false, advice, "value", undefined, 0, []);
}

/** The fields of an object that are given, as JSON. */
export function given(settings, deepest) {
  const fields = Object.entries(object(settings, "settings")).filter(([, value]) => value !== undefined);
  return json(Object.fromEntries(fields), deepest);
}

/** A copy that JSON holds as it is. A refusal names the place, never the value, and no key: it may be confidential. */
function faithful(original, deepest, place, within, size) {
  const refuse = (what) => {
    throw mistake(`the value${place.map((at) => `[${at}]`).join("")} ${what}`);
  };
  if (original instanceof SecretValue) refuse("is a secret: write what its expose() returns");
  if (typeof original?.[NOT_A_VALUE] === "string") refuse(original[NOT_A_VALUE]);
  // A Buffer has a toJSON(), which makes a list of numbers.
  if (ArrayBuffer.isView(original)) refuse("is bytes, which JSON can't hold: write them as text, such as base64");
  if (original instanceof Date && Number.isNaN(original.getTime())) refuse("is an invalid date");
  const value = typeof original?.toJSON === "function" ? original.toJSON() : original;
  addBytes(size, ITEM_BYTES + (typeof value === "string" ? value.length : 0));
  if (typeof value === "string" || typeof value === "boolean" || value === null) return value;
  if (typeof value === "number") return Number.isFinite(value) ? value : refuse("is NaN or infinite, which JSON can't hold");
  if (typeof value !== "object") refuse(`is of type ${typeof value}, which JSON can't hold`);
  // @ts-expect-error ES2026
  if (JSON.isRawJSON?.(value)) refuse("is raw JSON: write a number, or a string if it needs more digits");
  if (within.has(value)) refuse("contains itself");
  if (within.size > deepest) return null;
  within.add(value);
  let copy;
  if (Array.isArray(value)) {
    // With the holes, which map would pass over.
    copy = Array.from(value, (item, at) => faithful(item, deepest, [...place, at], within, size));
  } else {
    if (!isPlain(value)) {
      const type = typeOf(value);
      refuse(type === "an object" ? "is not a plain object, and has no toJSON()" : `is ${type}`);
    }
    // Without a prototype, so that no name is special.
    copy = Object.create(null);
    for (const [at, [key, item]] of Object.entries(value).entries()) {
      addBytes(size, key.length);
      copy[key] = faithful(item, deepest, [...place, `key ${at + 1}`], within, size);
    }
  }
  within.delete(value);
  return copy;
}

/** Whether an object is nothing but its keys and values; those of another realm are so, too. */
function isPlain(value) {
  const prototype = Object.getPrototypeOf(value);
  const plain = prototype === null || (Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, "isPrototypeOf"));
  return plain && Object.getOwnPropertySymbols(value).length === 0;
}
