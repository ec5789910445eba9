//! Renewals that the server refuses with status 500.

use std::time::Duration;

use baokit::sys::MountConfig;
use baokit::{Client, Code};
use baokit_openbao::{Server, Version};
use serde_json::json;

use super::keys::{Certificates, Pair};
use super::{TempFile, admin, assert_can_read, builder, put};
use crate::support::{code, on_each};

async fn refused_renewal(version: Version) {
    let pki = Certificates::new();
    let server = Server::start_with_tls(version, &pki.server.certificate, &pki.server.key).unwrap();
    let admin = admin(server.url()).await;
    admin.sys().enable_auth("cert", &MountConfig::new("cert")).await.unwrap();
    let role = |policies| json!({"certificate": pki.ca, "token_policies": policies, "token_ttl": 15});
    put(&admin, "auth/cert/certs/web", role("app")).await;
    put(&admin, "auth/cert/certs/job", role("app")).await;

    let file = TempFile::new(&format!("identity-{}", server.url().rsplit(':').next().unwrap()));
    let install = |pair: &Pair| file.put(&format!("{}{}", pair.certificate, pair.key));
    install(&pki.client);
    let secured = || builder(server.tls_url().unwrap()).ca_pem(&pki.ca);
    let web = secured().client_certificate_files(file.path(), file.path()).certificate("web").build().unwrap();
    let job = secured().client_certificate_pem(&pki.client.certificate, &pki.client.key);
    let job = job.certificate("job").build().unwrap();
    assert_can_read(&web).await;
    assert_can_read(&job).await;

    install(&pki.reissued);
    put(&admin, "auth/cert/certs/job", role("app,extra")).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    tokio::join!(assert_logs_in_once(&web), assert_logs_in_once(&job));
}

async fn renamed_app_role(version: Version) {
    let server = Server::start(version).unwrap();
    let admin = admin(server.url()).await;
    admin.sys().enable_auth("approle", &MountConfig::new("approle")).await.unwrap();
    let create_role = async |name: &str| {
        let path = format!("auth/approle/role/{name}");
        put(&admin, &path, json!({"token_policies": "app", "token_ttl": 15})).await;
        put(&admin, &format!("{path}/role-id"), json!({"role_id": "id"})).await;
        put(&admin, &format!("{path}/custom-secret-id"), json!({"secret_id": "secret"})).await;
    };
    create_role("old").await;
    let client = builder(server.url()).app_role("id", "secret").build().unwrap();
    assert_can_read(&client).await;
    let due = tokio::time::sleep(Duration::from_secs(10));

    admin.request("DELETE", "auth/approle/role/old", None).await.unwrap();
    create_role("new").await;
    due.await;
    assert_logs_in_once(&client).await;
}

/// Checks that a token that is due for renewal is replaced, without retries of the renewal.
async fn assert_logs_in_once(client: &Client) {
    assert_eq!(code(client.renew_self(None).await), Code::RequestRejected);
    for _ in 0..3 {
        assert_can_read(client).await;
    }
    let operations = client.stats().operations;
    let calls = |name| operations.iter().filter(|it| it.operation == name).map(|it| it.calls).sum::<u64>();
    assert_eq!(["token.renew", "login"].map(calls), [1, 2]);
}

on_each! { Version::ALL => refused_renewal: new_certificate_or_policies_cause_one_login }
on_each! { Version::ALL => renamed_app_role: renamed_app_role_causes_one_login }
