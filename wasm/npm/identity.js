// Requests identity tokens from a metadata service or from GitHub. Node only: elsewhere, the runtime or the page decides
// about proxies and certificates.

import { isNode } from "./exchange.js";
import { send } from "./host.js";
import { reply } from "./tls.js";

/** @import { Fetch, Header } from "./exchange.js" */

/**
 * Sends a `GET` request without a proxy and without the client's `fetch` or TLS settings. Returns `undefined` outside Node.
 * @param {string} url @param {Header} header @param {number} limit The maximum size of the response.
 */
export function sendDirectly(url, header, limit) {
  const load = /** @type {any} */ (globalThis).process?.getBuiltinModule;
  if (!isNode || !load) return undefined;
  const [http, https] = [load("node:http"), load("node:https")];
  /** @type {Fetch} */
  const fetch = (address, { method, headers, signal }) =>
    new Promise((resolve, reject) => {
      // NODE_USE_ENV_PROXY affects only the global agents, and NODE_TLS_REJECT_UNAUTHORIZED only the default.
      const agent = address.startsWith("https:") ? new https.Agent({ rejectUnauthorized: true }) : new http.Agent();
      // Proxy libraries such as global-agent patch `request` to replace the agent.
      const request = new http.ClientRequest(address, { method, headers: Object.fromEntries(headers), agent });
      signal.addEventListener("abort", () => request.destroy());
      request.on("error", reject).on("response", (/** @type {any} */ message) => resolve(reply(message, method)));
      request.end();
    });
  const { pathname = "", search = "" } = URL.canParse(url) ? new URL(url) : {};
  return send(fetch, "GET", url, pathname + search, [header, ["user-agent", "baokit"]], undefined, limit);
}
