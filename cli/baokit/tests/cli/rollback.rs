//! `rollback`, and the strong read that it shares with `edit`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Value, json};

use crate::cluster::raft_server;
use crate::support::{Fixture, LIVENESS, Launch, Real};

fn with_versions() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"password": "one", "none": null}));
    fixture.put("app", json!({"password": "two", "port": 5432}));
    fixture
}

#[test]
fn rollback_writes_the_old_version_as_a_new_one() {
    let fixture = with_versions();
    let outcome = fixture.run(&["rollback", "secret/app", "1"]);
    assert_eq!(outcome.warning("(added none; changed password; removed port)"), "Wrote version 3.\n");
    assert_eq!(fixture.get("app"), json!({"password": "one", "none": null}));
    assert_eq!(fixture.run(&["rollback", "secret/app", "1"]).quiet(), "Version 3 already has these values.\n");

    fixture.run(&["delete", "secret/app"]).success();
    let change = fixture.run(&["rollback", "secret/app?version=2", "--json"]).json();
    assert_eq!(change, json!({"old_version": 3, "new_version": 4}));
    assert_eq!(fixture.get("app"), json!({"password": "two", "port": 5432}));
}

#[test]
fn unusable_version_changes_nothing() {
    let fixture = with_versions();
    fixture.run(&["delete", "secret/app?version=1"]).success();
    fixture.run(&["rollback", "secret/app", "1"]).failure(3, "undelete");
    fixture.run(&["destroy", "secret/app", "1"]).success();
    for (arguments, code, message) in [
        ("secret/app 1", 3, "VERSION_DESTROYED"),
        ("secret/app 9", 3, "VERSION_NOT_FOUND"),
        ("secret/missing 1", 3, "NOT_FOUND"),
        ("secret/app", 2, "baokit versions"),
        ("secret/app?version=1 2", 2, "either"),
        ("secret/app 0", 2, "VERSION"),
        ("secret/app#password 1", 2, "all keys"),
    ] {
        fixture.command(&["rollback"]).args(arguments.split(' ')).finish().failure(code, message);
    }
    assert_eq!(fixture.run(&["read", "secret/app", "--json"]).json()["version"], 2);
}

#[test]
fn rollback_works_with_a_narrow_token_and_through_a_secrets_api() {
    let fixture = with_versions();
    let token = fixture.token(r#"path "secret/data/app" { capabilities = ["read", "update"] }"#);
    fixture.command(&["rollback", "secret/app", "1"]).env("BAO_TOKEN", token).finish().success();
    assert_eq!(fixture.get("app")["password"], "one");

    let url = crate::connection::secrets_api(&fixture);
    let mut command = fixture.command(&["rollback", "secret/app", "2", "--secrets-api", &url]);
    command.env("BAOKIT_ACCESS_TOKEN", "access").finish().success();
    assert_eq!(fixture.get("app")["password"], "two");
}

#[test]
fn rollback_past_a_keys_rotation_with_steps_is_refused_on_a_real_server() {
    let real = Real::new();
    let first = json!({"password": "canary", "token": "canary", "port": 1});
    real.write("secret/app", first.clone());
    real.run(&["rotate", "secret/app#password", "--apply", "true", "--test", "true"]).quiet();
    real.run(&["rotate", "secret/app#token", "--generate"]).quiet();
    real.command(&["patch", "secret/app"]).feed(r#"{"port": 2}"#).quiet();
    let refusal = real.run(&["rollback", "secret/app", "1"]).failure(2, "has changed password in another system");
    assert!(refusal.contains("`baokit patch`") && !refusal.contains("canary"), "{refusal}");

    let outcome = real.run(&["rollback", "secret/app", "2"]);
    assert_eq!(outcome.warning("(changed port, token); rotated since then: token\n"), "Wrote version 5.\n");

    real.run(&["delete", "secret/app"]).success();
    real.run(&["rollback", "secret/app", "1"]).failure(2, "has changed password in another system");
    let (from, to) = ("openbao+kv2://secret/app?version=1", "openbao+kv2://secret/app");
    assert!(refusal.replace('\'', "").contains(&format!("`baokit read {from} | baokit write {to}`")), "{refusal}");
    real.command(&["write", to]).feed(real.run(&["read", from]).success()).success();
    assert_eq!(real.run(&["read", to]).json(), first);
}

#[test]
fn rollback_past_a_rotation_that_crashed_after_its_write_is_refused() {
    let fixture = with_versions();
    fixture.run(&["rotate", "secret/app#password", "--apply", "true", "--test", "true"]).quiet();
    let metadata = fixture.api("GET", "secret/metadata/app", Value::Null);
    let record = metadata["data"]["custom_metadata"]["baokit_rotation"].as_str().unwrap().replace("finished", "begun");
    fixture.api("POST", "secret/metadata/app", json!({"custom_metadata": {"baokit_rotation": record}}));
    fixture.run(&["rollback", "secret/app", "2"]).failure(2, "has changed password in another system");
}

#[test]
fn rollback_past_a_whole_secrets_rotation_warns() {
    let fixture = with_versions();
    let issue = r#"echo '{"password": "three"}'"#;
    fixture.run(&["rotate", "secret/app", "--apply", "true", "--test", "true", "--issue", issue]).quiet();
    assert_eq!(fixture.get("app"), json!({"password": "three", "port": 5432}));
    let outcome = fixture.run(&["rollback", "secret/app", "2"]);
    assert!(outcome.stderr.contains("(changed password); rotated since then: the whole secret"), "{outcome:?}");
    outcome.warning("another system");
}

#[test]
fn rollback_through_a_secrets_api_only_names_the_keys() {
    let fixture = with_versions();
    fixture.run(&["rotate", "secret/app#password", "--apply", "true", "--test", "true"]).quiet();
    fixture.command(&["write", "secret/app#host"]).feed("db").quiet();
    let url = crate::connection::secrets_api(&fixture);
    let mut command = fixture.command(&["rollback", "secret/app", "2", "--secrets-api", &url]);
    command.env("BAOKIT_ACCESS_TOKEN", "access").finish().warning("(changed password; removed host)\n");
    assert_eq!(fixture.get("app"), json!({"password": "two", "port": 5432}));
}

/// Starts a proxy that logs each request, and removes the wrapping header if `blocks_wrapping`. Returns its URL and the log.
fn proxy(server: SocketAddr, blocks_wrapping: bool) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let log = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&log);
    thread::spawn(move || {
        for socket in listener.incoming().take(100).flatten() {
            let mut reader = BufReader::new(&socket);
            let mut head = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let Some(request) = head.next() else { continue };
            let mut headers: Vec<_> =
                head.filter_map(|line| line.split_once(": ").map(|(a, b)| (a.to_lowercase(), b.to_owned()))).collect();
            let header = |name: &str| headers.iter().find(|(it, _)| it == name).map(|(_, value)| value);
            let mut body = vec![0; header("content-length").map_or(0, |length| length.parse().unwrap())];
            reader.read_exact(&mut body).unwrap();
            headers
                .retain(|(name, _)| name.starts_with("x-vault-") && !(blocks_wrapping && name == "x-vault-wrap-ttl"));

            let words: Vec<_> = request.split(' ').collect();
            if words[1] != LIVENESS {
                shared.lock().unwrap().push(format!("{} {}", words[0], words[1]));
            }
            let reply = baokit_openbao::wire::exchange(server, words[0], words[1], &headers, &body).unwrap();
            let status = reply.status;
            let head =
                format!("HTTP/1.1 {status} Proxy\r\nConnection: close\r\nContent-Type: application/json\r\n\r\n");
            let _ = (&socket).write_all(&[head.as_bytes(), &reply.body].concat());
        }
    });
    (url, log)
}

/// It needs Raft, because a server that can't have standbys gets no strong reads.
#[test]
fn edit_and_rollback_confirm_their_data_just_before_the_write_unless_that_is_blocked() {
    let real = raft_server();
    real.write("secret/app", json!({"key": 1}));
    let editor = real.fixture.script("editor", r#"echo '{"key": 2}' >"$1""#);
    for (arguments, query) in [(&["edit", "secret/app"][..], ""), (&["rollback", "secret/app", "1"], "?version=1")] {
        let run = |url: &str| {
            real.write("secret/app", json!({"key": 3}));
            real.command(arguments).env("BAO_ADDR", url).env("EDITOR", &editor).finish()
        };
        let (url, log) = proxy(real.server.address(), false);
        run(&url).success();
        let log = log.lock().unwrap().join("\n");
        let last = format!("GET /v1/secret/data/app{query}\nPOST /v1/sys/wrapping/unwrap\nPOST /v1/secret/data/app");
        assert!(log.ends_with(&last) && log.matches("unwrap").count() == 2, "{log}");

        let (url, _) = proxy(real.server.address(), true);
        assert!(run(&url).warning("WRAPPING_UNAVAILABLE").starts_with("Wrote version"));
    }
}
