// Receives the Secrets API's request bodies within a memory budget that all requests share.

/** @typedef {{ longest: number, small: number, memory: number, timeout: number }} Limits Bytes, and milliseconds. */
/** @typedef {"too-large" | "timeout" | "overloaded"} Rejection */

/** The uploads that count against the budget. @type {Set<Upload>} */
const large = new Set();

/** One request's body. */
export class Upload {
  #limits;
  #buffer = new Uint8Array();
  #length = 0;
  #startedAt = Date.now();

  /** @param {Limits} limits */
  constructor(limits) {
    this.#limits = limits;
  }

  /**
   * Returns the body, or the reason to reject the request. Call `release` when the request is done.
   * @param {Request} request @returns {Promise<Uint8Array | Rejection>}
   */
  async receive(request) {
    if (!request.body) return this.#buffer;
    const reader = request.body.getReader();
    const cancel = () => reader.cancel().catch(() => {});
    let isLate = false;
    // Cancelling ends the pending read.
    const timer = setTimeout(() => {
      isLate = true;
      cancel();
    }, this.#limits.timeout);
    try {
      const rejection = await this.#read(reader, Number(request.headers.get("content-length")));
      if (rejection) cancel();
      return isLate ? "timeout" : (rejection ?? this.#buffer.subarray(0, this.#length));
    } catch (error) {
      if (isLate) return "timeout";
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Returns this body's share to the budget. */
  release() {
    large.delete(this);
  }

  /**
   * @param {ReadableStreamDefaultReader<Uint8Array>} reader @param {number} announced
   * @returns {Promise<Rejection | undefined>}
   */
  async #read(reader, announced) {
    const { longest } = this.#limits;
    if (announced > longest) return "too-large";
    for (let next = await reader.read(); !next.done; next = await reader.read()) {
      const needed = this.#length + next.value.length;
      if (needed > longest) return "too-large";
      if (needed > this.#buffer.length) {
        const doubled = 2 ** Math.ceil(Math.log2(needed));
        if (!this.#grow(Math.min(doubled, announced >= needed ? announced : longest))) return "overloaded";
      }
      this.#buffer.set(next.value, this.#length);
      this.#length = needed;
    }
    return undefined;
  }

  /** Moves the body to a larger buffer. Returns `false` if the budget is exhausted. @param {number} capacity */
  #grow(capacity) {
    const { small, memory, timeout } = this.#limits;
    if (capacity > small) {
      let used = capacity;
      for (const other of large) {
        // Workers may drop a request without running its `finally` blocks, so a share also expires.
        if (Date.now() - other.#startedAt > 4 * timeout) other.release();
        else if (other !== this) used += other.#buffer.length;
      }
      if (used > memory) return false;
      large.add(this);
    }
    const buffer = new Uint8Array(capacity);
    buffer.set(this.#buffer);
    this.#buffer = buffer;
    return true;
  }
}
