// Creates a Node transport with the TLS settings that `fetch` doesn't support: a private CA, a client certificate or a
// custom server name. Files are reloaded when they change.

import { name } from "./failure.js";
import { warn } from "./host.js";
import { NodeTransport, createAgent, loadBuiltin } from "./node-transport.js";

/** The limit for a PEM file, as in the native clients. */
const MAX_FILE = 16 * 1024 * 1024;

/** Reads a file or a pipe of up to `MAX_FILE` bytes. @param {any} fs @param {string} path @returns {string} */
function readLimited(fs, path) {
  const descriptor = fs.openSync(path);
  try {
    const chunk = new Uint8Array(64 * 1024);
    const decoder = new TextDecoder();
    let text = "";
    for (let total = 0; total <= MAX_FILE; ) {
      const count = fs.readSync(descriptor, chunk);
      if (count === 0) return text;
      text += decoder.decode(chunk.subarray(0, count), { stream: true });
      total += count;
    }
    throw Object.assign(new Error(), { code: "LONGER_THAN_16_MIB" });
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Returns `true` in Node, unless the application passed its own `fetch`. @param {unknown} transport */
export const acceptsTlsSettings = (transport) => Boolean(loadBuiltin) && typeof transport !== "function";

/**
 * Returns a Node transport with these settings, or `undefined` outside Node. `ca`, `certificate`
 * and `key` are PEM text or file paths; `ca` may also be a folder. If one is unusable, returns which and why, such as
 * `{ part: "key", reason: "ENOENT" }`.
 *
 * @param {string | undefined} ca
 * @param {string | undefined} certificate
 * @param {string | undefined} key
 * @param {string | undefined} servername
 * @param {boolean} rejectUnauthorized
 * @returns {NodeTransport | { part: string, reason: string } | undefined}
 */
export function connected(ca, certificate, key, servername, rejectUnauthorized) {
  if (!loadBuiltin) return undefined;
  const [fs, http, https, tls] = ["node:fs", "node:http", "node:https", "node:tls"].map(loadBuiltin);
  const isText = (/** @type {string} */ text) => text.includes("-----BEGIN ");
  const stat = (/** @type {string} */ file) => fs.statSync(file, { throwIfNoEntry: false });
  const inside = (/** @type {string} */ folder) => fs.readdirSync(folder).map((/** @type {string} */ file) => `${folder}/${file}`);
  const pem = (/** @type {string} */ text) => {
    if (isText(text)) return text;
    if (!fs.statSync(text).isDirectory()) return readLimited(fs, text);
    // Follows symlinks, and skips anything that isn't a file, such as the `..data` folder that Kubernetes adds.
    return inside(text).filter((/** @type {string} */ file) => stat(file)?.isFile()).map((/** @type {string} */ file) => readLimited(fs, file));
  };
  /**
   * Throws if `text` has no certificate or a half-written one. OpenSSL would silently accept both.
   * @param {any} text
   */
  const requireComplete = (text) => {
    const count = (/** @type {string} */ mark) => String(text).split(new RegExp(`-----${mark} [A-Z0-9 ]*CERTIFICATE-----`)).length - 1;
    if (!count("BEGIN") || count("BEGIN") !== count("END")) throw Object.assign(new Error(), { code: "NO_WHOLE_CERTIFICATE" });
  };
  /** Reads the files and returns `{ context }`, or `{ problem }` with the part that can't be used and why. */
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
        return { problem: { part, reason: name(error) } };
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
  if (first.problem) return first.problem;
  let { context } = first;
  /** Returns the TLS context for a new connection. If changed files are unusable, warns once and keeps the old one. */
  const current = () => {
    const found = combinedStamp(all);
    if (found === seen) return context;
    seen = found;
    const { context: next, problem } = read();
    if (problem) warn(`TLS files have changed and can't be used (${problem.part} ${problem.reason}); the previous certificates stay in use`);
    else context = next;
    return context;
  };
  const connect = () => {
    // Disable session resumption if files are used: a resumed session skips certificate verification, so it would
    // outlive a CA that was removed.
    const agent = createAgent(https, { servername, rejectUnauthorized, ...(seen && { maxCachedSessions: 0 }) });
    const { createConnection } = agent;
    agent.createConnection = (/** @type {object} */ options, /** @type {unknown[]} */ ...rest) =>
      createConnection.call(agent, { ...options, secureContext: current() }, ...rest);
    return agent;
  };
  let agent = connect();
  const plainAgent = createAgent(http);
  const open = (/** @type {{ protocol: string }} */ options) => {
    if (options.protocol === "http:") return http.request({ ...options, agent: plainAgent });
    const now = combinedStamp(own);
    if (now !== clientStamp) {
      // Use a new agent: open connections keep the old client certificate, and logins fail once it has expired.
      clientStamp = now;
      agent = connect();
    }
    return https.request({ ...options, agent });
  };
  return new NodeTransport(open, () => [agent, plainAgent]);
}
