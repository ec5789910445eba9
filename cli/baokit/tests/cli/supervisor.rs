//! `baokit run` as a supervisor: signals, terminals, descendants, files, `--watch` and leases.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use baokit_devserver::model::Model;
use baokit_openbao::{Server, Version};
use rustix::process::{Pid, Signal, test_kill_process};
use serde_json::{Value, json};

use crate::support::{BINARY, Fixture, Launch, api, wait_until};

const KEY: &str = "openbao+kv2://secret/app#key";
const FILE: &str = "--file=KEY_FILE=openbao+kv2://secret/app#key";
const WATCH: [&str; 2] = ["--watch", "--interval=1s"];
/// Keeps a shell running, and responsive to its traps, for at most two minutes. The shell does the counting,
/// because Ctrl-C could kill `seq` and so end the loop.
const IDLE: &str = "tick=0; while [ $((tick += 1)) -le 1200 ]; do sleep 0.1; done";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture
}

fn supervise(fixture: &Fixture, options: &[&str], script: &str) -> Command {
    let mut command = fixture.command(&["run", "--render-all"]);
    command.args(options).args(["--", "sh", "-c", script]).env("TMPDIR", fixture.home());
    command
}

/// Adds a database role, and returns a command that prints its user and password.
fn with_lease(fixture: &Fixture, ttl: &str, script: &str) -> Command {
    fixture.add_database(ttl);
    let mut command = supervise(fixture, &[], &format!("echo login $NAME $PASSWORD; {script}"));
    command.env("NAME", "openbao+database://database/app#username");
    command.env("PASSWORD", "openbao+database://database/app#password");
    command
}

fn is_running(id: &str) -> bool {
    test_kill_process(Pid::from_raw(id.trim().parse().unwrap()).unwrap()).is_ok()
}

#[test]
fn exit_status_is_the_commands() {
    let fixture = fixture();
    assert_eq!(supervise(&fixture, &WATCH, "exit 42").finish().status.code(), Some(42));
    assert_eq!(supervise(&fixture, &WATCH, "kill -KILL $$").finish().status.code(), Some(137));
    assert_eq!(supervise(&fixture, &WATCH, "cat").feed("input").success(), "input");
}

#[test]
fn signals_are_forwarded() {
    let traps = r#"for s in HUP INT QUIT USR1 USR2 WINCH; do trap "echo got $s" $s; done; trap 'exit 7' TERM"#;
    let fixture = fixture();
    let mut command = fixture.program("env");
    // The test may have inherited ignored signals.
    command.args(["--default-signal", BINARY, "run", "--watch", "sh", "-c", &format!("{traps}; echo ready; {IDLE}")]);
    let mut process = command.start();
    process.wait_for("ready");
    let signals = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::USR1, Signal::USR2, Signal::WINCH];
    for (signal, name) in signals.into_iter().zip(["HUP", "INT", "QUIT", "USR1", "USR2", "WINCH"]) {
        process.signal(signal);
        process.wait_for(&format!("got {name}"));
    }
    process.signal(Signal::TERM);
    assert_eq!(process.wait().status.code(), Some(7));
}

#[test]
fn nohup_applies_to_the_command() {
    let arguments = [BINARY, "run", "--watch", "sh", "-c", "kill -HUP $$ $PPID; echo alive"];
    assert_eq!(fixture().program("nohup").args(arguments).finish().success(), "alive\n");
}

#[test]
fn ctrl_c_arrives_once() {
    let fixture = fixture();
    let script = format!("trap 'echo interrupted' INT; trap 'echo flushed' WINCH; echo ready; {IDLE}");
    let arguments = ["--default-signal", BINARY, "run", "--watch", "sh", "-c", &script];
    let mut process = fixture.program("env").args(arguments).on_terminal();
    process.wait_for("ready");
    // Pause baokit, so that a second signal couldn't merge with the first.
    process.signal(Signal::STOP);
    process.type_keys("\x03");
    process.wait_for("interrupted");
    process.signal(Signal::CONT);
    process.signal(Signal::WINCH);
    process.wait_for("flushed");
    assert_eq!(process.output().matches("interrupted").count(), 1);

    process.signal(Signal::INT);
    wait_until("a signal for baokit alone is forwarded", || process.output().matches("interrupted").count() == 2);
    process.signal(Signal::TERM);
    assert_eq!(process.wait().status.code(), Some(143));
}

#[test]
fn job_control_works_in_a_shell() {
    let fixture = fixture();
    let on_continue = r#"trap 'read line; echo "read $line"; exec sleep 120' CONT"#;
    fixture.script("app", &format!("{on_continue}; test -t 0 && test -t 1 && echo ready; {IDLE}"));
    let mut command = fixture.program("env");
    command.args(["--default-signal", "bash", "--norc", "--noediting", "-i"]).env("BAOKIT", BINARY).env("PS1", "[$?]");
    let mut shell = command.on_terminal();
    shell.type_keys(&format!("\"$BAOKIT\" run {FILE} ./app\n"));
    shell.wait_for("ready");
    shell.type_keys("\x1a");
    shell.wait_for("[148]");
    shell.type_keys("fg\nhello\n");
    shell.wait_for("read hello");
    shell.type_keys("\x03");
    shell.wait_for("[130]");
    shell.type_keys("exit 0\n");
    shell.wait().success();
}

#[test]
fn no_descendant_survives() {
    let script = "sleep 120 & echo $!; setsid sleep 120 & echo $!; trap '' TERM; (sleep 120 & echo $!); exit 9";
    let outcome = supervise(&fixture(), &["--stop-timeout=1s"], script).finish();
    assert_eq!((outcome.status.code(), outcome.stdout.lines().count()), (Some(9), 3));
    assert!(!outcome.stdout.lines().any(is_running));
}

#[test]
fn processes_from_before_the_start_are_left_alone() {
    let script = r#"sleep 120 >/dev/null 2>&1 & echo $!; exec "$0" run --watch true"#;
    let id = fixture().program("sh").args(["-c", script, BINARY]).finish().success();
    assert!(is_running(&id));
    rustix::process::kill_process(Pid::from_raw(id.trim().parse().unwrap()).unwrap(), Signal::KILL).unwrap();
}

#[test]
fn command_that_ignores_sigterm_is_killed() {
    let fixture = fixture();
    let mut process = supervise(&fixture, &["--stop-timeout=1s"], "trap '' TERM; echo ready; sleep 120").start();
    process.wait_for("ready");
    process.signal(Signal::TERM);
    process.wait().failure(137, "didn't stop within 1s");
}

#[test]
fn orphans_are_reaped_as_pid_1() {
    let fixture = fixture();
    let unshare = || {
        let mut command = fixture.program("unshare");
        command.args(["--map-root-user", "--pid", "--kill-child", "--mount-proc"]);
        command
    };
    if !unshare().arg("true").finish().status.success() {
        return eprintln!("skipped: this system doesn't allow PID namespaces");
    }
    // A zombie keeps its folder in /proc.
    let script = "orphan=$(sleep 0.1 >/dev/null & echo $!)
        for _ in $(seq 500); do test -e /proc/$orphan || break; sleep 0.1; done
        test -e /proc/$orphan || echo reaped by $PPID
        kill -TERM 1; sleep 120";
    let outcome = unshare().args([BINARY, "run", "--watch", "sh", "-c", script]).finish();
    assert_eq!((outcome.status.code(), outcome.stdout.as_str()), (Some(143), "reaped by 1\n"));
}

#[test]
fn files_are_private_and_removed() {
    let fixture = fixture();
    let script = r#"echo "$KEY_FILE"; cat "$KEY_FILE" key.pem; echo; echo ready; sleep 120"#;
    let mut process = supervise(&fixture, &[FILE, &format!("--file=./key.pem={KEY}")], script).start();
    process.wait_for("\noneone\nready");
    let output = process.output();
    let temporary = Path::new(output.lines().next().unwrap());
    let paths = [temporary, temporary.parent().unwrap(), &fixture.home().join("key.pem")];
    assert_eq!(paths.map(|path| path.metadata().unwrap().permissions().mode() & 0o777), [0o600, 0o700, 0o600]);
    process.signal(Signal::TERM);
    process.wait();
    assert_eq!(fs::read_dir(fixture.home()).unwrap().count(), 0);
}

#[test]
fn existing_file_is_not_replaced() {
    let fixture = fixture();
    let path = fixture.file("key.pem", "mine");
    supervise(&fixture, &[FILE, &format!("--file=./key.pem={KEY}")], "true").finish().failure(2, "the file exists");
    assert_eq!(fs::read_to_string(path).unwrap(), "mine");
    assert_eq!(fs::read_dir(fixture.home()).unwrap().count(), 1);
}

#[test]
fn file_of_a_killed_supervisor_is_replaced_unless_it_was_edited() {
    let (fixture, file) = (fixture(), format!("--file=./key.pem={KEY}"));
    let start_again = || supervise(&fixture, &[&file], "cat key.pem").finish();
    let crash = || {
        let mut process = supervise(&fixture, &[&file], "echo ready; while kill -0 $PPID; do sleep 0.1; done").start();
        process.wait_for("ready");
        start_again().failure(2, "a running baokit uses the file");
        process.signal(Signal::KILL);
        process.wait();
        assert!(fixture.home().join("key.pem").exists());
    };
    crash();
    assert_eq!(start_again().success(), "one");
    assert_eq!(fs::read_dir(fixture.home()).unwrap().count(), 0);

    crash();
    let path = fixture.file("key.pem", "mine");
    start_again().failure(2, "the file exists");
    assert_eq!(fs::read_to_string(path).unwrap(), "mine");
}

#[test]
fn sighup_does_not_cancel_a_restart() {
    let fixture = fixture();
    let script = format!("trap 'exit 0' HUP; trap 'kill -HUP $PPID' TERM; echo $KEY; {IDLE}");
    let mut command = fixture.program("env");
    command.args(["--default-signal", BINARY, "run", "--render=KEY"]).args(WATCH).args(["sh", "-c", &script]);
    let mut process = command.env("KEY", KEY).start();
    process.wait_for("one");
    fixture.put("app", json!({"key": "two"}));
    process.wait_for("two");
    process.signal(Signal::TERM);
    process.wait().success();
}

#[test]
fn dev_server_stops_its_command_and_reports_the_signal() {
    let fixture = fixture();
    let mut process = fixture.command(&["dev-server", "sh", "-c", "echo $$; exec sleep 120"]).start();
    process.wait_for("\n");
    process.signal(Signal::TERM);
    let outcome = process.wait();
    assert_eq!(outcome.status.code(), Some(143));
    assert!(!is_running(&outcome.stdout));
    assert_eq!(fixture.run(&["dev-server", "sh", "-c", "kill -KILL $$"]).status.code(), Some(137));
}

#[test]
fn changed_variable_restarts_the_command() {
    let fixture = fixture();
    let mut process = supervise(&fixture, &WATCH, "sleep 120 & echo $! $KEY; wait").env("KEY", KEY).start();
    process.wait_for("one");
    fixture.put("app", json!({"key": "one", "unrelated": "key"}));
    fixture.server.clear_requests();
    wait_until("the secret is read twice", || fixture.server.requests().len() >= 2);
    fixture.put("app", json!({"key": "two"}));
    process.wait_for("two");
    assert!(!is_running(process.output().split(' ').next().unwrap()));
    process.signal(Signal::TERM);
    let outcome = process.wait();
    assert_eq!(outcome.stdout.lines().count(), 2);
    assert_eq!(outcome.stderr, "baokit: warning: a secret changed: restarting sh\n");
}

#[test]
fn termination_cancels_a_restart() {
    let fixture = fixture();
    let script = format!("trap 'kill -TERM $PPID; sleep 1; exit 5' TERM; echo $KEY; {IDLE}");
    let mut process = supervise(&fixture, &WATCH, &script).env("KEY", KEY).start();
    process.wait_for("one");
    fixture.put("app", json!({"key": "two"}));
    let outcome = process.wait();
    assert_eq!((outcome.status.code(), outcome.stdout.as_str()), (Some(5), "one\n"));
}

#[test]
fn changed_file_signals_the_command() {
    let fixture = fixture();
    let script = format!(r#"exec 3<"$KEY_FILE"; trap 'cat - "$KEY_FILE" <&3; exit 0' USR1; echo ready; {IDLE}"#);
    let mut process = supervise(&fixture, &[&WATCH[..], &[FILE, "--signal=usr1"]].concat(), &script).start();
    process.wait_for("ready");
    fixture.put("app", json!({"key": "two"}));
    // The open file is intact, because a new one replaced it.
    assert_eq!(process.wait().success(), "ready\nonetwo");
}

#[test]
fn signal_for_files_that_never_change_is_rejected() {
    supervise(&fixture(), &[FILE, "--signal=USR1"], "true").finish().failure(2, "add --watch");
}

#[test]
fn command_without_a_reload_handler_is_restarted() {
    let fixture = fixture();
    let options = [&WATCH[..], &[FILE, "--signal=USR2"]].concat();
    let mut process = supervise(&fixture, &options, r#"cat "$KEY_FILE"; exec sleep 120"#).start();
    process.wait_for("one");
    fixture.put("app", json!({"key": "two"}));
    process.wait_for("onetwo");
    process.signal(Signal::TERM);
    assert_eq!(process.wait().status.code(), Some(143));
}

#[test]
fn unusable_change_keeps_the_command_running() {
    let fixture = fixture();
    let options = [&WATCH[..], &["--from=openbao+kv2://secret/app"]].concat();
    let mut process = supervise(&fixture, &options, "echo $KEY; exec sleep 120").start();
    process.wait_for("one");
    fixture.put("app", json!({"key": "two", "ld_preload": "library.so"}));
    process.wait_for("would set LD_PRELOAD");
    fixture.api("DELETE", "secret/data/app", Value::Null);
    process.wait_for("previous values: --from: ");
    fixture.put("app", json!({"key": "three"}));
    process.wait_for("three");
    process.signal(Signal::TERM);
    assert_eq!(process.wait().stdout, "one\nthree\n");
}

#[test]
fn user_and_password_share_a_lease_that_is_revoked_on_exit() {
    let fixture = fixture();
    let mut process = with_lease(&fixture, "1h", "exec sleep 120").start();
    process.wait_for("login");
    assert_eq!(fixture.leases(), [1, 0]);
    process.signal(Signal::TERM);
    assert_eq!(process.wait().stdout.split_whitespace().count(), 3);
    assert_eq!(fixture.leases(), [1, 1]);
}

#[test]
fn login_token_is_revoked_on_exit_but_a_supplied_one_is_not() {
    let fixture = fixture();
    let revocations = || fixture.server.requests().iter().filter(|it| it.target.ends_with("revoke-self")).count();
    supervise(&fixture, &[FILE], "true").finish().success();
    assert_eq!(revocations(), 0);

    fixture.api("POST", "sys/auth/apps", json!({"type": "approle"}));
    fixture.api("POST", "sys/policies/acl/app", json!({"policy": r#"path "secret/*" { capabilities = ["read"] }"#}));
    fixture.api("POST", "auth/apps/role/app", json!({"token_policies": "app"}));
    let id = |method, key: &str| {
        let response = fixture.api(method, &format!("auth/apps/role/app/{}", key.replace('_', "-")), Value::Null);
        response["data"][key].as_str().unwrap().to_owned()
    };
    let mut command = supervise(&fixture, &[FILE], "true");
    command.env_remove("BAO_TOKEN").env("OPENBAO_AUTH_MOUNT", "apps").env("BAO_ROLE_ID", id("GET", "role_id"));
    command.env("BAO_SECRET_ID", id("POST", "secret_id")).finish().success();
    assert_eq!(revocations(), 1);
}

#[test]
fn failed_start_revokes_the_lease() {
    let fixture = fixture();
    let mut command = with_lease(&fixture, "1h", "true");
    command.env("TYPO", "openbao+database://database/app#user").finish().failure(3, "use password or username");
    assert_eq!(fixture.leases(), [1, 1]);
}

#[test]
fn command_outlives_an_outage_and_gets_a_new_lease() {
    let fixture = fixture();
    let mut process = with_lease(&fixture, "3s", &format!("trap 'echo alive' USR1; echo ready; {IDLE}")).start();
    process.wait_for("ready");
    fixture.server.with_model(Model::seal);
    process.wait_for("has expired");
    process.signal(Signal::USR1);
    process.wait_for("alive");
    fixture.server.with_model(Model::unseal);
    wait_until("the command restarts", || process.output().split("alive").last().unwrap().contains("login"));
    process.signal(Signal::TERM);
    let output = process.wait().stdout;
    assert_ne!(output.lines().next(), output.lines().rfind(|line| line.starts_with("login")));
}

#[test]
fn certificate_and_key_are_replaced_together() {
    let (fixture, server) = (Fixture::new(), Server::start(Version::V2_7_2).unwrap());
    let post = |path, body| api(server.address(), "POST", path, body);
    post("sys/mounts/pki", json!({"type": "pki"}));
    post("pki/root/generate/internal", json!({"common_name": "CA", "key_type": "ec", "ttl": "1h"}));
    post("pki/roles/web", json!({"allow_any_name": true, "key_type": "ec", "ttl": "6s"}));
    let file = |key| format!("--file=./{key}=openbao+pki://pki/web?common_name=app.test#{key}");
    let files = ["certificate", "private_key", "ca_chain"].map(file);
    let script = format!(
        "mkdir old; cp certificate private_key old; head -qn 1 certificate private_key ca_chain
         trap 'cmp -s certificate old/certificate || cmp -s private_key old/private_key || exit 0' USR1; {IDLE}"
    );
    let mut command = supervise(&fixture, &[&files[0], &files[1], &files[2], "--signal=USR1"], &script);
    let output = command.env("BAO_ADDR", format!("http://{}", server.address())).finish().success();
    assert_eq!(output, "-----BEGIN CERTIFICATE-----\n-----BEGIN EC PRIVATE KEY-----\n-----BEGIN CERTIFICATE-----\n");
}

#[cfg(target_os = "linux")]
#[test]
fn supervision_survives_the_thread_limit() {
    let (first, second) = (fixture(), fixture());
    let library = compile_shim(&second, "thread_limit");
    let mut command = supervise(&second, &WATCH, &format!("echo key $KEY; {IDLE}"));
    command.env("KEY", KEY).env("LD_PRELOAD", library).env("THREAD_LIMIT_FILE", second.home().join("limit"));
    // Only the second node needs a DNS lookup, and so a thread.
    let nodes = format!("{},http://localhost:{}", first.server.url(), second.server.address().port());
    let mut process = command.env("BAO_ADDR", nodes).env("OPENBAO_TIMEOUT", "2").start();
    process.wait_for("key one");

    let limit = second.file("limit", "1");
    drop(first);
    process.wait_for("SERVER_UNREACHABLE");
    fs::remove_file(limit).unwrap();
    second.put("app", json!({"key": "two"}));
    process.wait_for("key two");
    process.signal(Signal::TERM);
    process.wait();
}

/// Builds a library of tests/platforms for `LD_PRELOAD`, and returns its path.
#[cfg(target_os = "linux")]
fn compile_shim(fixture: &Fixture, name: &str) -> std::path::PathBuf {
    let library = fixture.home().join(format!("{name}.so"));
    let source = format!("{}/../../tests/platforms/{name}.c", env!("CARGO_MANIFEST_DIR"));
    assert!(Command::new("cc").args(["-shared", "-fPIC", &source, "-o"]).arg(&library).status().unwrap().success());
    library
}

#[cfg(target_os = "linux")]
#[test]
fn clock_step_during_a_short_outage_does_not_stop_the_command() {
    let fixture = fixture();
    fixture.add_database("1h");
    let mut command = supervise(&fixture, &["--exit-on-failure"], &format!("echo login $NAME; {IDLE}"));
    command.env("LD_PRELOAD", compile_shim(&fixture, "clock_step")).env("CLOCK_STEP_FILE", fixture.home().join("step"));
    let mut process = command.env("NAME", "openbao+database://database/app#username").start();
    process.wait_for("login");

    fixture.server.with_model(Model::seal);
    fixture.file("step", "");
    std::thread::sleep(std::time::Duration::from_secs(4));
    fixture.server.with_model(Model::unseal);
    wait_until("the renewal", || fixture.server.requests().iter().any(|it| it.target.contains("leases/renew")));
    process.signal(Signal::TERM);
    let outcome = process.wait();
    assert!(outcome.stdout.matches("login").count() == 1 && !outcome.stderr.contains("expired"), "{outcome:?}");
}
