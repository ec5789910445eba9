// Tests the package in each supported runtime and bundler. To add one, add a line to RUNTIMES or BUNDLERS.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { createSecureServer } from "node:http2";
import { createServer as createTlsServer } from "node:https";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "baokit";
import * as esbuild from "esbuild";
import * as vite8 from "vite";
import * as vite6 from "vite6";
import webpack from "webpack";
import { BROWSERS } from "./browsers.mjs";
import { failingStreams, lossyGateway } from "./gateway.mjs";
import { issuer, thumbprint } from "./issuer.mjs";
import { freePort, realServer, start } from "./servers.mjs";
import { appRole } from "./smoke.mjs";
import { serveWorker, waitForServer } from "./worker-host.mjs";

const TOOLS = process.env.BAOKIT_RUNTIMES;
const ROOT = process.cwd();
/** The timeout for a process or page, in milliseconds. */
const TIMEOUT = 180_000;
const NODE = `Node ${process.versions.node.split(".")[0]}`;
/** A temporary home for the tools' caches and profiles. */
const HOME = mkdtempSync(join(tmpdir(), "baokit-home-"));
/** Disables update checks and telemetry. */
const ENVIRONMENT = { PATH: process.env.PATH, HOME, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1", NEXT_TELEMETRY_DISABLED: "1", WRANGLER_SEND_METRICS: "false" };

/** The command that runs a script in each runtime. */
const RUNTIMES = {
  [NODE]: [process.execPath],
  Deno: [`${TOOLS}/@deno/linux-x64-glibc/deno`, "run", "--allow-net=127.0.0.1"],
  Bun: [`${TOOLS}/@oven/bun-linux-x64/bin/bun`],
};

/** Functions that bundle a source file into `main.js` in a folder, for the platform `node` or `browser`. */
const BUNDLERS = { "Vite 8": vite(vite8), "Vite 6": vite(vite6), webpack: pack, esbuild: build };

function vite({ build }) {
  return (source, outDir, platform) => {
    const output = { entryFileNames: "main.js" };
    const own = platform === "node" ? { ssr: { noExternal: true } } : {};
    return build({ logLevel: "warn", build: { outDir, ssr: platform === "node", rollupOptions: { input: source, output } }, ...own });
  };
}

async function pack(source, path, platform) {
  const target = platform === "node" ? "node" : "web";
  const compiler = webpack({ mode: "production", entry: `./${source}`, output: { path: `${ROOT}/${path}` }, target });
  const stats = await new Promise((resolve, reject) => compiler.run((error, done) => (error ? reject(error) : resolve(done))));
  assert(!stats.hasErrors(), stats.toString("errors-only"));
}

function build(source, outdir, platform) {
  return esbuild.build({ entryPoints: { main: source }, outdir, bundle: true, platform, logLevel: "warning" });
}

const cleanups = [() => rmSync(HOME, { recursive: true, force: true, maxRetries: 9 })];
after(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

/** Starts an in-process server and returns its URL. With `tls`, it serves HTTPS. */
async function serve(handler, tls) {
  const server = tls ? createTlsServer(tls, handler) : createServer(handler);
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  cleanups.push(() => server.close() && server.closeAllConnections());
  return `${tls ? "https" : "http"}://127.0.0.1:${server.address().port}`;
}

const { url, stop } = await realServer();
cleanups.push(stop);
const credential = await appRole({ Client, url });
// Enable CORS for the browser tests.
const root = new Client({ url, token: "root" });
await root.request("POST", "sys/config/cors", { allowed_origins: "*" });
await root.kv2("secret").write("smoke/shared", { token: "ok" });
/** The settings of read.mjs and the Next apps. */
const VARIABLES = [`OPENBAO_URL=${url}`, "OPENBAO_TOKEN=root", "TENANT_ALLOWED_MOUNTS=secret"];

/** Forwards a request to the real server. */
function forward(incoming, response) {
  const { method, headers } = incoming;
  const passOn = (upstream) => upstream.pipe(response.writeHead(upstream.statusCode, upstream.rawHeaders));
  incoming.pipe(request(url + incoming.url, { method, headers }, passOn));
}

/** A second node that drops the connection on each read of a secret named `failover`. */
const failing = await serve((incoming, response) => {
  if (incoming.method === "GET" && incoming.url.endsWith("/failover")) incoming.socket.destroy();
  else forward(incoming, response);
});

/** The writes whose response `lossy` has dropped. */
const lostWrites = new Set();
/** A node that applies each write of a secret or its metadata, but closes the connection instead of sending its first response. */
const lossy = await serve(async (incoming, response) => {
  const { method, headers } = incoming;
  if (method !== "POST" || !incoming.url.startsWith("/v1/secret/")) return forward(incoming, response);
  const body = Buffer.concat(await incoming.toArray());
  const write = `${incoming.url} ${body}`;
  const [upstream] = await once(request(url + incoming.url, { method, headers }).end(body), "response");
  if (lostWrites.has(write)) return upstream.pipe(response.writeHead(upstream.statusCode, upstream.rawHeaders));
  lostWrites.add(write);
  upstream.resume();
  response.destroy();
});

/** Receives the result of the open page. */
let onReport;
const report = await serve(async (incoming, response) => {
  onReport((await incoming.toArray()).join(""));
  response.end();
});

/** Serves the bundles under the strictest Content Security Policy that allows compiling WebAssembly. */
const pages = await serve((incoming, response) => {
  const policy = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; connect-src http://127.0.0.1:*";
  const isPage = incoming.url.endsWith("/");
  const type = isPage ? "text/html" : "text/javascript";
  response.writeHead(200, { "Content-Type": type, "Content-Security-Policy": policy });
  response.end(isPage ? '<script src="main.js" type="module"></script>' : readFileSync(`.${decodeURI(incoming.url)}`));
});

/** Responds with the request's query. */
const echo = await serve((incoming, response) => response.end(incoming.url.split("?")[1]));

/** Ports for the tools that serve pages themselves. */
const ports = await Promise.all(Array.from({ length: 5 }, freePort));

const idp = await issuer();
cleanups.push(idp.stop);
/** Issues a token bound to the public key in the request. */
const tokens = await serve(async (incoming, response) => {
  const jkt = thumbprint({ jwk: JSON.parse((await incoming.toArray()).join("")) });
  response.writeHead(200, { "Access-Control-Allow-Origin": "*" }).end(idp.token({ cnf: { jkt } }));
});
const address = `127.0.0.1:${await freePort()}`;
const api = `http://${address}`;
const secretsApi = await start(process.env.BAOKIT_SECRETS_API, [], {
  until: (line) => line.includes(address),
  env: {
    BIND: address, OPENBAO_URL: url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret", SECRETS_API_REQUIRE_AUTH: "true",
    SECRETS_ENFORCE_SCOPES: "true", OIDC_ISSUER: idp.url, SECRETS_PUBLIC_URL: api, TENANT_SALT: "the salt of these tests",
    SECRETS_ALLOWED_ORIGINS: [pages, ...ports.map((port) => `http://127.0.0.1:${port}`)].join(),
  },
});
cleanups.push(secretsApi.stop);
writeFileSync("settings.mjs", `export default ${JSON.stringify({ url, failing, lossy, api, tokens, ...credential })};\nexport const report = "${report}";\n`);

/** Opens a page in a browser and returns its result. */
async function browse(address, name = "Chromium") {
  const reported = new Promise((resolve) => (onReport = resolve));
  const browser = await BROWSERS[name](address, mkdtempSync(`${HOME}/${name}-`), ENVIRONMENT);
  const late = setTimeout(() => onReport(`no report: ${browser.log.join("\n")}`), TIMEOUT);
  try {
    return await reported;
  } finally {
    clearTimeout(late);
    await browser.stop();
  }
}

/** Runs a command and returns its output. */
async function run(command, ...args) {
  const { stdout } = await promisify(execFile)(command, args, { env: ENVIRONMENT, timeout: TIMEOUT });
  return stdout.trim();
}

/** Starts a server process and returns its URL. */
async function startServer(...args) {
  const port = ports.pop();
  // `next dev` must be able to stop its own child.
  const child = await start(process.execPath, [...args, "--port", port], { env: ENVIRONMENT, signal: "SIGTERM" });
  cleanups.push(child.stop);
  await waitForServer(`http://127.0.0.1:${port}`, child);
  return `http://127.0.0.1:${port}`;
}

const fetchText = async (address) => (await fetch(address)).text();

/** Creates a CA and its certificate for 127.0.0.1, and returns the paths. */
async function certificates(name) {
  const [caKey, ca, key, cert] = ["ca.key", "ca.crt", "key", "crt"].map((type) => `${HOME}/${name}.${type}`);
  const create = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"];
  await run("openssl", ...create, "-subj", "/CN=ca", "-keyout", caKey, "-out", ca);
  await run("openssl", ...create, "-subj", "/CN=bao", "-CA", ca, "-CAkey", caKey, "-addext", "subjectAltName=IP:127.0.0.1",
    "-addext", "basicConstraints=CA:FALSE", "-keyout", key, "-out", cert);
  return { ca, key, cert };
}

const rows = [];
/** Registers a test, and records its result in the summary table. */
function row(runtime, tool, work) {
  test(`${runtime}, ${tool}`, async () => {
    const began = performance.now();
    const found = await work().catch((error) => error.stack);
    rows.push({ runtime, tool, result: found === "ok" ? "ok" : "FAILED", seconds: ((performance.now() - began) / 1000).toFixed(1) });
    assert.equal(found, "ok");
  });
}
after(() => console.table(rows));

for (const [name, [program, ...args]] of Object.entries(RUNTIMES)) row(name, "import", () => run(program, ...args, "program.mjs"));
// keep.test.mjs covers this Node.
for (const [name, [program, ...args]] of Object.entries(RUNTIMES).slice(1)) row(name, "exit despite upkeep", () => run(program, ...args, "idle.mjs"));
for (const [name, command] of Object.entries(RUNTIMES)) {
  row(name, "references in process.env", () => run(...command, ...(name === "Deno" ? ["--allow-env"] : []), "environment.mjs"));
  row(name, "identity token despite a proxy", async () => {
    const proxy = await serve((_, response) => response.end("from.the.proxy"));
    const metadata = await serve((_, response) => response.end("from.the.mock"));
    const printed = await run("env", "NODE_USE_ENV_PROXY=1", `HTTP_PROXY=${proxy}`, `http_proxy=${proxy}`, ...command, "identity.mjs", metadata);
    return (name.includes("Node") ? /^from\.the\.mock$/ : /only Node .* the function jwt/).test(printed) ? "ok" : printed;
  });
}
const ALLOWED_VARIABLES = "--allow-env=OPENBAO_*,BAO_*,VAULT_*,TENANT_*,SECRET_URI_*,ACTIONS_ID_TOKEN_*,SSL_CERT_FILE,REQUESTS_CA_BUNDLE";
row("Deno", "a list in --allow-env", () => run("env", ...VARIABLES, ...RUNTIMES.Deno, ALLOWED_VARIABLES, "read.mjs"));
row("Deno", "without --allow-net", async () => {
  assert.match(await run("env", ...VARIABLES, RUNTIMES.Deno[0], "run", "--allow-env", "read.mjs"), /^NotCapable: .*--allow-net/);
  return "ok";
});
for (const [name, variable, ...flags] of [["Deno", "DENO_CERT", "--allow-env"], ["Bun", "NODE_EXTRA_CA_CERTS"]]) {
  row(name, "a private CA", async () => {
    const { ca, key, cert } = await certificates(name);
    const secure = await serve(forward, { key: readFileSync(key), cert: readFileSync(cert) });
    const read = (...more) => run("env", ...VARIABLES, `OPENBAO_URL=${secure}`, "OPENBAO_TIMEOUT=5", ...more, ...RUNTIMES[name], ...flags, "read.mjs");
    assert.match(await read(), new RegExp(`TLS_FAILED: .*${variable}`));
    assert.match(await read(`OPENBAO_CACERT=${ca}`), new RegExp(`INVALID_SETTING: .*${variable}`));
    return read(`${variable}=${ca}`);
  });
}
for (const name of [NODE, "Deno", "Bun"]) {
  row(name, "changes are sent once", async () => run(...RUNTIMES[name], "sent-once.mjs", await serve(lossyGateway(url, api)), idp.token()));
}
/** Requests a page as two visitors, and returns `ok` or what went wrong. */
async function visitTwice(address) {
  const results = new Set();
  for (const visitor of ["alice", "bob"]) results.add(await (await fetch(address, { headers: { visitor, echo } })).text());
  return [...results].join("\n");
}
/** With this flag, Node's `AsyncLocalStorage` uses async hooks. */
const NODE_WITH_HOOKS = [process.execPath, "--no-async-context-frame"];
for (const [name, command] of Object.entries({ ...RUNTIMES, [`${NODE} with async hooks`]: NODE_WITH_HOOKS })) {
  row(name, "visitors' tokens", () => run(...command, "visitors-program.mjs", echo));
  row(`${name}, broken escape`, "visitors' tokens", () => run(...command, "broken-escape-program.mjs"));
}
row("Deno, missing escape", "visitors' tokens", () => run(...RUNTIMES.Deno, "broken-escape-program.mjs", "missing"));
row(`${NODE} with async hooks, no hook remains`, "visitors' tokens", () => run(...NODE_WITH_HOOKS, "promise-hooks.mjs"));
row("workerd, broken escape", "visitors' tokens", async () => {
  const { url, stop } = await serveWorker("broken-escape-worker.mjs", { hasNodeApis: true });
  return fetchText(url).finally(stop);
});
row("workerd", "visitors' tokens", async () => {
  const { url, stop } = await serveWorker("visitors-worker.mjs", { hasNodeApis: true });
  return visitTwice(url).finally(stop);
});
row("Deno", "unprocessed HTTP/2 requests", async () => {
  const { ca, key, cert } = await certificates("http2");
  const server = createSecureServer({ key: readFileSync(key), cert: readFileSync(cert) }).on("stream", failingStreams());
  await once(server.listen(0, "127.0.0.1"), "listening");
  cleanups.push(() => server.close());
  return run("env", `DENO_CERT=${ca}`, ...RUNTIMES.Deno, "unprocessed.mjs", `https://127.0.0.1:${server.address().port}`);
});
row("Deno", "a missing client certificate", async () => {
  const { ca, key, cert } = await certificates("mutual");
  const tls = { key: readFileSync(key), cert: readFileSync(cert), ca: readFileSync(ca), requestCert: true };
  return run("env", `DENO_CERT=${ca}`, ...RUNTIMES.Deno, "client-certificate.mjs", await serve(forward, tls));
});
row(NODE, "the remedy for ulimit -v", () => {
  const limited = ["sh", "-c", 'ulimit -v 4000000 && exec "$@"', "sh", process.execPath];
  return run("env", ...VARIABLES, ...limited, "--disable-wasm-trap-handler", "read.mjs");
});
row(NODE, "require, TypeScript", async () => {
  // Use only Node's types, which lack some DOM types.
  const types = ["--lib", "es2023", "--types", "node", "--typeRoots", `${TOOLS}/@types`];
  await run(process.execPath, `${process.env.BAOKIT_TOOLS}/node_modules/typescript/bin/tsc`, "--strict", "--module", "node20", ...types, "program.cts");
  return run(process.execPath, "program.cjs");
});
// Omit `type`, so that Node detects the module format from each file's content.
mkdirSync("dist");
writeFileSync("dist/package.json", "{}");
for (const [name, bundle] of Object.entries(BUNDLERS)) {
  const folder = `dist/${name.replace(" ", "-")}`;
  row(NODE, name, async () => {
    await bundle("program.mjs", `${folder}/node`, "node");
    return run(process.execPath, `${folder}/node/main.js`);
  });
  row("Chromium", name, async () => {
    await bundle("page.mjs", `${folder}/browser`, "browser");
    return browse(`${pages}/${folder}/browser/`);
  });
}
row("Firefox", "esbuild", async () => {
  await build("page.mjs", "dist/firefox", "browser");
  return browse(`${pages}/dist/firefox/`, "Firefox");
});
for (const name of Object.keys(BROWSERS)) {
  row(name, "resent writes", async () => {
    await build("resent.mjs", "dist/resent", "browser");
    return browse(`${pages}/dist/resent/`, name);
  });
}
for (const [format, extension] of [["cjs", "cjs"], ["esm", "mjs"]]) {
  // With any custom condition, esbuild drops its default condition `module`.
  row(NODE, `esbuild, ${format}, custom conditions`, async () => {
    const outfile = `dist/conditions/main.${extension}`;
    await esbuild.build({ entryPoints: ["program.mjs"], outfile, bundle: true, platform: "node", format, conditions: ["production"] });
    return run(process.execPath, outfile);
  });
}
row(NODE, "require, bundled beside another module", async () => {
  // The entry point's relative path leads from the bundle to this file.
  mkdirSync("dist/beside/wasm", { recursive: true });
  writeFileSync("dist/beside/wasm/baokit_bg.wasm", "another version");
  const outfile = "dist/beside/app/main.cjs";
  await esbuild.build({ entryPoints: ["modules.cjs"], outfile, bundle: true, platform: "node", conditions: ["production"] });
  return run(process.execPath, outfile);
});
row(NODE, "require, traced by nft", async () => {
  const { nodeFileTrace } = createRequire(import.meta.url)("next/dist/compiled/@vercel/nft");
  const { fileList } = await nodeFileTrace(["modules.cjs"]);
  assert.equal([...fileList].filter((file) => file.endsWith(".wasm")).length, 3);
  for (const file of fileList) cpSync(file, `${HOME}/traced/${file}`);
  return run(process.execPath, `${HOME}/traced/modules.cjs`);
});
row(NODE, "jest, also with jsdom", async () => {
  const config = { rootDir: "jest", testMatch: ["**/*.spec.cjs"], transform: {}, testTimeout: 60_000, cacheDirectory: `${HOME}/jest` };
  // jest exits with a nonzero status if a test fails, which makes `run` throw.
  await run(process.execPath, `${TOOLS}/jest/bin/jest.js`, "--runInBand", "--no-watchman", "--config", JSON.stringify(config));
  return "ok";
});
row(NODE, "undici's proxy with a private CA", async () => {
  const [key, certificate] = ["key", "crt"].map((type) => `${HOME}/proxied.${type}`);
  await run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", "/CN=bao",
    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate);
  return run("env", `NODE_EXTRA_CA_CERTS=${certificate}`, process.execPath, "proxied.mjs", key);
});
for (const [name, { createServer }] of Object.entries({ "Vite 8": vite8, "Vite 6": vite6 })) {
  row("Chromium", `${name}, development`, async () => {
    const server = await createServer({ logLevel: "warn", server: { host: "127.0.0.1", port: ports.pop() } });
    await server.listen();
    return browse(server.resolvedUrls.local[0]).finally(() => server.close());
  });
}
row("workerd", "esbuild", async () => {
  const { url, stop } = await serveWorker("module-worker.mjs");
  return fetchText(url).finally(stop);
});
row("edge-runtime", "esbuild", async () => {
  await build("event-worker.mjs", "dist/edge-runtime", "browser");
  return fetchText(await startServer(`${TOOLS}/edge-runtime/dist/cli/index.js`, "--listen", "dist/edge-runtime/main.js"));
});

/** Writes the files with the variables of next.mjs. */
function writeNextRecipe() {
  const references = ['API_TOKEN="openbao+kv2://secret/smoke/shared#token"', 'ABSENT="optional:openbao+kv2://secret/smoke/shared#absent"'];
  writeFileSync(".env.secrets", [...VARIABLES, ...references].join("\n"));
  writeFileSync(".env", "EDITED=no");
}
const paragraphs = async (address) => [...(await fetchText(address)).matchAll(/<p>(.*?)<\/p>/g)].map(([, text]) => text).join();

let next;
/** Builds and starts the Next app, unless it is running, and returns its URL. */
async function startNext() {
  if (next) return next;
  writeNextRecipe();
  await run(process.execPath, "next.mjs", "build");
  next = await startServer("next.mjs", "start", "--hostname", "127.0.0.1");
  return next;
}
row("Next", "node route", async () => fetchText(`${await startNext()}/node`));
row("Next", "visitors' tokens", async () => visitTwice(`${await startNext()}/visitors`));
row("Next", "visitors' tokens in an edge route", async () => {
  const address = `${await startNext()}/edge-visitors`;
  const visit = async (visitor) => (await fetch(address, { headers: { visitor } })).text();
  assert.equal(await visit("alice"), "alice,alice,1");
  assert.deepEqual(await Promise.all(["bob", "carol"].map(visit)), ["bob,bob,1", "carol,carol,1"]);
  for (const visitor of ["closer", "dave"]) assert.equal(await visit(visitor), "CLIENT_CLOSED,CLIENT_CLOSED,0");
  return "ok";
});
row("Next", "edge route", () => fetchText(`${next}/edge`));
row("Chromium", "Next", () => browse(`${next}/next`));
row("Next", "server component", async () => {
  for (const token of ["first", "second"]) {
    await root.kv2("secret").write("smoke/page", { token });
    assert.equal(await paragraphs(`${next}/secret`), `${token},${token}`);
  }
  return "ok";
});
row("Next", "the guide's page", async () => {
  await root.kv2("secret").write("app/api", { token: "s3cr3t" });
  assert.equal((await paragraphs(`${next}/guide`)).replaceAll("<!-- -->", ""), "The token has 6 characters");
  return "ok";
});
row("Next", "references in production", async () => {
  for (const path of ["variables", "variables/live"]) assert.equal(await paragraphs(`${next}/${path}`), "ok undefined no", path);
  return "ok";
});
row("Next", "references in development", async () => {
  writeNextRecipe();
  const page = `${await startServer("next.mjs", "dev", "--hostname", "127.0.0.1")}/variables`;
  assert.equal(await paragraphs(page), "ok undefined no");
  writeFileSync(".env", "EDITED=yes");
  for (const end = Date.now() + TIMEOUT; Date.now() < end && !(await paragraphs(page)).endsWith("yes"); ) await sleep(200);
  assert.equal(await paragraphs(page), "ok undefined yes");
  return "ok";
});
row("workerd", "OpenNext", async () => {
  const packages = process.env.BAOKIT_OPENNEXT;
  const app = mkdtempSync(join(packages, "../app-"));
  cleanups.push(() => rmSync(app, { recursive: true }));
  cpSync("opennext/project", app, { recursive: true });
  cpSync("settings.mjs", `${app}/settings.mjs`);
  // Only the first copy is in serverExternalPackages.
  for (const name of ["baokit", "bundled-baokit"]) cpSync("node_modules/baokit", `${app}/node_modules/${name}`, { recursive: true });
  const path = `PATH=${packages}/.bin:${process.env.PATH}`;
  await run("env", `--chdir=${app}`, path, "opennextjs-cloudflare", "build", "--skipWranglerConfigCheck");
  const { url, log, stop } = await serveWorker(`${app}/.open-next/worker.js`, { hasNodeApis: true });
  cleanups.push(stop);
  assert.equal((await fetch(`${url}/bundled`)).status, 500);
  const result = await fetchText(`${url}/external`);
  assert.match(log.join("\n"), /serverExternalPackages/);
  return result;
});
row("workerd", "Nitro", async () => {
  const packages = process.env.BAOKIT_NITRO;
  const app = mkdtempSync(join(packages, "../app-"));
  cleanups.push(() => rmSync(app, { recursive: true }));
  cpSync("nitro/project", app, { recursive: true });
  cpSync("settings.mjs", `${app}/settings.mjs`);
  cpSync("node_modules/baokit", `${app}/node_modules/baokit`, { recursive: true });
  await run("env", `--chdir=${app}`, `PATH=${packages}/.bin:${process.env.PATH}`, "nitro", "build");
  const { url, stop } = await serveWorker(`${app}/.output/server/index.mjs`);
  cleanups.push(stop);
  return fetchText(`${url}/secret`);
});
