// Sends one request with `fetch`, and classifies a failure by how far the request got.

/**
 * @typedef {[name: string, value: string]} Header
 * @typedef {{ method: string, headers: Header[], body?: Uint8Array<ArrayBuffer>, signal: AbortSignal }} Init
 * @typedef {{ failure: string, reason: string }} Failure
 * @typedef {{ status: number, headers: Header[], body: Uint8Array } | Failure} Outcome
 */
/**
 * The part of `fetch` and `Response` that the client uses.
 * @typedef {{ type?: string, status: number, headers: Iterable<Header>, body: ReadableStream<Uint8Array<ArrayBuffer>> | null }} Reply
 * @typedef {(url: string, init: Init & Omit<RequestInit, keyof Init>) => Promise<Reply>} Fetch
 */

/** Workers have no `navigator.userAgent` where the compatibility date is old. */
export const isWorker = "WebSocketPair" in globalThis;

const versions = /** @type {any} */ (globalThis).process?.versions;
/** Bun, Deno and Workers report a version of Node too. */
export const isNode = Boolean(versions?.node) && !versions.bun && !versions.deno && !isWorker;

/**
 * What every request is sent with: no redirect is followed, nothing goes along or is kept. On Workers there are no cookies and no
 * referrer to leave out, OpenBao itself says what may not be cached, and old compatibility dates refuse the options about all three.
 * @type {Omit<RequestInit, keyof Init>}
 */
const INIT = { redirect: "manual", ...(isWorker ? {} : { credentials: "omit", cache: "no-store", referrerPolicy: "no-referrer" }) };

/** Whether a page's request to this address is one to another origin, for which browsers ask the server. @param {string} url */
export const isForeign = (url) => new URL(url).origin !== globalThis.location.origin;
/** Deno's workers have a location, too, but ask no server first. */
export const isPage = () => globalThis.location !== undefined && !("Deno" in globalThis);

/**
 * Sends a request and reads a response of at most `limit` bytes.
 * @param {Fetch | undefined} fetch @param {string} node @param {string} target The path and query.
 * @param {Init} init @param {number} limit @returns {Promise<Outcome>}
 */
export async function exchange(fetch, node, target, init, limit) {
  const url = new URL(node).origin + target;
  // A changed path would address a different secret.
  if (new URL(url).href !== url) return { failure: "before-send", reason: "the runtime's URL parser changes this path" };
  if (!fetch) return { failure: "no-fetch", reason: "this environment has no global fetch: pass one as the option fetch" };
  // `fetch` refuses a body with these methods, and OpenBao ignores it.
  const content = init.method === "GET" || init.method === "HEAD" ? undefined : init.body;
  let response;
  try {
    response = await fetch(url, { ...INIT, ...init, body: content });
  } catch (error) {
    if (isPage() && isForeign(url) && !init.signal.aborted && (await answers(fetch, url, init.signal))) {
      return { failure: "cors", reason: "the browser refused the request or hid its answer" };
    }
    return refused(error);
  }
  // A browser hides the status and the target of a redirect. It was one, to an unknown place.
  if (response?.type === "opaqueredirect") return { status: 307, headers: [], body: new Uint8Array() };
  try {
    /** @type {Header[]} */
    const headers = Array.from(response.headers, ([name, value]) => [name.toLowerCase(), String(value)]);
    const announced = Number(new Map(headers).get("content-length") ?? 0);
    const body = await read(response.body, announced, limit);
    if (!body) return { failure: "too-large", reason: `the answer is longer than ${limit} bytes` };
    return { status: response.status, headers, body };
  } catch (error) {
    return { failure: "body", reason: name(causes(error).pop()) };
  }
}

/** Whether a server answers there, though a page may not see what. @param {Fetch} fetch @param {string} url @param {AbortSignal} signal */
function answers(fetch, url, signal) {
  const probe = fetch(new URL("/v1/sys/health", url).href, { method: "GET", headers: [], signal, mode: "no-cors", credentials: "omit" });
  return probe.then(() => true, () => false);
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
  const whole = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole;
}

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

/** How far a request had come that got no answer, and why. What can't be told counts as sent. @param {unknown} error @returns {Failure} */
function refused(error) {
  const chain = causes(error);
  const reason = name(chain[chain.length - 1]);
  if (chain.some((cause) => HANDSHAKE.has(cause?.code))) return { failure: "tls", reason };
  const unconnected = (/** @type {any} */ cause) =>
    CONNECTING.has(cause?.syscall) || NOT_CONNECTED.has(cause?.code) || NOT_CONNECTED_TEXT.test(cause?.message);
  if (chain.some(unconnected)) return { failure: "connect", reason };
  // The Fetch standard blocks the ports of some other protocols, such as 25 and 6000. Node gives no code for that.
  if (chain.some((cause) => cause?.message === "bad port")) return { failure: "connect", reason: "fetch blocks this port" };
  // What Node's parser says of bytes that are no HTTP; the newest gives no code.
  if (reason.startsWith("HPE_") || reason === "HTTPParserError") return { failure: "not-http", reason };
  const isPlain = reason === "ERR_SSL_WRONG_VERSION_NUMBER" || reason === "ERR_SSL_PACKET_LENGTH_TOO_LONG";
  return { failure: "after-send", reason: isPlain ? `${reason}: if the port doesn't use TLS, use http://` : reason };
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
