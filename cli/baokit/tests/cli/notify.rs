//! The supervisor's relay of notifications, with a socket in systemd's place. `tests/run systemd` has the real one.

use std::io::{IoSliceMut, Read};
use std::mem::MaybeUninit;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use rustix::process::{Signal, getuid};
use serde_json::json;

use crate::support::{Fixture, Launch};

/// Defines `notify` and `idle`, for the scripts of the tests.
const PRELUDE: &str = r#"
import array, os, signal, socket, sys, time
def notify(text, *descriptors):
    address = os.environ["NOTIFY_SOCKET"].replace("@", "\0", 1)
    rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", descriptors))] if descriptors else []
    # The finalizer of an unclosed socket can run a signal's handler, and then discards its SystemExit.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendmsg([text.encode()], rights, 0, address)
def idle():
    # If a signal arrives just before a sleep begins, Python runs its handler only after that sleep.
    for _ in range(1200):
        time.sleep(0.1)
"#;
/// Notifies as Redis and HAProxy do. `{first}` is its first message.
const SERVER: &str = r#"
def stop(*_):
    notify("STOPPING=1")
    notify(f"STATUS=stopped {os.environ['KEY']}\nSTOPPING=1")
    sys.exit()
signal.signal(signal.SIGTERM, stop)
notify(f"{first}\nMAINPID={os.getpid()}\n")
idle()
"#;

struct Manager {
    fixture: Fixture,
    socket: UnixDatagram,
    address: String,
}

impl Manager {
    fn new() -> Self {
        let fixture = Fixture::new();
        let path = fixture.home().join("notify");
        Self::with(fixture, UnixDatagram::bind(&path).unwrap(), path.to_str().unwrap().to_owned())
    }

    fn with(fixture: Fixture, socket: UnixDatagram, address: String) -> Self {
        fixture.put("app", json!({"key": "one"}));
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        Self { fixture, socket, address }
    }

    fn supervise(&self, script: &str) -> Command {
        let script = format!("{PRELUDE}{script}");
        let mut command =
            self.fixture.command(&["run", "--render=KEY", "--watch", "--interval=1s", "--", "python3", "-c", &script]);
        command.env("KEY", "openbao+kv2://secret/app#key").env("NOTIFY_SOCKET", &self.address);
        command
    }

    fn next(&self) -> String {
        let mut buffer = [0; 4096];
        let length = self.socket.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    }

    /// Returns the messages that have already arrived.
    fn rest(&self) -> Vec<String> {
        let is_pending = || rustix::net::recv(&self.socket, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT).is_ok();
        std::iter::from_fn(|| is_pending().then(|| self.next())).collect()
    }
}

#[test]
fn restart_is_a_reload_only_for_a_command_that_was_ready() {
    for (first, announced) in [("READY=1", &["RELOADING=1"][..]), ("STATUS=starting", &[])] {
        let manager = Manager::new();
        let mut process = manager.supervise(&SERVER.replace("{first}", first)).start();
        assert_eq!(manager.next(), first);

        manager.fixture.put("app", json!({"key": "two"}));
        for expected in announced.iter().chain(&["STATUS=stopped one", first]) {
            assert_eq!(manager.next(), *expected);
        }
        process.signal(Signal::TERM);
        process.wait().success();
        assert_eq!(manager.rest(), ["STATUS=stopped two"]);
    }
}

#[test]
fn descriptors_are_relayed() {
    let manager = Manager::new();
    manager.fixture.file("state", "stored");
    manager.supervise(r#"notify("FDSTORE=1", os.open("state", os.O_RDONLY))"#).finish().quiet();

    let mut text = [0; 9];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(&manager.socket, &mut [IoSliceMut::new(&mut text)], &mut control, RecvFlags::CMSG_CLOEXEC).unwrap();
    let Some(RecvAncillaryMessage::ScmRights(mut rights)) = control.drain().next() else { panic!("no descriptor") };
    let mut content = String::new();
    std::fs::File::from(rights.next().unwrap()).read_to_string(&mut content).unwrap();
    assert_eq!((&text, content.as_str()), (b"FDSTORE=1", "stored"));
}

#[test]
fn empty_and_oversized_messages_are_skipped_and_the_socket_is_removed() {
    let manager = Manager::new();
    let script = r#"print(os.environ["NOTIFY_SOCKET"]); notify(""); notify("STATUS=" + "x" * 5000); notify("READY=1")"#;
    let address = manager.supervise(script).finish().quiet();
    assert_eq!(manager.rest(), ["READY=1"]);
    assert!(address.starts_with('/') && !Path::new(address.trim()).parent().unwrap().exists(), "{address}");
}

#[test]
fn both_sockets_can_be_abstract() {
    let fixture = Fixture::new();
    let name = fixture.home().to_str().unwrap().to_owned();
    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    let manager = Manager::with(fixture, socket, format!("@{name}"));
    let mut command = manager.supervise(r#"print(os.environ["NOTIFY_SOCKET"]); notify("READY=1\nSTOPPING=1")"#);
    assert!(command.env("TMPDIR", "/missing").finish().quiet().starts_with('@'));
    assert_eq!(manager.rest(), ["READY=1"]);
}

#[test]
fn another_user_can_notify_only_as_a_descendant() {
    if !getuid().is_root() {
        return eprintln!("skipped: only root can switch users");
    }
    let manager = Manager::new();
    let script = r#"
os.setuid(65534)
notify("STATUS=" + os.environ["NOTIFY_SOCKET"])
signal.signal(signal.SIGUSR1, lambda *_: notify("STATUS=last"))
print("waiting", flush=True)
idle()"#;
    let mut process = manager.supervise(script).start();
    let address = manager.next().replace("STATUS=", "");
    process.wait_for("waiting");

    let outsider = format!("{PRELUDE}os.setuid(65534); notify('READY=1'); print('sent', flush=True); time.sleep(120)");
    let outsider = manager.fixture.program("python3").args(["-c", &outsider]).env("NOTIFY_SOCKET", address).start();
    outsider.wait_for("sent");
    process.signal(Signal::USR1);
    assert_eq!(manager.next(), "STATUS=last");
    process.signal(Signal::TERM);
    process.wait();
}

#[test]
fn variable_is_passed_on_if_there_is_no_relay() {
    let manager = Manager::new();
    let script = r#"print(os.environ.get("NOTIFY_SOCKET"))"#;
    assert_eq!(manager.supervise(script).env_remove("NOTIFY_SOCKET").finish().quiet(), "None\n");
    let unsupported = manager.supervise(script).env("NOTIFY_SOCKET", "vsock:2:9").finish();
    assert_eq!(unsupported.warning("can't relay NOTIFY_SOCKET"), "vsock:2:9\n");

    let mut replaced = manager.fixture.command(&["run", "--", "printenv", "NOTIFY_SOCKET"]);
    assert_eq!(replaced.env("NOTIFY_SOCKET", &manager.address).finish().quiet().trim(), manager.address);
}

#[test]
fn missing_manager_causes_one_warning() {
    let manager = Manager::new();
    let mut command = manager.supervise(r#"notify("READY=1"); notify("WATCHDOG=1")"#);
    let outcome = command.env("NOTIFY_SOCKET", manager.fixture.home().join("missing")).finish();
    assert_eq!(outcome.stderr.matches("can't send a notification").count(), 1, "{outcome:?}");
    outcome.success();
}

#[test]
fn manager_that_stops_reading_blocks_neither_the_command_nor_the_exit() {
    let manager = Manager::new();
    // More messages than both sockets can queue.
    manager.supervise(r#"for _ in range(3000): notify("WATCHDOG=1")"#).finish().warning("can't send a notification");
}
