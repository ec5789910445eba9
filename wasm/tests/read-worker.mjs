// A Worker that reads one secret with the settings in its variables: `/baokit` with the client, and `/fetch` without it.

import { Client } from "baokit";

let client;
let token;

const READERS = {
  async "/baokit"(env) {
    client ??= Client.fromEnv(env);
    return (await client.read("openbao+kv2://secret/smoke/app#token")).exposeString();
  },
  async "/fetch"(env) {
    const send = async (path, init) => (await fetch(`${env.OPENBAO_URL}/v1/${path}`, init)).json();
    const body = JSON.stringify({ role_id: env.OPENBAO_ROLE_ID, secret_id: env.OPENBAO_SECRET_ID });
    token ??= (await send("auth/approle/login", { method: "POST", body })).auth.client_token;
    return (await send("secret/data/smoke/app", { headers: { "X-Vault-Token": token } })).data.data.token;
  },
};

export default {
  async fetch(request, env) {
    const read = READERS[new URL(request.url).pathname];
    return new Response(read ? await read(env).catch(String) : "ready");
  },
};
