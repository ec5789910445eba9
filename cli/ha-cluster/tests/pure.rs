//! Bad input that shows before any server is started: said plainly with what to do, and nothing of the user's touched.

#![allow(clippy::unwrap_used, clippy::panic, reason = "tests fail by panicking")]

mod support;

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use support::{Place, Ran};

/// A base whose ports are free, and the second port of node-2, held. They lie below the ports that systems hand out for
/// connections, and no two tests get the same.
fn held_port() -> (u16, TcpListener) {
    static NEXT: AtomicU16 = AtomicU16::new(10_000);
    for _ in 0..200 {
        let base = NEXT.fetch_add(40, Ordering::Relaxed);
        let is_free = |step| TcpListener::bind(("127.0.0.1", base + step)).is_ok();
        if let Ok(listener) = TcpListener::bind(("127.0.0.1", base + 21))
            && [0, 10, 11, 20, 30, 31].into_iter().all(is_free)
        {
            return (base, listener);
        }
    }
    panic!("no free ports");
}

#[test]
fn a_port_in_use_is_named_and_nothing_is_left() {
    let place = Place::beside();
    let (base, listener) = held_port();
    let arguments = ["up", "--version", "2.7.2", "--port-base", &base.to_string()];
    let bao = fake_bao(&place);
    let ran = Ran::new(place.command(arguments).env("BAO_BIN", &bao).output().unwrap());
    let port = (base + 21).to_string();
    ran.refused(&[&port, "node-2", "--port-base"]);
    assert!(!place.file("cluster.json").exists());
    drop(listener);
    fs::remove_file(bao).unwrap();
}

/// A program that says to be OpenBao 2.7.2, beside the folder.
fn fake_bao(place: &Place) -> PathBuf {
    let path = place.path().with_extension("bao");
    write_program(&path, "echo 'OpenBao v2.7.2 (fake)'");
    path
}

fn write_program(path: &Path, script: &str) {
    fs::write(path, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// A folder of a cluster whose nodes end as soon as they are started.
struct Made {
    place: Place,
    /// Where its server is, on `PATH`.
    programs: PathBuf,
    base: u16,
    up: Ran,
}

impl Made {
    fn new() -> Self {
        let place = Place::beside();
        let programs = place.path().with_extension("programs");
        fs::create_dir(&programs).unwrap();
        write_program(&programs.join("bao"), "echo 'OpenBao v9.9.9 (fake)'");
        let (base, listener) = held_port();
        drop(listener);
        let mut made = Self { place, programs, base, up: Ran::default() };
        // The version as `bao version` writes it.
        made.up = made.up(&["--version", "v9.9.9", "--port-base", &base.to_string()]);
        made
    }

    fn up(&self, arguments: &[&str]) -> Ran {
        let path = format!("{}:/usr/bin:/bin", self.programs.display());
        let mut command = self.place.command(["up"].iter().chain(arguments));
        Ran::new(command.env_remove("BAO_BIN").env("PATH", path).output().unwrap())
    }
}

impl Drop for Made {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.programs);
    }
}

#[test]
fn bao_is_found_on_path_and_a_node_that_ends_at_once_is_named() {
    let made = Made::new();
    let up = &made.up;
    assert_eq!(up.status, Some(1), "{}", up.err);
    let program = made.programs.join("bao");
    for words in [&format!("OpenBao 9.9.9 from {}", program.display()), "node-1 ended after it was started"] {
        assert!(up.err.contains(words), "{words} is missing in {}", up.err);
    }
    assert!(made.place.text("cluster.json").contains("\"9.9.9\""));
    made.up(&["--version", "v9.9.9"]).refused(&["node-1 ended"]);
}

#[test]
fn a_port_that_was_taken_while_the_cluster_was_down_is_named() {
    let made = Made::new();
    let port = made.base + 21;
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let port = port.to_string();
    made.up(&[]).refused(&[&port, "node-2", "keeps its ports"]);
    made.place.run(["down"]).refused(&[&port, "in use", "No file was removed"]);
    made.place.run(["down", "--delete-data"]).refused(&[&port]);
    assert!(made.place.run(["status"]).out.contains(&format!("port {port} is in use")));
    drop(listener);
    // Keys that can't be read are not the same as none.
    fs::create_dir(made.place.file("keys.json")).unwrap();
    assert!(made.place.run(["status"]).out.contains("could not read"));
    made.place.run(["down"]).ok();
    assert!(made.place.file("cluster.json").exists());
}

#[test]
fn processes_are_found_after_their_folder_was_moved() {
    let made = Made::new();
    let (place, old) = (&made.place, made.place.path().with_extension("old"));
    let folder = place.file("node-1");
    // A shell under the server's name, for which `server` is a script.
    fs::write(folder.join("server"), "while :; do sleep 0.1; done").unwrap();
    let mut command = Command::new("/bin/sh");
    command.arg0("bao").arg("server").arg(format!("-config={}", folder.join("node.hcl").display()));
    let mut node = command.current_dir(&folder).spawn().unwrap();

    fs::rename(place.path(), &old).unwrap();
    let pid = node.id().to_string();
    // In a new folder of the old name.
    made.up(&["--version", "9.9.9"]).refused(&["node-1", &pid, "moved or deleted", "`down`"]);
    assert!(place.run(["status"]).out.contains(&format!("process {pid}) runs in a folder that was moved")));
    assert!(node.try_wait().unwrap().is_none(), "nobody signalled it");
    // And in the old folder under its new name.
    fs::remove_dir_all(place.path()).unwrap();
    fs::rename(&old, place.path().with_extension("moved")).unwrap();
    let moved = place.path().with_extension("moved");
    let down = Command::new(env!("CARGO_BIN_EXE_ha-cluster")).args(["down", "--dir"]).arg(&moved).status().unwrap();
    assert!(down.success());
    assert!(!node.wait().unwrap().success(), "it was ended");
    fs::remove_dir_all(moved).unwrap();
}

#[test]
fn a_full_disk_is_named() {
    let made = Made::new();
    let folder = made.place.path().with_extension("disk");
    fs::create_dir(&folder).unwrap();
    let up = |shell: &str| {
        let script = "mount -t tmpfs -o size=8m tmpfs \"$1\" && exec \"$2\" up --version 9.9.9 --dir \"$1/cluster\"";
        let path = format!("{}:/usr/bin:/bin", made.programs.display());
        let mut command = Command::new("unshare");
        command.args([
            "--user",
            "--map-root-user",
            "--mount",
            "sh",
            "-c",
            if shell.is_empty() { script } else { shell },
        ]);
        command.arg("sh").arg(&folder).arg(env!("CARGO_BIN_EXE_ha-cluster"));
        command.env_remove("BAO_BIN").env("PATH", path).output()
    };
    // Some systems allow nobody a mount of their own.
    if up("mount -t tmpfs tmpfs \"$1\"").is_ok_and(|output| output.status.success()) {
        Ran::new(up("").unwrap()).refused(&["the disk of", "is full", "free some space"]);
    }
    fs::remove_dir(folder).unwrap();
}

#[test]
fn a_server_that_is_missing_or_another_is_named() {
    let place = Place::beside();
    let bao = fake_bao(&place);
    for (named, arguments, words) in [
        ("/nowhere/bao", vec!["up"], vec!["/nowhere/bao", "BAO_BIN"]),
        ("/bin/sh", vec!["up"], vec!["/bin/sh", "no OpenBao"]),
        (bao.to_str().unwrap(), vec!["up", "--version", "2.6.2"], vec!["2.7.2", "2.6.2", "BAO_BIN"]),
    ] {
        let ran = Ran::new(place.command(arguments).env("BAO_BIN", named).output().unwrap());
        ran.refused(&words);
    }
    let mut command = place.command(["up", "--version", "9.9.9"]);
    let ran = Ran::new(command.env_remove("BAO_BIN").env("PATH", "").output().unwrap());
    ran.refused(&["OpenBao 9.9.9", "tests/openbao/fetch", "BAO_BIN"]);
    assert!(!place.file("cluster.json").exists());
    fs::remove_file(bao).unwrap();
}

#[test]
fn a_folder_of_the_users_stays_as_it_is() {
    let place = Place::beside();
    fs::create_dir(place.path()).unwrap();
    fs::write(place.file("keys.json"), "mine").unwrap();
    place.run(["up"]).refused(&["nothing in it was touched", "--dir"]);
    for command in ["down", "status", "env", "logs"] {
        place.run([command]).refused(&["there is no cluster in"]);
    }
    place.run(["down", "--delete-data"]).refused(&["there is no cluster in"]);
    assert_eq!(fs::read_dir(place.path()).unwrap().count(), 1);
    assert_eq!(place.text("keys.json"), "mine");
}

#[test]
fn a_cluster_json_that_is_not_understood_is_left_alone() {
    let place = Place::beside();
    fs::create_dir(place.path()).unwrap();
    for (text, word) in [("", "EOF"), ("{\"format\": 3}", "format 3"), ("[1]", "can't be understood")] {
        fs::write(place.file("cluster.json"), text).unwrap();
        for arguments in [vec!["up"], vec!["status"], vec!["down", "--delete-data"]] {
            place.run(arguments).refused(&[word, "nothing was changed"]);
        }
        assert_eq!(place.text("cluster.json"), text);
    }
}

#[test]
fn what_nobody_can_read_is_no_reason_to_stop() {
    let place = Place::beside();
    let (reader, nobody) = std::io::pipe().unwrap();
    drop(reader);
    let mut outputs = vec![Stdio::from(nobody)];
    if cfg!(target_os = "linux") {
        outputs.push(fs::File::options().write(true).open("/dev/full").unwrap().into());
    }
    for output in outputs {
        let mut command = place.command(["up", "--version", "9.9.9"]);
        let status = command.env_remove("BAO_BIN").env("PATH", "").stderr(output).status().unwrap();
        assert_eq!(status.code(), Some(1), "it failed for its own reason, not for that");
    }
}

#[test]
fn wrong_arguments_and_help_have_their_statuses() {
    let place = Place::beside();
    for wrong in [
        vec![],
        vec!["fly"],
        vec!["kill"],
        vec!["kill", "node-x"],
        vec!["up", "--nodes", "4"],
        vec!["up", "--version", "newest"],
        vec!["up", "--port-base", "0"],
        vec!["up", "--port-base", "65510"],
        vec!["up", "--port-base", "65536"],
    ] {
        let ran = place.run(&wrong);
        assert_eq!(ran.status, Some(2), "{wrong:?}");
        assert!(!ran.err.contains('\u{1b}'));
    }
    let help = place.run(["--help"]).ok().out;
    assert!(help.contains("exit status") && help.contains("step-down"), "{help}");
    assert!(!place.path().exists());
    for wrong in [["--name", "../other"], ["--name", ""], ["--dir", ""], ["--dir", "/tmp/a$b"]] {
        let ran = Command::new(env!("CARGO_BIN_EXE_ha-cluster")).arg("up").args(wrong).output().unwrap();
        assert_eq!(ran.status.code(), Some(2), "{wrong:?} {}", String::from_utf8_lossy(&ran.stderr));
    }
}
