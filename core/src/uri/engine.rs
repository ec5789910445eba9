//! URIs of the database, transit and PKI engines, such as `openbao+database://database/app`.
//!
//! The last segment is the role or key, and the rest is the mount. Both follow the rules of
//! [`SecretUri`](super::SecretUri).

use std::fmt;

use super::provider::is_same_scheme;
use super::tenant::TenantGuard;
use super::{Provider, excerpt, grammar};
use crate::error::{Code, Error, Result};

/// The segment that marks a static database role: `openbao+database://database/static-creds/app`.
const STATIC_CREDS: &str = "/static-creds";

const SCHEME_ADVICE: &str = "write that scheme, the mount, and the name of the role or key";

/// A secrets engine other than KV.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Engine {
    /// `openbao+database`
    Database,
    /// `openbao+transit`
    Transit,
    /// `openbao+pki`
    Pki,
    /// `openbao+lease`: any engine that serves `MOUNT/creds/ROLE` with a lease, such as RabbitMQ.
    Lease,
}

impl Engine {
    const ALL: [Self; 4] = [Self::Database, Self::Transit, Self::Pki, Self::Lease];

    /// The URI scheme, such as `openbao+database`.
    #[must_use]
    pub const fn scheme(self) -> &'static str {
        match self {
            Self::Database => "openbao+database",
            Self::Transit => "openbao+transit",
            Self::Pki => "openbao+pki",
            Self::Lease => "openbao+lease",
        }
    }

    /// Splits a URI into its engine and what follows `://`. Returns `None` for any other scheme.
    pub(crate) fn split_scheme(text: &str) -> Option<(Self, &str)> {
        let (scheme, rest) = text.split_once("://")?;
        Some((Self::ALL.into_iter().find(|engine| is_same_scheme(scheme, engine.scheme()))?, rest))
    }

    /// Returns the correction if `mount` ends in one of the engine's endpoints. That happens if a URI has the path of
    /// OpenBao's API, such as `database/creds/app`.
    fn api_path_advice(self, mount: &str) -> Option<&'static str> {
        let (_, last) = mount.rsplit_once('/')?;
        match (self, last) {
            (Self::Database | Self::Lease, "creds" | "roles") => {
                Some("leave out creds/ or roles/ unless it is part of the mount's name")
            }
            (Self::Pki, "issue" | "roles") => Some("leave out issue/ or roles/ unless it is part of the mount's name"),
            (Self::Transit, "encrypt" | "decrypt" | "sign" | "verify" | "keys") => {
                Some("leave out keys/ or the action unless it is part of the mount's name")
            }
            _ => None,
        }
    }
}

/// The URI of a role or key that the tenant guard has admitted. See [`TenantGuard::admit_engine`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineUri {
    engine: Engine,
    /// The mount and the name are percent-encoded.
    mount: String,
    name: String,
    is_static_role: bool,
}

impl EngineUri {
    /// The engine.
    #[must_use]
    pub fn engine(&self) -> Engine {
        self.engine
    }

    pub(crate) fn is_static_role(&self) -> bool {
        self.is_static_role
    }

    /// Returns the API path of an action, such as `transit/encrypt/orders` for `encrypt`.
    pub(crate) fn api_path(&self, action: &str) -> String {
        format!("{}/{action}/{}", self.mount, self.name)
    }

    /// Adds the correction to a rejection by the server, if this URI looks like a path of OpenBao's API.
    pub(crate) fn explain_api_path(&self, error: Error) -> Error {
        let Some(advice) = self.engine.api_path_advice(&self.mount) else { return error };
        match error.code() {
            Code::MountNotFound | Code::NotFound | Code::NotSupported => {
                let correction = api_path_correction(&self.mount, &self.name);
                let reason = error.reason().map_or(correction.clone(), |reason| format!("{reason}; {correction}"));
                error.because(reason).with_advice(advice)
            }
            // The policy may be what is wrong, so keep the advice about it.
            Code::PermissionDenied | Code::TenantMountMismatch => error.with_hint(advice),
            _ => error,
        }
    }
}

/// Spells out a URI's path without the endpoint that ends `mount`: `database/app` for `database/creds` and `app`.
fn api_path_correction(mount: &str, name: &str) -> String {
    let (parent, _) = mount.rsplit_once('/').unwrap_or_default();
    // In `token@database/creds`, the part before the mount may be a credential, so don't quote it.
    let parent = excerpt(parent.rsplit('@').next().unwrap_or_default());
    format!("if the mount is {parent}, write {parent}/{}", excerpt(name))
}

impl fmt::Display for EngineUri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_static_role { STATIC_CREDS } else { "" };
        write!(f, "{}://{}{kind}/{}", self.engine.scheme(), self.mount, self.name)
    }
}

impl TenantGuard {
    /// Parses the URI of a role or key of `engine`, and checks its mount. The allowed mounts must list it with the
    /// engine's scheme, as in `openbao+database:database`. That way, allowing a KV mount doesn't give access to other
    /// engines.
    ///
    /// # Errors
    /// URI syntax errors; [`Code::UnsupportedEngine`] for another scheme; [`Code::FragmentNotAllowed`] and
    /// [`Code::VersionNotAllowed`]; [`Code::TenantMountMismatch`].
    pub fn admit_engine(&self, engine: Engine, text: &str) -> Result<EngineUri> {
        let Some((_, rest)) = Engine::split_scheme(text).filter(|(given, _)| *given == engine) else {
            let reason = format!("this operation requires a URI that starts with {}://", engine.scheme());
            return Err(Error::new(Code::UnsupportedEngine).because(reason).with_advice(SCHEME_ADVICE));
        };
        // The parser needs a provider, so prepend `yaml://` as a placeholder.
        let parsed = grammar::parse_secret(&[Provider::Yaml.prefix(), rest].concat(), false)?;
        let (mount, name) = parsed.mount_and_path().rsplit_once('/').unwrap_or_default();
        // The mount must equal an allowed mount, not just start with one. Otherwise, allowing `pki` would admit
        // `pki/issuer/default/web`, a second URI for the role `pki/web`.
        let entry = |mount| format!("{}:{mount}", engine.scheme());
        let is_listed = |mount| self.check(&entry(mount)).is_ok();
        let parent = mount.strip_suffix(STATIC_CREDS).filter(|_| engine == Engine::Database && !is_listed(mount));
        let is_static_role = parent.is_some();
        let mount = parent.unwrap_or(mount);
        if !is_listed(mount) {
            if grammar::has_password(parsed.mount_and_path()) {
                return Err(grammar::embedded_password_error());
            }
            if !self.is_left_to_server() {
                // In `token@database/app`, the part before the mount may be a credential, so don't quote it.
                let entry = excerpt(&entry(mount.rsplit('@').next().unwrap_or_default()));
                let error = Error::new(Code::TenantMountMismatch).about(format!("mount \"{entry}\""));
                if let Some(advice) = engine.api_path_advice(mount) {
                    return Err(error.because(api_path_correction(mount, name)).with_advice(advice));
                }
                let reason =
                    format!("{} must list a mount of this engine with its scheme, as \"{entry}\"", self.mounts_setting);
                return Err(error.because(reason));
            }
        }
        let uri = EngineUri { engine, mount: mount.to_owned(), name: name.to_owned(), is_static_role };
        match (parsed.fragment(), parsed.version()) {
            (Some(_), _) => Err(Error::new(Code::FragmentNotAllowed)
                .about(uri.to_string())
                .with_advice("remove the # and the key, and take that field from the result")),
            (_, Some(_)) => Err(Error::new(Code::VersionNotAllowed).about(uri.to_string())),
            (None, None) => Ok(uri),
        }
    }
}
