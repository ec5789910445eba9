//! A mock OIDC issuer with discovery and key rotation, and helpers that sign tokens and DPoP proofs.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::http::header;
use axum::response::IntoResponse;
use axum::routing::get;
use serde_json::{Value, json};

use super::HttpServer;
use super::keys::{Key, hash, with};

/// Creates a DPoP proof (RFC 9449) for a request with `token`.
pub fn proof(key: &Key, method: &str, htu: &str, token: &str) -> String {
    let header = json!({"alg": key.alg(), "typ": "dpop+jwt", "jwk": key.jwk()});
    let claims = json!({
        "htm": method, "htu": htu, "ath": hash(token.as_bytes()), "iat": now(), "jti": unique("proof"),
    });
    key.sign(&header, &claims)
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Returns `name` with a unique suffix.
pub fn unique(name: &str) -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    format!("{name}-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

pub struct Issuer {
    web: HttpServer,
    /// The published keys: the previous one, if there has been a rotation, and the current signing key.
    keys: Arc<Mutex<Vec<(String, Key)>>>,
}

impl Issuer {
    pub fn start() -> Self {
        let keys = Arc::new(Mutex::new(vec![("key-1".to_owned(), Key::ec(1))]));
        let held = keys.clone();
        let document = |headers: axum::http::HeaderMap| async move {
            let url = format!("http://{}", headers[header::HOST].to_str().unwrap());
            axum_json(&json!({"issuer": url, "jwks_uri": format!("{url}/jwks")}))
        };
        let set = move || async move {
            let keys = held.lock().unwrap();
            let keys: Vec<_> = keys.iter().map(|(kid, key)| key.jwk_with(json!({"kid": kid}))).collect();
            axum_json(&json!({ "keys": keys }))
        };
        let app = Router::new().route("/.well-known/openid-configuration", get(document)).route("/jwks", get(set));
        Self { web: HttpServer::serve(app), keys }
    }

    pub fn url(&self) -> String {
        self.web.url()
    }

    /// Switches to a new signing key. The previous key stays published, and older ones are removed.
    pub fn rotate(&self) {
        let mut keys = self.keys.lock().unwrap();
        let number = keys.last().unwrap().0.trim_start_matches("key-").parse::<u8>().unwrap() + 1;
        keys.push((format!("key-{number}"), Key::ec(number)));
        let gone = keys.len() - 2;
        keys.drain(..gone);
    }

    /// Issues a token for the `billing` service. `more` adds or overrides claims.
    pub fn token(&self, more: Value) -> String {
        let claims = json!({
            "iss": self.url(), "sub": "svc-billing", "client_id": "billing", "aud": "crud.secrets",
            "iat": now(), "exp": now() + 300, "jti": unique("token"),
            "scope": "secrets.read secrets.rotate secrets.read_metadata",
        });
        let keys = self.keys.lock().unwrap();
        let (kid, key) = keys.last().unwrap();
        key.token(kid, &with(claims, more))
    }

    /// Like `token`, but returns an `Authorization` header value.
    pub fn bearer(&self, more: Value) -> String {
        format!("Bearer {}", self.token(more))
    }
}

pub fn axum_json(value: &Value) -> axum::response::Response {
    ([(header::CONTENT_TYPE, "application/json")], value.to_string()).into_response()
}
