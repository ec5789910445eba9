// Sends requests with `node:http` and `node:https`. Their plain events cost much less than the streams and abort signal of `fetch`.

import { monotonic } from "./clock.js";
import { isNode, mustPollSockets, pollSockets } from "./exchange.js";
import { bodyFailure, classify, tooLarge } from "./failure.js";

/** @import { Outcome, Request } from "./exchange.js" */

/** Loads a module of Node. It is undefined in other runtimes. @type {((name: string) => any) | undefined} */
export const loadBuiltin = isNode ? /** @type {any} */ (globalThis).process.getBuiltinModule : undefined;

/** Sends requests on the connections of an agent. */
export class NodeTransport {
  #open;
  #agents;
  #isShared;
  /** When the latest request was sent. */
  #sentAt = 0;

  /**
   * @param {(options: { protocol: string }) => any} open Chooses the agent, and creates the `http.ClientRequest`.
   * @param {() => any[]} agents Returns the agents that keep connections.
   * @param {boolean} isShared Whether several clients use them.
   */
  constructor(open, agents = () => [], isShared = false) {
    this.#open = open;
    this.#agents = agents;
    this.#isShared = isShared;
  }

  /** Closes the connections of the client's own agents. */
  close() {
    if (!this.#isShared) for (const agent of this.#agents()) closeWhenIdle(agent);
  }

  /** Closes the idle connections to a node. @param {URL} url */
  closeIdle(url) {
    // An agent names a pool by its host, its port and further options.
    const prefix = `${hostOf(url)}:${url.port || (url.protocol === "https:" ? 443 : 80)}:`;
    const pools = this.#agents().flatMap((agent) => Object.entries(agent.freeSockets));
    for (const [name, sockets] of pools) if (name.startsWith(prefix)) for (const socket of [...sockets]) socket.destroy();
  }

  /** Closes the idle connections after a long pause. Their own timers stop while the system sleeps or the process is frozen. */
  #closeIdleAfterPause() {
    const now = monotonic();
    if (now - this.#sentAt > MAX_IDLE_TIME) for (const agent of this.#agents()) closeFreeSockets(agent);
    this.#sentAt = now;
  }

  /**
   * Sends a request, and passes its outcome to `settle`. Returns a function that cancels it.
   * @param {Request} request @param {(outcome: Outcome) => void} settle Ignores all but its first call.
   */
  send(request, settle) {
    /** @type {any} */
    let outgoing;
    let isCancelled = false;
    const start = () => {
      if (isCancelled) return;
      try {
        this.#closeIdleAfterPause();
        outgoing = this.#open(requestOptions(request));
        // Once the response has begun, it reports the failures that affect it.
        let hasResponse = false;
        outgoing.on("error", (/** @type {unknown} */ error) => hasResponse || settle(requestFailure(error, outgoing.socket)));
        outgoing.on("response", (/** @type {any} */ message) => {
          hasResponse = true;
          read(message, request, settle);
        });
        // Node emits no error for a 101 response.
        outgoing.on("upgrade", (/** @type {unknown} */ _, /** @type {any} */ socket) => {
          settle({ failure: "after-send", reason: "the server switched protocols" });
          socket.destroy();
        });
        outgoing.end(request.body);
      } catch (error) {
        settle(classify(error));
      }
    };
    if (mustPollSockets()) pollSockets().then(start);
    else start();
    return () => {
      isCancelled = true;
      if (outgoing?.reusedSocket && isLivenessQuery(request)) abandon(outgoing);
      else outgoing?.destroy();
    };
  }
}

/** @param {Request} request */
const isLivenessQuery = ({ headers }) => headers.some(([name, value]) => name === "x-requested-with" && value === "baokit-liveness");

/** How long a cancelled liveness query may take to finish, in milliseconds. */
const ABANDON_TIME = 1000;

/**
 * Lets a liveness query finish in the background, so that its connection returns to the pool. At a distant server, the next
 * call would otherwise open another, which is slow enough to cause the next query.
 * @param {any} outgoing
 */
function abandon(outgoing) {
  const timer = timers.setTimeout(() => outgoing.destroy(), ABANDON_TIME).unref();
  outgoing.once("close", () => timers.clearTimeout(timer));
  outgoing.socket?.unref();
}

/** @param {any} error @param {any} socket */
function requestFailure(error, socket) {
  if (error?.code === "ECONNRESET" && connecting.has(socket)) return { failure: "connect", reason: error.code };
  return classify(withTlsCode(error));
}

/**
 * Gives a TLS error the code that it has with `fetch`. If a write was pending, Node reports `EPROTO`, with OpenSSL's reason in the message.
 * @param {any} error
 */
function withTlsCode(error) {
  const reason = error?.code === "EPROTO" && /:SSL routines:[^:]*:([^:]+)/.exec(error.message)?.[1];
  return reason ? { code: `ERR_SSL_${reason.toUpperCase().replaceAll(" ", "_")}` } : error;
}

/** @param {Request} request */
function requestOptions({ method, url, headers: pairs, body, connectTimeout }) {
  /** @type {Record<string, string | string[]>} */
  const headers = Object.create(null);
  for (const [name, value] of pairs) headers[name] = name in headers ? [headers[name], value].flat() : value;
  // Without this header, a proxy may compress the response.
  headers["accept-encoding"] ??= "identity";
  // Node would send the body of a DELETE request without a length.
  if (body) headers["content-length"] = String(body.length);
  const { protocol, port, pathname, search } = url;
  // The agent passes `connectTimeout` on to `createConnection`.
  return { protocol, host: hostOf(url), port, method, path: pathname + search, headers, connectTimeout };
}

/** @param {URL} url */
const hostOf = ({ hostname }) => (hostname.startsWith("[") ? hostname.slice(1, -1) : hostname);

/**
 * Reads an `http.IncomingMessage`, and closes its connection if the body exceeds the limit.
 * @param {any} message @param {Request} request @param {(outcome: Outcome) => void} settle
 */
function read(message, { method, limit }, settle) {
  const { statusCode: status, rawHeaders, socket } = message;
  let headers = "";
  let announced = 0;
  let keepAlive = "";
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const [name, value] = [rawHeaders[at].toLowerCase(), rawHeaders[at + 1]];
    if (name === "content-length" && method !== "HEAD") announced = Number(value);
    if (name === "keep-alive") keepAlive = value;
    headers += `${name}:${value}\n`;
  }
  // Mocks may have no socket.
  if (socket) idleTimes.set(socket, idleTime(keepAlive));
  const reject = () => {
    settle(tooLarge(limit));
    message.destroy();
  };
  message.on("error", (/** @type {unknown} */ error) => settle(bodyFailure(error)));
  if (announced > limit) return reject();
  /** @type {Uint8Array[]} */
  const chunks = [];
  let length = 0;
  message.on("data", (/** @type {Uint8Array} */ chunk) => {
    length += chunk.length;
    if (length > limit) reject();
    else chunks.push(chunk);
  });
  message.on("end", () => settle({ status, headers, chunks, length }));
}

const IDLE_TIME = 4000;
/** A NAT may drop an idle connection silently, and a request on it would then look like one to a slow server. */
const MAX_IDLE_TIME = 60_000;

/** How long each connection may stay idle, in milliseconds. @type {WeakMap<object, number>} */
const idleTimes = new WeakMap();

/**
 * Returns how long a connection may stay idle. It must close before the server closes it, which could race with a
 * write. As with `fetch`, that is shortly before the announced timeout, or else after 4 seconds: many servers wait 5.
 * @param {string} keepAlive The response's `Keep-Alive` header.
 */
function idleTime(keepAlive) {
  const seconds = /timeout=(\d+)/.exec(keepAlive)?.[1];
  return seconds ? (Number(seconds) - 1) * 1000 : IDLE_TIME;
}

/** Node's own timers, which fake timers don't replace. */
const timers = loadBuiltin?.("node:timers");
/** The sockets that are connecting or in their TLS handshake, and so have sent no request. @type {WeakSet<object>} */
const connecting = new WeakSet();

/**
 * Limits the time to connect, so that a write can go to another node if this one is frozen.
 * @param {any} socket @param {number} limit In milliseconds.
 */
function watchConnect(socket, limit) {
  const expire = () => socket.destroy(Object.assign(new Error(), { code: "ETIMEDOUT", syscall: "connect" }));
  const timer = timers.setTimeout(expire, limit).unref();
  connecting.add(socket);
  return socket.once(socket.encrypted ? "secureConnect" : "connect", () => {
    connecting.delete(socket);
    timers.clearTimeout(timer);
  });
}

/**
 * Creates an agent that keeps connections for their `idleTime`. The client's `maxConcurrent` limits their number.
 * @param {any} module `node:http` or `node:https`. @param {object} [options]
 * @param {number} longest Limits the idle time. The default is short, because a client may never be closed.
 */
export function createAgent(module, options, longest = IDLE_TIME) {
  const agent = new module.Agent({ keepAlive: true, maxFreeSockets: Number.POSITIVE_INFINITY, ...options });
  const { createConnection } = agent;
  agent.createConnection = (/** @type {{ connectTimeout: number }} */ request, /** @type {unknown[]} */ ...rest) =>
    watchConnect(createConnection.call(agent, request, ...rest), request.connectTimeout);
  agent.keepSocketAlive = (/** @type {any} */ socket) => {
    const time = Math.min(idleTimes.get(socket) ?? 0, longest);
    if (time <= 0) return false;
    socket.setKeepAlive(true, 1000).unref();
    // The agent closes an idle connection when this expires. Activity restarts it.
    if (socket.timeout !== time) socket.setTimeout(time);
    return true;
  };
  return agent;
}

/**
 * Closes an agent's idle connections, and the others after their responses. `agent.destroy` would also end the requests in flight.
 * @param {any} agent
 */
function closeWhenIdle(agent) {
  agent.keepSocketAlive = () => false;
  closeFreeSockets(agent);
}

/** @param {any} agent */
function closeFreeSockets(agent) {
  for (const socket of Object.values(agent.freeSockets).flat()) socket.destroy();
}

/** @type {NodeTransport | undefined} */
let shared;

/** Returns the transport of all clients without TLS settings, or `undefined` outside Node. */
export function sharedTransport() {
  if (!shared && loadBuiltin) {
    const [http, https] = ["node:http", "node:https"].map(loadBuiltin);
    const [plain, secure] = [http, https].map((module) => createAgent(module, { rejectUnauthorized: true }, MAX_IDLE_TIME));
    const open = (/** @type {{ protocol: string }} */ options) =>
      options.protocol === "http:" ? http.request({ ...options, agent: plain }) : https.request({ ...options, agent: secure });
    shared = new NodeTransport(open, () => [plain, secure], true);
  }
  return shared;
}
