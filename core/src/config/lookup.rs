//! Reads settings from environment variables: their names, their precedence, and how empty values are handled.

use std::fmt;
use std::ops::RangeInclusive;

use secrecy::SecretString;
use zeroize::Zeroizing;

use super::draft::{Draft, invalid, variable_prefix};
use super::table::{Kind, SETTINGS, Setting};
use super::{Pem, parse};
use crate::error::{Code, Error, Result};
use crate::uri::Provider;

/// Maps a variable name to its value.
type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// An unparsed value and the variable or parameter that it came from. The value is zeroized, since it may be a token.
#[derive(Clone)]
pub(super) struct RawSetting {
    pub key: String,
    pub value: Zeroizing<String>,
}

impl RawSetting {
    /// Parses the value. An error names the key.
    pub fn parse<T>(&self, parser: impl FnOnce(&str) -> Result<T, &'static str>) -> Result<T> {
        parser(&self.value).map_err(|reason| invalid(&self.key, reason))
    }

    /// Parses an integer within `limits`.
    pub fn count(&self, limits: RangeInclusive<usize>) -> Result<usize> {
        let count = Some(self.parse(parse::whole)?).filter(|count| limits.contains(count));
        count.ok_or_else(|| invalid(&self.key, format!("it must be {} to {}", limits.start(), limits.end())))
    }

    pub fn secret(&self) -> SecretString {
        SecretString::from(self.value.as_str())
    }

    /// Returns PEM text if the key ends with `_BYTES`, and a file name otherwise.
    pub fn file_or_pem(&self) -> Pem {
        if self.key.ends_with("_BYTES") { self.pem() } else { Pem::File(self.value.to_string()) }
    }

    /// Returns the value as PEM text. Unescapes `\n`, which variables often use for line breaks.
    pub fn pem(&self) -> Pem {
        Pem::Text(self.value.replace("\\n", "\n").into())
    }

    /// Returns `true` if the value is PEM text with a private key.
    pub fn has_private_key(&self) -> bool {
        self.value.contains("PRIVATE KEY-----")
    }

    /// Returns `true` if the setting comes from the environment. Settings from code have lowercase keys.
    pub fn is_variable(&self) -> bool {
        self.key.starts_with(|letter: char| letter.is_ascii_uppercase())
    }

    /// Returns the key with its suffix `own` replaced by `other`.
    pub fn sibling(&self, own: &str, other: &str) -> String {
        format!("{}{other}", self.key.strip_suffix(own).unwrap_or_default())
    }
}

impl fmt::Debug for RawSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: [redacted]", self.key)
    }
}

/// The environment variables of one provider.
pub(super) struct Variables<'a> {
    lookup: Lookup<'a>,
    /// Prefixes in order of precedence, such as `OPENBAO` (baokit), `BAO` (official client), `VAULT` (other product).
    prefixes: [&'static str; 3],
}

impl Variables<'_> {
    /// Returns the first of these variables that is set. See [`Setting::variables`] for their notation.
    ///
    /// An empty variable counts as unset, as in the official clients. The exception is baokit's own variable for a
    /// numeric or boolean setting (the first of `names`): an empty value is returned, and later fails to parse.
    fn first(&self, names: &[&str], kind: Kind) -> Option<RawSetting> {
        names.iter().enumerate().find_map(|(index, name)| {
            let keeps_empty = index == 0 && matches!(kind, Kind::Bool | Kind::Count | Kind::Seconds);
            match name.strip_prefix("*_") {
                Some(name) if keeps_empty => self.first_set(name),
                Some(name) => self.first_non_empty(name),
                None if keeps_empty => self.get((*name).to_owned()),
                None => self.non_empty(name),
            }
        })
    }

    /// Returns the first non-empty variable `name` under any prefix.
    fn first_non_empty(&self, name: &str) -> Option<RawSetting> {
        // As in the official client, an empty `BAO_NAMESPACE` masks `VAULT_NAMESPACE`. An empty address or credential
        // masks nothing, because Docker Compose expands an unset `${…}` to an empty string.
        let can_mask = !matches!(name, "URL" | "TOKEN" | "ROLE_ID" | "SECRET_ID");
        let [own, official, _] = self.prefixes;
        for prefix in self.prefixes {
            let variable = self.get(format!("{prefix}_{name}"));
            let is_empty = variable.as_ref().is_some_and(|variable| variable.value.is_empty());
            let mut found = variable.filter(|_| !is_empty);
            // The official clients call the address `BAO_ADDR` and `VAULT_ADDR`.
            if found.is_none() && name == "URL" && prefix != own {
                found = self.non_empty(&format!("{prefix}_ADDR"));
            }
            let masks_other_product = can_mask && prefix == official && is_empty;
            if found.is_some() || masks_other_product {
                return found;
            }
        }
        None
    }

    /// Returns the variable `key` if it is set and not empty.
    fn non_empty(&self, key: &str) -> Option<RawSetting> {
        self.get(key.to_owned()).filter(|found| !found.value.is_empty())
    }

    /// Returns the first variable `name` under any prefix, even if it is empty.
    fn first_set(&self, name: &str) -> Option<RawSetting> {
        let [own, official, other] = self.prefixes;
        // A client for Vault still reads numbers and booleans from `OPENBAO_…`.
        [own, official, "OPENBAO", other].iter().find_map(|prefix| self.get(format!("{prefix}_{name}")))
    }

    /// Returns the variable `key` if it is set.
    fn get(&self, key: String) -> Option<RawSetting> {
        let value = (self.lookup)(&key).map(Zeroizing::new)?;
        Some(RawSetting { key, value })
    }
}

pub(super) const CLIENT_CERT: &[&str] = &["*_CLIENT_CERT", "*_CLIENT_CERT_BYTES"];
pub(super) const CLIENT_KEY: &[&str] = &["*_CLIENT_KEY", "*_CLIENT_KEY_BYTES"];

/// Variables of the official clients that have no effect here, each with the alternative.
const WITHOUT_EFFECT: [(&str, &str); 6] = [
    ("MAX_RETRIES", "the deadline limits retries"),
    ("RATE_LIMIT", "OPENBAO_MAX_CONCURRENT_OPERATIONS limits the load"),
    ("SRV_LOOKUP", "list all nodes in the url setting"),
    ("DISABLE_REDIRECTS", "only redirects to configured nodes are followed"),
    ("WRAP_TTL", "request response wrapping per call"),
    ("MFA", "log in with `baokit login`"),
];

/// Reads all settings from `lookup` into `draft`.
pub(super) fn read(draft: &mut Draft, lookup: Lookup<'_>) -> Result<()> {
    parse::with_plain_values(lookup, |lookup| read_plain(draft, lookup))
}

fn read_plain(draft: &mut Draft, lookup: Lookup<'_>) -> Result<()> {
    let own = variable_prefix(draft.values.provider)?;
    let prefixes = match draft.values.provider {
        Provider::HashiCorp => [own, "VAULT", "BAO"],
        _ => [own, "BAO", "VAULT"],
    };
    let variables = Variables { lookup, prefixes };
    for setting in SETTINGS {
        (setting.read)(draft, &variables, setting)?;
    }
    for (name, instead) in WITHOUT_EFFECT {
        // Don't warn about a variable that turns its feature off, except for `MAX_RETRIES=0`: baokit retries
        // regardless.
        let is_off = |value: &str| name != "MAX_RETRIES" && parse::go_boolean(value) == Ok(false);
        if let Some(RawSetting { key, .. }) = variables.first_non_empty(name).filter(|found| !is_off(&found.value)) {
            draft.ignore(&key, instead);
        }
    }
    Ok(())
}

/// Reads the first of the setting's variables that is set.
pub(super) fn read_first(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    let Some(found) = variables.first(setting.variables, setting.kind) else { return Ok(()) };
    let own = variables.prefixes[0];
    let is_set = |name| variables.non_empty(&format!("{own}_{name}")).is_some();
    let uses_token_or_app_role = || draft.login.has_credential() && !is_set("IDENTITY") && !is_set("PASSWORD_FILE");
    // CI systems export `VAULT_AUTH_PATH` and `VAULT_AUTH_METHOD` for other tools. They must not redirect the login of
    // a token or an AppRole.
    if setting.name.starts_with("auth_") && uses_token_or_app_role() && !found.key.starts_with(own) {
        let is_harmless = setting.name == "auth_role" || matches!(found.value.as_str(), "token" | "approle");
        if !is_harmless {
            draft.ignore(&found.key, &format!("with a token or an AppRole, only {own}_AUTH_* is used"));
        }
        return Ok(());
    }
    draft.put(setting, found)
}

/// Reads the variable with baokit's own prefix only. Other tools use names such as `VAULT_PASSWORD_FILE` differently.
pub(super) fn read_own(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    let name = setting.variables.first().map(|name| name.replacen('*', variables.prefixes[0], 1));
    let Some(found) = name.and_then(|name| variables.non_empty(&name)) else { return Ok(()) };
    let is_secret_id_source = super::login::SECRET_ID_SOURCES.contains(&setting.name);
    // A secret ID in a variable wins over its file: a container's entry point may have read or unwrapped the file
    // already.
    if is_secret_id_source && let Some(secret_id) = draft.login.get("secret_id") {
        let reason = format!("{} is used instead", secret_id.key);
        draft.ignore(&found.key, &reason);
        return Ok(());
    }
    draft.put(setting, found)
}

/// Reads `identity`, and the variables of GitHub Actions.
pub(super) fn read_identity(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    // Read these even if the variable for `identity` is unset, because code may set the option later.
    draft.login.github_url = variables.non_empty("ACTIONS_ID_TOKEN_REQUEST_URL");
    draft.login.github_token = variables.non_empty("ACTIONS_ID_TOKEN_REQUEST_TOKEN");
    read_own(draft, variables, setting)
}

pub(super) fn read_mounts(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    if let Some(RawSetting { key, value }) = variables.first(setting.variables, setting.kind) {
        let mounts = parse::list(&value).map_err(|reason| invalid(&key, reason))?;
        draft.put_mounts(mounts.into_iter().map(str::to_owned).collect(), false);
    }
    Ok(())
}

pub(super) fn read_urls(draft: &mut Draft, variables: &Variables<'_>, _: &Setting) -> Result<()> {
    let Some(RawSetting { key, value }) = address(draft, variables) else { return Ok(()) };
    let urls = parse::list(&value).map_err(|reason| invalid(&key, reason))?;
    draft.put_urls(&key, urls.into_iter())
}

/// Returns the variable with the node addresses. As in the official clients, an agent's address overrides a server's.
/// There are two exceptions: baokit's own `*_URL` overrides both, and a Vault client prefers a Vault server to an
/// OpenBao agent.
fn address(draft: &mut Draft, variables: &Variables<'_>) -> Option<RawSetting> {
    let own = variables.prefixes[0];
    let agent = variables.first_non_empty("AGENT_ADDR");
    if let Some(url) = variables.non_empty(&format!("{own}_URL")) {
        if let Some(agent) = agent {
            draft.ignore(&agent.key, &format!("{} is used instead", url.key));
        }
        return Some(url);
    }
    let url = variables.first_non_empty("URL");
    let is_openbao = |found: &Option<RawSetting>| found.as_ref().is_some_and(|found| found.key.starts_with("BAO_"));
    let prefers_server = own == "HASHICORP" && is_openbao(&agent) && !is_openbao(&url);
    if prefers_server { url.or(agent) } else { agent.or(url) }
}

pub(super) fn read_client_certificate(draft: &mut Draft, variables: &Variables<'_>, _: &Setting) -> Result<()> {
    let pem = |names| variables.first(names, Kind::Text).map(|found| (found.file_or_pem(), found));
    let missing = |key: String| Err(Error::new(Code::MissingSetting).about(key));
    match (pem(CLIENT_CERT), pem(CLIENT_KEY)) {
        (Some((certificate, certificate_variable)), Some((key, key_variable))) => {
            draft.put_client_certificate((&certificate_variable.key, &key_variable.key), certificate, key)
        }
        (Some((Pem::Text(_), found)), None) if !found.has_private_key() => missing(found.key.replace("CERT", "KEY")),
        // If no variable sets the key, the certificate's PEM must contain it. The host checks this, because core can't
        // read files.
        (Some((both, found)), None) => draft.put_client_certificate((&found.key, &found.key), both.clone(), both),
        (None, Some((_, found))) => missing(found.key.replace("KEY", "CERT")),
        (None, None) => Ok(()),
    }
}
