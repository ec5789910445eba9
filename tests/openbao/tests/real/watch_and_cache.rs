//! Tests watching and caching through the Rust binding, with the same expectations for the dev server and each real
//! server version.

use std::time::Duration;

use baokit::{CacheConfig, Client, Code};

use crate::support::{AnyServer, on_each};

const URI: &str = "openbao+kv2://secret/app";
const TOKEN: &str = "openbao+kv2://secret/app#token";

/// Checks that a watch reports each version once, ignores deletions, and reports a recreated secret.
async fn watched(server: AnyServer) {
    let (client, other) = (server.root(), server.root());
    other.write(TOKEN, "one").await.unwrap();
    let mut watch = client.watch(URI).unwrap().every(Duration::from_secs(1));
    assert_eq!(watch.next().await.unwrap().version(), 1);
    other.write(TOKEN, "two").await.unwrap();
    let second = watch.next().await.unwrap();
    assert_eq!((second.version(), second.deletion_time(), second.is_destroyed()), (2, None, false));
    other.delete(URI).await.unwrap();
    let quiet = tokio::time::timeout(Duration::from_millis(2500), watch.next()).await;
    assert!(quiet.is_err(), "a deletion must not be reported");
    other.kv2("secret").destroy_secret("app").await.unwrap();
    other.write(TOKEN, "recreated").await.unwrap();
    assert_eq!(watch.next().await.unwrap().version(), 1);
    client.close();
    assert_eq!(watch.next().await.unwrap_err().code(), Code::ClientClosed);
}

/// Checks that repeated reads hit the cache, and that a client sees its own writes immediately but other clients'
/// writes only after the TTL.
async fn cached(server: AnyServer) {
    let of = |seconds| server.builder("root").cache(CacheConfig::new(Duration::from_secs(seconds))).build().unwrap();
    let (long, short, other) = (of(600), of(1), server.root());
    let value = async |client: &Client| client.read(TOKEN).await.unwrap().expose_str().unwrap().to_owned();
    long.write(TOKEN, "one").await.unwrap();
    for _ in 0..10 {
        assert_eq!(value(&long).await, "one");
    }
    assert_eq!((long.cache_metrics().misses, long.cache_metrics().hits), (1, 9));
    long.write(TOKEN, "two").await.unwrap();
    assert_eq!((value(&long).await.as_str(), value(&short).await.as_str()), ("two", "two"));
    other.write(TOKEN, "three").await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!((value(&long).await.as_str(), value(&short).await.as_str()), ("two", "three"));
    other.delete(URI).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(short.read(TOKEN).await.unwrap_err().code(), Code::SecretDeleted);
}

on_each! { AnyServer::all() =>
    watched: watch_reports_each_version_once
    cached: cache_staleness_is_bounded_by_ttl
}
