// Servers for the tests: the dev server, the real one, one that never answers, workerd. Each is a
// child of its own and is ended by `stop`.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";

/** The path that a client queries whenever a response is slow, as on a busy machine. Mocks must not count it. */
export const LIVENESS_QUERY = "/v1/sys/leader";

/** How long a server may take until it answers. */
const READY = 30_000;

/** A child; `until` sees its lines and says when it is ready, by what it returns. `signal` ends it; with `null`, closing its stdin does. */
export async function start(command, words, { until, env = {}, signal = "SIGKILL" } = {}) {
  const child = spawn(command, words, { env: { PATH: process.env.PATH, ...env }, stdio: [signal ? "ignore" : "pipe", "pipe", "pipe"] });
  const log = [];
  const ended = once(child, "exit").catch((error) => [error]);
  const ready = new Promise((resolve) => {
    for (const stream of [child.stdout, child.stderr]) {
      createInterface({ input: stream }).on("line", (line) => {
        log.push(line);
        const found = until?.(line);
        if (found) resolve(found);
      });
    }
  });
  const stop = async () => {
    if (signal) child.kill(signal);
    else child.stdin.end();
    await ended;
  };
  const died = ended.then(([status]) => Promise.reject(new Error(`${command} ended (${status}): ${log.join("\n")}`)));
  const late = new Promise((_, reject) => setTimeout(reject, READY, new Error(`${command} is late: ${log.join("\n")}`)).unref());
  died.catch(() => {});
  late.catch(() => {});
  try {
    return { found: until && (await Promise.race([ready, died, late])), log, stop, pid: child.pid };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function listening(command, signal) {
  const { found, stop } = await start(command, [], { until: (line) => line.match(/^listening on (\S+)/)?.[1], signal });
  return { url: found, stop };
}

export const devServer = () => listening(process.env.BAOKIT_DEVSERVER);

/** A real OpenBao in dev mode, started by the launcher in tests/openbao. */
export const realServer = () => listening(process.env.BAOKIT_OPENBAO, null);

/**
 * Takes requests and never answers. `open` counts the requests whose connection still stands; a spare
 * connection without one, such as Node's fetch opens after an abort, is no request. `closed` resolves
 * with the first request that its client gives up.
 */
export async function silentServer() {
  const sockets = new Set();
  const waiting = new Set();
  let requests = 0;
  let close;
  const closed = new Promise((resolve) => (close = resolve));
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on("error", () => {});
    socket.once("data", (head) => {
      if (head.includes(LIVENESS_QUERY)) return;
      requests += 1;
      waiting.add(socket);
    });
    socket.on("close", () => {
      sockets.delete(socket);
      if (waiting.delete(socket)) close();
    });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const stop = () => {
    sockets.forEach((socket) => socket.destroy());
    server.close();
  };
  const url = `http://127.0.0.1:${server.address().port}`;
  return { url, closed, open: () => waiting.size, requests: () => requests, stop };
}

/** Returns a port that stays reserved for a minute; see tests/openbao/src/port.rs. */
export async function freePort() {
  const server = createServer();
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  server.on("connection", (socket) => socket.destroy());
  await once(connect(port, "127.0.0.1").resume(), "close");
  server.close();
  return port;
}
