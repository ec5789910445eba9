//! The settings of policy enforcement. Unsafe combinations are refused. The page `docs/settings.md` of the repository lists
//! all keys with their defaults and limits.
//!
//! A text that is set but empty counts as unset; an empty boolean or number is an error. Every error names its key and
//! repeats no value.

mod endpoint;
mod lookup;
mod misspelled;
mod network;

use std::net::IpAddr;
use std::time::Duration;

use secrecy::SecretString;

pub use self::endpoint::Endpoint;
pub use self::misspelled::misspelled;
pub use self::network::Network;
use baokit_core::Result;
use baokit_core::config::{Origin, Scheme};

use crate::providers::AllowedFiles;

/// How long an issuer's keys are valid while it is reachable, and the minimum of `AUTH_JWKS_TTL_S`.
pub(crate) const KEYS_MAX_AGE: Duration = Duration::from_secs(60);

/// What the service enforces.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// Where the service runs.
    pub environment: String,
    /// The tenant: `TENANT_ID`.
    pub tenant_id: String,
    /// The key of the hashes that stand for URIs in the audit.
    pub salt: Option<SecretString>,
    /// Whether every caller must be authenticated.
    pub require_auth: bool,
    /// Whether scopes are checked.
    pub enforce_scopes: bool,
    /// The audience of access tokens; see [`audiences`](Self::audiences).
    pub audience: String,
    /// Its other names.
    pub more_audiences: Vec<String>,
    /// The issuer of access tokens; see [`issuers`](Self::issuers).
    pub issuer: Option<String>,
    /// Further issuers.
    pub more_issuers: Vec<String>,
    /// Where the issuer's keys are, if not found by discovery.
    pub jwks_url: Option<Endpoint>,
    /// How long the last known keys of an issuer count while newer ones can't be fetched.
    pub keys_ttl: Duration,
    /// The claims whose values are scopes.
    pub scope_claims: Vec<String>,
    /// Other names of scopes, each with the scope that it stands for.
    pub scope_map: Vec<(String, String)>,
    /// Whether the issuers and the PDP may be called over http on other machines.
    pub allow_http: bool,
    /// What an access token must be bound to.
    pub inbound: InboundAuth,
    /// The header in which a proxy forwards the client's certificate, in lower case.
    pub certificate_header: Option<String>,
    /// The proxies from which this header is accepted.
    pub trusted_proxies: Vec<Network>,
    /// The address that DPoP proofs name.
    pub public_url: Option<Endpoint>,
    /// Further ones.
    pub more_public_urls: Vec<Endpoint>,
    /// The origins of the web pages that may call the API.
    pub allowed_origins: Vec<Origin>,
    /// The PDP, if `ENABLE_AUTHORIZATION` is on.
    pub pdp: Option<PdpSettings>,
    /// The rules that need no PDP, as JSON, or the file that has them. The host reads it, and passes the rules to
    /// [`Enforcer::rules`](crate::Enforcer::rules).
    pub policy: Option<String>,
    /// How long a permit lasts if the PDP does not say it.
    pub grant_ttl: Duration,
    /// How often a permit can be used if the PDP does not say it.
    pub grant_max_uses: u32,
    /// How long a denial is stored; zero for not at all.
    pub negative_ttl: Duration,
    /// For how long an access token can't be used a second time; zero if it can.
    pub anti_replay_ttl: Duration,
    /// Of the uses of stored permits, every Nth is recorded.
    pub sample_cache_hits: u32,
    /// Whether requests are refused while a sink of the audit fails.
    pub audit_required: bool,
    /// The folder of `file:` pointers.
    pub file_folder: String,
    /// The files that may be read.
    pub allowed_files: AllowedFiles,
    /// The file behind `yaml://`.
    pub yaml_file: Option<String>,
    /// The providers tried in turn on transport errors, as a URI names them: `hashicorp+kv2`.
    pub fallback: Vec<String>,
}

/// The PDP and the credential for it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PdpSettings {
    /// Its base URL.
    pub url: Endpoint,
    /// The credential.
    pub credential: Option<PdpCredential>,
    /// The scope of the token that the client credentials grant gives.
    pub token_scope: Option<String>,
    /// Its audience.
    pub token_audience: Option<String>,
    /// The claims of the caller's token that the PDP gets.
    pub subject_claims: Vec<String>,
    /// Whether the PDP gets hashes as the ids of secrets, instead of URIs.
    pub has_opaque_ids: bool,
}

/// A credential for the PDP.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum PdpCredential {
    /// A bearer token, or the whole value of the header `Authorization`: `Basic …`.
    Token(SecretString),
    /// The client credentials grant (RFC 6749, section 4.4).
    Client {
        /// The client.
        id: String,
        /// Its secret.
        secret: SecretString,
        /// The issuer's token end point.
        token_url: Endpoint,
    },
}

/// What an access token must be bound to: `INBOUND_AUTH_MODE`. The binding of a token is checked in every mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum InboundAuth {
    /// Nothing: `bearer`.
    #[default]
    Bearer,
    /// A DPoP key: `dpop`.
    Dpop,
    /// A client certificate: `mtls`.
    Mtls,
    /// Either of the two: `bound`.
    Bound,
}

impl Settings {
    /// Reads the settings from a function that gives the value of a key, where one is set.
    ///
    /// ```
    /// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
    /// use baokit::service::settings::Settings;
    ///
    /// // Authentication needs an issuer.
    /// let lookup = |key: &str| (key == "SECRETS_API_REQUIRE_AUTH").then(|| "true".to_owned());
    /// let error = Settings::from_lookup(lookup).unwrap_err();
    /// assert!(error.to_string().contains("OIDC_ISSUER"));
    /// ```
    ///
    /// # Errors
    /// [`baokit_core::Code::InvalidSetting`], [`baokit_core::Code::MissingSetting`]; each names the key.
    pub fn from_lookup(lookup: impl Fn(&str) -> Option<String>) -> Result<Self> {
        lookup::read(&lookup)
    }

    /// The servers that the service calls besides its providers: the issuer, the PDP, and the source of the PDP's
    /// tokens.
    #[must_use]
    pub fn origins(&self) -> Vec<Origin> {
        let issuers = self.issuers().filter_map(|issuer| self.endpoint(issuer).ok());
        let mut endpoints: Vec<_> = issuers.chain(self.jwks_url.clone()).collect();
        if let Some(pdp) = &self.pdp {
            endpoints.push(pdp.url.clone());
            if let Some(PdpCredential::Client { token_url, .. }) = &pdp.credential {
                endpoints.push(token_url.clone());
            }
        }
        endpoints.iter().map(|endpoint| endpoint.origin().clone()).collect()
    }

    /// The issuers of access tokens.
    pub fn issuers(&self) -> impl Iterator<Item = &str> {
        self.issuer.iter().chain(&self.more_issuers).map(String::as_str)
    }

    /// The names of this service, one of which must be in the audience of an access token.
    pub fn audiences(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.audience).chain(&self.more_audiences).map(String::as_str)
    }

    /// The address of an issuer.
    pub(crate) fn endpoint(&self, issuer: &str) -> Result<Endpoint> {
        Endpoint::read(issuer, self.allow_http)
    }

    /// Whether this peer is one of the trusted proxies.
    #[must_use]
    pub fn trusts(&self, peer: Option<IpAddr>) -> bool {
        peer.is_some_and(|peer| self.trusted_proxies.iter().any(|network| network.contains(peer)))
    }

    /// Warnings for the log about checks that are off, one sentence each.
    #[must_use]
    pub fn warnings(&self) -> Vec<&'static str> {
        let mut warnings = Vec::new();
        if !self.require_auth {
            warnings
                .push("SECRETS_API_REQUIRE_AUTH is off: everybody who reaches the service is served without a token");
        }
        if !self.enforce_scopes {
            warnings.push("SECRETS_ENFORCE_SCOPES is off: access tokens need no scope");
        } else if !self.require_auth {
            warnings.push(
                "SECRETS_ENFORCE_SCOPES is on and SECRETS_API_REQUIRE_AUTH is off: requests without a token have no scope and are refused",
            );
        }
        if self.issuer.is_none() && self.jwks_url.is_some() {
            warnings.push("AUTH_JWKS_URL is set and OIDC_ISSUER is not: the claim iss of access tokens is not checked");
        }
        if self.origins().iter().any(|origin| origin.scheme() == Scheme::Http && !origin.is_loopback()) {
            warnings
                .push("an issuer or the PDP is called without TLS: others on the network can make tokens and permits");
        }
        if self.pdp.is_none() {
            warnings.push("ENABLE_AUTHORIZATION is off: no PDP is asked, even if PDP_URL is set");
        }
        if self.salt.is_none() {
            warnings.push("TENANT_SALT is not set: a secret has another resource_ref in the audit after each restart");
        }
        warnings
    }

    /// Whether `ENVIRONMENT` is `dev` or `test`.
    #[must_use]
    pub fn is_development(&self) -> bool {
        matches!(self.environment.as_str(), "dev" | "test")
    }
}
