// Requests identity tokens from a metadata service or from GitHub. Node only: elsewhere, the runtime or the page decides
// about proxies and certificates.

import { send } from "./host.js";
import { NodeTransport, loadBuiltin } from "./node-transport.js";

/** @import { Header } from "./exchange.js" */

/**
 * Sends a `GET` request without a proxy and without the client's `fetch` or TLS settings. Returns `undefined` outside Node.
 * @param {string} url @param {Header} header @param {number} limit The maximum size of the response.
 */
export function sendDirectly(url, header, limit) {
  if (!loadBuiltin) return undefined;
  const [http, https] = [loadBuiltin("node:http"), loadBuiltin("node:https")];
  const transport = new NodeTransport((options) => {
    // NODE_USE_ENV_PROXY affects only the global agents, and NODE_TLS_REJECT_UNAUTHORIZED only the default.
    const agent = options.protocol === "https:" ? new https.Agent({ rejectUnauthorized: true }) : new http.Agent();
    // Proxy libraries such as global-agent patch `request` to replace the agent.
    return new http.ClientRequest({ ...options, agent });
  });
  const { pathname = "", search = "" } = URL.canParse(url) ? new URL(url) : {};
  return send(transport, "GET", url, pathname + search, [header], undefined, limit);
}
