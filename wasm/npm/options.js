// Checks the names of a call's options, so that none is silently ignored.

import { warn } from "./host.js";
import { mistake } from "./shapes.js";

/** The options of every call that sends a request. */
const COMMON = ["timeout", "signal"];

/** @typedef {Record<string, { form: string, options: string[] }>} Calls `form` is the start of the call, as shown in errors. */

/** The calls whose options differ from `COMMON`. @type {Calls} */
const BASIC_CALLS = {
  "client.read": { form: "client.read(uri, ", options: ["minVersion", "strong", ...COMMON] },
  "client.write": { form: "client.write(uri, value, ", options: ["cas", ...COMMON] },
  "client.patch": { form: "client.patch(uri, changes, ", options: ["cas", ...COMMON] },
  "client.rotate": { form: "client.rotate(uri, value, ", options: ["mustExist", ...COMMON] },
  "client.rotation": { form: "client.rotation(", options: ["value", "length", "alphabet", "mustExist", "operationId", "ifOlderThan"] },
  "client.copy": { form: "client.copy(from, to, ", options: ["overwrite", "allVersions", ...COMMON] },
  "client.move": { form: "client.move(from, to, ", options: ["overwrite", "allVersions", ...COMMON] },
  "client.watch": { form: "client.watch(uri, ", options: ["every", "signal"] },
  "client.send": { form: "client.send(method, path, ", options: ["query", "headers", "body", "token", "namespace", "checked", ...COMMON] },
  "client.renewSelf": { form: "client.renewSelf(", options: ["increment", ...COMMON] },
  "kv2.read": { form: "kv2(mount).read(path, ", options: ["version", "minVersion", "strong", ...COMMON] },
  "kv2.write": { form: "kv2(mount).write(path, data, ", options: ["cas", ...COMMON] },
  "kv2.patch": { form: "kv2(mount).patch(path, changes, ", options: ["cas", ...COMMON] },
  "kv2.delete": { form: "kv2(mount).delete(path, ", options: ["versions", ...COMMON] },
  "kv2.writeMetadata": { form: "kv2(mount).writeMetadata(path, change, ", options: ["cas", ...COMMON] },
  "kv2.patchMetadata": { form: "kv2(mount).patchMetadata(path, change, ", options: ["cas", ...COMMON] },
  "kv2.subkeys": { form: "kv2(mount).subkeys(path, ", options: ["version", "minVersion", "strong", "depth", ...COMMON] },
  "sys.renewLease": { form: "sys().renewLease(leaseId, ", options: ["increment", ...COMMON] },
  "sys.enableMount": { form: "sys().enableMount(path, kind, ", options: ["description", "options", ...COMMON] },
  "sys.enableAuth": { form: "sys().enableAuth(path, kind, ", options: ["description", "options", ...COMMON] },
  "raft.join": { form: "sys().raft().join(leader, ", options: ["caPem", "nonVoter", "retry", ...COMMON] },
  "SecretUri.parse": { form: "SecretUri.parse(text, ", options: ["acceptLegacy", "mount", "mounts"] },
  "SecretPrefix.parse": { form: "SecretPrefix.parse(text, ", options: ["acceptLegacy", "mount", "mounts", "wildcard"] },
  "new DevServer": { form: "new DevServer(", options: ["rootToken", "seed"] },
};
const CERTIFICATE = ["altNames", "ipSans", "uriSans", "ttl"];
/**
 * Other libraries also use names such as `ttl` and `context`, so only these calls and a transit key's reject them.
 * @type {Calls}
 */
const ENGINE_CALLS = {
  "client.lease": { form: "client.lease(uri, ", options: COMMON },
  "client.renewLease": { form: "client.renewLease(uri, leaseId, ", options: ["increment", ...COMMON] },
  "client.issue": { form: "client.issue(uri, commonName, ", options: [...CERTIFICATE, ...COMMON] },
  "client.keep": { form: "client.keep(uri, ", options: ["commonName", ...CERTIFICATE, ...COMMON] },
  "client.transit": { form: "client.transit(uri, ", options: ["context", "associatedData", "hashAlgorithm", "signatureAlgorithm"] },
  ...Object.fromEntries(["encrypt", "decrypt", "rewrap", "sign", "verify"].map((name) => [
    `transit.${name}Batch`, { form: `transit(uri).${name}Batch(items, `, options: ["contexts", ...COMMON] },
  ])),
  "transit.dataKey": { form: "transit(uri).dataKey(", options: ["bits", ...COMMON] },
  "transit.wrappedDataKey": { form: "transit(uri).wrappedDataKey(", options: ["bits", ...COMMON] },
  "kept.changes": { form: "kept.changes(", options: ["signal"] },
  "kept.refresh": { form: "kept.refresh(", options: ["signal"] },
};
/** @type {Calls} */
const FUNCTIONS = {
  resolveReferences: { form: "resolveReferences(settings, ", options: ["client", "literal"] },
  instrument: { form: "instrument(client, ", options: ["tracerProvider", "meterProvider", "includePaths"] },
};
/** @type {Calls} */
const CALLS = { ...BASIC_CALLS, ...ENGINE_CALLS, ...FUNCTIONS };
/** The calls whose URI can select a version. */
const VERSIONED = ["client.read", "client.delete", "client.copy", "client.move"];

/** The calls that reject every unknown option, because ignoring one could weaken a ciphertext or a generated secret, read a literal, or lose telemetry. */
const STRICT = /^(client\.transit|client\.rotation|resolveReferences|instrument|transit\..*)$/;

/** The unknown options that were already reported. @type {Set<string>} */
const reported = new Set();
const MAX_REPORTED = 1000;
const MAX_NAME_LENGTH = 64;

/**
 * Throws for a misspelled option or an option of another call. Any other unknown option only logs a warning, once,
 * because applications share options objects with other libraries, except in a `STRICT` call. An option that is
 * `undefined` or `null` counts as absent.
 * @param {string} call Such as `kv2.read`.
 * @param {unknown} options Only the names are checked here; the types are checked when the options are read.
 */
export function checkOptions(call, options) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) return;
  if (options instanceof AbortSignal) throw mistake(`${call}() takes an object of options, not an AbortSignal: pass { signal }`);
  const accepted = CALLS[call]?.options ?? COMMON;
  for (const name of Object.keys(options)) {
    if (accepted.includes(name) || (Reflect.get(options, name) ?? undefined) === undefined) continue;
    const shortName = name.slice(0, MAX_NAME_LENGTH);
    const advice = correction(call, name, accepted) ?? (STRICT.test(call) && `it takes ${accepted.join(", ")}`);
    if (advice) throw mistake(`${call}() has no option ${shortName}: ${advice}`);
    if (reported.has(shortName)) continue;
    if (reported.size >= MAX_REPORTED) reported.clear();
    reported.add(shortName);
    warn(`UNKNOWN_OPTION: ${call}() ignores the option ${shortName}; it takes ${accepted.join(", ")}`);
  }
}

/**
 * Returns what to write instead, or `undefined` if the name resembles no option of any call.
 * @param {string} call @param {string} name @param {string[]} accepted
 */
function correction(call, name, accepted) {
  const own = closest(name, accepted);
  // In a batch, `context` may mean the option of the key.
  if (own === "contexts" && name === "context") return "pass one per item as contexts, or use client.transit(uri, { context })";
  if (own) return `did you mean ${own}?`;
  if (call in FUNCTIONS) return undefined;
  const related = Object.entries(call in ENGINE_CALLS || call.startsWith("transit.") ? { ...BASIC_CALLS, ...ENGINE_CALLS } : BASIC_CALLS);
  const option = closest(name, [...new Set(related.flatMap(([, { options }]) => options))]);
  if (!option) return undefined;
  if (option === "timeout" && call === "client.watch") return "to end a watch, pass { signal: AbortSignal.timeout(milliseconds) }";
  if (option === "timeout" && call.startsWith("kept.")) return "pass { signal: AbortSignal.timeout(milliseconds) }";
  if (COMMON.includes(option)) return "it sends no request, so remove the option";
  const owners = related.filter(([, { options }]) => options.includes(option));
  const sameMethod = owners.filter(([other]) => other.split(".")[1] === call.split(".")[1]);
  const forms = (sameMethod.length > 0 ? sameMethod : owners).map(([, { form }]) => `${form}{ ${option} })`);
  const inUri = VERSIONED.includes(call) && ["version", "versions"].includes(option) ? "append ?version=N to the URI, or " : "";
  return `${inUri}use ${forms.join(" or ")}`;
}

/**
 * Returns the candidate that `name` equals or is probably a misspelling of, if any. Case, `_` and `-` are ignored. The
 * first letter must match, which keeps words such as `count` apart from `mount`.
 * @param {string} name @param {string[]} candidates
 */
export function closest(name, candidates) {
  if (name.length > MAX_NAME_LENGTH) return undefined;
  const plain = name.toLowerCase().replace(/[_-]/g, "");
  const within = (/** @type {number} */ edits) =>
    candidates.find((candidate) => {
      const other = candidate.toLowerCase();
      const allowed = Math.max(plain.length, other.length) < 8 ? 1 : 2;
      return plain[0] === other[0] && isWithin(plain, other, Math.min(edits, allowed));
    });
  return within(0) ?? within(1) ?? within(2);
}

/**
 * Returns `true` if at most `edits` insertions, deletions, replacements or swaps of adjacent letters turn `a` into `b`.
 * @param {string} a @param {string} b @param {number} edits @returns {boolean}
 */
function isWithin(a, b, edits) {
  if (a === b) return true;
  if (edits === 0) return false;
  if (a[0] === b[0]) return isWithin(a.slice(1), b.slice(1), edits);
  const skip = (/** @type {number} */ ofA, /** @type {number} */ ofB) => isWithin(a.slice(ofA), b.slice(ofB), edits - 1);
  return skip(1, 0) || skip(0, 1) || skip(1, 1) || (a[0] === b[1] && a[1] === b[0] && skip(2, 2));
}
