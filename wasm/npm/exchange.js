// Sends one request with `fetch`, and classifies a failure by how far the request got.

import { monotonic } from "./clock.js";

/**
 * @typedef {[name: string, value: string]} Header
 * @typedef {{ method: string, headers: Header[], body?: Uint8Array<ArrayBuffer>, signal: AbortSignal }} Init
 * @typedef {{ failure: string, reason: string }} Failure
 * @typedef {{ status: number, headers: Header[], body: Uint8Array } | Failure} Outcome
 */
/**
 * The part of `fetch` and `Response` that the client uses.
 * @typedef {{ read(): Promise<IteratorResult<Uint8Array<ArrayBuffer>, unknown>>, cancel(): Promise<void> }} Reader
 * @typedef {{ getReader(): Reader } | null} Body
 * @typedef {{ type?: string, url?: string, status: number, headers: Iterable<Header>, body: Body }} Reply
 * @typedef {(url: string, init: Init & Omit<RequestInit, keyof Init>) => Promise<Reply>} Fetch
 */

/** Detects Cloudflare Workers. `navigator.userAgent` won't do: it is missing with an old compatibility date. */
export const isWorker = "WebSocketPair" in globalThis;

const versions = /** @type {any} */ (globalThis).process?.versions;
/** Detects Node itself. Bun, Deno and Workers also report a Node version. */
export const isNode = Boolean(versions?.node) && !versions.bun && !versions.deno && !isWorker;

/**
 * Options for every request: no redirects, cookies, referrer or caching. Workers omit the last three: they send no
 * cookies or referrer, OpenBao's own headers prevent caching, and old compatibility dates reject these options.
 * @type {Omit<RequestInit, keyof Init>}
 */
const INIT = { redirect: "manual", ...(isWorker ? {} : { credentials: "omit", cache: "no-store", referrerPolicy: "no-referrer" }) };

/** Returns `true` if a request from this page to `url` is cross-origin, and so subject to CORS. @param {string} url */
export const isForeign = (url) => new URL(url).origin !== globalThis.location.origin;
/** Returns `true` in a web page or web worker. Deno's workers also have a `location`, but don't enforce CORS. */
export const isPage = () => globalThis.location !== undefined && !("Deno" in globalThis);

/**
 * Sends a request and reads a response of at most `limit` bytes.
 * @param {Fetch | undefined} fetch @param {string} address The URL. @param {string} target Its path and query.
 * @param {Init} init @param {number} limit @returns {Promise<Outcome>}
 */
export async function exchange(fetch, address, target, init, limit) {
  const { href: url, origin } = new URL(address);
  // Reject the URL if parsing changes its path, which would address a different secret.
  if (url !== origin + target) return { failure: "before-send", reason: "the runtime's URL parser changes this path" };
  if (!fetch) return { failure: "no-fetch", reason: "this environment has no global fetch: pass one as the option fetch" };
  // Drop the body of a GET or HEAD request: `fetch` rejects it, and OpenBao ignores it.
  const content = init.method === "GET" || init.method === "HEAD" ? undefined : init.body;
  if (nextTurn && networked.has(fetch) && monotonic() - polledAt > MAX_UNPOLLED) {
    await pollSockets();
    if (init.signal.aborted) return { failure: "before-send", reason: "the call was cancelled" };
  }
  let response;
  try {
    response = await fetch(url, { ...INIT, ...init, body: content });
  } catch (error) {
    if (isPage() && isForeign(url) && !init.signal.aborted && (await isReachable(fetch, url, init.signal))) {
      return { failure: "cors", reason: "the browser blocked the request or its response" };
    }
    return classify(error);
  }
  if (response?.url) networked.add(fetch);
  // Browsers hide the status and location of a redirect, so report one without a location.
  if (response?.type === "opaqueredirect") return { status: 307, headers: [], body: new Uint8Array() };
  try {
    /** @type {Header[]} */
    const headers = Array.from(response.headers, ([name, value]) => [name.toLowerCase(), String(value)]);
    const announced = Number(new Map(headers).get("content-length") ?? 0);
    const body = await read(response.body, announced, limit);
    if (!body) return { failure: "too-large", reason: `the response is larger than ${limit} bytes` };
    return { status: response.status, headers, body };
  } catch (error) {
    return { failure: "body", reason: name(causes(error).pop()) };
  }
}

/** Node's own `setImmediate`, which fake timers don't replace. */
const nextTurn = isNode && /** @type {any} */ (globalThis).process.getBuiltinModule?.("node:timers").setImmediate;
/** How long after `pollSockets` a request may be sent without calling it again, in milliseconds. */
const MAX_UNPOLLED = 10;
let polledAt = Number.NEGATIVE_INFINITY;
/** The functions that may have idle connections. An in-memory `fetch` has none, and its responses have no URL. @type {WeakSet<Fetch>} */
const networked = new WeakSet();

/**
 * Lets Node drop the idle connections that were closed while its event loop was blocked or the process was frozen. A
 * write on one of them would be `INDETERMINATE`. The first turn may end before the event loop polls its sockets.
 */
async function pollSockets() {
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

/**
 * Reads the whole body. Returns `undefined` if it is longer than `limit`.
 * @param {Body} stream @param {number} announced @param {number} limit
 */
async function read(stream, announced, limit) {
  /** @type {Uint8Array<ArrayBuffer>[]} */
  const chunks = [];
  let length = 0;
  if (stream) {
    const reader = stream.getReader();
    const tooLong = () => Math.max(length, announced) > limit;
    while (!tooLong()) {
      const { done, value } = await reader.read();
      if (done) break;
      length += value.length;
      chunks.push(value);
    }
    if (tooLong()) {
      reader.cancel().catch(() => {});
      return undefined;
    }
  }
  if (chunks.length === 1) return chunks[0];
  const whole = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole;
}

// Connection failures: by system call, and by error code for runtimes that don't report the call.
const CONNECTING = new Set(["connect", "getaddrinfo"]);
const NOT_CONNECTED = new Set(["UND_ERR_CONNECT_TIMEOUT", "ConnectionRefused", "FailedToOpenSocket"]);
// Deno has no error codes, so match its HTTP library's message.
const NOT_CONNECTED_TEXT = /client error \(Connect\)/;
// TLS handshake failures: certificates rejected locally (Node's codes, which are OpenSSL's names) or by a server alert,
// and other errors that only occur in a handshake. Any other TLS error, such as a corrupt record or a plaintext
// response, may occur after the server has read the request.
const HANDSHAKE = new Set([
  "ERR_TLS_CERT_ALTNAME_INVALID", "ERR_TLS_CERT_ALTNAME_FORMAT", "ERR_TLS_HANDSHAKE_TIMEOUT",
  "CERT_CHAIN_TOO_LONG", "CERT_HAS_EXPIRED", "CERT_NOT_YET_VALID", "CERT_REJECTED", "CERT_REVOKED",
  "CERT_SIGNATURE_FAILURE", "CERT_UNTRUSTED", "DEPTH_ZERO_SELF_SIGNED_CERT", "ERROR_IN_CERT_NOT_AFTER_FIELD",
  "ERROR_IN_CERT_NOT_BEFORE_FIELD", "HOSTNAME_MISMATCH", "INVALID_CA", "INVALID_PURPOSE", "PATH_LENGTH_EXCEEDED",
  "SELF_SIGNED_CERT_IN_CHAIN", "UNABLE_TO_DECODE_ISSUER_PUBLIC_KEY", "UNABLE_TO_DECRYPT_CERT_SIGNATURE",
  "UNABLE_TO_GET_CRL", "UNABLE_TO_GET_ISSUER_CERT", "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE", "UNKNOWN_CERTIFICATE_VERIFICATION_ERROR",
  "ERR_SSL_CERTIFICATE_VERIFY_FAILED", "ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED", "ERR_SSL_TLSV1_ALERT_UNKNOWN_CA",
  "ERR_SSL_TLSV1_ALERT_ACCESS_DENIED", "ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE",
  "ERR_SSL_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE", "ERR_SSL_SSLV3_ALERT_CERTIFICATE_REVOKED",
  "ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED", "ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN",
  "ERR_SSL_SSL/TLS_ALERT_UNKNOWN_CA", "ERR_SSL_SSL/TLS_ALERT_BAD_CERTIFICATE",
  "ERR_SSL_SSL/TLS_ALERT_UNSUPPORTED_CERTIFICATE", "ERR_SSL_SSL/TLS_ALERT_CERTIFICATE_REVOKED",
  "ERR_SSL_SSL/TLS_ALERT_CERTIFICATE_EXPIRED", "ERR_SSL_SSL/TLS_ALERT_CERTIFICATE_UNKNOWN",
  "ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE", "ERR_SSL_SSL/TLS_ALERT_HANDSHAKE_FAILURE",
  "ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION", "ERR_SSL_TLSV1_UNRECOGNIZED_NAME", "ERR_SSL_NO_SHARED_CIPHER",
  "ERR_SSL_UNSUPPORTED_PROTOCOL", "ERR_SSL_NO_PROTOCOLS_AVAILABLE", "ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL",
]);

/**
 * Classifies a failed request by how far it got. If in doubt, it counts as sent.
 * @param {unknown} error @returns {Failure}
 */
function classify(error) {
  const chain = causes(error);
  const reason = name(chain[chain.length - 1]);
  if (chain.some((cause) => HANDSHAKE.has(cause?.code))) return { failure: "tls", reason };
  const unconnected = (/** @type {any} */ cause) =>
    CONNECTING.has(cause?.syscall) || NOT_CONNECTED.has(cause?.code) || NOT_CONNECTED_TEXT.test(cause?.message);
  if (chain.some(unconnected)) return { failure: "connect", reason };
  // The Fetch standard blocks the ports of some other protocols, such as 25 and 6000. Node gives no code for that.
  if (chain.some((cause) => cause?.message === "bad port")) return { failure: "connect", reason: "fetch blocks this port" };
  // Node's parser errors for a response that isn't HTTP. The newest Node gives no code.
  if (reason.startsWith("HPE_") || reason === "HTTPParserError") return { failure: "not-http", reason };
  const isPlain = reason === "ERR_SSL_WRONG_VERSION_NUMBER" || reason === "ERR_SSL_PACKET_LENGTH_TOO_LONG";
  return { failure: "after-send", reason: isPlain ? `${reason}: if the port doesn't use TLS, use http://` : reason };
}

/**
 * Returns the error and its chain of causes. Node wraps system errors in a `cause`, and also in an `AggregateError` if
 * it tried several addresses.
 * @param {any} error
 */
function causes(error) {
  const chain = [error];
  for (let next = error; chain.length < 8; chain.push(next)) {
    next = next?.cause ?? next?.errors?.[0];
    if (!next) break;
  }
  return chain;
}

/** Returns the error's code or class name, but never its message, which may quote a header. @param {any} error */
export function name(error, otherwise = "fetch gave no reason") {
  const text = String(error?.code ?? error?.name ?? "");
  return /^[A-Za-z0-9_]{1,64}$/.test(text) ? text : otherwise;
}
