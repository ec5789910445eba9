// One request and its answer, over `fetch` or what lies below it. How far a failed request had come is all that this file judges.

/**
 * A request, how many bytes its answer may have, and what ends it.
 * @typedef {{
 *   method: string, node: string, target: string, headers: [string, string][], body?: Uint8Array<ArrayBuffer>, limit: number, abort(): void,
 * }} Sent
 * @typedef {{ status: number, text: string, body: Uint8Array } | { failure: string }} Outcome
 */
/**
 * What sends requests in Node's own `fetch`, and in undici, the library that it comes from.
 * @typedef {{ dispatch(options: Dispatched, handler: Handler): unknown }} Dispatcher
 * @typedef {{ origin: string, path: string, method: string, headers: Record<string, string>, body?: Uint8Array }} Dispatched
 * @typedef {{
 *   onConnect(abort: () => void): void, onHeaders(status: number, fields: { toString(encoding: string): string }[]): boolean,
 *   onData(chunk: Uint8Array): boolean, onComplete(): void, onError(error: unknown): void,
 * }} Handler
 */

/** Workers have no `navigator.userAgent` where the compatibility date is old. */
export const isWorker = "WebSocketPair" in globalThis;

/**
 * What every request is sent with: no redirect is followed, nothing goes along or is kept. On Workers there are no cookies and no
 * referrer to leave out, OpenBao itself says what may not be cached, and old compatibility dates refuse the options about all three.
 * @type {RequestInit}
 */
const INIT = { redirect: "manual", ...(isWorker ? {} : { credentials: "omit", cache: "no-store", referrerPolicy: "no-referrer" }) };

/** The origins of nodes as URLs have them, without a port that is the scheme's own. @type {Map<string, string>} */
const origins = new Map();
/** A path that every parser leaves as it is. */
const PLAIN = /^[\w/=?&-]*$/;

/** Whether a page's request to this address is one to another origin, for which browsers ask the server. @param {string} url */
export const isForeign = (url) => new URL(url).origin !== globalThis.location.origin;
/** Deno's workers have a location, too, but ask no server first. */
export const isPage = () => globalThis.location !== undefined && !("Deno" in globalThis);

/**
 * Carries out a request, by a function like `fetch` or by a dispatcher.
 * @param {typeof globalThis.fetch | Dispatcher} fetch @param {Sent} request @returns {Promise<Outcome>}
 */
export async function exchange(fetch, request) {
  const { node, target } = request;
  const origin = origins.get(node) ?? new URL(node).origin;
  origins.set(node, origin);
  const url = origin + target;
  // A parser that changes the path would ask for something else.
  if (!PLAIN.test(target) && new URL(url).href !== url) return { failure: "before-send the runtime's URL parser changes this path" };
  if (!fetch) return { failure: "no-fetch this environment has no global fetch: pass one as the option fetch" };
  const dispatcher = typeof fetch === "function" ? below(fetch) : fetch;
  return dispatcher ? dispatched(dispatcher, origin, request) : fetched(/** @type {typeof globalThis.fetch} */ (fetch), url, request);
}

/** Node's own `fetch`, once it was seen. @type {unknown} */
let own;

/**
 * What Node's own `fetch` sends its requests with, in half the time: the global dispatcher, which is the program's if it has set one.
 * Nothing where this is another `fetch`, such as one that a framework or a test has put in its place.
 * @param {typeof globalThis.fetch} fetch @returns {Dispatcher | undefined}
 */
function below(fetch) {
  if (fetch !== own && !String(fetch).includes("internal/deps/undici")) return undefined;
  own = fetch;
  return /** @type {any} */ (globalThis)[Symbol.for("undici.globalDispatcher.1")];
}

/** @param {Dispatcher} dispatcher @param {string} origin @param {Sent} request @returns {Promise<Outcome>} */
function dispatched(dispatcher, origin, request) {
  const { method, target: path, body, limit } = request;
  // Nothing asks for a compressed answer, which would come as it is.
  const headers = { "user-agent": "baokit", ...Object.fromEntries(request.headers) };
  return new Promise((resolve) => {
    let [status, text, length, isAborted] = [0, "", 0, false];
    /** @type {Uint8Array[]} */
    const chunks = [];
    request.abort = () => (isAborted = true);
    const check = (/** @type {number} */ bytes) => {
      if (!(bytes > limit)) return;
      resolve(tooLarge(limit));
      request.abort();
    };
    dispatcher.dispatch({ origin, path, method, headers, body }, {
      onConnect(abort) {
        request.abort = abort;
        if (isAborted) abort();
      },
      onHeaders(code, fields) {
        // A lower status only announces the answer.
        if (code < 200) return true;
        status = code;
        for (let at = 0; at < fields.length; at += 2) text += `${fields[at]?.toString("latin1").toLowerCase()}:${fields[at + 1]?.toString("latin1")}\n`;
        const [, announced] = /^content-length:(.*)/m.exec(text) ?? [];
        if (method !== "HEAD") check(Number(announced));
        return true;
      },
      onData(chunk) {
        chunks.push(chunk);
        length += chunk.length;
        check(length);
        return true;
      },
      onComplete: () => resolve({ status, text, body: joined(chunks, length) }),
      onError: (error) => resolve({ failure: status ? cutOff(error) : refused(error) }),
    });
  });
}

/** @param {typeof globalThis.fetch} fetch @param {string} url @param {Sent} request @returns {Promise<Outcome>} */
async function fetched(fetch, url, request) {
  const { method, headers, body, limit } = request;
  const controller = new AbortController();
  const { signal } = controller;
  request.abort = () => controller.abort();
  let response;
  try {
    // Spread last: V8 takes 20 µs to add fields to what was spread.
    response = await fetch(url, { method, headers, body, signal, ...INIT });
  } catch (error) {
    if (isPage() && isForeign(url) && !signal.aborted && (await answers(fetch, url))) {
      return { failure: "cors the browser refused the request or hid its answer" };
    }
    return { failure: refused(error) };
  }
  // A browser hides the status and the target of a redirect. It was one, to an unknown place.
  if (response?.type === "opaqueredirect") return { status: 307, text: "", body: new Uint8Array() };
  try {
    const announced = Number(response.headers.get("content-length"));
    const content = await read(response.body, announced, limit);
    if (!content) return tooLarge(limit);
    let text = "";
    for (const [name, value] of response.headers) text += `${name}:${value}\n`;
    return { status: response.status, text, body: content };
  } catch (error) {
    return { failure: cutOff(error) };
  }
}

/** Whether a server answers there, though a page may not see what. @param {typeof globalThis.fetch} fetch @param {string} url */
function answers(fetch, url) {
  return fetch(new URL("/v1/sys/health", url).href, { mode: "no-cors", credentials: "omit" }).then(() => true, () => false);
}

/**
 * The whole body, or nothing where it is longer than the limit.
 * @param {ReadableStream<Uint8Array<ArrayBuffer>> | null} stream @param {number} announced @param {number} limit
 */
export async function read(stream, announced, limit) {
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
  return joined(chunks, length);
}

/** @param {Uint8Array[]} chunks @param {number} length */
function joined(chunks, length) {
  const [first] = chunks;
  if (first && chunks.length === 1) return first;
  const whole = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole;
}

/** @param {number} limit */
const tooLarge = (limit) => ({ failure: `too-large the answer is longer than ${limit} bytes` });

// What a system call was doing when it failed, and the codes of runtimes that do not tell so.
const CONNECTING = new Set(["connect", "getaddrinfo"]);
const NOT_CONNECTED = new Set(["UND_ERR_CONNECT_TIMEOUT", "ConnectionRefused", "FailedToOpenSocket"]);
// Deno has no codes; this is what its HTTP library says of a connection that was not made.
const NOT_CONNECTED_TEXT = /client error \(Connect\)/;
// A handshake that failed: certificates that are refused here (Node's codes, which are OpenSSL's names),
// certificates that the server's alert refuses, and what only a handshake says. All else, such as a
// broken record or what a server without TLS sends, may come after the request was read.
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

/** The failure of an answer that breaks off. @param {unknown} error */
const cutOff = (error) => `body ${name(causes(error).pop())}`;

/** How far a request had come that got no answer, and why. What can't be told counts as sent. @param {unknown} error */
function refused(error) {
  const chain = causes(error);
  const reason = name(chain[chain.length - 1]);
  if (chain.some((cause) => HANDSHAKE.has(cause?.code))) return `tls ${reason}`;
  const unconnected = (/** @type {any} */ cause) =>
    CONNECTING.has(cause?.syscall) || NOT_CONNECTED.has(cause?.code) || NOT_CONNECTED_TEXT.test(cause?.message);
  if (chain.some(unconnected)) return `connect ${reason}`;
  // What Node's parser says of bytes that are no HTTP; the newest gives no code.
  if (reason.startsWith("HPE_") || reason === "HTTPParserError") return `not-http ${reason}`;
  const isPlain = reason === "ERR_SSL_WRONG_VERSION_NUMBER" || reason === "ERR_SSL_PACKET_LENGTH_TOO_LONG";
  return `after-send ${reason}${isPlain ? ": if the port doesn't use TLS, use http://" : ""}`;
}

/** The error and what lies behind it: Node wraps the system's errors, those of several addresses too. @param {any} error */
function causes(error) {
  const chain = [error];
  for (let next = error; chain.length < 8; chain.push(next)) {
    next = next?.cause ?? next?.errors?.[0];
    if (!next) break;
  }
  return chain;
}

/** A code or a class; never a message, which may quote a header. @param {any} error */
export function name(error, otherwise = "fetch gave no reason") {
  const text = String(error?.code ?? error?.name ?? "");
  return /^[A-Za-z0-9_]{1,64}$/.test(text) ? text : otherwise;
}
