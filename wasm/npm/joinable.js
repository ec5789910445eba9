// Lets a call join the run of a token, login or JWT function that a cancelled call started. A second run could send a
// single-use refresh token again, and the identity provider would end the session.

import { interruption } from "./failure.js";
import { monotonic, wakesAcrossTasks } from "./host.js";

/** @import { Supplier } from "./login.js" */

/** For how many milliseconds a run can be joined. After that, the function is presumed to hang. */
const JOIN_LIMIT = 15_000;
/** @type {Supplier["option"][]} */
const JOINED_OPTIONS = ["token", "login", "jwt"];

/**
 * Returns a supplier for one client, whose calls share the run in flight. It keeps no result, which could expire.
 * @param {Supplier} supplier @returns {Supplier}
 */
export function joinable(supplier) {
  // On Workers, a run ends with its request, so a call that joined it would never return.
  if (!wakesAcrossTasks() || !JOINED_OPTIONS.includes(supplier.option)) return supplier;

  /** @type {{ started: number, result: Promise<unknown> } | undefined} */
  let running;

  function start() {
    const started = monotonic();
    /** @type {Promise<unknown>} */
    const result = Promise.resolve(supplier.supply()).finally(() => {
      if (running?.result === result) running = undefined;
    });
    running = { started, result };
    return result;
  }

  /** @returns {Promise<unknown>} */
  function supply() {
    if (!running || monotonic() - running.started >= JOIN_LIMIT) return start();
    // An exception with which Next stops a render concerns only the call that started the run.
    return running.result.catch((error) => (interruption(error) ? supply() : Promise.reject(error)));
  }

  return { option: supplier.option, supply };
}
