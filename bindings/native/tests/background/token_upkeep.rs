//! The background task that keeps an idle token alive, for a client and for the Secrets API's leases.

use std::time::Duration;

use baokit::service::Settings;
use baokit::{Builder, Client, Code, Enforcer, SecretsApi};
use baokit_devserver::DevServer;
use serde_json::json;

/// Returns a builder with a token that expires after 6 s unless it is renewed.
async fn short_lived(server: &DevServer) -> Builder {
    let root = Client::builder().url(server.url()).token(server.root_token()).build().unwrap();
    let body = json!({"ttl": "6s", "policies": ["default"]});
    let created = root.request("POST", "auth/token/create", Some(body.into())).await.unwrap();
    Client::builder().url(server.url()).token(created.expose()["auth"]["client_token"].as_str().unwrap())
}

/// Waits until the token has been renewed twice, and checks that dropping `owner` stops the requests.
async fn renews_until_dropped<T>(server: &DevServer, owner: T) {
    let renewals = || server.requests().iter().filter(|request| request.target.ends_with("renew-self")).count();
    for _ in 0..600 {
        if renewals() < 2 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    assert!(renewals() >= 2);
    drop(owner);
    tokio::time::sleep(Duration::from_millis(500)).await;
    server.clear_requests();
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(server.requests().is_empty());
}

/// One test, so that the two waits take one thread.
#[tokio::test]
async fn idle_tokens_are_renewed() {
    tokio::join!(idle_client_renews_its_token(), idle_secrets_api_renews_its_token_if_it_serves_leases());
}

async fn idle_client_renews_its_token() {
    let server = DevServer::start().await.unwrap();
    let client = short_lived(&server).await.option("keep_token_alive", "true").build().unwrap();
    renews_until_dropped(&server, client).await;
}

async fn idle_secrets_api_renews_its_token_if_it_serves_leases() {
    let server = DevServer::start().await.unwrap();
    let client = short_lived(&server).await.allowed_mounts(["openbao+database:database"]).build().unwrap();
    let enforcer = Enforcer::builder(client, Settings::from_lookup(|_| None).unwrap()).build().unwrap();
    renews_until_dropped(&server, SecretsApi::new(enforcer)).await;
}

#[test]
fn option_needs_a_runtime() {
    let builder = Client::builder().url("http://127.0.0.1:1").token("unused").option("keep_token_alive", "true");
    assert_eq!(builder.build().unwrap_err().code(), Code::NoRuntime);
}
