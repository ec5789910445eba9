//! Operator calls: which node they go to, which headers they carry, and which are never retried. Each is also tested
//! against real servers in tests/openbao.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod snapshot;

use crate::scenario;

use std::io::{self, Cursor, Write};

use baokit_core::config::Credential;
use baokit_core::http::FailureKind;
use baokit_core::sys::{Join, MountConfig};
use baokit_core::{Client, Code};
use scenario::{Reply, SECOND, SNAPSHOT, World, at_index, errors, json, raw, redirect, retry_after, secret};

const HEALTH: &str = r#"{"initialized":true,"sealed":true,"standby":true,"version":"2.7.2","server_time_utc":1}"#;
const SEALED: &str = r#"{"type":"shamir","initialized":true,"sealed":true,"t":3,"n":5,"progress":1,"version":"2.7.2","storage_type":"raft"}"#;

fn leader(address: &str, is_self: bool) -> Reply {
    let cluster = r#""leader_cluster_address":"https://127.0.0.1:2""#;
    json(200, format!(r#"{{"ha_enabled":true,"is_self":{is_self},"leader_address":"{address}",{cluster}}}"#))
}

#[test]
fn pinned_call_never_fails_over() {
    let world = World::new(|_| Reply::Fail(FailureKind::Connect));
    let client = world.client(World::settings(3).timeout(3 * SECOND));
    let error = world.run(client.sys().at("http://127.0.0.1:2").unwrap().mounts()).unwrap_err();
    assert_eq!(error.code(), Code::ServerUnreachable);
    assert!(world.seen().len() > 1, "the call is retried");
    assert!(world.seen().iter().all(|seen| seen.node == "http://127.0.0.1:2"));
}

#[test]
fn pinning_unknown_node_is_rejected_locally() {
    let (_world, client) = World::new(|_| panic!("no request is expected")).and_client(2);
    for node in ["http://127.0.0.1:9", "https://127.0.0.1:1", "nonsense", ""] {
        assert_eq!(client.sys().at(node).unwrap_err().code(), Code::InvalidNode, "{node}");
    }
}

#[test]
fn node_specific_call_requires_node_if_there_are_several() {
    let (world, client) = World::new(|_| json(200, SEALED)).and_client(2);
    assert_eq!(world.run(client.sys().unseal("share")).unwrap_err().code(), Code::InvalidNode);
    assert_eq!(world.run(client.sys().reset_unseal()).unwrap_err().code(), Code::InvalidNode);
    assert_eq!(world.run(client.sys().init(5, 3)).unwrap_err().code(), Code::InvalidNode);
    assert_eq!(world.run(client.sys().seal()).unwrap_err().code(), Code::InvalidNode);
    assert_eq!(world.run(client.sys().raft().join("https://x")).unwrap_err().code(), Code::InvalidNode);
    assert!(world.seen().is_empty());

    world.run(world.client(World::settings(1)).sys().unseal("share")).unwrap();
    world.run(client.sys().at("http://127.0.0.1:2").unwrap().unseal("share")).unwrap();
    assert_eq!(world.seen()[1].node, "http://127.0.0.1:2");
    assert_eq!(world.seen()[1].body, r#"{"key":"share","reset":false}"#);
}

#[test]
fn pinned_call_does_not_follow_redirect() {
    let (world, client) = World::new(|seen| redirect(&format!("http://127.0.0.1:1{}", seen.target))).and_client(2);
    let error = world.run(client.sys().at("http://127.0.0.1:2").unwrap().mounts()).unwrap_err();
    assert_eq!(error.code(), Code::RedirectRefused);
    assert!(world.seen().iter().all(|seen| seen.node == "http://127.0.0.1:2"));
}

/// Returns a client that has seen an index, and whose standby on port 2 never reaches it.
fn client_with_lagging_standby() -> (World, Client<World>) {
    let (world, client) = World::new(|seen| {
        let is_lagging = seen.node.ends_with(":2") && seen.header("x-vault-index").is_some();
        if is_lagging && seen.header("x-vault-inconsistent") == Some("fail") {
            return retry_after(json(429, r#"{"errors":[]}"#), "1");
        }
        at_index(json(200, SEALED), "c", 7)
    })
    .and_client(2);
    world.run(client.sys().put_policy("app", "")).unwrap();
    (world, client)
}

#[test]
fn node_local_requests_forbid_forwarding() {
    let (world, client) = client_with_lagging_standby();
    for (method, path, if_lagging) in [
        ("POST", "sys/seal", "fail"),
        ("GET", "sys/health", "fail"),
        ("POST", "sys/loggers/core", "fail"),
        ("GET", "sys/metrics", "fail"),
        ("GET", "sys/host-info", "fail"),
        ("GET", "sys/config/state/sanitized", "fail"),
        ("GET", "sys/pprof/heap", "fail"),
        // These are about the cluster, although their names resemble those above.
        ("GET", "sys/config/cors", "forward-active-node"),
        ("GET", "sys/sealwrap/rewrap", "forward-active-node"),
        ("GET", "sys/storage/raft/configuration", "forward-active-node"),
        ("POST", "sys/namespaces/team/seal", "forward-active-node"),
    ] {
        world.run(client.request(method, path, None)).unwrap();
        assert_eq!(world.seen().last().unwrap().header("x-vault-inconsistent"), Some(if_lagging), "{path}");
    }
}

#[test]
fn standby_that_never_catches_up_can_be_sealed_and_unsealed() {
    let (world, client) = client_with_lagging_standby();
    let standby = client.sys().at("http://127.0.0.1:2").unwrap();
    world.run(standby.seal()).unwrap();
    world.run(standby.unseal("share")).unwrap();
    let seen = world.seen();
    let attempts: Vec<_> =
        seen.iter().skip(1).map(|seen| (seen.target.as_str(), seen.header("x-vault-index").is_some())).collect();
    assert_eq!(attempts, [("/v1/sys/seal", true), ("/v1/sys/seal", false), ("/v1/sys/unseal", false)]);
    assert!(seen.iter().skip(1).all(|seen| seen.header("x-vault-inconsistent") == Some("fail")));
    assert!(world.elapsed() < SECOND / 2, "the backoff ignores Retry-After");
}

#[test]
fn metrics_require_index_at_every_node_before_backoff() {
    let (world, client) = World::new(|seen| match seen.header("x-vault-index") {
        Some(_) => json(429, r#"{"errors":[]}"#),
        None => at_index(json(200, "{}"), "c", 7),
    })
    .and_client(3);
    world.run(client.sys().put_policy("app", "")).unwrap();
    world.run(client.request("GET", "sys/metrics", None)).unwrap();
    let has_index: Vec<_> = world.seen().iter().skip(1).map(|seen| seen.header("x-vault-index").is_some()).collect();
    assert_eq!(has_index, [true, true, true, false]);
}

#[test]
fn node_status_is_queried_once_without_token_or_namespace() {
    let world = World::new(|seen| if seen.node.ends_with(":3") { json(200, HEALTH) } else { Reply::Never });
    let client = world.client(World::settings(3).namespace("team"));
    let at = |node| client.sys().at(node).unwrap();
    assert!(world.run(at("http://127.0.0.1:3").health()).unwrap().sealed);
    let error = world.run(at("http://127.0.0.1:1").health()).unwrap_err();
    assert_eq!((error.code(), error.tries(), world.elapsed().as_secs()), (Code::DeadlineExceeded, 1, 5));
    // If no node is specified, each is tried once.
    world.run(client.sys().health()).unwrap();
    assert_eq!(world.seen().len(), 5);
    for seen in world.seen() {
        assert!(seen.target.contains("standbyok=true") && seen.target.contains("sealedcode=200"));
        assert_eq!((seen.token.as_deref(), seen.header("x-vault-namespace")), (None, None));
    }
    // No login is attempted: a sealed node would reject it until the deadline.
    let world =
        World::new(|seen| if seen.target.contains("seal-status") { json(200, SEALED) } else { json(200, HEALTH) });
    let client = world.client(World::app_role(1));
    assert!(world.run(client.sys().health()).unwrap().sealed && world.run(client.sys().seal_status()).unwrap().sealed);
    assert_eq!((world.seen().len(), world.elapsed() < SECOND), (2, true));
    let (world, client) = World::new(|_| Reply::Fail(FailureKind::Connect)).and_client(3);
    assert_eq!(world.run(client.sys().leader()).unwrap_err().code(), Code::ServerUnreachable);
    assert_eq!((world.seen().len(), world.elapsed()), (3, SECOND / 1000 * 3), "no backoff");
}

#[test]
fn leader_response_may_omit_false_or_empty_fields() {
    // Responses from OpenBao 2.6.2 with and without a leader, and from 2.7.2 without one.
    for (document, address) in [
        (r#"{"ha_enabled":true,"leader_address":"https://a:1","leader_cluster_address":"https://a:2"}"#, "https://a:1"),
        (r#"{"ha_enabled":true,"raft_committed_index":56,"raft_applied_index":56}"#, ""),
        (r#"{"ha_enabled":true,"is_self":false,"raft_committed_index":55,"raft_applied_index":55}"#, ""),
    ] {
        let world = World::new(move |_| json(200, document));
        let leader = world.run(world.client(World::settings(1)).sys().leader()).unwrap();
        assert_eq!((leader.is_self, leader.leader_address.as_str()), (false, address), "{document}");
    }
}

#[test]
fn health_checks_do_not_change_preferred_node() {
    let (world, client) =
        World::new(|seen| if seen.target.contains("health") { json(200, HEALTH) } else { secret(1) }).and_client(3);
    world.run(client.read("openbao+kv2://secret/a")).unwrap();
    for node in ["http://127.0.0.1:2", "http://127.0.0.1:3"] {
        world.run(client.sys().at(node).unwrap().health()).unwrap();
    }
    world.run(client.read("openbao+kv2://secret/a")).unwrap();
    let seen = world.seen();
    assert_eq!(seen[0].node, seen[3].node);
}

#[test]
fn namespace_header_is_omitted_for_cluster_wide_calls() {
    let world = World::new(|_| json(200, r#"{"data":{"config":{"servers":[]}}}"#));
    let client = world.client(World::settings(1).namespace("team"));
    world.run(client.sys().mounts()).unwrap_err();
    world.run(client.sys().raft().configuration()).unwrap();
    let seen = world.seen();
    assert_eq!(seen[0].header("x-vault-namespace"), Some("team"));
    assert_eq!(seen[1].header("x-vault-namespace"), None);
}

#[test]
fn client_without_credential_can_unseal_but_not_list_mounts() {
    let world = World::new(|_| json(200, SEALED));
    let client = world.client(World::settings(1).credential(Credential::None));
    world.run(client.sys().unseal("share")).unwrap();
    let error = world.run(client.sys().mounts()).unwrap_err();
    assert_eq!(error.code(), Code::AuthenticationFailed);
    assert!(error.to_string().contains("has no credential"), "{error}");
    assert_eq!(world.seen().len(), 1);
}

#[test]
fn sys_write_with_lost_response_is_indeterminate_and_not_retried() {
    let (world, client) = World::new(|_| Reply::Fail(FailureKind::AfterSend)).and_client(1);
    let sys = client.sys();
    assert_eq!(world.run(sys.init(5, 3)).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.run(sys.seal()).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.run(sys.step_down()).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.run(sys.enable_mount("kv", &MountConfig::kv2())).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.run(sys.put_policy("p", "")).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.run(sys.raft().remove_peer("node-3")).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.run(sys.unwrap("token")).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.run(sys.app_role("approle").unwrap().secret_id("role")).unwrap_err().code(), Code::Indeterminate);
    let sent = world.targets().into_iter().filter(|target| target != "/v1/sys/seal-status").count();
    assert_eq!(sent, 8);
}

#[test]
fn unwrap_authenticates_with_wrapping_token() {
    let world = World::new(|_| json(200, r#"{"data":{"secret_id":"canary-value"}}"#));
    let client = world.client(World::settings(1).credential(Credential::None));
    let response = world.run(client.sys().unwrap("s.wrapping")).unwrap();
    assert_eq!(response.expose()["data"]["secret_id"], "canary-value");
    assert_eq!(world.seen()[0].token.as_deref(), Some("s.wrapping"));
    assert_eq!(world.run(client.sys().unwrap("no token\n")).unwrap_err().code(), Code::InvalidSetting);
}

#[test]
fn rejected_wrapping_token_does_not_invalidate_client_token() {
    let dead = |seen: &scenario::Seen| {
        if seen.target.contains("unwrap") { errors(403, "permission denied") } else { secret(1) }
    };
    let (world, client) = World::new(dead).and_client(1);
    assert_eq!(world.run(client.sys().unwrap("s.wrapping")).unwrap_err().code(), Code::AuthenticationFailed);
    world.run(client.read("openbao+kv2://secret/a")).unwrap();
    assert_eq!(world.seen().len(), 2);
}

#[test]
fn wrap_ttl_is_rounded_up_to_whole_seconds() {
    let wrapped =
        r#"{"wrap_info":{"token":"canary-value","accessor":"a","ttl":2,"creation_time":"t","creation_path":"p"}}"#;
    let (world, client) = World::new(move |_| json(200, wrapped)).and_client(1);
    let object = serde_json::json!({"a": 1});
    let wrapped = world.run(client.sys().wrap(object, 1_500 * SECOND / 1000)).unwrap();
    assert_eq!(world.seen()[0].header("x-vault-wrap-ttl"), Some("2s"));
    assert!(!format!("{wrapped:?}").contains("canary"));
    assert_eq!(world.run(client.sys().wrap("scalar", SECOND)).unwrap_err().code(), Code::InvalidValue);
}

#[test]
fn initialization_debug_redacts_shares_and_token() {
    let world = World::new(|_| json(200, r#"{"keys_base64":["canary-1","canary-2"],"root_token":"canary-3"}"#));
    let init = world.run(world.client(World::settings(1)).sys().init(2, 2)).unwrap();
    assert_eq!(format!("{init:?}"), "Initialization(2 shares, [redacted])");
    assert_eq!(init.shares[1].expose_str().unwrap(), "canary-2");
    assert_eq!(world.seen()[1].body, r#"{"secret_shares":2,"secret_threshold":2}"#);
}

#[test]
fn init_with_auto_unseal_requests_recovery_shares() {
    let world = World::new(|seen| match seen.target.as_str() {
        "/v1/sys/seal-status" => json(
            200,
            r#"{"type":"static","initialized":false,"sealed":true,"t":0,"n":0,"progress":0,"recovery_seal":true,"version":"2.7.2","storage_type":"raft"}"#,
        ),
        _ => json(200, r#"{"keys_base64":[],"recovery_keys_base64":["canary-1","canary-2"],"root_token":"canary-3"}"#),
    });
    let init = world.run(world.client(World::settings(1)).sys().init(2, 2)).unwrap();
    assert_eq!(format!("{init:?}"), "Initialization(2 shares, [redacted])");
    assert!(init.shares.is_empty());
    assert_eq!(init.recovery_shares[1].expose_str().unwrap(), "canary-2");
    assert_eq!(world.seen()[1].body, r#"{"recovery_shares":2,"recovery_threshold":2}"#);
}

#[test]
fn snapshot_may_use_whole_deadline_and_returns_writer() {
    let (world, client) = World::slow(|_| (20 * SECOND, raw(200, "application/gzip", Vec::new()))).and_client(1);
    let written = world.run(client.sys().raft().snapshot(Vec::new())).unwrap();
    assert_eq!(written, SNAPSHOT);
    assert_eq!((world.elapsed(), world.seen().len()), (20 * SECOND, 1));
}

#[test]
fn interrupted_snapshot_is_not_retried_into_same_writer() {
    for (kind, code) in [(FailureKind::Body, Code::ConnectionLost), (FailureKind::Timeout, Code::DeadlineExceeded)] {
        let (world, client) = World::new(move |_| Reply::Fail(kind)).and_client(3);
        let error = world.run(client.sys().raft().snapshot(Vec::new())).unwrap_err();
        let requests = world.seen().iter().filter(|seen| seen.target.contains("snapshot")).count();
        assert_eq!((error.code(), requests), (code, 1));
    }
    // Nothing was written yet, so the request can fail over.
    let (world, client) = World::new(|seen| match seen.node.ends_with(":1") {
        true => errors(500, "internal error"),
        false => raw(200, "application/gzip", Vec::new()),
    })
    .and_client(2);
    assert_eq!(world.run(client.sys().raft().snapshot(Vec::new())).unwrap(), SNAPSHOT);
}

struct FullDisk;

impl Write for FullDisk {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is full"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn failing_snapshot_writer_is_local_io_error() {
    let (world, client) = World::new(|_| raw(200, "application/gzip", Vec::new())).and_client(1);
    let error = world.run(client.sys().raft().snapshot(FullDisk)).map(drop).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::LocalIo, 1));
    assert!(error.to_string().contains("the disk is full"), "{error}");
}

#[test]
fn snapshot_is_taken_from_leader_if_possible() {
    let taken = |settings, node: Option<&'static str>, leads: &'static str| {
        let world = World::new(move |seen| match seen.target.contains("leader") {
            true => leader(leads, seen.node == leads),
            false => raw(200, "application/gzip", SNAPSHOT.to_vec()),
        });
        let client = world.client(settings);
        let sys = node.map_or_else(|| client.sys(), |node| client.sys().at(node).unwrap());
        world.run(sys.raft().snapshot(Vec::new())).unwrap();
        world.seen().into_iter().filter(|seen| seen.target.contains("snapshot")).map(|seen| seen.node).next().unwrap()
    };
    for leads in ["http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:3"] {
        assert_eq!(taken(World::settings(3), None, leads), leads);
        assert_eq!(taken(World::settings(3), Some("http://127.0.0.1:2"), leads), "http://127.0.0.1:2", "pinned node");
    }
    // If no configured node is the leader (behind a load balancer, or during an election), any node is used.
    assert_eq!(taken(World::settings(1), None, "http://10.0.0.1:8200"), "http://127.0.0.1:1");
    assert!(taken(World::settings(2), None, "").starts_with("http://127.0.0.1:"));
}

/// How a node responds to `sys/leader`. The cluster knows the leader by a pod address.
#[derive(Clone, Copy)]
enum NodeState {
    Leader { index: u64 },
    Standby,
    Unreachable,
}

use NodeState::{Leader, Standby, Unreachable};

/// Restores a snapshot to nodes in `states`, and returns the nodes that it was sent to. With a single address, each new
/// connection reaches the next node, as behind a load balancer.
fn restored(nodes: usize, named: Option<&str>, states: &'static [NodeState]) -> Result<Vec<String>, Code> {
    let mut queries: usize = 0;
    let (world, client) = World::new(move |seen| {
        // The second query closes the first one's connection, and each later query closes its own.
        let connection = queries.saturating_sub(1);
        queries += 1;
        let state = states[if nodes == 1 { connection % states.len() } else { seen.node_index() - 1 }];
        match (seen.target.as_str(), state) {
            (_, Unreachable) => Reply::Fail(FailureKind::Connect),
            ("/v1/sys/leader", Leader { index }) => json(
                200,
                format!(
                    r#"{{"ha_enabled":true,"is_self":true,"leader_address":"http://10.0.0.7:8200","raft_committed_index":{index}}}"#
                ),
            ),
            ("/v1/sys/leader", Standby) => leader("http://10.0.0.7:8200", false),
            _ => raw(204, "application/json", Vec::new()),
        }
    }).and_client(nodes);
    let sys = named.map_or_else(|| client.sys(), |node| client.sys().at(node).unwrap());
    let result = world.run(sys.raft().restore(Cursor::new(b"bytes"))).map_err(|error| error.code());
    let sent: Vec<_> =
        world.seen().into_iter().filter(|seen| seen.target.contains("snapshot")).map(|seen| seen.node).collect();
    assert!(result.is_ok() || sent.is_empty(), "a standby would seal itself");
    result.map(|()| sent)
}

#[test]
fn restore_goes_to_node_that_reports_itself_as_leader() {
    let third = Ok(vec!["http://127.0.0.1:3".to_owned()]);
    assert_eq!(restored(3, None, &[Standby, Standby, Leader { index: 9 }]), third);
    assert_eq!(restored(3, None, &[Unreachable, Standby, Leader { index: 9 }]), third);
    assert_eq!(restored(3, None, &[Leader { index: 5 }, Standby, Leader { index: 9 }]), third, "the first was deposed");
    assert_eq!(restored(3, Some("http://127.0.0.1:3"), &[Standby, Standby, Leader { index: 9 }]), third);
    assert_eq!(restored(1, None, &[Leader { index: 9 }]), Ok(vec!["http://127.0.0.1:1".to_owned()]));
}

#[test]
fn restore_is_never_sent_to_standby() {
    let refused = Err(Code::InvalidNode);
    assert_eq!(restored(3, Some("http://127.0.0.1:1"), &[Standby, Standby, Leader { index: 9 }]), refused);
    assert_eq!(restored(2, None, &[Standby, Standby]), refused, "the leader is not a configured node");
    assert_eq!(restored(1, None, &[Standby]), refused);
    // A load balancer: each connection reaches a different node.
    assert_eq!(restored(1, None, &[Leader { index: 9 }, Standby]), refused);
    assert_eq!(restored(1, None, &[Leader { index: 9 }, Leader { index: 9 }, Leader { index: 9 }, Standby]), refused);
    assert_eq!(restored(2, None, &[Unreachable, Unreachable]), Err(Code::ServerUnreachable));
    let (world, client) = World::new(|_| leader("", false)).and_client(2);
    let error = world.run(client.sys().raft().restore(Cursor::new(b"bytes"))).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::NoLeader, 2));
}

#[test]
fn status_500_for_invalid_request_is_not_retried() {
    for text in [
        "failed to join raft cluster: failed to get raft challenge",
        "1 error occurred:\n\t* server is already a non-voter\n\n",
    ] {
        let (world, client) = World::new(move |_| errors(500, text)).and_client(1);
        let error = world.run(client.sys().raft().join(Join::to("https://127.0.0.1:1").retry())).unwrap_err();
        assert_eq!((error.code(), world.seen().len()), (Code::RequestRejected, 1), "{text}");
    }
}

#[test]
fn delete_versions_rejects_empty_list() {
    let (world, client) = World::new(|_| raw(204, "application/json", Vec::new())).and_client(1);
    let error = world.run(client.kv2_delete_versions("secret", "app", &[])).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::InvalidVersion, 0));
}
