//! Tests errors that need no real server. Each error must include advice and leave the user's files untouched.

#![allow(clippy::unwrap_used, clippy::panic, reason = "tests fail by panicking")]

mod support;

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use support::{RunOutput, TestDir};

/// Returns a free port base and a listener that occupies node-2's cluster port. The ports are below the ephemeral range
/// and unique to each test.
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
fn port_in_use_is_reported_before_cluster_is_created() {
    let dir = TestDir::without_slot();
    let (base, listener) = held_port();
    let arguments = ["up", "--version", "2.7.2", "--port-base", &base.to_string()];
    let bao = fake_bao(&dir);
    let ran = RunOutput::new(dir.command(arguments).env("BAO_BIN", &bao).output().unwrap());
    let port = (base + 21).to_string();
    ran.fails_with(&[&port, "node-2", "--port-base"]);
    assert!(!dir.file("cluster.json").exists());
    drop(listener);
    fs::remove_file(bao).unwrap();
}

/// Creates a script next to the folder that reports itself as OpenBao 2.7.2.
fn fake_bao(dir: &TestDir) -> PathBuf {
    let path = dir.path().with_extension("bao");
    write_program(&path, "echo 'OpenBao v2.7.2 (fake)'");
    path
}

fn write_program(path: &Path, script: &str) {
    fs::write(path, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// A cluster whose nodes exit immediately.
struct FakeCluster {
    dir: TestDir,
    /// The folder with the fake `bao`, which is put on `PATH`.
    bin_dir: PathBuf,
    base: u16,
    up: RunOutput,
}

impl FakeCluster {
    fn new() -> Self {
        let dir = TestDir::without_slot();
        let bin_dir = dir.path().with_extension("programs");
        fs::create_dir(&bin_dir).unwrap();
        write_program(&bin_dir.join("bao"), "echo 'OpenBao v9.9.9 (fake)'");
        let (base, listener) = held_port();
        drop(listener);
        let mut fake = Self { dir, bin_dir, base, up: RunOutput::default() };
        // Use the `v` prefix that `bao version` prints.
        fake.up = fake.up(&["--version", "v9.9.9", "--port-base", &base.to_string()]);
        fake
    }

    fn up(&self, arguments: &[&str]) -> RunOutput {
        let path = format!("{}:/usr/bin:/bin", self.bin_dir.display());
        let mut command = self.dir.command(["up"].iter().chain(arguments));
        RunOutput::new(command.env_remove("BAO_BIN").env("PATH", path).output().unwrap())
    }
}

impl Drop for FakeCluster {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.bin_dir);
    }
}

#[test]
fn bao_is_found_on_path_and_early_exit_is_reported() {
    let fake = FakeCluster::new();
    let up = &fake.up;
    assert_eq!(up.status, Some(1), "{}", up.err);
    let program = fake.bin_dir.join("bao");
    for words in [&format!("OpenBao 9.9.9 from {}", program.display()), "node-1 exited after it was started"] {
        assert!(up.err.contains(words), "{words} is missing in {}", up.err);
    }
    assert!(fake.dir.text("cluster.json").contains("\"9.9.9\""));
    fake.up(&["--version", "v9.9.9"]).fails_with(&["node-1 exited"]);
}

#[test]
fn port_taken_while_cluster_is_down_is_reported() {
    let fake = FakeCluster::new();
    let port = fake.base + 21;
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let port = port.to_string();
    fake.up(&[]).fails_with(&[&port, "node-2", "keeps its ports"]);
    fake.dir.run(["down"]).fails_with(&[&port, "in use", "No file was removed"]);
    fake.dir.run(["down", "--delete-data"]).fails_with(&[&port]);
    assert!(fake.dir.run(["status"]).out.contains(&format!("port {port} is in use")));
    drop(listener);
    // Unreadable keys are reported differently from missing ones.
    fs::create_dir(fake.dir.file("keys.json")).unwrap();
    assert!(fake.dir.run(["status"]).out.contains("could not read"));
    fake.dir.run(["down"]).ok();
    assert!(fake.dir.file("cluster.json").exists());
}

#[test]
fn processes_are_found_after_folder_is_moved() {
    let fake = FakeCluster::new();
    let (dir, old) = (&fake.dir, fake.dir.path().with_extension("old"));
    let folder = dir.file("node-1");
    // Run a shell under the name `bao`. It treats `server` as a script.
    fs::write(folder.join("server"), "while :; do sleep 0.1; done").unwrap();
    let mut command = Command::new("/bin/sh");
    command.arg0("bao").arg("server").arg(format!("-config={}", folder.join("node.hcl").display()));
    let mut node = command.current_dir(&folder).spawn().unwrap();

    fs::rename(dir.path(), &old).unwrap();
    let pid = node.id().to_string();
    // A new cluster at the old path reports the process, but leaves it running.
    fake.up(&["--version", "9.9.9"]).fails_with(&["node-1", &pid, "moved or deleted", "`down`"]);
    assert!(dir.run(["status"]).out.contains(&format!("process {pid}) runs in a folder that was moved")));
    assert!(node.try_wait().unwrap().is_none(), "the process was not signalled");
    // `down` stops the process when given the folder's new path.
    fs::remove_dir_all(dir.path()).unwrap();
    fs::rename(&old, dir.path().with_extension("moved")).unwrap();
    let moved = dir.path().with_extension("moved");
    let down = Command::new(env!("CARGO_BIN_EXE_ha-cluster")).args(["down", "--dir"]).arg(&moved).status().unwrap();
    assert!(down.success());
    assert!(!node.wait().unwrap().success(), "the process was terminated");
    fs::remove_dir_all(moved).unwrap();
}

#[test]
fn full_disk_is_reported() {
    let fake = FakeCluster::new();
    let folder = fake.dir.path().with_extension("disk");
    fs::create_dir(&folder).unwrap();
    let up = |shell: &str| {
        let script = "mount -t tmpfs -o size=8m tmpfs \"$1\" && exec \"$2\" up --version 9.9.9 --dir \"$1/cluster\"";
        let path = format!("{}:/usr/bin:/bin", fake.bin_dir.display());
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
    // Skip the check on systems that don't allow unprivileged mounts.
    if up("mount -t tmpfs tmpfs \"$1\"").is_ok_and(|output| output.status.success()) {
        RunOutput::new(up("").unwrap()).fails_with(&["the disk of", "is full", "free some space"]);
    }
    fs::remove_dir(folder).unwrap();
}

#[test]
fn missing_or_mismatched_binary_is_reported() {
    let dir = TestDir::without_slot();
    let bao = fake_bao(&dir);
    for (named, arguments, words) in [
        ("/nowhere/bao", vec!["up"], vec!["/nowhere/bao", "BAO_BIN"]),
        ("/bin/sh", vec!["up"], vec!["/bin/sh", "not OpenBao"]),
        (bao.to_str().unwrap(), vec!["up", "--version", "2.6.2"], vec!["2.7.2", "2.6.2", "BAO_BIN"]),
    ] {
        let ran = RunOutput::new(dir.command(arguments).env("BAO_BIN", named).output().unwrap());
        ran.fails_with(&words);
    }
    let mut command = dir.command(["up", "--version", "9.9.9"]);
    let ran = RunOutput::new(command.env_remove("BAO_BIN").env("PATH", "").output().unwrap());
    ran.fails_with(&["OpenBao 9.9.9", "tests/openbao/fetch", "BAO_BIN"]);
    assert!(!dir.file("cluster.json").exists());
    fs::remove_file(bao).unwrap();
}

#[test]
fn unrelated_folder_is_left_untouched() {
    let dir = TestDir::without_slot();
    fs::create_dir(dir.path()).unwrap();
    fs::write(dir.file("keys.json"), "mine").unwrap();
    dir.run(["up"]).fails_with(&["nothing in it was touched", "--dir"]);
    for command in ["down", "status", "env", "logs"] {
        dir.run([command]).fails_with(&["there is no cluster in"]);
    }
    dir.run(["down", "--delete-data"]).fails_with(&["there is no cluster in"]);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    assert_eq!(dir.text("keys.json"), "mine");
}

#[test]
fn invalid_cluster_json_is_left_untouched() {
    let dir = TestDir::without_slot();
    fs::create_dir(dir.path()).unwrap();
    for (text, word) in [("", "EOF"), ("{\"format\": 3}", "format 3"), ("[1]", "can't be parsed")] {
        fs::write(dir.file("cluster.json"), text).unwrap();
        for arguments in [vec!["up"], vec!["status"], vec!["down", "--delete-data"]] {
            dir.run(arguments).fails_with(&[word, "nothing was changed"]);
        }
        assert_eq!(dir.text("cluster.json"), text);
    }
}

#[test]
fn unwritable_stderr_does_not_panic() {
    let dir = TestDir::without_slot();
    let (reader, closed_pipe) = std::io::pipe().unwrap();
    drop(reader);
    let mut outputs = vec![Stdio::from(closed_pipe)];
    if cfg!(target_os = "linux") {
        outputs.push(fs::File::options().write(true).open("/dev/full").unwrap().into());
    }
    for output in outputs {
        let mut command = dir.command(["up", "--version", "9.9.9"]);
        let status = command.env_remove("BAO_BIN").env("PATH", "").stderr(output).status().unwrap();
        assert_eq!(status.code(), Some(1), "the failure is the missing binary, not a panic");
    }
}

#[test]
fn exit_status_is_2_for_invalid_arguments_and_0_for_help() {
    let dir = TestDir::without_slot();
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
        let ran = dir.run(&wrong);
        assert_eq!(ran.status, Some(2), "{wrong:?}");
        assert!(!ran.err.contains('\u{1b}'));
    }
    let help = dir.run(["--help"]).ok().out;
    assert!(help.contains("exit status") && help.contains("step-down"), "{help}");
    assert!(!dir.path().exists());
    for wrong in [["--name", "../other"], ["--name", ""], ["--dir", ""], ["--dir", "/tmp/a$b"]] {
        let ran = Command::new(env!("CARGO_BIN_EXE_ha-cluster")).arg("up").args(wrong).output().unwrap();
        assert_eq!(ran.status.code(), Some(2), "{wrong:?} {}", String::from_utf8_lossy(&ran.stderr));
    }
}
