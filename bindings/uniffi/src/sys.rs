//! An operator's tasks: the state of the nodes, unsealing, leases, mounts, policies and wrapping.

mod app_role;
mod raft;
mod table;

use std::collections::HashMap;

use baokit::sys::MountConfig;

use self::table::{Handle, operations};
use crate::answers::*;
use crate::client::Client;
use crate::secret::Hidden;
use crate::timeout::Seconds;
use crate::value::Json;

pub use app_role::AppRole;
pub use raft::Raft;

/// The operations for operators. They go to any node of the client, or to the one that `at` names.
#[derive(Debug, uniffi::Object)]
pub struct Sys(Handle);

#[uniffi::export]
impl Client {
    /// The operations for operators: the state of the nodes, unsealing, Raft, mounts, policies and AppRole.
    pub fn sys(&self) -> Sys {
        Sys(Handle::new(self.0.clone()))
    }
}

#[uniffi::export]
impl Sys {
    /// The same operations on one node, `https://host:port`. If it isn't one of the client's, they fail with `INVALID_NODE`.
    pub fn at(&self, node: String) -> Self {
        Self(self.0.clone().at(node))
    }

    /// The operations on the Raft cluster: members, autopilot and snapshots.
    pub fn raft(&self) -> Raft {
        Raft(self.0.clone())
    }

    /// The operations on AppRole at a mount below `auth/`, usually `approle`.
    #[uniffi::method(default(mount = "approle"))]
    pub fn app_role(&self, mount: String) -> AppRole {
        AppRole(self.0.clone().with_app_role_mount(mount))
    }
}

operations! {
    Sys |handle| sys = handle.sys()?;

    /// Reads the state of a node, even if it is sealed.
    health() -> Health = sys.health();

    /// Reads whether a node is sealed, and how many unseal keys are missing.
    seal_status() -> SealStatus = sys.seal_status();

    /// Reads which node is the leader, as one node sees it.
    leader() -> Leader = sys.leader();

    /// Lists the unsealed nodes, as the leader sees them.
    ha_status() -> Vec<HaNode> = sys.ha_status();

    /// Lists the versions of OpenBao that the cluster has run, oldest first.
    version_history() -> Vec<InstalledVersion> = sys.version_history();

    /// Initialises a new cluster at one node: makes an unseal key in so many shares, of which `threshold` unseal a node, and a
    /// root token. Both are told once. Leave the deadline above 10 s.
    init(shares: u8, threshold: u8) -> Initialization = sys.init(shares, threshold);

    /// Gives a node one share of the unseal key. The last one unseals it.
    unseal(share: String) -> SealStatus = sys.unseal(share);

    /// Discards the shares that a sealed node has received so far.
    reset_unseal() -> SealStatus = sys.reset_unseal();

    /// Reads the age and use of the key that encrypts what the server stores.
    encryption_key() -> EncryptionKey = sys.encryption_key();

    /// Rotates the encryption key. Nobody needs a share for it, and nothing is interrupted.
    rotate_encryption_key() -> () = sys.rotate_encryption_key();

    /// Starts to replace the unseal key by a new one in so many shares, of which `threshold` unseal a node. With auto-unseal it
    /// replaces the recovery key. Give the shares to `rekey`.
    start_rekey(shares: u8, threshold: u8) -> Rekey = sys.start_rekey(shares, threshold);

    /// Gives one share to a rekeying: first those of today's key, then the new ones, which count from then on. Each answer has
    /// the nonce for the next share.
    rekey(share: String, nonce: String) -> Rekey = sys.rekey(share, &nonce);

    /// Reads how far a rekeying is.
    rekey_status() -> Rekey = sys.rekey_status();

    /// Cancels a rekeying, if one is under way. Today's key stays valid.
    cancel_rekey() -> () = sys.cancel_rekey();

    /// Seals one node. It serves no secrets until it is unsealed.
    seal() -> () = sys.seal();

    /// Makes the leader step down, so that another one is elected.
    step_down() -> () = sys.step_down();

    /// Renews a lease for this long from now, up to the engine's limit; without `increment`, for its original length.
    renew_lease(lease_id: String, increment: Option<Seconds> = None) -> Lease =
        sys.renew_lease(&lease_id, increment.map(|time| time.0));

    /// Revokes a lease and what belongs to it, such as a database user.
    revoke_lease(lease_id: String) -> () = sys.revoke_lease(&lease_id);

    /// Reads what the server knows about a lease.
    lookup_lease(lease_id: String) -> LeaseInfo = sys.lookup_lease(&lease_id);

    /// Lists the secrets engines by their mounts, which end in a slash.
    mounts() -> HashMap<String, Mount> = sys.mounts();

    /// Mounts a secrets engine of a kind such as `kv`. KVv2 is `kv` with the option `version` at `2`.
    enable_mount(
        path: String, kind: String, description: String = "", options: Option<HashMap<String, String>> = None
    ) -> () = sys.enable_mount(&path, &mounted(kind, description, options));

    /// Unmounts a secrets engine and deletes all its data.
    disable_mount(path: String) -> () = sys.disable_mount(&path);

    /// Lists the auth methods by their mounts, which end in a slash.
    auths() -> HashMap<String, Mount> = sys.auths();

    /// Mounts an auth method of a kind such as `approle` below `auth/`.
    enable_auth(
        path: String, kind: String, description: String = "", options: Option<HashMap<String, String>> = None
    ) -> () = sys.enable_auth(&path, &mounted(kind, description, options));

    /// Unmounts an auth method and revokes the tokens that it issued.
    disable_auth(path: String) -> () = sys.disable_auth(&path);

    /// Lists the audit devices by their paths, which end in a slash.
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

    /// Reads what the server knows about a token, by its accessor.
    token(accessor: String) -> Token = sys.token(&accessor);

    /// Wraps an object for this long: whoever has the token can read the object once.
    wrap(value: Json, ttl: Seconds) -> Wrapped = sys.wrap(value.0.into_secret()?, ttl.0);

    /// Reads what the server knows about a wrapping token, without using it up.
    wrapping_lookup(token: String) -> WrappingInfo = sys.wrapping_lookup(token);

    /// Exchanges a wrapping token for a new one with the same time to live.
    rewrap(token: String) -> Wrapped = sys.rewrap(token);

    /// Unwraps the answer behind a wrapping token, once, as the whole JSON document; a wrapped object is its `data`.
    unwrap(token: String) -> Hidden = sys.unwrap(token);
}

fn mounted(kind: String, description: String, options: Option<HashMap<String, String>>) -> MountConfig {
    let config = MountConfig::new(kind).description(description);
    options.into_iter().flatten().fold(config, |config, (name, value)| config.option(name, value))
}
