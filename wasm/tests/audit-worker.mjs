// A Worker whose Secrets API posts its audit events to `COLLECTOR`; audit-workerd.test.mjs drives it over HTTP.

import { SecretsApi } from "baokit/service";
import { DevServer } from "baokit/testing";

let server;
let collector;

async function store(event) {
  // The request to the collector starts after the response, when workerd cancels all work that it wasn't told about.
  await scheduler.wait(50);
  const response = await fetch(collector, { method: "POST", body: JSON.stringify(event) });
  if (!response.ok) throw new Error(`the collector responded with ${response.status}`);
}

const send = (url, init) => server.fetch(url, init);
const api = new SecretsApi({ fetch: send, audit: store });

export default {
  fetch(request, { COLLECTOR, OMITS_CONTEXT, ...settings }, context) {
    server ??= new DevServer();
    collector = COLLECTOR;
    const env = { ...server.env, ...settings };
    if (!request.url.endsWith("/own")) return api.fetch(request, env, OMITS_CONTEXT ? undefined : context);
    return api.read("openbao+kv2://secret/missing", request, env).catch(({ httpStatus }) => new Response(null, { status: httpStatus }));
  },
};
