// Logs in with an identity token from the mock at the given URL. Prints the JWT that would go to OpenBao, or the error.

import { Client } from "baokit";

let jwt;
const fetch = async (_, { body }) => {
  jwt ??= JSON.parse(new TextDecoder().decode(body)).jwt;
  return Response.json({ errors: ["denied"] }, { status: 400 });
};
const identityUrl = globalThis.Deno?.args[0] ?? process.argv[2];
const client = new Client({ url: "http://127.0.0.1:1", fetch, identity: "gcp", identityAudience: "bao", identityUrl, authRole: "app" });
const error = await client.lookupSelf().catch((thrown) => thrown);
console.log(jwt ?? error.message);
