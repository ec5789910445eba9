//! Kept credentials on virtual time, against the dev server's model of leases and tokens.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod clocks;
mod freezes;
mod parent_token;
mod slow_server;
mod stalled;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::{Credential, SettingsBuilder};
use baokit_core::http::FailureKind;
use baokit_core::{ChangeReason, Client, Code, Host, Kept};
use baokit_devserver::model::{Model, Request};
use futures_util::future::{join, join_all};
use serde_json::{Value, json};

use crate::scenario::{Reply, SECOND, START, World, modelled};

pub const ROLE: &str = "openbao+database://database/app";
const CREATE: &str = "/v1/database/creds/app";
const RENEW: &str = "/v1/sys/leases/renew";
const MAY_REVOKE: &str = r#"path "sys/leases/revoke/database/creds/app/*" { capabilities = ["update"] }"#;

#[derive(Clone, Copy, PartialEq)]
pub enum Network {
    Up,
    Down,
    LosesCredentials,
}

/// A server whose role `app` has a TTL of 60 s and a `max_ttl` of 200 s.
pub struct Server {
    pub world: World,
    pub model: Rc<RefCell<Model>>,
    pub network: Rc<Cell<Network>>,
}

impl Server {
    pub fn new(more_policy: &str) -> Self {
        let (model, network) = (Rc::new(RefCell::new(Model::new(1, "root"))), Rc::new(Cell::new(Network::Up)));
        let (shared, state) = (model.clone(), network.clone());
        let world = World::new(move |seen| match state.get() {
            Network::Down => Reply::Fail(FailureKind::Connect),
            network => match modelled(&mut shared.borrow_mut(), seen) {
                _ if network == Network::LosesCredentials && seen.target == CREATE => {
                    Reply::Fail(FailureKind::AfterSend)
                }
                reply => reply,
            },
        });
        let server = Self { world, model, network };
        server.admin("POST", "sys/mounts/database", json!({"type": "database"}));
        server.admin("POST", "database/roles/app", json!({"default_ttl": 60, "max_ttl": 200}));
        let policy =
            r#"path "database/creds/app" { capabilities = ["read"] } path "secret/*" { capabilities = ["read"] }"#;
        server.admin("POST", "sys/policies/acl/app", json!({"policy": format!("{policy}\n{more_policy}")}));
        server.admin("POST", "sys/auth/approle", json!({"type": "approle"}));
        server
    }

    pub fn admin(&self, method: &str, path: &str, body: Value) -> Value {
        let request = Request::new(method, format!("/v1/{path}")).token("root").body(body.to_string());
        let response = self.model.borrow_mut().handle(START + self.world.elapsed(), &request);
        assert!(response.status < 300, "{path}: {}", response.text());
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    /// Returns settings for an AppRole with these fields.
    fn login(&self, mut role: Value) -> SettingsBuilder {
        role["token_policies"] = json!(["app"]);
        self.admin("POST", "auth/approle/role/app", role);
        let role_id = self.admin("GET", "auth/approle/role/app/role-id", Value::Null);
        let secret_id = self.admin("POST", "auth/approle/role/app/secret-id", json!({}));
        let text = |response: Value, name: &str| response["data"][name].as_str().unwrap().to_owned();
        settings().credential(Credential::app_role(text(role_id, "role_id"), text(secret_id, "secret_id")).unwrap())
    }

    fn token(&self, mut fields: Value) -> String {
        fields["policies"] = json!(["app"]);
        self.admin("POST", "auth/token/create", fields)["auth"]["client_token"].as_str().unwrap().to_owned()
    }

    pub fn client(&self) -> Client<World> {
        self.world.client(self.login(json!({"token_ttl": 3600})))
    }

    fn users(&self) -> Vec<String> {
        self.model.borrow().database_users(START + self.world.elapsed())
    }

    fn count(&self, target: &str) -> usize {
        self.world.targets().iter().filter(|seen| *seen == target).count()
    }

    /// Runs `test` beside the upkeep of `uri`, and then closes the handle.
    fn keep(&self, client: &Client<World>, uri: &str, test: impl AsyncFnOnce(&Kept<World>)) {
        self.world.run(async {
            let kept = client.keep(uri).await.unwrap();
            let test = async {
                test(&kept).await;
                kept.close().await;
            };
            join(kept.upkeep(), test).await;
        });
    }

    /// Checks each second that the current user exists, and that a replaced one lasts for at least `overlap` seconds.
    async fn stays_valid(&self, kept: &Kept<World>, seconds: u32, overlap: usize) {
        let mut history = Vec::new();
        for _ in 0..seconds {
            history.push(kept.current().unwrap().expose_field("username").unwrap().to_owned());
            let users = self.users();
            let missing = history.iter().rev().take(overlap + 1).find(|user| !users.contains(user));
            assert_eq!(missing, None, "at {:?}", self.world.elapsed());
            self.world.sleep(SECOND).await;
        }
    }
}

fn settings() -> SettingsBuilder {
    World::app_role(1).allowed_mounts(["secret", "openbao+database:database"])
}

#[test]
fn credential_outlives_max_ttl_of_lease_and_token() {
    for role in [
        json!({"token_ttl": 3600}),
        json!({"token_ttl": 45, "token_max_ttl": 130}),
        json!({"token_ttl": 70, "token_max_ttl": 70}),
        json!({"token_period": 45}),
    ] {
        let server = Server::new(MAY_REVOKE);
        server.keep(&server.world.client(server.login(role.clone())), ROLE, async |kept| {
            server.stays_valid(kept, 1000, 12).await;
            assert_eq!(kept.current().unwrap().reason, ChangeReason::Expiring);
        });
        assert!((5..=25).contains(&server.count(CREATE)), "{role}: {} users", server.count(CREATE));
        assert_eq!((server.users(), server.world.notices()), (vec![], vec![]), "{role}");
    }
}

#[test]
fn supplied_token_is_renewed_for_its_leases() {
    let server = Server::new("");
    let client = server.world.client(settings().token(server.token(json!({"ttl": "40s"}))));
    server.keep(&client, ROLE, async |kept| server.stays_valid(kept, 600, 10).await);
    assert!(server.count(CREATE) <= 5);
}

#[test]
fn new_token_file_is_loaded_before_the_old_token_expires() {
    let server = Server::new("");
    let write_token = || server.world.put_file("/token", &server.token(json!({"ttl": "60s", "renewable": false})));
    write_token();
    server.keep(&server.world.client(settings().token_file("/token")), ROLE, async |kept| {
        for _ in 0..10 {
            server.stays_valid(kept, 30, 5).await;
            write_token();
        }
    });
}

#[test]
fn thousand_users_share_one_lease_and_one_renewal_per_period() {
    let server = Server::new(MAY_REVOKE);
    let client = server.client();
    server.world.run(join_all((0..1000).map(|_| async {
        let kept = client.keep(ROLE).await.unwrap();
        let hold = async {
            server.world.sleep(100 * SECOND).await;
            assert_eq!(kept.current().unwrap().generation, 1);
            kept.close().await;
        };
        join(kept.upkeep(), hold).await;
    })));
    assert_eq!((server.count(CREATE), server.count(RENEW), server.users().len()), (1, 2, 0));
}

#[test]
fn long_outage_is_a_typed_error_until_it_ends() {
    let server = Server::new("");
    server.keep(&server.client(), ROLE, async |kept| {
        server.network.set(Network::Down);
        server.stays_valid(kept, 53, 0).await;
        server.world.sleep(100 * SECOND).await;
        assert_eq!(kept.current().unwrap_err().code(), Code::CredentialExpired);
        server.network.set(Network::Up);
        assert_eq!(kept.next_change(1).await.unwrap().generation, 2);
        server.stays_valid(kept, 10, 0).await;
    });
    assert_eq!(server.world.notices().iter().filter(|notice| notice.starts_with("UPKEEP_FAILED")).count(), 1);
}

#[test]
fn expired_credential_is_not_returned_after_a_suspension() {
    let server = Server::new("");
    server.keep(&server.client(), ROLE, async |kept| {
        server.world.pass(8 * 3600);
        assert_eq!(kept.current().unwrap_err().code(), Code::CredentialExpired);
        assert_eq!(kept.refresh().await.unwrap().generation, 2);
        server.stays_valid(kept, 10, 0).await;
    });
}

#[test]
fn revoked_lease_is_replaced_at_its_next_renewal() {
    let server = Server::new("");
    server.keep(&server.client(), ROLE, async |kept| {
        server.model.borrow_mut().revoke_leases();
        assert_eq!(kept.next_change(1).await.unwrap().reason, ChangeReason::Revoked);
    });
}

#[test]
fn refresh_is_shared_and_rate_limited() {
    let server = Server::new(MAY_REVOKE);
    server.keep(&server.client(), ROLE, async |kept| {
        server.world.sleep(2 * SECOND).await;
        for value in join_all((0..100).map(|_| kept.refresh())).await {
            assert_eq!(value.map(|value| (value.generation, value.reason)).unwrap(), (2, ChangeReason::Rejected));
        }
        let mut limited = 0;
        for _ in 0..1000 {
            limited += usize::from(kept.refresh().await.is_err_and(|error| error.code() == Code::RateLimited));
            server.world.sleep(SECOND / 10).await;
        }
        assert!(limited > 900, "{limited}");
        server.stays_valid(kept, 1, 0).await;
    });
    assert_eq!((server.count(CREATE), server.users().len()), (6, 0));
}

#[test]
fn lost_responses_leave_at_most_17_orphans_per_minute() {
    let server = Server::new("");
    server.keep(&server.client(), ROLE, async |kept| {
        server.network.set(Network::LosesCredentials);
        for _ in 0..200 {
            let _ = kept.refresh().await;
            server.world.sleep(SECOND / 2).await;
        }
    });
    let times: Vec<_> = server.world.seen().iter().filter(|seen| seen.target == CREATE).map(|seen| seen.at).collect();
    assert!(times.len() > 18 && times[1..].windows(18).all(|it| it[17] - it[0] > 60 * SECOND), "{times:?}");
}

#[test]
fn retrying_a_failed_keep_does_not_reset_the_orphan_limit() {
    let server = Server::new("");
    let client = server.client();
    server.network.set(Network::LosesCredentials);
    server.world.run(async {
        while server.world.elapsed() < 30 * SECOND {
            assert_eq!(client.keep(ROLE).await.unwrap_err().code(), Code::Indeterminate);
        }
    });
    assert!(server.world.elapsed() < 60 * SECOND && server.count(CREATE) <= 17, "{}", server.count(CREATE));
}

#[test]
fn rejected_logins_back_off_to_minutes() {
    let server = Server::new("");
    server.keep(
        &server.world.client(server.login(json!({"token_ttl": 60, "token_max_ttl": 60}))),
        ROLE,
        async |kept| {
            server.admin("DELETE", "auth/approle/role/app", Value::Null);
            server.world.sleep(3600 * SECOND).await;
            assert_eq!(kept.current().unwrap_err().code(), Code::AuthenticationFailed);
        },
    );
    // The first login, three rejected ones within two minutes, and then one per 16 minutes.
    assert_eq!(server.count("/v1/auth/approle/login"), 1 + 3 + 3);
}

#[test]
fn outage_does_not_lengthen_backoff_after_rejected_login() {
    let server = Server::new("");
    let client = server.world.client(server.login(json!({"token_ttl": 60, "token_max_ttl": 60})));
    server.keep(&client, ROLE, async |_| {
        server.network.set(Network::Down);
        server.world.sleep(600 * SECOND).await;
        server.admin("DELETE", "auth/approle/role/app", Value::Null);
        server.network.set(Network::Up);
        let before = server.count("/v1/auth/approle/login");
        server.world.sleep(160 * SECOND).await;
        assert_eq!(server.count("/v1/auth/approle/login") - before, 3);
    });
}

#[test]
fn credential_that_arrives_expired_counts_as_an_orphan() {
    let lease = json!({"lease_id": "database/creds/app/a", "lease_duration": 3, "renewable": true, "data": {}});
    let token = json!({"data": {"accessor": "a", "policies": [], "ttl": 0}});
    let world = World::slow(move |seen| match seen.target.as_str() {
        CREATE => (SECOND * 21 / 10, crate::scenario::json(200, lease.to_string())),
        _ => (Duration::ZERO, crate::scenario::json(200, token.to_string())),
    });
    let error = world.run(world.client(settings().token("token")).keep(ROLE)).unwrap_err();
    assert_eq!(error.code(), Code::CredentialExpired);
    assert_eq!(world.targets().iter().filter(|target| *target == CREATE).count(), 3);
}

#[test]
fn upkeep_on_use_waits_briefly_during_an_outage() {
    let server = Server::new("");
    server.admin("POST", "secret/data/app", json!({"data": {"key": "one"}}));
    let client = server.client();
    for uri in [ROLE, "openbao+kv2://secret/app"] {
        server.network.set(Network::Up);
        let _kept = server.world.run(client.keep(uri)).unwrap();
        server.network.set(Network::Down);
        server.world.pass(45);
        let start = server.world.elapsed();
        server.world.run(client.keep(uri)).unwrap();
        assert!(server.world.elapsed() - start <= 2 * SECOND, "{uri}");
    }
}

#[test]
fn close_waits_briefly_during_an_outage() {
    for (uri, timeout, warnings) in [(ROLE, None, 1), (ROLE, Some(SECOND), 1), ("openbao+kv2://secret/app", None, 0)] {
        let server = Server::new(MAY_REVOKE);
        server.admin("POST", "secret/data/app", json!({"data": {"key": "value"}}));
        server.keep(&server.client(), uri, async |kept| {
            server.network.set(Network::Down);
            // A renewal or read is in flight by now.
            server.world.sleep(41 * SECOND).await;
            let start = server.world.elapsed();
            match timeout {
                Some(timeout) => kept.close_within(timeout).await,
                None => kept.close().await,
            }
            assert_eq!(server.world.elapsed() - start, timeout.unwrap_or(3 * SECOND) * warnings);
        });
        let notices = server.world.notices();
        assert_eq!(notices.iter().filter(|it| it.starts_with("LEASE_NOT_REVOKED")).count(), warnings as usize);
    }
}

#[test]
fn renewal_postpones_expires_at_within_one_generation() {
    let server = Server::new(MAY_REVOKE);
    server.keep(&server.client(), ROLE, async |kept| {
        let first = kept.current().unwrap();
        assert_eq!(first.expires_at, Some(server.world.now().wall.as_secs() + 60));
        server.world.sleep(45 * SECOND).await;
        let renewed = kept.current().unwrap();
        assert!((38..=40).contains(&(renewed.expires_at.unwrap() - first.expires_at.unwrap())));
        assert_eq!(renewed.generation, 1);
    });
}

#[test]
fn lease_with_a_client_certificate_is_replaced_instead_of_renewed() {
    let world = World::new(|seen| match seen.target.as_str() {
        CREATE => {
            let data = json!({"username": "v", "client_certificate": "PEM"});
            let lease =
                json!({"lease_id": "database/creds/app/1", "lease_duration": 60, "renewable": true, "data": data});
            crate::scenario::json(200, lease.to_string())
        }
        RENEW => panic!("a renewal doesn't extend the certificate"),
        _ => crate::scenario::json(200, r#"{"data":{"accessor":"a","policies":[],"ttl":0}}"#),
    });
    let client = world.client(settings().token("token"));
    world.run(async {
        let kept = client.keep(ROLE).await.unwrap();
        world.sleep(45 * SECOND).await;
        assert_eq!(kept.catch_up().await.unwrap().generation, 2);
    });
}

#[test]
fn close_warns_if_it_may_not_revoke() {
    let server = Server::new("");
    server.keep(&server.client(), ROLE, async |_| {});
    assert_eq!(server.users().len(), 1);
    assert!(server.world.notices()[0].starts_with("LEASE_NOT_REVOKED"), "{:?}", server.world.notices());
}

#[test]
fn dropping_the_last_handle_revokes_and_closing_the_client_stops_the_upkeep() {
    let server = Server::new(MAY_REVOKE);
    let client = server.client();
    server.world.run(async {
        let upkeep = client.keep(ROLE).await.unwrap().upkeep();
        upkeep.await;
        assert_eq!(server.users().len(), 0);
        let kept = client.keep(ROLE).await.unwrap();
        join(kept.upkeep(), async { client.close() }).await;
        assert_eq!(kept.current().unwrap_err().code(), Code::ClientClosed);
        assert_eq!(kept.next_change(0).await.unwrap_err().code(), Code::ClientClosed);
        assert!(matches!(&server.world.notices()[..], [notice] if notice.starts_with("LEASE_NOT_REVOKED")));
    });
}

#[test]
fn without_a_background_task_the_upkeep_runs_on_use() {
    let server = Server::new("");
    server.world.isolate_tasks();
    let client = server.client();
    server.world.run(async {
        let kept = client.keep(ROLE).await.unwrap();
        for pause in [45, 45, 45, 45, 600] {
            server.world.pass(pause);
            client.keep(ROLE).await.unwrap();
            server.stays_valid(&kept, 2, 0).await;
        }
    });
    assert_eq!(server.count(CREATE), 3);
}

#[test]
fn credentials_that_cannot_hold_a_lease_fail_before_a_user_is_created() {
    let server = Server::new("");
    for settings in [server.login(json!({})).inline(), server.login(json!({"token_num_uses": 10}))] {
        let error = server.world.run(server.world.client(settings).keep(ROLE)).unwrap_err();
        assert_eq!(error.code(), Code::NotSupported, "{error}");
    }
    assert_eq!(server.count(CREATE), 0);
}

#[test]
fn kept_secret_follows_writes_and_deletion_and_survives_an_outage() {
    let server = Server::new("");
    let write = |value| server.admin("POST", "secret/data/app", json!({"data": {"key": value}}));
    write("one");
    let client = server.world.client(server.login(json!({})).option("cache_ttl", "3600"));
    server.keep(&client, "openbao+kv2://secret/app#key", async |kept| {
        write("two");
        let value = kept.next_change(1).await.unwrap();
        assert_eq!((value.value.expose_str().unwrap(), value.reason), ("two", ChangeReason::Updated));
        write("three");
        assert_eq!(kept.refresh().await.unwrap().value.expose_str().unwrap(), "three");
        server.network.set(Network::Down);
        server.world.sleep(300 * SECOND).await;
        assert_eq!(kept.current().unwrap().generation, 3);
        server.network.set(Network::Up);
        server.admin("DELETE", "secret/data/app", Value::Null);
        server.world.sleep(60 * SECOND).await;
        assert_eq!(kept.current().unwrap_err().code(), Code::SecretDeleted);
    });
}

#[test]
fn static_role_is_read_again_until_its_rotation_has_happened() {
    // Rotations are due every 100 s, and happen 3 s late.
    let world = World::new(|seen| {
        let (time, rotations) = (seen.at.as_secs(), seen.at.as_secs().saturating_sub(3) / 100);
        let data = json!({"username": "app", "password": rotations.to_string(), "ttl": (100 * (rotations + 1)).saturating_sub(time)});
        crate::scenario::json(
            200,
            json!({"lease_id": "", "lease_duration": 0, "renewable": false, "data": data}).to_string(),
        )
    });
    let client = world.client(settings().token("token").renewal_threshold(Duration::ZERO));
    world.run(async {
        let kept = client.keep("openbao+database://database/static-creds/app").await.unwrap();
        let value = kept.next_change(1).await.unwrap();
        assert_eq!((value.expose_field("password").unwrap(), value.reason), ("1", ChangeReason::Updated));
    });
    assert!((103..=104).contains(&world.elapsed().as_secs()) && world.seen().len() < 10, "{:?}", world.seen());
}

#[test]
fn idle_token_is_kept_alive() {
    let server = Server::new("");
    let client = server.world.client(settings().token(server.token(json!({"ttl": "30s"}))));
    let idle = async {
        server.world.sleep(3600 * SECOND).await;
        client.lookup_self().await.unwrap();
        client.close();
    };
    server.world.run(join(client.keep_token_alive(), idle));
    assert!(server.count("/v1/auth/token/renew-self") < 3600 / 10);
}
