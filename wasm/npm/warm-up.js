// Runs logins and reads against fixed responses while a Worker starts.
//
// V8 compiles each function of the module on its first call. That takes several times the CPU time that Cloudflare's free plan
// allows a request, whereas the start has a limit of its own.

import { Client } from "./client.js";
import { exchange } from "./exchange.js";
import { withoutPlatform } from "./host.js";

// The responses have every kind of field that OpenBao sends, because each is parsed by other functions.
const ENVELOPE = { request_id: "warm-up", lease_id: "", renewable: false, lease_duration: 0, data: null, wrap_info: null, warnings: null, auth: null };
const AUTH = {
  client_token: "s.warm-up", accessor: "warm-up", policies: ["default"], token_policies: ["default"], metadata: { role_name: "warm-up" },
  lease_duration: 3600, renewable: true, entity_id: "warm-up", token_type: "service", orphan: true, mfa_requirement: null, num_uses: 0,
};
const METADATA = { created_time: "2026-01-01T00:00:00.123456789Z", custom_metadata: null, deletion_time: "", destroyed: false, version: 1 };
const SECRET = { data: { key: "warm-up\n", other: "" }, metadata: METADATA };
const HEADERS = "content-type:application/json\ndate:Thu, 01 Jan 2026 00:00:00 GMT\n";
/** A cluster with Raft storage also sends its index. */
const INDEX = `x-vault-index:${btoa('{"cluster":"warm-up","value":"1"}')}\n`;

/**
 * V8 optimises a function once it is hot. With one round, that happens to the allocator during the first request. With eight, it
 * happens to much larger functions.
 */
const ROUNDS = 2;
const ADDRESS = "https://warm-up.invalid:8200";
const APP_ROLE = { OPENBAO_ROLE_ID: "warm-up", OPENBAO_SECRET_ID: "warm-up" };

/** @param {string} method @param {string} headers */
function respond(method, headers) {
  const content = method === "POST" ? { auth: AUTH } : { data: SECRET };
  const body = new TextEncoder().encode(JSON.stringify({ ...ENVELOPE, ...content }));
  return { status: 200, headers, chunks: [body], length: body.length };
}

/** Reads with a new client. @param {Record<string, string>} login @param {object} options @param {string} fragment @param {string} headers */
function read(login, options, fragment, headers) {
  const env = { OPENBAO_URL: ADDRESS, TENANT_ALLOWED_MOUNTS: "secret", ...login };
  return withoutPlatform((/** @type {{ method: string }} */ { method }) => respond(method, headers), async () => {
    const client = Client.fromEnv(env, options);
    try {
      (await client.read(`openbao+kv2://secret/warm/up${fragment}`)).expose();
    } finally {
      client.close();
    }
  });
}

/** Runs the code around `fetch`, which `withoutPlatform` skips. The global scope allows no body stream and no real signal. */
async function exchangeWithoutBody() {
  const fetch = async () => new Response(null, { headers: { "content-length": "0" } });
  const request = { method: "GET", url: new URL(ADDRESS), headers: [], limit: 0 };
  await exchange(/** @type {any} */ (fetch), request, /** @type {AbortSignal} */ ({ aborted: false }));
}

/** Resolves to `true` if the reads succeeded. A failure only leaves the work to the first request. */
export function warmUp() {
  const calls = [exchangeWithoutBody(), read({ OPENBAO_TOKEN: "warm-up" }, { cacheTtl: 60 }, "", HEADERS)];
  for (let round = 0; round < ROUNDS; round += 1) calls.push(read(APP_ROLE, {}, "#key", HEADERS + INDEX));
  return Promise.all(calls).then(() => true, () => false);
}
