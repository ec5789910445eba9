// Keeps a certificate in a PEM file. Node only: its modules are loaded on use, so that no bundle imports them.

import { BaokitError } from "./error.js";
import { isNode } from "./exchange.js";
import { name } from "./failure.js";
import { warn } from "./host.js";
import { string } from "./shapes.js";

/** @typedef {{ value: { expose(): any }, generation: number }} KeptValue */

/** The delay before a failed write is retried, in milliseconds. */
const RETRY_DELAY = 1000;

/**
 * Writes the current certificate, and then each new one in the background. Returns a function that writes a value now,
 * unless the file has it.
 * @param {unknown} path @param {KeptValue} current
 * @param {(seen: number) => Promise<KeptValue>} next Waits for a later generation, and rejects once the handle is closed.
 */
export async function writePem(path, current, next) {
  if (!isNode) throw failure("NOT_SUPPORTED", "writePem", "it needs Node", "take the certificate from current() and changes()");
  const load = /** @type {any} */ (globalThis).process.getBuiltinModule;
  // The application may change its working directory later.
  const file = load("node:path").resolve(string(path, "path"));
  let [written, queue] = [0, Promise.resolve()];
  const write = (/** @type {KeptValue} */ value) => {
    const result = queue.then(async () => {
      if (value.generation > written) await replace(load("node:fs").promises, file, pem(value));
      written = Math.max(written, value.generation);
    });
    queue = result.catch(() => {});
    return result;
  };
  await write(current);
  // The only rejection is the close of the handle or the client.
  follow(current.generation, next, write).catch(() => {});
  return write;
}

/**
 * @param {number} first @param {(seen: number) => Promise<KeptValue>} next
 * @param {(value: KeptValue) => Promise<void>} write
 */
async function follow(first, next, write) {
  let [written, hasWarned] = [first, false];
  for (;;) {
    const value = await next(written);
    try {
      await write(value);
      [written, hasWarned] = [value.generation, false];
    } catch (error) {
      if (!hasWarned) warn(`${/** @type {Error} */ (error).message}; the file keeps the previous certificate, and the write is retried`);
      hasWarned = true;
      await new Promise((resolve) => /** @type {any} */ (setTimeout(resolve, RETRY_DELAY)).unref?.());
    }
  }
}

/** Returns the key, the certificate and its chain. @param {KeptValue} kept */
function pem({ value }) {
  const { private_key: key, certificate, ca_chain: chain } = value.expose() ?? {};
  if (typeof key !== "string" || typeof certificate !== "string") {
    throw failure("WRONG_TYPE", "writePem", "the value has no private_key and certificate", "keep a PKI role with { commonName }");
  }
  return [key, certificate, ...(Array.isArray(chain) ? chain : []), ""].join("\n");
}

/** Writes a temporary file beside `file`, and renames it. @param {any} fs @param {string} file @param {string} text */
async function replace(fs, file, text) {
  const temporary = `${file}.${crypto.getRandomValues(new BigUint64Array(1))[0].toString(16)}.tmp`;
  try {
    await fs.writeFile(temporary, text, { flag: "wx", mode: 0o600, flush: true });
    await fs.rename(temporary, file);
  } catch (error) {
    await fs.unlink(temporary).catch(() => {});
    throw failure("LOCAL_IO", file, name(error, "the write failed"), "check that its folder exists and is writable");
  }
}

/** The family and HTTP status of each code, as in core's table. */
const CODES = { NOT_SUPPORTED: ["server", 501], WRONG_TYPE: ["caller", 400], LOCAL_IO: ["caller", 500] };

/** @param {keyof typeof CODES} code @param {string} subject @param {string} reason @param {string} advice */
function failure(code, subject, reason, advice) {
  const [family, status] = CODES[code];
  return new BaokitError(`${code}: ${subject}: ${reason}; ${advice}`, code, family, status, false, advice, subject, undefined, 0, []);
}
