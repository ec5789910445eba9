// Converts the package in the working directory to CommonJS.

const NODE_ENTRIES = ["index", "service", "testing"].map((name) => [`entry/${name}.node.cjs`, `entry/${name}.node.js`]);
/** The files that package.json and entry/init.cjs refer to. */
const OTHER_ENTRIES = ["pg.js", "opentelemetry.js", "client.js", "wasm/baokit.js"].map((name) => [`cjs/${name}`, name]);

export default {
  input: Object.fromEntries([...NODE_ENTRIES, ...OTHER_ENTRIES]),
  external: ["@opentelemetry/api"],
  output: {
    dir: ".",
    format: "cjs",
    esModule: true,
    exports: "named",
    generatedCode: { constBindings: true },
    entryFileNames: "[name]",
    chunkFileNames: "cjs/[name].js",
    // The client and all that it imports become one file, because Node loads each file separately. The other entry
    // points require it, and so share its state.
    manualChunks: { shared: ["client.js"] },
  },
};
