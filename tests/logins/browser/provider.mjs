// An identity provider whose pages submit themselves, so that a headless browser logs in as `ann`.
// Arguments: its node_modules folder, and a local port.

import { createServer } from "node:http";

const [packages, port] = process.argv.slice(2);
const { default: Provider } = await import(`${packages}/oidc-provider/lib/index.js`);

const submitted = (form) => `<!doctype html>${form}<script>document.forms[0].submit()</script>`;
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [
    {
      client_id: "openbao",
      client_secret: "client-secret",
      token_endpoint_auth_method: "client_secret_post",
      // A native client may redirect to any port of localhost.
      application_type: "native",
      redirect_uris: ["http://localhost:8250/oidc/callback"],
      grant_types: ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"],
    },
  ],
  findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
  // The default pages load a font from the internet.
  renderError(context, error) {
    console.error(error);
    context.body = "failed";
  },
  features: {
    devInteractions: { enabled: false },
    deviceFlow: {
      enabled: true,
      userCodeInputSource: (context) => Object.assign(context, { body: "no code" }),
      userCodeConfirmSource: (context, form) => Object.assign(context, { body: submitted(form) }),
      successSource: (context) => Object.assign(context, { body: "approved" }),
    },
  },
});

async function interact(request, response) {
  if (request.method === "GET") {
    return response.setHeader("content-type", "text/html").end(submitted('<form method="post"></form>'));
  }
  const grant = new provider.Grant({ accountId: "ann", clientId: "openbao" });
  grant.addOIDCScope("openid");
  const result = { login: { accountId: "ann" }, consent: { grantId: await grant.save() } };
  return provider.interactionFinished(request, response, result);
}

const serve = provider.callback();
createServer((request, response) => (request.url.startsWith("/interaction/") ? interact : serve)(request, response)).listen(
  port,
  "127.0.0.1",
);
