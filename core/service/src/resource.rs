//! Secrets, prefixes and pointers that the tenant guard has admitted. Nothing else can reach a PDP or a provider.

mod foreign;

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use baokit_core::config::parse;
use baokit_core::uri::path::{Mount, SecretPath};
use baokit_core::uri::tenant::{TenantGuard, TenantPrefix, TenantUri};
use baokit_core::uri::{ParseOptions, PointerTarget, Provider, SecretPointer, SecretRef, SecretUri};
use baokit_core::{Code as CoreCode, Error as CoreError};

pub use self::foreign::ForeignUri;
use crate::engines::SCHEMES;
use crate::error::{Code, Error, Result};
use crate::operation::Operation;
use crate::policy::pdp::parts;
use crate::providers::AllowedFiles;

/// What an operation reads or changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Resource {
    /// A secret, or one key of it.
    Secret(TenantUri),
    /// All secrets below a path.
    Prefix(TenantPrefix),
    /// A `file:` or `db:` pointer.
    Pointer(SecretPointer),
    /// A secret of a provider that the host has registered, or of another engine of OpenBao.
    Foreign(ForeignUri),
    /// The tenant, for requests that concern no single secret.
    Tenant(String),
}

impl Resource {
    /// The whole secret, if the operation is about it although the URI names a part: versions and metadata are those of
    /// the whole secret, so that is what must be permitted.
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

/// The rows of a database, as `TENANT_ALLOWED_MOUNTS` has them.
const ROWS: &str = "db:credentials";

/// Admits resources: by the tenant's mounts, the allowed files, and the providers that the host has registered.
///
/// A mount is allowed for one provider: each client has a list of its own, and in that of the first one, `azure:vault` is
/// a mount of a provider that the host has registered.
#[derive(Clone, Debug)]
pub(crate) struct ResourceGuard {
    /// That of the first client, whose tenant is served.
    guard: TenantGuard,
    others: BTreeMap<Provider, TenantGuard>,
    files: AllowedFiles,
    accept_legacy: bool,
    /// Those of the host, and OpenBao's other engines.
    providers: Vec<String>,
}

impl ResourceGuard {
    pub fn new(settings: &baokit_core::Settings, files: AllowedFiles) -> Self {
        let (guard, accept_legacy) = (settings.tenant().clone(), settings.accept_legacy());
        Self { guard, others: BTreeMap::new(), files, accept_legacy, providers: SCHEMES.map(str::to_owned).to_vec() }
    }

    /// Judges the URIs of this client's provider by the client's own mounts.
    pub fn add(&mut self, client: &baokit_core::Settings) {
        self.others.insert(client.provider(), client.tenant().clone());
    }

    fn of(&self, provider: Provider) -> &TenantGuard {
        self.others.get(&provider).unwrap_or(&self.guard)
    }

    /// Admits the URIs of the host's providers too.
    pub fn set_providers(&mut self, providers: Vec<String>) {
        self.providers.extend(providers);
    }

    pub fn tenant(&self) -> &str {
        self.guard.tenant()
    }

    /// Admits a secret or a pointer. Its mount and version may be given as parameters, unless the URI has them.
    pub fn secret(&self, text: &str, mount: Option<&str>, version: Option<&str>) -> Result<Resource> {
        if let Some(foreign) = ForeignUri::parse(text, &self.providers, version)? {
            return self.foreign(foreign, mount);
        }
        match self.parsing().mount(mount).parse_ref(text)? {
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

    /// Admits a prefix: a URI that may end in a slash, or a mount and a path below it.
    pub fn prefix(&self, provider: Provider, prefix: &str, mount: Option<&str>) -> Result<Resource> {
        if let Some(foreign) = ForeignUri::parse_prefix(prefix, &self.providers)? {
            return self.foreign(foreign, mount);
        }
        let spelled;
        let (text, mount) = match mount {
            Some(mount) if !prefix.contains("://") => {
                let mount = Mount::parse(mount)?;
                self.of(provider).check_mount(&mount)?;
                let path = SecretPath::parse(prefix.strip_suffix('/').unwrap_or(prefix));
                // A text that is no path may still be the root, or a spelling that the parser accepts.
                let path = path.as_ref().map_or(prefix, SecretPath::wire);
                spelled = format!("{provider}://{}/{path}", mount.wire());
                (spelled.as_str(), None)
            }
            mount => (prefix, mount),
        };
        let prefix = self.parsing().mount(mount).parse_prefix(text)?;
        Ok(Resource::Prefix(self.of(prefix.provider()).admit_prefix(prefix)?))
    }

    /// Admits what a rule names: a whole secret, a prefix, which ends in a slash, or the tenant.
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

    /// Checks a resource again: it may come from the guard of another tenant.
    pub fn check(&self, resource: &Resource) -> Result<()> {
        match resource {
            Resource::Secret(uri) => Ok(self.of(uri.provider()).check(uri.mount_wire())?),
            Resource::Prefix(prefix) => Ok(self.of(prefix.provider()).check(prefix.mount_wire())?),
            // A role or key has one name below its mount. `pki/issuer/default/web` would be the role `pki/web` once more.
            Resource::Foreign(uri) if SCHEMES.contains(&uri.scheme()) => {
                Ok(self.guard.check(&format!("{}:{}", uri.scheme(), uri.mount_and_name().0))?)
            }
            Resource::Foreign(uri) => Ok(self.guard.check_below(&format!("{}:{}", uri.scheme(), uri.names()))?),
            Resource::Pointer(pointer) => match pointer.target() {
                PointerTarget::File { .. } => self.files.admit(pointer),
                _ => Ok(self.guard.check(ROWS)?),
            },
            Resource::Tenant(text) if *text == self.tenant_resource() => Ok(()),
            Resource::Tenant(_) => Err(CoreError::new(CoreCode::TenantMountMismatch).into()),
        }
    }

    /// The name of the tenant as a resource.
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

/// The URI with the version that is given as a parameter.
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
    /// The canonical text. The PDP gets it without key and version as the resource's id, and the audit records its hash.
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

    /// The provider, as metrics and strategies name it.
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

    /// The reference and the version that a strategy is called with.
    pub(crate) fn reference(&self) -> (&str, Option<&str>) {
        match self {
            Self::Foreign(uri) => (uri.reference(), uri.version()),
            _ => (self.as_str(), None),
        }
    }

    /// Whether it is one key of a secret.
    pub(crate) fn has_fragment(&self) -> bool {
        match self {
            Self::Secret(uri) => uri.fragment().is_some(),
            Self::Foreign(uri) => uri.has_fragment(),
            _ => false,
        }
    }

    /// The secret, where it is one of a mount.
    ///
    /// # Errors
    /// [`Code::OperationNotSupported`] where it is something else.
    pub(crate) fn uri(&self) -> Result<&TenantUri> {
        match self {
            Self::Secret(uri) => Ok(uri),
            _ => Err(Error::new(Code::OperationNotSupported)),
        }
    }
}
