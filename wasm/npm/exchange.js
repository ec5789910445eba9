// Sends one request with `fetch`. Also has the types and checks that the Node transport shares.

import { unwrap } from "./callback.js";
import { monotonic } from "./clock.js";
import { bodyFailure, classify, interruption, refusal, tooLarge, unrelatedException } from "./failure.js";
import { preventResend } from "./resend.js";

/**
 * A response's `headers` are `name:value` lines with lower-case names, and its body is `length` bytes in `chunks`.
 * @typedef {[name: string, value: string]} Header
 * @typedef {{
 *   method: string, url: URL, headers: Header[], body?: Uint8Array<ArrayBuffer>, limit: number, isChange?: boolean, connectTimeout?: number
 * }} Request
 * @typedef {{ status: number, headers: string, chunks: Uint8Array[], length: number } | import("./failure.js").Failure} Outcome
 */
/**
 * The part of `fetch` and `Response` that the client uses.
 * @typedef {{ read(): Promise<IteratorResult<Uint8Array, unknown>>, cancel(): Promise<void> }} Reader
 * @typedef {{ type?: string, url?: string, status: number, headers: Iterable<Header>, body: { getReader(): Reader } | null }} Reply
 * @typedef {(url: string, init: RequestInit) => Promise<Reply>} Fetch
 */

/** Detects Cloudflare Workers. `navigator.userAgent` won't do: it is missing with an old compatibility date. */
export const isWorker = "WebSocketPair" in globalThis;

const versions = /** @type {any} */ (globalThis).process?.versions;
/** Detects Node itself. Bun, Deno and Workers also report a Node version. */
export const isNode = Boolean(versions?.node) && !versions.bun && !versions.deno && !isWorker;

/**
 * Options for every request: no redirects, cookies, referrer or caching. Workers omit the last three: they send no
 * cookies or referrer, OpenBao's own headers prevent caching, and old compatibility dates reject these options.
 * @type {RequestInit}
 */
const INIT = { redirect: "manual", ...(isWorker ? {} : { credentials: "omit", cache: "no-store", referrerPolicy: "no-referrer" }) };

/** Returns `true` if a request from this page to `url` is cross-origin, and so subject to CORS. @param {string} url */
export const isForeign = (url) => new URL(url).origin !== globalThis.location.origin;
/** Returns `true` in a web page or web worker. Deno's workers also have a `location`, but don't enforce CORS. */
export const isPage = () => globalThis.location !== undefined && !("Deno" in globalThis);

/** Node's `fetch` accepts only its own signals, and test environments such as jsdom replace the global class. */
const NodeAbortController = isNode && /** @type {any} */ (globalThis).process.getBuiltinModule("node:util").transferableAbortController().constructor;

/**
 * Sends a request, and passes its outcome to `settle`. Returns a function that cancels it.
 * @param {Fetch | undefined} fetch Replaces the global `fetch`. @param {Request} request @param {(outcome: Outcome) => void} settle
 */
export function sendWithFetch(fetch, request, settle) {
  const controller = new ((!fetch && NodeAbortController) || AbortController)();
  const failWithoutReason = () => settle({ failure: "after-send", reason: "fetch gave no reason" });
  const sent = fetch ? { ...request, headers: spreadable(request.headers) } : request;
  // Clients that share a `fetch` share its connections, so `networked` needs the function itself.
  exchange(fetch ? unwrap(fetch) : globalThis.fetch, sent, controller.signal).then(settle, failWithoutReason);
  return () => controller.abort();
}

/**
 * Returns the headers as an array of pairs whose enumerable properties are the headers by name. Wrappers of `fetch` assume either
 * form, and `{ ...init.headers }` would drop the token from a plain array.
 * @param {Header[]} pairs
 */
function spreadable(pairs) {
  const headers = [...pairs];
  for (const [index, [name, value]] of pairs.entries()) {
    Object.defineProperty(headers, index, { enumerable: false });
    // A name such as `length` or `0` would break the array.
    if (!(name in headers) && !/^\d+$/.test(name)) Object.assign(headers, { [name]: value });
  }
  return headers;
}

/** @param {Fetch | undefined} fetch @param {Request} request @param {AbortSignal} signal @returns {Promise<Outcome>} */
export async function exchange(fetch, { method, url: { href: url }, headers, body, limit, isChange }, signal) {
  if (!fetch) return { failure: "no-fetch", reason: "this environment has no global fetch: pass one as the option fetch" };
  // Deno's wait takes milliseconds, and it resends other requests by itself.
  if ((isNode || isChange) && networked.has(fetch) && mustPollSockets()) {
    await pollSockets();
    if (signal.aborted) return { failure: "before-send", reason: "the call was cancelled" };
  }
  const init = { ...INIT, method, headers, body, signal };
  const client = isChange ? preventResend(init, fetch !== globalThis.fetch) : undefined;
  let response;
  try {
    response = await fetch(url, init);
  } catch (error) {
    const thrown = interruption(error) ?? refusal(error) ?? unrelatedException(error);
    if (thrown) return thrown;
    if (isPage() && isForeign(url) && !signal.aborted && (await isReachable(fetch, url, signal))) {
      return { failure: "cors", reason: "the browser blocked the request or its response" };
    }
    return withProxyHint(classify(error));
  } finally {
    // The response keeps its connection until its body is read.
    client?.close();
  }
  if (response?.url) networked.add(fetch);
  // Browsers hide the status and location of a redirect, so report one without a location.
  if (response?.type === "opaqueredirect") return { status: 307, headers: "", chunks: [], length: 0 };
  try {
    return await read(response, limit);
  } catch (error) {
    return bodyFailure(error);
  }
}

/** Names a proxy that the environment sets, but that Node's `fetch` ignores by default. @param {import("./failure.js").Failure} outcome */
function withProxyHint(outcome) {
  const env = isNode && outcome.failure === "connect" ? /** @type {any} */ (globalThis).process.env : {};
  if (!(env.HTTPS_PROXY || env.https_proxy) || env.NODE_USE_ENV_PROXY) return outcome;
  return { ...outcome, reason: `${outcome.reason}; HTTPS_PROXY is set, but fetch needs NODE_USE_ENV_PROXY=1 or a dispatcher to use it` };
}

/**
 * Reads a response whose body has at most `limit` bytes.
 * @param {Reply} response @param {number} limit @returns {Promise<Outcome>}
 */
async function read(response, limit) {
  let headers = "";
  let announced = 0;
  for (const [original, value] of response.headers) {
    const name = original.toLowerCase();
    if (name === "content-length") announced = Number(value);
    // Only a mock can return a newline, which would start another header.
    if (!String(value).includes("\n")) headers += `${name}:${value}\n`;
  }
  const chunks = [];
  let length = 0;
  const reader = response.body?.getReader();
  while (reader) {
    if (announced > limit || length > limit) {
      reader.cancel().catch(() => {});
      return tooLarge(limit);
    }
    const { done, value } = await reader.read();
    if (done) break;
    length += value.length;
    chunks.push(value);
  }
  return { status: response.status, headers, chunks, length };
}

/** Node's own `setImmediate`, which fake timers don't replace. Deno polls its sockets only while it waits for a timer. */
const nextTurn = isNode
  ? /** @type {any} */ (globalThis).process.getBuiltinModule("node:timers").setImmediate
  : "Deno" in globalThis && setTimeout;
/** How long after `pollSockets` a request may be sent without calling it again, in milliseconds. */
const MAX_UNPOLLED = 10;
let polledAt = Number.NEGATIVE_INFINITY;
/** The functions that may have idle connections. An in-memory `fetch` has none, and its responses have no URL. @type {WeakSet<Fetch>} */
const networked = new WeakSet();

/** Returns `true` if a request that may reuse a connection must wait for `pollSockets`. */
export const mustPollSockets = () => Boolean(nextTurn) && monotonic() - polledAt > MAX_UNPOLLED;

/**
 * Lets Node or Deno drop the idle connections that were closed while its event loop was blocked or the process was
 * frozen. A write on one of them would be `INDETERMINATE`. The first turn may end before the event loop polls its sockets.
 */
export async function pollSockets() {
  await new Promise((resolve) => nextTurn(resolve));
  const start = monotonic();
  await new Promise((resolve) => nextTurn(resolve));
  polledAt = start;
}

/**
 * Checks whether the server responds to a `no-cors` request, which tells a CORS failure from a network failure.
 * @param {Fetch} fetch @param {string} url @param {AbortSignal} signal
 */
function isReachable(fetch, url, signal) {
  const probe = fetch(new URL("/v1/sys/health", url).href, { method: "GET", headers: [], signal, mode: "no-cors", credentials: "omit" });
  return probe.then(() => true, () => false);
}
