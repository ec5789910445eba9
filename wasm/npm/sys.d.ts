// The types of baokit/sys.

import type { CallOptions, SecretValue } from "./index.js";
import type { AppRole as AppRoleOperations, Raft as RaftOperations, Sys as SysOperations } from "./wasm/baokit.js";
export * from "./index.js";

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

/** The state of a node, as it reports it. */
export interface Health {
  initialized: boolean;
  sealed: boolean;
  /** A leader that was deposed reports false until it notices. */
  standby: boolean;
  version: string;
  /** Null while the node is sealed. */
  clusterName: string | null;
  clusterId: string | null;
  /** The node's clock, in seconds since the Unix epoch. */
  serverTimeUtc: number;
}

/** How far a node is from being unsealed. */
export interface SealStatus {
  /** `shamir`, or where the key is kept. */
  kind: string;
  initialized: boolean;
  sealed: boolean;
  /** How many shares unseal it, or are its recovery key. */
  threshold: number;
  shares: number;
  /** Whether the node unseals itself with a key that is kept elsewhere. The shares are those of the recovery key then. */
  recoverySeal: boolean;
  /** How many shares it was given since it was sealed. */
  progress: number;
  version: string;
  storageType: string;
  /** Null while the node is sealed. */
  clusterName: string | null;
  clusterId: string | null;
  /** The kind of seal that protects the recovery key; null without auto-unseal. */
  recoverySealType: string | null;
  /** Whether the node waits for the shares that move the cluster to another kind of seal. */
  migration: boolean;
}

/** The key that encrypts what the server stores. */
export interface EncryptionKey {
  /** Its number; each rotation adds one. */
  term: number;
  /** Since when it is used. */
  installTime: string;
  /** How often it was used. */
  encryptions: number;
}

/** How far a rekeying is. */
export interface Rekey {
  /** Whether one is under way. False once the new key counts. */
  started: boolean;
  /** The nonce for the next share. */
  nonce: string;
  /** How many shares the new key has. */
  shares: number;
  /** How many of them will unseal a node. */
  threshold: number;
  /** How many shares were given: of today's key, or of the new one once that has been made. */
  progress: number;
  /** How many are needed. */
  required: number;
  /** The shares of the new key. They are told once, in the answer to the last share of today's key. */
  newShares: SecretValue[];
}

/** What the server knows about a token. */
export interface Token {
  /** Names the token; nobody can log in with it. */
  accessor: string;
  /** Who has it, as the log-in named them. */
  displayName: string;
  /** The end point that created it, such as `auth/approle/login`. */
  path: string;
  policies: string[];
  /** Seconds since the Unix epoch. */
  creationTime: number;
  /** When it expires, if nobody renews it; null if it never does. */
  expireTime: string | null;
  /** The seconds that are left; 0 if it never expires. */
  ttl: number;
  /** The seconds from one renewal to the next, by which it can live for ever; 0 if it has a last day. */
  period: number;
  /** The seconds after which it ends even if it is renewed; 0 for the limit of the server. */
  explicitMaxTtl: number;
  /** How many requests are left; 0 for any number. */
  numUses: number;
  /** Whether it stays valid when the token that created it is revoked. */
  orphan: boolean;
}

/** Who leads, as a node believes. */
export interface Leader {
  /** Whether there are several nodes. */
  haEnabled: boolean;
  /** Whether the node that answered is the leader. */
  isSelf: boolean;
  /** The leader's address for clients; empty while there is none. */
  leaderAddress: string;
  /** The leader's address for the other nodes. */
  leaderClusterAddress: string;
  /** Since when the node that answered has been leading. */
  activeTime: string | null;
  raftCommittedIndex: number;
  raftAppliedIndex: number;
}

/** One unsealed node, as the leader sees it. */
export interface HaNode {
  hostname: string;
  /** Its address for clients. */
  apiAddress: string;
  /** Its address for the other nodes. */
  clusterAddress: string;
  /** Whether it is the leader. */
  activeNode: boolean;
  /** When it was last heard of; null for the leader. */
  lastEcho: string | null;
  version: string;
}

/** A version that the cluster has run. */
export interface InstalledVersion {
  version: string;
  installed: string;
  previous: string | null;
}

/** The keys of a new cluster. They are told once; without them the cluster is lost. */
export interface Initialization {
  /** The shares of the unseal key, each for another person; none if the node unseals itself. */
  shares: SecretValue[];
  /** The shares of the recovery key, if the node unseals itself. */
  recoveryShares: SecretValue[];
  /** A token that may do everything. */
  rootToken: SecretValue;
}

/** The lease of a dynamic secret. */
export interface Lease {
  leaseId: string;
  /** The seconds that it lives. */
  leaseDuration: number;
  renewable: boolean;
}

/** What the server knows about a lease. */
export interface LeaseInfo {
  id: string;
  issueTime: string;
  /** Null if it doesn't expire. */
  expireTime: string | null;
  lastRenewal: string | null;
  renewable: boolean;
  /** The seconds that are left; 0 or less if it is about to be revoked. */
  ttl: number;
}

/** A secrets engine or auth method that is mounted. */
export interface Mount {
  /** `kv`, `approle` and so on. */
  kind: string;
  accessor: string;
  description: string;
  /** KVv2 is `kv` with `version` at `2`. */
  options: Record<string, string>;
}

/** An audit device: where OpenBao logs its requests and answers. */
export interface AuditDevice {
  /** `file`, `syslog`, `socket` or `http`. */
  kind: string;
  description: string;
  /** Such as `file_path`. */
  options: Record<string, string>;
}

export interface MountOptions extends CallOptions {
  description?: string | null;
  options?: Record<string, string | number> | null;
}

/** A wrapped answer, which can be had once. */
export interface Wrapped {
  token: SecretValue;
  accessor: string;
  /** The seconds that it lives. */
  ttl: number;
  creationTime: string;
  /** The path whose answer is wrapped. If it is another one than expected, somebody has replaced the token. */
  creationPath: string;
}

/** What a wrapping token says of itself without being used up. */
export interface WrappingInfo {
  creationPath: string;
  creationTime: string;
  /** The seconds that it lives from then on. */
  creationTtl: number;
}

export interface JoinOptions extends CallOptions {
  /** The authority that signed the leader's certificate. */
  caPem?: string | null;
  /** The node gets no vote. */
  nonVoter?: boolean | null;
  /** The node tries by itself until it has joined. */
  retry?: boolean | null;
}

/** The members of the cluster, in no certain order. */
export interface RaftConfiguration {
  servers: { nodeId: string; address: string; leader: boolean; voter: boolean }[];
  /** The entry of the Raft log that this stands in. */
  index: number;
}

/** How autopilot sees the cluster. */
export interface AutopilotState {
  healthy: boolean;
  /** How many voters may fail before the quorum is lost. */
  failureTolerance: number;
  /** The id of the leader. */
  leader: string;
  voters: string[];
  /** The members by their ids. */
  servers: Record<string, AutopilotServer>;
}

/** How autopilot sees one member. */
export interface AutopilotServer {
  id: string;
  address: string;
  /** `alive`, or `left`. */
  nodeStatus: string;
  /** `leader`, `voter` or `non-voter`. */
  status: string;
  healthy: boolean;
  /** How long ago it was last heard of, such as `1.01s`. */
  lastContact: string;
  lastIndex: number;
  version: string;
}

/** The settings of autopilot. Durations are written as `10s` or `24h0m0s`. */
export interface AutopilotConfiguration {
  /** Whether dead members are removed. */
  cleanupDeadServers: boolean;
  /** After what silence a member counts as dead; at least a minute. */
  deadServerLastContactThreshold: string;
  /** After what silence a member counts as unwell. */
  lastContactThreshold: string;
  /** How many entries behind the leader's a member counts as unwell. */
  maxTrailingLogs: number;
  /** How many voters are kept when dead ones are removed; at least 3 then. */
  minQuorum: number;
  /** How long a member must have been well before it is given a vote. */
  serverStabilizationTime: string;
}

/** The settings of an AppRole. Times are seconds; 0 stands for the mount's own setting, or for no limit. */
export interface Role {
  /** The names of the policies that its tokens get. */
  tokenPolicies: string[];
  tokenTtl: number;
  tokenMaxTtl: number;
  /** How many requests a token is good for. */
  tokenNumUses: number;
  secretIdTtl: number;
  /** How many log-ins a secret id is good for. */
  secretIdNumUses: number;
}

/** A secret id, told once. */
export interface SecretId {
  secretId: SecretValue;
  /** Names the secret id without being one. */
  accessor: string;
  /** The seconds that it lives; 0 for ever. */
  ttl: number;
  /** How many log-ins it is good for; 0 for any number. */
  numUses: number;
}

/** How long a secret id is valid. */
export interface SecretIdInfo {
  accessor: string;
  creationTime: string;
  /** When it expires; null if it never does. */
  expirationTime: string | null;
  /** For how many seconds it was valid at first; 0 for ever. */
  ttl: number;
  /** How many log-ins are left; 0 for any number. */
  numUses: number;
}
