//! Auth methods, on virtual time: the requests sent, when files are read, one-time unwrapping, and lost responses.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::cell::Cell;
use std::rc::Rc;

use baokit_core::config::{Credential, JwtSource, SERVICE_ACCOUNT_TOKEN};
use baokit_core::http::FailureKind;
use baokit_core::{Client, Code, Result};
use base64ct::{Base64UrlUnpadded, Encoding};
use scenario::{CANARY_SECRET_ID, CANARY_WRAP, Reply, SECOND, Seen, World, errors, json, logged_in, secret};

const URI: &str = "openbao+kv2://secret/app/api#token";
const UNWRAP: &str = "/v1/sys/wrapping/unwrap";
const LOOKUP: &str = "/v1/sys/wrapping/lookup";
const FILE: &str = "/run/openbao/token";

fn client(world: &World, credential: Result<Credential>) -> Client<World> {
    world.client(World::settings(1).credential(credential.unwrap()).max_concurrent(1000))
}

/// A server that accepts every login.
fn accept_all() -> impl FnMut(&Seen) -> Reply {
    |seen| if seen.target.starts_with("/v1/auth/") { logged_in(1, 3600) } else { secret(1) }
}

#[test]
fn each_method_logs_in_with_its_endpoint_and_parameters() {
    let world = World::new(accept_all());
    world.put_file(SERVICE_ACCOUNT_TOKEN, "pod.canary.jwt");
    let cases = [
        (Credential::app_role("r", "s"), "approle/login", r#"{"role_id":"r","secret_id":"s"}"#),
        (Credential::app_role_id("r"), "approle/login", r#"{"role_id":"r"}"#),
        (Credential::user_pass("ann", "pass word"), "userpass/login/ann", r#"{"password":"pass word"}"#),
        (Credential::jwt("ci", "a.b.c"), "jwt/login", r#"{"role":"ci","jwt":"a.b.c"}"#),
        (Credential::kubernetes("app"), "kubernetes/login", r#"{"role":"app","jwt":"pod.canary.jwt"}"#),
        (Credential::certificate(None), "cert/login", "{}"),
        (Credential::certificate(Some("web".into())), "cert/login", r#"{"name":"web"}"#),
        (
            Credential::user_pass("ann", "p").and_then(|it| it.at("team/people")),
            "team/people/login/ann",
            r#"{"password":"p"}"#,
        ),
    ];
    for (credential, target, body) in cases {
        let before = world.seen().len();
        world.run(client(&world, credential).read(URI)).unwrap();
        let login = &world.seen()[before];
        assert_eq!((login.target.as_str(), login.body.as_str()), (format!("/v1/auth/{target}").as_str(), body));
        assert_eq!(login.token, None);
    }
}

#[test]
fn rejected_login_reports_authentication_failed_regardless_of_message() {
    for text in ["invalid username or password", "invalid role name \"x\"", "no client certificate found", "anything"] {
        let world = World::new(move |_| errors(400, text));
        let error = world.run(client(&world, Credential::user_pass("ann", "p")).read(URI)).unwrap_err();
        assert_eq!(error.code(), Code::AuthenticationFailed, "{text}");
        assert_eq!(error.subject(), Some("auth/userpass/login/ann"));
    }
}

#[test]
fn login_and_token_calls_use_auth_namespace() {
    for (namespace, wanted) in [("/admin/", Some("admin")), ("/", None)] {
        let world = World::new(|seen| match seen.target.as_str() {
            "/v1/auth/approle/login" | "/v1/auth/token/renew-self" => logged_in(1, 300),
            "/v1/auth/token/lookup-self" => {
                json(200, r#"{"data":{"accessor":"a","policies":["app"],"ttl":60,"renewable":true,"num_uses":0}}"#)
            }
            "/v1/auth/token/revoke-self" => json(204, ""),
            _ => secret(1),
        });
        let credential = Credential::app_role("r", "s").unwrap().in_namespace(namespace).unwrap();
        let client = world.client(World::app_role(1).credential(credential).namespace("admin/team"));
        world.run(client.read(URI)).unwrap();
        world.pass(250);
        world.run(client.read(URI)).unwrap();
        world.run(client.lookup_self()).unwrap();
        world.run(client.renew_self(None)).unwrap();
        world.run(client.revoke_self()).unwrap();
        let seen = world.seen();
        let namespaces: Vec<_> = seen.iter().map(|seen| seen.header("x-vault-namespace")).collect();
        assert_eq!(namespaces, [wanted, Some("admin/team"), wanted, Some("admin/team"), wanted, wanted, wanted]);
    }
}

#[test]
fn auto_auth_sends_no_token_and_never_logs_in() {
    let world = World::new(|_| secret(1));
    let client = client(&world, Ok(Credential::AutoAuth));
    for _ in 0..3 {
        world.run(client.read(URI)).unwrap();
        world.pass(3600);
    }
    // `revoke_self` must send no request: the agent would attach its own token, which other clients share.
    world.run(client.revoke_self()).unwrap();
    let tokens: Vec<_> = world.seen().into_iter().map(|seen| seen.token).collect();
    assert_eq!(tokens, [None, None, None], "no header at all, not an empty one");
}

/// A server that accepts only the current value of `token`.
fn accepts_only(token: &Rc<Cell<&'static str>>) -> impl FnMut(&Seen) -> Reply + use<> {
    let token = token.clone();
    move |seen| if seen.token.as_deref() == Some(token.get()) { secret(1) } else { errors(403, "permission denied") }
}

#[test]
fn token_file_is_read_lazily_and_reread_after_rejection() {
    let good = Rc::new(Cell::new("first"));
    let world = World::new(accepts_only(&good));
    let client = client(&world, Ok(Credential::token_file(FILE)));
    let error = world.run(client.read(URI)).unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(&*format!("token_file {FILE}"))));
    assert!(error.to_string().contains("No such file"), "{error}");

    world.put_file(FILE, "first\n");
    world.run(client.read(URI)).unwrap();
    world.run(client.read(URI)).unwrap();
    assert_eq!((world.loads(), world.seen().len()), (2, 2), "one failed load, then one shared by both reads");

    good.set("second");
    world.put_file(FILE, "\u{feff}second\r\n");
    world.run(client.read(URI)).unwrap();
    assert_eq!((world.loads(), world.seen().len()), (3, 4));
}

#[test]
fn read_fails_if_token_file_still_holds_rejected_token() {
    let good = Rc::new(Cell::new("first"));
    let world = World::new(accepts_only(&good));
    world.put_file(FILE, "canary-stale");
    let client = client(&world, Ok(Credential::token_file(FILE)));
    let error = world.run(client.read(URI)).unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::AuthenticationFailed, Some(&*format!("token_file {FILE}"))));
    assert!(error.to_string().contains("still holds") && !error.to_string().contains("canary"), "{error}");
    assert_eq!((world.loads(), world.seen().len()), (2, 1));

    // The failure isn't cached: the next operation reads the file again.
    world.put_file(FILE, "first");
    world.run(client.read(URI)).unwrap();
}

#[test]
fn invalid_token_file_is_rejected_without_leaking_contents() {
    for (text, reason) in [("", "empty"), ("canary token", "visible ASCII"), ("canary\n\n", "line break")] {
        let world = World::new(accept_all());
        world.put_file(FILE, text);
        let error = world.run(client(&world, Ok(Credential::token_file(FILE))).read(URI)).unwrap_err();
        assert_eq!((error.code(), world.seen().len()), (Code::InvalidSetting, 0), "{text:?}");
        assert!(error.to_string().contains(reason) && !error.to_string().contains("canary"), "{error}");
    }
}

#[test]
fn service_account_token_is_reread_for_every_login() {
    let world = World::new(move |seen| match seen.target.starts_with("/v1/auth/") {
        true => logged_in(if seen.body.contains("one") { 1 } else { 2 }, 3600),
        false if seen.token.as_deref() == Some("hvs.canary-token-2") => secret(1),
        false => errors(403, "permission denied"),
    });
    world.put_file(SERVICE_ACCOUNT_TOKEN, "one");
    let client = client(&world, Credential::kubernetes("app"));
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::AuthenticationFailed);
    world.put_file(SERVICE_ACCOUNT_TOKEN, "two");
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.loads(), 3, "one initial load and one after each rejection");
}

#[test]
fn concurrent_operations_share_one_file_read_and_login() {
    let world = World::new(accept_all());
    world.put_file(SERVICE_ACCOUNT_TOKEN, "pod");
    let client = client(&world, Credential::kubernetes("app"));
    let results = world.run_all((0..1000).map(|i| client.read(format!("openbao+kv2://secret/{i}"))));
    assert!(results.iter().all(Result::is_ok));
    assert_eq!((world.loads(), world.seen().len()), (1, 1001));
}

#[test]
fn non_renewable_token_is_replaced_by_new_jwt_file_login() {
    let mut count = 0;
    let world = World::new(move |seen| match seen.target.starts_with("/v1/auth/") {
        true => {
            count += 1;
            json(200, format!(r#"{{"auth":{{"client_token":"t-{count}","lease_duration":300,"renewable":false}}}}"#))
        }
        false => secret(1),
    });
    world.put_file("/jwt", "a.b.c");
    let client = client(&world, Credential::jwt_file("ci", "/jwt"));
    world.run(async {
        client.read(URI).await.unwrap();
        baokit_core::Host::sleep(&world, 290 * SECOND / 1).await;
        client.read(URI).await.unwrap();
    });
    let tokens: Vec<_> = world.seen().into_iter().filter_map(|seen| seen.token).collect();
    assert_eq!((tokens, world.loads()), (vec!["t-1".to_owned(), "t-2".to_owned()], 2));
}

/// A server that holds a wrapped secret ID whose creation path is `path`.
fn wrapping(path: &'static str) -> impl FnMut(&Seen) -> Reply {
    let (mut spent, mut logins) = (false, 0);
    move |seen| match seen.target.as_str() {
        LOOKUP => json(
            200,
            format!(
                r#"{{"data":{{"creation_path":"{path}","creation_time":"2026-01-01T00:00:00Z","creation_ttl":60}}}}"#
            ),
        ),
        UNWRAP if std::mem::replace(&mut spent, true) => errors(400, "wrapping token is not valid or does not exist"),
        UNWRAP => json(200, format!(r#"{{"data":{{"secret_id":"{CANARY_SECRET_ID}","secret_id_accessor":"a"}}}}"#)),
        target if target.starts_with("/v1/auth/") => {
            logins += 1;
            logged_in(logins, 3600)
        }
        // The first token is rejected, which forces a second login.
        _ if seen.token.as_deref() == Some("hvs.canary-token-1") && logins == 1 => errors(403, "permission denied"),
        _ => secret(1),
    }
}

fn wrapped(role: Option<&str>) -> Result<Credential> {
    Credential::wrapped_app_role("role", CANARY_WRAP, role)
}

#[test]
fn wrapped_secret_id_is_unwrapped_once_and_reused() {
    let world = World::new(wrapping("auth/approle/role/app/secret-id"));
    let client = client(&world, wrapped(Some("app")));
    let results = world.run_all((0..10).map(|_| client.read(URI)));
    assert!(results.iter().all(Result::is_ok));
    let seen = world.seen();
    assert_eq!((seen[0].target.as_str(), seen[1].target.as_str()), (LOOKUP, UNWRAP));
    assert_eq!((seen[0].token.as_deref(), seen[1].token.as_deref()), (None, Some(CANARY_WRAP)));
    assert_eq!(seen[2].body, format!(r#"{{"role_id":"role","secret_id":"{CANARY_SECRET_ID}"}}"#));
    let count = |target: &str| seen.iter().filter(|seen| seen.target == target).count();
    assert_eq!((count(LOOKUP), count(UNWRAP), count("/v1/auth/approle/login")), (1, 1, 2));
}

#[test]
fn creation_path_ignores_case_of_role_but_not_of_mount() {
    let code = |path: &'static str| {
        let (world, credential) = (World::new(wrapping(path)), wrapped(Some("My-App")));
        world.run(client(&world, credential).read(URI)).map(drop).map_err(|error| error.code())
    };
    assert_eq!(code("auth/approle/role/my-app/secret-id"), Ok(()));
    assert_eq!(code("auth/AppRole/role/my-app/secret-id"), Err(Code::AuthenticationFailed));
}

#[test]
fn wrapping_token_with_wrong_creation_path_is_not_unwrapped() {
    for path in ["sys/wrapping/wrap", "auth/approle/role/other/secret-id", "auth/else/role/app/secret-id"] {
        let world = World::new(wrapping(path));
        let error = world.run(client(&world, wrapped(Some("app"))).read(URI)).unwrap_err();
        assert_eq!(error.code(), Code::AuthenticationFailed);
        assert_eq!(error.subject(), Some("auth/approle/role/app/secret-id"));
        assert!(error.to_string().contains("for something else"), "{error}");
        assert_eq!(world.targets(), [LOOKUP]);
    }
}

#[test]
fn spent_wrapping_token_fails_without_retry() {
    let world = World::new(|_| errors(400, "wrapping token is not valid or does not exist"));
    for role in [None, Some("app")] {
        let before = world.seen().len();
        let error = world.run(client(&world, wrapped(role)).read(URI)).unwrap_err();
        assert_eq!((error.code(), world.seen().len() - before), (Code::WrappingTokenSpent, 1));
        let text = error.to_string();
        assert!(text.contains("perhaps by someone else") && text.contains("issue a new one"), "{text}");
        assert!(!text.contains("canary"), "{text}");
    }
}

#[test]
fn file_with_a_wrapping_token_is_read_until_one_is_unwrapped() {
    let mut server = wrapping("");
    let world = World::new(move |seen| match seen.token.as_deref() {
        Some("expired") => errors(400, "wrapping token is not valid or does not exist"),
        _ => server(seen),
    });
    let client =
        world.client(World::settings(1).option("role_id", "role").option("wrapped_secret_id_file", "/run/wrapped"));
    world.put_file("/run/wrapped", "expired");
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::WrappingTokenSpent);
    world.put_file("/run/wrapped", CANARY_WRAP);
    world.run(client.read(URI)).unwrap();

    world.put_file("/run/wrapped", "expired");
    world.pass(3600);
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.targets().iter().filter(|target| *target == UNWRAP).count(), 2);
}

#[test]
fn lost_unwrap_response_is_indeterminate_and_not_retried() {
    let mut lost = false;
    let mut server = wrapping("");
    let world = World::new(move |seen| {
        let reply = server(seen);
        if seen.target == UNWRAP && !std::mem::replace(&mut lost, true) {
            Reply::Fail(FailureKind::AfterSend)
        } else {
            reply
        }
    });
    let client = client(&world, wrapped(None));
    let error = world.run(client.read(URI)).unwrap_err();
    assert_eq!((error.code(), world.targets().len()), (Code::Indeterminate, 1));
    assert!(error.to_string().contains("probably the secret ID with it"), "{error}");
    // The next error explains that the token was probably spent by this client, not stolen.
    let error = world.run(client.read(URI)).unwrap_err();
    assert_eq!(error.code(), Code::WrappingTokenSpent);
    assert!(error.to_string().contains("this client may have unwrapped it"), "{error}");
}

#[test]
fn error_after_cancelled_unwrap_says_client_may_have_spent_token() {
    let mut server = wrapping("");
    let world = World::new(move |seen| {
        let reply = server(seen);
        if seen.at < SECOND { Reply::Never } else { reply }
    });
    let client = client(&world, wrapped(None));
    let mut first = Box::pin(client.read(URI));
    world.poll_once(&mut first);
    drop(first);
    let error = world.run(async {
        baokit_core::Host::sleep(&world, SECOND).await;
        client.read(URI).await.unwrap_err()
    });
    assert!(error.to_string().contains("this client may have unwrapped it"), "{error}");
}

fn parameter(text: &str) -> serde_json::Value {
    serde_json::from_slice(&Base64UrlUnpadded::decode_vec(text).unwrap()).unwrap()
}

#[test]
fn inline_auth_sends_credentials_instead_of_token() {
    let world = World::wrapping(|_| secret(1));
    let credential = Credential::app_role("r", CANARY_SECRET_ID).unwrap().inline();
    let client = world.client(World::settings(1).namespace("team").credential(credential));
    world.run(client.read(URI)).unwrap();
    world.run(client.leader_read()).unwrap();
    let seen = world.seen();
    assert_eq!(seen.len(), 3, "a read, a wrapped read and an unwrap");
    for seen in seen.iter().filter(|seen| seen.target != UNWRAP) {
        assert_eq!(seen.token, None);
        assert_eq!(seen.header("x-vault-inline-auth-path"), Some("auth/approle/login"));
        assert_eq!(seen.header("x-vault-inline-auth-namespace"), Some("team"));
        let one = parameter(seen.header("x-vault-inline-auth-parameter-1").unwrap());
        let two = parameter(seen.header("x-vault-inline-auth-parameter-2").unwrap());
        assert_eq!(one, serde_json::json!({"key": "role_id", "value": "r"}));
        assert_eq!(two, serde_json::json!({"key": "secret_id", "value": CANARY_SECRET_ID}));
    }
    let unwrapping = seen.iter().find(|seen| seen.target == UNWRAP).unwrap();
    assert_eq!(unwrapping.header("x-vault-inline-auth-path"), None, "OpenBao rejects a token plus inline auth");
}

#[test]
fn inline_auth_detects_mount_engine_without_stored_token() {
    let server = |is_right: bool| {
        move |seen: &Seen| match seen.target.as_str() {
            target if !is_right || target.starts_with("/v1/sys/") => errors(403, "permission denied"),
            "/v1/secret/delete/new" => errors(405, "unsupported operation"),
            _ => scenario::written(1),
        }
    };
    let data = serde_json::json!({"token": "one"}).into();
    for (is_right, wanted) in [(true, Ok(1)), (false, Err(Code::AuthenticationFailed))] {
        let world = World::new(server(is_right)).with_mounts();
        let client = client(&world, Credential::user_pass("ann", "p").map(Credential::inline));
        let written = world.run(client.kv2_write("secret", "new", &data, None));
        assert_eq!(written.map(|written| written.version()).map_err(|error| error.code()), wanted);
        assert!(world.seen().len() <= 3, "{:?}", world.targets());
    }
}

trait StrongRead {
    async fn leader_read(&self) -> Result<()>;
}

impl StrongRead for Client<World> {
    async fn leader_read(&self) -> Result<()> {
        self.read_with(URI, baokit_core::ReadOptions::new().strong()).await.map(drop)
    }
}

#[test]
fn rejected_inline_auth_fails_without_retry() {
    // The `X-Vault-Inline-Auth-Failed` header marks a failed login, whatever the status and body.
    let by_header = |reply| match reply {
        Reply::Response(response) => Reply::Response(response.header("X-Vault-Inline-Auth-Failed", b"true")),
        reply => reply,
    };
    let refusals: [Box<dyn Fn() -> Reply>; 10] = [
        Box::new(|| errors(403, "permission denied")),
        Box::new(|| errors(400, "invalid role or secret ID")),
        Box::new(|| errors(400, "invalid username or password")),
        Box::new(|| errors(400, "error validating token: invalid expiration time (exp) claim: token is expired")),
        Box::new(|| errors(403, "failed to perform inline authentication: permission denied")),
        Box::new(|| errors(403, "failed to perform inline authentication: service account name not authorized")),
        Box::new(move || by_header(errors(400, "something new"))),
        Box::new(move || by_header(errors(403, "1 error occurred:\n\t* permission denied\n\n"))),
        Box::new(move || by_header(json(404, r#"{"errors":[]}"#))),
        Box::new(move || by_header(json(200, r#"{"data":{}}"#))),
    ];
    for refusal in refusals {
        let world = World::new(move |_| refusal());
        let client = client(&world, Ok(Credential::user_pass("ann", "canary").unwrap().inline()));
        for attempts in 1..=2 {
            world.pass(10);
            let error = world.run(client.read(URI)).unwrap_err();
            assert_eq!((error.code(), world.seen().len()), (Code::AuthenticationFailed, attempts));
            assert!(!format!("{error} {error:?}").contains("canary"));
        }
    }
}

#[test]
fn inline_auth_rereads_jwt_file_after_rejection() {
    let world = World::new(|seen| {
        let jwt = parameter(seen.header("x-vault-inline-auth-parameter-2").unwrap());
        if jwt["value"] == "new" { secret(1) } else { errors(400, "error validating token: token is expired") }
    });
    world.put_file(SERVICE_ACCOUNT_TOKEN, "old");
    let client = client(&world, Credential::kubernetes("app").map(Credential::inline));
    let error = world.run(client.read(URI)).unwrap_err();
    assert!(error.to_string().contains("still holds"), "{error}");
    assert_eq!((world.loads(), world.seen().len()), (2, 1));
    world.put_file(SERVICE_ACCOUNT_TOKEN, "new");
    world.run(client.read(URI)).unwrap();
}

#[test]
fn revoke_self_with_inline_auth_sends_no_request() {
    let world = World::new(|_| secret(1));
    let client = client(&world, Credential::app_role("r", "s").map(Credential::inline));
    world.run(client.read(URI)).unwrap();
    world.run(client.revoke_self()).unwrap();
    assert_eq!(world.seen().len(), 1);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::ClientClosed);
}

#[test]
fn debug_output_redacts_credentials() {
    let credentials = [
        Credential::token("canary"),
        Credential::app_role("canary", "canary").unwrap(),
        Credential::wrapped_app_role("canary", "canary", Some("app")).unwrap(),
        Credential::user_pass("ann", "canary").unwrap(),
        Credential::jwt("ci", "canary").unwrap(),
        Credential::app_role("canary", "canary").unwrap().inline(),
    ];
    for credential in credentials {
        assert!(!format!("{credential:?}").contains("canary"), "{credential:?}");
        let settings = World::settings(1).credential(credential).build().unwrap();
        assert!(!format!("{settings:?} {}", settings.describe()).contains("canary"));
    }
    assert!(format!("{:?}", Credential::token_file(FILE)).contains(FILE));
}

#[test]
fn invalid_credentials_are_rejected_at_build_time() {
    let long = "x".repeat(8193);
    let jwt = |path: &str| Credential::jwt_file("ci", path).unwrap();
    let refused = [
        (Credential::token_file(""), "token_file"),
        (Credential::user_pass("ann", "").unwrap(), "password"),
        (Credential::user_pass("ann", long.as_str()).unwrap(), "password"),
        (Credential::jwt("ci", "a b\n").unwrap(), "jwt"),
        (jwt("a\nb"), "jwt_file"),
        (Credential::wrapped_app_role("r", "a b", None).unwrap(), "wrapping_token"),
        (Credential::token("t").inline(), "inline"),
        (Credential::certificate(None).unwrap().inline(), "inline"),
        (wrapped(None).unwrap().inline(), "inline"),
    ];
    for (credential, key) in refused {
        let error = World::settings(1).credential(credential).build().unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(key)));
    }
    assert_eq!(Credential::user_pass("a/b", "p").unwrap_err().code(), Code::IllegalSegment);
    assert!(matches!(jwt("/x"), Credential::Jwt { jwt: JwtSource::File(_), .. }));
}

#[test]
fn late_unwrap_response_is_kept_after_another_call_found_the_files_token_spent() {
    let world = World::new(wrapping(""));
    let settings = World::settings(1).option("role_id", "role").option("wrapped_secret_id_file", "/run/wrapped");
    let client = world.client(settings);
    world.put_file("/run/wrapped", CANARY_WRAP);
    let mut first = Box::pin(client.read(URI));
    world.poll_once(&mut first);
    // Let it finish reading the file.
    world.pass(1);
    world.poll_once(&mut first);
    assert_eq!(world.targets(), [UNWRAP]);
    // The first task isn't polled until its lease on the login has expired.
    world.pass(7);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::WrappingTokenSpent);
    drop(world.run(first));
    world.run(client.read(URI)).unwrap();
}

#[test]
fn login_is_sent_once_if_other_task_takes_over_during_unwrap() {
    let (spent, mut logins) = (std::cell::Cell::new(false), 0);
    let world = World::new(move |seen| match seen.target.as_str() {
        "/v1/sys/wrapping/unwrap" if spent.replace(true) => {
            scenario::errors(400, "wrapping token is not valid or does not exist")
        }
        "/v1/sys/wrapping/unwrap" => scenario::json(200, r#"{"data":{"secret_id":"unwrapped"}}"#),
        "/v1/auth/approle/login" => {
            // The secret ID is single-use.
            logins += 1;
            if logins > 1 { scenario::errors(400, "invalid role or secret ID") } else { scenario::logged_in(1, 3600) }
        }
        _ => scenario::secret(1),
    });
    let credential = Credential::wrapped_app_role("role", scenario::CANARY_WRAP, None).unwrap();
    let client = world.client(World::settings(1).credential(credential));
    let uri = "openbao+kv2://secret/app";
    let mut first = Box::pin(client.read(uri));
    world.poll_once(&mut first);
    // The first task isn't polled until its lease on the login has expired.
    world.pass(7);
    let mut second = Box::pin(client.read(uri));
    world.poll_once(&mut second);
    let both = world.run_all([first, second]);
    assert!(both.iter().all(Result::is_ok), "{both:?}");
    assert_eq!(world.targets().iter().filter(|target| target.ends_with("/login")).count(), 1);
}
