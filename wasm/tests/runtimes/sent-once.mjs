// Checks that the runtime doesn't resend a change whose response is lost. The arguments are the URL of `lossyGateway`,
// and an access token for the Secrets API. Prints "ok", or each unexpected result.

import { Client } from "baokit";

const [url, accessToken] = process.argv.slice(2);
const options = { url, token: "root", allowedMounts: ["secret", "openbao+lease:database"] };
const client = new Client(options);
const path = `smoke/${crypto.randomUUID()}`;
const uri = `openbao+kv2://secret/${path}`;
const data = `/v1/secret/data/${path}`;
const failures = [];

const control = async (command) => (await fetch(`${url}/${command}`)).text();
const outcomeOf = (promise) => promise.then(() => "ok", ({ code }) => code);
const newestVersion = async () => (await client.versions(uri)).currentVersion;

function expect(name, found, wanted) {
  if (`${found}` !== `${wanted}`) failures.push(`${name}: found ${found}, wanted ${wanted}`);
}

/** Expects a call to store one version and succeed, although the response to its first `request` is lost. */
async function storesOnce(name, request, call) {
  const before = await newestVersion();
  await control(`lose?${request}`);
  const outcome = await outcomeOf(call());
  const wasLost = (await control("count")) !== "0";
  expect(name, [outcome, (await newestVersion()) - before, wasLost], ["ok", 1, true]);
}

/** Expects a call that is unsafe to retry to send `request` once, and to report that its response was lost. */
async function sendsOnce(name, request, call) {
  await control(`lose?${request}`);
  expect(name, [await outcomeOf(call()), await control("count")], ["INDETERMINATE", 1]);
}

await client.write(uri, { token: "first" });
await storesOnce("write", `POST ${data}`, () => client.write(uri, { token: "second" }));
await storesOnce("key write", `POST ${data}`, () => client.write(`${uri}#user`, "app"));
await storesOnce("rotate", `POST ${data}`, () => client.rotate(`${uri}#token`, "third"));
await storesOnce("patch", `PATCH ${data}`, () => client.patch(uri, { user: "other" }));
const cas = await newestVersion();
await storesOnce("write with cas", `POST ${data}`, () => client.kv2("secret").write(path, { token: "fourth" }, { cas }));
await storesOnce("write without cas", `POST ${data}`, () => client.kv2("secret").write(path, { token: "fifth" }));

await sendsOnce("raw PUT", `PUT ${data}`, () => client.request("PUT", `secret/data/${path}`, { data: { token: "seventh" } }));
await sendsOnce("empty POST", "POST /v1/auth/token/create", () => client.request("POST", "auth/token/create"));
await sendsOnce("lease", "GET /v1/database/creds/app", () => client.lease("openbao+lease://database/app"));
const { token } = await client.sys().wrap({ token: "wrapped" }, 60);
await sendsOnce("unwrap", "POST /v1/sys/wrapping/unwrap", () => client.sys().unwrap(token));

const remote = Client.viaSecretsApi(url, () => accessToken);
await sendsOnce("rotate through the Secrets API", "POST /api/", () => remote.rotate(`${uri}#token`, "eighth"));
await sendsOnce("DELETE", `DELETE ${data}`, () => client.request("DELETE", `secret/data/${path}`));

// Without a resend, a change must not use a connection that was closed while the event loop was blocked.
await control("close");
await new Promise((resolve) => setTimeout(resolve, 5));
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
expect("POST after an idle connection closed", await outcomeOf(client.request("POST", `secret/data/${path}`, { data: {} })), "ok");

// On Deno, an application's own `fetch` gets the request unchanged, and prevents the resend with its client.
const own = globalThis.Deno?.createHttpClient({ poolMaxIdlePerHost: 0 });
const ownFetch = (address, init) => {
  expect("the options of the application's fetch", [init.client, init.body instanceof Blob], [undefined, false]);
  return fetch(address, { ...init, client: own });
};
const custom = new Client({ ...options, fetch: ownFetch });
await storesOnce("write with the option fetch", `POST ${data}`, () => custom.write(uri, { token: "sixth" }));
await sendsOnce("lease with the option fetch", "GET /v1/database/creds/app", () => custom.lease("openbao+lease://database/app"));

console.log(failures.join("\n") || "ok");
