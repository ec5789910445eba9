// A worker thread's server, which counts requests. Like uvicorn, it closes idle connections without announcing when.

import http from "node:http";
import https from "node:https";
import { parentPort, workerData } from "node:worker_threads";

const { closed, pem } = workerData;
let count = 0;
const server = (pem ? https : http).createServer({ key: pem, cert: pem }, (request, response) => {
  request.resume().on("end", () => {
    count += 1;
    response.setHeader("content-type", "application/json").end(JSON.stringify({ count }));
  });
});
server.keepAliveTimeout = 0;
server.listen(0, "127.0.0.1", () => parentPort.postMessage(server.address().port));

// A message stands for the end of the keep-alive time.
parentPort.on("message", () => {
  server.closeAllConnections();
  setTimeout(() => {
    Atomics.store(closed, 0, 1);
    Atomics.notify(closed, 0);
  }, 50);
});
