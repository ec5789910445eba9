//! The client in Secrets API mode: it returns the same results as with direct access to OpenBao, and retries only when
//! that is safe.

use crate::support;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use baokit_core::config::{Credential, DpopKey, Settings, SettingsBuilder};
use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::uri::Provider;
use baokit_core::{Client, Code, CopyOptions, Host, Now, ReadOptions, Result, Version, Versions, WriteOptions};
use baokit_service::api::{self, Body};
use ed25519_dalek::Signer as _;
use serde_json::{Value, json};
use support::keys::{Key, encode};
use support::{APP, PUBLIC, Service, Upstream};

const TOKEN: &str = "openbao+kv2://secret/app#token";

/// A fault injected into a request.
enum Fault {
    /// The service responds with this status and code, and a `Retry-After` of 7 seconds.
    Refused(u16, &'static str),
    /// The response is lost.
    Lost,
    /// A gateway forwards this body instead.
    Rewritten(Value),
}

/// A host that routes the client's requests to an in-process service.
#[derive(Clone)]
struct ApiHost {
    service: Rc<Service>,
    key: Option<Key>,
    /// How long the host takes to sign a DPoP proof.
    signing: Duration,
    /// How far the client's clock is ahead of the service's.
    skew: Duration,
    faults: Rc<RefCell<VecDeque<Fault>>>,
    /// Method, path and query of each request.
    sent: Rc<RefCell<Vec<String>>>,
}

impl ApiHost {
    fn new(settings: &[(&str, &str)]) -> Self {
        let (faults, sent) = Default::default();
        let (signing, skew) = Default::default();
        Self { service: Rc::new(Service::new(settings)), key: None, signing, skew, faults, sent }
    }

    /// Returns a client whose token callback yields `tokens` in order and then repeats the last one.
    fn client(&self, tokens: &[String], more: impl FnOnce(SettingsBuilder) -> SettingsBuilder) -> Client<Self> {
        let tokens = Arc::new(Mutex::new(tokens.iter().rev().cloned().collect::<Vec<_>>()));
        let next = move || {
            let mut left = tokens.lock().unwrap();
            let token = if left.len() > 1 { left.pop() } else { left.last().cloned() };
            async move { token.ok_or("nobody is logged in") }
        };
        let settings = Settings::builder(Provider::OpenBao).secrets_api(PUBLIC).token_from(next);
        Client::new(self.clone(), more(settings).build().unwrap())
    }

    fn alice(&self) -> Client<Self> {
        self.client(&[self.service.token(json!({}))], |settings| settings)
    }

    fn run<T>(&self, work: impl Future<Output = T>) -> T {
        self.service.world.run(work)
    }

    fn sent(&self) -> Vec<String> {
        self.sent.take()
    }
}

impl Host for ApiHost {
    fn now(&self) -> Now {
        let now = self.service.world.now();
        Now { wall: now.wall + self.skew, ..now }
    }

    fn random(&self, buffer: &mut [u8]) {
        self.service.world.random(buffer);
    }

    fn notice(&self, notice: &baokit_core::Notice<'_>) {
        self.service.world.notice(notice);
    }

    async fn sleep(&self, duration: Duration) {
        self.service.world.sleep(duration).await;
    }

    async fn send(&self, request: Request) -> std::result::Result<Response, Failure> {
        let (path, query) = request.target().split_once('?').unwrap_or((request.target(), ""));
        self.sent.borrow_mut().push(format!("{} {}", request.method().as_str(), request.target()));
        assert_eq!(request.node().as_str(), "https://secrets.example:443");
        let mut api_request = api::Request::new(request.method().as_str(), path, query);
        api_request.headers = request.headers().iter().map(|header| (header.name(), header.expose())).collect();
        assert!(
            !api_request.headers.iter().any(|(name, _)| name.starts_with("x-vault")),
            "OpenBao headers must not be sent"
        );
        api_request.body = request.body().map_or_else(Vec::new, |body| body.as_ref().to_vec()).into();
        let fault = self.faults.borrow_mut().pop_front();
        if let Some(Fault::Refused(status, code)) = fault {
            let body = json!({"error": "x", "code": code, "message": code}).to_string().into_bytes();
            return Ok(Response::new(status, body.into()).header("retry-after", b"7"));
        }
        if let Some(Fault::Rewritten(body)) = &fault {
            api_request.body = body.to_string().into_bytes().into();
        }
        // Box the service's future. Otherwise it is embedded in every client future and nearly fills the test's stack.
        let reply = Box::pin(self.service.api.handle(api_request)).await;
        if matches!(fault, Some(Fault::Lost)) {
            return Err(Failure::new(FailureKind::AfterSend, "injected fault"));
        }
        let Body::Bytes(body) = reply.body else { panic!("a stream") };
        let date = httpdate::fmt_http_date(UNIX_EPOCH + self.service.world.now().wall);
        let response = Response::new(reply.status, body).header("date", date.as_bytes());
        Ok(reply.headers.iter().fold(response, |response, (name, value)| response.header(name, value.as_bytes())))
    }

    async fn dpop_key(&self) -> std::result::Result<Option<String>, Failure> {
        Ok(self.key.as_ref().map(|key| key.jwk().to_string()))
    }

    async fn sign(&self, text: &str) -> std::result::Result<String, Failure> {
        let Some(Key::Ec(key)) = &self.key else { panic!("sign was called without a DPoP key") };
        self.sleep(self.signing).await;
        let signature: p256::ecdsa::Signature = key.sign(text.as_bytes());
        Ok(encode(&signature.to_bytes()))
    }
}

/// Summarizes the versions without their exact timestamps, which differ between runs.
fn states(versions: &Versions) -> Vec<Value> {
    let state = |version: &Version| {
        let (day, is_deleted) = (&version.created_time()[..10], version.deletion_time().is_some());
        json!([version.version(), day, is_deleted, version.is_destroyed()])
    };
    versions.versions().iter().map(state).collect()
}

/// Runs a fixed sequence of operations under `folder` and returns their results.
async fn run_operations<H: Host>(client: &Client<H>, folder: &str) -> Vec<Value> {
    let uri = |rest: &str| format!("openbao+kv2://secret/{folder}/{rest}");
    let (app, key, spare) = (uri("app"), uri("app#token"), uri("deep/spare"));
    let mut results = Vec::new();
    let mut record = |result: Result<Value>| {
        let text = result.unwrap_or_else(|error| json!(error.code().as_str())).to_string();
        results.push(serde_json::from_str(&text.replace(folder, "folder")).unwrap());
    };
    let value = |secret: baokit_core::Secret| json!([secret.version(), secret.expose()]);
    record(client.read(&app).await.map(value));
    record(client.patch(&app, json!({})).await.map(|change| json!(change)));
    record(client.write(&app, json!({"token": "one", "old": {"a": 1}})).await.map(|change| json!(change)));
    record(client.write(&key, json!({"an": "object"})).await.map(|change| json!(change)));
    record(client.rotate(&key, "two").await.map(|change| json!(change)));
    record(client.patch(&app, json!({"old": {"b": 2, "a": null}})).await.map(|change| json!(change)));
    record(client.patch(uri("app#old"), json!({"c": 3})).await.map(|change| json!(change)));
    for uri in
        [&app, &key, &uri("app?version=1"), &uri("app?version=9"), &uri("app#absent"), &uri("absent"), &uri("a/../b")]
    {
        record(client.read(uri).await.map(value));
    }
    record(client.read_with(&app, ReadOptions::new().min_version(5)).await.map(value));
    record(client.read_with(&app, ReadOptions::new().min_version(6)).await.map(value));
    record(client.read_with(&app, ReadOptions::new().strong()).await.map(value));
    record(client.write(&app, "no object").await.map(|change| json!(change)));
    record(client.delete(&key).await.map(|()| json!("done")));
    record(client.delete(uri("app?version=2")).await.map(|()| json!("done")));
    record(client.read(uri("app?version=2")).await.map(value));
    record(client.undelete(&app, &[2]).await.map(|()| json!("done")));
    record(client.destroy(&app, &[1]).await.map(|()| json!("done")));
    record(client.destroy(&app, &[]).await.map(|()| json!("done")));
    record(client.set_owner(&app, "payments").await.map(|()| json!("done")));
    record(client.copy(&app, &spare, false).await.map(|copied| json!([copied.old_version, copied.new_version])));
    record(client.copy(&app, &spare, false).await.map(|copied| json!([copied.old_version, copied.new_version])));
    record(client.copy(&app, &app, true).await.map(|copied| json!([copied.old_version, copied.new_version])));
    record(client.versions(&app).await.map(|versions| json!([versions.current_version(), states(&versions)])));
    let metadata = client.metadata(&app).await.map(|metadata| {
        let owner = metadata.custom_metadata()["owner"].clone();
        json!([states(metadata.versions()), &metadata.created_time()[..10], metadata.max_versions(), owner])
    });
    record(metadata);
    record(client.metadata(uri("absent")).await.map(|_| json!("there")));
    for start in ["", "app"] {
        let mut names = client.list(uri("")).unwrap();
        if !start.is_empty() {
            names = names.after(start);
        }
        record(names.next(client).await.map(|page| json!(page)));
        record(names.next(client).await.map(|page| json!([page, names.is_complete()])));
    }
    record(client.search(uri(""), "SPARE").await.map(|found| json!(found)));
    record(client.move_to(&app, &spare, true).await.map(|moved| json!([moved.old_version, moved.new_version])));
    record(client.read(&app).await.map(value));
    record(client.read(&spare).await.map(value));
    results
}

#[test]
fn secrets_api_client_returns_same_results_as_direct_client() {
    let web = ApiHost::new(&[]);
    let direct = web.service.world.client(support::client());
    let expected = web.run(run_operations(&direct, "direct"));
    let results = web.run(run_operations(&web.alice(), "remote"));
    for (index, (results, expected)) in results.iter().zip(&expected).enumerate() {
        assert_eq!(results, expected, "step {index}");
    }
    assert_eq!(results.len(), expected.len());
    assert!(results.iter().filter(|results| results.is_string() && **results != "done").count() > 10, "{results:?}");
}

#[test]
fn client_refreshes_expired_token_but_not_on_missing_scope() {
    let web = ApiHost::new(&[]);
    web.service.put("app", json!({"token": "canary-value"}));
    let expired = web.service.token(json!({"exp": web.service.wall() - 100}));
    let client = web.client(&[expired, web.service.token(json!({}))], |settings| settings);
    let reads = web.service.world.run_all((0..20).map(|_| client.read(TOKEN)));
    assert!(reads.iter().all(|read| read.as_ref().unwrap().expose_str().unwrap() == "canary-value"));
    let refused = web.sent().len() - 20;
    assert!((1..=20).contains(&refused), "{refused}");
    // A missing scope doesn't trigger a token refresh.
    let poor = web.client(&[web.service.token(json!({"scope": "secrets.write"}))], |settings| settings);
    let error = web.run(poor.read(TOKEN)).unwrap_err();
    assert_eq!((error.code(), web.sent().len()), (Code::PermissionDenied, 1));
    assert!(error.to_string().contains("lacks the scope") && error.to_string().contains(TOKEN), "{error}");
    assert!(error.server_messages().expose()[0].as_str().unwrap().contains("SECRET_AUTHZ_FAILED"));
    let anonymous = web.client(&[], |settings| settings);
    assert_eq!(web.run(anonymous.read(TOKEN)).unwrap_err().code(), Code::LocalIo);
}

#[test]
fn expired_token_that_is_not_replaced_fails_with_the_services_status_and_code() {
    let web = ApiHost::new(&[]);
    let expired = || web.service.token(json!({"exp": web.service.wall() - 100}));
    for tokens in [&[expired()][..], &[expired(), expired()]] {
        let client = web.client(tokens, |settings| settings);
        let concurrent = web.service.world.run_all((0..3).map(|_| client.read(TOKEN)));
        for read in concurrent.into_iter().chain([web.run(client.read(TOKEN))]) {
            let error = read.unwrap_err();
            assert_eq!((error.code(), error.status()), (Code::AuthenticationFailed, Some(401)), "{error}");
            assert!(error.to_string().contains("TOKEN_EXPIRED"), "{error}");
        }
    }
}

#[test]
fn each_attempt_sends_fresh_dpop_proof() {
    let mut web = ApiHost::new(&[("INBOUND_AUTH_MODE", "dpop")]);
    web.service.put("app", json!({"token": "canary-value"}));
    let bound = web.service.token(json!({"cnf": {"jkt": Key::ec(7).thumbprint()}}));
    web.key = Some(Key::ec(7));
    let client = web.client(std::slice::from_ref(&bound), |settings| settings);
    web.faults.borrow_mut().push_back(Fault::Lost);
    assert_eq!(web.run(client.read(TOKEN)).unwrap().version(), 1);
    assert_eq!(web.run(client.rotate(TOKEN, "canary-value")).unwrap().new_version, 2);
    assert_eq!(web.sent().len(), 3, "a reused proof would be rejected");
    web.key = Some(Key::ec(8));
    let thief = web.client(&[bound], |settings| settings);
    assert_eq!(web.run(thief.read(TOKEN)).unwrap_err().code(), Code::AuthenticationFailed);
}

#[test]
fn proof_time_follows_the_date_of_a_rejection() {
    let mut web = ApiHost::new(&[("INBOUND_AUTH_MODE", "dpop")]);
    let bound = web.service.token(json!({"cnf": {"jkt": Key::ec(7).thumbprint()}}));
    (web.key, web.skew) = (Some(Key::ec(7)), Duration::from_secs(120));
    let client = web.client(&[bound], |settings| settings);
    for (version, requests) in [(1, 2), (2, 1)] {
        assert_eq!(web.run(client.write(TOKEN, "canary-value")).unwrap().new_version, version);
        assert_eq!(web.sent().len(), requests);
    }
}

#[test]
fn rejections_by_the_service_name_their_cause() {
    let web = ApiHost::new(&[("INBOUND_AUTH_MODE", "dpop"), ("SECRETS_ENFORCE_SCOPES", "true")]);
    let bound = json!({"cnf": {"jkt": Key::ec(7).thumbprint()}, "scope": "other"});
    for (key, code, cause) in
        [(None, Code::AuthenticationFailed, "DPoP signer"), (Some(Key::ec(7)), Code::PermissionDenied, "scope")]
    {
        let client = ApiHost { key, ..web.clone() }.client(&[web.service.token(bound.clone())], |settings| settings);
        let error = web.run(client.read(TOKEN)).unwrap_err();
        assert!(error.code() == code && error.advice().contains(cause), "{error}");
        assert!(!error.to_string().contains(code.advice()), "{error}");
    }
}

#[test]
fn request_is_sent_only_if_proof_is_signed_before_deadline() {
    let mut web = ApiHost::new(&[("INBOUND_AUTH_MODE", "dpop")]);
    let bound = web.service.token(json!({"cnf": {"jkt": Key::ec(7).thumbprint()}}));
    web.key = Some(Key::ec(7));
    for (seconds, written) in [(20, None), (40, Some(Code::LocalIo))] {
        web.signing = Duration::from_secs(seconds);
        let client = web.client(std::slice::from_ref(&bound), |settings| settings);
        let result = web.run(client.write(TOKEN, "canary-value"));
        assert_eq!((result.err().map(|error| error.code()), web.sent().len()), (written, usize::from(seconds == 20)));
    }
}

#[test]
fn only_idempotent_or_unexecuted_requests_are_retried() {
    let web = ApiHost::new(&[]);
    web.service.put("app", json!({"token": "canary-value"}));
    let client = web.alice();
    let with = |fault| web.faults.borrow_mut().push_back(fault);
    with(Fault::Lost);
    assert_eq!(web.run(client.read(TOKEN)).unwrap().version(), 1);
    with(Fault::Lost);
    assert_eq!(web.run(client.write(TOKEN, "canary-value")).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(web.sent().len(), 3);
    with(Fault::Lost);
    web.run(client.destroy(APP, &[1])).unwrap();
    assert_eq!(web.sent().len(), 2);
    // An overloaded service hasn't executed the request, so it is retried after `Retry-After`.
    with(Fault::Refused(503, "OVERLOADED"));
    let began = web.now().monotonic;
    assert_eq!(web.run(client.write(TOKEN, "canary-value")).unwrap().new_version, 3);
    assert!(web.now().monotonic - began >= Duration::from_secs(7));
    with(Fault::Refused(502, "MOVE_INCOMPLETE"));
    let moved = web.run(client.move_to(APP, "openbao+kv2://secret/new", false));
    assert_eq!(moved.unwrap_err().code(), Code::Indeterminate);
    web.sent();
    // A 504 comes from a gateway, so the write may have been applied.
    with(Fault::Refused(504, "IDLE_TIMEOUT"));
    assert_eq!(web.run(client.write(TOKEN, "canary-value")).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(web.sent().len(), 1);
    with(Fault::Refused(429, "TOO_MANY_REQUESTS"));
    web.run(client.write(TOKEN, "canary-value")).unwrap();
    assert_eq!(web.sent().len(), 2);
    with(Fault::Refused(404, "ROUTE_NOT_FOUND"));
    assert_eq!(web.run(client.patch(APP, json!({}))).unwrap_err().code(), Code::NotSupported, "an older service");
}

#[test]
fn failure_of_the_services_own_credential_is_left_to_its_operator() {
    const ADVICE: &str = "the operator should check the service's log";
    let web = ApiHost::new(&[]);
    let client = web.alice();
    for (code, is_for_operator) in [("AUTHENTICATION_FAILED", true), ("TLS_FAILED", true), ("INDETERMINATE", false)] {
        web.faults.borrow_mut().push_back(Fault::Refused(502, code));
        let error = web.run(client.write(TOKEN, "canary-value")).unwrap_err();
        assert_eq!((error.code().as_str(), error.advice() == ADVICE), (code, is_for_operator), "{error}");
    }

    web.service.state.borrow_mut().bao.revoke(crate::support::scenario::CANARY_TOKEN);
    let response = web.service.alice(&crate::support::TestRequest::value(APP));
    assert_eq!(response.error(), (502, "AUTHENTICATION_FAILED"));
    assert!(response.body["message"].as_str().unwrap().ends_with(ADVICE), "{}", response.body);
    assert_eq!(web.run(client.read(TOKEN)).unwrap_err().advice(), ADVICE);
}

#[test]
fn reads_are_monotonic_unless_secret_is_recreated() {
    let web = ApiHost::new(&[]);
    let client = web.alice();
    for _ in 0..3 {
        web.run(client.write(TOKEN, "canary-value")).unwrap();
    }
    web.sent();
    assert_eq!(web.run(client.read(TOKEN)).unwrap().version(), 3);
    assert!(web.sent()[0].ends_with("&minVersion=3"));
    web.service.bao("DELETE", "secret/metadata/app", &Value::Null);
    web.service.put("app", json!({"token": "canary-value"}));
    // `STALE_READ` can also mean that there is no leader, so the client must not assume that the secret was recreated.
    web.faults.borrow_mut().extend([Fault::Refused(503, "STALE_READ"), Fault::Refused(503, "STALE_READ")]);
    assert_eq!(web.run(client.read(TOKEN)).unwrap_err().code(), Code::StaleRead);
    assert_eq!(web.run(client.read(TOKEN)).unwrap().version(), 1);
    assert!(web.sent().iter().skip(1).step_by(2).all(|sent| sent.ends_with("&strong=true")));
    assert_eq!(web.run(client.read(TOKEN)).unwrap().version(), 1);
    assert_eq!(web.sent().len(), 1);
    let demanding = web.run(client.read_with(TOKEN, ReadOptions::new().min_version(2)));
    assert_eq!(demanding.unwrap_err().code(), Code::StaleRead);
}

#[test]
fn list_continues_after_last_name_of_each_page() {
    let web = ApiHost::new(&[]);
    for number in 0..25 {
        web.service.put(&format!("many/name%20{number:02}"), json!({"token": "canary-value"}));
    }
    let (client, mut found) = (web.alice(), Vec::new());
    let mut pages = client.list("openbao+kv2://secret/many/").unwrap().limit(10);
    web.run(async {
        while let Some(names) = pages.next(&client).await.unwrap() {
            assert!(names.len() <= 10 && !pages.is_complete() | (found.len() + names.len() == 25));
            found.extend(names);
        }
    });
    assert!(pages.is_complete());
    assert_eq!((found.len(), found[24].as_str()), (25, "name 24"));
    let sent = web.sent();
    assert_eq!(sent.len(), 3);
    assert!(sent[1].contains("after=name%2009&"), "{sent:?}");
    // A 404 for a later page ends the listing and marks it as incomplete.
    let mut pages = client.list("openbao+kv2://secret/many/").unwrap().limit(10);
    assert_eq!(web.run(pages.next(&client)).unwrap().unwrap().len(), 10);
    web.faults.borrow_mut().push_back(Fault::Refused(404, "NOT_FOUND"));
    assert_eq!(web.run(pages.next(&client)).unwrap(), None);
    assert!(!pages.is_complete());
}

#[test]
fn unsupported_operations_fail_without_sending_requests() {
    let web = ApiHost::new(&[]);
    let client = web.alice();
    let refused = Cell::new(0);
    let expect = |code: Option<Code>| {
        assert_eq!(code, Some(Code::NotSupported), "number {}", refused.get());
        refused.set(refused.get() + 1);
    };
    let data = json!({"token": "x"}).into();
    web.run(async {
        expect(client.rotate_with(TOKEN, &client.rotation()).await.err().map(|error| error.code()));
        let all = CopyOptions::new().all_versions(true);
        expect(client.copy_with(APP, "openbao+kv2://secret/b", all).await.err().map(|error| error.code()));
        expect(client.next_version(&mut client.watch(APP).unwrap()).await.err().map(|error| error.code()));
        expect(client.kv2_read("secret", "app", None, ReadOptions::new()).await.err().map(|error| error.code()));
        expect(client.kv2_write("secret", "app", &data, None).await.err().map(|error| error.code()));
        expect(client.kv2_patch("secret", "app", &data, None).await.err().map(|error| error.code()));
        expect(client.kv2_scan("secret", "").await.err().map(|error| error.code()));
        expect(client.kv2_destroy_secret("secret", "app").await.err().map(|error| error.code()));
        expect(client.lookup_self().await.err().map(|error| error.code()));
        expect(client.sys().seal_status().await.err().map(|error| error.code()));
        expect(client.request("GET", "sys/mounts", None).await.err().map(|error| error.code()));
    });
    assert!(web.sent().is_empty() && web.service.requests_to(Upstream::Bao).is_empty());
}

#[test]
fn access_token_is_sent_only_over_tls_or_to_localhost() {
    let settings = |url: &str| Settings::builder(Provider::OpenBao).secrets_api(url);
    let code = |settings: SettingsBuilder| settings.build().err().map(|error| (error.code(), error.to_string()));
    for url in ["https://crud.example/below", "http://127.0.0.1:8000", "http://localhost:8000"] {
        assert_eq!(code(settings(url).token("x")), None, "{url}");
    }
    let (plain, text) = code(settings("http://crud.example").token("x")).unwrap();
    assert!(plain == Code::InvalidSetting && text.contains("use https"), "{text}");
    let login = settings("https://crud.example").app_role("role", "secret");
    assert_eq!(code(login).unwrap().0, Code::InvalidSetting);
    // An OpenBao token from the environment must never be sent to the service.
    let lookup = |key: &str| (key == "OPENBAO_TOKEN").then(|| "hvs.canary".to_owned());
    let environment = SettingsBuilder::from_lookup(Provider::OpenBao, lookup).secrets_api("https://crud.example");
    assert_eq!(code(environment).unwrap().0, Code::MissingSetting);
    let key = |jwk: Value| DpopKey::new(&jwk.to_string(), async |_| Ok::<_, &str>(Vec::new()));
    let mut private = Key::ec(1).jwk();
    private["d"] = json!("canary");
    let bound = key(private).unwrap();
    assert!(!format!("{bound:?}").contains("canary"), "only the public half is kept");
    let malformed = DpopKey::new(bound.jwk(), async |_| Ok::<_, &str>(vec![0x30; 70])).unwrap();
    let refused = support::scenario::World::new(|_| panic!("nothing is sent")).run(malformed.sign("text"));
    assert!(format!("{refused:?}").contains("must be ECDSA with P-256"), "{refused:?}");
    for wrong in [json!({}), Key::ed(1).jwk(), json!({"kty": "EC", "crv": "P-256", "x": "\"", "y": "\""})] {
        assert_eq!(key(wrong).unwrap_err().code(), Code::InvalidSetting);
    }
    let direct = Settings::builder(Provider::OpenBao).url("https://openbao.example").dpop_key(bound);
    assert_eq!(code(direct.credential(Credential::token("x"))).unwrap().0, Code::InvalidSetting);
}

#[test]
fn der_signatures_are_converted_for_jws() {
    let Key::Ec(private) = Key::ec(1) else { panic!("not a P-256 key") };
    let sign = move |text: &str| -> p256::ecdsa::Signature { private.sign(text.as_bytes()) };
    let signer = sign.clone();
    let der = move |text: String| std::future::ready(Ok::<_, &str>(signer(&text).to_der().as_bytes().to_vec()));
    let key = DpopKey::new(&Key::ec(1).jwk().to_string(), der).unwrap();
    let world = support::scenario::World::new(|_| panic!("nothing is sent"));
    // Signatures are deterministic, and about one in 256 has an integer that DER shortens.
    let strings: Vec<_> = (0..400).map(|number| number.to_string()).collect();
    assert!(strings.iter().any(|text| sign(text).to_der().len() < 70));
    for text in strings {
        assert_eq!(world.run(key.sign(&text)).unwrap(), encode(&sign(&text).to_bytes()));
    }
}

#[test]
fn cas_is_never_dropped_unnoticed() {
    let host = ApiHost::new(&[]);
    let client = host.alice();
    let write = |fault: Option<Fault>| {
        host.faults.borrow_mut().extend(fault);
        let error = host.run(client.write_with(TOKEN, "one", WriteOptions::new().cas(0))).unwrap_err();
        assert_eq!(host.sent(), ["POST /api/secrets"]);
        error
    };
    assert_eq!(write(Some(Fault::Refused(400, "INVALID_REQUEST"))).code(), Code::RequestRejected);
    assert_eq!(write(Some(Fault::Lost)).code(), Code::Indeterminate);
    assert_eq!(write(None).code(), Code::CasConflict);
    let without_cas = json!({"uri": TOKEN, "value": "one"});
    assert_eq!(write(Some(Fault::Rewritten(without_cas))).code(), Code::Indeterminate);
}

#[test]
fn client_refuses_redacted_text_and_service_warns_of_an_unlikely_rotation() {
    let host = ApiHost::new(&[]);
    let client = host.alice();
    let url = "openbao+kv2://secret/app#url";
    let printed = "app:[redacted]@db";
    let results = [
        host.run(client.write(TOKEN, printed)),
        host.run(client.patch(url, printed)),
        host.run(client.rotate(TOKEN, printed)),
    ];
    for result in results {
        assert_eq!(result.unwrap_err().code(), Code::InvalidValue);
    }
    host.run(client.write(TOKEN, "stored")).unwrap();
    host.run(client.rotate_or_create(TOKEN, json!(40))).unwrap();

    // The service's own warnings name no secret.
    let notices = host.service.world.notices();
    assert!(notices.iter().any(|notice| notice.starts_with("ROTATED_TO_UNLIKELY_VALUE: a secret:")), "{notices:?}");
}

#[test]
fn rotation_has_the_same_checks_with_and_without_the_service() {
    let cases = [
        (TOKEN, json!("new")),
        (TOKEN, json!("")),
        (TOKEN, json!(7)),
        (APP, json!({"token": "new"})),
        ("openbao+kv2://secret/app#tokne", json!("new")),
        ("openbao+kv2://secret/ap#token", json!("new")),
    ];
    for (uri, value) in cases {
        for must_exist in [true, false] {
            let [through_service, direct] = [true, false].map(|uses_service| {
                let host = ApiHost::new(&[]);
                host.service.put("app", json!({"token": "old", "user": "app"}));
                let settings = support::client_settings(support::client()).build().unwrap();
                let direct = Client::new(host.service.world.clone(), settings);
                let result = match (uses_service, must_exist) {
                    (true, true) => host.run(host.alice().rotate(uri, &value)),
                    (true, false) => host.run(host.alice().rotate_or_create(uri, &value)),
                    (false, true) => host.run(direct.rotate(uri, &value)),
                    (false, false) => host.run(direct.rotate_or_create(uri, &value)),
                };
                result.map(|change| (change.new_version, change.created)).map_err(|error| error.code())
            });
            assert_eq!(through_service, direct, "{uri}, {value}, {must_exist}");
        }
    }
}

#[test]
fn destruction_of_a_missing_version_takes_one_request_and_succeeds() {
    let host = ApiHost::new(&[]);
    host.service.put("app", json!({"token": "old"}));
    let client = host.alice();
    host.run(client.destroy(APP, &[9])).unwrap();
    host.run(client.undelete(APP, &[9])).unwrap();
    assert_eq!(host.sent().len(), 2);
    // The service reads the metadata only before the change.
    host.service.forget();
    host.run(client.destroy(APP, &[1, 9])).unwrap();
    let requests = host.service.requests_to(Upstream::Bao);
    let change = requests.iter().position(|seen| seen.target == "/v1/secret/destroy/app").unwrap();
    assert!(!requests[change..].iter().any(|seen| support::is_metadata_read(seen, "app")));
}
