// Runs each example in the package's README unmodified, and checks its output against its `prints` comments.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { promisify } from "node:util";
import { Client } from "baokit";
import { devServer } from "./servers.mjs";

const page = readFileSync("node_modules/baokit/README.md", "utf8");
const programs = [...page.matchAll(/^```js\n(.*?)^```/gms)].map(([, program]) => program);

for (const [number, program] of programs.entries()) {
  test(`README example ${number + 1} prints its documented output`, async (t) => {
    const { url, stop } = await devServer();
    t.after(stop);
    const env = { PATH: process.env.PATH, OPENBAO_URL: url, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret" };
    await Client.fromEnv(env).write("openbao+kv2://secret/app/api", { token: "first-value" });
    const file = `readme-${number + 1}.mjs`;
    writeFileSync(file, program);
    const { stdout } = await promisify(execFile)(process.execPath, [file], { env, timeout: 60_000 });
    const promised = [...program.matchAll(/\/\/ prints (.+)$/gm)].map(([, text]) => text);
    assert.deepEqual(stdout.trimEnd().split("\n"), promised);
  });
}

test("the README has seven JavaScript examples", () => assert.equal(programs.length, 7));
