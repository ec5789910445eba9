//! Checks that a change goes to a KVv2 mount, and a KVv1 read to a KVv1 mount.
//!
//! KVv1 treats `data/`, `delete/` and so on as ordinary path segments: it stores a write at the wrong path, and
//! acknowledges a deletion that deletes nothing. Also, `team/data/x` may be a secret of a mount named `team/data`. So
//! the client looks up each mount before its first change there, unless a response from the mount has contained
//! versions, which only KVv2 has. A token with any capability below the mount may look it up, so the engine stays
//! unknown only if a proxy blocks `sys/`.

use std::sync::Arc;

use super::{Client, Operation};
use crate::call::kv2::mount::{self, MountInfo};
use crate::call::kv2::{self, SecretLocation};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::route::Route;

impl<H: Host> Client<H> {
    /// Records that the server has reported a KVv2 engine at exactly `mount`, so that it isn't looked up again. It is
    /// public for the `baokit` command, which lists the mounts first, and isn't part of the stable API.
    #[doc(hidden)]
    pub fn record_kv2_mount(&self, mount: &str) {
        self.shared.with(|session| session.mounts.record_kv2(mount));
    }
}

impl<H: Host> Operation<'_, H> {
    /// Rejects a change to a mount that isn't KVv2, before it is sent.
    pub(super) async fn check_mount(&self, at: SecretLocation<'_>) -> Result<()> {
        self.acquire_slot().await?;
        if at.is_ambiguous() {
            return self.require_kv2(at).await;
        }
        // Skip the lookup if a version of the secret has been seen, since only KVv2 has versions.
        let is_seen = self.with_session(|session| session.last_seen(&at.key()).0.version > 0);
        if is_seen || self.is_kv2(at).await? {
            return Ok(());
        }
        // The engine is unknown. If it is KVv1, the change could destroy a secret stored at the request's path. So send
        // a KVv2 read first, which fails if it finds a KVv1 secret there.
        match self.send(&kv2::read_call(at, None), Route::Any).await {
            Err(error) if error.code() != Code::PermissionDenied => Err(error),
            _ => Ok(()),
        }
    }

    /// Fails unless the mount is confirmed as KVv2. Used for requests that could reach a secret of another mount.
    pub(super) async fn require_kv2(&self, at: SecretLocation<'_>) -> Result<()> {
        if self.is_kv2(at).await? {
            return Ok(());
        }
        let reason = "this path may belong to another mount, and sys/internal/ui/mounts is unavailable";
        Err(Error::new(Code::MountNotFound).about(at.key()).because(reason))
    }

    /// Returns `true` if KVv2 is mounted at exactly this path, and `false` if that can't be determined.
    ///
    /// Fails if another engine is mounted there, or nothing is.
    pub(super) async fn is_kv2(&self, at: SecretLocation<'_>) -> Result<bool> {
        let (mount, _) = at.parts();
        if let Some(known) = self.with_session(|session| session.mounts.is_kv2(mount)) {
            return Ok(known);
        }
        let find = mount::find(mount);
        let found = self.send_consistent_read(&find.spec).await;
        let is_truncated = found.as_ref().is_ok_and(|(response, _)| response.is_truncated());
        let is_kv2 = match found.and_then(|(response, summary)| self.annotate_result(find.parse(response), summary)) {
            Ok((found, summary)) if !self.is_mounted_at(&found, mount) => {
                let error = Error::new(Code::MountNotFound).about(at.key()).because(found.suggestion_for(mount));
                return Err(self.annotate_error(&summary, error));
            }
            Ok((found, _)) => Some(found.is_kv2),
            Err(error) if error.code() == Code::PermissionDenied => match self.find_in_child_namespaces(mount).await {
                Some(found) => Some(found.is_kv2),
                None => return Err(self.explain_denied_lookup(at).await),
            },
            Err(error) if is_endpoint_unavailable(&error) || self.is_inline_auth_refused(&error) => {
                match self.send(&mount::probe_kv2(at), Route::Any).await {
                    Ok((true, _)) => Some(true),
                    Ok((false, summary)) => return Err(self.annotate_error(&summary, mount::wrong_engine_error(at))),
                    Err(error) if is_endpoint_unavailable(&error) || error.code() == Code::PermissionDenied => None,
                    Err(error) => return Err(error),
                }
            }
            Err(error) => return Err(error),
        };
        if is_kv2 == Some(false) {
            return Err(mount::wrong_engine_error(at));
        }
        if is_kv2.is_some() || !is_truncated {
            self.with_session(|session| session.mounts.record_lookup(mount, is_kv2.is_some()));
        }
        Ok(is_kv2.is_some())
    }

    /// Fails unless the server confirms that KVv1 is mounted at exactly this path.
    pub(super) async fn require_kv1(&self, mount: &str) -> Result<()> {
        let now = self.client.host.now().monotonic;
        if self.with_session(|session| session.mounts.kv1.contains(mount, now)) {
            return Ok(());
        }
        let error = |code, reason: String| Error::new(code).about(mount.to_owned()).because(reason);
        let find = mount::find(mount);
        let found = self.send_consistent_read(&find.spec).await;
        let found = match found.and_then(|(response, summary)| self.annotate_result(find.parse(response), summary)) {
            Ok((found, _)) if self.is_mounted_at(&found, mount) => Some(found),
            Ok((found, _)) => return Err(error(Code::MountNotFound, found.suggestion_for(mount))),
            Err(denial) if denial.code() == Code::PermissionDenied => self.find_in_child_namespaces(mount).await,
            Err(failure) if is_endpoint_unavailable(&failure) || self.is_inline_auth_refused(&failure) => None,
            Err(failure) => return Err(failure),
        };
        let unknown =
            "nothing is mounted there, no policy allows access to it, or sys/internal/ui/mounts is unavailable";
        match found.ok_or_else(|| error(Code::MountNotFound, unknown.to_owned()))? {
            found if found.is_kv1 => {}
            found => {
                let (reason, advice) = if found.is_kv2 {
                    ("the mount is KVv2", "write +kv2:// instead of +kv1://")
                } else {
                    ("the mount has another engine than KVv1", "use that engine's scheme")
                };
                return Err(error(Code::UnsupportedEngine, reason.to_owned()).with_advice(advice));
            }
        }
        self.with_session(|session| session.mounts.kv1.record_lookup(mount, now));
        Ok(())
    }

    /// Returns `true` if OpenBao rejected a mount lookup because that endpoint doesn't accept inline authentication. An
    /// invalid credential causes the same error. Confusing the two is harmless, because an invalid credential also
    /// fails the next request.
    fn is_inline_auth_refused(&self, error: &Error) -> bool {
        error.code() == Code::AuthenticationFailed && self.with_session(|session| session.tokens.is_inline())
    }

    fn is_mounted_at(&self, found: &MountInfo, mount: &str) -> bool {
        self.with_session(|session| found.is_at(session.namespace.as_deref(), mount))
    }

    /// Looks for a mount in the namespaces below the client's: `team/kv` may be `kv` in the namespace `team`. OpenBao
    /// describes it only if the request names that namespace.
    async fn find_in_child_namespaces(&self, mount: &str) -> Option<MountInfo> {
        let own = self.with_session(|session| session.namespace.clone());
        for (slash, _) in mount.rmatch_indices('/') {
            let namespace = mount.get(..slash)?;
            let name = mount.get(slash + 1..)?;
            let namespace: Arc<str> = match &own {
                Some(own) => [own, "/", namespace].concat().into(),
                None => namespace.into(),
            };
            match self.send(&mount::find(name).in_namespace(&namespace), Route::Any).await {
                Ok((found, _)) if found.is_at(None, name) => return Some(found),
                _ => {}
            }
        }
        None
    }

    /// Explains a denied mount lookup: either no policy covers the mount, or it doesn't exist. A read distinguishes the
    /// two without side effects.
    async fn explain_denied_lookup(&self, at: SecretLocation<'_>) -> Error {
        if at.is_ambiguous() {
            // Don't probe with a read: this path could address a secret of another mount.
            let reason = format!("nothing is mounted at exactly {}, or no policy allows access to it", at.parts().0);
            return Error::new(Code::MountNotFound).about(at.key()).because(reason);
        }
        match self.send(&kv2::read_call(at, None), Route::Any).await {
            Err(error) => self.explain_mount_error(at, error).await,
            Ok((_, summary)) => {
                let reason = format!("nothing is mounted at exactly {}", at.parts().0);
                self.annotate_error(&summary, Error::new(Code::MountNotFound).about(at.key()).because(reason))
            }
        }
    }

    /// Improves an error that suggests a wrong mount, by looking up which mount contains the path. If that isn't the
    /// mount in `at`, returns a [`Code::MountNotFound`] that names the actual mount. Otherwise returns `error`. The
    /// actual mount may even have served the request: `team/data/x` is also a path in a mount named `team/data`.
    pub(super) async fn explain_mount_error(&self, at: SecretLocation<'_>, error: Error) -> Error {
        let path = match error.code() {
            Code::MountNotFound => at.key(),
            Code::NotSupported | Code::UnsupportedEngine => at.data_path(),
            _ => return error,
        };
        let (mount, _) = at.parts();
        match self.send(&mount::find(&path), Route::Any).await {
            Ok((found, summary)) if !self.is_mounted_at(&found, mount) => {
                let error = Error::new(Code::MountNotFound).about(at.key()).because(found.suggestion_for(mount));
                self.annotate_error(&summary, error)
            }
            _ => error,
        }
    }

    /// If `error` shows that a KVv1 mount stored the write at the wrong path, deletes the stray value and adds the
    /// outcome to the error. Returns other errors unchanged.
    pub(super) async fn clean_up_kv1_write(&self, at: SecretLocation<'_>, error: Error) -> Error {
        if error.code() != Code::UnsupportedEngine {
            return error;
        }
        self.with_session(|session| session.mounts.forget(at.parts().0));
        let reason = match self.send(&kv2::delete_latest(at), Route::Any).await {
            Ok(_) => {
                "the mount is KVv1; the written value was removed, with any secret that was there before".to_owned()
            }
            Err(failure) => {
                let code = failure.code();
                format!("the mount is KVv1; it stored the value at this path, and removing it failed ({code})")
            }
        };
        error.because(reason)
    }
}

/// Returns `true` if the error suggests that the endpoint is missing or that a proxy blocks it.
fn is_endpoint_unavailable(error: &Error) -> bool {
    matches!(error.code(), Code::NotFound | Code::NotSupported | Code::MalformedAnswer | Code::RequestRejected)
}
