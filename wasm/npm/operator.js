// Conversions that only the operator API needs. The others are in shapes.js.

import { isBytes, wrong } from "./shapes.js";

/** Copies bytes out of the module's memory. @param {Uint8Array} bytes */
export const copied = (bytes) => bytes.slice();

/** @param {unknown} value */
export const snapshot = (value) => (isBytes(value) ? value : wrong("snapshot", "a Uint8Array", undefined, value));
