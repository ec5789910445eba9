//! Checks the table of identity providers in `docs/access.md`: each row's settings accept tokens in the format that the
//! provider documents.

use crate::bearer::world::{START, World, settings};
use crate::support::keys::{Key, with};

use baokit_service::bearer::Bearer;
use baokit_service::policy::{check_audience, check_scope};
use baokit_service::purpose::Purpose;
use serde_json::{Value, json};

const PAGE: &str = include_str!("../../../../../docs/access.md");

/// Returns each provider in the table, with its settings.
fn rows() -> Vec<(&'static str, Vec<(&'static str, &'static str)>)> {
    let (_, table) = PAGE.split_once("| identity provider | settings |").unwrap();
    let row = |line: &'static str| {
        let (provider, rest) = line.strip_prefix("| ")?.split_once(" | ")?;
        let spans = rest.split(" | ").next()?.split('`').skip(1).step_by(2);
        Some((provider, spans.map(|span| span.split_once('=').unwrap()).collect()))
    };
    table.lines().skip(2).map_while(row).collect()
}

/// Returns sample claims of `provider`'s tokens that grant read access, without `iss`, `iat` and `exp`.
fn tokens(provider: &str) -> Vec<Value> {
    match provider {
        "Keycloak" => vec![
            json!({
                "jti": "trrtcc:1", "aud": ["crud.secrets", "account"], "sub": "5f0a", "typ": "Bearer", "azp": "billing",
                "acr": "1", "allowed-origins": ["/*"], "realm_access": {"roles": ["offline_access", "default-roles-acme"]},
                "resource_access": {"account": {"roles": ["view-profile"]}}, "scope": "secrets.read profile email",
                "clientHost": "10.0.0.1", "preferred_username": "service-account-billing", "client_id": "billing",
            }),
            json!({
                "jti": "onrtac:2", "aud": "crud.secrets", "sub": "7c1b", "typ": "Bearer", "azp": "web", "sid": "s",
                "nonce": "n", "realm_access": {"roles": ["secrets.read"]}, "scope": "openid profile",
            }),
        ],
        "Entra ID, tokens 1.0" => vec![
            json!({
                "aud": "api://crud.secrets", "aio": "E2Zg", "appid": "8f2a", "appidacr": "1", "oid": "11aa", "rh": "0.A",
                "idp": "https://sts.windows.net/TENANT/", "roles": ["secrets.read"], "sub": "11aa", "tid": "TENANT",
                "uti": "u", "ver": "1.0",
            }),
            json!({
                "aud": "api://crud.secrets", "acr": "1", "amr": ["pwd", "mfa"], "appid": "8f2b", "appidacr": "0",
                "ipaddr": "192.0.2.1", "name": "Ada", "oid": "22bb", "scp": "secrets.read", "sub": "pairwise",
                "tid": "TENANT", "unique_name": "ada", "ver": "1.0",
            }),
        ],
        "Entra ID, tokens 2.0" => vec![
            json!({
                "aud": "API_CLIENT_ID", "aio": "E2Zg", "azp": "8f2a", "azpacr": "1", "oid": "11aa", "rh": "0.A",
                "roles": ["secrets.read"], "sub": "11aa", "tid": "TENANT", "uti": "u", "ver": "2.0",
            }),
            json!({
                "aud": "API_CLIENT_ID", "azp": "8f2b", "azpacr": "0", "name": "Ada", "oid": "22bb",
                "preferred_username": "ada", "scp": "secrets.read", "sub": "pairwise", "tid": "TENANT", "ver": "2.0",
            }),
        ],
        "Auth0" => vec![
            json!({
                "sub": "CLIENT@clients", "aud": "crud.secrets", "azp": "CLIENT", "gty": "client-credentials",
                "scope": "secrets.read", "permissions": ["secrets.read"],
            }),
            json!({
                "sub": "auth0|123456", "aud": ["crud.secrets", "https://TENANT.auth0.com/userinfo"], "azp": "CLIENT",
                "scope": "openid profile", "permissions": ["secrets.read"],
            }),
        ],
        "Okta" => vec![json!({
            "ver": 1, "jti": "AT.1", "aud": "api://default", "cid": "0oa1", "uid": "00u1", "scp": ["openid", "secrets.read"],
            "auth_time": START - 9, "sub": "ada@example.com",
        })],
        "Amazon Cognito" => vec![json!({
            "sub": "client1", "token_use": "access", "scope": "crud.secrets/secrets.read", "auth_time": START - 9,
            "version": 2, "jti": "j", "client_id": "client1",
        })],
        "Zitadel" => vec![json!({
            "sub": "345377791925026818", "aud": ["PROJECT_ID"], "jti": "j", "client_id": "billing",
            "urn:zitadel:iam:org:project:roles": {"vault-reader": {"344373908297744388": "acme.zitadel.cloud"}},
        })],
        "Ory Hydra" => [json!(["crud.secrets"]), json!([])]
            .map(|audience| json!({"aud": audience, "client_id": "c", "ext": {}, "jti": "j", "scp": ["secrets.read"], "sub": "c"}))
            .to_vec(),
        other => panic!("no sample tokens for {other}"),
    }
}

#[test]
fn documented_settings_accept_tokens_of_each_provider() {
    let rows = rows();
    assert_eq!(rows.len(), 8);
    for (provider, mut pairs) in rows {
        let issuer = pairs.iter().find(|(key, _)| *key == "OIDC_ISSUER").unwrap().1;
        pairs.push(("SECRETS_ENFORCE_SCOPES", "true"));
        let settings = settings(&pairs);
        // Include `x5t` and `x5c`, as Entra ID and Keycloak do.
        let world = World::new([Key::rsa().jwk_with(json!({"kid": "k1", "use": "sig", "x5t": "t", "x5c": ["MIIC"]}))]);
        let keys = format!("{}/keys", issuer.trim_end_matches('/'));
        world.state().document = json!({"issuer": issuer, "jwks_uri": keys});
        let bearer = Bearer::new(&settings);
        for claims in tokens(provider) {
            let claims = with(claims, json!({"iss": issuer, "iat": START, "exp": START + 3600}));
            let token = Key::rsa().sign(&json!({"alg": "RS256", "typ": "JWT", "kid": "k1", "x5t": "t"}), &claims);
            let caller = world.bearer(&bearer, &token).unwrap_or_else(|error| panic!("{provider}: {error}")).caller;
            assert!(caller.client_id.is_some(), "{provider}");
            check_audience(&settings, &caller).unwrap_or_else(|error| panic!("{provider}: {error}"));
            check_scope(&settings, &caller, Purpose::Execute).unwrap_or_else(|error| panic!("{provider}: {error}"));
            let error = check_scope(&settings, &caller, Purpose::Write).unwrap_err().to_string();
            assert!(error.contains("the scope secrets.write; in SECRETS_SCOPE_CLAIMS ("), "{provider}: {error}");
        }
    }
}
