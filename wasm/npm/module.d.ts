// The type of baokit/baokit.wasm, for tools that import WebAssembly modules.

declare const module: WebAssembly.Module;
export default module;
