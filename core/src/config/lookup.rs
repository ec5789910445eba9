//! Reading settings by their variables: which variables count, in which order, and what an empty one means.

use std::fmt;

use secrecy::SecretString;
use zeroize::Zeroizing;

use super::draft::{Draft, invalid, variable_prefix};
use super::{Pem, parse};
use crate::error::{Code, Error, Result};
use crate::uri::Provider;

/// The function from variable to value.
type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A setting as it was given: its text, and the variable or parameter that it came from. The text is wiped, since it may
/// be a token.
#[derive(Clone)]
pub(super) struct RawSetting {
    pub key: String,
    pub value: Zeroizing<String>,
}

impl RawSetting {
    pub fn new(key: &str, value: &str) -> Self {
        Self { key: key.to_owned(), value: Zeroizing::new(value.to_owned()) }
    }

    pub fn secret(&self) -> SecretString {
        SecretString::from(self.value.as_str())
    }

    pub fn file(&self) -> Pem {
        Pem::File(self.value.to_string())
    }

    /// PEM text. In a variable, its line breaks are often written as `\n`.
    pub fn pem(&self) -> Pem {
        Pem::Text(self.value.replace("\\n", "\n").into())
    }

    /// Returns `true` if the value is PEM text with a private key.
    pub fn has_private_key(&self) -> bool {
        self.value.contains("PRIVATE KEY-----")
    }

    /// Whether it comes from an environment. Settings that are given in code have keys in lower case.
    pub fn is_variable(&self) -> bool {
        self.key.starts_with(|letter: char| letter.is_ascii_uppercase())
    }

    /// The key of the other half of a pair, with the same prefix.
    pub fn sibling(&self, own: &str, other: &str) -> String {
        format!("{}{other}", self.key.strip_suffix(own).unwrap_or_default())
    }
}

impl fmt::Debug for RawSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: [redacted]", self.key)
    }
}

/// The variables that count for one provider.
struct Variables<'a> {
    lookup: Lookup<'a>,
    /// Prefixes in the order in which they count: ours, the official client's, the other client's.
    prefixes: [&'static str; 3],
}

impl Variables<'_> {
    /// The first of the provider's variables that is set and not empty.
    ///
    /// An empty variable of the official client hides the other client's, as it does there. But an empty address or
    /// credential counts as unset, since Docker Compose writes an unset `${…}` like this.
    fn first_non_empty(&self, name: &str) -> Option<RawSetting> {
        let hides = !matches!(name, "URL" | "TOKEN" | "ROLE_ID" | "SECRET_ID");
        for (place, prefix) in self.prefixes.iter().enumerate() {
            let found = self.get([prefix, "_", name].concat());
            let is_empty = found.as_ref().is_some_and(|found| found.value.is_empty());
            let found = match found.filter(|_| !is_empty) {
                None if name == "URL" && place > 0 => self.non_empty(&[prefix, "_ADDR"].concat()),
                found => found,
            };
            if found.is_some() || (hides && place == 1 && is_empty) {
                return found;
            }
        }
        None
    }

    /// This very variable, if it is set and not empty.
    fn non_empty(&self, key: &str) -> Option<RawSetting> {
        self.get(key.to_owned()).filter(|found| !found.value.is_empty())
    }

    /// Returns the PEM file in the variable `name`, or else the PEM text in `name_BYTES`.
    fn pem(&self, name: &str) -> Option<(Pem, RawSetting)> {
        let text = || self.first_non_empty(&[name, "_BYTES"].concat()).map(|found| (found.pem(), found));
        self.first_non_empty(name).map(|found| (found.file(), found)).or_else(text)
    }

    /// The first variable of this name that is set, even if it is empty: an empty number or boolean is an error.
    fn first_set(&self, name: &str) -> Option<RawSetting> {
        let [own, official, other] = self.prefixes;
        [own, official, "OPENBAO", other].iter().find_map(|prefix| self.get([prefix, "_", name].concat()))
    }

    /// This very variable, if it is set.
    fn get(&self, key: String) -> Option<RawSetting> {
        let value = (self.lookup)(&key).map(Zeroizing::new)?;
        Some(RawSetting { key, value })
    }
}

/// What is read as text: the settings by the names of [`Draft::put`], and their variables without a prefix, of
/// which the first that is set counts.
const TEXTS: [(&str, &[&str]); 12] = [
    ("token", &["TOKEN"]),
    ("role_id", &["ROLE_ID"]),
    ("secret_id", &["SECRET_ID"]),
    ("auth_method", &["AUTH_METHOD"]),
    ("auth_role", &["AUTH_ROLE"]),
    ("auth_mount", &["AUTH_MOUNT", "AUTH_PATH"]),
    ("auth_namespace", &["AUTH_NAMESPACE"]),
    ("token_file", &["TOKEN_FILE", "TOKEN_PATH"]),
    ("id_token", &["ID_TOKEN"]),
    ("namespace", &["NAMESPACE"]),
    ("tls_server_name", &["TLS_SERVER_NAME"]),
    ("proxy", &["PROXY_ADDR", "HTTP_PROXY"]),
];

/// Numbers and booleans: the setting, our variable, and the official clients' where it has another name.
const NUMBERS: [(&str, &str, &str); 5] = [
    ("verify_tls", "VERIFY_SSL", "SKIP_VERIFY"),
    ("timeout", "TIMEOUT", "CLIENT_TIMEOUT"),
    ("pool_size", "POOL_SIZE", ""),
    ("renewal_threshold", "TOKEN_RENEWAL_THRESHOLD", ""),
    ("max_concurrent", "MAX_CONCURRENT_OPERATIONS", ""),
];

/// Variables of the official clients that do nothing here, and what does it instead.
const WITHOUT_EFFECT: [(&str, &str); 6] = [
    ("MAX_RETRIES", "the deadline ends retries"),
    ("RATE_LIMIT", "OPENBAO_MAX_CONCURRENT_OPERATIONS limits the load"),
    ("SRV_LOOKUP", "list all nodes in the setting url"),
    ("DISABLE_REDIRECTS", "redirects are followed to the configured nodes only"),
    ("WRAP_TTL", "an answer is wrapped when a call asks for it"),
    ("MFA", "second factors aren't supported"),
];

/// Reads everything that the lookup knows into the draft.
pub(super) fn read(draft: &mut Draft, lookup: Lookup<'_>) -> Result<()> {
    parse::with_plain_values(lookup, |lookup| read_plain(draft, lookup))
}

fn read_plain(draft: &mut Draft, lookup: Lookup<'_>) -> Result<()> {
    let own = variable_prefix(draft.provider)?;
    let official = if draft.provider == Provider::HashiCorp { ["VAULT", "BAO"] } else { ["BAO", "VAULT"] };
    let variables = Variables { lookup, prefixes: [own, official[0], official[1]] };
    if let Some(RawSetting { key, value }) = address(draft, &variables) {
        let urls = parse::list(&value).map_err(|reason| invalid(&key, reason))?;
        draft.put_urls(&key, urls.into_iter())?;
    }
    for (setting, names) in TEXTS {
        let Some(found) = names.iter().find_map(|name| variables.first_non_empty(name)) else { continue };
        // Many systems set VAULT_AUTH_PATH and the like for other programs. They are ignored if there is a token or an
        // AppRole.
        if setting.starts_with("auth_") && draft.log_in.has_credential() && !found.key.starts_with(own) {
            if setting != "auth_role" && !matches!(found.value.as_str(), "token" | "approle") {
                draft.ignore(&found.key, &["with a token or an AppRole, only ", own, "_AUTH_* counts"].concat());
            }
            continue;
        }
        draft.put(setting, found)?;
    }
    read_certificates(draft, &variables)?;
    for (setting, own, official) in NUMBERS {
        let official = || if official.is_empty() { None } else { variables.first_non_empty(official) };
        if let Some(found) = variables.first_set(own).or_else(official) {
            draft.put(setting, found)?;
        }
    }
    if let Some(found) = variables.non_empty("TENANT_ID") {
        draft.put("tenant_id", found)?;
    }
    if let Some(RawSetting { key, value }) = variables.non_empty("TENANT_ALLOWED_MOUNTS") {
        let mounts = parse::list(&value).map_err(|reason| invalid(&key, reason))?;
        draft.put_mounts(mounts.into_iter().map(str::to_owned).collect(), false);
    }
    if let Some(found) = variables.get("SECRET_URI_ACCEPT_LEGACY".to_owned()) {
        draft.put("accept_legacy", found)?;
    }
    for (name, instead) in WITHOUT_EFFECT {
        let is_off = |value: &str| name != "MAX_RETRIES" && parse::go_boolean(value) == Ok(false);
        if let Some(RawSetting { key, .. }) = variables.first_non_empty(name).filter(|found| !is_off(&found.value)) {
            draft.ignore(&key, instead);
        }
    }
    Ok(())
}

/// The variable with the nodes. As in the official clients, an agent wins over a server. There are two exceptions: our
/// own `*_URL` wins over both, and a client for Vault prefers Vault's server to OpenBao's agent.
fn address(draft: &mut Draft, variables: &Variables<'_>) -> Option<RawSetting> {
    let own = variables.prefixes[0];
    let agent = variables.first_non_empty("AGENT_ADDR");
    if let Some(url) = variables.non_empty(&[own, "_URL"].concat()) {
        if let Some(agent) = agent {
            draft.ignore(&agent.key, &[&url.key, " is used instead"].concat());
        }
        return Some(url);
    }
    let url = variables.first_non_empty("URL");
    let is_openbao = |found: &Option<RawSetting>| found.as_ref().is_some_and(|found| found.key.starts_with("BAO_"));
    if own == "HASHICORP" && is_openbao(&agent) && !is_openbao(&url) { url.or(agent) } else { agent.or(url) }
}

fn read_certificates(draft: &mut Draft, variables: &Variables<'_>) -> Result<()> {
    let ca = [("ca_path", "CACERT"), ("ca_pem", "CACERT_BYTES"), ("ca_path", "CAPATH")];
    let ca = ca.into_iter().find_map(|(setting, name)| Some((setting, variables.first_non_empty(name)?)));
    let others = || variables.non_empty("REQUESTS_CA_BUNDLE").or_else(|| variables.non_empty("SSL_CERT_FILE"));
    if let Some((setting, found)) = ca.or_else(|| Some(("ca_path", others()?))) {
        draft.put(setting, found)?;
    }
    let missing = |key: String| Err(Error::new(Code::MissingSetting).about(key));
    match (variables.pem("CLIENT_CERT"), variables.pem("CLIENT_KEY")) {
        (Some((certificate, first)), Some((key, second))) => {
            draft.put_client_certificate((&first.key, &second.key), certificate, key)
        }
        (Some((Pem::Text(_), found)), None) if !found.has_private_key() => missing(found.key.replace("CERT", "KEY")),
        // The host checks that a file contains the key as well.
        (Some((both, found)), None) => draft.put_client_certificate((&found.key, &found.key), both.clone(), both),
        (None, Some((_, found))) => missing(found.key.replace("KEY", "CERT")),
        (None, None) => Ok(()),
    }
}
