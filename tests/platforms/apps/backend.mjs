// Runs examples/app-backend behind a gateway, and lets a scenario observe and disturb both.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const { APP, BACKEND, OPENBAO_TOKEN, OPENBAO_URL, PYTHON, SECRETS_API_URL, UPSTREAM_URL } = process.env;
const { provider } = await import(`${BACKEND}/start.js`);

/** Secret names that can't be appended to a URI. */
export const ODD_NAMES = ["wifi guest", "50%", "C#", "a+b?", "%41", "<html>x"];
export const faults = { issuerIsDown: false, holdRefresh: false, loseResponse: false };
export const seen = { pendingPolls: 0, refreshes: 0, refreshTokens: [], revoked: [] };

provider.use(async (context, next) => {
  if (faults.issuerIsDown) {
    context.status = 503;
    return;
  }
  await next();
  if (context.body?.error === "authorization_pending") seen.pendingPolls++;
  if (context.body?.refresh_token) seen.refreshTokens.push(context.body.refresh_token);
  if (context.oidc?.route === "revocation") seen.revoked.push(context.oidc.params.token);
  if (context.oidc?.params?.grant_type === "refresh_token") {
    seen.refreshes++;
    // The old refresh token is spent by now, and the app doesn't have the new one yet.
    await until("the refresh's release", () => !faults.holdRefresh);
  }
});

let lastToken;
let expiredToken;
let refusedAt = -Infinity;
const gateway = http.createServer((request, response) => {
  const { url, method, headers } = request;
  lastToken = headers.authorization;
  if (lastToken && lastToken === expiredToken) {
    refusedAt = performance.now();
    response.writeHead(401).end("Jwt is expired");
    return;
  }
  const forwarded = http.request(UPSTREAM_URL + url, { method, headers, agent: false }, (upstream) => {
    if (faults.loseResponse) response.destroy();
    else upstream.pipe(response.writeHead(upstream.statusCode, upstream.headers));
  });
  request.pipe(forwarded).on("error", () => response.destroy());
});
await startGateway();
await until("the Secrets API", () => fetch(UPSTREAM_URL).catch(() => false));

export async function startGateway() {
  await once(gateway.listen(new URL(SECRETS_API_URL).port, "127.0.0.1"), "listening");
}

export function stopGateway() {
  gateway.close();
  gateway.closeAllConnections();
}

/** Makes the gateway refuse the app's current access token. */
export async function expireAccessToken() {
  // A client replaces at most one token per 10 s for a gateway.
  await sleep(Math.max(0, refusedAt + 12_000 - performance.now()));
  expiredToken = lastToken;
}

/** Returns the refresh tokens that the provider would accept. */
export async function validRefreshTokens() {
  const tokens = await Promise.all(seen.refreshTokens.map((token) => provider.RefreshToken.find(token)));
  return tokens.filter((token) => token?.isValid);
}

export async function expireSession() {
  for (const token of await validRefreshTokens()) await token.destroy();
  await expireAccessToken();
}

/** Confirms the sign-in whose address is in `text`. All users share one browser. */
export async function confirm(text, user) {
  const browser = fileURLToPath(new URL("browser.py", import.meta.url));
  await promisify(execFile)(PYTHON, [browser, text.match(/http\S+user_code=[\w-]+/)[0], user, `${BACKEND}/cookies`]);
}

/** Reads a secret directly from the server, or writes `data` to it. */
export async function stored(name, data) {
  const response = await fetch(`${OPENBAO_URL}/v1/secret/data/apps/${encodeURIComponent(name)}`, {
    method: data ? "POST" : "GET",
    headers: { "X-Vault-Token": OPENBAO_TOKEN },
    body: data && JSON.stringify({ data }),
  });
  assert.equal(response.status, 200, name);
  return (await response.json()).data;
}

export function startApp() {
  const [command, ...args] = JSON.parse(APP);
  return spawn(command, args);
}

/** Waits up to a minute for `condition`. */
export async function until(description, condition) {
  const deadline = performance.now() + 60_000;
  while (!(await condition())) {
    assert(performance.now() < deadline, `timed out waiting for ${description}`);
    await sleep(50);
  }
}

/** Runs the steps in order, and exits. After a failure, prints what `describe` returns. */
export async function runSteps(steps, describe) {
  // start.js exits when the service does, which must not count as a pass.
  let hasPassed = false;
  process.on("exit", () => {
    process.exitCode = hasPassed ? 0 : 1;
  });
  try {
    for (const step of steps) {
      await step();
      console.log(`ok: ${step.name}`);
    }
    hasPassed = true;
  } catch (error) {
    console.error(error, "\nThe app shows:", await describe());
  }
  stopGateway();
  process.kill(process.pid, "SIGTERM");
}
