// Runs jobs with the JavaScript clients. processes.py describes the protocol.

import { createInterface } from "node:readline";
import { CLIENTS } from "./clients.mjs";

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/** Returns the token's length. The stub starts each token with its secret's path. */
function checked(path, token) {
  if (!token.startsWith(path)) throw new Error(`wrong value for ${path}`);
  return token.length;
}

const SCORES = {
  read: checked,
  cached: checked,
  queued: checked,
  many: (paths, tokens) => sum(paths.map((path, at) => checked(path, tokens[at]))),
  write: (_, version) => version,
  list: (_, names) => names.length,
};

async function lane(call, score, argument, repeats) {
  let total = 0;
  for (let left = repeats; left > 0; left--) total += score(argument, await call(argument));
  return total;
}

const calls = {};
for await (const line of createInterface({ input: process.stdin })) {
  const [client, operation, size, lanes, repeats] = line.split("\t");
  const key = [client, operation, lanes].join();
  calls[key] ??= CLIENTS[client]()[operation];
  const paths = Array.from({ length: Number(lanes) }, (_, at) => `${size}/${at}`);
  const inputs = operation === "many" ? [paths] : paths;
  const began = performance.now();
  const totals = await Promise.all(inputs.map((input) => lane(calls[key], SCORES[operation], input, Number(repeats))));
  console.log(`${(performance.now() - began) / 1000} ${sum(totals)}`);
}
process.exit();
