// A Worker that uses baokit; workerd.test.mjs drives it over HTTP.

import { Client } from "baokit";
import { DevServer } from "baokit/testing";
import { appRole, smoke } from "./smoke.mjs";

// One client for all requests, made before any: what a Worker does at its top must do no I/O.
let shared, narrow, hasty;

const ROUTES = {
  /** The smoke test, on the server that is named. */
  async smoke({ url, name }) {
    const credential = await appRole({ Client, url });
    return smoke({ Client, url, credential, name });
  },
  /** The same without a server. */
  async model() {
    const { fetch } = new DevServer();
    const credential = await appRole({ Client, url: "http://dev", fetch });
    return smoke({ Client, url: "http://dev", fetch, credential, name: "model" });
  },
  /** A read through the one client that all requests share. */
  async shared({ OPENBAO_URL, OPENBAO_ROLE_ID, OPENBAO_SECRET_ID, uri }) {
    shared ??= Client.fromEnv({ OPENBAO_URL, OPENBAO_ROLE_ID, OPENBAO_SECRET_ID, TENANT_ALLOWED_MOUNTS: "secret" });
    return (await shared.read(uri)).exposeString();
  },
  /** A read through another shared client, which lets one operation run at a time. */
  async narrow({ url }) {
    narrow ??= new Client({ url, token: "root", allowedMounts: ["secret"], maxConcurrent: 1, timeout: 1 });
    return narrow.read("openbao+kv2://secret/a").catch(({ code, subject }) => `${code} ${subject}`);
  },
  /** A read through one more shared client, which logs in first. */
  async hasty({ url }) {
    hasty ??= new Client({ url, roleId: "role", secretId: "secret", allowedMounts: ["secret"], timeout: 3 });
    return (await hasty.read("openbao+kv2://secret/a#token")).exposeString();
  },
  /** The same, without an end: the request is over before it. */
  async leave({ url }) {
    ROUTES.hasty({ url }).catch(() => {});
    await new Promise((resolve) => setTimeout(resolve, 200));
    return "gone";
  },
  /** The versions of a secret as a watch tells them, and the token from a function. */
  async watch({ url }) {
    const client = new Client({ url, token: async () => "root", allowedMounts: ["secret"] });
    const uri = "openbao+kv2://secret/watched";
    await client.write(uri, {});
    const versions = [];
    for await (const { version } of client.watch(uri, { every: 1 })) {
      if (versions.push(version) === 2) break;
      await client.write(uri, {});
    }
    return versions.join();
  },
  /** Reads `count` secrets in one call, and returns how many have the right value. */
  async many({ count }) {
    const fetch = async (url) => Response.json({ data: { data: { name: url.split("/").pop() }, metadata: { version: 1, created_time: "" } } });
    const client = new Client({ url: "http://127.0.0.1:8200", token: "root", allowedMounts: ["secret"], fetch, timeout: 120 });
    const results = await client.readMany(Array.from({ length: Number(count) }, (_, index) => `openbao+kv2://secret/${index}#name`));
    return `${results.filter(({ value }, index) => value?.exposeString() === `${index}`).length}`;
  },
  /** The errors of the logins that need Node. */
  async refused({ url }) {
    const logins = [{ identity: "gcp", identityAudience: "bao", identityUrl: url, authRole: "app" }, { roleId: "role", secretIdFile: "/secret" }];
    const errors = logins.map((login) => new Client({ url, ...login }).lookupSelf().catch(({ message }) => message));
    return (await Promise.all(errors)).join("\n");
  },
  /** A read that nobody answers, given up once `asked` answers. */
  async abort({ url, asked }) {
    const controller = new AbortController();
    const client = new Client({ url, token: "root", allowedMounts: ["secret"] });
    const reading = client.read("openbao+kv2://secret/a", { signal: controller.signal });
    reading.catch(() => {});
    await (await fetch(asked)).text();
    controller.abort(new DOMException("enough", "TimeoutError"));
    return reading;
  },
};

export default {
  async fetch(request) {
    const { pathname, searchParams } = new URL(request.url);
    try {
      return new Response(await ROUTES[pathname.slice(1)](Object.fromEntries(searchParams)));
    } catch (error) {
      return new Response(`${error.name} ${error.code ?? ""}: ${error.stack}`, { status: 500 });
    }
  },
};
