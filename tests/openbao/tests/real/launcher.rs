//! The `baokit-openbao` binary, which starts real servers for the tests in other languages.

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use baokit_openbao::wire;

const LAUNCHER: &str = env!("CARGO_BIN_EXE_baokit-openbao");

#[test]
fn closing_stdin_stops_the_server() {
    let mut launcher =
        Command::new(LAUNCHER).arg("2.6.2").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(launcher.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let address = line.strip_prefix("listening on http://").unwrap().parse().unwrap();
    let health = wire::exchange(address, "GET", "/v1/sys/health", &[], b"").unwrap();
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&health.body).unwrap()["version"], "2.6.2");

    drop(launcher.stdin.take());
    assert!(launcher.wait().unwrap().success());
    assert!(TcpStream::connect(address).is_err());
}

#[test]
fn unknown_version_prints_usage() {
    let output = Command::new(LAUNCHER).arg("1.0").output().unwrap();
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("usage: baokit-openbao [2.7.2|2.6.2]"));
}
