//! Finds rules that are valid but can't match what their author intended. They are reported rather than corrected,
//! since correcting them would widen access.

use baokit_core::uri::{PointerTarget, Provider, unescape};
use baokit_core::{Client, Code, Host};
use futures_util::future::join_all;

use super::{KEY, Rule};
use crate::enforcer::Enforcer;
use crate::engines::SCHEMES;
use crate::policy::Store;
use crate::purpose::Purpose;
use crate::resource::Resource;

const NO_SLASH: &str = "prefix has no final slash, so it names a single secret, which doesn't exist: add the slash to \
                        cover a folder, or create the secret";

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Returns a warning for each rule of `SECRETS_POLICY` that probably grants nothing. Sends no request.
    #[must_use]
    pub fn rule_warnings(&self) -> Vec<String> {
        self.current_rules().iter().flat_map(|rule| self.describe(rule, rule.suspicious_path())).collect()
    }

    /// Like [`rule_warnings`](Self::rule_warnings), but also looks up ambiguous prefixes in OpenBao: only the server
    /// knows whether a prefix without a final slash is a secret, or whether a mount has a folder named `data`.
    pub async fn verify_rules(&self) -> Vec<String> {
        let rules = self.current_rules();
        let prefixes = join_all(rules.iter().map(|rule| self.verify_prefix(rule))).await;
        rules.iter().zip(prefixes).flat_map(|(rule, prefix)| self.describe(rule, prefix)).collect()
    }

    fn describe(&self, rule: &Rule, prefix_warning: Option<&str>) -> Vec<String> {
        let mut warnings = Vec::new();
        for (field, name) in rule.identity() {
            let warning = name.and_then(|name| name_warning(name).or_else(|| self.issuer_warning(field, name)));
            warnings.extend(warning.map(|warning| format!("{field} {warning}")));
        }
        warnings.extend(prefix_warning.map(str::to_owned));
        if let Some(supported) = supported_purposes(&rule.prefix)
            && !rule.purposes.iter().any(|purpose| supported.contains(purpose))
        {
            let names: Vec<_> = supported.iter().map(|purpose| purpose.as_str()).collect();
            warnings.push(format!("purposes has no purpose that applies to this prefix: use {}", names.join(", ")));
        }
        warnings.iter().map(|warning| format!("{KEY}: rule {}: {warning}", rule.number)).collect()
    }

    fn issuer_warning(&self, field: &str, name: &str) -> Option<&'static str> {
        let is_unknown = self.settings.issuer.is_some() && self.settings.issuers().all(|issuer| issuer != name);
        (field == "issuer" && is_unknown)
            .then_some("is not in OIDC_ISSUER, so no token has it: copy it exactly, including a final slash")
    }

    async fn verify_prefix(&self, rule: &Rule) -> Option<&'static str> {
        let (prefix, suspicion) = (rule.prefix.as_str(), rule.suspicious_path());
        let Some(client) = self.client_of(&rule.prefix) else {
            let is_built_in = matches!(rule.prefix, Resource::Tenant(_)) || SCHEMES.contains(&rule.prefix.provider());
            return (!is_built_in && self.providers.find(prefix).is_none())
                .then_some("prefix names a provider that isn't configured: correct its scheme, or add the provider");
        };
        if prefix.ends_with('/') {
            return if suspicion.is_some() && has_entries(client, prefix).await { None } else { suspicion };
        }
        // If the lookup is denied, still try listing: the token may be allowed to list but not to read metadata.
        let is_missing = client.metadata(prefix).await.err()?.code() == Code::SecretNotFound;
        let stays_missing = is_missing && !rule.purposes.contains(&Purpose::Write);
        if suspicion.is_some() {
            return suspicion;
        }
        (stays_missing || has_entries(client, &format!("{prefix}/")).await).then_some(NO_SLASH)
    }
}

impl Rule {
    /// Returns a warning if the prefix uses OpenBao policy syntax: a leading `data/` or `metadata/`, or a `+` wildcard.
    fn suspicious_path(&self) -> Option<&'static str> {
        let path = match &self.prefix {
            Resource::Secret(uri) if uri.provider() != Provider::Yaml => uri.path_wire(),
            Resource::Prefix(prefix) if prefix.provider() != Provider::Yaml => prefix.path_wire(),
            _ => return None,
        };
        let is_folder = path.contains('/') || matches!(self.prefix, Resource::Prefix(_));
        if is_folder && matches!(path.split('/').next(), Some("data" | "metadata")) {
            return Some(
                "prefix has data/ or metadata/ after the mount, so it only matches a folder with that name: remove it, \
                 because baokit adds it to requests itself",
            );
        }
        path.split('/')
            .any(|segment| unescape(segment) == "+")
            .then_some("prefix has a + segment, which is not a wildcard here: write one rule for each folder")
    }
}

/// Returns a warning if a subject, client, role or issuer looks like a pattern, a list or a variable, or has
/// surrounding whitespace. Names are compared exactly.
fn name_warning(name: &str) -> Option<&'static str> {
    let is_distinguished_name = name.split(',').all(|part| part.contains('='));
    if name.contains('*') {
        Some("contains *, which is not a wildcard: write one rule for each caller, or name only the issuer")
    } else if name.contains(',') && !is_distinguished_name {
        Some("contains a comma, but is compared as one name: write one rule for each caller")
    } else if name.contains("${") {
        Some("contains a variable, which is not expanded: write the name itself")
    } else if name.trim() != name {
        Some("starts or ends with whitespace: remove it")
    } else {
        None
    }
}

/// Returns the purposes that apply to `resource`, or `None` if they depend on a host-registered provider.
fn supported_purposes(resource: &Resource) -> Option<&'static [Purpose]> {
    use Purpose::*;
    Some(match (resource, resource.provider()) {
        (Resource::Tenant(_), _) => &[ReadMetadata],
        (Resource::Pointer(pointer), _) if matches!(pointer.target(), PointerTarget::File { .. }) => &[Execute],
        (_, "yaml") => &[Execute],
        (Resource::Secret(_) | Resource::Prefix(_), _) => {
            &[Execute, Read, Write, Rotate, Delete, Undelete, DestroyVersions, ReadMetadata, OwnerUpdate]
        }
        (_, "openbao+database") => &[Lease, RenewLease, RevokeLease],
        (_, "openbao+transit") => &[Encrypt, Decrypt, Sign, Verify],
        (_, "openbao+pki") => &[Issue],
        _ => return None,
    })
}

async fn has_entries<H: Host>(client: &Client<H>, folder: &str) -> bool {
    let Ok(pages) = client.list(folder) else { return false };
    matches!(pages.limit(1).next(client).await, Ok(Some(names)) if !names.is_empty())
}
