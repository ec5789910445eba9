// An identity provider that issues at+jwt access tokens, bound to a key if the client sends a DPoP proof.
// Arguments: its node_modules folder, and a local port.

const [packages, port] = process.argv.slice(2);
const { default: Provider } = await import(`${packages}/oidc-provider/lib/index.js`);

const scopes = ["secrets.read", "secrets.rotate", "secrets.read_metadata"];
const api = { scope: scopes.join(" "), audience: "crud.secrets", accessTokenFormat: "jwt", accessTokenTTL: 300 };
const client = { grant_types: ["client_credentials"], redirect_uris: [], response_types: [] };
const tenantByClient = { billing: "acme", "globex-billing": "globex" };
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: Object.keys(tenantByClient).map((id) => ({ ...client, client_id: id, client_secret: `${id}-secret` })),
  extraTokenClaims: (_context, token) => ({ tenant_id: tenantByClient[token.clientId] }),
  scopes,
  features: {
    clientCredentials: { enabled: true },
    dPoP: { enabled: true },
    devInteractions: { enabled: false },
    resourceIndicators: { enabled: true, defaultResource: () => "https://secrets.example", getResourceServerInfo: () => api },
  },
});
provider.listen(port, "127.0.0.1");
