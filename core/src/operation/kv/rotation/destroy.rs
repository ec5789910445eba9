//! Deletes the stage of a destroyed secret. After a failed rotation, it may hold a credential that the target accepts.

use super::stage::StagingPath;
use crate::call::kv2::SecretLocation;
use crate::error::{Code, Result};
use crate::host::Host;
use crate::operation::Operation;
use crate::operation::kv::guarantee::Guarantee;

impl<H: Host> Operation<'_, H> {
    /// Deletes the stage of the secret `at`. Ignores a denial: a policy needn't name the stage of a secret that is never
    /// rotated with steps.
    pub(in crate::operation::kv) async fn destroy_stage(&self, at: SecretLocation<'_>) -> Result<()> {
        // A path that is too long for the suffix has no stage.
        let Ok(staging) = StagingPath::for_secret(at) else { return Ok(()) };
        match self.destroy_secret(staging.address()).await {
            Err(error) if error.code() != Code::PermissionDenied => {
                let reason = format!("the secret was destroyed, but deleting its stage failed ({})", error.code());
                let advice = "repeat the call, because the stage may hold a working credential";
                Err(error.about(staging.address().key()).because(reason).with_advice(advice))
            }
            _ => Ok(()),
        }
    }

    /// Deletes the stage of the missing secret `at`. Returns `false` if there is none, or if access to it is denied.
    pub(in crate::operation::kv) async fn destroy_orphaned_stage(&self, at: SecretLocation<'_>) -> Result<bool> {
        let Ok(staging) = StagingPath::for_secret(at) else { return Ok(false) };
        let destroyed = match self.read_metadata(staging.address(), Guarantee::Configured).await {
            Ok((Some(_), _)) => self.destroy_secret(staging.address()).await.map(|()| true),
            missing => missing.map(|_| false),
        };
        match destroyed {
            Err(error) if error.code() == Code::PermissionDenied => Ok(false),
            destroyed => destroyed,
        }
    }
}
