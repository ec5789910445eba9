// Checks the names of a call's options, so that none is silently ignored.

import { mistake } from "./shapes.js";

/** The options of every call that sends a request. */
const COMMON = ["timeout", "signal"];
const CERTIFICATE = ["altNames", "ipSans", "uriSans", "ttl"];

/** The calls whose options differ from `COMMON`. @type {Record<string, string[]>} */
const CALLS = {
  "client.read": ["minVersion", "strong", ...COMMON],
  "client.write": ["cas", ...COMMON],
  "client.patch": ["cas", ...COMMON],
  "client.rotate": ["mustExist", ...COMMON],
  "client.rotation": ["value", "length", "alphabet", "mustExist", "operationId", "ifOlderThan"],
  "client.copy": ["overwrite", "allVersions", ...COMMON],
  "client.move": ["overwrite", "allVersions", ...COMMON],
  "client.watch": ["every", "signal"],
  "client.send": ["query", "headers", "body", "token", "namespace", "checked", ...COMMON],
  "client.renewSelf": ["increment", ...COMMON],
  "client.renewLease": ["increment", ...COMMON],
  "client.issue": [...CERTIFICATE, ...COMMON],
  "client.keep": ["commonName", ...CERTIFICATE, ...COMMON],
  "client.transit": ["context", "associatedData", "hashAlgorithm", "signatureAlgorithm"],
  "kv2.read": ["version", "minVersion", "strong", ...COMMON],
  "kv2.write": ["cas", ...COMMON],
  "kv2.patch": ["cas", ...COMMON],
  "kv2.delete": ["versions", ...COMMON],
  "kv2.writeMetadata": ["cas", ...COMMON],
  "kv2.patchMetadata": ["cas", ...COMMON],
  "kv2.subkeys": ["version", "minVersion", "strong", "depth", ...COMMON],
  "transit.encryptBatch": ["contexts", ...COMMON],
  "transit.decryptBatch": ["contexts", ...COMMON],
  "transit.rewrapBatch": ["contexts", ...COMMON],
  "transit.signBatch": ["contexts", ...COMMON],
  "transit.verifyBatch": ["contexts", ...COMMON],
  "transit.dataKey": ["bits", ...COMMON],
  "transit.wrappedDataKey": ["bits", ...COMMON],
  "kept.changes": ["signal"],
  "kept.refresh": ["signal"],
  "sys.renewLease": ["increment", ...COMMON],
  "sys.enableMount": ["description", "options", ...COMMON],
  "sys.enableAuth": ["description", "options", ...COMMON],
  "raft.join": ["caPem", "nonVoter", "retry", ...COMMON],
  "SecretUri.parse": ["acceptLegacy", "mount", "mounts"],
  "SecretPrefix.parse": ["acceptLegacy", "mount", "mounts", "wildcard"],
  "new DevServer": ["rootToken", "seed"],
  resolveReferences: ["client", "literal"],
  instrument: ["tracerProvider", "meterProvider", "includePaths"],
};
/** The calls whose URI can select a version. */
const VERSIONED = ["client.read", "client.delete", "client.copy", "client.move"];

const MAX_NAME_LENGTH = 64;

/**
 * Throws a `TypeError` for an option that the call doesn't take. An option that is `undefined` or `null` counts as absent.
 * @param {string} call Such as `kv2.read`.
 * @param {unknown} options Only the names are checked here; the types are checked when the options are read.
 */
export function checkOptions(call, options) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) return;
  if (options instanceof AbortSignal) throw mistake(`${call}() takes an object of options, not an AbortSignal: pass { signal }`);
  const accepted = CALLS[call] ?? COMMON;
  for (const name of Object.keys(options)) {
    if (accepted.includes(name) || (Reflect.get(options, name) ?? undefined) === undefined) continue;
    throw mistake(`${call}() has no option ${name.slice(0, MAX_NAME_LENGTH)}: ${advice(call, name, accepted)}`);
  }
}

/** Returns what to write instead of the option `name`. @param {string} call @param {string} name @param {string[]} accepted */
function advice(call, name, accepted) {
  if (VERSIONED.includes(call) && ["version", "versions"].includes(name)) return "append ?version=N to the URI";
  if (name === "timeout" && accepted.includes("signal")) return "pass { signal: AbortSignal.timeout(milliseconds) }";
  if (name === "context" && call.startsWith("transit.")) {
    const perItem = accepted.includes("contexts") ? "pass one per item as contexts, or " : "";
    return `${perItem}use client.transit(uri, { context })`;
  }
  const intended = closest(name, accepted);
  return intended ? `did you mean ${intended}?` : `it takes ${accepted.join(", ")}`;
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
