// Reads in server components that share a login, without telling Next that the page is dynamic.

import { Client } from "baokit";
import settings from "../../settings.mjs";

const { url, roleId, secretId } = settings;
const client = new Client({ url, roleId, secretId, allowedMounts: ["secret"], timeout: 10 });

async function Value() {
  return <p>{(await client.read("openbao+kv2://secret/smoke/page#token")).exposeString()}</p>;
}

export default function Page() {
  return <main><Value /><Value /></main>;
}
