// The methods of `client.sys()`, `sys().raft()` and `sys().appRole(mount)`.

import { borrow, call, invoke, operate, release } from "./boundary.js";

/** @import { ClientOwner } from "./client-owner.js" */
/**
 * @typedef {(client: any) => any} Open Creates the wasm object, which is freed after each call.
 * @typedef {Readonly<Record<string, (...values: unknown[]) => unknown>>} Methods
 */

/** @param {ClientOwner} owner @param {Open} open @returns {Methods} */
export function sys(owner, open) {
  const run = runner("sys", owner, open);
  return Object.freeze({
    at: (node) => sys(owner, (client) => borrow(open(client), (raw) => raw.at(node))),
    raft: () => raft(owner, (client) => borrow(open(client), (raw) => raw.raft())),
    appRole: (mount) => appRole(owner, (client) => borrow(open(client), (raw) => raw.appRole(mount))),
    health: (options) => run("health", options),
    sealStatus: (options) => run("sealStatus", options),
    leader: (options) => run("leader", options),
    haStatus: (options) => run("haStatus", options),
    versionHistory: (options) => run("versionHistory", options),
    init: (shares, threshold, options) => run("init", shares, threshold, options),
    unseal: (share, options) => run("unseal", share, options),
    resetUnseal: (options) => run("resetUnseal", options),
    encryptionKey: (options) => run("encryptionKey", options),
    rotateEncryptionKey: (options) => run("rotateEncryptionKey", options),
    startRekey: (shares, threshold, options) => run("startRekey", shares, threshold, options),
    rekey: (share, nonce, options) => run("rekey", share, nonce, options),
    rekeyStatus: (options) => run("rekeyStatus", options),
    cancelRekey: (options) => run("cancelRekey", options),
    seal: (options) => run("seal", options),
    stepDown: (options) => run("stepDown", options),
    renewLease: (leaseId, options) => run("renewLease", leaseId, options),
    revokeLease: (leaseId, options) => run("revokeLease", leaseId, options),
    lookupLease: (leaseId, options) => run("lookupLease", leaseId, options),
    mounts: (options) => run("mounts", options),
    enableMount: (path, kind, options) => run("enableMount", path, kind, options),
    disableMount: (path, options) => run("disableMount", path, options),
    auths: (options) => run("auths", options),
    enableAuth: (path, kind, options) => run("enableAuth", path, kind, options),
    disableAuth: (path, options) => run("disableAuth", path, options),
    auditDevices: (options) => run("auditDevices", options),
    policies: (options) => run("policies", options),
    policy: (name, options) => run("policy", name, options),
    putPolicy: (name, policy, options) => run("putPolicy", name, policy, options),
    deletePolicy: (name, options) => run("deletePolicy", name, options),
    tokenAccessors: (options) => run("tokenAccessors", options),
    token: (accessor, options) => run("token", accessor, options),
    wrap: (value, ttl, options) => run("wrap", value, ttl, options),
    wrappingLookup: (token, options) => run("wrappingLookup", token, options),
    rewrap: (token, options) => run("rewrap", token, options),
    unwrap: (token, options) => run("unwrap", token, options),
  });
}

/** @param {ClientOwner} owner @param {Open} open @returns {Methods} */
function raft(owner, open) {
  const run = runner("raft", owner, open);
  return Object.freeze({
    join: (leader, options) => run("join", leader, options),
    configuration: (options) => run("configuration", options),
    removePeer: (id, options) => run("removePeer", id, options),
    promote: (id, options) => run("promote", id, options),
    demote: (id, options) => run("demote", id, options),
    autopilotState: (options) => run("autopilotState", options),
    autopilotConfiguration: (options) => run("autopilotConfiguration", options),
    setAutopilotConfiguration: (configuration, options) => run("setAutopilotConfiguration", configuration, options),
    snapshot: (options) => run("snapshot", options),
    restore: (snapshot, options) => run("restore", snapshot, options),
    restoreForce: (snapshot, options) => run("restoreForce", snapshot, options),
  });
}

/** @param {ClientOwner} owner @param {Open} open @returns {Methods} */
function appRole(owner, open) {
  const run = runner("appRole", owner, open);
  return Object.freeze({
    roles: (options) => run("roles", options),
    role: (name, options) => run("role", name, options),
    putRole: (name, role, options) => run("putRole", name, role, options),
    deleteRole: (name, options) => run("deleteRole", name, options),
    roleId: (name, options) => run("roleId", name, options),
    secretId: (name, options) => run("secretId", name, options),
    wrappedSecretId: (name, ttl, options) => run("wrappedSecretId", name, ttl, options),
    secretIdAccessors: (name, options) => run("secretIdAccessors", name, options),
    secretIdInfo: (name, accessor, options) => run("secretIdInfo", name, accessor, options),
    destroySecretId: (name, accessor, options) => run("destroySecretId", name, accessor, options),
  });
}

/**
 * Returns a function that runs an operation by name. Throws immediately if the node or the mount is invalid.
 * @param {string} label @param {ClientOwner} owner @param {Open} open @returns {(name: string, ...values: unknown[]) => Promise<unknown>}
 */
function runner(label, owner, open) {
  call(() => release(owner.use(open)));
  return (name, ...values) => operate(() => owner.use((client) => borrow(open(client), (raw) => invoke(label, raw, name, values))));
}
