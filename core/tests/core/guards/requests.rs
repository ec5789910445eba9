//! Which requests are retried or redirected, and what their result may claim.

use std::time::Duration;

use baokit_core::http::Method;
use baokit_core::{Client, Code, Host, SecretValue};
use futures_util::future::join;
use serde_json::json as value;

use crate::scenario::{
    Reply, SECOND, Seen, World, errors, health, json, logged_in, redirect, secret, standby_status, written,
};

const URI: &str = "openbao+kv2://secret/app";
const OTHER: &str = "openbao+kv2://secret/other";
const MS: Duration = Duration::from_millis(1);

fn write(world: &World, client: &Client<World>, cas: Option<u64>) -> Result<u64, Code> {
    let data = SecretValue::from(value!({"token": "new"}));
    let result = world.run(client.kv2_write("secret", "app", &data, cas));
    result.map(|written| written.version()).map_err(|error| error.code())
}

fn redirect_to(node: usize, seen: &Seen) -> Reply {
    redirect(&format!("http://127.0.0.1:{node}{}", seen.target))
}

/// Returns three nodes, of which the last one is the leader. A plain retry would go to the second one.
fn redirecting(reply: fn() -> Reply) -> (World, Client<World>) {
    World::new(move |seen| if seen.node_index() == 3 { reply() } else { redirect_to(3, seen) }).and_client(3)
}

#[test]
fn read_follows_a_redirect_to_a_configured_node() {
    let (world, client) = redirecting(|| secret(1));
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.node_indexes(), [1, 3]);
}

#[test]
fn write_follows_a_redirect_only_with_check_and_set() {
    for (cas, expected, nodes) in [(Some(1), Ok(2), &[1, 3][..]), (None, Err(Code::Indeterminate), &[1])] {
        let (world, client) = redirecting(|| written(2));
        assert_eq!(write(&world, &client, cas), expected);
        let writes = world.seen().into_iter().filter(|seen| seen.method != Method::Get);
        assert_eq!(writes.map(|seen| seen.node_index()).collect::<Vec<_>>(), nodes);
    }
}

#[test]
fn server_error_that_says_permission_denied_does_not_repeat_a_write() {
    let world =
        World::new(
            |seen| if seen.target.ends_with("/login") { logged_in(1, 3600) } else { errors(500, "permission denied") },
        );
    let client = world.client(World::app_role(1));
    assert_eq!((write(&world, &client, None), world.writes()), (Err(Code::Indeterminate), 1));
}

#[test]
fn late_response_to_the_query_after_a_redirect_does_not_confirm_a_change() {
    let (world, client) = World::slow(|seen| match seen.target.as_str() {
        "/v1/sys/leader" => (7 * SECOND, standby_status()),
        _ => (MS, redirect_to(9, seen)),
    })
    .and_client(1);
    world.run(client.sys().revoke_lease("database/creds/app/1")).unwrap_err();
}

#[test]
fn read_does_not_share_the_query_after_another_reads_redirect() {
    let (world, client) = World::slow(|seen| match seen.target.as_str() {
        "/v1/sys/leader" => (SECOND / 2, standby_status()),
        _ if seen.at.is_zero() => (100 * MS, redirect_to(9, seen)),
        _ => (MS, secret(1)),
    })
    .and_client(1);
    let later = async {
        world.sleep(10 * MS).await;
        client.read(URI).await
    };
    let (first, second) = world.run(join(client.read(URI), later));
    assert_eq!((first.unwrap().version(), second.unwrap().version()), (1, 1));
}

#[test]
fn late_response_to_a_renewal_does_not_confirm_a_change() {
    for latency in [3, 6, 9, 12].map(Duration::from_secs) {
        let world = World::slow(move |seen| match seen.target.as_str() {
            "/v1/auth/approle/login" => (MS, logged_in(1, 1000)),
            "/v1/auth/token/renew-self" => (latency, logged_in(1, 1000)),
            "/v1/secret/data/app" => (MS, secret(1)),
            _ => (MS, Reply::Never),
        });
        let client = world.client(World::app_role(1));
        world.run(client.read(URI)).unwrap();
        world.pass(900);
        world.run(client.sys().revoke_lease("database/creds/app/1")).unwrap_err();
        assert!(world.targets().iter().any(|target| target.ends_with("/renew-self")));
    }
}

#[test]
fn request_about_the_token_uses_the_replacement_that_it_obtained() {
    let mut logins = 0;
    let world = World::new(move |seen| {
        if !seen.target.ends_with("/login") {
            return secret(1);
        }
        logins += 1;
        let auth = value!({"client_token": format!("token-{logins}"), "lease_duration": 1000, "renewable": false});
        json(200, value!({"auth": auth}).to_string())
    });
    let client = world.client(World::app_role(1));
    world.run(client.read(URI)).unwrap();
    world.pass(900);
    drop(world.run(client.lookup_self()));
    let lookup = world.seen().pop().unwrap();
    assert_eq!((lookup.target.as_str(), lookup.token.as_deref()), ("/v1/auth/token/lookup-self", Some("token-2")));
}

#[test]
fn rate_limit_at_the_leader_does_not_send_a_read_to_a_lagging_standby() {
    let mut rejections = 0;
    // These servers report no index, so only the leader's own address reaches it.
    let world = World::new(move |seen| {
        let is_leader = seen.node_index() == 1;
        match seen.target.as_str() {
            "/v1/secret/data/app" if !is_leader => secret(1),
            "/v1/secret/data/app" if rejections < 2 => {
                rejections += 1;
                errors(429, "rate limit quota exceeded")
            }
            target if target.starts_with("/v1/sys/health") => health(!is_leader, "primary"),
            _ => secret(2),
        }
    });
    let (world, client) = world.with_health().and_client(3);
    world.run(client.read(OTHER)).unwrap();
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 2);
}
