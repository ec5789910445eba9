//! The keys that protect the storage: the encryption key, and the shares that unseal it.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Sys;
use crate::call::{Answer, Call, Replay};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::SecretValue;

impl<'a, H: Host> Sys<'a, H> {
    /// Reads the age and use of the key that encrypts what the server stores.
    ///
    /// End point: `GET sys/key-status`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"term":2,"install_time":"2026-01-01T00:00:00Z","encryptions":1234}}"#);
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
        self.run(Call::get("sys/key-status", Answer::data)?.of_cluster()).await
    }

    /// Rotates the encryption key: the server encrypts with a new one from then on, and keeps the old ones to decrypt what
    /// is there. Nobody needs a share for it, and nothing is interrupted. OpenBao also does this by itself before a key
    /// was used too often.
    ///
    /// End point: `POST sys/rotate`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering("{}");
    /// client.sys().rotate_encryption_key().await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn rotate_encryption_key(self) -> Result<()> {
        // A second one does no harm.
        self.run(Call::post("sys/rotate", Replay::Repeatable, Value::Null, Answer::nothing)?.of_cluster()).await
    }

    /// Starts to replace the unseal key by a new one in so many shares, of which `threshold` unseal a node. With
    /// auto-unseal it replaces the recovery key.
    ///
    /// Then give the shares of today's key to [`Sys::rekey`]. The last one returns the new shares: hand them out, and give
    /// `threshold` of them to [`Sys::rekey`] too. Only then the new key counts, so that no lost answer costs the cluster.
    /// The leader keeps the progress in memory: after an election, start again.
    ///
    /// End points: `GET sys/leader`, `GET sys/seal-status`, `POST sys/rotate/root/init`; with auto-unseal `recovery` instead
    /// of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft","data":{"started":true,"nonce":"2dbd10f1","t":3,"n":5,"progress":0,"required":1}}"#);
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
    /// [`RequestRejected`](crate::Code::RequestRejected) where one is under way, or for numbers that don't fit;
    /// [`InvalidNode`](crate::Code::InvalidNode) behind a load balancer, since only the leader can do it.
    pub async fn start_rekey(self, shares: u8, threshold: u8) -> Result<Rekey> {
        let place = self.rekeying().await?;
        let body = json!({ "secret_shares": shares, "secret_threshold": threshold, "require_verification": true });
        Ok(Rekey::new(shares, threshold).after(place.post("init", body).await?))
    }

    /// Gives one share to a rekeying: first those of today's key, then the new ones. `nonce` names the rekeying, so that no
    /// share gets into another one; each answer has the nonce for the next share.
    ///
    /// End points: `GET sys/leader`, `GET sys/seal-status`, `GET sys/rotate/root/init`, and `POST sys/rotate/root/update` or
    /// `POST sys/rotate/root/verify`; with auto-unseal `recovery` instead of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft","data":{"started":true,"nonce":"2dbd10f1","t":3,"n":5,"progress":1,"required":3}}"#);
    /// let state = client.sys().rekey_status().await?;
    /// let state = client.sys().rekey("c2hhcmUtMQ==", &state.nonce).await?;
    /// println!("{} of {} shares given", state.progress, state.required);
    /// # assert_eq!(state.required, 3);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) for another rekeying's nonce, a share that was given already, and
    /// where the shares don't fit together; [`Indeterminate`](crate::Code::Indeterminate) where the answer was lost: if it
    /// had the new shares, cancel the rekeying and start again. [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn rekey(self, share: impl Into<SecretValue>, nonce: &str) -> Result<Rekey> {
        let place = self.rekeying().await?;
        let (state, verifies) = place.state().await?;
        if !state.started || state.nonce != nonce {
            let reason =
                if state.started { "the nonce belongs to another rekeying" } else { "no rekeying is under way" };
            return Err(Error::new(Code::RequestRejected).about(place.path).because(reason));
        }
        let mut body = json!({ "nonce": nonce });
        if let Some(body) = body.as_object_mut() {
            body.insert("key".to_owned(), share.into().take());
        }
        Ok(state.after(place.post(if verifies { "verify" } else { "update" }, body).await?))
    }

    /// Reads how far a rekeying is.
    ///
    /// End points: `GET sys/leader`, `GET sys/seal-status`, `GET sys/rotate/root/init`, `GET sys/rotate/root/verify`; with
    /// auto-unseal `recovery` instead of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft","data":{"started":false,"t":0,"n":0,"required":3}}"#);
    /// assert!(!client.sys().rekey_status().await?.started);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn rekey_status(self) -> Result<Rekey> {
        Ok(self.rekeying().await?.state().await?.0)
    }

    /// Cancels a rekeying, if one is under way. Today's key stays valid.
    ///
    /// End points: `GET sys/leader`, `GET sys/seal-status`, `DELETE sys/rotate/root/init`; with auto-unseal `recovery` instead
    /// of `root`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":true,"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft"}"#);
    /// client.sys().cancel_rekey().await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::rekey_status`].
    pub async fn cancel_rekey(self) -> Result<()> {
        let Rekeying { leader, path } = self.rekeying().await?;
        leader.run(Call::delete(&format!("{path}/init"))?.of_cluster()).await
    }

    /// Where rekeying takes place. Standbys would keep a progress of their own.
    async fn rekeying(self) -> Result<Rekeying<'a, H>> {
        let leader = self.at_leader().await?;
        let is_recovery = leader.seal_status().await?.recovery_seal;
        Ok(Rekeying { leader, path: if is_recovery { "sys/rotate/recovery" } else { "sys/rotate/root" } })
    }
}

struct Rekeying<'a, H> {
    leader: Sys<'a, H>,
    path: &'static str,
}

impl<H: Host> Rekeying<'_, H> {
    /// A share that comes twice is an error, and so is a second start.
    async fn post(&self, end_point: &str, body: Value) -> Result<Told> {
        let call = Call::post(&format!("{}/{end_point}", self.path), Replay::Unsafe, body, Answer::data)?;
        self.leader.run(call.of_cluster()).await
    }

    async fn get(&self, end_point: &str) -> Result<Told> {
        self.leader.run(Call::get(&format!("{}/{end_point}", self.path), Answer::data)?.of_cluster()).await
    }

    /// How far it is, and whether the new shares are being given.
    async fn state(&self) -> Result<(Rekey, bool)> {
        let mut told = self.get("init").await?;
        let verifies = !told.verification_nonce.is_empty();
        if verifies {
            told = self.get("verify").await?;
        }
        Ok((Rekey::new(0, 0).after(told), verifies))
    }
}

/// What the server says of a rekeying. Each end point leaves some of it out.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Told {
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

/// How far a rekeying is. See [`Sys::start_rekey`](crate::Sys::start_rekey).
#[derive(Clone)]
#[non_exhaustive]
pub struct Rekey {
    /// Whether one is under way. False once the new key counts.
    pub started: bool,
    /// The nonce for the next share.
    pub nonce: String,
    /// How many shares the new key has.
    pub shares: u8,
    /// How many of them will unseal a node.
    pub threshold: u8,
    /// How many shares were given: of today's key, or of the new one once that has been made.
    pub progress: u8,
    /// How many are needed.
    pub required: u8,
    /// The shares of the new key, in base64. They are told once, in the answer to the last share of today's key.
    pub new_shares: Vec<SecretValue>,
}

impl Rekey {
    fn new(shares: u8, threshold: u8) -> Self {
        let (nonce, new_shares) = (String::new(), Vec::new());
        Self { started: false, nonce, shares, threshold, progress: 0, required: 0, new_shares }
    }

    /// The state after this answer.
    fn after(self, told: Told) -> Self {
        let is_made = !told.keys_base64.is_empty();
        if told.complete && !is_made {
            return Self { started: false, nonce: String::new(), progress: self.required, ..self };
        }
        let (shares, threshold) = if told.t > 0 { (told.n, told.t) } else { (self.shares, self.threshold) };
        Self {
            started: told.started || is_made,
            nonce: if is_made { told.verification_nonce } else { told.nonce },
            shares,
            threshold,
            progress: told.progress,
            required: if told.required > 0 { told.required } else { threshold },
            new_shares: told.keys_base64,
        }
    }
}

impl fmt::Debug for Rekey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rekey({} of {} shares given, {} new ones)", self.progress, self.required, self.new_shares.len())
    }
}

/// The key that encrypts what the server stores. See [`Sys::encryption_key`](crate::Sys::encryption_key).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EncryptionKey {
    /// Its number; each rotation adds one.
    pub term: u64,
    /// Since when it is used: RFC 3339.
    pub install_time: String,
    /// How often it was used.
    pub encryptions: u64,
}
