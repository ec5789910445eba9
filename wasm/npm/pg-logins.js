// Decides which credential a connection pool uses. docs/guide/database.md has the rules, which all languages share.

/** @import { Kept } from "./index.js" */

/**
 * One generation of the credential. Until `pendingUntil`, a rejection may only mean that the user hasn't been replicated.
 * @typedef {{ current: ReturnType<Kept["current"]>, pendingUntil: number, attemptedAt: number }} Login
 */

/** How long a new user may take to reach a replica, in milliseconds. */
const REPLICATION_LIMIT = 5000;
/** The least time between two attempts of a new user while the previous one works. */
const PROBE_INTERVAL = 1000;
/** How long before its expiry a replaced user is no longer used. */
const EXPIRY_MARGIN = 1000;

/** The latest credential, and the last one that the database accepted. */
export class Logins {
  #kept;
  /** @type {Login | undefined} */
  #latest;
  /** @type {Login | undefined} */
  #accepted;

  /** @param {Kept} kept */
  constructor(kept) {
    this.#kept = kept;
  }

  /** Reads the handle. While its value is expired, the last one stays in use, since it may still work. */
  update() {
    try {
      const current = this.#kept.current();
      if (this.#latest && this.#latest.current.generation === current.generation) this.#latest.current = current;
      else this.#latest = { current, pendingUntil: performance.now() + REPLICATION_LIMIT, attemptedAt: -Infinity };
    } catch (error) {
      if (/** @type {any} */ (error)?.code !== "CREDENTIAL_EXPIRED" || !this.#latest) throw error;
    }
  }

  /** Returns the credential for the next login. */
  choose() {
    this.update();
    return /** @type {Login} */ (this.probe() ?? this.#previous() ?? this.#latest);
  }

  /** Returns the new credential if the previous one is still in use, and another attempt is due. */
  probe() {
    if (!this.#latest || !this.#previous() || performance.now() < this.#latest.attemptedAt + PROBE_INTERVAL) return undefined;
    this.#latest.attemptedAt = performance.now();
    return this.#latest;
  }

  /** @param {Login} login */
  accept(login) {
    login.pendingUntil = -Infinity;
    if (login.current.generation > (this.#accepted?.current.generation ?? 0)) this.#accepted = login;
  }

  /** Records a rejected login, and returns what to do before the next. @param {Login} login */
  reject(login) {
    this.update();
    login.attemptedAt = performance.now();
    if (this.#latest && login === this.#accepted) {
      // The user was revoked, and probably its successor too.
      this.#accepted = undefined;
      this.#latest.pendingUntil = -Infinity;
    }
    if (login !== this.#latest || this.#previous()) return "retry";
    return performance.now() < login.pendingUntil ? "wait" : "refresh";
  }

  /** Returns `true` if connections of this credential must be closed. @param {Login} login */
  isRetired(login) {
    return login.current.generation < ((this.#previous() ?? this.#latest)?.current.generation ?? 0);
  }

  /** Returns the replaced credential that serves until the latest can log in. */
  #previous() {
    if (!this.#accepted || this.#accepted === this.#latest) return undefined;
    return Date.now() + EXPIRY_MARGIN < (this.#accepted.current.expiresAt ?? Infinity) * 1000 ? this.#accepted : undefined;
  }
}
