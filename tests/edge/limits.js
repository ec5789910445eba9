// The Worker's entry point in the tests. workerd doesn't enforce Cloudflare's limits, so one path simulates them.

export { default } from "./worker.js";

const unlimited = globalThis.fetch;
globalThis.fetch = (request) =>
  request.url.endsWith("/over-the-limit") ? Promise.reject(new Error("Too many subrequests.")) : unlimited(request);

globalThis.deadBinding = { fetch: () => Promise.reject(new Error("Network connection lost.")) };
