//! `keep` in a synchronous application, whose runtime may be idle or gone while it uses the credential.

use std::thread::sleep;
use std::time::Duration;

use baokit::{Client, Code, Kept};
use baokit_devserver::DevServer;
use serde_json::json;
use tokio::runtime::{Builder, Runtime};

const ROLE: &str = "openbao+database://database/app";

/// Starts a server whose database users last for `ttl` seconds at most.
fn start(ttl: u32) -> (DevServer, Client) {
    let server = DevServer::start_blocking().unwrap();
    let client = || {
        let builder = Client::builder().url(server.url()).token(server.root_token());
        builder.allowed_mounts(["openbao+database:database"]).build().unwrap()
    };
    current_thread().block_on(async {
        let (admin, role) = (client(), json!({"default_ttl": ttl, "max_ttl": ttl}));
        admin.request("POST", "sys/mounts/database", Some(json!({"type": "database"}).into())).await.unwrap();
        admin.request("POST", "database/roles/app", Some(role.into())).await.unwrap();
    });
    let client = client();
    (server, client)
}

fn current_thread() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn wait_until(mut condition: impl FnMut() -> bool) {
    for _ in 0..300 {
        if condition() {
            return;
        }
        sleep(Duration::from_millis(100));
    }
    panic!("the condition wasn't met in 30 s");
}

fn fails_with(kept: &Kept, cause: &str) -> bool {
    kept.current().is_err_and(|error| error.code() == Code::CredentialExpired && error.to_string().contains(cause))
}

/// One test, so that the three waits overlap.
#[test]
fn keep_works_on_a_worker_thread_and_reports_other_runtimes() {
    std::thread::scope(|scope| {
        scope.spawn(ended_runtime_is_reported);
        scope.spawn(idle_runtime_is_reported);
        scope.spawn(|| worker_thread_keeps_the_credential_valid().unwrap());
    });
}

fn ended_runtime_is_reported() {
    let (_server, client) = start(5);
    let kept = Runtime::new().unwrap().block_on(client.keep(ROLE)).unwrap();
    wait_until(|| fails_with(&kept, "its background task has stopped"));
}

fn idle_runtime_is_reported() {
    let ((_server, client), runtime) = (start(5), current_thread());
    let kept = runtime.block_on(client.keep(ROLE)).unwrap();
    wait_until(|| fails_with(&kept, "its background task isn't being run"));
    assert_eq!(runtime.block_on(kept.refresh()).unwrap().generation, 2);
}

/// The recipe of the README.
fn worker_thread_keeps_the_credential_valid() -> Result<(), Box<dyn std::error::Error>> {
    let (server, client) = start(5);
    let serve = |kept: &Kept| wait_until(|| kept.current().is_ok_and(|value| value.generation > 1));

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let kept = runtime.block_on(client.keep("openbao+database://database/app"))?;
    serve(&kept); // calls kept.current(), from any thread
    runtime.block_on(kept.close()); // revokes the database user

    assert!(server.requests().iter().any(|request| request.target.contains("leases/revoke")));
    Ok(())
}
