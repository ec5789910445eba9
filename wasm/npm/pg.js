// A node-postgres pool that logs in with a kept credential. The application passes `pg` in, so it stays optional.

import { Logins } from "./pg-logins.js";
import { SETTING, mistake, object, wrong } from "./shapes.js";

/** @import { Kept } from "./index.js" */
/** @import { Login } from "./pg-logins.js" */

/**
 * What is known about a connection. `checked` is the pool's number of failed checks when it was last known to work.
 * @typedef {{ login: Login, checked: number | undefined, isNew: boolean }} State
 */

/** The SQLSTATEs of a rejected login. */
const LOGIN_REJECTED = ["28P01", "28000"];
/** The SQLSTATE of a missing grant, which an open connection also gets after its user was dropped. */
const PERMISSION_DENIED = "42501";
/** Fails if the session's user was dropped or disabled. */
const CHECK = "SELECT 1 / count(*) FROM pg_roles WHERE rolname = session_user AND rolcanlogin";
const LOGIN_IN_URL = /^[^/]*\/\/[^/?#]*@|[?&](user|password)=/;
/** The milliseconds between two logins of a user that may not be replicated yet, and between two searches for idle connections. */
const PAUSE = 500;
/** The longest that a checkout waits for a new user's login while it has a working connection. */
const PROBE_LIMIT = 5000;
const MAX_LOGINS = 30;

/** @param {{ Pool: any, Client: any }} pg @param {Kept} kept @param {any} config */
export function createPool(pg, kept, config = {}) {
  if (typeof kept?.current !== "function") wrong("kept", "the result of client.keep()", undefined, kept);
  const conflict = ["user", "password"].find((name) => object(config, "config")[name] !== undefined);
  if (conflict) throw mistake(`${conflict} would override the kept credential: remove it`, SETTING);
  if (LOGIN_IN_URL.test(config.connectionString ?? "")) {
    throw mistake("a user or password in connectionString would override the kept credential: remove it", SETTING);
  }
  const BaseClient = config.Client ?? pg.Client;
  // Only the JavaScript client has this method, and the `connection` that reports each SQLSTATE.
  if (!BaseClient.prototype.getStartupConf) throw mistake("pg.native isn't supported: pass pg itself and its JavaScript Client", SETTING);

  const logins = new Logins(kept);
  /** @type {WeakMap<object, State>} */
  const states = new WeakMap();
  /** The credential that each login error rejected. @type {WeakMap<object, Login>} */
  const rejections = new WeakMap();
  let failedChecks = 0;

  class Client extends BaseClient {
    /** @param {object} options @param {Login} [probed] */
    constructor(options, probed) {
      const { login, fields, error } = credentialOf(() => probed ?? logins.choose());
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
      /** @type {State} */
      const state = { login, checked: failedChecks, isNew: true };
      states.set(this, state);
      const onRejection = (/** @type {{ code: string }} */ error) => LOGIN_REJECTED.includes(error.code) && rejections.set(error, login);
      this.connection.on("errorMessage", onRejection);
      this.connection.once("readyForQuery", () => {
        logins.accept(login);
        this.connection.off("errorMessage", onRejection);
        // Either the user was revoked or the statement isn't allowed. The check on its return tells which.
        this.connection.on("errorMessage", (/** @type {{ code: string }} */ error) => {
          if (error.code === PERMISSION_DENIED) state.checked = undefined;
        });
      });
    }
  }

  class Pool extends pg.Pool {
    #timer = /** @type {any} */ (setInterval(() => this.#maintain(), PAUSE));
    /** The check of a connection that was returned after a denial. @type {Promise<unknown> | undefined} */
    #checking;

    constructor() {
      super({ ...config, Client });
      this.#timer.unref?.();
      // The pool has already removed the idle connection that failed.
      this.on("error", ignore);
      // Check a denied connection now, or each of the others would fail a query before its next checkout.
      this.on("release", (/** @type {unknown} */ error, /** @type {any} */ client) => {
        if (error || states.get(client)?.checked !== undefined) return;
        const check = within(performance.now() + PROBE_LIMIT, undefined, () => this.#check(client)).catch(ignore);
        this.#checking = check;
        check.then(() => {
          if (this.#checking === check) this.#checking = undefined;
        });
      });
      this.#maintain();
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
      let hasRefreshed = false;
      // Each attempt discards an open connection, or is a failed login.
      for (let attempt = 0; attempt < MAX_LOGINS + 2 * this.options.max; attempt += 1) {
        let client;
        try {
          client = await (attempt === 0 ? super.connect() : within(deadline, failure, (signal) => this.#connect(signal)));
        } catch (/** @type {any} */ error) {
          const login = rejections.get(error);
          const step = login ? logins.reject(login) : error?.code === "CREDENTIAL_EXPIRED" && "refresh";
          if (!step || (step === "refresh" && hasRefreshed)) throw error;
          failure = error;
          hasRefreshed ||= step === "refresh";
          if (step === "wait") await within(deadline, error, () => new Promise((resolve) => setTimeout(resolve, PAUSE)));
          // The database's error names the cause, which may not be the credential.
          const explain = (/** @type {unknown} */ cause) => Promise.reject(login ? Object.assign(error, { cause }) : cause);
          if (step === "refresh") await within(deadline, error, (signal) => kept.refresh({ signal }).catch(explain));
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
      if (state.isNew) {
        state.isNew = false;
        return true;
      }
      logins.update();
      const probed = logins.probe();
      if (probed) {
        const limit = Math.min(PROBE_LIMIT, (deadline - performance.now()) / 2);
        // After any failure, the previous user keeps serving.
        await within(performance.now() + limit, undefined, () => this.#probe(probed)).catch(ignore);
      }
      if (logins.isRetired(state.login)) return false;
      if (this.#checking) await within(deadline, undefined, async () => this.#checking);
      return state.checked === failedChecks || within(deadline, undefined, () => this.#check(client));
    }

    /** Returns `true` if the connection's user still exists. @param {any} client @returns {Promise<boolean>} */
    async #check(client) {
      const state = /** @type {State} */ (states.get(client));
      state.checked = failedChecks;
      const works = await client.query(CHECK).then(() => true, () => false);
      // The other connections probably have the same user, so this makes each of them due for a check.
      if (!works) failedChecks += 1;
      return works;
    }

    /** Logs in once, outside the pool. @param {Login} login */
    async #probe(login) {
      const client = new Client({ ...this.options, connectionTimeoutMillis: PROBE_LIMIT }, login);
      await new Promise((resolve) => /** @type {any} */ (client).connect(resolve));
      client.end(ignore);
    }

    /** Follows the handle, and evicts idle connections of retired users. */
    #maintain() {
      if (this.ending) return clearInterval(this.#timer);
      try {
        logins.update();
      } catch (/** @type {any} */ error) {
        if (error?.code === "CLIENT_CLOSED") clearInterval(this.#timer);
      }
      // No public method closes an idle connection.
      for (const { client } of [...this._idle]) {
        if (logins.isRetired(/** @type {State} */ (states.get(client)).login)) this._remove(client, () => this._pulseQueue());
      }
    }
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

/** Returns the chosen credential with pg's fields, or the reason why there is none. @param {() => Login} choose */
function credentialOf(choose) {
  try {
    const login = choose();
    const { username, password } = /** @type {any} */ (login.current.value.expose()) ?? {};
    if (typeof username === "string" && typeof password === "string") return { login, fields: { user: username, password } };
    return { error: mistake("the kept value needs the strings username and password: keep a database role, or a secret with both keys") };
  } catch (error) {
    return { error };
  }
}
