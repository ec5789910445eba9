//! The round trips of the commands for a folder, on a real server with 100 secrets in 151 folders.
//!
//! The proxy has no TLS, whose handshakes would add four trips to each command. `--nocapture` prints the figures.

use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::json;

use crate::proxy::{Hook, Proxy};
use crate::support::{Fixture, Outcome, Real};

const POLICY: &str = include_str!("../../../../examples/deploy/policy.hcl");
const DELAY: Duration = Duration::from_millis(100);

/// The command narrows its calls after a response that took a second. A request can start in one trip and end in the
/// next, so after a trip of half a second, it may have done so.
const SLOW_TRIP: Duration = Duration::from_millis(500);

/// A command that is descheduled for longer than [`DELAY`] splits a trip in two, so the best attempt counts.
const ATTEMPTS: usize = 3;

#[test]
fn export_takes_few_trips() {
    let output = assert_trips(9, |real| real.command(&["export", "secret/app/"]));
    assert_eq!(output.matches("/config").count(), 100);
}

#[test]
fn run_from_takes_few_trips() {
    let output = assert_trips(9, |real| real.command(&["run", "--from", "secret/app/", "env"]));
    assert_eq!(output.matches("_CONFIG_PASSWORD=").count(), 100);
}

#[test]
fn tree_takes_few_trips() {
    let output = assert_trips(8, |real| real.command(&["list", "--tree", "secret/app/"]));
    assert_eq!(output.matches("── config").count(), 100);
}

#[test]
fn mount_is_looked_up_once() {
    let real = Real::new();
    real.put("app/db", json!({"password": "marker"}));
    let proxy = Proxy::start(&real);
    for arguments in [&["export", "secret/app/"][..], &["copy", "-r", "secret/app/", "secret/other/"]] {
        let (sender, targets) = mpsc::channel();
        proxy.reset(Hook::Before(Box::new(move |_, target| sender.send(target.to_owned()).unwrap())));
        run(proxy.carry(real.command(arguments)));
        assert_eq!(targets.try_iter().filter(|target| target.contains("/ui/mounts")).count(), 1, "{arguments:?}");
    }
}

#[test]
fn search_takes_few_trips() {
    let output = assert_trips(32, |real| as_application(real, &["search", "secret/app/", "prod"]));
    assert_eq!(output.lines().count(), 50);
}

#[test]
fn rotations_takes_few_trips() {
    let output = assert_trips(32, |real| {
        let stamp = json!({"baokit_rotated#password": "2020-01-01T00:00:00Z"});
        real.post("secret/metadata/app/svc9/prod/config", json!({"custom_metadata": stamp}));
        as_application(real, &["rotations", "secret/app/"])
    });
    assert!(output.contains("svc9/prod/config"), "{output}");
}

#[test]
fn diff_takes_few_trips() {
    assert_trips(15, |real| {
        fill(real, "other");
        real.command(&["diff", "--exit-code", "secret/app/", "secret/other/"])
    });
}

#[test]
fn folder_copy_takes_few_trips() {
    assert_trips(25, |real| real.command(&["copy", "-r", "secret/app/", "secret/other/"]));
}

#[test]
fn folder_deletion_takes_few_trips() {
    assert_trips(32, |real| real.command(&["delete", "-r", "--yes", "secret/app/"]));
}

#[test]
fn folder_move_takes_few_trips() {
    assert_trips(62, |real| real.command(&["move", "-r", "--yes", "secret/app/", "secret/other/"]));
}

#[test]
fn export_succeeds_under_a_quota() {
    let real = with_quota();
    assert_eq!(run(real.command(&["export", "secret/app/"])).matches("/config").count(), 100);
}

#[test]
fn search_succeeds_under_a_quota() {
    let real = with_quota();
    assert_eq!(run(as_application(&real, &["search", "secret/app/", "prod"])).lines().count(), 50);
}

#[test]
fn export_waits_for_a_reader_that_is_slower_than_the_timeout() {
    let fixture = Fixture::new();
    // The output is several times as large as a pipe's buffer.
    for service in 0..100 {
        fixture.put(&format!("app/svc{service}/config"), json!({"certificate": "x".repeat(4000)}));
    }
    let mut command = fixture.command(&["export", "secret/app/"]);
    let child = command.env("OPENBAO_TIMEOUT", "5").stdout(Stdio::piped()).spawn().unwrap();
    thread::sleep(Duration::from_secs(7));

    let output = child.wait_with_output().unwrap();
    assert!(output.status.success());
    assert_eq!(String::from_utf8(output.stdout).unwrap().matches("/config").count(), 100);
}

/// Asserts that the command that `prepare` returns takes at most 1.5 times `goal` trips. Returns its output.
///
/// If the machine is so busy that the command has to slow down, only its success counts. Core's tests have the exact
/// trips of the walk itself, on a virtual clock.
fn assert_trips(goal: usize, prepare: fn(&Real) -> Command) -> String {
    let mut counts = Vec::new();
    let mut output = String::new();
    for _ in 0..ATTEMPTS {
        let real = Real::new();
        fill(&real, "app");
        let proxy = Proxy::with_delay(&real, DELAY);
        let command = proxy.carry(prepare(&real));
        let name = command.get_args().next().unwrap().to_string_lossy().into_owned();
        output = run(command);
        println!("{name}: {} trips (goal {goal}), {} requests", proxy.trips(), proxy.count());
        if proxy.trips() <= goal * 3 / 2 {
            return output;
        }
        if proxy.slowest_trip() >= SLOW_TRIP {
            println!("{name}: not compared, because a trip took {:.1?}", proxy.slowest_trip());
        } else {
            counts.push(proxy.trips());
        }
    }
    assert!(counts.len() < ATTEMPTS, "{counts:?} trips, but the goal is {goal}");
    output
}

/// Writes `svcN/{dev,prod}/config` for 50 services below `folder`.
fn fill(real: &Real, folder: &str) {
    for service in 0..50 {
        for stage in ["dev", "prod"] {
            real.put(&format!("{folder}/svc{service}/{stage}/config"), json!({"password": "marker"}));
        }
    }
}

/// Returns a server with the tree, which allows 20 requests per second.
fn with_quota() -> Real {
    let real = Real::new();
    fill(&real, "app");
    real.post("sys/quotas/rate-limit/secret", json!({"path": "secret/", "rate": 20, "interval": "1s"}));
    real
}

/// Returns a command whose token has the production guide's policy, which allows no scans.
fn as_application(real: &Real, arguments: &[&str]) -> Command {
    let mut command = real.command(arguments);
    command.env("BAO_TOKEN", real.token(POLICY));
    command
}

/// Asserts success, and returns standard output. On a busy machine, these commands take longer than `finish` waits, so
/// only their own timeouts bound them.
fn run(mut command: Command) -> String {
    let output = command.output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    Outcome { status: output.status, stdout, stderr }.success()
}
