import { Client } from "baokit";
import settings from "../../settings.mjs";

export const dynamic = "force-dynamic";

export async function GET() {
  const { url, roleId, secretId } = settings;
  const client = new Client({ url, roleId, secretId, allowedMounts: ["secret"] });
  return new Response((await client.read("openbao+kv2://secret/smoke/shared#token")).exposeString());
}
