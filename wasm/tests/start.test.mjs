// Prints how long a new workerd takes to instantiate the module and create a client, excluding compilation.
// The timings are not asserted.

import assert from "node:assert/strict";
import { test } from "node:test";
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
