//! Tests the operator API against each real server version: unsealing, sealing, configuration, backup and restore.
//! Tests that need a full cluster are in cli/ha-cluster/tests.

use std::fs::File;
use std::io::{Cursor, Read, Seek};
use std::time::{Duration, Instant};

use baokit::sys::{Initialization, MountConfig, Role};
use baokit::{Client, Code, ReadOptions, SecretValue};
use baokit_openbao::{Server, Version};
use serde_json::json;

use crate::support::{code, on_each};

const MINUTE: Duration = Duration::from_secs(60);

fn without_token(server: &Server) -> Client {
    Client::builder().url(server.url()).without_credential().build().unwrap()
}

fn with_token(server: &Server, token: &SecretValue) -> Client {
    Client::builder().url(server.url()).token(token.expose_str().unwrap()).allowed_mounts(["secret"]).build().unwrap()
}

async fn until_active(client: &Client) {
    for _ in 0..500 {
        if client.sys().leader().await.is_ok_and(|leader| leader.is_self) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("the server did not become active");
}

/// Returns `share` with its first character changed.
fn wrong(share: &SecretValue) -> SecretValue {
    let text = share.expose_str().unwrap();
    let (first, rest) = text.split_at(1);
    SecretValue::from(format!("{}{rest}", if first == "A" { "B" } else { "A" }))
}

/// Starts and initialises a server with five shares and a threshold of three. Returns the sealed server, a client
/// without a token, and the shares and root token.
async fn initialised(version: Version) -> (Server, Client, Initialization) {
    let server = Server::start_uninitialized(version).unwrap();
    let client = without_token(&server);
    let sys = client.sys();
    let health = sys.health().await.unwrap();
    assert_eq!((health.initialized, health.sealed, health.version.as_str()), (false, true, version.as_str()));
    assert_eq!(code(sys.unseal("AAAA").await), Code::ServerNotInitialized, "there is nothing to unseal");
    for (shares, threshold) in [(2, 5), (0, 0), (5, 1)] {
        assert_eq!(code(sys.init(shares, threshold).await), Code::RequestRejected, "{shares}, {threshold}");
    }
    let init = sys.init(5, 3).await.unwrap();
    assert_eq!(init.shares.len(), 5);
    assert_eq!(code(sys.init(5, 3).await), Code::RequestRejected, "already initialised");
    (server, client, init)
}

async fn unsealed(version: Version) -> (Server, Client, Initialization) {
    let (server, client, init) = initialised(version).await;
    for share in &init.shares[..3] {
        client.sys().unseal(share.clone()).await.unwrap();
    }
    until_active(&client).await;
    let client = with_token(&server, &init.root_token);
    (server, client, init)
}

async fn shares(version: Version) {
    let (server, client, init) = initialised(version).await;
    let sys = client.sys();
    let status = sys.seal_status().await.unwrap();
    assert_eq!((status.sealed, status.threshold, status.shares, status.progress), (true, 3, 5, 0));
    assert_eq!((status.kind.as_str(), status.storage_type.as_str()), ("shamir", "raft"));

    for nonsense in ["", "not a share", "AAAA"] {
        assert_eq!(code(sys.unseal(nonsense).await), Code::RequestRejected, "{nonsense:?}");
    }
    // Too few shares, one of them submitted twice.
    assert_eq!(sys.unseal(init.shares[0].clone()).await.unwrap().progress, 1);
    assert_eq!(sys.unseal(init.shares[0].clone()).await.unwrap().progress, 1, "a duplicate share is ignored");
    assert_eq!(sys.unseal(init.shares[1].clone()).await.unwrap().progress, 2);
    assert!(sys.seal_status().await.unwrap().sealed);
    assert_eq!(code(with_short_deadline(&server, &init).sys().mounts().await), Code::ServerSealed);
    // A corrupted share is only detected once the threshold is reached.
    let error = sys.unseal(wrong(&init.shares[2])).await.unwrap_err();
    assert_eq!(error.code(), Code::RequestRejected);
    assert!(error.to_string().contains("failed to decrypt keys"), "{error}");
    assert_eq!(sys.seal_status().await.unwrap().progress, 0, "a wrong share resets progress");
    // An explicit reset discards progress.
    assert_eq!(sys.unseal(init.shares[4].clone()).await.unwrap().progress, 1);
    assert_eq!(sys.reset_unseal().await.unwrap().progress, 0);
    // Any three shares work, in any order.
    for share in [4, 0] {
        assert!(sys.unseal(init.shares[share].clone()).await.unwrap().sealed);
    }
    let status = sys.unseal(init.shares[2].clone()).await.unwrap();
    assert!(!status.sealed && status.cluster_id.is_some());
    assert!(!sys.unseal(init.shares[2].clone()).await.unwrap().sealed, "unsealing is idempotent");

    until_active(&client).await;
    let root = with_token(&server, &init.root_token);
    assert_eq!(code(sys.seal().await), Code::AuthenticationFailed, "sealing requires a token");
    root.sys().seal().await.unwrap();
    assert!(root.sys().health().await.unwrap().sealed);
    for share in &init.shares[..3] {
        root.sys().unseal(share.clone()).await.unwrap();
    }
    until_active(&client).await;
    for secret in init.shares.iter().chain([&init.root_token]) {
        assert!(!server.log().contains(secret.expose_str().unwrap()), "the server's log contains a key");
    }
}

fn with_short_deadline(server: &Server, init: &Initialization) -> Client {
    let token = init.root_token.expose_str().unwrap();
    Client::builder().url(server.url()).token(token).timeout(Duration::from_secs(1)).build().unwrap()
}

/// Rotates the encryption key, rekeys, and unseals the node with the new shares.
async fn rotate_keys(client: &Client, init: &Initialization) {
    let sys = client.sys();
    let before = sys.encryption_key().await.unwrap();
    sys.rotate_encryption_key().await.unwrap();
    assert_eq!(sys.encryption_key().await.unwrap().term, before.term + 1);

    assert!(!sys.rekey_status().await.unwrap().started);
    assert_eq!(code(sys.rekey(init.shares[0].clone(), "").await), Code::RequestRejected, "no rekey is in progress");
    assert_eq!(code(sys.start_rekey(2, 5).await), Code::RequestRejected);
    let mut state = sys.start_rekey(4, 2).await.unwrap();
    assert_eq!((state.started, state.shares, state.threshold, state.progress, state.required), (true, 4, 2, 0, 3));
    assert_eq!(code(sys.start_rekey(4, 2).await), Code::RequestRejected, "a rekey is already in progress");
    assert_eq!(code(sys.rekey(init.shares[0].clone(), "another").await), Code::RequestRejected);
    sys.cancel_rekey().await.unwrap();
    assert!(!sys.rekey_status().await.unwrap().started);

    state = sys.start_rekey(4, 2).await.unwrap();
    for (given, share) in init.shares[2..].iter().enumerate() {
        assert_eq!((state.progress as usize, state.new_shares.len()), (given, 0));
        state = sys.rekey(share.clone(), &state.nonce).await.unwrap();
    }
    let new = state.new_shares.clone();
    assert_eq!((new.len(), state.started, state.shares, state.required), (4, true, 4, 2));
    let status = sys.rekey_status().await.unwrap();
    assert_eq!((status.nonce.as_str(), status.progress, status.required), (state.nonce.as_str(), 0, 2));
    for share in &new[..2] {
        state = sys.rekey(share.clone(), &state.nonce).await.unwrap();
    }
    assert!(!state.started && state.progress == 2, "{state:?}");

    sys.seal().await.unwrap();
    for share in &new[2..] {
        sys.unseal(share.clone()).await.unwrap();
    }
    assert!(!sys.seal_status().await.unwrap().sealed);
    until_active(client).await;
}

/// Runs 400 tasks against one secret. Without the client's concurrency limits, Raft storage deadlocks within a second.
async fn hundreds_read_and_write_one_secret(server: &Server, init: &Initialization) {
    let token = init.root_token.expose_str().unwrap();
    let client = Client::builder().url(server.url()).token(token).allowed_mounts(["secret"]).max_concurrent(400);
    let client = client.build().unwrap();
    client.sys().enable_mount("secret", &MountConfig::kv2()).await.unwrap();
    let uri = "openbao+kv2://secret/app/api";
    client.write(uri, json!({"v": 0})).await.unwrap();
    let end = Instant::now() + Duration::from_secs(2);
    let tasks: Vec<_> = (0..400)
        .map(|i| {
            let client = client.clone();
            tokio::spawn(async move {
                while Instant::now() < end {
                    if i % 8 == 0 {
                        client.kv2("secret").write("app/api", json!({"v": i})).await.unwrap();
                    } else {
                        client.read(uri).await.unwrap();
                    }
                }
            })
        })
        .collect();
    for task in tasks {
        task.await.unwrap();
    }
    client.write("openbao+kv2://secret/other", json!({"v": 0})).await.unwrap();
}

async fn cluster_of_one(version: Version) {
    let (server, client, init) = unsealed(version).await;
    rotate_keys(&client, &init).await;
    hundreds_read_and_write_one_secret(&server, &init).await;
    assert!(client.sys().audit_devices().await.unwrap().is_empty());
    let accessors = client.sys().token_accessors().await.unwrap();
    let token = client.sys().token(&accessors[0]).await.unwrap();
    assert_eq!((token.display_name.as_str(), token.ttl, token.expire_time), ("root", 0, None));
    assert_eq!(code(client.sys().token("none").await), Code::RequestRejected);
    let sys = client.sys();
    let leader = sys.leader().await.unwrap();
    assert!(leader.is_self && leader.ha_enabled && leader.active_time.is_some());
    assert_eq!(leader.leader_address, server.url());
    let health = sys.health().await.unwrap();
    assert!(health.initialized && !health.sealed && !health.standby && health.cluster_id.is_some());
    let nodes = sys.ha_status().await.unwrap();
    assert_eq!((nodes.len(), nodes[0].active_node, nodes[0].api_address.as_str()), (1, true, server.url()));
    let history = sys.version_history().await.unwrap();
    assert_eq!((history.len(), history[0].version.as_str(), &history[0].previous), (1, version.as_str(), &None));

    let raft = sys.raft();
    let members = raft.configuration().await.unwrap().servers;
    assert_eq!((members.len(), members[0].node_id.as_str()), (1, "one"));
    assert!(members[0].leader && members[0].voter);
    let state = raft.autopilot_state().await.unwrap();
    assert_eq!((state.leader.as_str(), state.failure_tolerance), ("one", 0));
    assert_eq!(state.servers["one"].status, "leader");
    let mut autopilot = raft.autopilot_configuration().await.unwrap();
    assert_eq!(autopilot.server_stabilization_time, "10s");
    autopilot.server_stabilization_time = "5s".to_owned();
    raft.set_autopilot_configuration(&autopilot).await.unwrap();
    assert_eq!(raft.autopilot_configuration().await.unwrap(), autopilot);
    autopilot.server_stabilization_time = "soon".to_owned();
    assert_eq!(code(raft.set_autopilot_configuration(&autopilot).await), Code::RequestRejected);
    assert_eq!(code(raft.promote("one").await), Code::RequestRejected, "already a voter");
    assert_eq!(code(raft.promote("none").await), Code::RequestRejected);
    raft.remove_peer("none").await.unwrap();
}

async fn mounts_and_auth_methods(version: Version) {
    let (_server, client, _init) = unsealed(version).await;
    let sys = client.sys();
    sys.enable_mount("team/kv", &MountConfig::kv2().description("of the team")).await.unwrap();
    let mounts = sys.mounts().await.unwrap();
    let mount = &mounts["team/kv/"];
    assert!(mount.is_kv2() && !mounts["sys/"].is_kv2());
    assert_eq!((mount.kind.as_str(), mount.description.as_str()), ("kv", "of the team"));
    let error = sys.enable_mount("team/kv", &MountConfig::kv2()).await.unwrap_err();
    assert!(error.code() == Code::RequestRejected && error.to_string().contains("already in use"), "{error}");
    assert_eq!(code(sys.enable_mount("x", &MountConfig::new("nonsense")).await), Code::RequestRejected);
    for illegal in ["", "../sys", "a//b", "a/"] {
        assert!(sys.enable_mount(illegal, &MountConfig::kv2()).await.is_err(), "{illegal}");
    }
    sys.disable_mount("team/kv").await.unwrap();
    sys.disable_mount("team/kv").await.unwrap();
    assert!(!sys.mounts().await.unwrap().contains_key("team/kv/"));

    sys.enable_auth("people", &MountConfig::new("userpass")).await.unwrap();
    assert_eq!(sys.auths().await.unwrap()["people/"].kind, "userpass");
    assert_eq!(code(sys.enable_auth("people", &MountConfig::new("userpass")).await), Code::RequestRejected);
    sys.disable_auth("people").await.unwrap();
    assert!(!sys.auths().await.unwrap().contains_key("people/"));
}

async fn access_control(version: Version) {
    let (server, client, _init) = unsealed(version).await;
    let sys = client.sys();
    let text = r#"path "secret/data/app/*" { capabilities = ["create", "update", "read"] }"#;
    sys.put_policy("app", text).await.unwrap();
    assert_eq!(sys.policy("app").await.unwrap(), text);
    assert!(sys.policies().await.unwrap().contains(&"app".to_owned()));
    assert_eq!(code(sys.policy("none").await), Code::NotFound);
    assert_eq!(code(sys.put_policy("bad", r#"path "a" { capabilities = ["fly"] }"#).await), Code::RequestRejected);
    assert_eq!(code(sys.put_policy("root", text).await), Code::RequestRejected);
    sys.delete_policy("none").await.unwrap();

    sys.enable_mount("secret", &MountConfig::kv2()).await.unwrap();
    sys.enable_auth("approle", &MountConfig::new("approle")).await.unwrap();
    let app_role = sys.app_role("approle").unwrap();
    assert_eq!(app_role.roles().await.unwrap(), Vec::<String>::new());
    let role = Role::new(["app"]).token_ttl(20 * MINUTE).token_max_ttl(60 * MINUTE).secret_id_num_uses(7);
    app_role.put_role("app", &role).await.unwrap();
    assert_eq!(app_role.role("app").await.unwrap(), role);
    assert_eq!(app_role.roles().await.unwrap(), ["app"]);
    assert_eq!(code(app_role.role("none").await), Code::NotFound);
    assert_eq!(code(app_role.role_id("none").await), Code::NotFound);
    assert_eq!(code(app_role.secret_id("none").await), Code::NotFound);
    assert!(sys.app_role("nowhere").unwrap().roles().await.is_err());

    let role_id = app_role.role_id("app").await.unwrap();
    let secret_id = app_role.secret_id("app").await.unwrap();
    assert_eq!((secret_id.num_uses, secret_id.ttl), (7, 0));
    assert_eq!(app_role.secret_id_accessors("app").await.unwrap(), [secret_id.accessor.as_str()]);
    let info = app_role.secret_id_info("app", &secret_id.accessor).await.unwrap();
    assert_eq!((info.num_uses, info.ttl, info.expiration_time), (7, 0, None));
    assert_eq!(code(app_role.secret_id_info("app", "none").await), Code::NotFound);
    let log_in = |secret_id: &SecretValue| {
        let (role_id, secret_id) = (role_id.expose_str().unwrap(), secret_id.expose_str().unwrap());
        let client = Client::builder().url(server.url()).app_role(role_id, secret_id).allowed_mounts(["secret"]);
        client.build().unwrap()
    };
    let app = log_in(&secret_id.secret_id);
    app.write("openbao+kv2://secret/app/api", json!({"token": "t"})).await.unwrap();
    assert_eq!(code(app.read("openbao+kv2://secret/other").await), Code::PermissionDenied);
    assert_eq!(code(app.sys().mounts().await), Code::PermissionDenied);
    assert_eq!(code(app.sys().seal().await), Code::PermissionDenied);

    // Deliver a secret ID through an intermediary that must not see it.
    let wrapped = app_role.wrapped_secret_id("app", MINUTE).await.unwrap();
    assert_eq!((wrapped.ttl, wrapped.creation_path.as_str()), (60, "auth/approle/role/app/secret-id"));
    let anonymous = without_token(&server);
    let info = anonymous.sys().wrapping_lookup(wrapped.token.clone()).await.unwrap();
    assert_eq!((info.creation_path.as_str(), info.creation_ttl), ("auth/approle/role/app/secret-id", 60));
    let response = anonymous.sys().unwrap(wrapped.token.clone()).await.unwrap();
    let unwrapped = SecretValue::from(&response.expose()["data"]["secret_id"]);
    log_in(&unwrapped).read("openbao+kv2://secret/app/api").await.unwrap();
    assert_eq!(
        code(anonymous.sys().unwrap(wrapped.token.clone()).await),
        Code::WrappingTokenSpent,
        "a wrapping token is single-use"
    );
    assert_eq!(code(anonymous.sys().wrapping_lookup(wrapped.token.clone()).await), Code::WrappingTokenSpent);

    app_role.destroy_secret_id("app", &secret_id.accessor).await.unwrap();
    assert_eq!(code(log_in(&secret_id.secret_id).lookup_self().await), Code::AuthenticationFailed);
    app_role.delete_role("app").await.unwrap();
    app_role.delete_role("app").await.unwrap();
    assert_eq!(app_role.roles().await.unwrap(), Vec::<String>::new());

    let first = sys.wrap(json!({"a": [1, null]}), MINUTE).await.unwrap();
    let second = sys.rewrap(first.token.clone()).await.unwrap();
    assert_eq!(code(sys.unwrap(first.token).await), Code::WrappingTokenSpent, "rewrapping spends the old token");
    assert_eq!(sys.unwrap(second.token).await.unwrap().expose()["data"], json!({"a": [1, null]}));
}

async fn snapshot_and_restore(version: Version) {
    let (_server, client, _init) = unsealed(version).await;
    client.sys().enable_mount("secret", &MountConfig::kv2()).await.unwrap();
    let uri = "openbao+kv2://secret/app/api";
    client.write(uri, json!({"v": 1})).await.unwrap();
    let mut file: File = client.sys().raft().snapshot(tempfile()).await.unwrap();
    let size = file.stream_position().unwrap();
    file.rewind().unwrap();
    let mut head = [0; 2];
    file.read_exact(&mut head).unwrap();
    assert_eq!((head, size > 1024), ([0x1f, 0x8b], true), "a gzip file, {size} bytes");

    client.write(uri, json!({"v": 2})).await.unwrap();
    client.sys().raft().restore(file).await.unwrap();
    until_active(&client).await;
    let secret = client.read(uri).await.unwrap();
    assert_eq!((secret.version(), secret.expose()), (1, &json!({"v": 1})));

    for broken in [b"".as_slice(), b"no snapshot"] {
        assert_eq!(code(client.sys().raft().restore(Cursor::new(broken)).await), Code::RequestRejected);
    }
    assert_eq!(client.read(uri).await.unwrap().version(), 1, "the data is unchanged");

    // Another cluster's snapshot is rejected unless forced. A forced restore switches to that cluster's unseal keys.
    let (_other_server, other, other_init) = unsealed(version).await;
    let foreign = other.sys().raft().snapshot(Vec::new()).await.unwrap();
    let error = client.sys().raft().restore(Cursor::new(foreign.clone())).await.unwrap_err();
    assert!(!error.is_retryable() || error.code() == Code::ServerError, "{error}");
    client.sys().raft().restore_force(Cursor::new(foreign)).await.unwrap();
    let sys = client.sys();
    for _ in 0..200 {
        if sys.health().await.is_ok_and(|health| health.sealed) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for share in &other_init.shares[2..] {
        sys.unseal(share.clone()).await.unwrap();
    }
    assert!(!sys.seal_status().await.unwrap().sealed);
}

async fn auto_unseal(version: Version) {
    let key = "00112233445566778899aabbccddeeff".repeat(2);
    let seal = json!({"seal": {"static": {"current_key_id": "test", "current_key": key}}});
    let server = Server::start_uninitialized_with(version, seal.as_object().unwrap()).unwrap();
    let sys_client = without_token(&server);
    let sys = sys_client.sys();
    let status = sys.seal_status().await.unwrap();
    assert_eq!((status.recovery_seal, status.kind.as_str()), (true, "static"));
    assert_eq!(code(sys.init(2, 5).await), Code::RequestRejected);
    let init = sys.init(5, 3).await.unwrap();
    assert_eq!((init.shares.len(), init.recovery_shares.len()), (0, 5));
    until_active(&sys_client).await;
    let status = sys.seal_status().await.unwrap();
    assert_eq!((status.sealed, status.threshold, status.shares), (false, 3, 5));
    assert_eq!((status.recovery_seal_type.as_deref(), status.migration), (Some("shamir"), false));

    let client = with_token(&server, &init.root_token);
    let sys = client.sys();
    let mut state = sys.start_rekey(2, 2).await.unwrap();
    for share in &init.recovery_shares[..3] {
        state = sys.rekey(share.clone(), &state.nonce).await.unwrap();
    }
    for share in state.new_shares.clone() {
        state = sys.rekey(share, &state.nonce).await.unwrap();
    }
    assert!(!state.started, "{state:?}");
    assert_eq!(sys.seal_status().await.unwrap().shares, 2, "the recovery key has two shares");
}

/// Restores a snapshot in a cluster whose nodes advertise an address that the client can't reach, as pods often do.
async fn restored_in_pods(version: Version) {
    let folder = std::env::temp_dir().join(format!("baokit-pods-{}-{version}", std::process::id()));
    let start = |node: &str| {
        let path = folder.join(node);
        std::fs::create_dir_all(&path).unwrap();
        let settings = json!({"api_addr": "http://127.0.0.1:1", "storage": {"raft": {"path": path, "node_id": node}}});
        Server::start_uninitialized_with(version, settings.as_object().unwrap()).unwrap()
    };
    let (leader, standby) = (start("one"), start("two"));
    let unsealing = leader.initialize().unwrap();
    leader.unseal(&unsealing).unwrap();
    let joining = without_token(&standby);
    joining.sys().raft().join(leader.url()).await.unwrap();
    joining.sys().unseal(unsealing.key.as_str()).await.unwrap();
    for _ in 0..500 {
        if joining.sys().leader().await.is_ok_and(|leader| !leader.leader_address.is_empty()) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    let urls = [standby.url(), leader.url()];
    let client = Client::builder().urls(urls).token(&unsealing.root_token).allowed_mounts(["secret"]).build().unwrap();
    client.sys().enable_mount("secret", &MountConfig::kv2()).await.unwrap();
    // Wait for the new mount to reach the standby, which takes about a second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let uri = "openbao+kv2://secret/app/api";
    client.write(uri, json!({"v": 1})).await.unwrap();
    let snapshot = client.sys().raft().snapshot(Vec::new()).await.unwrap();
    client.write(uri, json!({"v": 2})).await.unwrap();
    let raft = client.sys().at(standby.url()).unwrap().raft();
    assert_eq!(code(raft.restore(Cursor::new(snapshot.clone())).await), Code::InvalidNode);
    client.sys().raft().restore(Cursor::new(snapshot)).await.unwrap();
    until_active(&without_token(&leader)).await;
    let secret = client.read_with(uri, ReadOptions::new().strong()).await.unwrap();
    assert_eq!((secret.version(), secret.expose()), (1, &json!({"v": 1})));
    assert!(!joining.sys().health().await.unwrap().sealed, "a standby that is sent a snapshot seals itself");
    std::fs::remove_dir_all(folder).unwrap();
}

fn tempfile() -> File {
    let name = format!("baokit-snapshot-{}-{:?}", std::process::id(), std::thread::current().id());
    let path = std::env::temp_dir().join(name);
    let file = File::options().read(true).write(true).create(true).truncate(true).open(&path).unwrap();
    std::fs::remove_file(path).unwrap();
    file
}

on_each! { Version::ALL =>
    shares: unseal_requires_three_distinct_valid_shares
    cluster_of_one: single_node_cluster_rekeys_and_reports_status
    mounts_and_auth_methods: secrets_engines_and_auth_methods_can_be_enabled_and_disabled
    access_control: provisioned_app_role_grants_only_its_policy
    snapshot_and_restore: snapshot_is_saved_and_restored
    auto_unseal: auto_unseal_init_returns_recovery_shares
    restored_in_pods: restore_finds_leader_with_unreachable_api_addr
}
