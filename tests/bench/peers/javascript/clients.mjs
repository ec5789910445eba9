// The operations of each JavaScript client, by name. A read returns the token, a write the version, and a list the names.

import { Agent } from "node:https";
import { Client } from "baokit";
import vault from "node-vault";

const { VAULT_ADDR, VAULT_TOKEN } = process.env;

function withBaokit(options) {
  const client = Client.fromEnv(process.env, options);
  const caching = Client.fromEnv(process.env, { ...options, cacheTtl: 3600 });
  const queuing = Client.fromEnv(process.env, { ...options, maxConcurrent: 50 });
  const kv2 = client.kv2("secret");
  const uri = (path) => `openbao+kv2://secret/${path}#token`;
  return {
    read: async (path) => (await client.read(uri(path))).expose(),
    cached: async (path) => (await caching.read(uri(path))).expose(),
    queued: async (path) => (await queuing.read(uri(path))).expose(),
    many: async (paths) => (await client.readMany(paths.map(uri))).map((result) => result.value.expose()),
    write: async (path) => (await kv2.write(path, { user: "app", token: path })).version,
    list: async (path) => (await client.list(`openbao+kv2://secret/${path}/`)).names,
  };
}

function withFetch() {
  async function send(method, path, body) {
    const response = await fetch(`${VAULT_ADDR}/v1/secret/${path}`, { method, body, headers: { "x-vault-token": VAULT_TOKEN } });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return JSON.parse(await response.text()).data;
  }
  return {
    read: async (path) => (await send("GET", `data/${path}`)).data.token,
    write: async (path) => (await send("POST", `data/${path}`, JSON.stringify({ data: { user: "app", token: path } }))).version,
    list: async (path) => (await send("LIST", `metadata/${path}`)).keys,
  };
}

function withNodeVault() {
  // The default agent closes idle connections after 5 seconds.
  const client = vault({ requestOptions: { httpsAgent: new Agent({ keepAlive: true }) } });
  return {
    read: async (path) => (await client.read(`secret/data/${path}`)).data.data.token,
    write: async (path) => (await client.write(`secret/data/${path}`, { data: { user: "app", token: path } })).data.version,
    list: async (path) => (await client.list(`secret/metadata/${path}`)).data.keys,
  };
}

export const CLIENTS = {
  baokit: () => withBaokit({}),
  "baokit on node:http": () => withBaokit({ transport: "node" }),
  fetch: withFetch,
  "node-vault": withNodeVault,
};
