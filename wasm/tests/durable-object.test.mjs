// Tests calls that a Durable Object suspends with `blockConcurrencyWhile`, in workerd.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { serveWorker } from "./worker-host.mjs";

const SECRET = { data: { data: {}, metadata: { version: 1, created_time: "" } } };
const LOGIN = { auth: { client_token: "token", lease_duration: 3600 } };
const TOKEN = { token: "token", renewalThreshold: 0 };

const workerd = await serveWorker("durable-worker.mjs", { durableObject: "Blocking" });
after(workerd.stop);

/** Returns a promise, and the function that resolves it. */
function signal() {
  let resolve;
  return [new Promise((set) => (resolve = set)), () => resolve()];
}

/**
 * Runs the object's scenario, with a server that holds the first request until the second call is done. Returns the outcomes.
 * With `isLimited`, the second call has to retry after a second.
 */
async function run(t, call, options, isLimited = false) {
  const [[received, setReceived], [finished, setFinished]] = [signal(), signal()];
  let isFirst = true;
  let mustRetry = isLimited;
  const server = createServer(async ({ url }, response) => {
    if (url === "/received") {
      await received;
    } else if (isFirst) {
      isFirst = false;
      setReceived();
      await finished;
    } else if (mustRetry) {
      mustRetry = false;
      return response.writeHead(429, { "Content-Type": "application/json", "Retry-After": "1" }).end('{"errors":["rate limit quota exceeded"]}');
    } else if (url.endsWith("/slow")) {
      await sleep(400);
      setFinished();
    }
    response.setHeader("Content-Type", "application/json").end(JSON.stringify(url.endsWith("/login") ? LOGIN : SECRET));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const body = JSON.stringify({ url: `http://127.0.0.1:${server.address().port}`, call, options });
  return (await fetch(workerd.url, { method: "POST", body, signal: AbortSignal.timeout(60_000) })).json();
}

for (const call of ["read", "write"]) {
  test(`a suspended ${call} continues if no call waits for it`, async (t) => {
    assert.deepEqual(await run(t, call, TOKEN), ["ok", "ok", "ok"]);
  });
}

test("a suspended read is rejected if another call needs its login", async (t) => {
  assert.deepEqual(await run(t, "read", { roleId: "role", secretId: "secret" }), ["BaokitError DEADLINE_EXCEEDED", "ok", "ok"]);
});

for (const [call, code] of Object.entries({ write: "INDETERMINATE", credential: "INDETERMINATE", decrypt: "DEADLINE_EXCEEDED" })) {
  test(`a suspended ${call} call fails with ${code} if another call is waiting`, async (t) => {
    assert.deepEqual(await run(t, call, TOKEN, true), [`BaokitError ${code}`, "ok", "ok"]);
  });
}
