//! Fixtures for measuring the service's overhead per read: authorising a URI, and verifying a cached or new token.

// The mock host is single-threaded, so these `Arc`s never cross threads.
#![allow(clippy::arc_with_non_send_sync)]

// Included by path, because depending on the native client would compile its HTTP and TLS libraries too.
#[path = "../../../bindings/native/src/service/signatures.rs"]
mod signatures;

use std::sync::Arc;

use baokit_core::Client;
use baokit_service::bearer::{Authenticated, Bearer, Presented};
use baokit_service::caller::{Caller, Context};
use baokit_service::operation::Operation;
use baokit_service::settings::Settings;
use baokit_service::{Enforcer, Permit, Result, Who};
use serde_json::json;

use self::signatures::NativeSignatures;
use crate::keys::Key;
use crate::{MockHost, poll_once};

const START: u64 = 1_800_000_000;
const ISSUER: &str = "https://issuer.example";

fn key(algorithm: &str) -> Key {
    match algorithm {
        "RS256" => Key::rsa(),
        "ES256" => Key::ec(1),
        _ => Key::ed(1),
    }
}

fn settings() -> Settings {
    let lookup = |key: &str| {
        let value = match key {
            "OIDC_ISSUER" => ISSUER,
            "AUTH_JWKS_URL" => "https://issuer.example/keys",
            "PDP_URL" => "https://pdp.example",
            "TENANT_SALT" => "0123456789abcdef0123456789abcdef",
            "SECRETS_API_REQUIRE_AUTH" | "SECRETS_ENFORCE_SCOPES" | "ENABLE_AUTHORIZATION" => "true",
            _ => return None,
        };
        Some(value.to_owned())
    };
    Settings::from_lookup(lookup).expect("valid settings")
}

/// Returns an `Authorization` header with a realistic access token.
fn authorization(key: &Key) -> String {
    let claims = json!({
        "iss": ISSUER, "sub": "svc-billing", "aud": "crud.secrets", "client_id": "billing",
        "scope": "secrets.read secrets.write", "jti": "9f1c2a44-5d1e-4c0e-9a51-1f2d3c4b5a69",
        "iat": START, "exp": START + 3600,
    });
    format!("Bearer {}", key.token("k1", &claims))
}

/// Returns a host that acts as the issuer and as a PDP whose grants allow a million uses.
fn host(key: &Key) -> MockHost {
    let keys = json!({"keys": [key.jwk_with(json!({"kid": "k1", "use": "sig"}))]});
    let context = json!({"ttl_seconds": 3600, "max_uses": 1_000_000, "decision_id": "d-1"});
    // The secret must exist, or its permit isn't stored.
    let version = json!({"created_time": "2026-01-01T00:00:00Z", "deletion_time": "", "destroyed": false});
    let always = [
        ("/v1/secret/metadata/app/api", json!({"data": {"current_version": 1, "versions": {"1": version}}})),
        ("/keys", keys),
        ("/access/v1/evaluation", json!({"decision": true, "context": context})),
        ("/v1/sys/internal/ui/mounts/secret", json!({"data": {"type": "kv", "options": {"version": "2"}}})),
    ];
    MockHost { always: always.map(|(target, body)| (target, body.to_string())).into(), ..MockHost::default() }
}

fn presented<'a>(headers: &'a [&'a str]) -> Presented<'a> {
    let mut presented = Presented::new("GET", "/api/secrets/value");
    presented.authorization = headers;
    presented
}

/// A service with a cached grant for one caller and URI.
pub struct Permitted {
    enforcer: Enforcer<MockHost>,
    authorization: String,
    caller: Caller,
}

impl Permitted {
    /// Creates the service and fills its token and grant caches for `uri`.
    ///
    /// # Panics
    /// Panics if access is denied, since the benchmark would measure the error path.
    #[must_use]
    pub fn new(uri: &str) -> Self {
        let client_settings = crate::settings().build().expect("valid settings");
        let key = key("ES256");
        let host = host(&key);
        let client = Arc::new(Client::new(host.clone(), client_settings));
        let enforcer = Enforcer::new(client, host.clone(), settings());
        let authorization = authorization(&key);
        let headers = [authorization.as_str()];
        let found = poll_once(Bearer::new(&settings()).authenticate(&host, &presented(&headers)));
        let caller = found.expect("valid token").caller;
        let permitted = Self { enforcer, authorization, caller };
        for _ in 0..2 {
            drop(permitted.known(uri).0.expect("the PDP permits it"));
            drop(permitted.presented(uri).0.expect("the PDP permits it"));
        }
        let metrics = permitted.enforcer.audit().metrics().render();
        assert!(metrics.contains("grant_miss_total 1\n"), "expected exactly one PDP query:\n{metrics}");
        permitted
    }

    /// Authorises `uri` from the cached grant for an authenticated caller. Returns the permit and the secret's audit
    /// reference.
    pub fn known(&self, uri: &str) -> (Result<Permit>, String) {
        self.permit(Who::known(self.caller.clone()), uri)
    }

    /// Like [`Permitted::known`], but the caller presents its token again.
    pub fn presented(&self, uri: &str) -> (Result<Permit>, String) {
        let headers = [self.authorization.as_str()];
        self.permit(Who::presented(presented(&headers), Context::default()), uri)
    }

    fn permit(&self, mut who: Who<'_>, uri: &str) -> (Result<Permit>, String) {
        let resource = match self.enforcer.admit(&who, uri, &Operation::Read) {
            Ok(resource) => resource,
            Err(error) => return (Err(error), String::new()),
        };
        let reference = self.enforcer.audit().references().of(resource.as_str());
        (poll_once(self.enforcer.permit(&mut who, Operation::Read.purpose(), resource)), reference)
    }
}

/// A service that has already fetched the issuer's keys.
#[derive(Debug)]
pub struct Authenticator {
    host: MockHost,
    bearer: Bearer,
    /// The `Authorization` header for a token that has already been verified.
    known: String,
    /// The `Authorization` header for a token that hasn't been seen yet.
    unseen: String,
}

impl Authenticator {
    /// Creates an authenticator with a key for `algorithm`, which verifies signatures as native hosts do.
    #[must_use]
    pub fn new(algorithm: &str) -> Self {
        Self::with_bearer(algorithm, Bearer::new(&settings()).with_signatures(NativeSignatures))
    }

    /// Like [`Authenticator::new`], but verifies signatures in pure Rust.
    #[must_use]
    pub fn portable(algorithm: &str) -> Self {
        Self::with_bearer(algorithm, Bearer::new(&settings()))
    }

    fn with_bearer(algorithm: &str, bearer: Bearer) -> Self {
        let key = key(algorithm);
        let known = authorization(&key);
        let unseen = format!(
            "Bearer {}",
            key.token(
                "k1",
                &json!({
                    "iss": ISSUER, "sub": "svc-ledger", "aud": "crud.secrets", "client_id": "ledger",
                    "scope": "secrets.read secrets.write", "jti": "11111111-5d1e-4c0e-9a51-1f2d3c4b5a69",
                    "iat": START, "exp": START + 3600,
                })
            )
        );
        let authenticator = Self { host: host(&key), bearer, known, unseen };
        authenticator.cached().expect("valid token");
        authenticator
    }

    /// Authenticates a previously verified token.
    ///
    /// # Errors
    /// See [`Bearer::authenticate`].
    pub fn cached(&self) -> Result<Authenticated> {
        self.authenticate(&self.known)
    }

    /// Authenticates a token that hasn't been seen before. Only the first call misses the cache.
    ///
    /// # Errors
    /// See [`Bearer::authenticate`].
    pub fn first(&self) -> Result<Authenticated> {
        self.authenticate(&self.unseen)
    }

    fn authenticate(&self, authorization: &str) -> Result<Authenticated> {
        let headers = [authorization];
        poll_once(self.bearer.authenticate(&self.host, &presented(&headers)))
    }
}
