// The CommonJS version of init.js.

const { initSync } = require("../cjs/wasm/baokit.js");

module.exports = { ...require("../cjs/client.js"), init: (module) => void initSync({ module }) };
