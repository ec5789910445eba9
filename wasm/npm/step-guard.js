// Makes `${next.password}` and `${next.expose()}` throw in the steps of `rotateApplied`. Otherwise `apply` would set the password
// `undefined` or `[object Object]`, and a `test` with the same mistake would pass.

/** The length of a generated value, unless the rotation sets one. */
const DEFAULT_LENGTH = 32;

/** Guards the arguments of one rotation's steps. Only rotated keys are guarded: a step that logs `next.user` is harmless. */
export class StepGuard {
  #uri;
  #length;
  /** Unknown until `create` gets it, unless the application has supplied it. @type {unknown} */
  #generated;
  /** @type {Set<string>} */
  #rotatedKeys = new Set();

  /** @param {string} uri @param {{ value?: unknown, length?: number }} [rotation] */
  constructor(uri, rotation) {
    this.#uri = uri;
    this.#length = rotation?.length ?? DEFAULT_LENGTH;
    this.#generated = rotation?.value;
  }

  /** @param {string} step @param {any[]} secrets The step's arguments. */
  protect(step, secrets) {
    const [first, second] = secrets.map(exposeIfPossible);
    // Core has validated the URI before it runs a step.
    const [, key] = String(this.#uri).split("#");
    if (key !== undefined) this.#rotatedKeys.add(decodeURIComponent(key));
    else if (step === "create") this.#generated = second;
    else if (isObject(second)) this.#findRotatedKeys(first, second);
    for (const secret of secrets) {
      if (isObject(exposeIfPossible(secret))) guard(secret, this.#rotatedKeys);
    }
  }

  /** @param {any} old @param {object} next */
  #findRotatedKeys(old, next) {
    const changed = Object.entries(next).filter(([key, value]) => JSON.stringify(value) !== JSON.stringify(old?.[key]));
    for (const [key, value] of changed) {
      if (changed.length === 1 || this.#hasGenerated(JSON.stringify(value))) this.#rotatedKeys.add(key);
    }
  }

  /** `create` may add a prefix to the generated value, or nest it. @param {string} json */
  #hasGenerated(json) {
    // A run that resumes a staged value doesn't call `create`, so it knows only the length. JSON adds two quotes.
    if (this.#generated === undefined) return json.length >= this.#length + 2;
    return typeof this.#generated === "string" && json.includes(JSON.stringify(this.#generated).slice(1, -1));
  }
}

/** @param {any} secret @param {Set<string>} keys */
function guard(secret, keys) {
  // pino's `redact` reads, replaces and restores or deletes the keys of what a step logs. None of that may throw, or a log
  // line would make `undo` fail.
  const property = { get: unusableValue, set() {}, configurable: true };
  for (const key of keys) {
    if (!(key in secret)) Object.defineProperty(secret, key, property);
  }
  const expose = secret.expose.bind(secret);
  // Node's `Headers` also copies properties that aren't enumerable, and rejects source code with line breaks as a value.
  // A bound function's source is one line.
  const value = refuse("expose() returns the whole secret: select a key, as in expose().password").bind(null);
  // A `Symbol.toPrimitive` would make the object unfit for `write`.
  const refusal = { value, writable: true };
  const exposeGuarded = () => {
    const content = expose();
    return Object.hasOwn(content, "toString") ? content : Object.defineProperty(content, "toString", refusal);
  };
  Object.defineProperty(secret, "expose", { value: exposeGuarded, configurable: true, writable: true });
}

/** Returns a value that throws when it is formatted. Each is a new object, so a `test` that compares two of them fails. */
function unusableValue() {
  const fail = refuse("a step's argument is a wrapped secret: read its keys from the result of expose()");
  return { toString: fail, toJSON: fail, [Symbol.toPrimitive]: fail };
}

/** @param {string} advice */
function refuse(advice) {
  return () => {
    throw new TypeError(advice);
  };
}

/** A step that doesn't use its argument must run even if that is missing or can't be exposed. @param {any} secret */
function exposeIfPossible(secret) {
  try {
    return secret?.expose();
  } catch {
    return undefined;
  }
}

/** @param {unknown} value @returns {value is object} */
function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
