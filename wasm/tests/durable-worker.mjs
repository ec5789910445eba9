// A Durable Object that blocks its own events during a call; durable-object.test.mjs drives it over HTTP.

import { Client } from "baokit";

const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));
const outcome = (call) => call.then(() => "ok", (error) => `${error.name} ${error.code}`);

const CALLS = {
  read: (client) => client.read("openbao+kv2://secret/first"),
  write: (client) => client.request("POST", "secret/data/first", {}),
  credential: (client) => client.request("GET", "database/creds/app"),
  decrypt: (client) => client.transit("openbao+transit://transit/key").decrypt("vault:v1:AAAA"),
};

export class Blocking {
  #state;

  constructor(state) {
    this.#state = state;
  }

  /** Starts a call, and makes a second one inside `blockConcurrencyWhile`. Returns the outcomes of both, and of a third. */
  async fetch(request) {
    const { url, call, options } = await request.json();
    const client = new Client({ url, allowedMounts: ["secret", "openbao+transit:transit"], ...options });
    const first = outcome(CALLS[call](client));
    // The server responds once it has the first call's request.
    await (await fetch(`${url}/received`)).text();
    const second = await this.#state.blockConcurrencyWhile(() => outcome(client.read("openbao+kv2://secret/slow")));
    const unsettled = sleep(10_000).then(() => "unsettled");
    return Response.json([await Promise.race([first, unsettled]), second, await outcome(client.read("openbao+kv2://secret/last"))]);
  }
}

export default {
  fetch: (request, { OBJECTS }) => (request.method === "POST" ? OBJECTS.get(OBJECTS.newUniqueId()).fetch(request) : new Response()),
};
