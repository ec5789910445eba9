// Gives each request of a Next edge route its own client in the module, and so its own access token.
//
// An edge route can't leave its async context as async-context.js does, so a shared client's token function can read the
// current request. With one token for all requests, every visitor would act as the first one.

import { addCounters, addCredentialTtls } from "./stats.js";

/** @import { ClientOwner } from "./client-owner.js" */
/** @import { Observer } from "./observer-types.js" */
/** @import { Stats } from "./stats.js" */
/** @typedef {{ deref(): ClientOwner | undefined }} Reference */
/** @typedef {{ reference: Reference, stats?: Stats }} Entry `stats` is from the end of the owner's latest call. */

export const isEdgeRoute = () => "EdgeRuntime" in globalThis;

/**
 * Returns the object that Next creates for the current request. This API is private: if it stops working, the result is
 * `undefined`, and no token is reused.
 * @returns {object | undefined}
 */
function currentRequest() {
  try {
    const request = /** @type {any} */ (globalThis)[Symbol.for("@next/request-context")].get();
    return typeof request === "object" && request !== null ? request : undefined;
  } catch {
    return undefined;
  }
}

/** Without `WeakRef`, the owner stays until `close`. @param {ClientOwner} owner @returns {Reference} */
const refer = (owner) => (globalThis.WeakRef ? new WeakRef(owner) : { deref: () => owner });

/** Has the methods of `ClientOwner`, and passes each call to the current request's owner. */
export class RequestOwners {
  /** `undefined` once the client is closed. @type {(() => ClientOwner) | undefined} */
  #create;
  /** Checks the settings and the observer, and rejects the calls after `close`. It never has a token. */
  #template;
  /** @type {WeakMap<object, ClientOwner>} */
  #byRequest = new WeakMap();
  /** Nothing signals the end of a request, so its owner stays here until it is collected. @type {Set<Entry>} */
  #entries = new Set();
  #finalizer = globalThis.FinalizationRegistry && new FinalizationRegistry((/** @type {Entry} */ entry) => this.#remove(entry));
  /** The counters of the collected owners. @type {Stats} */
  #collectedStats;
  /** @type {Observer | undefined} */
  #observer;

  /** @param {() => ClientOwner} create */
  constructor(create) {
    this.#create = create;
    this.#template = create();
    this.#collectedStats = this.#template.stats();
  }

  /** Returns the current request's owner, or a new one if Next exposes no request. */
  current() {
    if (!this.#create) return this.#template;
    const request = currentRequest();
    const owner = (request && this.#byRequest.get(request)) ?? this.#add(this.#create());
    if (request) this.#byRequest.set(request, owner);
    return owner;
  }

  /** @param {(raw: any) => any} work */
  use(work) {
    return this.current().use(work);
  }

  settings() {
    return this.#template.settings();
  }

  stats() {
    const totals = this.#template.stats();
    addCounters(totals, this.#collectedStats);
    for (const { reference, stats } of this.#entries) {
      const live = reference.deref()?.stats();
      const latest = live ?? stats;
      if (latest) addCounters(totals, latest);
      if (live) addCredentialTtls(totals, live);
    }
    return totals;
  }

  /** @param {Observer} observer */
  observe(observer) {
    this.#template.observe(observer);
    if (!this.#create) return;
    this.#observer = observer;
    for (const owner of this.#owners()) owner.observe(observer);
  }

  #owners() {
    return [...this.#entries].flatMap(({ reference }) => reference.deref() ?? []);
  }

  /** @param {ClientOwner} owner */
  #add(owner) {
    if (this.#observer) owner.observe(this.#observer);
    /** @type {Entry} */
    const entry = { reference: refer(owner) };
    this.#entries.add(entry);
    this.#finalizer?.register(owner, entry);
    owner.onCallEnd = (isClosed) => {
      entry.stats = owner.stats();
      // `close`, `logOut` and `revokeSelf` reach only the current request's owner.
      if (isClosed) this.#closeAll();
    };
    return owner;
  }

  /** @param {Entry} entry */
  #remove(entry) {
    this.#entries.delete(entry);
    if (entry.stats) addCounters(this.#collectedStats, entry.stats);
  }

  #closeAll() {
    if (!this.#create) return;
    this.#create = undefined;
    for (const owner of [this.#template, ...this.#owners()]) owner.use((raw) => raw.close());
  }
}
