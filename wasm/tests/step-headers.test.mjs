// Tests that a rotation's step can send an exposed secret as headers, although it has the guard's `toString`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

const SECRET = "openbao+kv2://secret/partner";

test("a step can pass what expose() returns as the headers of fetch, but can't format it", async (t) => {
  const received = [];
  const target = createServer(({ headers }, response) => {
    received.push(headers["x-api-key"]);
    response.end();
  });
  await once(target.listen(0, "127.0.0.1"), "listening");
  t.after(() => target.close().closeAllConnections());
  const server = new DevServer();
  const client = Client.fromEnv(server.env, { fetch: server.fetch });
  await client.write(SECRET, { "x-api-key": "old" });

  const steps = {
    apply: (_old, next) => assert.throws(() => `${next.expose()}`, { name: "TypeError", message: /select a key/ }),
    test: (next) => fetch(`http://127.0.0.1:${target.address().port}`, { headers: next.expose() }),
    undo() {},
  };
  await client.rotateApplied(`${SECRET}#x-api-key`, client.rotation(), steps);
  assert.deepEqual(received, [(await client.read(`${SECRET}#x-api-key`)).exposeString()]);
});
