// Opens the built manual in Chromium, from a server on 127.0.0.1 or from its files.

import { once } from "node:events";
import { readdirSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { extname } from "node:path";

// Unlike `import`, `require` looks in NODE_PATH.
const { chromium } = createRequire(import.meta.url)("playwright-core");

export const FILES = new URL("../target/site/", import.meta.url);
export const PAGES = readdirSync(FILES, { recursive: true }).filter((name) => name.endsWith(".html"));
export const LAPTOP = { width: 1280, height: 800 };
export const PHONE = { width: 390, height: 844 };

const TYPES = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml" };
// Playwright already turns off background networking. The last flag makes every other host unreachable.
const FLAGS = ["--disable-gpu", "--disable-software-rasterizer", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];

const server = createServer(async ({ url }, response) => {
  const { pathname } = new URL(url, "http://127.0.0.1");
  const body = await readFile(new URL(`.${pathname}`, FILES)).catch(() => undefined);
  const headers = { "content-type": TYPES[extname(pathname)] ?? "text/plain", "cache-control": "max-age=3600" };
  response.writeHead(body ? 200 : 404, headers).end(body);
});
await once(server.listen(0, "127.0.0.1"), "listening");
export const SERVED = new URL(`http://127.0.0.1:${server.address().port}/`);

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: FLAGS });

/** Returns a page with empty storage. */
export async function newPage(viewport, options = {}) {
  const page = await browser.newPage({ viewport, reducedMotion: "reduce", ...options });
  page.setDefaultTimeout(60_000);
  // The theme draws diagrams into closed shadow roots, which a test can't measure.
  await page.addInitScript(() => {
    const { attachShadow } = Element.prototype;
    Element.prototype.attachShadow = function () {
      return attachShadow.call(this, { mode: "open" });
    };
  });
  return page;
}

/** Loads a page of the manual, and waits for its diagrams. */
export async function visit(page, name, base = SERVED) {
  await page.goto(new URL(name, base).href);
  await page.waitForFunction(() => !document.querySelector("article pre:not(.highlight pre) > code"));
}

/** Types a query into the search dialog, and returns the results' locations, such as `docs/errors.html#timeout`. */
export async function search(page, query) {
  const input = page.getByRole("combobox");
  if (!(await input.isVisible())) await page.keyboard.press("Control+k");
  const results = page.locator("a[role=option]");
  await input.fill("");
  await results.first().waitFor({ state: "detached" });
  await input.fill(query);
  await results.first().waitFor();
  const links = await results.evaluateAll((all) => all.map((link) => link.href));
  return links.map((link) => link.replace(SERVED.href, "").replace(FILES.href, "").replace(/\?h=[^#]*/, ""));
}

export async function close() {
  await browser.close();
  server.close();
}
