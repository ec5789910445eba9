// A mock token issuer and policy decision point for the Secrets API tests.

import { createHash, generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";

const KINDS = {
  RS256: ["rsa", { modulusLength: 2048 }],
  ES256: ["ec", { namedCurve: "P-256" }],
  ES384: ["ec", { namedCurve: "P-384" }],
  EdDSA: ["ed25519"],
};

export function makeKey(alg) {
  const { publicKey, privateKey } = generateKeyPairSync(...KINDS[alg]);
  return { alg, privateKey, jwk: publicKey.export({ format: "jwk" }) };
}

function signed(header, claims, { alg, privateKey }, forged) {
  const text = [{ alg, ...header }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  const signature = forged ?? sign(alg === "EdDSA" ? null : `sha${alg.slice(2)}`, text, { key: privateKey, dsaEncoding: "ieee-p1363" });
  return `${text}.${signature.toString("base64url")}`;
}

const now = () => Math.floor(Date.now() / 1000);
const hash = (text) => createHash("sha256").update(text).digest("base64url");

/** Returns the JWK thumbprint (RFC 7638) that binds a token to a key. */
export const thumbprint = ({ jwk: { crv, e, kty, n, x, y } }) => hash(JSON.stringify({ crv, e, kty, n, x, y }));

/** Creates a DPoP proof (RFC 9449). `forged` replaces its signature. */
export function proof(key, htm, htu, token, forged) {
  const claims = { htm, htu, ath: hash(token), iat: now(), jti: randomUUID() };
  return signed({ typ: "dpop+jwt", jwk: key.jwk }, claims, key, forged);
}

/** Starts a server that responds with `handle(path, body)` as JSON. */
async function serve(handle) {
  const server = createServer(async (request, response) => {
    const chunks = [];
    for await (const chunk of request) chunks.push(chunk);
    const result = handle(request.url, chunks.length > 0 ? JSON.parse(Buffer.concat(chunks)) : undefined);
    response.writeHead(result ? 200 : 404, { "content-type": "application/json" }).end(JSON.stringify(result ?? {}));
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const stop = () => {
    server.closeAllConnections();
    server.close();
  };
  return { url: `http://127.0.0.1:${server.address().port}`, stop };
}

/** Starts an issuer with a key for each algorithm. `token` signs a token whose `claims` override the defaults. */
export async function issuer() {
  const keys = Object.keys(KINDS).map(makeKey);
  const documents = { "/jwks": { keys: keys.map(({ alg, jwk }) => ({ ...jwk, alg, kid: alg, use: "sig" })) } };
  const { url, stop } = await serve((path) => documents[path]);
  documents["/.well-known/openid-configuration"] = { issuer: url, jwks_uri: `${url}/jwks` };
  const token = (claims = {}, algorithm = "ES256", typ = "at+jwt") => {
    const defaults = {
      iss: url, sub: "svc-billing", client_id: "billing", aud: "crud.secrets", iat: now(), exp: now() + 300,
      jti: randomUUID(), scope: "secrets.read secrets.rotate secrets.read_metadata",
    };
    return signed({ typ, kid: algorithm }, { ...defaults, ...claims }, keys.find(({ alg }) => alg === algorithm));
  };
  return { url, stop, token };
}

/** Starts an AuthZEN PDP that permits only svc-billing. */
export async function pdp() {
  const questions = [];
  const decide = (question) => {
    questions.push(question);
    return { decision: question.subject.id === "svc-billing" };
  };
  const { url, stop } = await serve((path, question) => (path === "/access/v1/evaluation" ? decide(question) : undefined));
  return { url, stop, questions };
}
