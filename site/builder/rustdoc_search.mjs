// Checks that a search of the Rust reference finds the main methods first. It runs the reference's own search.js.
// Usage: node rustdoc_search.mjs FOLDER

import { readFileSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";

/** Each query, and the page and anchor of its first result. */
const EXPECTED = {
  read: "struct.Client.html#method.read",
  write: "struct.Client.html#method.write",
  rotate: "struct.Client.html#method.rotate",
  list: "struct.Client.html#method.list",
  keep: "struct.Client.html#method.keep",
  encrypt: "struct.TransitKey.html#method.encrypt",
};

const folder = resolve(process.argv[2] ?? "target/doc");

/**
 * Loads one of rustdoc's scripts, whose file name ends in a hash.
 * @param {string} name
 */
function script(name) {
  const scripts = join(folder, "static.files");
  const file = readdirSync(scripts).find((it) => it.startsWith(`${name}-`) && it.endsWith(".js"));
  if (!file) throw new Error(`${scripts} has no ${name}.js: adapt this test to the version of rustdoc`);
  return run(join(scripts, file), {});
}

/**
 * Runs a file as a CommonJS module with additional globals, and returns its exports.
 * @param {string} file
 * @param {Record<string, unknown>} globals
 * @returns {any}
 */
function run(file, globals) {
  const module = { exports: {} };
  const scope = { module, exports: module.exports, ...globals };
  new Function(...Object.keys(scope), readFileSync(file, "utf8"))(...Object.values(scope));
  return module.exports;
}

async function main() {
  // search.js uses these helpers from storage.js, which needs a browser.
  const identity = (/** @type {unknown} */ value) => value;
  Object.assign(globalThis, { nonnull: identity, nonundef: identity });

  // Each file of the index passes its content to one of these callbacks.
  let callbacks = {};
  const load = (/** @type {string} */ name) => run(join(folder, "search.index", `${name}.js`), callbacks);
  const { Stringdex, RoaringBitmap } = script("stringdex");
  const { docSearch, DocSearch } = await script("search").initSearch(Stringdex, RoaringBitmap, {
    loadRoot(/** @type {{}} */ given) {
      callbacks = given;
      load("root");
    },
    loadTreeByHash: load,
    loadDataByNameAndHash: (/** @type {string} */ name, /** @type {string} */ hash) => load(`${name}/${hash}`),
  });

  for (const [query, expected] of Object.entries(EXPECTED)) {
    const results = await docSearch.execQuery(DocSearch.parseQuery(query), null, "baokit");
    const found = (await results.others.next()).value?.href;
    console.log(`${query}: ${found}`);
    if (found !== `../baokit/${expected}`) {
      console.error(`the first result for "${query}" should be ${expected}: rename or hide the item that ranks above it`);
      process.exitCode = 1;
    }
  }
}

await main();
