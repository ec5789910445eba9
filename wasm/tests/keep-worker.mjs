// A Worker that keeps a database credential; keep.test.mjs calls it.

import { Client } from "baokit";

let client;

const describe = ({ generation, value }) => `${generation} ${value.expose().username}`;

async function respond(route, url) {
  const options = { url, token: "root", allowedMounts: ["openbao+database:database"] };
  if (route === "/alive") return `${new Client({ ...options, keepTokenAlive: true })}`;
  client ??= new Client(options);
  const kept = await client.keep("openbao+database://database/app");
  if (route === "/pem") await kept.writePem("unwritten.pem");
  return describe(route === "/refresh" ? await kept.refresh() : kept.current());
}

export default {
  async fetch(request) {
    const { pathname, searchParams } = new URL(request.url);
    return new Response(await respond(pathname, searchParams.get("url")).catch(({ message }) => message));
  },
};
