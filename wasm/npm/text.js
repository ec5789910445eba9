// The UTF-8 codecs, also for the generated glue code. jsdom hides Node's global ones.

const platform = /** @type {any} */ (globalThis);
const source = platform.TextDecoder && platform.TextEncoder ? platform : platform.process?.getBuiltinModule?.("node:util");

/** @type {typeof globalThis.TextDecoder} */
export const TextDecoder = source?.TextDecoder;
/** @type {typeof globalThis.TextEncoder} */
export const TextEncoder = source?.TextEncoder;
