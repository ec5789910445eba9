//! The operator API. It follows the same pattern as [`crate::operations`].

mod app_role;
mod raft;
mod shapes;

use baokit_core::sys::SysHandle;
use baokit_core::{Result, Sys as CoreSys};
use baokit_wasm_host::{FetchHost, Promise, js_error};
use wasm_bindgen::prelude::*;

pub use self::app_role::AppRole;
pub use self::raft::Raft;
use self::shapes::{MountOptions, Number, mount_config, parse_duration, share_count};
use crate::client::Client;
use crate::results::js_result;
use crate::shapes::{CallOptions, IncrementOptions, JsonArg, Path, SecretText, Text, time};

type Handle = SysHandle<Client>;

#[wasm_bindgen]
impl Client {
    /// Returns the operator API.
    #[wasm_bindgen(skip_typescript)]
    pub fn sys(&self) -> Sys {
        Sys(Handle::new(self.clone()))
    }
}

/// The operator API.
#[wasm_bindgen]
pub struct Sys(Handle);

impl Sys {
    /// Like [`Client::run`](crate::Client::run), but passes core's operations for this handle.
    fn run(
        &self,
        options: impl Into<JsValue>,
        operation: impl AsyncFnOnce(CoreSys<'_, FetchHost>) -> Promise + 'static,
    ) -> Promise {
        self.0.client().run(options, |core| {
            let handle = self.0.with_client(core);
            async move { operation(handle.sys().map_err(js_error)?).await }
        })
    }
}

#[wasm_bindgen]
impl Sys {
    /// Directs the operations at one of the client's nodes: `sys.at(url).health()`.
    #[wasm_bindgen(skip_typescript)]
    pub fn at(&self, node: &Text) -> Result<Sys, JsValue> {
        let node = node.text("node")?;
        self.0.client().core().sys().at(&node).map_err(js_error)?;
        Ok(Self(self.0.clone().at(node)))
    }

    /// Returns the Raft operations: members, autopilot and snapshots.
    #[wasm_bindgen(skip_typescript)]
    pub fn raft(&self) -> Raft {
        Raft(self.0.clone())
    }

    /// Returns the AppRole operations for a mount under `auth/`.
    #[wasm_bindgen(js_name = appRole, skip_typescript)]
    pub fn app_role(&self, mount: &Path) -> Result<AppRole, JsValue> {
        Ok(AppRole(self.0.clone().with_app_role_mount(mount.text()?)))
    }

    /// Reads the health of a node, even if it is sealed.
    #[wasm_bindgen(unchecked_return_type = "Promise<Health>")]
    pub fn health(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.health().await))
    }

    /// Reads a node's seal status and unseal progress.
    #[wasm_bindgen(js_name = sealStatus, unchecked_return_type = "Promise<SealStatus>")]
    pub fn seal_status(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.seal_status().await))
    }

    /// Reads which node is the leader, as one node sees it.
    #[wasm_bindgen(unchecked_return_type = "Promise<Leader>")]
    pub fn leader(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.leader().await))
    }

    /// Lists the unsealed nodes, as the leader sees them.
    #[wasm_bindgen(js_name = haStatus, unchecked_return_type = "Promise<HaNode[]>")]
    pub fn ha_status(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.ha_status().await))
    }

    /// Lists the versions of OpenBao that the cluster has run, oldest first.
    #[wasm_bindgen(js_name = versionHistory, unchecked_return_type = "Promise<InstalledVersion[]>")]
    pub fn version_history(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.version_history().await))
    }

    /// Initialises a new cluster on one node. Generates a root token and `shares` key shares, any `threshold` of which
    /// unseal a node. The token and shares are returned only once, and the cluster can't be recovered without them.
    #[wasm_bindgen(unchecked_return_type = "Promise<Initialization>")]
    pub fn init(&self, shares: &Number, threshold: &Number, options: Option<CallOptions>) -> Promise {
        let (shares, threshold) = (share_count(shares, "shares")?, share_count(threshold, "threshold")?);
        self.run(options, async move |sys| js_result(sys.init(shares, threshold).await))
    }

    /// Submits one share of the unseal key. The node unseals when the threshold is reached. Duplicate shares count
    /// once.
    #[wasm_bindgen(unchecked_return_type = "Promise<SealStatus>")]
    pub fn unseal(&self, share: &Text, options: Option<CallOptions>) -> Promise {
        let share = share.text("share")?;
        self.run(options, async move |sys| js_result(sys.unseal(share).await))
    }

    /// Discards the shares that a sealed node has received so far.
    #[wasm_bindgen(js_name = resetUnseal, unchecked_return_type = "Promise<SealStatus>")]
    pub fn reset_unseal(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.reset_unseal().await))
    }

    /// Reads the age and usage of the storage encryption key.
    #[wasm_bindgen(js_name = encryptionKey, unchecked_return_type = "Promise<EncryptionKey>")]
    pub fn encryption_key(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.encryption_key().await))
    }

    /// Rotates the encryption key. This needs no key shares and causes no downtime.
    #[wasm_bindgen(js_name = rotateEncryptionKey, unchecked_return_type = "Promise<void>")]
    pub fn rotate_encryption_key(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.rotate_encryption_key().await))
    }

    /// Starts replacing the unseal key with a new one split into `shares`, of which `threshold` unseal a node. With
    /// auto-unseal, it replaces the recovery key. Submit the shares with `rekey`.
    #[wasm_bindgen(js_name = startRekey, unchecked_return_type = "Promise<Rekey>")]
    pub fn start_rekey(&self, shares: &Number, threshold: &Number, options: Option<CallOptions>) -> Promise {
        let (shares, threshold) = (share_count(shares, "shares")?, share_count(threshold, "threshold")?);
        self.run(options, async move |sys| js_result(sys.start_rekey(shares, threshold).await))
    }

    /// Submits one share to a rekey. Submit the current key's shares first, then the new ones to activate the new key.
    /// Each response contains the nonce for the next share.
    #[wasm_bindgen(unchecked_return_type = "Promise<Rekey>")]
    pub fn rekey(&self, share: &Text, nonce: &Text, options: Option<CallOptions>) -> Promise {
        let (share, nonce) = (share.text("share")?, nonce.text("nonce")?);
        self.run(options, async move |sys| js_result(sys.rekey(share, &nonce).await))
    }

    /// Reads the progress of a rekey.
    #[wasm_bindgen(js_name = rekeyStatus, unchecked_return_type = "Promise<Rekey>")]
    pub fn rekey_status(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.rekey_status().await))
    }

    /// Cancels the rekey in progress, if any. The current key stays valid.
    #[wasm_bindgen(js_name = cancelRekey, unchecked_return_type = "Promise<void>")]
    pub fn cancel_rekey(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.cancel_rekey().await))
    }

    /// Seals one node. It serves no secrets until it is unsealed.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn seal(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.seal().await))
    }

    /// Makes the leader step down, so that another one is elected.
    #[wasm_bindgen(js_name = stepDown, unchecked_return_type = "Promise<void>")]
    pub fn step_down(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.step_down().await))
    }

    /// Renews a lease for `increment` seconds from now (by default, its original duration), up to the engine's limit.
    #[wasm_bindgen(js_name = renewLease, unchecked_return_type = "Promise<Lease>")]
    pub fn renew_lease(&self, lease_id: &Text, options: Option<IncrementOptions>) -> Promise {
        let (lease_id, increment) = (lease_id.text("leaseId")?, time(options.as_deref(), "increment")?);
        self.run(options, async move |sys| js_result(sys.renew_lease(&lease_id, increment).await))
    }

    /// Revokes a lease and its credentials, such as a database user. Succeeds if the lease doesn't exist.
    #[wasm_bindgen(js_name = revokeLease, unchecked_return_type = "Promise<void>")]
    pub fn revoke_lease(&self, lease_id: &Text, options: Option<CallOptions>) -> Promise {
        let lease_id = lease_id.text("leaseId")?;
        self.run(options, async move |sys| js_result(sys.revoke_lease(&lease_id).await))
    }

    /// Looks up a lease.
    #[wasm_bindgen(js_name = lookupLease, unchecked_return_type = "Promise<LeaseInfo>")]
    pub fn lookup_lease(&self, lease_id: &Text, options: Option<CallOptions>) -> Promise {
        let lease_id = lease_id.text("leaseId")?;
        self.run(options, async move |sys| js_result(sys.lookup_lease(&lease_id).await))
    }

    /// Lists the secrets engines, keyed by mount path with a trailing slash.
    #[wasm_bindgen(unchecked_return_type = "Promise<Record<string, Mount>>")]
    pub fn mounts(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.mounts().await))
    }

    /// Mounts a secrets engine of type `kind`. For KVv2, use `kv` with `{ options: { version: 2 } }`.
    #[wasm_bindgen(js_name = enableMount, unchecked_return_type = "Promise<void>")]
    pub fn enable_mount(&self, path: &Path, kind: &Text, options: Option<MountOptions>) -> Promise {
        let (path, config) = (path.text()?, mount_config(kind, options.as_ref())?);
        self.run(options, async move |sys| js_result(sys.enable_mount(&path, &config).await))
    }

    /// Unmounts a secrets engine and deletes all its data. Succeeds if the mount doesn't exist.
    #[wasm_bindgen(js_name = disableMount, unchecked_return_type = "Promise<void>")]
    pub fn disable_mount(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, async move |sys| js_result(sys.disable_mount(&path).await))
    }

    /// Lists the auth methods, keyed by mount path with a trailing slash.
    #[wasm_bindgen(unchecked_return_type = "Promise<Record<string, Mount>>")]
    pub fn auths(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.auths().await))
    }

    /// Mounts an auth method of type `kind`, such as `approle`, under `auth/`.
    #[wasm_bindgen(js_name = enableAuth, unchecked_return_type = "Promise<void>")]
    pub fn enable_auth(&self, path: &Path, kind: &Text, options: Option<MountOptions>) -> Promise {
        let (path, config) = (path.text()?, mount_config(kind, options.as_ref())?);
        self.run(options, async move |sys| js_result(sys.enable_auth(&path, &config).await))
    }

    /// Unmounts an auth method and revokes the tokens that it issued.
    #[wasm_bindgen(js_name = disableAuth, unchecked_return_type = "Promise<void>")]
    pub fn disable_auth(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, async move |sys| js_result(sys.disable_auth(&path).await))
    }

    /// Lists the audit devices, keyed by path with a trailing slash.
    #[wasm_bindgen(js_name = auditDevices, unchecked_return_type = "Promise<Record<string, AuditDevice>>")]
    pub fn audit_devices(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.audit_devices().await))
    }

    /// Lists the names of the ACL policies.
    #[wasm_bindgen(unchecked_return_type = "Promise<string[]>")]
    pub fn policies(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.policies().await))
    }

    /// Reads the text of a policy, in HCL or JSON as it was written.
    #[wasm_bindgen(unchecked_return_type = "Promise<string>")]
    pub fn policy(&self, name: &Text, options: Option<CallOptions>) -> Promise {
        let name = name.text("name")?;
        self.run(options, async move |sys| js_result(sys.policy(&name).await))
    }

    /// Creates or replaces a policy. Standbys apply it up to 100 ms later.
    #[wasm_bindgen(js_name = putPolicy, unchecked_return_type = "Promise<void>")]
    pub fn put_policy(&self, name: &Text, policy: &Text, options: Option<CallOptions>) -> Promise {
        let (name, policy) = (name.text("name")?, policy.text("policy")?);
        self.run(options, async move |sys| js_result(sys.put_policy(&name, &policy).await))
    }

    /// Deletes a policy. Succeeds if the policy doesn't exist.
    #[wasm_bindgen(js_name = deletePolicy, unchecked_return_type = "Promise<void>")]
    pub fn delete_policy(&self, name: &Text, options: Option<CallOptions>) -> Promise {
        let name = name.text("name")?;
        self.run(options, async move |sys| js_result(sys.delete_policy(&name).await))
    }

    /// Lists the accessors of all tokens.
    #[wasm_bindgen(js_name = tokenAccessors, unchecked_return_type = "Promise<string[]>")]
    pub fn token_accessors(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |sys| js_result(sys.token_accessors().await))
    }

    /// Looks up a token by its accessor.
    #[wasm_bindgen(unchecked_return_type = "Promise<Token>")]
    pub fn token(&self, accessor: &Text, options: Option<CallOptions>) -> Promise {
        let accessor = accessor.text("accessor")?;
        self.run(options, async move |sys| js_result(sys.token(&accessor).await))
    }

    /// Wraps an object for `ttl` seconds. The returned token can unwrap it once.
    #[wasm_bindgen(unchecked_return_type = "Promise<Wrapped>")]
    pub fn wrap(&self, value: &JsonArg, ttl: &Number, options: Option<CallOptions>) -> Promise {
        let (value, ttl) = (value.secret()?, parse_duration(ttl, "ttl")?);
        self.run(options, async move |sys| js_result(sys.wrap(value, ttl).await))
    }

    /// Looks up a wrapping token without consuming it.
    #[wasm_bindgen(js_name = wrappingLookup, unchecked_return_type = "Promise<WrappingInfo>")]
    pub fn wrapping_lookup(&self, token: &SecretText, options: Option<CallOptions>) -> Promise {
        let token = token.text("token")?;
        self.run(options, async move |sys| js_result(sys.wrapping_lookup(token).await))
    }

    /// Exchanges a wrapping token for a new one with the same time to live.
    #[wasm_bindgen(unchecked_return_type = "Promise<Wrapped>")]
    pub fn rewrap(&self, token: &SecretText, options: Option<CallOptions>) -> Promise {
        let token = token.text("token")?;
        self.run(options, async move |sys| js_result(sys.rewrap(token).await))
    }

    /// Consumes a wrapping token and returns the whole wrapped response. An object from `wrap` is in its `data` field.
    #[wasm_bindgen(unchecked_return_type = "Promise<SecretValue>")]
    pub fn unwrap(&self, token: &SecretText, options: Option<CallOptions>) -> Promise {
        let token = token.text("token")?;
        self.run(options, async move |sys| js_result(sys.unwrap(token).await))
    }
}
