// Serves every tenant with one SecretsApi, or with one per request. Each line of input is a request with its settings.
// After "ready", each line of output is the response with its audit events, or the error of the settings.

import { createInterface } from "node:readline";
import { SecretsApi } from "baokit/service";

const events = [];
const createApi = () => new SecretsApi({ audit: (event) => events.push(event) });
const shared = createApi();
// What Hono's Node adapter passes as `c.env`.
const connection = { incoming: { socket: { remoteAddress: "127.0.0.1" } } };

console.log("ready");
for await (const line of createInterface({ input: process.stdin })) {
  const { env, url, method, headers, content, isPerRequest } = JSON.parse(line);
  const api = isPerRequest ? createApi() : shared;
  try {
    const response = await api.fetch(new Request(url, { method, headers, body: content }), { ...connection, ...env });
    console.log(JSON.stringify({ body: await response.json(), events: events.splice(0) }));
  } catch (error) {
    console.log(JSON.stringify({ error: `${error.code}: ${error.message}` }));
  }
}
