// Tests that the Node transport follows a host name that has moved away from a sealed server.

import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { Client } from "baokit";

/** Starts a server that responds with its own address until it is sealed. */
async function serve(t, address, port) {
  const node = { address, isSealed: false, connections: 0 };
  const server = createServer((_, response) => {
    response.writeHead(node.isSealed ? 503 : 200, { "content-type": "application/json" });
    response.end(JSON.stringify(node.isSealed ? { errors: ["Vault is sealed"] } : { address }));
  });
  server.on("connection", () => {
    node.connections += 1;
  });
  await once(server.listen(port, address), "listening");
  t.after(() => server.close().closeAllConnections());
  node.port = server.address().port;
  return node;
}

// Other systems have only one loopback address by default.
test("the Node transport reconnects when the old server is sealed", { skip: process.platform !== "linux" }, async (t) => {
  const old = await serve(t, "127.0.0.1", 0);
  const successor = await serve(t, "127.0.0.2", old.port);
  let { address } = old;
  t.mock.method(dns, "lookup", (_, options, callback) => process.nextTick(callback, null, options.all ? [{ address, family: 4 }] : address, 4));
  const client = new Client({ url: `http://localhost:${old.port}`, token: "root", transport: "node", timeout: 10 });
  const responder = async () => (await client.request("GET", "sys/mounts")).expose().address;
  assert.equal(await responder(), old.address);

  address = successor.address;
  old.isSealed = true;
  assert.equal(await responder(), successor.address);

  const before = successor.connections;
  for (let count = 0; count < 10; count += 1) await responder();
  assert(successor.connections - before < 5, "connections are no longer reused");
});
