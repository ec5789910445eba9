// Prints how long a new workerd takes to instantiate the module and create a client, excluding compilation.
// The timings are not asserted, but the share of code that the warm-up misses is.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { Client } from "baokit";
import { missing } from "./missing.mjs";
import { realServer } from "./servers.mjs";
import { appRole } from "./smoke.mjs";
import { serveWorker } from "./worker-host.mjs";

const STARTS = 3;

test("a Worker can load baokit in a request", async (t) => {
  for (let start = 0; start < STARTS; start += 1) {
    const workerd = await serveWorker("start-worker.mjs");
    t.after(workerd.stop);
    const response = await fetch(`${workerd.url}/start`, { signal: AbortSignal.timeout(20_000) });
    const { instantiation, firstClient, isWarm, canRead } = await response.json();
    assert.deepEqual({ isWarm, canRead }, { isWarm: true, canRead: true });
    t.diagnostic(`workerd: instantiation ${instantiation} ms, the first client ${firstClient} ms`);
  }
});

test("the warm-up compiles nearly all the code of a first read from a real server", { skip: missing.openbao }, async (t) => {
  const { url, stop } = await realServer();
  t.after(stop);
  const { roleId, secretId } = await appRole({ Client, url });
  await new Client({ url, token: "root" }).kv2("secret").write("smoke/app", { token: "value" });
  const compiledBytes = (trace) => [...trace.matchAll(/bodysize (\d+)/g)].reduce((sum, [, size]) => sum + Number(size), 0);
  for (const login of [{ OPENBAO_ROLE_ID: roleId, OPENBAO_SECRET_ID: secretId }, { OPENBAO_TOKEN: "root" }]) {
    const env = { OPENBAO_URL: url, TENANT_ALLOWED_MOUNTS: "secret", ...login };
    const command = ["--trace-wasm-compilation-times", "--liftoff-only", "warmed-read.mjs"];
    const trace = execFileSync(process.execPath, command, { env, encoding: "utf8", timeout: 60_000 });
    const [before, after] = trace.split("warm: true").map(compiledBytes);
    t.diagnostic(`${before} bytes were compiled before the first read, and ${after} during it`);
    assert(after < before / 100);
  }
});
