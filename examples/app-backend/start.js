// Starts what the example apps connect to: an identity provider, and a Secrets API that accepts its tokens.
// The arguments are the command that runs `secrets-api`. For development only: any user name and password are accepted.

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import Provider from "oidc-provider";

const issuer = new URL(process.env.OIDC_ISSUER ?? "http://127.0.0.1:8001");
const api = new URL(process.env.SECRETS_API_URL ?? "http://127.0.0.1:8000");
const SCOPES = ["secrets.read", "secrets.read_metadata", "secrets.rotate", "secrets.write"];
const SECRETS = {
  database: { host: "db.internal.example", username: "billing", password: "correct-horse" },
  payments: { api_key: "demo-api-key", webhook_secret: "demo-webhook-secret" },
  smtp: { password: "demo-smtp-password" },
  "wifi office": { "network name": "Office 5G", password: "demo-wifi-password" },
  "staging/database": { username: "billing", password: "demo-staging-password" },
};

for (const [name, data] of Object.entries(SECRETS)) {
  const response = await fetch(`${process.env.OPENBAO_URL}/v1/secret/data/apps/${name}`, {
    method: "POST",
    headers: { "X-Vault-Token": process.env.OPENBAO_TOKEN },
    body: JSON.stringify({ data }),
  });
  if (!response.ok) throw new Error(`could not create the secret ${name}: OpenBao responded with ${response.status}`);
}

export const provider = new Provider(issuer.origin, {
  // A public client: an app that users install can't keep a client secret.
  clients: [
    {
      client_id: "baokit-example",
      token_endpoint_auth_method: "none",
      grant_types: ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"],
      response_types: [],
      redirect_uris: [],
    },
  ],
  scopes: ["openid", "offline_access"],
  // Each refresh token works once. Sending it again ends the session.
  rotateRefreshToken: true,
  features: {
    revocation: { enabled: true },
    deviceFlow: { enabled: true },
    dPoP: { enabled: true },
    resourceIndicators: {
      enabled: true,
      defaultResource: () => api.href,
      useGrantedResource: () => true,
      getResourceServerInfo: () => ({
        scope: SCOPES.join(" "),
        audience: "crud.secrets",
        accessTokenFormat: "jwt",
        accessTokenTTL: 300,
      }),
    },
  },
});
await once(provider.listen(issuer.port, issuer.hostname), "listening");

const [command, ...args] = process.argv.slice(2);
const env = {
  ...process.env,
  BIND: api.host,
  SECRETS_PUBLIC_URL: api.origin,
  OIDC_ISSUER: issuer.origin,
  TENANT_SALT: process.env.TENANT_SALT ?? randomBytes(32).toString("hex"),
  SECRETS_API_REQUIRE_AUTH: "true",
  SECRETS_ENFORCE_SCOPES: "true",
  SECRETS_POLICY: fileURLToPath(new URL("policy.yaml", import.meta.url)),
};
const child = spawn(command, args, { env, stdio: "inherit" });
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => child.kill(signal));
child.on("exit", (status) => process.exit(status ?? 0));
