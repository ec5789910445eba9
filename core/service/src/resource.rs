//! Secrets, prefixes and pointers that the tenant guard has admitted. Nothing else can reach a PDP or a provider.

mod foreign;
mod requested;

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use baokit_core::config::parse;
use baokit_core::uri::path::{Mount, SecretPath};
use baokit_core::uri::tenant::{TenantGuard, TenantPrefix, TenantUri};
use baokit_core::uri::{ParseOptions, PointerTarget, Provider, SecretPointer, SecretRef, SecretUri};
use baokit_core::{Code as CoreCode, Error as CoreError};

pub use self::foreign::ForeignUri;
pub(crate) use self::requested::Requested;
use crate::engines::SCHEMES;
use crate::error::{Code, Error, Result};
use crate::operation::Operation;
use crate::policy::pdp::parts;
use crate::providers::AllowedFiles;

/// The target of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Resource {
    /// A secret, or one key of it.
    Secret(TenantUri),
    /// All secrets below a path.
    Prefix(TenantPrefix),
    /// A `file:` or `db:` pointer.
    Pointer(SecretPointer),
    /// A secret in a host-registered provider or a non-KV OpenBao engine.
    Foreign(ForeignUri),
    /// The tenant, for requests that don't target a specific secret.
    Tenant(String),
}

impl Resource {
    /// Returns the whole secret if the URI names only part of it but `operation` lists versions or reads metadata, and
    /// `None` otherwise. Versions and metadata describe the whole secret, so access to all of it must be authorised.
    pub(crate) fn widened_for(&self, operation: &Operation) -> Option<Self> {
        if !matches!(operation, Operation::Versions | Operation::Metadata) {
            return None;
        }
        let whole = match self {
            Self::Secret(uri) => Self::Secret(uri.whole()),
            Self::Foreign(uri) => Self::Foreign(uri.whole()),
            _ => return None,
        };
        Some(whole).filter(|whole| whole != self)
    }
}

/// The `TENANT_ALLOWED_MOUNTS` entry that allows `db:` pointers.
const DB_MOUNT: &str = "db:credentials";

/// Validates resources against the tenant's mounts, the file allowlist and the host-registered providers.
///
/// Mounts are allowed per provider: each client has its own list. The first client's list also holds the mounts of
/// host-registered providers, such as `azure:vault`.
#[derive(Clone, Debug)]
pub(crate) struct ResourceGuard {
    /// The guard of the first client, which determines the tenant.
    guard: TenantGuard,
    others: BTreeMap<Provider, TenantGuard>,
    /// A second list of mounts, which a resource must also pass.
    limit: Option<TenantGuard>,
    files: AllowedFiles,
    accept_legacy: bool,
    /// The schemes of host-registered providers and non-KV OpenBao engines.
    providers: Vec<String>,
}

impl ResourceGuard {
    pub fn new(settings: &baokit_core::Settings, files: AllowedFiles) -> Self {
        let (guard, accept_legacy) = (settings.tenant().clone(), settings.accept_legacy());
        Self {
            guard,
            others: BTreeMap::new(),
            limit: None,
            files,
            accept_legacy,
            providers: SCHEMES.map(str::to_owned).to_vec(),
        }
    }

    /// Registers a client, so that its provider's URIs are checked against its own mounts.
    pub fn add(&mut self, client: &baokit_core::Settings) {
        self.others.insert(client.provider(), client.tenant().clone());
    }

    pub fn set_limit(&mut self, limit: Option<TenantGuard>) {
        self.limit = limit;
    }

    fn of(&self, provider: Provider) -> &TenantGuard {
        self.others.get(&provider).unwrap_or(&self.guard)
    }

    /// Adds the schemes of host-registered providers.
    pub fn set_providers(&mut self, providers: Vec<String>) {
        self.providers.extend(providers);
    }

    /// Returns the guard that lists the mounts of non-KV engines.
    pub fn engines(&self) -> &TenantGuard {
        &self.guard
    }

    pub fn tenant(&self) -> &str {
        self.guard.tenant()
    }

    /// Parses and checks a secret URI or pointer. `mount` and `version` may be given only if the URI lacks them.
    pub fn secret(&self, text: &str, mount: Option<&str>, version: Option<&str>) -> Result<Resource> {
        if let Some(foreign) = ForeignUri::parse(text, &self.providers, version)? {
            return self.foreign(foreign, mount);
        }
        match self.parsing().mount(mount).parse_ref(text).map_err(explain_scheme)? {
            SecretRef::Pointer(pointer) if version.is_none() => {
                let pointer = Resource::Pointer(pointer);
                self.check(&pointer).map(|()| pointer)
            }
            SecretRef::Uri(uri) => Ok(Resource::Secret(self.of(uri.provider()).admit(pinned(uri, version)?)?)),
            _ => Err(CoreError::new(CoreCode::VersionNotAllowed)
                .because("file: and db: pointers have no versions")
                .into()),
        }
    }

    /// Parses and checks a prefix: either a URI with an optional trailing slash, or a path below `mount`.
    pub fn prefix(&self, provider: Provider, prefix: &str, mount: Option<&str>) -> Result<Resource> {
        if let Some(foreign) = ForeignUri::parse_prefix(prefix, &self.providers)? {
            return self.foreign(foreign, mount);
        }
        let spelled;
        let (text, mount) = match mount {
            Some(mount) if !prefix.contains("://") => {
                let mount = Mount::parse(mount)?;
                self.of(provider).check_mount(&mount)?;
                spelled = prefix_uri(provider, &mount, prefix);
                (spelled.as_str(), None)
            }
            mount => (prefix, mount),
        };
        let prefix = self.parsing().mount(mount).parse_prefix(text).map_err(explain_scheme)?;
        Ok(Resource::Prefix(self.of(prefix.provider()).admit_prefix(prefix)?))
    }

    /// Parses and checks the target of a rule: a whole secret, a prefix (with a trailing slash), or the tenant.
    pub fn rule(&self, text: &str) -> Result<Resource> {
        let tenant = self.tenant_resource();
        if text == tenant {
            return Ok(Resource::Tenant(tenant));
        }
        let named = match text.ends_with('/') {
            true => self.prefix(Provider::OpenBao, text, None)?,
            false => self.secret(text, None, None)?,
        };
        let (whole, key, _) = parts(named.as_str());
        if whole == named.as_str() {
            return Ok(named);
        }
        let code = if key.is_some() { CoreCode::FragmentNotAllowed } else { CoreCode::VersionNotAllowed };
        Err(CoreError::new(code).into())
    }

    /// Re-checks a resource, which may have been admitted by another tenant's guard.
    pub fn check(&self, resource: &Resource) -> Result<()> {
        self.check_limit(resource)?;
        self.check_with(&self.guard, resource)
    }

    fn check_limit(&self, resource: &Resource) -> Result<()> {
        let Some(limit) = &self.limit else { return Ok(()) };
        // The client's own list already has the mount, so name the one that lacks it.
        let advise = |error: CoreError| match error.code() {
            CoreCode::TenantMountMismatch => {
                error.with_advice("correct the mount, or add it to TENANT_ALLOWED_MOUNTS if this tenant may use it")
            }
            _ => error,
        };
        match resource {
            // The two lists may split `team/kv/app` differently into mount and path.
            Resource::Secret(uri) => Ok(limit.admit(uri.uri().clone()).map(drop).map_err(advise)?),
            Resource::Prefix(prefix) => Ok(limit.admit_prefix(prefix.prefix().clone()).map(drop).map_err(advise)?),
            _ => self.check_with(limit, resource),
        }
    }

    /// Checks a KVv2 resource against the mounts of its client, and any other against those of `guard`.
    fn check_with(&self, guard: &TenantGuard, resource: &Resource) -> Result<()> {
        match resource {
            Resource::Secret(uri) => Ok(self.of(uri.provider()).check(uri.mount_wire())?),
            Resource::Prefix(prefix) => Ok(self.of(prefix.provider()).check(prefix.mount_wire())?),
            // Require an exact mount match: `pki/issuer/default/web` would be an alias of the role `pki/web`.
            Resource::Foreign(uri) if SCHEMES.contains(&uri.scheme()) => {
                Ok(guard.check(&format!("{}:{}", uri.scheme(), uri.mount_and_name().0))?)
            }
            Resource::Foreign(uri) => Ok(guard.check_below(&format!("{}:{}", uri.scheme(), uri.names()))?),
            Resource::Pointer(pointer) => match pointer.target() {
                PointerTarget::File { .. } => self.files.admit(pointer),
                _ => Ok(guard.check(DB_MOUNT)?),
            },
            Resource::Tenant(text) if *text == self.tenant_resource() => Ok(()),
            Resource::Tenant(_) => Err(CoreError::new(CoreCode::TenantMountMismatch).into()),
        }
    }

    /// Returns the tenant's resource name.
    pub fn tenant_resource(&self) -> String {
        format!("tenant:{}", self.tenant())
    }

    fn parsing<'a>(&self) -> ParseOptions<'a> {
        ParseOptions::new().accept_legacy(self.accept_legacy)
    }

    fn foreign(&self, uri: ForeignUri, mount: Option<&str>) -> Result<Resource> {
        if let Some(mount) = mount {
            let is_same = Mount::parse(mount).is_ok_and(|mount| uri.names().starts_with(&format!("{}/", mount.wire())));
            let code = if is_same { CoreCode::DoubleMountSource } else { CoreCode::AmbiguousMount };
            return Err(CoreError::new(code).into());
        }
        let foreign = Resource::Foreign(uri);
        self.check(&foreign).map(|()| foreign)
    }
}

/// Replaces the advice for an unknown scheme, because a service can have more providers than a client.
fn explain_scheme(error: CoreError) -> CoreError {
    if error.code() == CoreCode::UnsupportedEngine && error.has_default_advice() {
        return error
            .with_advice("check the URI's scheme, such as openbao+kv2://, or add that provider to the service");
    }
    error
}

/// Returns the URI of the path `prefix` below `mount`.
fn prefix_uri(provider: Provider, mount: &Mount, prefix: &str) -> String {
    let path = SecretPath::parse(prefix.strip_suffix('/').unwrap_or(prefix));
    // If the path doesn't parse, pass it on unchanged: the URI parser accepts more forms, such as the root.
    let path = path.as_ref().map_or(prefix, SecretPath::wire);
    format!("{provider}://{}/{path}", mount.wire())
}

/// Pins `uri` to the `version` parameter, if given.
fn pinned(uri: SecretUri, version: Option<&str>) -> Result<SecretUri> {
    let Some(version) = version else { return Ok(uri) };
    if uri.version().is_some() {
        return Err(CoreError::new(CoreCode::AmbiguousQuery)
            .because("the version is given in the URI and as a parameter")
            .into());
    }
    let number = parse::whole(version).ok().and_then(|number| u64::try_from(number).ok()).and_then(NonZeroU64::new);
    let number = number.ok_or_else(|| CoreError::new(CoreCode::InvalidVersion))?;
    Ok(uri.with_version(Some(number))?)
}

impl Resource {
    /// Returns the canonical form. Its hash is audited, and without key and version it is the PDP's resource ID.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Secret(uri) => uri.as_str(),
            Self::Prefix(prefix) => prefix.as_str(),
            Self::Pointer(pointer) => pointer.as_str(),
            Self::Foreign(uri) => uri.as_str(),
            Self::Tenant(text) => text,
        }
    }

    /// Returns the provider name used for metrics and strategy lookup.
    #[must_use]
    pub fn provider(&self) -> &str {
        match self {
            Self::Secret(uri) => uri.provider().as_str(),
            Self::Prefix(prefix) => prefix.provider().as_str(),
            Self::Pointer(pointer) => match pointer.target() {
                PointerTarget::File { .. } => "file",
                _ => "db",
            },
            Self::Foreign(uri) => uri.scheme(),
            Self::Tenant(_) => "none",
        }
    }

    /// Returns the reference and version to pass to a strategy.
    pub(crate) fn reference(&self) -> (&str, Option<&str>) {
        match self {
            Self::Foreign(uri) => (uri.reference(), uri.version()),
            _ => (self.as_str(), None),
        }
    }

    /// Returns `true` if the resource is a single key of a secret.
    pub(crate) fn has_fragment(&self) -> bool {
        match self {
            Self::Secret(uri) => uri.fragment().is_some(),
            Self::Foreign(uri) => uri.has_fragment(),
            _ => false,
        }
    }

    /// Returns the URI of a [`Resource::Secret`].
    ///
    /// # Errors
    /// [`Code::OperationNotSupported`] for any other kind of resource.
    pub(crate) fn uri(&self) -> Result<&TenantUri> {
        match self {
            Self::Secret(uri) => Ok(uri),
            _ => Err(Error::new(Code::OperationNotSupported)),
        }
    }
}
