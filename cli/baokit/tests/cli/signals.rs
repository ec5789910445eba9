//! The supervisor under a JVM, a script, a service manager and an emulator.

use std::os::unix::process::ExitStatusExt;
use std::process::Command;

use rustix::process::Signal;
use serde_json::json;

use crate::support::{BINARY, Fixture, Launch};

const FILE: &str = "--file=./key=openbao+kv2://secret/app#key";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture
}

/// Returns a command that doesn't inherit the test's ignored signals.
fn with_default_signals(fixture: &Fixture, words: &[&str]) -> Command {
    let mut command = fixture.program("env");
    command.arg("--default-signal").args(words);
    command
}

#[test]
#[ignore = "needs a JDK, which `tests/run cli-tools` installs"]
fn jvm_is_restarted_when_a_file_changes() {
    let fixture = fixture();
    let main =
        r#"System.out.println(java.nio.file.Files.readString(java.nio.file.Path.of("key"))); Thread.sleep(120000);"#;
    fixture
        .file("App.java", format!("class App {{ public static void main(String[] a) throws Exception {{ {main} }} }}"));
    fixture.program("javac").args(["-J-XX:TieredStopAtLevel=1", "App.java"]).finish().success();
    let mut process =
        with_default_signals(&fixture, &[BINARY, "run", FILE, "--watch", "--interval=1s", "java", "App"]).start();
    process.wait_for("one\n");
    fixture.put("app", json!({"key": "two"}));
    process.wait_for("two\n");
    process.signal(Signal::TERM);
    process.wait().failure(143, "restarting java");
}

#[test]
fn exit_code_129_without_a_reload_is_final() {
    assert_eq!(fixture().run(&["run", FILE, "--watch", "sh", "-c", "exit 129"]).status.code(), Some(129));
}

#[test]
fn exit_code_129_long_after_a_reload_is_final() {
    let fixture = fixture();
    let script = "trap 'sleep 3; exit 129' HUP; cat key; for _ in $(seq 1200); do sleep 0.1; done";
    let arguments = [BINARY, "run", FILE, "--watch", "--interval=1s", "--stop-timeout=1s", "sh", "-c", script];
    let mut process = with_default_signals(&fixture, &arguments).start();
    process.wait_for("one");
    fixture.put("app", json!({"key": "two"}));
    let outcome = process.wait();
    assert_eq!((outcome.status.code(), outcome.stdout.as_str()), (Some(129), "one"));
}

#[test]
fn sigint_during_a_restart_is_not_a_success() {
    let fixture = fixture();
    let script = "trap 'exit 0' INT; trap 'kill -INT $PPID' TERM; cat key; for _ in $(seq 1200); do sleep 0.1; done";
    let arguments = [BINARY, "run", FILE, "--watch", "--interval=1s", "--signal=restart", "sh", "-c", script];
    let mut process = with_default_signals(&fixture, &arguments).start();
    process.wait_for("one");
    fixture.put("app", json!({"key": "two"}));
    let outcome = process.wait();
    assert_eq!((outcome.status.signal(), outcome.stdout.as_str()), (Some(Signal::INT.as_raw()), "one"));
}

#[test]
fn signal_may_have_its_prefix() {
    for signal in ["--signal=SIGHUP", "--signal=sigusr1", "--signal=SIGUSR2"] {
        assert_eq!(fixture().run(&["run", FILE, "--watch", signal, "cat", "key"]).quiet(), "one");
    }
}

#[test]
fn ctrl_c_stops_the_calling_script_after_the_cleanup() {
    let fixture = fixture();
    let script = r#""$0" run "$1" --file=TEMPORARY=openbao+kv2://secret/app#key -- cat key -; echo NEXT"#;
    let mut command = with_default_signals(&fixture, &["bash", "-c", script, BINARY, FILE]);
    let mut process = command.env("TMPDIR", fixture.home()).on_terminal();
    process.wait_for("one");
    process.type_keys("\x03");
    let outcome = process.wait();
    assert!(outcome.status.signal() == Some(Signal::INT.as_raw()) && !outcome.stdout.contains("NEXT"), "{outcome:?}");
    assert_eq!(std::fs::read_dir(fixture.home()).unwrap().count(), 0);
}

#[test]
fn sigint_as_pid_1_exits_with_130() {
    let fixture = fixture();
    let unshare = || with_default_signals(&fixture, &["unshare", "--map-root-user", "--pid", "--kill-child"]);
    if !unshare().arg("true").finish().status.success() {
        return eprintln!("skipped: this system doesn't allow PID namespaces");
    }
    let outcome = unshare().args([BINARY, "run", FILE, "sh", "-c", "kill -INT 1 & exec sleep 120"]).finish();
    assert_eq!(outcome.status.code(), Some(130), "{outcome:?}");
    assert!(!fixture.home().join("key").exists());
}

#[test]
fn sigterm_to_the_process_group_still_cleans_up() {
    let fixture = fixture();
    let outcome = fixture.program("setsid").args([BINARY, "run", FILE, "sh", "-c", "kill -TERM 0; sleep 120"]).finish();
    assert_eq!(outcome.status.code(), Some(143));
    assert_eq!(std::fs::read_dir(fixture.home()).unwrap().count(), 0);
}

#[test]
fn activated_sockets_become_the_commands() {
    let fixture = fixture();
    fixture.file("socket", "descriptor 3");
    let run = |owner: &str, mode| {
        let script = format!(r#"LISTEN_PID={owner} LISTEN_FDS=1 exec "$0" run "$1" sh -c "$2" 3<socket"#);
        let command = r#"test "$LISTEN_PID" = $$ && cat <&3 || echo "$LISTEN_PID""#;
        fixture.program("sh").args(["-c", &script, BINARY, mode, command]).finish().quiet()
    };
    for mode in ["--keep-credentials", FILE] {
        assert_eq!(run("$$", mode), "descriptor 3");
        assert_eq!(run("1", mode), "1\n");
    }
    // libsystemd ignores the sockets if this variable names another process.
    let script = r#"LISTEN_PID=$$ LISTEN_PIDFDID=7 exec "$0" run "$1" sh -c 'echo "${LISTEN_PIDFDID-unset}"'"#;
    for (mode, id) in [("--keep-credentials", "7\n"), (FILE, "unset\n")] {
        assert_eq!(fixture.program("sh").args(["-c", script, BINARY, mode]).finish().quiet(), id);
    }
    fixture.file(".env", "discovery.type=x");
    let script = r#"LISTEN_PID=$$ exec "$0" run --watch --env-file=.env true"#;
    fixture.program("sh").args(["-c", script, BINARY]).finish().warning("may drop discovery.type");
}

#[test]
#[cfg(target_os = "linux")]
fn private_folder_is_locked_against_cleaners() {
    // This is how systemd-tmpfiles decides whether to skip a folder. The suite `systemd` runs the real one.
    let script = r#"flock --exclusive --nonblock "$(dirname "$KEY")" true || echo locked"#;
    let fixture = fixture();
    let arguments = ["run", "--file=KEY=openbao+kv2://secret/app#key", "sh", "-c", script];
    assert_eq!(fixture.run(&arguments).quiet(), "locked\n");
}

/// Runs its arguments under a seccomp filter that fails `PR_SET_CHILD_SUBREAPER` with `EINVAL`, as qemu-user does.
const WITHOUT_SUBREAPER: &str = r#"
import ctypes, errno, os, struct, sys
LOAD, JUMP_IF_EQUAL, RETURN, ERRNO, ALLOW = 0x20, 0x15, 0x06, 0x50000, 0x7FFF0000
SET_SECCOMP, SET_CHILD_SUBREAPER, SET_NO_NEW_PRIVS = 22, 36, 38
PRCTL = {"x86_64": 157, "aarch64": 167}[os.uname().machine]
steps = [
    (LOAD, 0, 0, 0), (JUMP_IF_EQUAL, 0, 3, PRCTL),
    (LOAD, 0, 0, 16), (JUMP_IF_EQUAL, 0, 1, SET_CHILD_SUBREAPER),
    (RETURN, 0, 0, ERRNO | errno.EINVAL), (RETURN, 0, 0, ALLOW),
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
prctl, word = ctypes.CDLL(None).prctl, ctypes.c_ulong
assert prctl(SET_NO_NEW_PRIVS, word(1), word(0), word(0), word(0)) == 0
assert prctl(SET_SECCOMP, word(2), struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
assert prctl(SET_CHILD_SUBREAPER, word(1)) == -1
os.execv(sys.argv[1], sys.argv[1:])"#;

#[test]
fn supervisor_works_without_a_subreaper() {
    let fixture = fixture();
    let arguments = ["-c", WITHOUT_SUBREAPER, BINARY, "run", FILE, "sh", "-c", "sleep 120 & cat key; wait"];
    let mut process = fixture.program("python3").args(arguments).start();
    process.wait_for("one");
    process.signal(Signal::TERM);
    // This also waits for the orphaned `sleep`, which holds the pipes.
    assert_eq!(process.wait().status.code(), Some(143));
    assert!(!fixture.home().join("key").exists());
}

#[test]
fn forwarded_sigterm_has_no_time_limit() {
    // A restart's limit is 10 s.
    let script = "trap 'sleep 10.5; exit 7' TERM; sleep 120 & kill -TERM $PPID; wait";
    let outcome = fixture().run(&["run", FILE, "sh", "-c", script]);
    assert_eq!((outcome.status.code(), outcome.stderr.as_str()), (Some(7), ""));
}

#[test]
fn watchdog_becomes_the_commands() {
    let fixture = fixture();
    let run = |owner: &str| {
        let script = format!(r#"WATCHDOG_PID={owner} WATCHDOG_USEC=5 LISTEN_PID=1 exec "$0" run "$1" sh -c "$2""#);
        let command = r#"test "$WATCHDOG_PID" = $$ && echo "$WATCHDOG_USEC $LISTEN_PID" || echo "$WATCHDOG_PID""#;
        fixture.program("sh").args(["-c", &script, BINARY, FILE, command]).finish().quiet()
    };
    assert_eq!(run("$$"), "5 1\n");
    assert_eq!(run("1"), "1\n");
}

#[test]
#[cfg(target_os = "linux")]
fn sigterm_ends_pid_1_while_it_waits_for_the_server() {
    use std::net::TcpListener;

    use rustix::process::{Pid, kill_process};

    use crate::support::wait_until;

    let fixture = fixture();
    let unshare = || with_default_signals(&fixture, &["unshare", "--map-root-user", "--pid", "--kill-child"]);
    if !unshare().arg("true").finish().status.success() {
        return eprintln!("skipped: this system doesn't allow PID namespaces");
    }
    fixture.file("template", "{{ openbao+kv2://secret/app#key }}");
    // /proc belongs to the outer namespace, so it has the ID that the test can signal.
    let script = r#"read -r id _ </proc/self/stat; echo $id >pid; exec "$@""#;
    for arguments in [&["run", "--from=secret/app", "true"][..], &["run", FILE, "true"], &["inject", "template"]] {
        for mounts in ["", "secret"] {
            let silent = TcpListener::bind("127.0.0.1:0").unwrap();
            silent.set_nonblocking(true).unwrap();
            let mut command = unshare();
            command.args(["sh", "-c", script, "sh", BINARY]).args(arguments).env("TENANT_ALLOWED_MOUNTS", mounts);
            let mut process = command.env("BAO_ADDR", format!("http://{}", silent.local_addr().unwrap())).start();
            let mut connection = None;
            wait_until("it connects", || {
                connection = silent.accept().ok();
                connection.is_some()
            });
            let id = std::fs::read_to_string(fixture.home().join("pid")).unwrap();
            kill_process(Pid::from_raw(id.trim().parse().unwrap()).unwrap(), Signal::TERM).unwrap();
            let outcome = process.wait();
            assert_eq!(outcome.status.code(), Some(143), "{arguments:?}: {outcome:?}");
        }
    }
}
