// Wraps every call into the wasm module, so that errors carry the caller's stack and temporary objects are freed.

import { BaokitError } from "./error.js";
import { checkOptions } from "./options.js";
import { SETTING, URI, VALUE } from "./shapes.js";

/**
 * Errors that already have their caller's stack. If one is rethrown as an abort reason, it must keep that stack.
 * @type {WeakSet<Error>}
 */
const traced = new WeakSet();

/**
 * Runs synchronous work in the module.
 * @template T @param {() => T} work
 */
export function call(work) {
  try {
    return work();
  } catch (error) {
    throw withCallerStack(error, new Error());
  }
}

/**
 * Runs an operation. An invalid argument rejects the promise too.
 * @template T @param {() => T | Promise<T>} work
 */
export async function operate(work) {
  let site;
  try {
    const result = work();
    // Capturing a stack is slow, so only a call that suspends does it: the caller is gone when the response arrives.
    if (typeof (/** @type {any} */ (result)?.then) === "function") site = new Error();
    return site ? await result : result;
  } catch (error) {
    throw withCallerStack(error, site ?? new Error());
  }
}

/**
 * Starts an operation after checking the names of its options.
 * @param {string} owner How messages name the object, such as `kv2`.
 * @param {any} raw @param {string} name @param {unknown[]} values The arguments, with the options last.
 */
export function invoke(owner, raw, name, values) {
  checkOptions(`${owner}.${name}`, values.at(-1));
  return raw[name](...values);
}

/**
 * Passes a wasm object to `work`, then frees it. An operation that `work` started keeps its own references.
 * @template {{ free(): void }} R @template T @param {R} raw @param {(raw: R) => T} work
 */
export function borrow(raw, work) {
  try {
    return work(raw);
  } finally {
    release(raw);
  }
}

/** Frees a wasm object. @param {{ free(): void }} raw */
export function release(raw) {
  try {
    raw.free();
  } catch {
    // After a trap, the object is still borrowed and can't be freed. Don't mask the trap with this error.
  }
}

/**
 * Returns the error to throw, with the stack of `site`. An error from the application's own code is not modified.
 * @param {any} thrown @param {Error} site
 */
function withCallerStack(thrown, site) {
  const error = thrown instanceof WebAssembly.RuntimeError ? outOfMemory(thrown) : thrown;
  const isOurs = error instanceof BaokitError || (error instanceof TypeError && [VALUE, SETTING, URI].includes(Reflect.get(error, "code")));
  if (!isOurs || traced.has(error)) return error;
  traced.add(error);
  // Stacks in Firefox and Safari have no `Error` header line, so nothing is replaced there.
  if (typeof site.stack === "string") error.stack = site.stack.replace(/^Error.*/, () => String(error));
  return error;
}

/**
 * Converts a trap into an out-of-memory error. A trap carries no reason, but it is most likely a failed allocation:
 * panics trap too, but baokit's lints rule them out.
 * @param {Error} trap
 */
function outOfMemory(trap) {
  const advice = "restart the process, with more memory or with smaller values, a smaller cache or fewer concurrent calls; if memory was not short, report this as a bug";
  const message = `INTERNAL: baokit's WebAssembly module stopped, most likely because it is out of memory, and a write may have been applied; ${advice}`;
  const error = new BaokitError(message, "INTERNAL", "bug", 500, false, advice, undefined, undefined, 0, []);
  return Object.defineProperty(error, "cause", { value: trap, configurable: true, writable: true });
}
