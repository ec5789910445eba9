// Runs the token function of a Secrets API client outside the caller's async context.
//
// A client keeps its token. If a shared client's function could read the current request from an `AsyncLocalStorage`,
// every visitor would act as the first one. Without the context, such a function fails on the first request.
//
// No runtime has an API to leave all contexts, so each needs its own method; tests/runtimes/visitors.mjs checks them.
// They rely on private behaviour, so the first use tests the method, and token functions are refused if it fails.
// `AsyncLocalStorage.snapshot()` at import won't do: if a request imports baokit, the function of every client would
// see that request, even if each request creates its own client.

import { isNode, isWorker } from "./exchange.js";
import { ExplainedFailure, interruption, name } from "./failure.js";
import { loadBuiltin } from "./node-transport.js";

/** @typedef {(callback: () => void) => any} Escape Calls `callback` without an async context. */

/** The symbols under which Node's `AsyncResource` keeps its context: with `--no-async-context-frame`, and by default. */
const NODE_CONTEXT_KEYS = ["kAsyncLocalStorageContext", "context_frame"];

/** @type {Escape} */
function inEmptyResource(callback) {
  const { AsyncResource } = loadBuiltin?.("node:async_hooks") ?? {};
  const resource = new AsyncResource("baokit");
  for (const key of Object.getOwnPropertySymbols(resource)) {
    if (NODE_CONTEXT_KEYS.includes(key.description ?? "")) delete resource[key];
  }
  resource.runInAsyncScope(callback);
}

/** Deno's events aren't an alternative: after a request's `import()`, they run in that request's context. @type {Escape} */
function inClearedContext(callback) {
  const deno = /** @type {any} */ (globalThis).Deno;
  const denoCore = deno[deno.internal].core;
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
 * Selects by the runtime, and not by the presence of a private API: if that is missing, the escape must fail.
 * Returns `undefined` for browsers, which have no async context.
 * @returns {Escape | undefined}
 */
function selectEscape() {
  if (isNode) return inEmptyResource;
  if ("Bun" in globalThis) return inCompilerTask;
  if ("Deno" in globalThis) return inClearedContext;
  return isWorker ? inAbortEvent : undefined;
}

const leaveContext = selectEscape();

/** Calls `work` through this runtime's escape, if it has one. @param {() => unknown} work @returns {Promise<unknown>} */
function runOutside(work) {
  return new Promise((resolve, reject) => {
    const start = () => resolve(Promise.resolve().then(() => work()));
    Promise.resolve(leaveContext ? leaveContext(start) : start()).catch(reject);
  });
}

/** Throws if the escape fails, or if a value in an `AsyncLocalStorage` survives it. */
async function testEscape() {
  const AsyncLocalStorage = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:async_hooks")?.AsyncLocalStorage;
  if (!AsyncLocalStorage) {
    await runOutside(() => {});
    return;
  }
  const storage = new AsyncLocalStorage();
  try {
    const hasSurvived = await storage.run(true, () => runOutside(() => storage.getStore()));
    if (hasSurvived) throw new Error("the value of an AsyncLocalStorage is still visible");
  } finally {
    disable(storage);
  }
}

/**
 * With `--no-async-context-frame`, an enabled storage makes every `await` of the process several times slower.
 * @param {{ disable(): void }} storage
 */
function disable(storage) {
  try {
    storage.disable();
  } catch {
    // Workers don't implement it, and don't need it.
  }
}

/** Not a shared promise: on Workers, that would never settle if the request that started the test is cancelled. */
let hasPassedTest = false;

const REFUSAL =
  "this runtime can't run it outside the caller's async context, so users could share a token: " +
  "pass the access token as a string, and create a client for each request";
const NO_CONTEXT =
  "it ran outside the caller's async context: " +
  "if it needs the current request, read that first, and create a client for each request";

async function requireWorkingEscape() {
  if (hasPassedTest) return;
  try {
    await testEscape();
  } catch (cause) {
    throw new ExplainedFailure(REFUSAL, { cause });
  }
  hasPassedTest = true;
}

/**
 * Returns a function that calls `token` outside its caller's async context, and says so if that fails.
 * @param {() => unknown} token @returns {() => Promise<unknown>}
 */
export function withoutContext(token) {
  return async () => {
    await requireWorkingEscape();
    if (!leaveContext) return token();
    const result = await runOutside(token).catch((cause) => {
      if (interruption(cause)) throw cause;
      throw new ExplainedFailure(`${name(cause, "it gave no reason")}; ${NO_CONTEXT}`, { cause });
    });
    // `getStore()?.token` and `getStore()?.token ?? ""` fail without an exception.
    if (typeof result !== "string") throw new ExplainedFailure(`it returned no string; ${NO_CONTEXT}`);
    if (result === "") throw new ExplainedFailure(`it returned an empty string; ${NO_CONTEXT}`);
    return result;
  };
}
