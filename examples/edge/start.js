// Runs a Worker locally: `node start.js secrets-api.js`. The Worker's `env` gets this process's environment variables.
// With CLUSTER_CA, the path of a CA certificate, it also gets the binding CLUSTER, whose `fetch` trusts that CA.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, parse } from "node:path";
import { build } from "esbuild";
import workerd from "workerd";

const [worker] = process.argv.slice(2);
const folder = mkdtempSync(join(tmpdir(), "baokit-edge-"));
await build({
  entryPoints: [worker], bundle: true, format: "esm", outdir: folder, conditions: ["workerd"], external: ["cloudflare:*"],
  loader: { ".wasm": "copy" }, assetNames: "[name]", logLevel: "error",
});

const main = `${parse(worker).name}.js`;
const modules = readdirSync(folder).filter((file) => file !== main).map((file) => `(name = "./${file}", wasm = embed "${file}")`);
const names = Object.keys(process.env).filter((name) => /^\w+$/.test(name));
const bindings = names.map((name) => `(name = "${name}", fromEnvironment = "${name}")`);
const network = (name, tls) => `(name = "${name}", network = (allow = ["public", "private", "local"], tlsOptions = (${tls})))`;
const networks = [network("internet", "trustBrowserCas = true")];
if (process.env.CLUSTER_CA) {
  copyFileSync(process.env.CLUSTER_CA, join(folder, "ca.pem"));
  networks.push(network("cluster", 'trustedCertificates = [embed "ca.pem"]'));
  bindings.push('(name = "CLUSTER", service = "cluster")');
}
writeFileSync(join(folder, "config.capnp"), `
using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      compatibilityDate = "2026-01-01",
      modules = [${[`(name = "${main}", esModule = embed "${main}")`, ...modules]}],
      bindings = [${bindings}],
    )),
    ${networks},
  ],
  sockets = [(name = "http", address = "127.0.0.1:${process.env.PORT ?? 8787}", http = (), service = "main")],
);`);

const words = ["serve", join(folder, "config.capnp"), "--control-fd=3"];
const child = spawn(workerd.default, words, { stdio: ["inherit", "inherit", "inherit", "pipe"] });
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => child.kill(signal));
child.stdio[3].once("data", (line) => console.log(`${worker} listens on http://127.0.0.1:${JSON.parse(line).port}`));
const [status] = await once(child, "exit");
rmSync(folder, { recursive: true });
process.exitCode = status ?? 0;
