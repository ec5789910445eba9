// The entry point for Node. It serves both `import` and `require`, so that an application loads only one copy. The
// module is embedded, because a bundler with custom conditions also selects this entry point and would not copy a
// separate file.

const { initSync } = require("../cjs/wasm/baokit.js");

initSync({ module: Buffer.from(require("../cjs/wasm/baokit_base64.js").default, "base64") });

module.exports = require("../cjs/client.js");
