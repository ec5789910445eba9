// A page that changes a secret through a node that drops the first response to each write. The browser then resends it.

import { Client } from "baokit";
import { equal } from "./scenario.mjs";
import servers, { report } from "./settings.mjs";

async function change({ lossy }) {
  const client = new Client({ url: lossy, token: "root", allowedMounts: ["secret"] });
  const path = `smoke/${crypto.randomUUID()}`;
  const uri = `openbao+kv2://secret/${path}`;
  equal((await client.write(uri, { token: "first" })).newVersion, 1);
  equal((await client.write(`${uri}#user`, "app")).newVersion, 2);
  equal((await client.rotate(`${uri}#token`, "second")).newVersion, 3);
  equal((await client.patch(uri, { user: "other" })).newVersion, 4);
  const { newVersion, isRecorded } = await client.rotateWith(`${uri}#token`);
  equal([newVersion, isRecorded], [5, true]);
  equal((await client.versions(uri)).currentVersion, 5);

  // This conflict also proves that the browser resends: after a retry of its own, the client would report success.
  equal(await client.kv2("secret").write(path, { token: "third" }, { cas: 5 }).catch(({ code }) => code), "CAS_CONFLICT");
}

change(servers)
  .then(() => "ok", (error) => `${error}\n${error.stack}`)
  .then((text) => fetch(report, { method: "POST", mode: "no-cors", body: text }));
