// Checks that a shared client keeps a token for each request of a Next edge route, and that `close` reaches all of them.

import { Client } from "baokit";

const URI = "openbao+kv2://secret/app/api";
/** How often the token function has run, by visitor. */
const runs = new Map();
let shared;

/** A Secrets API whose secret is the caller's token. It is slow, so that concurrent requests overlap. */
async function mockApi(_, { headers }) {
  await new Promise((resolve) => setTimeout(resolve, 50));
  return Response.json({ value: new Headers(headers).get("authorization").replace("Bearer ", ""), version: 1 });
}

/**
 * Handles one request. Returns the results of two reads, and how often the token function ran for them.
 * @param currentVisitor Reads the visitor's name from the async context. The visitor `closer` closes the client first.
 */
export async function visit(currentVisitor) {
  const token = async () => {
    const visitor = await currentVisitor();
    runs.set(visitor, (runs.get(visitor) ?? 0) + 1);
    return visitor;
  };
  shared ??= Client.viaSecretsApi("https://api.example", token, { fetch: mockApi });
  const visitor = await currentVisitor();
  if (visitor === "closer") shared.close();
  const read = () => shared.read(`${URI}#token`).then((secret) => secret.exposeString(), (error) => error.code);
  return [await read(), await read(), runs.get(visitor) ?? 0].join();
}
