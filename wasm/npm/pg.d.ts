// The types of baokit/pg.

import type { Kept } from "./index.js";

/**
 * Creates a node-postgres pool whose connections log in with `kept`. A replaced user serves until the new one can log in,
 * and its connections are then closed. If PostgreSQL rejects a login, the pool calls `kept.refresh()`, and waits at most
 * `connectionTimeoutMillis`.
 *
 * Ending the pool doesn't close `kept`.
 * @param pg The module `pg`. `pg.native` isn't supported.
 * @param config The pool's options, without a user or password, not even in `connectionString`.
 */
export function createPool<Pool, Config>(
  pg: { Pool: new (config?: Config) => Pool; Client: unknown },
  kept: Kept,
  config?: Omit<NonNullable<Config>, "user" | "password">,
): Pool;
