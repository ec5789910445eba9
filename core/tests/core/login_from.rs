//! Logins that are computed each time: by a login function, by a JWT function, or from a file.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use baokit_core::config::{Credential, LoginRequest, Settings, SettingsBuilder};
use baokit_core::uri::Provider;
use baokit_core::{Client, Code, Error};
use serde_json::{Value, json};

use crate::scenario::{self, World, errors, secret};

const URI: &str = "openbao+kv2://secret/app#token";
const NAME: &str = "the login function";
const FILE: &str = "/run/secrets/credential";

/// A server that rejects a login whose body contains `wrong`. Its tokens last a minute.
fn server() -> World {
    World::new(|seen| match seen.target.contains("/login") {
        true if seen.body.contains(r#""jwt":"wrong"#) => errors(400, "error validating token: canary"),
        true if seen.body.contains("wrong") => errors(400, "invalid credentials: canary"),
        true => scenario::json(200, r#"{"auth":{"client_token":"t","lease_duration":60,"renewable":false}}"#),
        false => secret(1),
    })
}

fn settings() -> SettingsBuilder {
    Settings::builder(Provider::OpenBao).url("http://127.0.0.1:1").allowed_mounts(["secret"])
}

/// Returns a call counter, and settings whose login function computes its body from the call's number.
fn function(path: &'static str, body: fn(usize) -> Value) -> (Arc<AtomicUsize>, SettingsBuilder) {
    let calls = Arc::new(AtomicUsize::new(0));
    let count = calls.clone();
    let next = move || ready(Ok::<_, &str>(LoginRequest::new(path, body(count.fetch_add(1, Ordering::Relaxed)))));
    (calls, settings().login_from(next))
}

/// Reads a secret, and checks that no output has a canary.
fn read(world: &World, client: &Client<World>) -> Result<(), Error> {
    let (result, settings) = (world.run(client.read(URI)).map(drop), client.settings());
    let message = result.as_ref().err().map(Error::to_string);
    let output = format!("{result:?} {message:?} {settings:?} {} {:?}", settings.describe(), world.notices());
    assert!(!output.contains("canary"), "{output}");
    result
}

/// Returns the path and the body of each login.
fn logins(world: &World) -> Value {
    let logins = world.seen().into_iter().filter(|seen| seen.target.contains("/login"));
    logins.map(|seen| json!([seen.target, serde_json::from_str::<Value>(&seen.body).unwrap()])).collect()
}

/// Reads every 10 s for 20 minutes, and returns the second of each login.
fn login_times(settings: SettingsBuilder) -> Vec<u64> {
    let world = server();
    world.put_file(FILE, "wrong");
    let client = world.client(settings);
    for _ in 0..120 {
        assert_eq!(read(&world, &client).unwrap_err().code(), Code::AuthenticationFailed);
        world.pass(10);
    }
    world.seen().iter().map(|seen| seen.at.as_secs()).collect()
}

#[test]
fn function_is_called_lazily_and_once_per_login() {
    let (world, (calls, settings)) = (server(), function("auth/gcp/login", |call| json!({"jwt": "canary", "n": call})));
    let client = world.client(settings);
    assert_eq!((calls.load(Ordering::Relaxed), &client.settings().describe()["credential"]), (0, &json!("login_from")));
    assert!(world.run_all((0..20).map(|_| client.read(URI))).iter().all(Result::is_ok));
    world.pass(61);
    read(&world, &client).unwrap();
    let login = |n| json!(["/v1/auth/gcp/login", {"jwt": "canary", "n": n}]);
    assert_eq!(logins(&world), json!([login(0), login(1)]));
    assert_eq!(world.seen()[0].token, None);
}

#[test]
fn login_goes_to_auth_namespace() {
    let (world, (_, settings)) = (server(), function("auth/gcp/login", |_| json!({})));
    read(&world, &world.client(settings.namespace("team/app").option("auth_namespace", "team"))).unwrap();
    let seen = world.seen();
    let namespaces: Vec<_> = seen.iter().map(|seen| seen.header("x-vault-namespace")).collect();
    assert_eq!(namespaces, [Some("team"), Some("team/app")]);
}

#[test]
fn path_outside_auth_or_body_of_another_type_sends_nothing() {
    let paths = [
        "",
        "auth",
        "auth/",
        "auth/gcp",
        "authx/gcp/login",
        "secret/data/canary",
        "v1/auth/gcp/login",
        "auth/../sys/canary",
        "auth/%2E%2E/sys/canary",
        "auth/gcp%2F..%2F..%2Fsys/canary",
        "auth//login",
        "auth/gcp/login\r\ncanary",
        "https://bao.example/v1/auth/gcp/login",
    ];
    let bodies: [fn(usize) -> Value; 3] = [|_| Value::Null, |_| json!("canary"), |_| json!(["canary"])];
    let paths = paths.map(|path| function(path, |_| json!({"jwt": "canary"})));
    for (_, settings) in paths.into_iter().chain(bodies.map(|body| function("auth/gcp/login", body))) {
        let world = server();
        let result = read(&world, &world.client(settings));
        assert_eq!(world.seen(), []);
        let error = result.unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(NAME)));
    }
}

#[test]
fn settings_that_cannot_apply_are_rejected() {
    let login = || function("auth/gcp/login", |_| json!({})).1;
    let jwt = || settings().jwt_from(|| ready(Ok::<_, &str>("canary")));
    let file = || settings().option("role_id", "role").option("secret_id_file", FILE);
    for (settings, subject) in [
        (login().inline(), "inline"),
        (login().option("auth_mount", "gcp"), "auth_mount"),
        (jwt(), "OPENBAO_AUTH_ROLE"),
        (jwt().option("auth_role", "app").inline(), "inline"),
        (jwt().option("auth_role", "app").option("token", "t"), "the JWT function"),
        (file().inline(), "inline"),
        (file().option("secret_id", "id"), "secret_id_file"),
        (file().option("auth_method", "ldap"), "secret_id_file"),
        (file().option("secret_id_file", ""), "secret_id_file"),
        (settings().option("username", "a/b").option("password_file", FILE), "username"),
    ] {
        assert_eq!(settings.build().unwrap_err().subject(), Some(subject));
    }
}

#[test]
fn function_error_is_reported_and_not_cached() {
    let (world, calls) = (server(), AtomicUsize::new(0));
    let client = world.client(settings().login_from(move || match calls.fetch_add(1, Ordering::Relaxed) {
        0 => ready(Err("the SDK is offline")),
        _ => ready(Ok(LoginRequest::new("auth/gcp/login", json!({})))),
    }));
    let error = read(&world, &client).unwrap_err();
    assert_eq!(
        (error.code(), error.subject(), error.reason()),
        (Code::LocalIo, Some(NAME), Some("the SDK is offline"))
    );
    read(&world, &client).unwrap();

    let client = world.client(settings().login_from(std::future::pending::<Result<LoginRequest, &str>>));
    let error = read(&world, &client).unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::DeadlineExceeded, Some(NAME)));
    assert!(!format!("{:?}", LoginRequest::new("auth/gcp/login", json!({"jwt": "canary"}))).contains("canary"));
}

#[test]
fn host_owns_login_and_jwt_functions() {
    let world = server();
    let client = world.client(settings().try_credential(Credential::host_login()));
    world.put_file(NAME, "canary");
    assert_eq!(read(&world, &client).unwrap_err().code(), Code::InvalidSetting);
    world.put_file(NAME, r#"{"path":"auth/gcp/login","body":{"jwt":"canary"}}"#);
    read(&world, &client).unwrap();
    world.put_file("the function that returns the JWT", "canary");
    read(&world, &world.client(settings().host_jwt().option("auth_role", "app").option("auth_mount", "ci"))).unwrap();
    let expected =
        json!([["/v1/auth/gcp/login", {"jwt": "canary"}], ["/v1/auth/ci/login", {"role": "app", "jwt": "canary"}]]);
    assert_eq!(logins(&world), expected);
}

#[test]
fn jwt_function_is_called_for_each_login() {
    let (world, calls) = (server(), AtomicUsize::new(0));
    let next = move || ready(Ok::<_, &str>(["", "canary-1", "canary-2"][calls.fetch_add(1, Ordering::Relaxed)]));
    let client = world.client(settings().try_credential(Credential::jwt_from("app", next)));
    assert_eq!(read(&world, &client).unwrap_err().code(), Code::InvalidSetting);
    read(&world, &client).unwrap();
    world.pass(61);
    read(&world, &client).unwrap();
    let login = |jwt| json!(["/v1/auth/jwt/login", {"role": "app", "jwt": jwt}]);
    assert_eq!(logins(&world), json!([login("canary-1"), login("canary-2")]));
}

#[test]
fn function_without_lockout_is_not_called_during_backoff() {
    let (calls, settings) = function("auth/gcp/login", |call| json!({"jwt": format!("wrong-{call}")}));
    let times = login_times(settings);
    assert_eq!(times[..8], [0, 10, 20, 30, 40, 60, 90, 120]);
    assert_eq!(calls.load(Ordering::Relaxed), times.len());
}

#[test]
fn rejected_password_or_secret_id_cannot_cause_lockout() {
    for settings in [
        function("auth/ldap/login/ann", |_| json!({"password": "wrong"})).1,
        function("auth/approle/login", |_| json!({"role_id": "role", "secret_id": "wrong"})).1,
        settings().option("role_id", "role").option("secret_id_file", FILE),
        settings().option("username", "ann").option("password_file", FILE),
    ] {
        assert_eq!(login_times(settings), [0, 10, 130, 1090]);
    }
}

#[test]
fn function_with_new_secret_id_each_time_cannot_cause_lockout() {
    let (calls, settings) = function("auth/approle/login", |call| json!({"role_id": "wrong", "secret_id": call}));
    assert_eq!(login_times(settings), [0, 10, 130, 1090]);
    assert_eq!(calls.load(Ordering::Relaxed), 4);
}

#[test]
fn corrected_password_from_function_is_sent_immediately() {
    let body = |call: usize| json!({"password": format!("{}-{call}", ["wrong", "canary"][call % 2])});
    let world = server();
    let client = world.client(function("auth/ldap/login/ann", body).1);
    for _ in 0..3 {
        assert_eq!(read(&world, &client).unwrap_err().code(), Code::AuthenticationFailed);
        read(&world, &client).unwrap();
        world.pass(61);
    }
}

#[test]
fn file_is_read_again_for_each_login() {
    let user = || settings().option("username", "ann").option("password_file", FILE);
    for (settings, path, field) in [
        (settings().option("role_id", "role").option("secret_id_file", FILE), "/v1/auth/approle/login", "secret_id"),
        (user(), "/v1/auth/userpass/login/ann", "password"),
        (user().option("auth_method", "ldap"), "/v1/auth/ldap/login/ann", "password"),
    ] {
        let world = server();
        let client = world.client(settings);
        let error = read(&world, &client).unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(&*format!("{field}_file {FILE}"))));
        // A changed file ends the backoff each time.
        for (content, code) in [
            ("\n", Some(Code::InvalidSetting)),
            ("wrong-1", Some(Code::AuthenticationFailed)),
            ("wrong-2", Some(Code::AuthenticationFailed)),
            ("canary 1\r\n", None),
        ] {
            world.put_file(FILE, content);
            assert_eq!(read(&world, &client).err().map(|error| error.code()), code);
        }
        world.put_file(FILE, "canary 2\n");
        read(&world, &client).unwrap();
        world.pass(61);
        read(&world, &client).unwrap();
        let logins = logins(&world);
        let sent: Vec<_> = logins.as_array().unwrap().iter().map(|login| &login[1][field]).collect();
        assert_eq!(sent, ["wrong-1", "wrong-2", "canary 1", "canary 2"]);
        assert_eq!(logins[3][0], path);
    }
}

#[test]
fn ldap_is_userpass_at_its_own_mount() {
    let options = || settings().option("username", "ann").option("password", "canary").option("auth_method", "ldap");
    for (settings, path) in [
        (settings().try_credential(Credential::ldap("ann", "canary")), "/v1/auth/ldap/login/ann"),
        (options(), "/v1/auth/ldap/login/ann"),
        (options().option("auth_mount", "corp"), "/v1/auth/corp/login/ann"),
    ] {
        let world = server();
        read(&world, &world.client(settings)).unwrap();
        assert_eq!(logins(&world), json!([[path, {"password": "canary"}]]));
    }
}

#[test]
fn mfa_requirement_points_to_the_command() {
    let body = json!({"auth": {"client_token": "", "mfa_requirement": {"mfa_request_id": "canary"}}}).to_string();
    let world = World::new(move |_| scenario::json(200, body.clone()));
    let error = read(&world, &world.client(function("auth/ldap/login/ann", |_| json!({})).1)).unwrap_err();
    assert!(error.code() == Code::AuthenticationFailed && error.to_string().contains("baokit login"), "{error}");
}

#[test]
fn oidc_callback_is_never_retried() {
    let (world, client) =
        World::new(|_| scenario::Reply::Fail(baokit_core::http::FailureKind::AfterSend)).and_client(2);
    let error = world.run(client.request("GET", "auth/oidc/oidc/callback", None)).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::Indeterminate, 1));
}

#[test]
fn ldap_from_the_environment_applies_to_a_user_in_code() {
    use baokit_core::config::{Credential, SettingsBuilder};

    let lookup = |name: &str| (name == "OPENBAO_AUTH_METHOD").then(|| "ldap".to_owned());
    let builder = SettingsBuilder::from_lookup(baokit_core::uri::Provider::OpenBao, lookup).url("https://bao.example");
    let settings = builder.option("username", "ann").option("password", "canary").build().unwrap();
    assert!(matches!(settings.credential(), Some(Credential::UserPass { mount, .. }) if mount.wire() == "ldap"));
}
