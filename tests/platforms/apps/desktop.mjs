// Uses the window of examples/desktop as a person would. Set SCREENSHOTS to a folder to save pictures of it:
// desktop.png is the one in docs/guide.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as backend from "./backend.mjs";

const LONG_KEY = `spring.datasource.${"reporting_replica_".repeat(6)}password`;
const LONG_VALUE = `start-${"0123456789abcdef".repeat(8)}-end`;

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
    keyboardEdit,
    escapeCancels,
    failedSaveKeepsFocus,
    pasteDropsFinalLineBreak,
    pasteRefusesOtherLineBreaks,
    longValueWraps,
    longKeyWraps,
    focusScrollsIntoView,
    secondSpaceHides,
    serviceOutage,
    issuerOutage,
    signOutDuringRefresh,
    secondPerson,
    expiredSession,
    signOutWhileOffline,
    closingSignsOut,
  ],
  async () => `${await send("look")}\nFocused: ${await send("focus")}\nOut of view: ${await send("clipped")}`,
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

async function keyboardEdit() {
  await stored("keyboard", { password: "old", user: "old" });
  await tabTo("Reload");
  await press("SPACE");
  await see("keyboard");
  await focusOn("list");
  await pressUntil("DOWN", "list keyboard");
  await see("|keyboard|");
  await tabTo("Edit");
  await press("SPACE");
  await focusOn("field password");
  await paste("n3w-password\n");
  await tabTo("field user");
  await press("CONTROL+A", "A", "D", "A", "ENTER");
  await see("Saved keyboard.");
  assert.deepEqual((await stored("keyboard")).data, { password: "n3w-password", user: "ada" });
  await focusOn("list keyboard");
}

async function escapeCancels() {
  await create("escape", { password: "old" });
  await edit("password", "unwanted");
  await press("ESCAPE");
  await see("Version 1");
  await focusOn("list escape");

  await create("no fields", { port: 5432 });
  await act("click", "Edit");
  await focusOn("Cancel");
  await press("ESCAPE");
  await see("Version 1");
  assert.equal((await stored("escape")).metadata.version, 1);
}

async function failedSaveKeepsFocus() {
  await create("retry", { password: "old", user: "old" });
  await edit("user", "ada");
  faults.loseResponse = true;
  await press("ENTER");
  await see("may not have been saved");
  faults.loseResponse = false;
  await focusOn("field user");
  await press("ENTER");
  await see("Saved retry.");
}

async function pasteDropsFinalLineBreak() {
  await create("paste", { password: "old" });
  const cases = { "unix\n": "unix", "windows\r\n": "windows", " spaces \n": " spaces ", plain: "plain" };
  for (const [pasted, expected] of Object.entries(cases)) {
    await edit("password", "replaced");
    await paste(pasted);
    await press("ENTER");
    await see("Saved paste.");
    assert.equal((await stored("paste")).data.password, expected);
  }
}

async function pasteRefusesOtherLineBreaks() {
  await create("lines", { password: "old" });
  await edit("password", "kept");
  for (const pasted of ["two\nlines", "two\rlines", "two\u2028lines", "\nfirst", "twice\n\n"]) {
    await paste(pasted);
    assert.match(await see("Nothing was pasted"), /\|kept(\||$)/);
    await paste("kept");
    await until("the warning to go", async () => !(await send("look")).includes("Nothing was pasted"));
  }
  await save("Saved lines.");
  assert.equal((await stored("lines")).data.password, "kept");
}

async function longValueWraps() {
  await create("long value", { token: LONG_VALUE });
  await act("click", "Show", "token");
  await see(LONG_VALUE);
  await seeEverything();
}

async function longKeyWraps() {
  await create("long key", { [LONG_KEY]: LONG_VALUE, user: "ada" });
  await seeEverything();
  await act("click", "Show", LONG_KEY);
  await see(LONG_VALUE);
  await seeEverything();
  await screenshot("long");
  await edit(LONG_KEY, "short");
  await seeEverything();
  await screenshot("long-edit");
  await save("Saved long key.");
}

async function focusScrollsIntoView() {
  await create("tall", { certificate: LONG_VALUE.repeat(20), user: "ada" });
  await act("click", "Show", "certificate");
  await see(LONG_VALUE);
  await focusOn("Hide certificate");
  await until("the next row out of view", async () => (await send("clipped")).includes("Copy user"));
  assert.doesNotMatch(await send("clipped"), /start of text certificate|Hide/);
  await tabTo("Copy user");
  await until("the focused button in view", async () => !(await send("clipped")).includes("Copy user"));
}

async function secondSpaceHides() {
  await create("space", { password: "hidden-again" });
  await act("copy", "unrelated");
  await tabTo("Show password");
  await press("SPACE");
  await see("hidden-again|Hide");
  await press("SPACE");
  await focusOn("Show password");
  assert.doesNotMatch(await send("look"), /hidden-again/);
  assert.equal(await send("clipboard"), "unrelated");

  // Ctrl+C can't copy a value that never has the focus.
  await press("SPACE");
  await see("hidden-again|Hide");
  await press("SHIFT+TAB");
  await focusOn("Edit");
  await tabTo("Copy password");
  await press("SPACE");
  await see("Copied password.");
  assert.equal(await send("clipboard"), "hidden-again");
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

async function create(name, data) {
  await stored(name, data);
  await act("click", "Reload");
  await open(name);
  await focusOn(`list ${name}`);
}

async function edit(key, value) {
  await act("click", "Edit");
  await act("type", key, value);
  await focusOn(`field ${key}`);
}

async function save(message) {
  await act("click", "Save");
  await see(message);
}

async function press(...keys) {
  for (const key of keys) await act("press", key);
}

/** Replaces the contents of the focused field. Wait for its effect before changing the clipboard again. */
async function paste(text) {
  await act("copy", encodeURIComponent(text));
  await press("CONTROL+A", "CONTROL+V");
}

async function focusOn(widget) {
  await until(`the focus on ${widget}`, async () => (await send("focus")) === widget);
}

async function tabTo(widget) {
  await pressUntil("TAB", widget);
}

/** Presses a key that moves the focus or the selection, until it reaches `widget`. */
async function pressUntil(key, widget) {
  for (let presses = 0; presses < 40; presses++) {
    const before = await settledFocus();
    if (before === widget) return;
    await press(key);
    await until(`${key} to leave ${before}`, async () => (await settledFocus()) !== before);
  }
  assert.fail(`${key} doesn't reach ${widget}`);
}

/** Returns the focused widget. There is none while the focus moves. */
async function settledFocus() {
  let widget;
  await until("a focused widget", async () => {
    widget = await send("focus");
    return widget !== "nothing";
  });
  return widget;
}

async function seeEverything() {
  await until("all keys, values and buttons in view", async () => (await send("clipped")) === "");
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
