// The types of baokit/sys.

import type { CallOptions } from "./index.js";
import type { AppRole as AppRoleOperations, Raft as RaftOperations, Sys as SysOperations } from "./wasm/baokit.js";
export * from "./index.js";
export * from "./sys-results.js";

type Hidden = "free" | typeof Symbol.dispose;

/** The operator API, returned by `client.sys()`. */
export interface Sys extends Omit<SysOperations, Hidden> {
  /** Directs the operations at one of the client's nodes: `sys.at(url).health()`. */
  at(node: string): Sys;
  /** Returns the Raft operations: members, autopilot and snapshots. */
  raft(): Raft;
  /** Returns the AppRole operations for a mount under `auth/`. OpenBao's default mount is `approle`. */
  appRole(mount: string): AppRole;
}

/** The Raft operations, returned by `sys.raft()`. */
export interface Raft extends Omit<RaftOperations, Hidden> {}

/** The AppRole operations for one mount, returned by `sys.appRole(mount)`. */
export interface AppRole extends Omit<AppRoleOperations, Hidden> {}

/** The options for a new mount. */
export interface MountOptions extends CallOptions {
  /** A description that the list of mounts shows. */
  description?: string | null | undefined;
  /** The engine's own options, such as `{ version: 2 }` for KVv2. */
  options?: Record<string, string | number> | null | undefined;
}

/** The options for joining a Raft cluster. */
export interface JoinOptions extends CallOptions {
  /** The CA that signed the leader's certificate, as PEM. */
  caPem?: string | Uint8Array | null | undefined;
  /** Joins as a non-voter. */
  nonVoter?: boolean | null | undefined;
  /** Makes the node retry until it has joined. */
  retry?: boolean | null | undefined;
}
