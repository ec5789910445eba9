//! A credential that is given where a name belongs, such as a file's, stays out of errors and debug output.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use baokit_core::Code;
use baokit_core::config::{Origin, SettingsBuilder};
use baokit_core::http::{ApiRequest, FailureKind, Method, Request};
use baokit_core::uri::Provider;

use crate::scenario::{Reply, World, errors, json, permission_denied};

/// Each variable that names a credential's file, with the variables that complete its login.
const FILE_VARIABLES: [(&str, &[(&str, &str)]); 7] = [
    ("OPENBAO_TOKEN_FILE", &[]),
    ("VAULT_TOKEN_FILE", &[]),
    ("BAO_TOKEN_PATH", &[]),
    ("OPENBAO_TOKEN_FILE", &[("OPENBAO_AUTH_METHOD", "jwt"), ("OPENBAO_AUTH_ROLE", "app")]),
    ("OPENBAO_SECRET_ID_FILE", &[("OPENBAO_ROLE_ID", "role")]),
    ("OPENBAO_WRAPPED_SECRET_ID_FILE", &[("OPENBAO_ROLE_ID", "role")]),
    ("OPENBAO_PASSWORD_FILE", &[("OPENBAO_USERNAME", "ada")]),
];

fn settings(variables: &[(&str, &str)]) -> SettingsBuilder {
    let lookup = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
    SettingsBuilder::from_lookup(Provider::OpenBao, lookup).url("http://127.0.0.1:1")
}

fn first_error(world: &World, settings: SettingsBuilder) -> baokit_core::Error {
    world.run(world.client(settings).request("GET", "sys/mounts", None)).unwrap_err()
}

#[test]
fn credential_in_a_file_variable_is_not_quoted() {
    for (variable, others) in FILE_VARIABLES {
        let settings = settings(&[&[(variable, "hvs.canary")], others].concat());
        let debug = format!("{:?}", settings.clone().build().unwrap());
        let error = first_error(&World::new(|_| permission_denied()), settings);
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(variable)));
        assert!(!format!("{error} {debug}").contains("canary"), "{error} {debug}");
    }
}

#[test]
fn credential_in_a_file_option_is_not_quoted() {
    let error = first_error(&World::new(|_| permission_denied()), settings(&[]).token_file("hvs.canary"));
    assert_eq!(error.subject(), Some("token_file"));
}

#[test]
fn file_is_quoted_if_its_name_is_clearly_a_path() {
    let subject = |path| {
        let error = first_error(&World::new(|_| permission_denied()), settings(&[("BAO_TOKEN_FILE", path)]));
        error.subject().unwrap().to_owned()
    };
    for path in ["/run/token", "./token", "../token", "~/token", r"C:\token", "c:/token", r".\token", r"\\host\token"] {
        assert_eq!(subject(path), format!("BAO_TOKEN_FILE {path}"));
    }
    for text in ["token", "run/token", ".token", "..token", "s.abc/def", "c:token"] {
        assert_eq!(subject(text), "BAO_TOKEN_FILE");
    }
}

#[test]
fn errors_about_a_files_content_name_its_variable() {
    for content in ["two words", "rejected"] {
        let world = World::new(|_| errors(403, "permission denied"));
        world.put_file("canary", content);
        let error = first_error(&world, settings(&[("BAO_TOKEN_FILE", "canary")]));
        assert_eq!(error.subject(), Some("BAO_TOKEN_FILE"), "{error}");
    }
}

#[test]
fn key_in_a_path_variable_is_not_described() {
    let variables = [("BAO_TOKEN", "t"), ("BAO_CLIENT_CERT", "/client.pem"), ("BAO_CLIENT_KEY", "LS0tcanary")];
    let settings = settings(&variables).build().unwrap();
    let shown = format!("{} {settings:?}", settings.describe());
    assert!(shown.contains("/client.pem") && !shown.contains("canary"), "{shown}");
}

#[test]
fn token_in_a_requests_path_is_redacted() {
    let replies: [fn() -> Reply; 4] =
        [permission_denied, || errors(400, "bad token"), || json(200, "{"), || Reply::Fail(FailureKind::AfterSend)];
    for endpoint in ["auth/token/lookup", "team/auth/token/renew", "auth/token/revoke", "auth/token/revoke-orphan"] {
        for reply in replies {
            let (world, client) = World::new(move |_| reply()).and_client(1);
            let error = world.run(client.request("GET", &format!("{endpoint}/hvs.canary"), None)).unwrap_err();
            assert_eq!(error.subject(), Some(format!("{endpoint}/REDACTED").as_str()));
            assert!(!error.to_string().contains("canary"), "{error}");
            assert_eq!(world.targets()[0], format!("/v1/{endpoint}/hvs.canary"));
        }
    }
}

#[test]
fn token_in_a_malformed_path_is_redacted() {
    let (world, client) = World::new(|_| permission_denied()).and_client(1);
    for token in ["hvs.canary\n", "hvs.canary/", "/hvs.canary", "hvs.canary/x", "hvs.canary?x=1", "hvs.canary%"] {
        let request = ApiRequest::new("GET", format!("auth/token/lookup/{token}"));
        let error = world.run(client.send(&request)).unwrap_err();
        assert!(!format!("{error} {request:?}").contains("canary"), "{error} {request:?}");
    }
    for path in ["auth/token//lookup/hvs.canary", "auth/token/lookup?token=hvs.canary"] {
        let error = world.run(client.request("GET", path, None)).unwrap_err();
        assert!(!error.to_string().contains("canary"), "{error}");
    }
}

#[test]
fn token_in_a_path_is_redacted_for_a_hosts_log() {
    let request = Request::new(Method::Get, Origin::parse("https://bao").unwrap(), "/v1/auth/token/lookup/hvs.canary");
    assert!(format!("{request:?}").contains("lookup/REDACTED\""), "{request:?}");
}

#[test]
fn response_to_a_path_with_a_token_can_be_taken_as_received() {
    let (world, client) = World::new(|_| errors(500, "internal error")).and_client(1);
    let request = ApiRequest::new("GET", "auth/token/lookup/hvs.canary").as_received();
    assert_eq!(world.run(client.send(&request)).unwrap().status(), 500);
}
