// Classifies a failed request by how far it got, for both transports.

/** @typedef {{ failure: string, reason: string, exception?: unknown }} Failure `exception` is for the caller, if it must see it. */

// Connection failures: by system call, and by error code for runtimes that don't report the call.
const CONNECTING = new Set(["connect", "getaddrinfo"]);
const NOT_CONNECTED = new Set(["UND_ERR_CONNECT_TIMEOUT", "ConnectionRefused", "FailedToOpenSocket"]);
// Deno has no error codes, so match its HTTP library's message.
const NOT_CONNECTED_TEXT = /client error \(Connect\)/;
// Deno's messages for HTTP/2's REFUSED_STREAM, and for a request that a graceful GOAWAY excludes. Both guarantee that the
// server didn't process it (RFC 9113, section 8.7).
const UNPROCESSED_TEXT =
  /stream error received: refused stream before processing any application logic$|connection error received: not a result of an error( \(b".*"\))?$/;
const HANDSHAKE_TEXT = /client error \(Connect\): (invalid peer certificate|received fatal alert): (?:Other\(OtherError\()?(\w{1,64})/;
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
// The alerts with which a server rejects a missing or unacceptable client certificate, as Node's codes and in Deno's spelling.
const CLIENT_CERTIFICATE_CODE = /_ALERT_(\w*CERTIFICATE\w*|UNKNOWN_CA)$/;
const CLIENT_CERTIFICATE_TEXT = /received fatal alert: (\w*Certificate\w*|UnknownCA)\b/;

// The classes that can stand for a network failure. The Fetch standard uses `TypeError` and `DOMException`, workerd and
// mocks use plain errors, and wrappers have their own, such as node-fetch's `FetchError`.
const NETWORK_CLASS = /^(Error|TypeError|AggregateError|DOMException|Object)$|abort|connect|fetch|http|network|request|socket|timed?out/i;

// The digests of the exceptions that Next's `fetch` throws instead of sending a request.
const RENDER_SIGNALS = new Set(["DYNAMIC_SERVER_USAGE", "HANGING_PROMISE_REJECTION", "NEXT_PRERENDER_INTERRUPTED"]);

/**
 * Returns the outcome for an exception with which Next stops a render, for example to make the page dynamic.
 * @param {any} error @returns {Failure | undefined}
 */
export function interruption(error) {
  const isNext = RENDER_SIGNALS.has(error?.digest) || error?.code === "NEXT_STATIC_GEN_BAILOUT";
  const isReact = error?.$$typeof === Symbol.for("react.postpone");
  return isNext || isReact ? { failure: "interrupted", reason: "the framework stopped the render", exception: error } : undefined;
}

/** The messages with which a runtime refuses to send anything, each with its outcome. @type {[RegExp, Failure][]} */
const REFUSALS = [
  [
    /^Too many subrequests/,
    { failure: "request-limit", reason: "the Worker has used up its subrequests: cache secrets, read fewer, or raise limits.subrequests" },
  ],
  [
    /^Illegal invocation|^Failed to execute 'fetch'.*Illegal invocation/,
    { failure: "refused", reason: "the option fetch is a method without its object: pass (url, init) => binding.fetch(url, init)" },
  ],
];

/**
 * Returns the outcome for an exception that every retry would repeat, although it has the class of a network failure.
 * @param {any} error @returns {Failure | undefined}
 */
export function refusal(error) {
  // undici's message for the response to `CONNECT`.
  if (causes(error).some((cause) => /^Proxy response \(407\)/.test(cause?.message))) return { failure: "proxy-denied", reason: "407" };
  return REFUSALS.find(([message]) => message.test(error?.message))?.[1];
}

/**
 * Returns the outcome for an exception of `fetch` that isn't a network failure. If in doubt, it counts as one.
 * @param {unknown} error @returns {Failure | undefined}
 */
export function unrelatedException(error) {
  const mayBeNetwork = (/** @type {any} */ cause) =>
    typeof cause !== "object" || !cause?.constructor || cause instanceof TypeError || NETWORK_CLASS.test(cause.constructor.name) ||
    (cause.name !== "Error" && NETWORK_CLASS.test(cause.name)) || (cause.code !== undefined && cause.code !== "ERR_ASSERTION");
  // Next uses plain errors, as for `redirect()`. The digest of an ordinary error is a number.
  const { digest, message } = /** @type {any} */ (error) ?? {};
  const isOfNext = /^[A-Z]+_[A-Z]/.test(digest) || /export const fetchCache/.test(message);
  const chain = causes(error);
  const isDenied = chain.some((cause) => cause?.code === "ERR_ACCESS_DENIED" || cause?.name === "NotCapable");
  if (!isOfNext && !isDenied && chain.some(mayBeNetwork)) return undefined;
  const reason = isDenied ? "the runtime denies network access without --allow-net" : `fetch threw ${name(error)}`;
  return { failure: "thrown", reason, exception: error };
}

/**
 * Classifies a failed request by how far it got. If in doubt, it counts as sent.
 * @param {unknown} error @returns {Failure}
 */
export function classify(error) {
  const chain = causes(error);
  const reason = name(chain[chain.length - 1]);
  const isAboutClient = chain.some((cause) => CLIENT_CERTIFICATE_CODE.test(cause?.code) || CLIENT_CERTIFICATE_TEXT.test(cause?.message));
  const tlsFailure = isAboutClient ? "client-certificate" : "tls";
  if (chain.some((cause) => HANDSHAKE.has(cause?.code))) return { failure: tlsFailure, reason };
  const handshake = chain.map((cause) => HANDSHAKE_TEXT.exec(cause?.message)).find(Boolean);
  if (handshake) return { failure: tlsFailure, reason: `${handshake[1]}: ${handshake[2]}` };
  // A TLS 1.3 server checks the client's certificate after Deno considers the connection established.
  const alert = chain.map((cause) => CLIENT_CERTIFICATE_TEXT.exec(cause?.message)).find(Boolean);
  if (alert) return { failure: tlsFailure, reason: alert[0] };
  const unconnected = (/** @type {any} */ cause) =>
    CONNECTING.has(cause?.syscall) || NOT_CONNECTED.has(cause?.code) || NOT_CONNECTED_TEXT.test(cause?.message);
  if (chain.some(unconnected)) return { failure: "connect", reason };
  if (chain.some((cause) => UNPROCESSED_TEXT.test(cause?.message))) return { failure: "connect", reason: "the server refused the HTTP/2 stream" };
  // The Fetch standard blocks the ports of some other protocols, such as 25 and 6000. Node gives no code for that.
  if (chain.some((cause) => cause?.message === "bad port")) return { failure: "connect", reason: "fetch blocks this port" };
  // Node's parser errors for a response that isn't HTTP. Node 26 gives no code.
  if (reason.startsWith("HPE_") || reason === "HTTPParserError") return { failure: "not-http", reason };
  const isPlain = reason === "ERR_SSL_WRONG_VERSION_NUMBER" || reason === "ERR_SSL_PACKET_LENGTH_TOO_LONG";
  return { failure: "after-send", reason: isPlain ? `${reason}: if the port doesn't use TLS, use http://` : reason };
}

/** Describes a failure while the response's body was read. @param {unknown} error @returns {Failure} */
export const bodyFailure = (error) => ({ failure: "body", reason: name(causes(error).pop()) });

/** @param {number} limit @returns {Failure} */
export const tooLarge = (limit) => ({ failure: "too-large", reason: `the response is larger than ${limit} bytes` });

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
export function name(error, otherwise = "the runtime gave no reason") {
  const text = String(error?.code ?? error?.name ?? "");
  return /^[\w/]{1,64}$/.test(text) ? text : otherwise;
}

/** A failure of an application's function that baokit has described. Its message is safe to report, unlike that of its `cause`. */
export class ExplainedFailure extends Error {}
