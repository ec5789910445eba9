// A monotonic clock that also counts the time that the system sleeps, so that connections aren't reused after it.

/** The smallest jump of the wall clock that counts as sleep, in milliseconds. */
const MIN_SLEEP = 1000;

let slept = 0;
/** How far the wall clock was ahead at the previous reading. */
let previousLead = Number.POSITIVE_INFINITY;

/**
 * Returns milliseconds. `performance.now()` stops during sleep on some systems, so forward jumps of the wall clock are
 * added to it. If the clock was set instead, idle connections are replaced early.
 */
export function monotonic() {
  const now = performance.now();
  const lead = Date.now() - now;
  if (lead - previousLead > MIN_SLEEP) slept += lead - previousLead;
  previousLead = lead;
  return now + slept;
}
