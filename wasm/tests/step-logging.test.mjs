// Tests that a rotation's steps can log their arguments with pino. It is pinned to a version that uses fast-redact, which
// reads and assigns the keys of the logged object itself. Later versions work on a copy.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { Client } from "baokit";
import { DevServer } from "baokit/testing";

const pino = createRequire(`${process.env.BAOKIT_TOOLS}/`)("pino");

const SECRET = "openbao+kv2://secret/db";
const REDACTIONS = [
  { paths: ["old.password", "next.password"] },
  { paths: ["*.password"] },
  { paths: ["*.*.password"] },
  { paths: ["*.password"], remove: true },
];

/** Returns a client, and a database whose steps log their arguments. */
async function start(redact) {
  const server = new DevServer();
  const client = Client.fromEnv(server.env, { fetch: server.fetch });
  await client.write(SECRET, { password: "first-password" });
  const lines = [];
  const logger = pino({ redact }, { write: (line) => lines.push(line) });
  const log = (values) => logger.info({ ...values, nested: values }, "step");
  const database = {
    password: "first-password",
    apply(old, next) {
      log({ old, next });
      this.password = next.expose().password;
    },
    test(next) {
      log({ next });
      return next.expose().password === this.password;
    },
    undo(old, next) {
      log({ old, next });
      this.password = old.expose().password;
    },
  };
  const rotate = () => client.rotateApplied(`${SECRET}#password`, client.rotation(), database);
  const stored = async () => (await client.read(`${SECRET}#password`)).exposeString();
  return { database, lines, log, rotate, stored };
}

for (const redact of REDACTIONS) {
  const label = JSON.stringify(redact);

  test(`steps that log with ${label} rotate, and log no password`, async () => {
    const { database, lines, rotate, stored } = await start(redact);
    assert.equal((await rotate()).newVersion, 2);
    assert.equal(database.password, await stored());
    assert.equal(lines.length, 2);
    assert.doesNotMatch(lines.join(), new RegExp(`first-password|${database.password}`));
  });

  test(`an undo that logs with ${label} restores the password`, async () => {
    const { database, rotate, stored } = await start(redact);
    database.apply = (_old, next) => (database.password = next.expose().password);
    database.test = () => false;
    await assert.rejects(rotate(), { code: "ROTATION_FAILED" });
    assert.deepEqual([database.password, await stored()], ["first-password", "first-password"]);
  });

  test(`a key that was logged with ${label} still can't be formatted`, async () => {
    const { database, log, rotate } = await start(redact);
    database.apply = (_old, next) => {
      log({ next });
      database.password = `${next.password}`;
    };
    const error = await rotate().catch((error) => error);
    assert.match(error.cause.message, /expose\(\)/);
    assert.equal(database.password, "first-password");
  });
}
