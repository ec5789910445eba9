// Passes one service's audit events to the application's function, and tracks whether that function is failing.
//
// The module doesn't await the function's promises, so a rejection arrives after it has recorded the event.

import { monotonic } from "./clock.js";
import { warn } from "./host.js";

/** @import { AuditEvent } from "./service.js" */
/** @typedef {Promise<void>[]} Pending The unfinished work of one request. These promises don't report its failures. */

/** How long a readiness check waits for its retry, in milliseconds. Kubernetes gives a probe one second by default. */
const RETRY_WAIT = 250;
/** After this many milliseconds, a retry no longer prevents another. A promise that a Worker has cancelled never settles. */
const RETRY_LIMIT = 5000;

/** The audit sink of one service. */
export class AuditLog {
  #audit;
  /** The number of calls to the function so far. */
  #calls = 0;
  /** The number of the latest call whose outcome is known. */
  #latestSettled = 0;
  /** The event of that call, if it failed. @type {string | undefined} */
  #failedEvent;
  /** The failures that the service's metrics don't have yet. */
  #uncounted = 0;
  /** The retry in flight. @type {{ started: number } | undefined} */
  #retry;

  /** @param {((event: AuditEvent) => unknown) | undefined} audit */
  constructor(audit) {
    this.#audit = audit;
  }

  /** Records an event. @param {string} event The event as JSON. @param {Pending} [pending] */
  record(event, pending) {
    try {
      const stored = this.#deliver(event)?.catch((error) => {
        this.#uncounted += 1;
        warn(`an audit event was lost: ${error}`);
      });
      if (stored) pending?.push(stored);
    } catch {
      this.#uncounted += 1;
    }
  }

  /**
   * Waits for a request's events. One that takes longer than `timeout` counts as a failure, since a Worker may lose it.
   * @param {Pending} pending @param {number} timeout In milliseconds.
   */
  async wait(pending, timeout) {
    if (pending.length === 0 || (await waitAtMost(timeout, Promise.all(pending)))) return;
    this.#uncounted += 1;
    warn("an audit event may be lost, because the audit function took longer than OPENBAO_TIMEOUT: check its destination");
  }

  isFailing() {
    return this.#failedEvent !== undefined;
  }

  /** Returns the number of failures since the previous call. */
  takeFailures() {
    const count = this.#uncounted;
    this.#uncounted = 0;
    return count;
  }

  /**
   * Delivers the failed event again, and waits briefly for the outcome. A load balancer sends an unready service nothing but
   * readiness checks, so no new event would show that the function has recovered.
   * @param {Pending} pending
   */
  async retry(pending) {
    const event = this.#failedEvent;
    const isRetrying = this.#retry !== undefined && monotonic() - this.#retry.started < RETRY_LIMIT;
    if (event === undefined || isRetrying) return;

    const retry = { started: monotonic() };
    this.#retry = retry;
    const attempt = async () => {
      try {
        await this.#deliver(event);
      } catch {
        // The readiness check counts this failure.
      }
      if (this.#retry === retry) this.#retry = undefined;
    };
    const finished = attempt();
    pending.push(finished);
    await waitAtMost(RETRY_WAIT, finished);
  }

  /**
   * Calls the function, and notes the outcome. Throws or rejects as the function does.
   * @param {string} event @returns {Promise<void> | undefined} A promise if the function is async.
   */
  #deliver(event) {
    this.#calls += 1;
    const call = this.#calls;
    const succeed = () => this.#settle(call, undefined);
    /** @param {unknown} error */
    const fail = (error) => {
      this.#settle(call, event);
      throw error;
    };
    // Called without `this`, which would give the application this object.
    const audit = this.#audit;
    try {
      /** @type {any} */
      const result = audit ? audit(JSON.parse(event)) : console.log(event);
      if (typeof result?.then === "function") return Promise.resolve(result).then(succeed, fail);
    } catch (error) {
      return fail(error);
    }
    succeed();
    return undefined;
  }

  /** @param {number} call @param {string | undefined} failedEvent */
  #settle(call, failedEvent) {
    // Promises can settle out of order, and a slow success from before an outage must not end it.
    if (call < this.#latestSettled) return;
    this.#latestSettled = call;
    this.#failedEvent = failedEvent;
  }
}

/** Returns `true` if `work` finished in time. @param {number} milliseconds @param {Promise<unknown>} work @returns {Promise<boolean>} */
function waitAtMost(milliseconds, work) {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve(false), milliseconds);
    work.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}
