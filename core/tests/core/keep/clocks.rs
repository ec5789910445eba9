//! Credentials, tokens and the cache when only the wall clock advances: after a pause of the machine, or by mistake.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::pool::{Checkout, PoolCredential};
use baokit_core::{CertificateRequest, ChangeReason, Client, Code, Host, within};
use futures_util::future::join;
use serde_json::{Value, json};

use super::{CREATE, Network, RENEW, ROLE, Server};
use crate::scenario::{self, SECOND, START, World};

const SECRET: &str = "openbao+kv2://secret/app";
const LOGIN: &str = "/v1/auth/approle/login";
const RENEW_TOKEN: &str = "/v1/auth/token/renew-self";
const TWO_DAYS: Duration = Duration::from_secs(2 * 86_400);

/// Returns a server with a secret, and with database users that last for half an hour.
fn server() -> Server {
    let server = Server::new("");
    server.admin("POST", "database/roles/app", json!({"default_ttl": 1800, "max_ttl": 86_400}));
    write(&server, "old");
    server
}

fn write(server: &Server, value: &str) {
    server.admin("POST", "secret/data/app", json!({"data": {"key": value}}));
}

fn read(server: &Server, client: &Client<World>) -> Value {
    server.world.run(client.read(SECRET)).unwrap().into_value().expose()["key"].clone()
}

#[test]
fn user_that_expired_during_a_pause_is_never_returned() {
    let server = server();
    server.keep(&server.client(), ROLE, async |kept| {
        server.world.pause(TWO_DAYS);
        assert_eq!(kept.current().unwrap_err().code(), Code::CredentialExpired);
        server.world.sleep(SECOND).await;
        assert_eq!(kept.current().unwrap().reason, ChangeReason::Expiring);
        server.stays_valid(kept, 5, 0).await;
    });
}

#[test]
fn idle_upkeep_notices_a_pause_within_a_minute() {
    let server = server();
    server.keep(&server.client(), ROLE, async |_| {
        server.world.pause(TWO_DAYS);
        server.world.sleep(60 * SECOND).await;
        assert_eq!(server.users().len(), 1);
    });
}

#[test]
fn short_pauses_add_up_for_a_lease_and_its_token() {
    let server = server();
    let client = server.world.client(server.login(json!({"token_ttl": 2000, "token_max_ttl": 4500})));
    server.keep(&client, ROLE, async |kept| {
        for _ in 0..100 {
            server.world.pause(130 * SECOND);
            server.stays_valid(kept, 2, 0).await;
        }
    });
}

#[test]
fn keep_reads_a_secret_again_right_after_a_pause() {
    let server = server();
    let client = server.client();
    server.keep(&client, SECRET, async |_| {
        write(&server, "new");
        server.world.pause(TWO_DAYS);
        let kept = client.keep(SECRET).await.unwrap();
        assert_eq!(kept.current().unwrap().expose_field("key").unwrap(), "new");
    });
}

#[test]
fn cache_entry_expires_during_a_pause() {
    let server = server();
    let settings = server.login(json!({"token_ttl": 3600})).option("cache_ttl", "600");
    let client = server.world.client(settings.option("cache_stale_if_error", "600"));
    read(&server, &client);
    write(&server, "new");
    server.world.pause(300 * SECOND);
    assert_eq!(read(&server, &client), "old");
    server.world.pause(TWO_DAYS);
    assert_eq!(read(&server, &client), "new");

    server.network.set(Network::Down);
    server.world.pause(900 * SECOND);
    assert_eq!(read(&server, &client), "new");
    server.world.pause(900 * SECOND);
    assert!(server.world.run(client.read(SECRET)).unwrap_err().is_retryable());
}

#[test]
fn token_is_renewed_in_time_despite_pauses() {
    for is_idle in [false, true] {
        let server = server();
        let world = &server.world;
        let client = world.client(server.login(json!({"token_ttl": 900, "secret_id_num_uses": 1})));
        let mut upkeep = Box::pin(client.keep_token_alive());
        for _ in 0..40 {
            if is_idle {
                world.run(within(world, 31 * SECOND, &mut upkeep));
            } else {
                read(&server, &client);
            }
            world.pause(50 * SECOND);
        }
        read(&server, &client);
        assert_eq!(server.count(LOGIN), 1);
    }
}

#[test]
fn renewal_that_fails_after_a_pause_is_repeated_before_the_token_expires() {
    let server = server();
    let client = server.world.client(server.login(json!({"token_ttl": 3600, "secret_id_num_uses": 1})));
    read(&server, &client);
    server.world.pause(3400 * SECOND);
    server.network.set(Network::Down);
    server.world.run(client.read(SECRET)).unwrap_err();
    server.network.set(Network::Up);
    for _ in 0..30 {
        server.world.pass(10);
        read(&server, &client);
    }
    assert_eq!(server.count(LOGIN), 1);
}

#[test]
fn cache_is_refreshed_after_an_outage_during_a_false_step() {
    let server = server();
    let settings = server.login(json!({"token_ttl": 86_400})).option("cache_ttl", "60");
    let client = server.world.client(settings.option("cache_stale_if_error", "7200"));
    read(&server, &client);
    write(&server, "new");
    server.world.set_clock_ahead(3600 * SECOND);
    server.network.set(Network::Down);
    assert_eq!(read(&server, &client), "old");
    server.world.set_clock_ahead(Duration::ZERO);
    server.network.set(Network::Up);
    server.world.pass(60);
    assert_eq!(read(&server, &client), "new");
}

#[test]
fn certificate_that_expired_during_a_pause_is_replaced() {
    let world = World::new(|seen| {
        let expiration = (START + seen.at).as_secs() + 86_400;
        let data = json!({
            "certificate": "c", "private_key": "k", "private_key_type": "ec", "serial_number": "1", "expiration": expiration,
        });
        scenario::json(200, json!({"data": data}).to_string())
    });
    let client = world.client(World::settings(1).allowed_mounts(["openbao+pki:pki"]));
    let kept = world.run(client.keep_certificate("openbao+pki://pki/web", &CertificateRequest::new("web"))).unwrap();
    world.pause(TWO_DAYS);
    assert_eq!(kept.current().unwrap_err().code(), Code::CredentialExpired);
    assert_eq!(world.run(kept.catch_up()).unwrap().generation, 2);
}

#[test]
fn false_step_causes_no_login() {
    for (role, renewals) in [
        (json!({"token_ttl": 3600}), 2),
        (json!({"token_ttl": 3600, "token_max_ttl": 3600}), 1),
        (json!({"token_ttl": 3600, "token_no_default_policy": true}), 1),
        (json!({"token_ttl": 3600, "token_num_uses": 50}), 0),
    ] {
        let server = server();
        let client = server.world.client(server.login(role.clone()));
        for step in 0..3 {
            server.world.set_clock_ahead(step * TWO_DAYS);
            for _ in 0..3 {
                read(&server, &client);
                server.world.pass(5);
            }
        }
        assert_eq!((server.count(LOGIN), server.count(RENEW_TOKEN)), (1, renewals), "{role}");
    }
}

#[test]
fn pool_keeps_its_user_and_connections_after_a_false_step() {
    let server = server();
    server.world.run(async {
        #[allow(clippy::arc_with_non_send_sync, reason = "`PoolCredential` takes an `Arc`")]
        let kept = Arc::new(server.client().keep(ROLE).await.unwrap());
        let pool = PoolCredential::new(kept.clone());
        let connect = async || pool.connect(|_| ready(Ok::<_, ()>(())), |()| true).await.unwrap().1;
        let test = async {
            let open = connect().await;
            server.world.set_clock_ahead(TWO_DAYS);
            assert_eq!((pool.check_out(&open).unwrap(), connect().await.generation()), (Checkout::Check, 1));
            server.world.sleep(SECOND).await;
            assert_eq!(pool.check_out(&open).unwrap(), Checkout::Use);
            assert_eq!([LOGIN, CREATE, RENEW].map(|target| server.count(target)), [1, 1, 1]);

            server.world.set_clock_ahead(Duration::ZERO);
            server.stays_valid(&kept, 2000, 0).await;
            kept.close().await;
        };
        join(kept.upkeep(), test).await;
    });
}

#[test]
fn step_does_not_shorten_a_deadline() {
    let server = server();
    let (world, client) = (&server.world, server.client());
    server.network.set(Network::Down);
    let outage = async {
        world.set_clock_ahead(TWO_DAYS);
        world.sleep(5 * SECOND).await;
        server.network.set(Network::Up);
    };
    assert_eq!(world.run(join(client.read(SECRET), outage)).0.unwrap().version(), 1);
}
