//! Replay protection for DPoP proofs (RFC 9449, section 11.1) and, if `ANTI_REPLAY_TTL_S` is set, for access tokens.

use std::time::Duration;

use baokit_core::Now;

use super::{Key, Store};
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::settings::Settings;

/// Rejects a replayed DPoP proof: one whose `jti` was already used with the same key.
///
/// `until` is the proof's expiry time, relative to the Unix epoch. This marks the proof as used, so call it after all
/// other checks.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use std::time::Duration;
/// use baokit::service::{Caller, Now, Result, policy::{MemoryStore, replay::check_proof}};
///
/// async fn once(store: &MemoryStore, caller: &Caller, jkt: &str, jti: &str, iat: u64, now: Now) -> Result<()> {
///     check_proof(store, caller, (jkt, jti), Duration::from_secs(iat + 300), now).await
/// }
/// ```
///
/// # Errors
/// [`Code::ProofReplayed`]; [`Code::ProofInvalid`] if the proof has expired; [`Code::ReplayStoreFull`],
/// [`Code::ClockSetBack`], [`Code::StoreUnreachable`].
pub async fn check_proof<S: Store>(
    store: &S,
    caller: &Caller,
    (jkt, jti): (&str, &str),
    until: Duration,
    now: Now,
) -> Result<()> {
    if until <= now.wall {
        // Reject an expired proof: the store would drop its entry immediately, so it could be replayed.
        return Err(Error::new(Code::ProofInvalid).because("the proof is too old"));
    }
    let key = Key::of("proof", &[Some(jkt), Some(jti)]);
    if store.insert_if_absent(&key, &quota_key(caller), until, now).await? {
        Ok(())
    } else {
        // The in-memory store rejects all proofs issued before startup, so this may not be a real replay.
        Err(Error::new(Code::ProofReplayed).because("it was used before, or issued before the service started"))
    }
}

/// Rejects an access token that was used within the last `ANTI_REPLAY_TTL_S`, if that is non-zero. A token is
/// identified by issuer and `jti`, or else by its hash. A caller with neither passes.
///
/// # Errors
/// [`Code::TokenReplayed`]; [`Code::ReplayStoreFull`], [`Code::StoreUnreachable`].
pub async fn check_token<S: Store>(store: &S, settings: &Settings, caller: &Caller, now: Now) -> Result<()> {
    if settings.anti_replay_ttl.is_zero() {
        return Ok(());
    }
    let hash = caller.token_hash.map(|hash| Key::from_bytes(hash).to_hex());
    let key = match (&caller.token_jti, &hash) {
        (Some(jti), _) => Key::of("token", &[caller.issuer.as_deref(), Some(jti)]),
        (None, Some(hash)) => Key::of("token-hash", &[Some(hash)]),
        (None, None) => return Ok(()),
    };
    let rest = caller.end().map(|end| end.saturating_sub(now.wall));
    // The host may vouch for a caller with an expired token. In that case, use the configured TTL.
    let rest = rest.filter(|rest| !rest.is_zero()).unwrap_or(Duration::MAX);
    if store.insert_for(&key, &quota_key(caller), settings.anti_replay_ttl.min(rest), now).await? {
        Ok(())
    } else {
        Err(Error::new(Code::TokenReplayed))
    }
}

/// Identifies the caller for per-caller quotas. Excludes the sender key, since anyone can generate more keys.
fn quota_key(caller: &Caller) -> Key {
    Key::of("caller", &[caller.issuer.as_deref(), caller.subject.as_deref()])
}
