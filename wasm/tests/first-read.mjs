// Measures the CPU time of a new Worker's first and second read from a real OpenBao, beside plain `fetch`. Linux only.
// docs/guide/workers.md has the commands that build what it needs.
//
//   node wasm/tests/first-read.mjs [STARTS]

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, readdirSync } from "node:fs";
import { createServer, request } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Client } from "baokit";
import { realServer } from "./servers.mjs";
import { appRole } from "./smoke.mjs";

const STARTS = Number(process.argv[2] ?? 15);
/** The delays that a proxy adds to each request, in milliseconds. */
const ROUND_TRIPS = [0, 100];

const path = (relative) => fileURLToPath(new URL(relative, import.meta.url));
process.env.BAOKIT_TOOLS ??= path("..");
process.env.BAOKIT_OPENBAO ??= path("../../target/debug/baokit-openbao");
const { serveWorker } = await import("./worker-host.mjs");

/** Returns the milliseconds of CPU time that all threads of a process have used, once it has had time to become idle. */
async function cpuTime(pid) {
  await sleep(100);
  const nanoseconds = (thread) => Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10);
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + nanoseconds(thread), 0) / 1e6;
}

/** Starts a Worker, and returns the CPU time of its start and of two reads. */
async function measure(reader, variables) {
  const { url, pid, stop } = await serveWorker(path("read-worker.mjs"), { variables });
  const read = async () => {
    const response = await fetch(`${url}/${reader}`, { signal: AbortSignal.timeout(40_000) });
    assert.equal(await response.text(), "value");
    return cpuTime(pid);
  };
  try {
    const start = await cpuTime(pid);
    const afterFirst = await read();
    return { start, first: afterFirst - start, second: (await read()) - afterFirst };
  } finally {
    await stop();
  }
}

async function delayingProxy(url, delay) {
  const proxy = createServer(async (incoming, response) => {
    if (delay) await sleep(delay);
    const { method, headers } = incoming;
    const passOn = (upstream) => upstream.pipe(response.writeHead(upstream.statusCode, upstream.rawHeaders));
    incoming.pipe(request(url + incoming.url, { method, headers }, passOn));
  });
  await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${proxy.address().port}`;
}

/** Returns the median and the range of one field. */
function summary(samples, field) {
  const sorted = samples.map((sample) => sample[field]).sort((a, b) => a - b).map((time) => time.toFixed(1));
  return `${field} ${sorted[Math.floor(sorted.length / 2)]} ms (${sorted[0]} to ${sorted.at(-1)})`;
}

const { url, stop } = await realServer();
try {
  const { roleId, secretId } = await appRole({ Client, url });
  await new Client({ url, token: "root" }).kv2("secret").write("smoke/app", { token: "value" });
  const settings = { OPENBAO_ROLE_ID: roleId, OPENBAO_SECRET_ID: secretId, TENANT_ALLOWED_MOUNTS: "secret" };
  for (const roundTrip of ROUND_TRIPS) {
    const variables = { ...settings, OPENBAO_URL: await delayingProxy(url, roundTrip) };
    const readers = Object.entries({ baokit: [], fetch: [] });
    for (let start = 0; start < STARTS; start += 1) {
      for (const [reader, samples] of readers) samples.push(await measure(reader, variables));
    }
    for (const [reader, samples] of readers) {
      console.log(`${reader}, +${roundTrip} ms: ${["first", "second", "start"].map((field) => summary(samples, field)).join(", ")}`);
    }
  }
} finally {
  await stop();
}
