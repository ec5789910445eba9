//! Leases and certificates that expire with the token that created them.

use baokit_core::config::Credential;
use baokit_core::{CertificateRequest, Code, Host};
use baokit_devserver::model::Request;
use futures_util::future::join;
use serde_json::json;

use super::{CREATE, MAY_REVOKE, ROLE, Server, settings};
use crate::scenario::{self, SECOND, START, World, modelled};

const CERTIFICATE: &str = "openbao+pki://pki/web";

/// Puts the server behind a proxy that adds its auto-auth `token` to each request.
fn behind_proxy(server: Server, token: String) -> Server {
    let model = server.model.clone();
    let world = World::new(move |seen| {
        let mut seen = seen.clone();
        seen.headers.push(("x-vault-token", token.clone()));
        modelled(&mut model.borrow_mut(), &seen)
    });
    Server { world, ..server }
}

/// Returns a server that also has a PKI role with `generate_lease` and a TTL of an hour. A certificate's text is the
/// token that requested it.
fn with_pki() -> Server {
    let server = Server::new("");
    let model = server.model.clone();
    let world = World::new(move |seen| {
        if seen.target != "/v1/pki/issue/web" {
            return modelled(&mut model.borrow_mut(), seen);
        }
        let data = json!({
            "certificate": seen.token, "private_key": "key", "private_key_type": "ec", "serial_number": "01",
            "expiration": (START + seen.at).as_secs() + 3600,
        });
        scenario::json(200, json!({"lease_id": "pki/issue/web/1", "lease_duration": 3600, "data": data}).to_string())
    });
    Server { world, ..server }
}

#[test]
fn auto_auth_token_is_renewed_for_its_leases() {
    let server = Server::new(MAY_REVOKE);
    let token = server.token(json!({"ttl": "40s"}));
    let server = behind_proxy(server, token);
    let client = server.world.client(settings().credential(Credential::AutoAuth));
    server.keep(&client, ROLE, async |kept| server.stays_valid(kept, 600, 10).await);
    assert!(server.count(CREATE) <= 5, "{} users", server.count(CREATE));
}

#[test]
fn lease_is_capped_by_an_auto_auth_token_that_cannot_be_renewed() {
    let server = Server::new("");
    let token = server.token(json!({"ttl": "60s", "renewable": false}));
    let server = behind_proxy(server, token);
    let client = server.world.client(settings().credential(Credential::AutoAuth));
    server.world.pass(40);
    let lease = server.world.run(client.lease(ROLE)).unwrap();
    assert!((18..=20).contains(&lease.lease_duration), "{}", lease.lease_duration);
}

#[test]
fn token_that_cannot_look_itself_up_creates_no_user() {
    let server = Server::new("");
    let client = server.world.client(settings().token(server.token(json!({"no_default_policy": true}))));
    let error = server.world.run(client.lease(ROLE)).unwrap_err();
    assert_eq!((error.code(), server.count(CREATE)), (Code::PermissionDenied, 0));
    assert!(error.to_string().contains("look itself up"), "{error}");
}

#[test]
fn keep_token_alive_warns_and_stops_if_there_is_no_token_to_keep() {
    for (role, is_inline) in [(json!({}), true), (json!({"token_num_uses": 10}), false)] {
        let server = Server::new("");
        let settings = server.login(role);
        let client = server.world.client(if is_inline { settings.inline() } else { settings });
        server.world.run(client.keep_token_alive());
        let notices = server.world.notices();
        assert!(matches!(&notices[..], [notice] if notice.starts_with("UPKEEP_FAILED")), "{notices:?}");
        assert!(server.world.elapsed() < SECOND);
    }
}

#[test]
fn leased_certificate_is_replaced_before_its_token_expires() {
    let server = with_pki();
    let settings = server.login(json!({"token_ttl": 60, "token_max_ttl": 60}));
    let client = server.world.client(settings.allowed_mounts(["openbao+pki:pki"]));
    server.world.run(async {
        let kept = client.keep_certificate(CERTIFICATE, &CertificateRequest::new("web")).await.unwrap();
        let check = async {
            for second in 0..300 {
                let certificate = kept.current().unwrap();
                let token = certificate.expose_field("certificate").unwrap();
                let lookup = Request::new("GET", "/v1/auth/token/lookup-self").token(token);
                let response = server.model.borrow_mut().handle(server.world.now().wall, &lookup);
                assert_eq!(response.status, 200, "after {second} s");
                server.world.sleep(SECOND).await;
            }
            kept.close().await;
        };
        join(kept.upkeep(), check).await;
    });
    assert!(server.count("/v1/pki/issue/web") <= 15);
    assert!(!server.world.targets().iter().any(|target| target.contains("revoke")));
}

#[test]
fn leased_certificate_expires_with_a_supplied_token_or_warns_if_that_cannot_be_looked_up() {
    for (may_look_up, lifetime) in [(true, 60), (false, 3600)] {
        let server = with_pki();
        let token = server.token(json!({"ttl": "60s", "renewable": false, "no_default_policy": !may_look_up}));
        let settings = World::settings(1).credential(Credential::token(token)).allowed_mounts(["openbao+pki:pki"]);
        let client = server.world.client(settings);
        let kept = server.world.run(client.keep_certificate(CERTIFICATE, &CertificateRequest::new("web"))).unwrap();
        let remaining = kept.current().unwrap().expires_at.unwrap() - START.as_secs();
        assert!((lifetime - 2..=lifetime).contains(&remaining), "{remaining}");
        let has_warned = server.world.notices().iter().any(|notice| notice.starts_with("UPKEEP_FAILED"));
        assert_eq!(has_warned, !may_look_up);
    }
}
