// Selects the transport from the options `fetch` and `transport`.

import { sharedTransport } from "./node-transport.js";
import { SETTING, mistake, wrong } from "./shapes.js";

/**
 * Returns the application's `fetch`, a Node transport, or `undefined` for the global `fetch`. TLS settings replace the last
 * two with a Node transport that applies them.
 * @param {unknown} fetch @param {unknown} transport
 */
export function selectTransport(fetch, transport) {
  if (fetch !== undefined && typeof fetch !== "function") wrong("fetch", "a function", SETTING, fetch);
  if (transport === undefined || transport === null) return fetch;
  if (transport !== "node") wrong("transport", '"node", or omitted to use fetch', SETTING);
  if (fetch) throw mistake('transport: "node" doesn\'t call the option fetch: remove one of them', SETTING);
  const node = sharedTransport();
  if (!node) throw mistake('transport: "node" needs Node: remove it to use fetch', SETTING);
  return node;
}
