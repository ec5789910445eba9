// The entry point for Node. It serves `import` and `require`, so that an application has one copy. The module is embedded,
// because a bundler with custom conditions selects this entry point too, and would leave a separate file behind.

const { initSync } = require("../cjs/wasm/baokit.js");

initSync({ module: Buffer.from(require("../cjs/wasm/baokit_base64.js").default, "base64") });

module.exports = require("../cjs/client.js");
