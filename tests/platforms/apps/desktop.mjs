// Uses the window of examples/desktop as a person would. Set SCREENSHOTS to a folder to save pictures of it:
// desktop.png is the one in docs/guide.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as backend from "./backend.mjs";

const { faults, seen, stored, until } = backend;
const app = backend.startApp();
app.stderr.pipe(process.stderr);
const lines = createInterface(app.stdout)[Symbol.asyncIterator]();

await backend.runSteps(
  [
    slowSignIn,
    showAndCopy,
    quickClicksDuringRefresh,
    oddNames,
    colleagueEdits,
    lostResponseSavesOnce,
    lostEditIsTakenBack,
    serviceOutage,
    issuerOutage,
    signOutDuringRefresh,
    secondPerson,
    expiredSession,
    signOutWhileOffline,
    closingSignsOut,
  ],
  () => send("look"),
);

async function slowSignIn() {
  await act("click", "Sign in");
  await until("a poll before the user confirms", () => seen.pendingPolls > 0);
  await screenshot("sign-in");
  await backend.confirm(await see("Waiting for"), "alice");
  await see("[staging, database, payments, smtp, wifi office]");
}

async function showAndCopy() {
  await open("database");
  await act("click", "Show", "username");
  await see("username|billing|Hide");
  await act("click", "Copy", "password");
  assert.doesNotMatch(await see("Copied password."), /correct-horse/);
  assert.equal(await send("clipboard"), "correct-horse");
  await screenshot("desktop");
  await act("click", "Hide");
  assert.doesNotMatch(await send("look"), /billing/);
}

async function quickClicksDuringRefresh() {
  const before = seen.refreshes;
  await holdRefresh("smtp");
  for (const name of ["database", "wifi office", "smtp", "payments"]) {
    await act("select", name);
    await sleep(250);
  }
  faults.holdRefresh = false;
  await see("webhook_secret");
  assert.equal(seen.refreshes, before + 1);
  assert.equal((await backend.validRefreshTokens()).length, 1);
}

async function oddNames() {
  const untouched = { port: 5432, certificate: "two\nlines", "https://a.example": "site", tags: ["a"] };
  for (const name of backend.ODD_NAMES) await stored(name, { "API key": `key of ${name}`, ...untouched });
  await act("click", "Reload");
  for (const name of backend.ODD_NAMES) {
    await open(name);
    await act("click", "Show", "API key");
    await see(`key of ${name}`);
    await edit("API key", "edited");
    await save(`Saved ${name}.`);
    assert.deepEqual((await stored(name)).data, { "API key": "edited", ...untouched });
  }
  await act("click", "Show", "https://a.example");
  await see("|site|");
  await screenshot("odd-names");
  await act("click", "Copy", "tags");
  await see("tags holds nested data");
}

async function colleagueEdits() {
  await open("database");
  await edit("username", "invoices");
  await stored("database", { username: "billing", password: "rotated" });
  await save("Someone changed this secret (host, password)");
  await screenshot("conflict");
  assert.equal((await stored("database")).metadata.version, 2);
  await save("Saved database.");
  assert.deepEqual((await stored("database")).data, { username: "invoices", password: "rotated" });
}

async function lostResponseSavesOnce() {
  await open("smtp");
  await edit("password", "saved once");
  faults.loseResponse = true;
  await save("may not have been saved");
  faults.loseResponse = false;
  await save("Saved smtp.");
  const { data, metadata } = await stored("smtp");
  assert.deepEqual([data.password, metadata.version], ["saved once", 2]);
}

async function lostEditIsTakenBack() {
  await edit("password", "unwanted");
  faults.loseResponse = true;
  await save("may not have been saved");
  faults.loseResponse = false;
  await act("type", "password", "saved once");
  await save("Someone changed this secret (password)");
  await save("Saved smtp.");
  assert.equal((await stored("smtp")).data.password, "saved once");
}

async function serviceOutage() {
  backend.stopGateway();
  await act("select", "payments");
  await see("Can't reach the server");
  await screenshot("offline");
  await backend.startGateway();
  await retryUntil("webhook_secret");
}

async function issuerOutage() {
  await backend.expireAccessToken();
  faults.issuerIsDown = true;
  await act("select", "wifi office");
  await see("Can't reach the server");
  faults.issuerIsDown = false;
  await retryUntil("network name");
}

async function signOutDuringRefresh() {
  await holdRefresh("database");
  await act("click", "Sign out");
  assert.doesNotMatch(await see("Signing out"), /database/);
  await sleep(500);
  faults.holdRefresh = false;
  await see("You are signed out.");
  // This provider revokes the whole grant even for a spent token, which others don't.
  assert.deepEqual(seen.revoked, seen.refreshTokens.slice(-1));
  assert.deepEqual(await backend.validRefreshTokens(), []);
  assert.equal(await send("clipboard"), "");
}

async function secondPerson() {
  await signIn("bob");
  await act("select", "database");
  await see("You don't have permission");
  await act("select", "staging");
  await act("click", "Open folder");
  await see("apps / staging");
  await open("database");
  await act("click", "Show", "password");
  await see("demo-staging-password");
  await edit("password", "denied");
  await save("You don't have permission");
  await act("click", "Cancel");
  await act("click", "Up");
  await see("payments");
}

async function expiredSession() {
  await backend.expireSession();
  await act("click", "Reload");
  await see("Your session has expired");
  await screenshot("expired");
  await signIn("alice");
  await open("payments");
}

async function signOutWhileOffline() {
  faults.issuerIsDown = true;
  await act("click", "Sign out");
  assert.doesNotMatch(await see("didn't confirm it"), /payments/);
}

async function closingSignsOut() {
  faults.issuerIsDown = false;
  await signIn("alice");
  app.stdin.write("close\n");
  assert.deepEqual(await once(app, "exit"), [0, null]);
  assert.equal(seen.revoked.at(-1), seen.refreshTokens.at(-1));
}

async function signIn(user) {
  await act("click", "Sign in");
  await backend.confirm(await see("Waiting for"), user);
  await see(`${user}|Sign out`);
}

async function open(name) {
  await act("select", name);
  await see(`|${name}|`);
}

async function edit(key, value) {
  await act("click", "Edit");
  await act("type", key, value);
}

async function save(message) {
  await act("click", "Save");
  await see(message);
}

/** Selects a secret with an expired token, and returns while the provider's response is held back. */
async function holdRefresh(name) {
  const before = seen.refreshes;
  await backend.expireAccessToken();
  faults.holdRefresh = true;
  await act("select", name);
  await until("a refresh", () => seen.refreshes > before);
}

async function retryUntil(text) {
  // The client caches a token function's failure briefly, and a person is slower than that.
  await sleep(2000);
  await act("click", "Try again");
  await see(text);
}

async function screenshot(name) {
  if (process.env.SCREENSHOTS) await act("screenshot", `${process.env.SCREENSHOTS}/${name}.png`);
}

/** Waits until the window shows `text`, and returns all of its text. */
async function see(text) {
  await until(text, async () => (await send("look")).includes(text));
  return send("look");
}

async function act(...words) {
  await until(words.join(" "), async () => (await send(...words)) === "true");
}

/** Runs a command of DesktopUser.java, and returns its result. */
async function send(...words) {
  app.stdin.write(`${words.join("\t")}\n`);
  for (let line = await lines.next(); !line.done; line = await lines.next()) {
    if (line.value.startsWith("result: ")) return line.value.slice("result: ".length);
    console.log(line.value);
  }
  throw new Error("the app has exited");
}
