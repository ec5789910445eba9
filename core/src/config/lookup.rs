//! Reads settings from environment variables: their names, their precedence, and how empty values are handled.

use std::fmt;
use std::ops::RangeInclusive;

use secrecy::SecretString;
use zeroize::Zeroizing;

use super::draft::{Draft, invalid, variable_prefix};
use super::realm::{Lookup, Realm, Source};
use super::table::{Kind, SETTINGS, Setting};
use super::{Pem, parse};
use crate::error::{Code, Error, Result};
use crate::uri::Provider;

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
    pub fn parse_count(&self, limits: RangeInclusive<usize>) -> Result<usize> {
        let count = Some(self.parse(parse::whole)?).filter(|count| limits.contains(count));
        count.ok_or_else(|| invalid(&self.key, format!("it must be {} to {}", limits.start(), limits.end())))
    }

    pub fn secret(&self) -> SecretString {
        SecretString::from(self.value.as_str())
    }

    /// Interprets the value as PEM text if the key ends with `_BYTES`, and as a file path otherwise.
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

    /// Returns the name of a related variable with the same prefix, by replacing the key's suffix `own` with `other`.
    /// For example, `VAULT_SECRET_ID` becomes `VAULT_ROLE_ID`.
    pub fn sibling_key(&self, own: &str, other: &str) -> String {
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
    realms: [Realm; 3],
}

/// Chooses the variables that messages name. It is public for the `baokit` command, and isn't part of the stable API.
pub struct VariableNames<'a>(Variables<'a>);

impl<'a> VariableNames<'a> {
    /// Takes the variables of a client for Vault or for OpenBao from `lookup`.
    #[must_use]
    pub fn new(is_for_vault: bool, lookup: &'a dyn Fn(&str) -> Option<String>) -> Self {
        let provider = if is_for_vault { Provider::HashiCorp } else { Provider::OpenBao };
        Self(Variables { lookup, realms: Realm::of(provider) })
    }

    /// Returns every variable that a client for either product reads. Names may repeat.
    pub fn all() -> impl Iterator<Item = String> {
        let expand = |name: &str, has_own_prefix_only: bool| -> Vec<String> {
            let has_it = |realm: &Realm| if realm.is_own() { name != "*_ADDR" } else { !has_own_prefix_only };
            Realm::ALL.into_iter().filter(has_it).map(|realm| name.replace('*', realm.prefix())).collect()
        };
        let settings = SETTINGS.iter().flat_map(move |setting| {
            setting.variables.iter().flat_map(move |name| expand(name, setting.has_own_prefix_only))
        });
        let ignored = IGNORED_VARIABLES.iter().flat_map(move |(name, _)| expand(&format!("*_{name}"), false));
        settings.chain(ignored).chain([GITHUB_URL, GITHUB_TOKEN].map(str::to_owned))
    }

    /// Returns the variable with `suffix` that the client uses, if any is set.
    #[must_use]
    pub fn in_use(&self, suffix: &str) -> Option<String> {
        self.0.find_prefixed_non_empty(suffix).map(|found| found.key)
    }

    /// Returns a variable with `suffix` that has an effect: the one in use, or else one that matches the address's.
    #[must_use]
    pub fn to_set(&self, suffix: &str) -> String {
        let [own, official, _] = self.0.realms;
        // With a token or an AppRole, the other prefixes of `AUTH_…` are ignored. `bao` has no `BAO_TIMEOUT`.
        if suffix.starts_with("AUTH_") || suffix == "TIMEOUT" {
            return own.variable(suffix);
        }
        let realm = if self.0.get_non_empty(&own.variable("URL")).is_some() { own } else { official };
        self.in_use(suffix).unwrap_or_else(|| realm.variable(suffix))
    }
}

impl Variables<'_> {
    /// Returns the first of the variables `names` that is set. See [`Setting::variables`] for their notation.
    ///
    /// An empty variable counts as unset, as in the official clients. There is one exception: for a numeric or boolean
    /// setting, the first of `names` (baokit's own name for it) is returned even if it is empty. Parsing the empty
    /// value then reports an error.
    fn find_first(&self, names: &[&str], kind: Kind) -> Option<RawSetting> {
        names.iter().enumerate().find_map(|(index, name)| {
            let keeps_empty = index == 0 && matches!(kind, Kind::Bool | Kind::Count | Kind::Seconds);
            match name.strip_prefix("*_") {
                Some(name) if keeps_empty => self.find_prefixed(name),
                Some(name) => self.find_prefixed_non_empty(name),
                None if keeps_empty => self.get((*name).to_owned()),
                None => self.get_non_empty(name),
            }
        })
    }

    /// Looks up `<prefix>_<name>` for each prefix in order, and returns the first variable that is set and not empty.
    fn find_prefixed_non_empty(&self, name: &str) -> Option<RawSetting> {
        // As in the official client, an empty `BAO_NAMESPACE` hides `VAULT_NAMESPACE`, so the setting stays unset.
        // Addresses and credentials are exempt. They are often empty by accident, because Docker Compose expands an
        // unset `${…}` to an empty string.
        let can_mask = !matches!(name, "URL" | "TOKEN" | "ROLE_ID" | "SECRET_ID");
        let [_, official, _] = self.realms;
        for realm in self.realms {
            let variable = self.get(realm.variable(name));
            let is_empty = variable.as_ref().is_some_and(|variable| variable.value.is_empty());
            let mut found = variable.filter(|_| !is_empty);
            // The official clients call the address `BAO_ADDR` and `VAULT_ADDR`.
            if found.is_none() && name == "URL" && !realm.is_own() {
                found = self.get_non_empty(&realm.variable("ADDR"));
            }
            let masks_other_product = can_mask && realm == official && is_empty;
            if found.is_some() || masks_other_product {
                return found;
            }
        }
        None
    }

    /// Returns the variable `key` if it is set and not empty.
    fn get_non_empty(&self, key: &str) -> Option<RawSetting> {
        self.get(key.to_owned()).filter(|found| !found.value.is_empty())
    }

    /// Looks up `<prefix>_<name>` for each prefix in order, and returns the first variable that is set, even if empty.
    fn find_prefixed(&self, name: &str) -> Option<RawSetting> {
        let [own, official, other] = self.realms;
        // `OPENBAO` is listed explicitly so that a client for Vault also reads numbers and booleans from `OPENBAO_…`.
        [own, official, Realm::OpenBao, other].iter().find_map(|realm| self.get(realm.variable(name)))
    }

    /// Returns the variable `key` if it is set.
    fn get(&self, key: String) -> Option<RawSetting> {
        let value = (self.lookup)(&key).map(Zeroizing::new)?;
        Some(RawSetting { key, value })
    }
}

const GITHUB_URL: &str = "ACTIONS_ID_TOKEN_REQUEST_URL";
const GITHUB_TOKEN: &str = "ACTIONS_ID_TOKEN_REQUEST_TOKEN";
pub(super) const CLIENT_CERT_VARIABLES: &[&str] = &["*_CLIENT_CERT", "*_CLIENT_CERT_BYTES"];
pub(super) const CLIENT_KEY_VARIABLES: &[&str] = &["*_CLIENT_KEY", "*_CLIENT_KEY_BYTES"];

/// Variables of the official clients that baokit ignores. Each name, without its prefix, is paired with the advice that
/// the warning gives.
const IGNORED_VARIABLES: [(&str, &str); 6] = [
    ("MAX_RETRIES", "the deadline limits retries"),
    ("RATE_LIMIT", "OPENBAO_MAX_CONCURRENT_OPERATIONS limits the load"),
    ("SRV_LOOKUP", "list all nodes in the url setting"),
    ("DISABLE_REDIRECTS", "only redirects to configured nodes are followed"),
    ("WRAP_TTL", "request response wrapping per call"),
    ("MFA", "log in with `baokit login`"),
];

/// Reads all settings from `lookup` into `draft`.
pub(super) fn read(draft: &mut Draft, lookup: Lookup<'_>) -> Result<()> {
    draft.has_environment = true;
    parse::with_plain_values(lookup, |lookup| read_settings(draft, lookup))
}

/// Does the work of [`read`], with a `lookup` that has already stripped quotes and newlines from the values.
fn read_settings(draft: &mut Draft, lookup: Lookup<'_>) -> Result<()> {
    // Fails for a provider that has no server.
    variable_prefix(draft.values.provider)?;
    let VariableNames(variables) = VariableNames::new(draft.values.provider == Provider::HashiCorp, lookup);
    for setting in SETTINGS {
        (setting.read)(draft, &variables, setting)?;
    }
    for (name, instead) in IGNORED_VARIABLES {
        // A variable that turns its feature off needs no warning, since baokit lacks the feature anyway.
        // `MAX_RETRIES=0` does need one, because baokit still retries.
        let is_off = |value: &str| name != "MAX_RETRIES" && parse::go_boolean(value) == Ok(false);
        if let Some(RawSetting { key, .. }) =
            variables.find_prefixed_non_empty(name).filter(|found| !is_off(&found.value))
        {
            draft.warn_ignored(&key, instead);
        }
    }
    Ok(())
}

/// Reads the first of the setting's variables that is set.
pub(super) fn read_first(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    let Some(found) = variables.find_first(setting.variables, setting.kind) else { return Ok(()) };
    let [own, others @ ..] = variables.realms;
    if setting.is_credential
        && let Some(realm) = others.into_iter().find(|realm| realm.credentials().any(|name| name == found.key))
        && let Some(reason) = other_server(draft, variables, realm)
    {
        draft.login.withhold(setting.name, found, reason);
        let lookup = |name: &str| (variables.lookup)(name).filter(|_| !name.starts_with(realm.prefix()));
        return read_first(draft, &Variables { lookup: &lookup, ..*variables }, setting);
    }
    let is_set = |name| variables.get_non_empty(&own.variable(name)).is_some();
    let uses_token_or_app_role =
        || draft.login.has_token_or_app_role() && !is_set("IDENTITY") && !is_set("PASSWORD_FILE");
    // CI systems export `VAULT_AUTH_PATH` and `VAULT_AUTH_METHOD` for other tools, and those must not change how this
    // client logs in. So with a token or an AppRole, only `auth_*` variables with baokit's own prefix apply.
    if setting.name.starts_with("auth_") && uses_token_or_app_role() && !found.key.starts_with(own.prefix()) {
        let is_harmless = setting.name == "auth_role" || matches!(found.value.as_str(), "token" | "approle");
        if !is_harmless {
            draft.warn_ignored(
                &found.key,
                &format!("with a token or an AppRole, only {} is used", own.variable("AUTH_*")),
            );
        }
        return Ok(());
    }
    draft.put(setting, found)
}

/// Says why the credentials of `realm` are for another server, if it names one that isn't among the nodes.
fn other_server(draft: &Draft, variables: &Variables<'_>, realm: Realm) -> Option<String> {
    // An agent forwards requests to the server that `BAO_ADDR` names.
    if draft.is_agent() {
        return None;
    }
    let server = realm.server(variables.lookup)?;
    let (nodes, nodes_key) = draft.urls();
    if realm.addresses(variables.lookup).any(|home| Source::Variable.may_send(&home.nodes, nodes)) {
        return None;
    }
    let address = server.nodes.first().map(|origin| format!(" ({origin})")).unwrap_or_default();
    Some(format!("{}{address}, but the client uses {nodes_key} ({})", server.variable, nodes.first()?))
}

/// Reads the setting's variable only with baokit's own prefix, such as `OPENBAO_`. Other tools give names such as
/// `VAULT_PASSWORD_FILE` a different meaning.
pub(super) fn read_own_prefix_only(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    let name = setting.variables.first().map(|name| name.replacen('*', variables.realms[0].prefix(), 1));
    let Some(found) = name.and_then(|name| variables.get_non_empty(&name)) else { return Ok(()) };
    let is_secret_id_source = super::login::SECRET_ID_SOURCES.contains(&setting.name);
    // A secret ID in a variable takes precedence over a secret ID file or a wrapped secret ID. A container's entry
    // point may already have read or unwrapped those, and exported the result.
    if is_secret_id_source && let Some(secret_id) = draft.login.get("secret_id") {
        let reason = format!("{} is used instead", secret_id.key);
        draft.warn_ignored(&found.key, &reason);
        return Ok(());
    }
    draft.put(setting, found)
}

/// Reads the `identity` setting, and the variables that a GitHub Actions job needs to request its identity token.
pub(super) fn read_identity(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    // Read GitHub's variables even if `*_IDENTITY` is unset, because code may set the `identity` option later.
    draft.login.github_url = variables.get_non_empty(GITHUB_URL);
    draft.login.github_token = variables.get_non_empty(GITHUB_TOKEN);
    read_own_prefix_only(draft, variables, setting)
}

pub(super) fn read_mounts(draft: &mut Draft, variables: &Variables<'_>, setting: &Setting) -> Result<()> {
    if let Some(RawSetting { key, value }) = variables.find_first(setting.variables, setting.kind) {
        let mounts = parse::list(&value).map_err(|reason| invalid(&key, reason))?;
        draft.put_mounts(mounts.into_iter().map(str::to_owned).collect(), false);
    }
    Ok(())
}

pub(super) fn read_urls(draft: &mut Draft, variables: &Variables<'_>, _: &Setting) -> Result<()> {
    let Some(RawSetting { key, value }) = address_variable(draft, variables) else { return Ok(()) };
    let urls = parse::list(&value).map_err(|reason| invalid(&key, reason))?;
    draft.put_urls(&key, urls.into_iter())
}

/// Returns the variable with the node addresses. As in the official clients, an agent's address overrides a server's.
/// There are two exceptions: baokit's own `*_URL` overrides both, and a Vault client prefers a Vault server to an
/// OpenBao agent.
fn address_variable(draft: &mut Draft, variables: &Variables<'_>) -> Option<RawSetting> {
    let [own, ..] = variables.realms;
    let agent = variables.find_prefixed_non_empty("AGENT_ADDR");
    if let Some(url) = variables.get_non_empty(&own.variable("URL")) {
        if let Some(agent) = agent {
            draft.warn_ignored(&agent.key, &format!("{} is used instead", url.key));
        }
        return Some(url);
    }
    let url = variables.find_prefixed_non_empty("URL");
    let is_openbao = |found: &Option<RawSetting>| found.as_ref().is_some_and(|found| found.key.starts_with("BAO_"));
    let prefers_server = own == Realm::HashiCorp && is_openbao(&agent) && !is_openbao(&url);
    if prefers_server { url.or(agent) } else { agent.or(url) }
}

pub(super) fn read_client_certificate(draft: &mut Draft, variables: &Variables<'_>, _: &Setting) -> Result<()> {
    let pem = |names| variables.find_first(names, Kind::Text).map(|found| (found.file_or_pem(), found));
    let missing = |key: String| Err(Error::new(Code::MissingSetting).about(key));
    match (pem(CLIENT_CERT_VARIABLES), pem(CLIENT_KEY_VARIABLES)) {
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
