// Runs concurrent reads and writes with the client that the argument names. failover.py describes the protocol.

import { createInterface } from "node:readline";
import { Client } from "baokit";
import vault from "node-vault";

function withBaokit() {
  const client = Client.fromEnv();
  return {
    read: async (path) => (await client.read(`openbao+kv2://secret/${path}#token`)).expose(),
    write: async (path, token) => (await client.write(`openbao+kv2://secret/${path}`, { token })).newVersion,
  };
}

function withNodeVault() {
  const client = vault();
  return {
    read: async (path) => (await client.read(`secret/data/${path}`)).data.data.token,
    write: async (path, token) => (await client.write(`secret/data/${path}`, { data: { token } })).data.version,
  };
}

const { read, write } = process.argv[2] === "baokit" ? withBaokit() : withNodeVault();
for await (const line of createInterface({ input: process.stdin })) {
  const [id, path, token] = line.split("\t");
  (token === undefined ? read(path) : write(path, token)).then(
    (value) => console.log(`${id}\tok\t${value}`),
    (error) => console.log(`${id}\tfailed\t${String(error).replaceAll("\n", " ")}`),
  );
}
