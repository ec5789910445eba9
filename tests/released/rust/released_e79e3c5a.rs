//! Programs written against commit e79e3c5a, for logins, telemetry and more engines; never edited afterwards.
//! `tests/run released` starts their servers.

#![allow(warnings, clippy::all)]

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit::observe::{AttributeValue, Kind, Observer, Outcome, Span, TraceParent, Tracing};
use baokit::{Builder, CacheConfig, Client, Code, Consistency, DataKey, LoginRequest, OperationStats, Result, Stats};
use serde_json::json;

const SECRET: &str = "openbao+kv2://secret/e79e3c5a/rust";
const ORDERS: &str = "openbao+transit://transit/orders";
const TRACE_PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
const DATA: &[u8] = b"\x00\xffdata";

fn builder(server: &str) -> Builder {
    let url = std::env::var(format!("RELEASED_{server}_URL")).expect("run this test with `tests/run released`");
    let mounts = ["secret", "openbao+lease:database", "openbao+transit:transit", "openbao+kv1:legacy"];
    Client::builder().url(url).allowed_mounts(mounts)
}

fn all<T>(items: Vec<Result<T>>) -> Result<Vec<T>> {
    items.into_iter().collect()
}

/// Records the name and the error of each operation.
#[derive(Clone, Default)]
struct Operations(Arc<Mutex<Vec<(String, Option<Code>)>>>);

impl Observer for Operations {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        match &span.kind {
            Kind::Operation(_) => None,
            Kind::Attempt(_) => TraceParent::parse(TRACE_PARENT),
        }
    }

    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        if let Kind::Operation(operation) = &span.kind
            && span.attributes(false).contains(&("baokit.operation", AttributeValue::Text(operation.name.into())))
        {
            self.0.lock().unwrap().push((span.name(), outcome.code));
        }
    }
}

#[tokio::test]
async fn consistency_modes() -> Result<()> {
    for consistency in [Consistency::Leader, Consistency::Session] {
        let client = builder("REAL").token("root").consistency(consistency).build()?;
        assert_eq!(client.settings().consistency(), consistency);
        let uri = format!("{SECRET}/{consistency:?}#user");
        client.write(&uri, "app").await?;
        assert_eq!(client.read(&uri).await?.expose_str()?, "app");
    }
    Ok(())
}

#[tokio::test]
async fn observer_and_stats() -> Result<()> {
    let client = builder("DEV").token("root").cache(CacheConfig::new(Duration::from_secs(600))).build()?;
    let (uri, operations) = (format!("{SECRET}/observed#user"), Operations::default());
    client.write(&uri, "app").await?;
    client.observe(operations.clone())?;
    assert_eq!(client.observe(Tracing::new().include_paths()).unwrap_err().code(), Code::InvalidValue);
    client.read(&uri).await?;
    client.read(&uri).await?;
    client.read(format!("{SECRET}/missing")).await.unwrap_err();
    let expected = [None, None, Some(Code::SecretNotFound)].map(|code| ("baokit.read".to_owned(), code));
    assert_eq!(*operations.0.lock().unwrap(), expected);

    let Stats { operations, attempts, failovers, cache_hits, token_ttl, credential_ttls, .. } = client.stats();
    assert_eq!((attempts > 0, failovers, cache_hits, token_ttl, credential_ttls.len()), (true, 0, 1, None, 0));
    let failed: &OperationStats = operations.iter().find(|it| it.code.is_some()).unwrap();
    assert_eq!((&*failed.operation, failed.code.as_deref(), failed.calls), ("read", Some("SECRET_NOT_FOUND"), 1));
    Ok(())
}

#[tokio::test]
async fn login_function_and_approval() -> Result<()> {
    builder("REAL").option("auth_role", "app").jwt_from(async || Ok::<_, Infallible>("jwt")).build()?;
    let login =
        async || Ok::<_, Infallible>(LoginRequest::new("auth/userpass/login/app", json!({"password": "password"})));
    let client = builder("REAL").login_from(login).build()?;
    let error = client.sys().put_policy("deferred", "# none").await.unwrap_err();
    assert_eq!((error.code(), error.advice().is_empty()), (Code::ApprovalRequired, false));
    let approval = error.approval().unwrap();
    assert!(!approval.accessor.is_empty());
    assert!(client.sys().unwrap(approval.token).await.is_err());
    Ok(())
}

#[tokio::test]
async fn kv1_and_leases() -> Result<()> {
    let secret = builder("REAL").token("root").build()?.read("openbao+kv1://legacy/app#user").await?;
    assert_eq!((secret.expose_str()?, secret.version()), ("app", 0));

    let client = builder("DEV").token("root").build()?;
    let kept = client.keep("openbao+lease://database/app").await?;
    assert!(!kept.current()?.expose_field("username")?.is_empty());
    kept.close_within(Duration::from_secs(60)).await;
    Ok(())
}

#[tokio::test]
async fn data_keys_hmacs_and_contexts() -> Result<()> {
    let client = builder("REAL").token("root").build()?;
    let derived = client.transit(ORDERS)?.context(b"one");
    let data_key: DataKey = derived.data_key().await?;
    let wrapped: String = client.transit(ORDERS)?.context(b"two").bits(512).wrapped_data_key().await?;
    let each = client.transit(ORDERS)?.contexts(&[b"one", b"two"]);
    let keys = all(each.decrypt_batch(&[&data_key.ciphertext, &wrapped]).await?)?;
    assert_eq!((keys[0].expose(), keys[1].expose().len()), (data_key.plaintext.expose(), 64));

    let key = client.transit(ORDERS)?;
    assert!(key.verify_hmac(DATA, &key.hmac(DATA).await?).await?);
    let hmacs = all(key.hmac_batch(&[DATA]).await?)?;
    assert_eq!(all(key.verify_hmac_batch(&[(DATA, &hmacs[0]), (&b"other"[..], &hmacs[0])]).await?)?, [true, false]);
    Ok(())
}
