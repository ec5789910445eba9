//! Programs written against commit 71c713b8, for references, pools and telemetry; never edited afterwards.
//! `tests/run released` starts their servers.

#![allow(warnings, clippy::all)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit::observe::{AttributeValue, Observer, Outcome, Span};
use baokit::pool::{self, Attempts, Checkout, ConnectError, Login};
use baokit::reference::{self, Kind, Mistake, Reference};
use baokit::{Client, Code, PoolCredential, Result, Stats};
use baokit_core::Notice;
use serde_json::json;

const SECRET: &str = "openbao+kv2://secret/71c713b8/rust";

fn url() -> String {
    std::env::var("RELEASED_DEV_URL").expect("run this test with `tests/run released`")
}

fn connect() -> Result<Client> {
    Client::builder().url(url()).token("root").allowed_mounts(["secret", "openbao+database:database"]).build()
}

#[test]
fn references_are_classified() {
    let name = |text| match reference::classify(text) {
        Kind::Reference(Reference { uri, is_optional }) => format!("{uri} {is_optional}"),
        Kind::Placeholder => "placeholder".to_owned(),
        Kind::Mistake(Mistake { offset, advice, .. }) => format!("mistake {offset} {}", advice.is_empty()),
        Kind::Text => "text".to_owned(),
    };
    assert_eq!(name("optional:openbao+kv2://secret/a#b"), "openbao+kv2://secret/a#b true");
    assert_eq!(name("db://{{ openbao+kv2://secret/a#b }}"), "placeholder");
    assert_eq!(name("vault+kv2://secret/a#b"), "mistake 0 false");
    assert_eq!(name("https://example.com"), "text");
    assert_eq!(Reference::parse("text"), None);
    assert!(reference::is_own_setting("SECRETS_STORE"));
}

#[test]
fn notices_have_codes() {
    assert_eq!(Notice::RotationCreated { uri: SECRET }.code(), "ROTATION_CREATED");
}

#[tokio::test]
async fn references_are_read_and_parsed() -> Result<()> {
    let (client, uri) = (connect()?, format!("{SECRET}/referenced"));
    client.write(&uri, json!({"port": "5432"})).await?;
    let references = [uri.clone(), format!("optional:{uri}#missing"), format!("{uri}#missing")];
    let [Ok(Some(secret)), Ok(None), Err(error)] = &client.read_references(&references).await?[..] else {
        panic!("unexpected results");
    };
    assert_eq!(error.code(), Code::FragmentNotFound);
    assert_eq!(secret.deserialize::<BTreeMap<String, u16>>()?["port"], 5432);
    Ok(())
}

/// Records the full URL of each attempt.
#[derive(Clone, Default)]
struct Urls(Arc<Mutex<Vec<String>>>);

impl Observer for Urls {
    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        assert_eq!((outcome.fallback_reads, outcome.stale_cache_hits), (0, 0));
        for attribute in span.attributes(true) {
            if let ("url.full", AttributeValue::Text(url)) = attribute {
                self.0.lock().unwrap().push(url.into_owned());
            }
        }
    }
}

#[tokio::test]
async fn stats_and_full_url() -> Result<()> {
    let (client, urls) = (connect()?, Urls::default());
    client.observe(urls.clone())?;
    client.read(format!("{SECRET}/missing")).await.unwrap_err();
    assert!(urls.0.lock().unwrap().contains(&format!("{}/v1/secret/data/71c713b8/rust/missing", url())));
    let Stats { fallback_reads, stale_cache_hits, .. } = client.stats();
    assert_eq!((fallback_reads, stale_cache_hits), (0, 0));
    Ok(())
}

#[tokio::test]
async fn pool_follows_a_replacement() -> Result<()> {
    let kept = connect()?.keep("openbao+database://database/app").await?;
    let credential: PoolCredential = kept.for_pool();
    let is_rejection = |sqlstate: &&str| pool::is_rejected_login(Some(sqlstate), "");
    let accept = |login: &Login| std::future::ready(Ok(login.username().to_owned()));
    let (user, first) = credential.connect(accept, is_rejection).await.unwrap();
    assert_eq!((user.as_str(), first.expose_password().is_empty()), (first.username(), false));
    assert_eq!((credential.check_out(&first)?, credential.check_in(&first)), (Checkout::Use, false));
    assert!(first.query_failed("42501") && credential.check_in(&first));
    credential.check_failed();
    assert_eq!(credential.check_out(&first)?.as_str(), "check");

    let refuse = |_: &Login| std::future::ready(Err::<(), _>("08006"));
    assert!(matches!(credential.connect(refuse, is_rejection).await, Err(ConnectError::Driver("08006"))));

    // A credential that is less than a second old isn't replaced.
    tokio::time::sleep(Duration::from_millis(1100)).await;
    kept.refresh().await?;
    let second = credential.login()?.unwrap();
    credential.accept(&second);
    assert!(second.username() != first.username() && credential.probe()?.is_none());
    credential.recover(&Attempts::default(), Some(&first)).await?;
    assert_eq!(
        (credential.check_out(&first)?, credential.oldest_generation()?),
        (Checkout::Close, second.generation())
    );

    let _: (&str, Duration, Duration, u32) =
        (pool::CHECK_QUERY, pool::MAINTENANCE_INTERVAL, pool::PROBE_TIMEOUT, pool::MAX_LOGINS);
    Ok(())
}
