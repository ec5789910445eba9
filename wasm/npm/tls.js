// TLS settings that the runtime's `fetch` doesn't support: a private CA, a client certificate or a custom server name.
// Node only. Files are reloaded when they change.

import { isNode, name } from "./exchange.js";
import { warn } from "./host.js";

/** @import { Fetch, Header, Reply } from "./exchange.js" */

/** Closes idle connections after 4 seconds, like `fetch`. Many servers close them after 5, which could race with a write. */
const KEEP_ALIVE = { keepAlive: true, timeout: 4000 };

/**
 * Returns a `fetch` function over `node:https` with these settings, or `undefined` outside Node. `ca`, `certificate`
 * and `key` are PEM text or file paths; `ca` may also be a folder. If one is unusable, returns which and why, such as
 * `{ part: "key", reason: "ENOENT" }`.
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
  const [fs, http, https, tls] = ["fs", "http", "https", "tls"].map((module) => load(`node:${module}`));
  const isText = (/** @type {string} */ text) => text.includes("-----BEGIN ");
  const stat = (/** @type {string} */ file) => fs.statSync(file, { throwIfNoEntry: false });
  const inside = (/** @type {string} */ folder) => fs.readdirSync(folder).map((/** @type {string} */ file) => `${folder}/${file}`);
  const pem = (/** @type {string} */ text) => {
    if (isText(text)) return text;
    if (!fs.statSync(text).isDirectory()) return fs.readFileSync(text);
    // Follows symlinks, and skips anything that isn't a file, such as the `..data` folder that Kubernetes adds.
    return inside(text).filter((/** @type {string} */ file) => stat(file)?.isFile()).map((/** @type {string} */ file) => fs.readFileSync(file));
  };
  /**
   * Throws if `text` has no certificate or a half-written one. OpenSSL would silently accept both.
   * @param {any} text
   */
  const requireComplete = (text) => {
    const count = (/** @type {string} */ mark) => String(text).split(new RegExp(`-----${mark} [A-Z0-9 ]*CERTIFICATE-----`)).length - 1;
    if (!count("BEGIN") || count("BEGIN") !== count("END")) throw Object.assign(new Error(), { code: "NO_WHOLE_CERTIFICATE" });
  };
  /** Reads the files and returns `{ context }`, or `{ refusal }` with the part that can't be used and why. */
  const read = () => {
    /** @type {Record<string, unknown>} */
    const parts = {};
    let context;
    for (const [part, text] of Object.entries({ ca, cert: certificate, key })) {
      if (text === undefined) continue;
      try {
        parts[part] = pem(text);
        if (part === "ca" && !isText(text)) requireComplete(parts[part]);
        // Add one part at a time, to find out which one is invalid.
        context = tls.createSecureContext(parts);
      } catch (error) {
        return { refusal: { part, reason: name(error) } };
      }
    }
    return { context };
  };
  /** Returns a string that changes when the file does. @param {string} file */
  const fileStamp = (file) => {
    const found = stat(file);
    return `${found?.ino} ${found?.size} ${found?.mtimeMs} ${found?.ctimeMs}`;
  };
  /**
   * Returns the combined stamp of several files, including those in folders.
   * @param {(string | undefined)[]} sources
   */
  const combinedStamp = (sources) => {
    const files = sources.flatMap((source) => (source === undefined || isText(source) ? [] : [source]));
    try {
      return files.flatMap((file) => [file, ...(stat(file)?.isDirectory() ? inside(file) : [])]).map(fileStamp).join();
    } catch (error) {
      return name(error);
    }
  };
  const [all, own] = [[ca, certificate, key], [certificate, key]];
  let [seen, clientStamp] = [combinedStamp(all), combinedStamp(own)];
  const first = read();
  if (first.refusal) return first.refusal;
  let { context } = first;
  /** Returns the TLS context for a new connection. If changed files are unusable, warns once and keeps the old one. */
  const current = () => {
    const found = combinedStamp(all);
    if (found === seen) return context;
    seen = found;
    const { context: next, refusal } = read();
    if (refusal) warn(`TLS files have changed and can't be used (${refusal.part} ${refusal.reason}); the previous certificates stay in use`);
    else context = next;
    return context;
  };
  const connect = () => {
    // Disable session resumption if files are used: a resumed session skips certificate verification, so it would
    // outlive a CA that was removed.
    const agent = new https.Agent({ ...KEEP_ALIVE, servername, rejectUnauthorized, ...(seen && { maxCachedSessions: 0 }) });
    const { createConnection } = agent;
    agent.createConnection = (/** @type {object} */ options, /** @type {unknown[]} */ ...rest) =>
      createConnection.call(agent, { ...options, secureContext: current() }, ...rest);
    return agent;
  };
  let agent = connect();
  const plainAgent = new http.Agent(KEEP_ALIVE);
  return (url, { method, headers, body, signal }) =>
    new Promise((resolve, reject) => {
      const now = combinedStamp(own);
      if (now !== clientStamp) {
        // Use a new agent: open connections keep the old client certificate, and logins fail once it has expired.
        clientStamp = now;
        agent = connect();
      }
      const [module, ours] = url.startsWith("https:") ? [https, agent] : [http, plainAgent];
      const request = module.request(url, { method, headers: { "user-agent": "baokit", ...Object.fromEntries(headers) }, agent: ours });
      signal.addEventListener("abort", () => request.destroy());
      request.on("error", reject).on("response", (/** @type {any} */ message) => resolve({ url, ...reply(message, method) }));
      request.end(body);
    });
}

/**
 * Converts an `http.IncomingMessage`. The body isn't a real `ReadableStream`, which is slow to create.
 * @param {any} message @param {string} method
 * @returns {Reply}
 */
export function reply(message, method) {
  /** @type {[string, string[]][]} */
  const fields = Object.entries(message.headersDistinct);
  const headers = fields.flatMap(([name, values]) => values.map((value) => /** @type {Header} */ ([name, value])));
  if (method === "HEAD") return { status: message.resume().statusCode, headers, body: null };
  const chunks = message[Symbol.asyncIterator]();
  const reader = { read: () => chunks.next(), cancel: async () => void message.destroy() };
  return { status: message.statusCode, headers, body: { getReader: () => reader } };
}
