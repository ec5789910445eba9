// Runs a login and a read against fixed responses while a Worker starts.
//
// V8 compiles each function of the module on its first call. That takes several times the CPU time that Cloudflare's free plan
// allows a request, whereas the start has a limit of its own.

import { Client } from "./client.js";
import { withoutPlatform } from "./host.js";

const LOGIN = { auth: { client_token: "warm-up", lease_duration: 3600, renewable: true } };
const SECRET = { data: { data: { key: "" }, metadata: { version: 1, created_time: "2026-01-01T00:00:00Z" } } };

/** @param {{ method: string }} request */
function respond({ method }) {
  const body = new TextEncoder().encode(JSON.stringify(method === "POST" ? LOGIN : SECRET));
  return { status: 200, headers: "content-type:application/json\n", chunks: [body], length: body.length };
}

/** Resolves to `true` if the read succeeded. A failure only leaves the work to the first request. */
export function warmUp() {
  return withoutPlatform(respond, () => {
    const client = new Client({ url: "https://warm-up.invalid", roleId: "warm-up", secretId: "warm-up", allowedMounts: ["secret"] });
    const read = client.read("openbao+kv2://secret/warm-up#key");
    client.close();
    return read.then(() => true, () => false);
  });
}
