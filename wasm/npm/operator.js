// What passes between programs and the operations for operators, beside what shapes.js has.

import { isBytes, wrong } from "./shapes.js";

/** The bytes are the module's own memory. @param {Uint8Array} bytes */
export const copied = (bytes) => bytes.slice();

/** @param {unknown} value */
export const snapshot = (value) => (isBytes(value) ? value : wrong("snapshot", "a Uint8Array", undefined, value));
