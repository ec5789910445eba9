//! The keys that protect the storage: the encryption key and the unseal key.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Sys;
use crate::call::{Call, RetrySafety, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::SecretValue;

impl<'a, H: Host> Sys<'a, H> {
    /// Reads the age and usage of the storage encryption key.
    ///
    /// Endpoint: `GET sys/key-status`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"term":2,"install_time":"2026-01-01T00:00:00Z","encryptions":1234}}"#);
    /// let key = client.sys().encryption_key().await?;
    /// println!("key {} since {}, used {} times", key.term, key.install_time, key.encryptions);
    /// # assert_eq!(key.term, 2);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn encryption_key(self) -> Result<EncryptionKey> {
        self.run_traced("sys.encryption_key", Call::get("sys/key-status", ServerResponse::data)?.without_namespace())
            .await
    }

    /// Rotates the storage encryption key. The server encrypts new data with the new key, and keeps the old keys for
    /// decryption. This needs no shares and causes no downtime. OpenBao also rotates the key automatically before it
    /// reaches its usage limit.
    ///
    /// Endpoint: `POST sys/rotate`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning("{}");
    /// client.sys().rotate_encryption_key().await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn rotate_encryption_key(self) -> Result<()> {
        // Safe to retry: a second rotation is harmless.
        let call = Call::post("sys/rotate", RetrySafety::Repeatable, Value::Null, ServerResponse::discard_body)?
            .without_namespace();
        self.run_traced("sys.rotate_encryption_key", call).await
    }

    /// Starts a rekey, which replaces the unseal key. The new key has `shares` shares, of which `threshold` unseal a
    /// node. With auto-unseal, this replaces the recovery key.
    ///
    /// Next, submit the shares of the current key to [`Sys::rekey`]. The last call returns the new shares. Distribute
    /// them, and submit `threshold` of them to [`Sys::rekey`] too. The new key takes effect only then, so a lost
    /// response can't lock you out. The leader keeps the progress in memory, so start again after an election.
    ///
    /// Endpoints: `GET sys/leader`, `GET sys/seal-status`, `POST sys/rotate/root/init`; with auto-unseal `recovery`
    /// instead of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft","data":{"started":true,"nonce":"2dbd10f1","t":3,"n":5,"progress":0,"required":1}}"#);
    /// # let old_shares = ["c2hhcmUtMQ=="];
    /// let mut state = client.sys().start_rekey(5, 3).await?;
    /// for share in old_shares {
    ///     state = client.sys().rekey(share, &state.nonce).await?;
    /// }
    /// for share in state.new_shares.clone() { // store them first
    ///     state = client.sys().rekey(share, &state.nonce).await?;
    /// }
    /// # assert_eq!(state.threshold, 3);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if a rekey is in progress or the numbers are invalid;
    /// [`InvalidNode`](crate::Code::InvalidNode) behind a load balancer, because only the leader can rekey.
    pub async fn start_rekey(self, shares: u8, threshold: u8) -> Result<Rekey> {
        let work = async {
            let target = self.rekey_target().await?;
            let body = json!({ "secret_shares": shares, "secret_threshold": threshold, "require_verification": true });
            Ok(Rekey::new(shares, threshold).with_response(target.post("init", body).await?))
        };
        self.client.span("sys.start_rekey", "").run(work).await
    }

    /// Submits one share to a rekey: first those of the current key, then the new ones. `nonce` identifies the rekey,
    /// so that a share can't end up in a different one. Each result has the nonce for the next share.
    ///
    /// Endpoints: `GET sys/leader`, `GET sys/seal-status`, `GET sys/rotate/root/init`, and
    /// `POST sys/rotate/root/update` or `POST sys/rotate/root/verify`; with auto-unseal `recovery` instead of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft","data":{"started":true,"nonce":"2dbd10f1","t":3,"n":5,"progress":1,"required":3}}"#);
    /// let state = client.sys().rekey_status().await?;
    /// let state = client.sys().rekey("c2hhcmUtMQ==", &state.nonce).await?;
    /// println!("{} of {} shares given", state.progress, state.required);
    /// # assert_eq!(state.required, 3);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) for a wrong nonce, a duplicate share, or shares that don't
    /// combine; [`Indeterminate`](crate::Code::Indeterminate) if the response was lost (if it contained the new shares,
    /// cancel the rekey and start again); [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn rekey(self, share: impl Into<SecretValue>, nonce: &str) -> Result<Rekey> {
        let work = async {
            let target = self.rekey_target().await?;
            let (state, is_verifying) = target.state().await?;
            if !state.started || state.nonce != nonce {
                let reason =
                    if state.started { "the nonce belongs to another rekey" } else { "no rekey is in progress" };
                let error = Error::new(Code::RequestRejected).about(target.path).because(reason);
                return Err(error.with_advice("check the rekey's status, and use its nonce or start a new one"));
            }
            let mut body = json!({ "nonce": nonce });
            if let Some(body) = body.as_object_mut() {
                body.insert("key".to_owned(), share.into().take());
            }
            Ok(state.with_response(target.post(if is_verifying { "verify" } else { "update" }, body).await?))
        };
        self.client.span("sys.rekey", "").run(work).await
    }

    /// Reads the progress of a rekey.
    ///
    /// Endpoints: `GET sys/leader`, `GET sys/seal-status`, `GET sys/rotate/root/init`, `GET sys/rotate/root/verify`;
    /// with auto-unseal `recovery` instead of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft","data":{"started":false,"t":0,"n":0,"required":3}}"#);
    /// assert!(!client.sys().rekey_status().await?.started);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn rekey_status(self) -> Result<Rekey> {
        self.client.span("sys.rekey_status", "").run(async { Ok(self.rekey_target().await?.state().await?.0) }).await
    }

    /// Cancels the rekey in progress, if any. The current key stays valid.
    ///
    /// Endpoints: `GET sys/leader`, `GET sys/seal-status`, `DELETE sys/rotate/root/init`; with auto-unseal `recovery`
    /// instead of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft"}"#);
    /// client.sys().cancel_rekey().await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::rekey_status`].
    pub async fn cancel_rekey(self) -> Result<()> {
        let work = async {
            let RekeyTarget { leader, path } = self.rekey_target().await?;
            leader.run(Call::delete(&format!("{path}/init"))?.without_namespace()).await
        };
        self.client.span("sys.cancel_rekey", "").run(work).await
    }

    /// Returns the node and path for rekey requests. They must go to the leader, because a standby tracks rekey
    /// progress separately.
    async fn rekey_target(self) -> Result<RekeyTarget<'a, H>> {
        let leader = self.at_leader().await?;
        let is_recovery = leader.run(super::cluster::seal_status_call()?).await?.recovery_seal;
        Ok(RekeyTarget { leader, path: if is_recovery { "sys/rotate/recovery" } else { "sys/rotate/root" } })
    }
}

/// Where rekey requests go: the leader, and the API path for either the unseal key or the recovery key.
struct RekeyTarget<'a, H> {
    leader: Sys<'a, H>,
    path: &'static str,
}

impl<H: Host> RekeyTarget<'_, H> {
    /// Sends a rekey step. It is never retried, because the server rejects a duplicate share or a second start.
    async fn post(&self, endpoint: &str, body: Value) -> Result<RekeyResponse> {
        let call = Call::post(&format!("{}/{endpoint}", self.path), RetrySafety::Unsafe, body, ServerResponse::data)?;
        self.leader.run(call.without_namespace()).await
    }

    async fn get(&self, endpoint: &str) -> Result<RekeyResponse> {
        self.leader
            .run(Call::get(&format!("{}/{endpoint}", self.path), ServerResponse::data)?.without_namespace())
            .await
    }

    /// Returns the progress, and whether the rekey is verifying the new shares.
    async fn state(&self) -> Result<(Rekey, bool)> {
        let mut response = self.get("init").await?;
        let is_verifying = !response.verification_nonce.is_empty();
        if is_verifying {
            response = self.get("verify").await?;
        }
        Ok((Rekey::new(0, 0).with_response(response), is_verifying))
    }
}

/// The response of a rekey endpoint. Each endpoint omits some of the fields.
#[derive(Default, Deserialize)]
#[serde(default)]
struct RekeyResponse {
    started: bool,
    complete: bool,
    nonce: String,
    verification_nonce: String,
    n: u8,
    t: u8,
    progress: u8,
    required: u8,
    keys_base64: Vec<SecretValue>,
}

/// The progress of a rekey. See [`Sys::start_rekey`](crate::Sys::start_rekey).
#[derive(Clone)]
#[non_exhaustive]
pub struct Rekey {
    /// Whether a rekey is in progress. A rekey ends when the new key takes effect.
    pub started: bool,
    /// The nonce to submit with the next share.
    pub nonce: String,
    /// How many shares the new key has.
    pub shares: u8,
    /// How many shares of the new key are needed to reconstruct it.
    pub threshold: u8,
    /// The number of shares submitted so far. It counts the new key's shares once that key has been generated.
    pub progress: u8,
    /// The number of shares needed to complete the current step.
    pub required: u8,
    /// The shares of the new key, in base64. Empty except in the result for the last required share of the current key.
    pub new_shares: Vec<SecretValue>,
}

impl Rekey {
    fn new(shares: u8, threshold: u8) -> Self {
        let nonce = String::new();
        let new_shares = Vec::new();
        Self { started: false, nonce, shares, threshold, progress: 0, required: 0, new_shares }
    }

    /// Returns the state updated from `response`.
    fn with_response(self, response: RekeyResponse) -> Self {
        let has_new_shares = !response.keys_base64.is_empty();
        if response.complete && !has_new_shares {
            return Self { started: false, nonce: String::new(), progress: self.required, ..self };
        }
        let (shares, threshold) = if response.t > 0 { (response.n, response.t) } else { (self.shares, self.threshold) };
        Self {
            started: response.started || has_new_shares,
            nonce: if has_new_shares { response.verification_nonce } else { response.nonce },
            shares,
            threshold,
            progress: response.progress,
            required: if response.required > 0 { response.required } else { threshold },
            new_shares: response.keys_base64,
        }
    }
}

impl fmt::Debug for Rekey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rekey({} of {} shares given, {} new ones)", self.progress, self.required, self.new_shares.len())
    }
}

/// The status of the storage encryption key. See [`Sys::encryption_key`](crate::Sys::encryption_key).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EncryptionKey {
    /// The key's sequence number, which each rotation increments.
    pub term: u64,
    /// When the key was installed (RFC 3339).
    pub install_time: String,
    /// The number of encryptions performed with the key.
    pub encryptions: u64,
}
