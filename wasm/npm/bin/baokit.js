#!/usr/bin/env node
// The `baokit` command: a quickstart, and a dev server to test applications against.

import { Buffer } from "node:buffer";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import { BaokitError, Client } from "baokit";
import { DevServer } from "baokit/testing";

const SECRET = "openbao+kv2://secret/baokit/quickstart";
/** The variables that could lead a test to a real server. Windows ignores their case. */
const SERVER_VARIABLE = /^(OPENBAO_|BAO_|VAULT_|HASHICORP_|BAOKIT_SECRETS_API$)/i;
const HELP = `usage: baokit quickstart              writes, reads and rotates ${SECRET}
                                       on an in-memory server
       baokit dev-server [COMMAND...]  runs an in-memory OpenBao-compatible server on 127.0.0.1:8200 until you stop it.
                                       With COMMAND, uses a free port and stops when the command exits. The command gets
                                       OPENBAO_URL, OPENBAO_TOKEN and TENANT_ALLOWED_MOUNTS`;

async function quickstart() {
  const { env, fetch } = new DevServer();
  const client = Client.fromEnv(env, { fetch });
  show("connect", "an in-memory server");
  const { newVersion } = await client.write(SECRET, { user: "app", token: "first-value" });
  show("write", `${SECRET} is now version ${newVersion}`);
  show("read", await client.read(SECRET));
  const done = await client.rotate(`${SECRET}#token`, "second-value");
  show("rotate", `${SECRET}#token: version ${done.oldVersion} -> ${done.newVersion}`);
  show("expose", `the token is now ${(await client.read(`${SECRET}#token`)).exposeString()}`);
  const old = await client.read(`${SECRET}?version=${done.oldVersion}#token`);
  show("old", `version ${done.oldVersion} still holds ${old.exposeString()}`);
  client.close();
}

/** @param {string} name @param {unknown} value */
function show(name, value) {
  console.log(`${name.padStart(10)}  ${value}`);
}

/** @param {string[]} command */
async function devServer(command) {
  const model = new DevServer();
  // A client that disconnects, or sends something that `fetch` rejects, fails only its own request.
  const server = createServer((/** @type {any} */ request, /** @type {any} */ response) => {
    forward(model, request, response).catch(() => response.destroy());
  });
  server.listen(command.length > 0 ? 0 : 8200, "127.0.0.1");
  await once(server, "listening");
  const url = `http://127.0.0.1:${server.address().port}`;
  if (command.length === 0) {
    console.log(`listening on ${url}; the token is ${model.rootToken}`);
    return;
  }
  const [program, ...args] = command;
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !SERVER_VARIABLE.test(name)));
  const child = spawn(program, args, { env: { ...inherited, ...model.env, OPENBAO_URL: url }, stdio: "inherit" });
  // Keep running until the child exits. Forward only SIGTERM: the terminal sends SIGINT to both processes.
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => signal === "SIGTERM" && child.kill(signal));
  try {
    const [status] = await once(child, "exit");
    process.exitCode = status ?? 1;
  } finally {
    server.close();
  }
}

/** @param {DevServer} model @param {any} request @param {any} response */
async function forward(model, request, response) {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  const { method, url, headers } = request;
  // Drop the body of a GET or HEAD request: `fetch` rejects it, and OpenBao ignores it.
  const body = chunks.length > 0 && !["GET", "HEAD"].includes(method) ? Buffer.concat(chunks) : undefined;
  const reply = await model.fetch(`http://127.0.0.1${url}`, { method, headers, body });
  response.writeHead(reply.status, Object.fromEntries(reply.headers));
  response.end(Buffer.from(await reply.arrayBuffer()));
}

const [name, ...args] = process.argv.slice(2);
try {
  if (name === "quickstart" && args.length === 0) await quickstart();
  else if (name === "dev-server") await devServer(args);
  else {
    console.log(HELP);
    process.exitCode = ["-h", "--help"].includes(name) ? 0 : 2;
  }
} catch (error) {
  // Rethrow anything other than a baokit or system error, because it is a bug.
  if (!(error instanceof Error && (error instanceof BaokitError || "syscall" in error))) throw error;
  console.error(`baokit: ${error.message}`);
  process.exitCode = 1;
}
