// Sets up the project in which the tests run. It is outside the repository, so that it finds only the packed package.
//
// usage: node project.mjs PACKAGE-FOLDER EMPTY-FOLDER

import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The repository's files that the tests read, by their path in the project. */
const FILES = {
  ".": "wasm/tests",
  edge: "examples/edge",
  "javascript.md": "docs/javascript.md",
  "references.json": "tests/vectors/references.json",
  "uri_join.json": "tests/vectors/uri_join.json",
  "resolvers.json": "tests/vectors/resolvers.json",
  "telemetry.json": "tests/telemetry/expected.json",
};

const [built, project] = process.argv.slice(2).map((path) => resolve(path));
const npm = (...words) => execFileSync("npm", words, { cwd: project, stdio: ["ignore", "ignore", "inherit"] });

for (const [name, source] of Object.entries(FILES)) {
  cpSync(join(ROOT, source), join(project, name), { recursive: true, filter: (path) => basename(path) !== "node_modules" });
}
writeFileSync(join(project, "package.json"), JSON.stringify({ private: true, type: "module" }));
npm("pack", "--loglevel=warn", built);
const tarball = readdirSync(project).find((name) => name.endsWith(".tgz"));
npm("install", "--offline", "--no-audit", "--no-fund", join(project, tarball));
