// The one class of baokit's errors. Which there are, and what each means, is core's table; the
// module fills the fields from it.

import { camelCase, isOptionName } from "./setting-names.js";

/** A failed operation: what failed, where, after how many tries, and what to do next. */
export class BaokitError extends Error {
  /** They may quote what was sent, so that nothing prints them. */
  #serverMessages;
  #approval;

  constructor(message, code, family, httpStatus, retryable, advice, subject, node, tries, serverMessages, approval = undefined, status = {}) {
    super(message);
    this.code = code;
    this.family = family;
    this.httpStatus = httpStatus;
    this.retryable = retryable;
    this.advice = advice;
    this.subject = subject;
    this.node = node;
    this.tries = tries;
    this.isNotFound = status.isNotFound ?? false;
    // Not `status`, which Express and Koa would send to the application's own users.
    this.serverStatus = status.serverStatus;
    this.#serverMessages = serverMessages ?? [];
    this.#approval = approval;
  }

  get approval() {
    return this.#approval;
  }

  serverMessages() {
    return [...this.#serverMessages];
  }
}
// On the prototype, as with the errors of the language, so that it is not listed as a field.
Object.defineProperty(BaokitError.prototype, "name", { value: "BaokitError", configurable: true, writable: true });

/** The fields of an error from the module. Creating the error captures a stack, so that waits until it is thrown. */
export class ErrorTemplate {
  #fields;
  #approval;
  #status;

  constructor(...fields) {
    this.#fields = fields;
  }

  setApproval(token, accessor, ttl, creationTime, creationPath) {
    this.#approval = { token, accessor, ttl, creationTime, creationPath };
  }

  setStatus(isNotFound, serverStatus) {
    this.#status = { isNotFound, serverStatus };
  }

  create() {
    const [message, code, family, httpStatus, retryable, advice, subject, ...others] = this.#fields;
    const start = optionNamesStart(message, code, advice, subject);
    const respelled = message.slice(0, start) + camelCase(message.slice(start));
    return new BaokitError(respelled, code, family, httpStatus, retryable, camelCase(advice), subject, ...others, this.#approval, this.#status);
  }
}

/**
 * Returns the error of `fromEnv`, with the correction if a setting is missing because options were passed as the environment.
 * @param {unknown} error @param {string[]} variables The names in that environment.
 */
export function explainMisplacedOptions(error, variables) {
  const option = variables.find(isOptionName);
  if (!option || !(error instanceof BaokitError) || error.code !== "MISSING_SETTING") return error;
  const { code, family, httpStatus, retryable, subject, node, tries } = error;
  const advice = `pass options as the second argument, as in fromEnv(process.env, { ${option} })`;
  const message = `${code}: ${subject}: it isn't in the first argument, which is read instead of process.env; ${advice}`;
  return new BaokitError(message, code, family, httpStatus, retryable, advice, subject, node, tries, []);
}

/** Where a message may begin to name options. The text before that can quote paths and keys, which must keep their spelling. */
function optionNamesStart(message, code, advice, subject = "") {
  if (code === "INVALID_SETTING" || code === "MISSING_SETTING") return 0;
  if (["INVALID_VALUE", "REQUEST_REJECTED", "TENANT_MOUNT_MISMATCH"].includes(code)) return `${code}: ${subject}`.length;
  return message.endsWith(advice) ? message.length - advice.length : message.length;
}
