// The types of baokit/sys.

import type { CallOptions } from "./index.js";
import type { AppRole as AppRoleOperations, Raft as RaftOperations, Sys as SysOperations } from "./wasm/baokit.js";
export * from "./index.js";
export * from "./sys-results.js";

type Hidden = "free" | typeof Symbol.dispose;

/** The operations for operators. `client.sys()` returns them. */
export interface Sys extends Omit<SysOperations, Hidden> {
  /** The same operations on one node, which must be one of the client's: `sys.at(url).health()`. */
  at(node: string): Sys;
  /** The operations on the Raft cluster: members, autopilot and snapshots. */
  raft(): Raft;
  /** The operations on AppRole at a mount below `auth/`, by default `approle` in OpenBao. */
  appRole(mount: string): AppRole;
}
export interface Raft extends Omit<RaftOperations, Hidden> {}
export interface AppRole extends Omit<AppRoleOperations, Hidden> {}

export interface MountOptions extends CallOptions {
  description?: string | null;
  options?: Record<string, string | number> | null;
}

export interface JoinOptions extends CallOptions {
  /** The authority that signed the leader's certificate. */
  caPem?: string | null;
  /** The node gets no vote. */
  nonVoter?: boolean | null;
  /** The node tries by itself until it has joined. */
  retry?: boolean | null;
}
