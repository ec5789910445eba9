// Uses all three WebAssembly modules from CommonJS.

const { Client } = require("baokit");
const { SecretsApi } = require("baokit/service");
const { DevServer } = require("baokit/testing");

const URI = "openbao+kv2://secret/app/api";

async function main() {
  const { env, fetch } = new DevServer();
  await Client.fromEnv(env, { fetch }).write(URI, { result: "ok" });
  const api = new SecretsApi({ fetch, audit() {} });
  const value = await api.read(`${URI}#result`, new Request("http://127.0.0.1/"), { ...env, SECRETS_API_REQUIRE_AUTH: "false" });
  console.log(value.exposeString());
}

main();
