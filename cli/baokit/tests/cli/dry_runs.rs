//! What dry runs and real runs write to the log of a real server with Raft storage.
//!
//! `--nocapture` prints the figures.

use serde_json::{Map, Value, json};

use crate::cluster::raft_server;
use crate::support::{Real, api};

const SECRETS: u64 = 20;

#[test]
fn dry_runs_write_no_raft_entries() {
    let real = server_with_secrets();
    // Each of these states has its own kind of confirmation in a real run.
    for folder in ["app", "equal"] {
        real.post(&format!("secret/metadata/{folder}/0"), json!({"delete_version_after": "24h"}));
        real.put(&format!("{folder}/0"), data());
        api(real.server.address(), "DELETE", &format!("secret/data/{folder}/1"), Value::Null);
    }
    real.put("equal/2", json!({"password": "other"}));
    api(real.server.address(), "DELETE", "secret/data/equal/3", Value::Null);

    for line in [
        "import secret/equal/ secrets.json",
        "import secret/missing/ secrets.json",
        "copy -r --overwrite secret/app/ secret/equal/",
        "copy -r secret/app/ secret/missing/",
        "move -r --overwrite secret/app/ secret/equal/",
        "move -r secret/app/ secret/missing/",
        "delete -r secret/app/",
        "undelete -r secret/app/ --within 1h",
        "destroy --all secret/app/0",
    ] {
        // The server also writes entries of its own, so one run without any is the proof.
        let line = format!("{line} --dry-run");
        assert!((0..3).any(|_| raft_entries(&real, &line) == 0), "{line}");
    }
}

#[test]
fn real_runs_confirm_that_secrets_are_unchanged() {
    let real = server_with_secrets();
    // Neither has anything to write, so the entries are those of strong reads.
    for line in ["import secret/equal/ secrets.json", "copy -r secret/app/ secret/equal/"] {
        assert!(raft_entries(&real, line) >= 2 * SECRETS, "{line}");
    }
    assert_eq!(real.metadata("equal/0")["current_version"], 1);
}

/// Returns a server with the same secrets in `app/`, in `equal/` and in the file `secrets.json`.
fn server_with_secrets() -> Real {
    let real = raft_server();
    real.write("secret/ready", json!({"key": "value"}));
    let secrets: Map<_, _> = (0..SECRETS).map(|number| (number.to_string(), data())).collect();
    for (name, data) in &secrets {
        real.put(&format!("app/{name}"), data.clone());
        real.put(&format!("equal/{name}"), data.clone());
    }
    real.fixture.file("secrets.json", Value::Object(secrets).to_string());
    real
}

fn data() -> Value {
    json!({"password": "marker"})
}

/// Runs a command line, and returns how many entries the server has committed meanwhile.
fn raft_entries(real: &Real, line: &str) -> u64 {
    let index = || api(real.server.address(), "GET", "sys/leader", Value::Null)["raft_committed_index"].as_u64();
    let before = index().unwrap();
    real.run(&line.split(' ').collect::<Vec<_>>()).success();
    let entries = index().unwrap() - before;
    println!("{line}: {entries} Raft entries");
    entries
}
