// Tests the built manual as a reader uses it. `tests/run manual` builds it first.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { after, test } from "node:test";
import { close, FILES, LAPTOP, newPage, PAGES, PHONE, SERVED, search, visit } from "./browser.mjs";
import { layoutProblems } from "./layout-problems.mjs";

const REFERENCES = ["settings", "secrets-api-settings", "errors", "warnings"];
const ALWAYS_SEARCHED = ["TENANT_MOUNT_MISMATCH", "CREDENTIAL_EXPIRED", "OPENBAO_CACERT"];
const SEED = "1";
const SAMPLE = 20;
// What a reader types, and the guide that must be the first result.
const TASKS = {
  "delete a secret": "delete",
  "restore deleted secret": "delete",
  "remove a key": "delete",
  "list secrets": "list",
  "rename a secret": "list",
  "previous version": "versions",
  "roll back": "versions",
  "update one key": "read-write",
  "secret exists": "read-write",
  "cache secrets": "read-write",
  watch: "watch",
  "reload secret": "watch",
  encrypt: "encrypt",
  "renew certificate": "certificates",
  "read-only policy": "policies",
  "rotate password": "rotate",
};

const html = (name) => readFileSync(new URL(name, FILES), "utf8");

/** Returns the locations that define each setting, error code and warning, by any of its names. */
function definitions() {
  const found = new Map();
  for (const page of REFERENCES) {
    const text = readFileSync(new URL(`../docs/${page}.md`, import.meta.url), "utf8");
    for (const [, heading, body] of text.matchAll(/^### `(\w+)`\n(.*?)(?=^#|^<!--)/gms)) {
      const others = body.match(/^- \*\*(Option|Aliases|If unset).*/gm)?.join().match(/(?<=`)\w+(?=`)/g) ?? [];
      for (const name of [heading, ...others]) {
        found.set(name, [...(found.get(name) ?? []), `docs/${page}.html#${heading.toLowerCase()}`]);
      }
    }
  }
  return found;
}

after(close);

test("a definition is among the first three search results", async () => {
  const defined = definitions();
  const rank = (name) => (ALWAYS_SEARCHED.includes(name) ? "" : createHash("sha256").update(SEED + name).digest("hex"));
  const names = [...defined.keys()].sort((a, b) => rank(a).localeCompare(rank(b)));
  assert.deepEqual(new Set(names.slice(0, ALWAYS_SEARCHED.length)), new Set(ALWAYS_SEARCHED));
  assert.ok(names.length > SAMPLE);
  const page = await newPage(LAPTOP);
  await visit(page, "index.html");
  const missed = [];
  for (const name of names.slice(0, SAMPLE)) {
    const first = (await search(page, name)).slice(0, 3);
    if (!first.some((location) => defined.get(name).includes(location))) missed.push(`${name} finds ${first.join(", ")}`);
  }
  await page.close();
  assert.deepEqual(missed, []);
});

test("a task finds its guide first, and a Python name still finds the reference", async () => {
  const page = await newPage(LAPTOP);
  await visit(page, "index.html");
  const missed = [];
  for (const [query, guide] of Object.entries(TASKS)) {
    const [first] = await search(page, query);
    if (!first.startsWith(`docs/guide/${guide}.html`)) missed.push(`${query} finds ${first}`);
  }
  assert.deepEqual(missed, []);
  assert.ok((await search(page, "AsyncKv2.subkeys")).includes("api/python/baokit.html#baokit.AsyncKv2.subkeys"));
  await page.close();
});

test("the chosen theme overrides the system's, also in charts and on the next page", async () => {
  const page = await newPage(LAPTOP, { colorScheme: "light" });
  const chartScheme = () => page.$eval("article img", (image) => getComputedStyle(image).colorScheme);
  await visit(page, "index.html");
  assert.equal(await chartScheme(), "light");
  await page.getByTitle("Switch to the light theme").click();
  await page.getByTitle("Switch to the dark theme").click();
  await page.locator("body[data-md-color-scheme=slate]").waitFor();
  await visit(page, "docs/performance.html");
  assert.equal(await chartScheme(), "dark");
  await page.close();
});

test("llms.txt links to the Markdown of every page of the manual", () => {
  const links = Array.from(html("llms.txt").matchAll(/^- \[.+?\]\((.+?)\)/gm), ([, link]) => link);
  assert.deepEqual(links.filter((link) => !existsSync(new URL(link, FILES))), []);
  const linked = links.map((link) => link.replace("README.md", "index.md").replace(/md$/, "html"));
  assert.deepEqual(PAGES.filter((name) => !name.startsWith("api/") && !linked.includes(name)), []);
});

test("nothing is split, cut off or illegible, on a laptop or a phone", async () => {
  const page = await newPage(LAPTOP);
  // The search's index would take most of each page's time.
  await page.addInitScript(() => delete window.Worker);
  // A transparent page has the same layout, but needn't be painted.
  await page.addInitScript(() => addEventListener("DOMContentLoaded", () => document.documentElement.style.setProperty("opacity", "0")));
  const problems = [];
  page.on("pageerror", (error) => problems.push(`${page.url()}: ${error}`));
  const viewports = [LAPTOP, PHONE];
  for (const name of PAGES) {
    for (const viewport of viewports) {
      await page.setViewportSize(viewport);
      // Resizing is cheaper than loading, but doesn't redraw diagrams.
      if (viewport === viewports[0] || html(name).includes('class="mermaid"')) await visit(page, name);
      problems.push(...(await page.evaluate(layoutProblems)).map((problem) => `${name} at ${viewport.width}: ${problem}`));
    }
    viewports.reverse();
  }
  await page.close();
  assert.equal(problems.length, 0, problems.join("\n"));
});

for (const base of [SERVED, FILES]) {
  test(`a chosen language applies to all tabs, and to the next page, with ${base.protocol} URLs`, async () => {
    const count = (name) => html(name).split('class="tabbed-set').length - 1;
    const [first, second] = PAGES.toSorted((a, b) => count(b) - count(a));
    assert.ok(count(first) > 1 && count(second) > 0, "too few pages have tabs");
    const page = await newPage(LAPTOP);
    const chosen = () => page.$$eval(".tabbed-set > :checked", (all) => all.map((input) => input.labels[0].textContent));
    await visit(page, first, base);
    assert.deepEqual(await chosen(), Array(count(first)).fill("Python"));
    await page.locator(".tabbed-labels label", { hasText: "Rust" }).first().click();
    assert.deepEqual(await chosen(), Array(count(first)).fill("Rust"));
    await visit(page, second, base);
    assert.deepEqual(await chosen(), Array(count(second)).fill("Rust"));
  });
}

test("a search result opens the tab that has the query, and Kotlin falls back to Java", async () => {
  const page = await newPage(LAPTOP);
  const chosen = () => page.$$eval(".tabbed-set > :checked", (all) => all.map((input) => input.labels[0].textContent));
  await visit(page, "index.html");
  await search(page, "HikariCP");
  await visit(page, await page.locator("a[role=option][href*='guide/database']").first().getAttribute("href"));
  assert.deepEqual(await chosen(), ["Python", "Java"]);
  await visit(page, "docs/guide/first-secret.html");
  await page.locator(".tabbed-labels label", { hasText: "Kotlin" }).first().click();
  await visit(page, "docs/guide/database.html");
  assert.deepEqual(await chosen(), ["Java", "Java"]);
});

test("the home page's first screen has the demo, and both commands come before the chart", async () => {
  for (const viewport of [LAPTOP, PHONE]) {
    const page = await newPage(viewport);
    await visit(page, "index.html");
    const code = await page.locator("article pre", { hasText: "--example failover" }).boundingBox();
    const tests = await page.locator("article pre", { hasText: "tests/run" }).boundingBox();
    const chart = await page.locator("article img[src$='failover.svg']").boundingBox();
    assert.ok(code.y + code.height <= viewport.height, `the code is below the first screen at ${viewport.width} pixels`);
    assert.ok(tests.y < chart.y, "the chart comes before the command for the tests");
  }
});

test("copying a wrapped code block yields its source", async () => {
  const page = await newPage(PHONE, { permissions: ["clipboard-read", "clipboard-write"] });
  await visit(page, "index.html");
  await page.locator("article pre", { hasText: "Client.from_env" }).locator("button").first().click();
  const source = readFileSync(new URL("../README.md", import.meta.url), "utf8").match(/```python\n(.*?)\n```/s)[1];
  assert.equal((await page.evaluate(() => navigator.clipboard.readText())).trimEnd(), source);
});

test("each page has its own title, and links to its neighbours", () => {
  const titles = PAGES.map((name) => html(name).match(/<title>(.*?)</)[1]);
  assert.deepEqual(titles.filter((title, index) => titles.indexOf(title) !== index), []);
  assert.deepEqual(PAGES.filter((name) => !html(name).includes("md-footer__link--prev")), ["index.html"]);
  assert.equal(PAGES.filter((name) => !html(name).includes("md-footer__link--next")).length, 1);
});
