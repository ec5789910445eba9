// Types commands into examples/swift-cli as a person would.

import assert from "node:assert/strict";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import * as backend from "./backend.mjs";

const NAMES = ["database", "payments", "smtp", "staging/", "wifi office"];
const { faults, seen, stored, until } = backend;
const app = backend.startApp();
// Standard output is buffered until the tool exits, so `quit` checks it.
const output = text(app.stdout);
const expected = [];
let messages = "";
app.stderr.on("data", (chunk) => {
  messages += chunk;
});

await backend.runSteps([slowSignIn, readAndRotate, oddNames, outages, expiredSession, quit], () => messages);

async function slowSignIn() {
  await until("a poll before the user confirms", () => seen.pendingPolls > 0);
  await backend.confirm(messages, "alice");
  await until("the prompt", () => messages.endsWith("> "));
}

async function readAndRotate() {
  await prints("list", NAMES.join("\n"));
  await prints("read payments", "api_key: ********\nwebhook_secret: ********");
  await prints("reveal database password", "correct-horse");
  // A mistyped key must fail, and not create version 2.
  assert.match(await type("rotate database pasword"), /FRAGMENT_NOT_FOUND/);
  await prints("rotate database password", "Rotated password: database is at version 2.");
  const { password } = (await stored("database")).data;
  assert.match(password, /^[\w+/]{32}$/);
  await prints("reveal database password", password);
  await prints("reveal database username", "billing");
}

async function oddNames() {
  for (const name of backend.ODD_NAMES) {
    await stored(name, { "API key": `key of ${name}` });
    await prints(`reveal "${name}" "API key"`, `key of ${name}`);
  }
  await prints("list", [...NAMES, ...backend.ODD_NAMES].sort().join("\n"));
}

async function outages() {
  await backend.expireAccessToken();
  faults.issuerIsDown = true;
  assert.match(await type("read smtp"), /Can't reach the server/);
  faults.issuerIsDown = false;
  // The client caches a token function's failure briefly, and a person is slower than that.
  await sleep(2000);
  backend.stopGateway();
  assert.match(await type("read smtp"), /Can't reach the server/);
  await backend.startGateway();
  await prints("read smtp", "password: ********");
}

async function expiredSession() {
  await backend.expireSession();
  assert.match(await type("list"), /Your session has expired/);
}

async function quit() {
  app.stdin.end();
  assert.deepEqual(await once(app, "exit"), [0, null]);
  assert.equal(await output, `${expected.join("\n")}\n`);
}

async function prints(command, result) {
  assert.equal(await type(command), "> ");
  expected.push(result);
}

/** Returns what the command wrote to standard error, up to the next prompt. */
async function type(command) {
  messages = "";
  app.stdin.write(`${command}\n`);
  await until("the prompt", () => messages.endsWith("> "));
  return messages;
}
