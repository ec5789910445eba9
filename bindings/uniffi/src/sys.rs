//! Administrative operations: node status, unsealing, leases, mounts, policies and wrapping.

mod app_role;
mod raft;
mod table;

use std::collections::HashMap;

use baokit_core::sys::MountConfig;

use self::table::{Handle, operations};
use crate::client::Client;
use crate::results::*;
use crate::secret::Hidden;
use crate::timeout::Seconds;
use crate::value::Json;

pub use app_role::AppRole;
pub use raft::Raft;

/// Administrative operations. They run on any of the client's nodes, or on the one selected with `at`.
#[derive(uniffi::Object)]
pub struct Sys(Handle);

#[uniffi::export]
impl Client {
    /// Returns the administrative operations: node status, unsealing, Raft, mounts, policies and AppRole.
    pub fn sys(&self) -> Sys {
        Sys(Handle::new(self.clone()))
    }
}

#[uniffi::export]
impl Sys {
    /// Restricts the operations to one node, `https://host:port`. They fail with `INVALID_NODE` if it isn't one of the
    /// client's nodes.
    pub fn at(&self, node: String) -> Self {
        Self(self.0.clone().at(node))
    }

    /// Returns the Raft cluster operations: members, autopilot and snapshots.
    pub fn raft(&self) -> Raft {
        Raft(self.0.clone())
    }

    /// Returns the AppRole operations for a mount under `auth/`, by default `approle`.
    #[uniffi::method(default(mount = "approle"))]
    pub fn app_role(&self, mount: String) -> AppRole {
        AppRole(self.0.clone().with_app_role_mount(mount))
    }
}

operations! {
    Sys |handle| sys = handle.sys()?;

    /// Reads the state of a node, even if it is sealed.
    health() -> Health = sys.health();

    /// Reads a node's seal status and unseal progress.
    seal_status() -> SealStatus = sys.seal_status();

    /// Reads which node is the leader, as one node sees it.
    leader() -> Leader = sys.leader();

    /// Lists the unsealed nodes, as the leader sees them.
    ha_status() -> Vec<HaNode> = sys.ha_status();

    /// Lists the versions of OpenBao that the cluster has run, oldest first.
    version_history() -> Vec<InstalledVersion> = sys.version_history();

    /// Initialises a new cluster on one node. Generates a root token and splits the unseal key into `shares`, of which
    /// `threshold` are needed to unseal. The token and the shares are returned only once. Use a timeout above 10 s.
    init(shares: u8, threshold: u8) -> Initialization = sys.init(shares, threshold);

    /// Submits one unseal key share. The node unseals once it reaches the threshold.
    unseal(share: String) -> SealStatus = sys.unseal(share);

    /// Discards the shares that a sealed node has received so far.
    reset_unseal() -> SealStatus = sys.reset_unseal();

    /// Reads the age and usage of the storage encryption key.
    encryption_key() -> EncryptionKey = sys.encryption_key();

    /// Rotates the encryption key. Needs no key shares and causes no downtime.
    rotate_encryption_key() -> () = sys.rotate_encryption_key();

    /// Starts replacing the unseal key, or the recovery key with auto-unseal. The new key is split into `shares`, of
    /// which `threshold` are needed to unseal. Continue with `rekey`.
    start_rekey(shares: u8, threshold: u8) -> Rekey = sys.start_rekey(shares, threshold);

    /// Submits one share to a rekey. Submit the current key's shares first, then the new shares to activate the new
    /// key. Each result contains the nonce for the next share.
    rekey(share: String, nonce: String) -> Rekey = sys.rekey(share, &nonce);

    /// Reads the progress of a rekey.
    rekey_status() -> Rekey = sys.rekey_status();

    /// Cancels a rekey, if one is in progress. The current key stays valid.
    cancel_rekey() -> () = sys.cancel_rekey();

    /// Seals one node. It serves no secrets until it is unsealed.
    seal() -> () = sys.seal();

    /// Makes the leader step down, so that another one is elected.
    step_down() -> () = sys.step_down();

    /// Renews a lease for `increment` from now, up to the engine's limit. The default is its original duration.
    renew_lease(lease_id: String, increment: Option<Seconds> = None) -> Lease =
        sys.renew_lease(&lease_id, increment.map(|time| time.0));

    /// Revokes a lease and its credentials, such as a database user.
    revoke_lease(lease_id: String) -> () = sys.revoke_lease(&lease_id);

    /// Looks up a lease.
    lookup_lease(lease_id: String) -> LeaseInfo = sys.lookup_lease(&lease_id);

    /// Lists the secrets engines by mount path. Paths end in a slash.
    mounts() -> HashMap<String, Mount> = sys.mounts();

    /// Mounts a secrets engine of the given `kind`. For KVv2, use `kv` with the option `version` set to `2`.
    enable_mount(
        path: String, kind: String, description: String = "", options: Option<HashMap<String, String>> = None
    ) -> () = sys.enable_mount(&path, &mount_config(kind, description, options));

    /// Unmounts a secrets engine and deletes all its data.
    disable_mount(path: String) -> () = sys.disable_mount(&path);

    /// Lists the auth methods by mount path. Paths end in a slash.
    auths() -> HashMap<String, Mount> = sys.auths();

    /// Mounts an auth method of the given `kind`, such as `approle`, under `auth/`.
    enable_auth(
        path: String, kind: String, description: String = "", options: Option<HashMap<String, String>> = None
    ) -> () = sys.enable_auth(&path, &mount_config(kind, description, options));

    /// Unmounts an auth method and revokes the tokens that it issued.
    disable_auth(path: String) -> () = sys.disable_auth(&path);

    /// Lists the audit devices by path. Paths end in a slash.
    audit_devices() -> HashMap<String, AuditDevice> = sys.audit_devices();

    /// Lists the names of the ACL policies.
    policies() -> Vec<String> = sys.policies();

    /// Reads the text of a policy, in HCL or JSON as it was written.
    policy(name: String) -> String = sys.policy(&name);

    /// Creates or replaces a policy.
    put_policy(name: String, policy: String) -> () = sys.put_policy(&name, &policy);

    /// Deletes a policy.
    delete_policy(name: String) -> () = sys.delete_policy(&name);

    /// Lists the accessors of all tokens.
    token_accessors() -> Vec<String> = sys.token_accessors();

    /// Looks up a token by its accessor.
    token(accessor: String) -> Token = sys.token(&accessor);

    /// Wraps an object in a single-use token that is valid for `ttl`.
    wrap(value: Json, ttl: Seconds) -> Wrapped = sys.wrap(value.0.into_secret()?, ttl.0);

    /// Looks up a wrapping token without consuming it.
    wrapping_lookup(token: String) -> WrappingInfo = sys.wrapping_lookup(token);

    /// Exchanges a wrapping token for a new one with the same time to live.
    rewrap(token: String) -> Wrapped = sys.rewrap(token);

    /// Consumes a wrapping token and returns the whole wrapped JSON response. A wrapped object is under `data`.
    unwrap(token: String) -> Hidden = sys.unwrap(token);
}

fn mount_config(kind: String, description: String, options: Option<HashMap<String, String>>) -> MountConfig {
    let config = MountConfig::new(kind).description(description);
    options.into_iter().flatten().fold(config, |config, (name, value)| config.option(name, value))
}
