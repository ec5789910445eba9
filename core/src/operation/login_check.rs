//! Tells a readiness check whether the client can log in.

use std::time::Duration;

use super::Client;
use crate::call::auth::lookup_self;
use crate::error::{Code, Result};
use crate::host::Host;

/// How long a failure is reported if the check can't test the login itself. After that, a request must get its chance.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(30);

impl<H: Host> Client<H> {
    /// Fails if the last login did. It then attempts another within `limit`, if cancelling that is harmless. It is public
    /// for the Secrets API, and isn't part of the stable API.
    #[doc(hidden)]
    pub async fn check_login(&self, limit: Duration) -> Result<()> {
        let operation = self.begin_without_slot().limited(None, limit);
        let failure = || operation.session(|session| session.tokens.failure.clone());
        let (Some((error, time)), now) = (failure(), operation.now()) else { return Ok(()) };
        let (is_blocked, may_cancel) = operation
            .session(|session| (session.tokens.backoff.blocks(now).is_some(), session.tokens.may_cancel_login()));
        // During the backoff, an attempt only checks whether the credential's file has changed.
        if is_blocked || may_cancel {
            drop(operation.run(self.about_token(lookup_self())).await);
            let Some((newer, _)) = failure() else { return Ok(()) };
            // The check's own attempts must not prolong the failure.
            operation.session(|session| session.tokens.failure.iter_mut().for_each(|it| *it = (error.clone(), time)));
            // A login that is merely slow can succeed for a caller with more time.
            if newer.code() != Code::DeadlineExceeded {
                return Err(newer);
            }
        }
        if now < time.saturating_add(MAX_FAILURE_AGE) { Err(error) } else { Ok(()) }
    }
}
