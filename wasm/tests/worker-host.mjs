// Serves a Worker on workerd, bundled as users would bundle it. The Worker can only reach local and private addresses.

import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort, start } from "./servers.mjs";

const tools = createRequire(join(process.env.BAOKIT_TOOLS, "package.json"));

/** Waits until the server of `child` responds with any status. */
export async function waitForServer(url, child) {
  for (const end = Date.now() + 30_000; Date.now() < end; ) {
    if (await fetch(url).then(() => true, () => false)) return;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  await child.stop();
  throw new Error(`no response from ${url}: ${child.log.join("\n")}`);
}

/** Bundles for a recent compatibility date, which has Node's modules but no `require`. */
const NODE_BUNDLE = {
  platform: "node",
  logLevel: "error",
  banner: {
    js: `function require(name) {
      const found = !name.startsWith("/") && process.getBuiltinModule(name);
      if (!found) throw Object.assign(new Error(name), { code: "MODULE_NOT_FOUND" });
      return found;
    }`,
  },
};

/**
 * @param {string} entry The Worker's source.
 * @param {{ hasNodeApis?: boolean, durableObject?: string, variables?: Record<string, string> }} options
 *   `durableObject` names a class, which is bound as `OBJECTS`.
 */
export async function serveWorker(entry, { hasNodeApis = false, durableObject, variables = {} } = {}) {
  const folder = mkdtempSync(join(tmpdir(), "baokit-workerd-"));
  await tools("esbuild").build({
    entryPoints: [entry], bundle: true, format: "esm", outdir: folder, conditions: ["workerd", "worker", "browser"],
    loader: { ".wasm": "copy" }, assetNames: "[name]", external: ["cloudflare:*"], ...(hasNodeApis && NODE_BUNDLE),
    // wasm-bindgen's glue repeats keys, which esbuild reports if the package is linked from outside node_modules.
    logOverride: { "duplicate-object-key": "silent" },
  });
  const modules = readdirSync(folder).map((file) =>
    file.endsWith(".wasm") ? `(name = "./${file}", wasm = embed "${file}")` : `(name = "${file}", esModule = embed "${file}")`);
  const objects = `,
      durableObjectNamespaces = [(className = "${durableObject}", uniqueKey = "test")],
      durableObjectStorage = (inMemory = void)`;
  const bindings = Object.entries(variables).map(([name, text]) => `(name = "${name}", text = ${JSON.stringify(text)})`);
  if (durableObject) bindings.push(`(name = "OBJECTS", durableObjectNamespace = "${durableObject}")`);
  const port = await freePort();
  writeFileSync(join(folder, "config.capnp"), `
using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (compatibilityDate = "${hasNodeApis ? "2026-10-01" : "2026-01-01"}", modules = [${modules.sort().reverse().join(", ")}],
      bindings = [${bindings.join(", ")}]${durableObject ? objects : ""})),
    (name = "internet", network = (allow = ["private", "local"], tlsOptions = (trustBrowserCas = true))),
  ],
  sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")],
);`);
  const program = tools("workerd").default ?? tools("workerd");
  const workerd = await start(program, ["serve", "--verbose", join(folder, "config.capnp")]);
  const stop = async () => {
    await workerd.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  const url = `http://127.0.0.1:${port}`;
  await waitForServer(url, workerd);
  return { url, log: workerd.log, pid: workerd.pid, stop };
}
