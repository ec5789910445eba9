// Calls the application's observer for the module's spans. Nothing that it throws reaches the module.

import { name } from "./failure.js";
import { AROUND_REQUEST, warn, wrapTracedRequests } from "./host.js";
import { boolean, mistake, object, optional, wrong } from "./shapes.js";

/** @import { Attributes, Observer, Span } from "./observer-types.js" */

export class RawObserver {
  /** @type {Observer | undefined} */
  #observer;
  /** The spans that have started and not ended. @type {Map<number, Span>} */
  #spans = new Map();
  #hasWarned = false;
  #isDetached = false;

  /** @param {Observer} observer @param {RawObserver} [previous] An earlier wrapper of the same observer. */
  constructor(observer, previous) {
    const { onStart, onEnd, includePaths } = object(observer, "observer");
    for (const [key, method] of Object.entries({ onStart, onEnd })) {
      if (method && typeof method !== "function") wrong(key, "a function", undefined, method);
    }
    if (!onStart && !onEnd) throw mistake("the observer has no method: add onStart(span), onEnd(span, outcome) or both");
    this.#observer = observer;
    if (previous) this.#hasWarned = previous.#hasWarned;
    this.includePaths = optional(boolean)(includePaths, "includePaths") ?? false;
    const around = Reflect.get(observer, AROUND_REQUEST);
    if (around) wrapTracedRequests(around);
  }

  /**
   * Returns the `traceparent`, or an empty string.
   * @param {number} id @param {number | undefined} parent @param {string} name @param {boolean} isAttempt
   * @param {boolean} isBackground @param {Attributes} attributes
   */
  start(id, parent, name, isAttempt, isBackground, attributes) {
    /** @type {Span} */
    const span = { id, parent: parent ?? null, name, kind: isAttempt ? "attempt" : "operation", isBackground, attributes };
    this.#spans.set(id, span);
    const traceparent = this.#guard(() => this.#observer?.onStart?.(span));
    return typeof traceparent === "string" ? traceparent : "";
  }

  /** @param {number} id @param {number} duration @param {Attributes} attributes */
  end(id, duration, attributes) {
    const span = /** @type {Span} */ (this.#spans.get(id));
    this.#spans.delete(id);
    const error = /** @type {string | undefined} */ (attributes["error.type"]) ?? null;
    this.#guard(() => this.#observer?.onEnd?.(span, { duration, error, attributes }));
    if (this.#isDetached) this.detach();
  }

  /** Releases the application's observer as soon as the open spans have ended. */
  detach() {
    this.#isDetached = true;
    if (this.#spans.size === 0) this.#observer = undefined;
  }

  /** Calls a method of the observer, and reports its exception or rejection. @param {() => any} method */
  #guard(method) {
    try {
      const result = method();
      if (typeof result?.then === "function") result.then(undefined, (/** @type {unknown} */ error) => this.#report(error));
      return result;
    } catch (error) {
      this.#report(error);
    }
  }

  /** @param {any} error */
  #report(error) {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    try {
      const kind = name({ name: error?.constructor?.name }, "an exception");
      warn(`OBSERVER_FAILED: the observer threw ${kind}; calls are not affected, and its later exceptions are not logged`);
    } catch {
      // Test setups make `console.warn` throw, and an exception must not unwind through the module.
    }
  }
}
