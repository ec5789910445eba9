// Runs each example in the package's README and in docs/javascript.md unmodified, and checks its output against its
// `prints` comments.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { Client } from "baokit";
import { devServer } from "./servers.mjs";

/** The number of examples in each page. project.mjs copies the second page from the manual. */
const PAGES = { "node_modules/baokit/README.md": 3, "javascript.md": 9 };

for (const [path, count] of Object.entries(PAGES)) {
  const page = basename(path, ".md");
  const programs = [...readFileSync(path, "utf8").matchAll(/^```js\n(.*?)^```/gms)].map(([, program]) => program);

  for (const [number, program] of programs.entries()) {
    test(`${page} example ${number + 1} prints its documented output`, async (t) => {
      const { url, stop } = await devServer();
      t.after(stop);
      const env = { PATH: process.env.PATH, OPENBAO_URL: url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret" };
      await Client.fromEnv(env).write("openbao+kv2://secret/app/api", { token: "first-value" });
      const file = `${page}-${number + 1}.mjs`;
      writeFileSync(file, program);
      const { stdout } = await promisify(execFile)(process.execPath, [file], { env, timeout: 60_000 });
      const promised = [...program.matchAll(/\/\/ prints (.+)$/gm)].map(([, text]) => text);
      assert.deepEqual(stdout.match(/^.+$/gm) ?? [], promised);
    });
  }

  test(`${page} has ${count} JavaScript examples`, () => assert.equal(programs.length, count));
}
