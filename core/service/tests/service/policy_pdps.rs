//! Checks the table of PDPs in `docs/access.md`: each row's settings work with that PDP. Other tests run the real
//! Cerbos and OPA; the rest are mocked here according to their documentation.

use crate::support::{caller, lookup, scenario};

use baokit_core::http::Method;
use baokit_service::policy::{Pdp, Question, ResourceAttributes};
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use baokit_service::{Code, Result};
use scenario::{Reply, Seen, World, json, raw};
use serde_json::{Value, json as value};

const URI: &str = "openbao+kv2://secret/app/api#token";
const SECRET: &str = "openbao+kv2://secret/app/api";

/// Returns the PDP's decisions on whether alice may read the secret and whether she may rotate it, in that order.
fn decisions(world: &World, settings: &[(&str, &str)]) -> [Result<bool, Code>; 2] {
    let settings = Settings::from_lookup(lookup(&[settings, &[("ENABLE_AUTHORIZATION", "true")]].concat())).unwrap();
    let (pdp, caller) = (Pdp::new(&settings.pdp.unwrap()), caller());
    [Purpose::Execute, Purpose::Rotate].map(|purpose| {
        let attributes = ResourceAttributes::default();
        let question = Question { tenant_id: "dev", caller: &caller, purpose, resource: URI, attributes };
        world.run(pdp.evaluate(world, &question)).map(|decision| decision.permit).map_err(|error| error.code())
    })
}

const MAY_READ: [Result<bool, Code>; 2] = [Ok(true), Ok(false)];

fn nothing() -> Reply {
    raw(404, "text/plain", b"404 page not found".to_vec())
}

fn decision(permit: bool) -> Reply {
    json(200, value!({"decision": permit}).to_string())
}

fn body(seen: &Seen) -> Value {
    serde_json::from_str(&seen.body).unwrap()
}

/// Formats `question[of]`, the subject or the resource, as `type:id`.
fn name(question: &Value, of: &str) -> String {
    format!("{}:{}", question[of]["type"].as_str().unwrap(), question[of]["id"].as_str().unwrap())
}

/// OpenFGA validates `user:ID` and `secret:ID` like the IDs in its tuples: exactly one colon, and no `#` or space.
#[test]
fn openfga_needs_opaque_ids() {
    const STORE: &str = "/stores/01ARZ3NDEKTSV4RRFFQ69G5FAV";
    let world = World::new(|seen| {
        if seen.target != format!("{STORE}/access/v1/evaluation") {
            return nothing();
        }
        if seen.header("authorization") != Some("Bearer preshared") {
            return json(401, r#"{"code":"unauthenticated"}"#);
        }
        let question = body(seen);
        let (user, object) = (name(&question, "subject"), name(&question, "resource"));
        let is_valid = |it: &String| it.len() <= 256 && it.matches(':').count() == 1 && !it.contains(['#', ' ']);
        if !is_valid(&user) || !is_valid(&object) {
            return json(400, r#"{"code":"validation_error"}"#);
        }
        // printf %s openbao+kv2://secret/app/api | sha256sum
        let tuple =
            ("user:alice", "execute", "secret:ada9f089223e8db746db1e8a6b5545936dd7973001a546881ec8ec46818916ab");
        decision((user.as_str(), question["action"]["name"].as_str().unwrap(), object.as_str()) == tuple)
    });
    let url = format!("https://pdp.example{STORE}");
    let settings = [("PDP_URL", url.as_str()), ("PDP_TOKEN", "preshared"), ("PDP_RESOURCE_ID", "sha256")];
    assert_eq!(decisions(&world, &settings), MAY_READ);
    assert_eq!(decisions(&world, &settings[..2]), [Err(Code::PdpUnreachable); 2], "OpenFGA rejects a URI as an ID");
}

/// Topaz checks for a relation between two objects in its directory. Its API keys use the `basic` scheme, without a
/// user name.
#[test]
fn topaz_needs_full_authorization_header() {
    let world = World::new(|seen| match (seen.target.as_str(), seen.header("authorization")) {
        ("/access/v1/evaluation", Some("basic topaz-key")) => {
            let question = body(seen);
            let relation =
                (name(&question, "resource"), question["action"]["name"].clone(), name(&question, "subject"));
            decision(relation == (format!("secret:{SECRET}"), value!("execute"), "user:alice".to_owned()))
        }
        ("/access/v1/evaluation", _) => json(401, r#"{"code":16}"#),
        _ => nothing(),
    });
    let url = ("PDP_URL", "https://pdp.example");
    assert_eq!(decisions(&world, &[url, ("PDP_TOKEN", "basic topaz-key")]), MAY_READ);
    assert_eq!(decisions(&world, &[url, ("PDP_TOKEN", "topaz-key")]), [Err(Code::PdpUnreachable); 2]);
}

/// Keycloak serves its metadata under the realm. The token must belong to the service account of the client that owns
/// the resources.
#[test]
fn keycloak_needs_service_account_token() {
    const REALM: &str = "https://pdp.example/realms/main";
    let world = World::new(|seen| match (seen.method, seen.target.as_str()) {
        (Method::Get, "/realms/main/.well-known/authzen-configuration") => {
            let endpoint = format!("{REALM}/authzen/access/v1/evaluation");
            json(200, value!({"policy_decision_point": REALM, "access_evaluation_endpoint": endpoint}).to_string())
        }
        (Method::Post, "/realms/main/protocol/openid-connect/token") => {
            // Base64 of `secrets-api:canary`.
            assert_eq!(seen.header("authorization"), Some("Basic c2VjcmV0cy1hcGk6Y2FuYXJ5"));
            assert_eq!(
                seen.body,
                "grant_type=client_credentials&scope=authzen+openid&audience=https%3A%2F%2Fpdp.example"
            );
            json(200, r#"{"access_token":"service-account","token_type":"Bearer","expires_in":60}"#)
        }
        (Method::Post, "/realms/main/authzen/access/v1/evaluation") => {
            let question = body(seen);
            let is_known = seen.header("authorization") == Some("Bearer service-account");
            let is_resource = name(&question, "resource") == format!("secret:{SECRET}");
            if is_known { decision(is_resource && question["action"]["name"] == "execute") } else { json(401, "{}") }
        }
        _ => json(404, r#"{"error":"HTTP 404 Not Found"}"#),
    });
    let settings = [
        ("PDP_URL", REALM),
        ("PDP_CLIENT_ID", "secrets-api"),
        ("PDP_CLIENT_SECRET", "canary"),
        ("PDP_TOKEN_URL", "https://pdp.example/realms/main/protocol/openid-connect/token"),
        ("PDP_TOKEN_SCOPE", "authzen openid"),
        ("PDP_TOKEN_AUDIENCE", "https://pdp.example"),
    ];
    assert_eq!(decisions(&world, &settings), MAY_READ);
}
