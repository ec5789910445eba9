// Adds up the results of `stats()`, for a client that consists of several clients in the module.

/**
 * @typedef {{ operation: string, code: string | null, calls: number, microseconds: number }} OperationStats
 * @typedef {{ operations: OperationStats[], tokenTtl: number | null, credentialTtls: Record<string, number> } & Record<string, any>} Stats
 *   The other fields are counters.
 */

/** @param {OperationStats[]} totals @param {OperationStats[]} operations */
export function addOperations(totals, operations) {
  for (const added of operations) {
    const total = totals.find(({ operation, code }) => operation === added.operation && code === added.code);
    if (total) {
      total.calls += added.calls;
      total.microseconds += added.microseconds;
    } else {
      totals.push({ ...added });
    }
  }
}

/** Adds the counters of `stats` to `totals`, and leaves its TTLs unchanged. @param {Stats} totals @param {Stats} stats */
export function addCounters(totals, stats) {
  const { operations, tokenTtl, credentialTtls, ...counters } = stats;
  addOperations(totals.operations, operations);
  for (const [name, count] of Object.entries(counters)) totals[name] += count;
}

/**
 * Lowers the credentials' TTLs in `totals` to those of `stats`. An access token has no known TTL.
 * @param {Stats} totals @param {Stats} stats
 */
export function addCredentialTtls(totals, stats) {
  for (const [engine, ttl] of Object.entries(stats.credentialTtls)) {
    totals.credentialTtls[engine] = Math.min(ttl, totals.credentialTtls[engine] ?? ttl);
  }
}
