//! The tenant guard, which restricts the mounts that a process may use.
//!
//! It fails closed: a guard with no mounts admits nothing. It runs right after parsing. Only the guard can create a
//! [`TenantUri`] or [`TenantPrefix`], and URI operations accept only those types, so the check can't be bypassed.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;

use super::path::Mount;
use super::{SecretPrefix, SecretUri, excerpt, grammar, longest_mount_length, strip_provider};
use crate::error::{Cause, Code, Error, Result};

/// The maximum length of a tenant ID, in bytes.
pub const MAX_TENANT_ID: usize = 128;

/// OpenBao's built-in mounts, which never hold a tenant's secrets.
const RESERVED_MOUNTS: [&str; 4] = ["sys", "auth", "identity", "cubbyhole"];

const ID_VARIABLE: &str = "TENANT_ID";
const MOUNTS_VARIABLE: &str = "TENANT_ALLOWED_MOUNTS";

/// Checks that URIs name only the mounts that a tenant may use.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Code, uri::{SecretUri, tenant::TenantGuard}};
///
/// # fn main() -> baokit_core::Result<()> {
/// let guard = TenantGuard::new("dev", ["secret"])?;
/// let uri = guard.admit(SecretUri::parse("openbao+kv2://secret/app")?)?;
/// assert_eq!(uri.path(), "app");
///
/// let refused = guard.admit(SecretUri::parse("openbao+kv2://other/app")?).unwrap_err();
/// assert_eq!(refused.code(), Code::TenantMountMismatch);
/// assert_eq!(TenantGuard::new("dev", ["sys"]).unwrap_err().code(), Code::InvalidSetting);
/// # Ok(())
/// # }
/// ```
///
/// A mount may have several segments. As in OpenBao, the longest matching mount wins:
///
/// ```
/// # use baokit_core::uri::{SecretUri, tenant::TenantGuard};
/// # fn main() -> baokit_core::Result<()> {
/// let guard = TenantGuard::new("dev", ["team", "team/kv"])?;
/// let uri = guard.admit(SecretUri::parse("openbao+kv2://team/kv/app")?)?;
/// assert_eq!((uri.mount().as_ref(), uri.path().as_ref()), ("team/kv", "app"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct TenantGuard {
    tenant: Box<str>,
    mounts: Vec<Mount>,
    /// The setting or parameter that lists the mounts; errors name it.
    pub(super) mounts_setting: &'static str,
    /// Whether mount checks are left to the server. If so, this guard admits URIs and prefixes with any mount.
    is_left_to_server: bool,
}

impl TenantGuard {
    /// Creates a guard for `tenant`. An empty list of mounts allows nothing.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] for `TENANT_ID` if the ID is empty, too long, or contains whitespace or control
    /// characters. The same code for `TENANT_ALLOWED_MOUNTS` if a mount contains `*`, is built into OpenBao (`sys`,
    /// `auth`, `identity`, `cubbyhole`) or isn't a valid path.
    pub fn new<I>(tenant: &str, mounts: I) -> Result<Self>
    where
        I: IntoIterator,
        I::Item: AsRef<str>,
    {
        let illegal = |c: char| c.is_whitespace() || c.is_control();
        if tenant.is_empty() || tenant.len() > MAX_TENANT_ID || tenant.contains(illegal) {
            let reason = "a tenant ID must have 1 to 128 bytes, without whitespace or control characters";
            return Err(Error::new(Code::InvalidSetting).about(ID_VARIABLE).because(reason));
        }
        let mounts = mounts.into_iter().zip(1..).map(|(mount, entry)| parse_allowed_mount(mount.as_ref(), entry));
        Ok(Self {
            tenant: tenant.into(),
            mounts: mounts.collect::<Result<_>>()?,
            mounts_setting: MOUNTS_VARIABLE,
            is_left_to_server: false,
        })
    }

    /// Sets the name that errors use for the list of allowed mounts. The default is `TENANT_ALLOWED_MOUNTS`.
    #[must_use]
    pub fn listed_in(mut self, name: &'static str) -> Self {
        self.mounts_setting = name;
        self
    }

    /// Makes the guard admit any mount, leaving the check to the Secrets API. Has no effect if mounts are configured.
    pub(crate) fn defer_to_server(mut self) -> Self {
        self.is_left_to_server = self.mounts.is_empty();
        self
    }

    pub(super) fn is_left_to_server(&self) -> bool {
        self.is_left_to_server
    }

    /// The tenant's ID.
    #[must_use]
    pub fn tenant(&self) -> &str {
        &self.tenant
    }

    /// The allowed mounts.
    #[must_use]
    pub fn mounts(&self) -> &[Mount] {
        &self.mounts
    }

    /// Admits a URI if its mount is allowed.
    ///
    /// # Errors
    /// [`Code::TenantMountMismatch`], which names the mount and the tenant.
    pub fn admit(&self, uri: SecretUri) -> Result<TenantUri> {
        let length = self.allowed_mount_length(strip_provider(uri.provider, &uri.text))?;
        Ok(TenantUri(uri.with_mount_length(length)))
    }

    /// Like [`admit`](Self::admit), but borrows the URI.
    pub(crate) fn admit_borrowed<'a>(&self, uri: &'a SecretUri) -> Result<TenantUriRef<'a>> {
        let length = self.allowed_mount_length(strip_provider(uri.provider, &uri.text))?;
        let is_same = length == uri.mount_wire().len();
        Ok(TenantUriRef(if is_same { Cow::Borrowed(uri) } else { Cow::Owned(uri.clone().with_mount_length(length)) }))
    }

    /// Admits a prefix if its mount is allowed.
    ///
    /// # Errors
    /// [`Code::TenantMountMismatch`], which names the mount and the tenant.
    pub fn admit_prefix(&self, prefix: SecretPrefix) -> Result<TenantPrefix> {
        let length = self.allowed_mount_length(strip_provider(prefix.provider, &prefix.text))?;
        Ok(TenantPrefix(prefix.with_mount_length(length)))
    }

    /// Checks a standalone mount.
    ///
    /// # Errors
    /// [`Code::TenantMountMismatch`], which names the mount and the tenant.
    pub fn check_mount(&self, mount: &Mount) -> Result<()> {
        self.check(mount.wire())
    }

    /// Checks a mount in wire form, as it appears in a URI or prefix.
    ///
    /// # Errors
    /// [`Code::TenantMountMismatch`].
    pub fn check(&self, mount: &str) -> Result<()> {
        if self.mounts.iter().any(|allowed| allowed.wire() == mount) {
            Ok(())
        } else {
            Err(self.mount_not_allowed_error(mount))
        }
    }

    /// Checks a path in wire form that starts with its mount, such as `team/kv/app` or `secret/`.
    ///
    /// # Errors
    /// [`Code::TenantMountMismatch`], unless the path is in an allowed mount.
    pub fn check_below(&self, names: &str) -> Result<()> {
        self.allowed_mount_length(names).map(drop)
    }

    /// Returns the length of the allowed mount that `names` (a mount and path) starts with. Fails if there is none.
    fn allowed_mount_length(&self, names: &str) -> Result<usize> {
        if self.is_left_to_server && !grammar::has_password(names) {
            return Ok(names.find('/').unwrap_or(names.len()));
        }
        longest_mount_length(&self.mounts, names).ok_or_else(|| {
            let mount = names.split('/').next().unwrap_or_default();
            // In `token@secret/app`, the part before the mount may be a credential, so don't quote it.
            let rest = mount.rfind('@').and_then(|at| names.get(at + 1..)).unwrap_or_default();
            if grammar::has_password(names) || longest_mount_length(&self.mounts, rest).is_some() {
                return grammar::embedded_password_error();
            }
            self.mount_not_allowed_error(mount)
        })
    }

    fn mount_not_allowed_error(&self, mount: &str) -> Error {
        let tenant = excerpt(&self.tenant);
        let list = self.mounts_setting;
        let name = excerpt(mount.rsplit('@').next().unwrap_or_default());
        let error = Error::new(Code::TenantMountMismatch).about(format!("mount \"{name}\""));
        if self.mounts.is_empty() {
            let error = error.because(format!("no mount is allowed for tenant \"{tenant}\""));
            if list == MOUNTS_VARIABLE {
                return error.caused_by(Cause::NoMounts);
            }
            return error.with_advice("list it in allowed_mounts");
        }
        let below = self.mounts.iter().find(|allowed| allowed.wire().starts_with(&format!("{mount}/")));
        let reason = match below {
            Some(below) => format!("{list} allows tenant \"{tenant}\" only \"{}\" there", excerpt(below.wire())),
            None => format!("{list} doesn't allow it for tenant \"{tenant}\""),
        };
        error.because(reason)
    }
}

/// Validates one entry of the mount list. As with all settings, the error reports its position, not its value.
fn parse_allowed_mount(text: &str, entry: usize) -> Result<Mount> {
    let refused = |reason| {
        let reason = format!("entry {entry} {reason}");
        Error::new(Code::InvalidSetting).about(MOUNTS_VARIABLE).because(reason)
    };
    if text.contains(char::is_whitespace) {
        return Err(refused(
            "contains a space; mounts are separated by commas, and a space inside a name is written %20",
        ));
    }
    let mount = Mount::parse(text).map_err(|_| refused("isn't a mount"))?;
    if mount.wire().contains("%2A") {
        return Err(refused("contains a *; list each mount explicitly"));
    }
    if RESERVED_MOUNTS.contains(&mount.wire().split('/').next().unwrap_or_default()) {
        return Err(refused("is one of OpenBao's own mounts"));
    }
    Ok(mount)
}

/// A [`TenantUri`] that borrows its URI.
pub(crate) struct TenantUriRef<'a>(Cow<'a, SecretUri>);

impl TenantUriRef<'_> {
    pub fn uri(&self) -> &SecretUri {
        &self.0
    }
}

/// A secret URI that the guard has admitted. Only [`TenantGuard::admit`] creates one.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TenantUri(SecretUri);

impl TenantUri {
    /// The URI.
    #[must_use]
    pub fn uri(&self) -> &SecretUri {
        &self.0
    }

    pub(crate) fn as_borrowed(&self) -> TenantUriRef<'_> {
        TenantUriRef(Cow::Borrowed(&self.0))
    }

    /// Returns the URI without fragment and version. The mount is unchanged, so it is still admitted.
    #[must_use]
    pub fn whole(&self) -> Self {
        Self(self.0.whole())
    }
}

/// A prefix that the guard has admitted. Only [`TenantGuard::admit_prefix`] creates one.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TenantPrefix(SecretPrefix);

impl TenantPrefix {
    /// The prefix.
    #[must_use]
    pub fn prefix(&self) -> &SecretPrefix {
        &self.0
    }
}

macro_rules! impl_wrapper_traits {
    ($name:ident, $inner:ident) => {
        impl Deref for $name {
            type Target = $inner;

            fn deref(&self) -> &$inner {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({:?})", stringify!($name), self.0.as_str())
            }
        }
    };
}

impl_wrapper_traits!(TenantUri, SecretUri);
impl_wrapper_traits!(TenantPrefix, SecretPrefix);
