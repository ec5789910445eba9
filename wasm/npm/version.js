// The package's version, which baokit-wasm-build fills in.

export const VERSION = "0.0.0";
