// An identity provider that issues at+jwt access tokens, bound to a key if the client sends a DPoP proof.
// Arguments: its node_modules folder, and a local port.

const [packages, port] = process.argv.slice(2);
const { default: Provider } = await import(`${packages}/oidc-provider/lib/index.js`);

const scopes = ["secrets.read", "secrets.rotate", "secrets.read_metadata"];
const api = { scope: scopes.join(" "), audience: "crud.secrets", accessTokenFormat: "jwt", accessTokenTTL: 300 };
const client = { client_id: "billing", client_secret: "billing-secret", grant_types: ["client_credentials"] };
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [{ ...client, redirect_uris: [], response_types: [] }],
  scopes,
  features: {
    clientCredentials: { enabled: true },
    dPoP: { enabled: true },
    devInteractions: { enabled: false },
    resourceIndicators: { enabled: true, defaultResource: () => "https://secrets.example", getResourceServerInfo: () => api },
  },
});
provider.listen(port, "127.0.0.1");
