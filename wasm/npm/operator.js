// What passes between programs and the operations for operators, beside what shapes.js has.

import { isBytes, renamed, wrong } from "./shapes.js";

/**
 * An answer with a secret in one of its fields.
 * @param {string} text @param {string} name @param {unknown} secret
 */
export const answerWith = (text, name, secret) => ({ ...renamed(JSON.parse(text)), [name]: secret });

/** @param {unknown[]} shares @param {unknown[]} recoveryShares @param {unknown} rootToken */
export const initialization = (shares, recoveryShares, rootToken) => ({ shares, recoveryShares, rootToken });

/** The ids of the servers stay as they are. @param {string} text */
export function autopilotState(text) {
  const { servers, ...fields } = JSON.parse(text);
  const named = Object.entries(servers).map(([id, server]) => [id, renamed(server)]);
  return { ...renamed(fields), servers: Object.fromEntries(named) };
}

/** The bytes are the module's own memory. @param {Uint8Array} bytes */
export const copied = (bytes) => bytes.slice();

/** @param {unknown} value */
export const snapshot = (value) => (isBytes(value) ? value : wrong("snapshot", "a Uint8Array", undefined, value));
