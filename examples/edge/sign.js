// A Worker that signs request bodies (HMAC-SHA256) with a key from OpenBao. It generates the key on first use, so no
// person ever sees it.

import { Client } from "baokit";

const KEY = "openbao+kv2://secret/edge/sign#key";
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
/** One client for all requests, so that they share a login. */
let client;

export default {
  async fetch(request, env) {
    client ??= Client.fromEnv(env);
    const key = await crypto.subtle.importKey("raw", await keyBytes(), { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
    const signature = new Uint8Array(await crypto.subtle.sign("HMAC", key, await request.arrayBuffer()));
    return new Response(`${hex(signature)}\n`);
  },
};

async function keyBytes() {
  try {
    return new TextEncoder().encode((await client.read(KEY)).exposeString());
  } catch (error) {
    if (error.code !== "SECRET_NOT_FOUND") throw error;
    const key = hex(crypto.getRandomValues(new Uint8Array(32)));
    // If several first requests race, `cas: 0` lets only one write its key. All of them then read that key.
    await client.kv2("secret").write("edge/sign", { key }, { cas: 0 }).catch((error) => {
      if (error.code !== "CAS_CONFLICT") throw error;
    });
    return keyBytes();
  }
}
