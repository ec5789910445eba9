// Connections as the settings say, which the runtime's own `fetch` can't make: with a private CA, a client certificate, or
// another name. Node alone can. Files are read again when they change.

import { isNode, name } from "./exchange.js";
import { warn } from "./host.js";

/** @import { Fetch, Header, Reply } from "./exchange.js" */

/**
 * Returns a `fetch` function over `node:https` that uses these settings. Certificates and the key are PEM text or files, the authorities also a folder. Undefined in another
 * runtime; an object such as `{ part: "key", reason: "ENOENT" }` says which of the three can't be used, and why.
 *
 * @param {string | undefined} ca
 * @param {string | undefined} certificate
 * @param {string | undefined} key
 * @param {string | undefined} servername
 * @param {boolean} rejectUnauthorized
 * @returns {Fetch | { part: string, reason: string } | undefined}
 */
export function connected(ca, certificate, key, servername, rejectUnauthorized) {
  const load = /** @type {any} */ (globalThis).process?.getBuiltinModule;
  if (!isNode || !load) return undefined;
  const [fs, http, https, tls, streams] = ["fs", "http", "https", "tls", "stream/web"].map((module) => load(`node:${module}`));
  const isText = (/** @type {string} */ text) => text.includes("-----BEGIN ");
  const stat = (/** @type {string} */ file) => fs.statSync(file, { throwIfNoEntry: false });
  const inside = (/** @type {string} */ folder) => fs.readdirSync(folder).map((/** @type {string} */ file) => `${folder}/${file}`);
  const pem = (/** @type {string} */ text) => {
    if (isText(text)) return text;
    if (!fs.statSync(text).isDirectory()) return fs.readFileSync(text);
    // Links are followed. What is no file, such as the folder `..data` that Kubernetes adds, is skipped.
    return inside(text).filter((/** @type {string} */ file) => stat(file)?.isFile()).map((/** @type {string} */ file) => fs.readFileSync(file));
  };
  /** OpenSSL skips a CA certificate that was written by half, and takes a file without any. @param {any} text */
  const requireWhole = (text) => {
    const count = (/** @type {string} */ mark) => String(text).split(new RegExp(`-----${mark} [A-Z0-9 ]*CERTIFICATE-----`)).length - 1;
    if (!count("BEGIN") || count("BEGIN") !== count("END")) throw Object.assign(new Error(), { code: "NO_WHOLE_CERTIFICATE" });
  };
  /** Returns the TLS context for the files' current content, or the part that can't be used. */
  const read = () => {
    /** @type {Record<string, unknown>} */
    const parts = {};
    let context;
    for (const [part, text] of Object.entries({ ca, cert: certificate, key })) {
      if (text === undefined) continue;
      try {
        parts[part] = pem(text);
        if (part === "ca" && !isText(text)) requireWhole(parts[part]);
        // Each time with one part more, so that the one at fault is known.
        context = tls.createSecureContext(parts);
      } catch (error) {
        return { refusal: { part, reason: name(error) } };
      }
    }
    return { context };
  };
  /** What a change of a file shows in. @param {string} file */
  const traceOne = (file) => {
    const found = stat(file);
    return `${found?.ino} ${found?.size} ${found?.mtimeMs} ${found?.ctimeMs}`;
  };
  /** The same of several files, and of those in folders. @param {(string | undefined)[]} sources */
  const trace = (sources) => {
    const files = sources.flatMap((source) => (source === undefined || isText(source) ? [] : [source]));
    try {
      return files.flatMap((file) => [file, ...(stat(file)?.isDirectory() ? inside(file) : [])]).map(traceOne).join();
    } catch (error) {
      return name(error);
    }
  };
  const [all, own] = [[ca, certificate, key], [certificate, key]];
  let [seen, shown] = [trace(all), trace(own)];
  const first = read();
  if (first.refusal) return first.refusal;
  let { context } = first;
  /** What a new connection uses. Files that can't be used change nothing, and are warned of once. */
  const current = () => {
    const found = trace(all);
    if (found === seen) return context;
    seen = found;
    const { context: next, refusal } = read();
    if (refusal) warn(`TLS files have changed and can't be used (${refusal.part} ${refusal.reason}); the certificates read before stay in use`);
    else context = next;
    return context;
  };
  const connect = () => {
    // Idle connections are closed after 5 seconds, as those of Node's own agent. A resumed session checks no certificate, so it
    // would outlive a CA that was removed from its file.
    const agent = new https.Agent({ keepAlive: true, timeout: 5000, servername, rejectUnauthorized, ...(seen && { maxCachedSessions: 0 }) });
    const { createConnection } = agent;
    agent.createConnection = (/** @type {object} */ options, /** @type {unknown[]} */ ...rest) =>
      createConnection.call(agent, { ...options, secureContext: current() }, ...rest);
    return agent;
  };
  let agent = connect();
  return (url, { method, headers, body, signal }) =>
    new Promise((resolve, reject) => {
      const now = trace(own);
      if (now !== shown) {
        // Open connections keep the old client certificate, and a log-in by an expired one fails.
        shown = now;
        agent = connect();
      }
      const [module, ours] = url.startsWith("https:") ? [https, agent] : [http, undefined];
      const request = module.request(url, { method, headers: { "user-agent": "baokit", ...Object.fromEntries(headers) }, agent: ours });
      signal.addEventListener("abort", () => request.destroy());
      request.on("error", reject).on("response", (/** @type {any} */ message) => resolve(reply(message, method, streams.ReadableStream)));
      request.end(body);
    });
}

/**
 * Converts an `http.IncomingMessage`. `Readable.toWeb` is experimental in Node 20.
 * @param {any} message @param {string} method @param {typeof ReadableStream} Stream Node's class, which jsdom hides.
 * @returns {Reply}
 */
function reply(message, method, Stream) {
  /** @type {[string, string[]][]} */
  const fields = Object.entries(message.headersDistinct);
  const headers = fields.flatMap(([name, values]) => values.map((value) => /** @type {Header} */ ([name, value])));
  if (method === "HEAD") return { status: message.resume().statusCode, headers, body: null };
  const chunks = message[Symbol.asyncIterator]();
  const body = new Stream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void message.destroy(),
  });
  return { status: message.statusCode, headers, body };
}
