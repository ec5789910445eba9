// Handles for credentials that stay valid.
//
// Handles for the same arguments share one object in the module. A Worker calls `keep` for each request and may never
// run a finalizer, so its handles must not hold the module's memory. Nor may collecting one revoke a lease in use.

import { borrow, call, operate, release } from "./boundary.js";
import { BaokitError } from "./error.js";
import { startInBackground } from "./host.js";
import { checkOptions } from "./options.js";
import { writePem } from "./pem.js";
import { FOR_POOL, OURS, address, object, ours, seconds, signal, string } from "./shapes.js";
import { closedHandle } from "./wasm/baokit.js";

/** @import { ClientOwner } from "./client-owner.js" */
/** @typedef {{ raw: any, owner: ClientOwner, handles: number, forget(): void }} Shared `raw` is undefined once the client is freed. */

const INSPECT = Symbol.for("nodejs.util.inspect.custom");
const ASYNC_DISPOSE = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");

/**
 * Obtains a credential and returns a new handle for it.
 * @param {ClientOwner} owner @param {unknown} uri @param {unknown} options
 */
export function keep(owner, uri, options) {
  return owner.use((client) => obtain(owner, client, uri, options));
}

/** @param {ClientOwner} owner @param {any} client @param {unknown} uri @param {unknown} options */
async function obtain(owner, client, uri, options) {
  checkOptions("client.keep", options);
  const { commonName, altNames, ipSans, uriSans, ttl } = object(options ?? {}, "options");
  const isCertificate = (commonName ?? altNames ?? ipSans ?? uriSans ?? ttl ?? undefined) !== undefined;
  const obtained = client.keep(uri, isCertificate ? string(commonName, "commonName") : undefined, options);
  const key = JSON.stringify([address(uri), commonName, altNames, ipSans, uriSans, ttl]);
  const raw = await obtained;
  const open = owner.kept;
  const shared = open.get(key) ?? { raw, owner, handles: 0, forget: () => open.delete(key) };
  if (shared.raw !== raw) release(raw);
  open.set(key, shared);
  shared.handles += 1;
  return new Kept(OURS, address(uri), shared);
}

/** A credential that the client keeps valid. */
export class Kept {
  #uri;
  #shared;
  /** Set by the first `close`. @type {Promise<void> | undefined} */
  #closed;
  /** Stops each running `changes` and `writePem`. @type {Set<AbortController>} */
  #streams = new Set();
  /** Updates each file of `writePem`. @type {((value: any) => Promise<void>)[]} */
  #files = [];

  /** @param {symbol} key @param {string} uri @param {Shared} shared */
  constructor(key, uri, shared) {
    ours(key);
    this.#uri = uri;
    this.#shared = shared;
  }

  #requireOpen() {
    if (this.#closed) throw closedHandle(this.#uri);
  }

  get #raw() {
    if (this.#closed || !this.#shared.raw) throw closedHandle(this.#uri);
    return this.#shared.raw;
  }

  current() {
    return call(() => this.#raw.current());
  }

  /** @param {unknown} options */
  async *changes(options) {
    checkOptions("kept.changes", options);
    const [given, stream] = [signal(options), new AbortController()];
    const either = given ? AbortSignal.any([given, stream.signal]) : stream.signal;
    this.#streams.add(stream);
    try {
      for (let seen = 0; ; ) {
        const value = await operate(() => this.#shared.owner.use(() => this.#raw.nextChange(seen, { signal: either })));
        seen = value.generation;
        // A failed write is reported and retried in the background.
        if (this.#files.length > 0) await Promise.allSettled(this.#files.map((write) => write(value)));
        yield value;
      }
    } catch (error) {
      if (!(error instanceof BaokitError && error.code === "CLIENT_CLOSED")) throw error;
    } finally {
      this.#streams.delete(stream);
    }
  }

  /** @param {unknown} options */
  refresh(options) {
    return operate(() => {
      checkOptions("kept.refresh", options);
      return this.#shared.owner.use(() => this.#raw.refresh(options));
    });
  }

  /** @param {unknown} path */
  writePem(path) {
    const next = async (/** @type {number} */ seen) => {
      const stream = new AbortController();
      this.#streams.add(stream);
      try {
        return await startInBackground(() => this.#raw.nextChange(seen, { signal: stream.signal }));
      } finally {
        this.#streams.delete(stream);
      }
    };
    return operate(async () => {
      this.#files.push(await writePem(path, this.#raw.current(), next));
    });
  }

  /** @param {unknown} [options] */
  close(options) {
    return operate(() => {
      // Check the options first: a mistake must leave the handle open.
      checkOptions("kept.close", options);
      return this.#close({ timeout: seconds(options, "timeout"), signal: signal(options) });
    });
  }

  /** @param {object} options */
  #close(options) {
    this.#closed ??= operate(() => {
      for (const stream of this.#streams) stream.abort(closedHandle(this.#uri));
      this.#shared.handles -= 1;
      if (this.#shared.handles > 0 || !this.#shared.raw) return;
      this.#shared.forget();
      return this.#shared.owner.use(() => borrow(this.#shared.raw, (raw) => raw.close(options)));
    });
    return this.#closed;
  }

  /** Returns core's rules for one pool, and a function that throws once this handle is closed. */
  [FOR_POOL]() {
    return { credential: call(() => this.#raw.forPool()), requireOpen: () => this.#requireOpen() };
  }

  [ASYNC_DISPOSE]() {
    return this.close();
  }

  toString() {
    return `Kept(${this.#uri})`;
  }

  [INSPECT]() {
    return this.toString();
  }
}
