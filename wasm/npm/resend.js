// Keeps Deno's and Bun's `fetch` from resending a change.
//
// If a reused connection closes before the response, both silently repeat the request, although the server may have
// executed it. Core must see that failure: only it knows whether a retry is safe.

const { Deno, Bun } = /** @type {any} */ (globalThis);

/**
 * Modifies `init` so that `fetch` sends the request at most once. Returns a resource to close after the response, if
 * it needs one.
 * @param {RequestInit} init @param {boolean} isOwnFetch @returns {{ close(): void } | undefined}
 */
export function preventResend(init, isOwnFetch) {
  // Without `keepalive`, Bun opens a new connection.
  if (Bun && isResentByBun(init.method)) init.keepalive = false;
  // An application's own `fetch` may read the body's bytes, or set a client with its proxy and CA.
  if (!Deno || isOwnFetch) return undefined;

  // Deno streams a blob, and can't resend a stream. Unlike a `ReadableStream`, a blob that isn't empty has a
  // Content-Length, so no gateway can reject or drop it as a chunked body.
  const body = /** @type {Uint8Array<ArrayBuffer> | undefined} */ (init.body);
  if (body?.length) {
    init.body = new Blob([body]);
    return undefined;
  }

  // A new client has no connection to reuse. The property isn't enumerable, so that `{ client, ...init }` in a patched
  // global `fetch` keeps the application's client.
  const client = createHttpClient();
  Object.defineProperty(init, "client", { value: client, writable: true, configurable: true });
  return client;
}

/**
 * Bun 1.3 resends every method, and 1.5 those that HTTP calls idempotent. That isn't safe either: a `GET` can create a
 * credential, and a second `DELETE` can hit a newer version.
 * @param {string | undefined} method
 */
function isResentByBun(method) {
  return (method !== "POST" && method !== "PATCH") || !Bun.semver?.satisfies(Bun.version, ">=1.5.0");
}

/** Returns `undefined` on platforms that embed Deno without this API, or forbid it. */
function createHttpClient() {
  try {
    return Deno.createHttpClient({});
  } catch {
    return undefined;
  }
}
