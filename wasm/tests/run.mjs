// Runs the tests in Node and workerd for `npm test`, on the package that its `pretest` script has built.
// `tests/run wasm` also checks the types, the size, and other runtimes.
//
// usage: npm test -- [FILE...] [--test-name-pattern=PATTERN]

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const TOOLS = join(ROOT, "wasm");
const TARGET = resolve(process.env.CARGO_TARGET_DIR ?? join(ROOT, "target"));
/** Matches the settings for the developer's own OpenBao, which the tests must not use. */
const PRIVATE = /^(OPENBAO|BAO|VAULT|HASHICORP|TENANT|SECRET_URI)_/;

const binary = (name) => join(TARGET, "debug", name);
const isOnPath = (name) => !spawnSync(name, ["--help"]).error;

/** What some tests need besides `npm ci`, and the command that provides it. */
const NEEDS = {
  openbao: {
    isMet: existsSync(binary("baokit-openbao")) && existsSync(join(ROOT, "tests/openbao/.servers/2.7.2/bao")),
    reason: "needs OpenBao and its launcher: run `../tests/openbao/fetch && cargo build -p baokit-openbao`",
  },
  secretsApi: { isMet: existsSync(binary("secrets-api")), reason: "needs secrets-api: run `cargo build -p secrets-api`" },
  flowServer: { isMet: existsSync(binary("flow-server")), reason: "needs the flow server: run `cargo build -p baokit-vectors`" },
  openssl: { isMet: isOnPath("openssl"), reason: "needs openssl: run `apt install openssl`" },
  curl: { isMet: isOnPath("curl"), reason: "needs curl: run `apt install curl`" },
};
/** The files whose shared setup has a need, so that they are skipped as a whole. A single test uses missing.mjs. */
const FILE_NEEDS = {
  "connections.test.mjs": "openssl",
  "edge.test.mjs": "curl",
  "engines.test.mjs": "openbao",
  "logins.test.mjs": "openbao",
  "references.test.mjs": "openbao",
  "remote.test.mjs": "secretsApi",
  "sys.test.mjs": "openbao",
  "tls.test.mjs": "openssl",
};

/** Runs the tests in the empty folder `project`, and returns the exit status. */
function runTests(project, missing) {
  execFileSync(process.execPath, [join(TOOLS, "tests/project.mjs"), join(TARGET, "npm"), project], { stdio: "inherit" });
  symlinkSync(join(TOOLS, "node_modules/@opentelemetry"), join(project, "node_modules/@opentelemetry"));
  for (const [file, need] of Object.entries(FILE_NEEDS)) {
    if (missing[need]) writeFileSync(join(project, file), skippedTest(file, missing[need]));
  }
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !PRIVATE.test(name))),
    BAOKIT_TOOLS: TOOLS,
    BAOKIT_DEVSERVER: binary("baokit-devserver"),
    BAOKIT_OPENBAO: binary("baokit-openbao"),
    BAOKIT_SECRETS_API: binary("secrets-api"),
    BAOKIT_MISSING: JSON.stringify(missing),
    FLOW_SERVER: binary("flow-server"),
  };
  const words = process.argv.slice(2);
  const options = words.filter((word) => word.startsWith("-"));
  const chosen = words.filter((word) => !word.startsWith("-")).map((file) => basename(file));
  const all = [...readdirSync(project).filter((file) => file.endsWith(".test.mjs")), "vectors-test.mjs"];
  // One file at a time, because some tests measure time and memory.
  const command = ["--expose-gc", "--test", "--test-concurrency=1", ...options, ...(chosen.length > 0 ? chosen : all)];
  return spawnSync(process.execPath, command, { cwd: project, env, stdio: "inherit" }).status ?? 1;
}

/** Returns the source of a file with one skipped test. */
function skippedTest(name, skip) {
  return `import { test } from "node:test";\ntest(${JSON.stringify(name)}, ${JSON.stringify({ skip })});\n`;
}

const unmet = Object.entries(NEEDS).filter(([, need]) => !need.isMet);
const missing = Object.fromEntries(unmet.map(([name, need]) => [name, need.reason]));
const advice = unmet.map(([, need]) => `  ${need.reason}`).join("\n");
if (advice && process.env.CI === "true") {
  console.error(`In CI, no test may be skipped:\n${advice}`);
  process.exit(1);
}

// Ctrl-C also reaches the tests' process. Outlive it, to remove the project.
process.on("SIGINT", () => {});
const project = mkdtempSync(join(tmpdir(), "baokit-test-"));
try {
  process.exitCode = runTests(project, missing);
} finally {
  rmSync(project, { recursive: true, force: true });
}
if (advice) console.log(`\nTo run the skipped tests:\n${advice}`);
