// Warns when the Node transport makes a client bypass the proxy that the environment names.

import { warn } from "./host.js";

const PROXY_VARIABLES = ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy", "HTTP_PROXY", "http_proxy"];

/**
 * Logs a warning if a proxy variable is set and `NO_PROXY` doesn't exclude all nodes. The warning names the variable
 * but not its value, which may contain a password.
 * @param {string} setting `transport`, or the TLS setting that makes the client open its own connections.
 * @param {string[]} nodes The URLs of the nodes.
 */
export function warnIfProxyIsBypassed(setting, nodes) {
  /** @type {Record<string, string | undefined>} */
  const env = /** @type {any} */ (globalThis).process?.env ?? {};
  const variable = PROXY_VARIABLES.find((name) => env[name]);
  const exclusions = (env.no_proxy || env.NO_PROXY || "").toLowerCase().split(/[\s,]+/);
  if (!variable || nodes.every((node) => isExcluded(new URL(node), exclusions))) return;
  warn(
    `PROXY_BYPASSED: ${variable} is set, but with ${setting} baokit connects directly and bypasses the global dispatcher. ` +
      `${advice(setting)} To connect directly without this warning, add the nodes to NO_PROXY`,
  );
}

/** Returns how to use the proxy. @param {string} setting */
function advice(setting) {
  if (setting === "transport") return "To use a proxy, remove the option, and call undici's setGlobalDispatcher(new EnvHttpProxyAgent()).";
  return /^ca[A-Z]|_CA/.test(setting)
    ? "To use a proxy with a private CA, remove the setting, put the CA file into NODE_EXTRA_CA_CERTS, and call undici's " +
        "setGlobalDispatcher(new EnvHttpProxyAgent())."
    : "To use a proxy, move the setting into the requestTls option of undici's ProxyAgent, and pass that to setGlobalDispatcher().";
}

/**
 * @param {URL} node
 * @param {string[]} exclusions The entries of `NO_PROXY`: `*`, or a host or domain with an optional port.
 */
function isExcluded({ hostname, port, protocol }, exclusions) {
  const names = [hostname, `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`];
  const matches = (/** @type {string} */ domain) => names.some((name) => name === domain || name.endsWith(`.${domain}`));
  return exclusions.some((entry) => entry === "*" || (entry !== "" && matches(entry.replace(/^\*?\./, ""))));
}
