// Runs the token function of a Secrets API client outside the caller's async context.
//
// A client keeps its token. If a shared client's function could read the current request from an `AsyncLocalStorage`,
// every visitor would act as the first one. Without the context, such a function fails on the first request.
//
// No runtime has an API to leave all contexts, so each needs its own method; tests/runtimes/visitors.mjs checks them.
// `AsyncLocalStorage.snapshot()` at import won't do: if a request imports baokit, the function of every client would
// see that request, even if each request creates its own client.

import { isWorker } from "./exchange.js";
import { loadBuiltin } from "./node-transport.js";

/** @typedef {(callback: () => void) => any} Escape Calls `callback` without an async context. */

/** The symbols under which Node's `AsyncResource` keeps its context: with `--no-async-context-frame`, and by default. */
const NODE_CONTEXT_KEYS = ["kResourceStore", "context_frame"];

/** @type {Escape} */
function inEmptyResource(callback) {
  const { AsyncResource } = loadBuiltin?.("node:async_hooks") ?? {};
  const resource = new AsyncResource("baokit");
  for (const key of Object.getOwnPropertySymbols(resource)) {
    if (NODE_CONTEXT_KEYS.includes(key.description ?? "")) delete resource[key];
  }
  resource.runInAsyncScope(callback);
}

const deno = /** @type {any} */ (globalThis).Deno;
const denoCore = deno?.[deno.internal]?.core;

/** Deno's events aren't an alternative: after a request's `import()`, they run in that request's context. @type {Escape} */
function inClearedContext(callback) {
  const previous = denoCore.getAsyncContext();
  denoCore.setAsyncContext(undefined);
  try {
    callback();
  } finally {
    denoCore.setAsyncContext(previous);
  }
}

/** The WebAssembly module `(module (import "" "" (global i32)))`. */
const ONE_IMPORT = [0, 97, 115, 109, 1, 0, 0, 0, 2, 6, 1, 0, 0, 3, 127, 0];

/** Bun reads a module's imports in a task without a context, after it has compiled it. @type {Escape} */
function inCompilerTask(callback) {
  return WebAssembly.instantiate(new Uint8Array(ONE_IMPORT), {
    get ""() {
      callback();
      return { "": 0 };
    },
  });
}

/** On Workers, a signal's timer belongs to the request, but unlike `setTimeout`, it doesn't restore the context. @type {Escape} */
function inAbortEvent(callback) {
  AbortSignal.timeout(0).addEventListener("abort", callback);
}

/**
 * Returns `undefined` for browsers, which have no async context, and for Next's edge routes, which can't leave it.
 * @returns {Escape | undefined}
 */
function selectEscape() {
  if (loadBuiltin) return inEmptyResource;
  if ("Bun" in globalThis) return inCompilerTask;
  if (denoCore?.getAsyncContext && denoCore.setAsyncContext) return inClearedContext;
  return isWorker ? inAbortEvent : undefined;
}

const leaveContext = selectEscape();

/** Returns a function that calls `token` outside its caller's async context. @param {() => unknown} token */
export function withoutContext(token) {
  if (!leaveContext) return token;
  return () =>
    new Promise((resolve, reject) => {
      Promise.resolve(leaveContext(() => resolve(Promise.resolve().then(() => token())))).catch(reject);
    });
}
