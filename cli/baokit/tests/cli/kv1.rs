//! KVv1, and the leases of engines other than the database's.

use std::process::Command;

use baokit_openbao::{Server, Version};
use serde_json::{Value, json};

use crate::support::{Fixture, Launch, api, mock};

const LISTED: &str = "secret,openbao+kv1:team/legacy,hashicorp+kv1:team/legacy";

/// A real server with KVv1 at `team/legacy/`.
struct Legacy {
    server: Server,
    fixture: Fixture,
}

impl Legacy {
    fn new() -> Self {
        let legacy = Self { server: Server::start(Version::V2_7_2).unwrap(), fixture: Fixture::new() };
        legacy.post("sys/mounts/team/legacy", json!({"type": "kv"}));
        legacy.post("team/legacy/app", json!({"key": "one"}));
        legacy.post("team/legacy/sub/a%20b", json!({"port": 5}));
        legacy.post("secret/data/new", json!({"data": {"key": "two"}}));
        legacy
    }

    fn post(&self, path: &str, body: Value) {
        api(self.server.address(), "POST", path, body);
    }

    fn command(&self, mounts: &str, arguments: &[&str]) -> Command {
        let mut command = self.fixture.command(arguments);
        command.env("BAO_ADDR", self.server.url()).env("TENANT_ALLOWED_MOUNTS", mounts);
        command
    }
}

#[test]
fn kv1_is_read_listed_exported_and_copied() {
    let legacy = Legacy::new();
    legacy.post("team/legacy/sub/db", json!({"user": "app"}));
    for mounts in ["", LISTED] {
        for scheme in ["", "openbao+kv1://", "hashicorp+kv1://"] {
            let run =
                |command, path| legacy.command(mounts, &[command, &format!("{scheme}team/legacy{path}")]).finish();
            assert_eq!(run("read", "/app#key").success(), "one");
            assert_eq!(run("list", "").success(), "app\nsub/\n");
            assert_eq!(run("export", "/app").json(), json!({"key": "one"}));
            let all = json!({"app": {"key": "one"}, "sub/a b": {"port": 5}, "sub/db": {"user": "app"}});
            assert_eq!(run("export", "/").json(), all);
            run("read", "/none").failure(3, "SECRET_NOT_FOUND");
            run("export", "/none/").failure(3, "has no secrets");
            run("export", "/app#key").failure(2, "is one key");
        }
        legacy
            .command(mounts, &["copy", "--overwrite", "team/legacy/app", "hashicorp+kv2://secret/b"])
            .finish()
            .success();
        for from in ["team/legacy/app", "openbao+kv1://team/legacy/app"] {
            legacy.command(mounts, &["copy", "--overwrite", from, "secret/copy"]).finish().success();
        }
    }
    assert_eq!(legacy.command("", &["read", "secret/copy?version=4"]).finish().json(), json!({"key": "one"}));
}

#[test]
fn run_and_inject_resolve_kv1_beside_kv2() {
    let legacy = Legacy::new();
    for mounts in ["", LISTED] {
        let from = ["--from=A_=team/legacy/app", "--from=B_=secret/new", "--from=optional:team/legacy/none/"];
        let mut run = legacy.command(mounts, &["run", "--render-all", "--file=F=team/legacy/app#key"]);
        run.args(from).args(["sh", "-c", r#"echo $A_KEY $B_KEY $C ${D-unset} $(cat "$F")"#]);
        run.env("C", "openbao+kv1://team/legacy/sub/a%20b#port")
            .env("D", "optional:openbao+kv1://team/legacy/none#key");
        assert_eq!(run.finish().success(), "one two 5 unset one\n");
        let inject = legacy.command(mounts, &["inject"]).feed("{{ hashicorp+kv1://team/legacy/app#key | json }}");
        assert_eq!(inject.success(), r#""one""#);
    }
    legacy.post("team/legacy/live/app", json!({"key": "first"}));
    let watch =
        ["run", "--watch", "--interval=1", "--from=team/legacy/live/", "sh", "-c", "echo $APP_KEY; exec sleep 60"];
    let mut process = legacy.command("", &watch).start();
    process.wait_for("first");
    legacy.post("team/legacy/live/app", json!({"key": "second"}));
    process.wait_for("second");
    process.signal(rustix::process::Signal::TERM);
    process.wait();
}

#[test]
fn wrong_scheme_and_changes_are_explained() {
    let legacy = Legacy::new();
    for mounts in ["", LISTED] {
        let named = "read it as openbao+kv1://team/legacy/app";
        legacy.command(mounts, &["read", "openbao+kv2://team/legacy/app"]).finish().failure(2, named);
        let mut optional = legacy.command(mounts, &["run", "--render=A", "--from=team/legacy/app", "true"]);
        optional.env("A", "optional:openbao+kv2://team/legacy/app#key").finish().failure(2, named);
        for uri in ["team/legacy/app", "openbao+kv1://team/legacy/app"] {
            for arguments in [
                &["write", uri][..],
                &["delete", uri],
                &["versions", uri],
                &["import", "--format=json", uri],
                &["move", uri, "secret/moved"],
                &["copy", "secret/new", uri],
            ] {
                legacy.command(mounts, arguments).feed(r#"{"key": "changed"}"#).failure(2, "need KVv2");
            }
        }
    }
    assert_eq!(legacy.command("", &["read", "team/legacy/app#key"]).finish().success(), "one");
    legacy.command("", &["read", "openbao+kv1://secret/data/new"]).finish().failure(2, "the mount is KVv2");
    legacy.command("secret", &["read", "openbao+kv1://team/legacy/app"]).finish().failure(4, "TENANT_MOUNT_MISMATCH");
}

/// The dev server's database engine stands in for any engine here. The suite `vault` leases LDAP users.
#[test]
fn other_leases_are_shared_revoked_and_never_read() {
    let fixture = Fixture::new();
    fixture.api("POST", "sys/mounts/queue", json!({"type": "database"}));
    fixture.api("POST", "queue/roles/app", json!({"default_ttl": "1h"}));
    let count = |path| fixture.server.requests().iter().filter(|request| request.target.starts_with(path)).count();
    let leases = || ["/v1/queue/creds/", "/v1/sys/leases/revoke"].map(count);
    let advice = "`baokit run --from DB_=openbao+lease://queue/app -- COMMAND`";
    fixture.run(&["read", "openbao+lease://queue/app#password"]).failure(2, advice);
    let mut listed = fixture.command(&["read", "queue/creds/app"]);
    listed.env("TENANT_ALLOWED_MOUNTS", "openbao+lease:queue").finish().failure(2, advice);
    fixture.run(&["read", "openbao+kv1://queue/creds/app"]).failure(2, "issues credentials");
    let rabbitmq = mock(|_| Some((200, json!({"data": {"secret": {"queue/": {"type": "rabbitmq"}}}}))));
    fixture.command(&["read", "queue/creds/app"]).env("BAO_ADDR", rabbitmq).finish().failure(2, advice);
    assert_eq!(leases(), [0, 0]);

    let mut run = fixture.command(&[
        "run",
        "--render=NAME",
        "--from=Q_=openbao+lease://queue/app",
        "printenv",
        "Q_USERNAME",
        "NAME",
    ]);
    let output = run.env("NAME", "openbao+lease://queue/app#username").finish().success();
    let [first, second] = output.lines().collect::<Vec<_>>()[..] else { panic!("{output}") };
    assert_eq!((first, leases()), (second, [1, 1]));
    let outcome = fixture.command(&["inject"]).feed("{{ openbao+lease://queue/app#username }}");
    assert!(outcome.stderr.contains("expires at") && !outcome.success().is_empty());
    assert_eq!(leases(), [2, 1]);
}

#[test]
fn kv1_is_compared_and_shown_as_a_tree_but_not_edited() {
    let legacy = Legacy::new();
    legacy.post("team/legacy/x", json!({"id": 9_007_199_254_740_992_u64}));
    legacy.post("team/legacy/y", json!({"id": 9_007_199_254_740_993_u64}));
    for mounts in ["", LISTED] {
        let run = |arguments: &[&str]| legacy.command(mounts, arguments).env("EDITOR", "false").finish();
        assert_eq!(run(&["diff", "team/legacy/app", "secret/new"]).success(), "~ key\n");
        assert_eq!(run(&["diff", "team/legacy/x", "team/legacy/y"]).success(), "~ id\n");
        assert_eq!(run(&["diff", "secret/", "team/legacy/sub/"]).success(), "+ a b#port\n- new#key\n");
        assert!(run(&["list", "--tree", "team/legacy"]).success().contains("├── sub/\n│   └── a b\n"));
        for arguments in
            [&["diff", "team/legacy/app"][..], &["edit", "team/legacy/app"], &["rollback", "team/legacy/app", "1"]]
        {
            run(arguments).failure(2, "KVv2");
        }
    }
}

#[test]
fn copy_rejects_an_integer_that_kv2_would_round() {
    let legacy = Legacy::new();
    legacy.post("team/legacy/app", json!({"id": 1_234_567_890_123_456_789_u64}));
    let error = legacy.command("", &["copy", "team/legacy/app", "secret/app"]).finish().failure(2, "'/id'");
    assert!(!error.contains("1234567"), "{error}");
    legacy.command("", &["read", "secret/app"]).finish().failure(3, "SECRET_NOT_FOUND");
}
