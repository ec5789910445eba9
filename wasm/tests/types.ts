// The types of the package as a program uses them; tsc --strict must have nothing to say.

import { BaokitError, Client, Kv2, Secret, SecretPointer, SecretPrefix, SecretRef, SecretUri, resolveReferences, type Change, type Code, type Copied, type Metadata, type Settings } from "baokit";
import { SecretsApi } from "baokit/service";
import { Client as Operator, type Role } from "baokit/sys";
import { DevServer } from "baokit/testing";

export async function example(env: { OPENBAO_URL: string; OPENBAO_TOKEN: string }): Promise<string> {
  const client: Client = Client.fromEnv(env, { timeout: 10, allowedMounts: ["secret"] });
  const uri: SecretUri = SecretUri.parse("openbao+kv2://secret/app/api#token");
  const secret: Secret = await client.read(uri, { signal: AbortSignal.timeout(1000) });
  const whole = (await client.read("openbao+kv2://secret/app/api")).expose<{ token: string }>();
  const done: Change = await client.rotate(uri, "new");
  const written = await client.kv2("secret").write("app/api", { token: whole.token }, { cas: done.newVersion });
  const { versions, customMetadata } = await client.versions("openbao+kv2://secret/app/api");
  const settings: Settings = client.settings;
  client.close();
  const numbers: number[] = versions.map(({ version }) => version);
  return `${secret.exposeString()} ${written.version} ${numbers} ${customMetadata["owner"]} ${settings.timeout}`;
}

/** What wasm-bindgen has made the types of. */
export async function generated(client: Client, signal: AbortSignal): Promise<string[]> {
  const metadata: Metadata = await client.metadata("openbao+kv2://secret/app/api", { signal });
  await client.undelete("openbao+kv2://secret/app/api", [1, 2n]);
  const copied: Copied = await client.copy("openbao+kv2://secret/a", "openbao+kv2://secret/b", { overwrite: true });
  await client.request("GET", "sys/health");
  const rotated = await client.rotateWith("openbao+kv2://secret/a#b", client.rotation({ length: 40 }), { signal });
  const kv2: Kv2 = client.kv2(rotated.operationId);
  await client.read("openbao+kv2://secret/a", { strong: true });
  await Promise.all([kv2.read("a", { strong: true }), kv2.subkeys("a", { strong: true })]);
  // @ts-expect-error: the module's memory is no matter of users.
  client.free();
  // @ts-expect-error: there is no such option.
  await kv2.read("a", { cas: 1 });
  for await (const name of client.list("openbao+kv2://secret/app/", { timeout: 2 })) name.endsWith("/");
  for await (const { version, isDeleted } of client.watch("openbao+kv2://secret/app", { every: 60, signal })) {
    if (isDeleted) return [`${version}`];
  }
  return [...(await kv2.list("app/")).names, `${copied.newVersion} ${metadata.maxVersions} ${metadata.currentVersion}`];
}

export function judge(error: unknown): Code | undefined {
  if (!(error instanceof BaokitError)) return undefined;
  const known: Code = "SECRET_NOT_FOUND";
  return error.code === known && !error.retryable ? error.code : undefined;
}

export const client = new Client({ url: "http://127.0.0.1:8200", token: async () => "root", fetch: new DevServer().fetch });

export const prefix: SecretPrefix = client.admitPrefix(`${SecretPrefix.parse("openbao+kv2://secret/*", { wildcard: true }).mount}`);
const reference: SecretRef = SecretRef.parse("file:a");
export const version = reference instanceof SecretPointer ? undefined : reference.version;

// @ts-expect-error: there is no such option.
new Client({ tokn: "root" });
new Client({ transport: "node" });
new SecretsApi({ transport: "node" });
Client.viaSecretsApi("https://api.example", () => "token", { transport: "node" });
Client.viaSecretsApi("https://api.example", "token");
// @ts-expect-error: there is no such transport.
new Client({ transport: "http" });
// @ts-expect-error: a URI is a text.
void client.read(7);
// @ts-expect-error: secrets are made by reading them.
new Secret();

export const api = new SecretsApi({ audit: ({ event, subject }) => void `${event} ${subject}`, token: () => "root" });
export const handler: { fetch(request: Request, env: object): Promise<Response> } = api;
export const read = async (request: Request) => (await api.read("openbao+kv2://secret/app", request, {})).exposeString();

const operator = new Operator({ username: "ada", password: "a", cacheTtl: 60 });
export const role: Promise<Role> = operator.sys().at("http://127.0.0.1:8200").appRole("approle").role("app", { timeout: 1 });
// @ts-expect-error: there is no such field.
void operator.sys().appRole("approle").putRole("app", { policies: [] });

const provider = async (_properties?: object) => ({ accessKeyId: "id", secretAccessKey: "key", expiration: new Date() });
export const logins = [
  new Client({ login: async () => ({ path: "auth/gcp/login", body: { role: "app" } }) }),
  new Client({ jwt: () => "a.b.c", authRole: "app" }),
  new Client({ authMethod: "aws", awsCredentials: provider }),
  new SecretsApi({ jwt: async () => "a.b.c" }),
  // @ts-expect-error: a login has a path.
  new Client({ login: () => ({ body: {} }) }),
];

export const resolved: Promise<{ token: string }> = resolveReferences({ token: "" }, { client: operator, literal: ["name"] });
// @ts-expect-error: `literal` is a list.
void resolveReferences({}, { literal: "name" });
