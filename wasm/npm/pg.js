// A node-postgres pool that logs in with a kept credential. The application passes `pg` in, so it stays optional.

import { FOR_POOL, SETTING, mistake, object, wrong } from "./shapes.js";

/** @import { Kept } from "./index.js" */

/**
 * What is known about a connection. `login` is core's, as is the pool's `credential`; see `wasm/src/pool.rs`.
 * @typedef {{ login: any, isNew: boolean }} State
 */

const LOGIN_IN_URL = /^[^/]*\/\/[^/?#]*@|[?&](user|password)=/;

/** @param {{ Pool: any, Client: any }} pg @param {Kept} kept @param {any} config */
export function createPool(pg, kept, config = {}) {
  const handle = /** @type {any} */ (kept);
  if (typeof handle?.[FOR_POOL] !== "function") wrong("kept", "the result of client.keep()", undefined, kept);
  const conflict = ["user", "password"].find((name) => object(config, "config")[name] !== undefined);
  if (conflict) throw mistake(`${conflict} would override the kept credential: remove it`, SETTING);
  if (LOGIN_IN_URL.test(config.connectionString ?? "")) {
    throw mistake("a user or password in connectionString would override the kept credential: remove it", SETTING);
  }
  const BaseClient = config.Client ?? pg.Client;
  // Only the JavaScript client has this method, and the `connection` that reports each SQLSTATE.
  if (!BaseClient.prototype.getStartupConf) throw mistake("pg.native isn't supported: pass pg itself and its JavaScript Client", SETTING);

  const { credential, requireOpen } = handle[FOR_POOL]();
  const { checkQuery, maintenanceInterval, maxLogins, ownershipQuery, probeTimeout } = credential;
  /** @type {WeakMap<object, State>} */
  const states = new WeakMap();
  /** The login that each error rejected, or `undefined` if there was none. @type {WeakMap<object, unknown>} */
  const rejections = new WeakMap();

  /** Returns the login for a new connection, or the reason why there is none. */
  function choose() {
    try {
      const login = credential.login();
      if (login) return { login };
      const error = new Error("no valid database credential");
      rejections.set(error, undefined);
      return { error };
    } catch (error) {
      return { error };
    }
  }

  class Client extends BaseClient {
    /** @param {object} options @param {unknown} [probed] */
    constructor(options, probed) {
      const { login, error } = probed ? { login: /** @type {any} */ (probed), error: undefined } : choose();
      const fields = login && { user: login.username, password: login.exposePassword() };
      super({ ...options, ...fields });
      // Without a listener, a session that the server terminates would end the process. Its queries still fail.
      this.on("error", ignore);
      if (!login) {
        // pg doesn't catch an exception from this constructor, so fail in `connect`.
        this.connect = (/** @type {Function} */ callback) => queueMicrotask(() => callback(error));
        return;
      }
      // pg lets a connection string override the user, even if it names none.
      Object.assign(this, fields);
      Object.assign(this.connectionParameters, fields);
      states.set(this, { login, isNew: true });
      let isLoggedIn = false;
      this.connection.once("readyForQuery", () => {
        isLoggedIn = true;
        credential.accept(login);
      });
      this.connection.on("errorMessage", (/** @type {{ code?: string, message?: string }} */ error) => {
        if (isLoggedIn) login.queryFailed(error.code ?? "");
        else if (credential.isRejectedLogin(error.code ?? "", error.message ?? "")) rejections.set(error, login);
      });
    }
  }

  class Pool extends pg.Pool {
    #timer = /** @type {any} */ (setInterval(() => this.#maintain(), maintenanceInterval));
    /** The check of a connection that was returned after a denial. @type {Promise<unknown> | undefined} */
    #checking;

    constructor() {
      super({ ...config, Client });
      this.#timer.unref?.();
      // The pool has already removed the idle connection that failed.
      this.on("error", ignore);
      this.on("release", (/** @type {unknown} */ error, /** @type {any} */ client) => {
        const state = /** @type {State} */ (states.get(client));
        state.isNew = false;
        if (error || !credential.checkIn(state.login)) return;
        const check = within(performance.now() + probeTimeout, undefined, () => this.#check(client)).catch(ignore);
        this.#checking = check;
        check.then(() => {
          if (this.#checking === check) this.#checking = undefined;
        });
      });
    }

    /** `query` calls this too. @param {(error: unknown, client?: unknown, release?: unknown) => void} [callback] */
    connect(callback) {
      const checkout = this.#checkOut(performance.now() + (this.options.connectionTimeoutMillis || Infinity));
      if (!callback) return checkout;
      checkout.then((client) => callback(undefined, client, client.release), (error) => callback(error, undefined, ignore));
    }

    /** @param {number} deadline */
    async #checkOut(deadline) {
      let failure;
      let attempts;
      // Each attempt discards an open connection, or is a failed login.
      for (let attempt = 0; attempt < maxLogins + 2 * this.options.max; attempt += 1) {
        requireOpen();
        let client;
        try {
          client = await (attempt === 0 ? super.connect() : within(deadline, failure, (signal) => this.#connect(signal)));
        } catch (/** @type {any} */ error) {
          if (!rejections.has(error)) throw error;
          failure = error;
          attempts ??= credential.attempts();
          await recover(attempts, error, deadline);
          continue;
        }
        let isUsable = false;
        try {
          isUsable = await this.#isUsable(client, deadline);
          if (isUsable) return client;
        } finally {
          if (!isUsable) client.release(true);
        }
      }
      throw failure ?? timeout(undefined);
    }

    /** Checks out a connection, and returns it to the pool if the caller has stopped waiting. @param {AbortSignal} signal */
    async #connect(signal) {
      const client = await super.connect();
      if (signal.aborted) client.release();
      return client;
    }

    /** @param {any} client @param {number} deadline */
    async #isUsable(client, deadline) {
      const state = /** @type {State} */ (states.get(client));
      if (state.isNew) return true;
      const probed = credential.probe();
      if (probed) {
        const limit = Math.min(probeTimeout, (deadline - performance.now()) / 2);
        // After any failure, the previous user keeps serving.
        await within(performance.now() + limit, undefined, () => this.#probe(probed)).catch(ignore);
      }
      if (this.#checking) await within(deadline, undefined, async () => this.#checking);
      const step = credential.checkOut(state.login);
      return step === "use" || (step === "check" && within(deadline, undefined, () => this.#check(client)));
    }

    /** Returns `true` if the connection's user still exists. @param {any} client @returns {Promise<boolean>} */
    async #check(client) {
      const works = await client.query(checkQuery).then(() => true, () => false);
      if (!works) credential.checkFailed();
      return works;
    }

    /** Logs in once, outside the pool. @param {unknown} login */
    async #probe(login) {
      const client = new Client({ ...this.options, connectionTimeoutMillis: probeTimeout }, login);
      const error = await new Promise((resolve) => /** @type {any} */ (client).connect(resolve));
      if (error) credential.probeFailed();
      client.end(ignore);
    }

    /** Has core warn if the user owns objects, on a connection outside the pool. @param {unknown} login */
    async #checkOwnership(login) {
      const limits = { connectionTimeoutMillis: probeTimeout, query_timeout: probeTimeout };
      const client = /** @type {any} */ (new Client({ ...this.options, ...limits }, login));
      try {
        await client.connect();
        const [[user, objects]] = (await client.query({ text: ownershipQuery, rowMode: "array" })).rows;
        credential.recordOwnership(login, user, Number(objects));
      } finally {
        client.end(ignore);
      }
    }

    /** Follows the handle, checks ownership, and evicts idle connections of retired users. */
    #maintain() {
      if (this.ending) return clearInterval(this.#timer);
      let oldest = 0;
      try {
        requireOpen();
        oldest = credential.oldestGeneration();
        const login = credential.ownershipCheck();
        if (login) this.#checkOwnership(login).catch(ignore);
      } catch (/** @type {any} */ error) {
        if (error?.code === "CLIENT_CLOSED") clearInterval(this.#timer);
      }
      // No public method closes an idle connection.
      for (const { client } of [...this._idle]) {
        if (states.get(client)?.login.generation < oldest) this._remove(client, () => this._pulseQueue());
      }
    }
  }

  /** Waits until another login may succeed. @param {any} attempts @param {Error} error @param {number} deadline */
  function recover(attempts, error, deadline) {
    const login = rejections.get(error);
    if (login) attempts.reject(login);
    return within(deadline, error, async (signal) => {
      try {
        await credential.recover(attempts, { signal });
      } catch (cause) {
        // The database's error names the cause, which may not be the credential.
        throw login && !signal.aborted ? Object.assign(error, { cause }) : cause;
      }
    });
  }

  return new Pool();
}

function ignore() {}

/** Returns pg's error for `connectionTimeoutMillis`. @param {unknown} cause */
function timeout(cause) {
  return new Error("timeout exceeded when trying to connect", cause ? { cause } : {});
}

/**
 * Runs `task`, and aborts it at `deadline`.
 * @template T @param {number} deadline @param {unknown} cause @param {(signal: AbortSignal) => Promise<T>} task
 * @returns {Promise<T>}
 */
function within(deadline, cause, task) {
  const controller = new AbortController();
  return new Promise((resolve, reject) => {
    const expire = () => {
      reject(timeout(cause));
      controller.abort();
    };
    const timer = deadline < Infinity ? setTimeout(expire, Math.max(0, deadline - performance.now())) : undefined;
    task(controller.signal).then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
