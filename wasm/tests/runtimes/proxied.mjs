// Combines a private CA with a proxy as the warning PROXY_BYPASSED advises. NODE_EXTRA_CA_CERTS names the server's
// certificate.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { connect } from "node:net";
import { Client } from "baokit";
import { EnvHttpProxyAgent, setGlobalDispatcher } from "undici";

const [cert, key] = [process.env.NODE_EXTRA_CA_CERTS, process.argv[2]].map((file) => readFileSync(file));
const server = createTlsServer({ cert, key }, (_, response) => response.writeHead(204).end());
let tunnels = 0;
const proxy = createServer().on("connect", (_, socket) => {
  tunnels += 1;
  socket.write("HTTP/1.1 200 OK\r\n\r\n");
  socket.pipe(connect(server.address().port, "127.0.0.1")).pipe(socket);
});
await Promise.all([server, proxy].map((it) => once(it.listen(0, "127.0.0.1"), "listening")));

process.env.HTTPS_PROXY = `http://127.0.0.1:${proxy.address().port}`;
setGlobalDispatcher(new EnvHttpProxyAgent());
const { status } = await new Client({ url: `https://127.0.0.1:${server.address().port}`, token: "root" }).send("GET", "sys/health");
console.log(status === 204 && tunnels === 1 ? "ok" : `status ${status} after ${tunnels} tunnels`);
process.exit();
