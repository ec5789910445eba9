//! `search` and `rotations` on a store of ordinary size, with the policy of examples/deploy.

use std::thread;
use std::time::Duration;

use serde_json::json;

use crate::proxy::{Hook, Proxy};
use crate::support::{BINARY, Launch, Real};

const POLICY: &str = include_str!("../../../../examples/deploy/policy.hcl");
const COMMANDS: [&[&str]; 2] = [&["search", "secret/app/", "payments"], &["rotations", "secret/app/"]];
const PER_FOLDER: usize = 10;
/// One of this many secrets has the owner and a rotation stamp.
const MARKED_EVERY: usize = 100;
/// Runs its arguments, and prints their cost to standard error.
const MEASURE: &str = r#"
import resource, subprocess, sys, time
start = time.monotonic()
status = subprocess.run(sys.argv[1:], timeout=1500).returncode
peak = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024
print(f"{time.monotonic() - start:.1f} s, {peak} MiB", file=sys.stderr)
sys.exit(status)
"#;

/// `BAOKIT_TEST_SECRETS` sets the size of the store.
#[test]
fn search_by_owner_and_rotations_are_complete() {
    let count = std::env::var("BAOKIT_TEST_SECRETS").map_or(5000, |count| count.parse().unwrap());
    let real = Real::new();
    fill(&real, count);
    let token = real.token(POLICY);
    for arguments in COMMANDS {
        let before = requests(&real);
        let mut command = real.fixture.program("python3");
        command.args(["-c", MEASURE, BINARY]).args(arguments).env("BAO_ADDR", real.server.url());
        // A large store takes longer than `finish` waits.
        let output = command.env("BAO_TOKEN", &token).output().unwrap();
        let [printed, cost] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        assert!(output.status.success(), "{cost}");
        assert_eq!(printed.matches("openbao+kv2://secret/app/").count(), count / MARKED_EVERY);
        println!("{} of {count} secrets: {} requests, {}", arguments[0], requests(&real) - before, cost.trim());
    }

    let narrow: Vec<_> = POLICY.lines().filter(|line| !line.contains("detailed-metadata")).collect();
    let token = real.token(&narrow.join("\n"));
    for (arguments, code) in COMMANDS.into_iter().zip([1, 2]) {
        let output = real.command(arguments).env("BAO_TOKEN", &token).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{error}");
        assert!(error.contains("list on secret/detailed-metadata/app/*") && error.contains("OpenBao 2.2"), "{error}");
    }
}

#[test]
fn timeout_that_is_set_covers_the_whole_search() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    (0..20).for_each(|index| real.put(&format!("app/{index}/db"), json!({})));
    let delay = |_, _: &str| thread::sleep(Duration::from_millis(100));
    proxy.reset(Hook::Before(Box::new(delay)));
    let mut command = proxy.carry(real.command(&["search", "secret/app/"]));
    command.env("OPENBAO_TIMEOUT", "1").finish().failure(5, "DEADLINE_EXCEEDED");
}

#[test]
#[ignore = "takes over 30 s; `tests/run cli-tools` runs it"]
fn default_timeout_applies_to_each_page() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    (0..64).for_each(|index| real.put(&format!("app/{index}"), json!({})));
    real.post("secret/metadata/app/9", json!({"custom_metadata": {"owner": "payments"}}));
    // Without detailed lists, the search reads each secret's metadata, and the proxy forwards one at a time.
    let token = real.token(r#"path "secret/metadata/app/*" { capabilities = ["read", "list"] }"#);
    let delay = |_, _: &str| thread::sleep(Duration::from_millis(500));
    proxy.reset(Hook::Before(Box::new(delay)));
    let mut command = proxy.carry(real.command(&["search", "secret/app/", "payments"]));
    assert_eq!(command.env("BAO_TOKEN", token).finish().success().trim(), "openbao+kv2://secret/app/9");
    assert!(proxy.count() > 60);
}

fn fill(real: &Real, count: usize) {
    for index in 0..count {
        let path = format!("app/{}/{index}", index / PER_FOLDER);
        real.put(&path, json!({"password": "marker"}));
        if index.is_multiple_of(MARKED_EVERY) {
            let custom = json!({"owner": "payments", "baokit_rotated#password": "2020-01-01T00:00:00Z"});
            real.post(&format!("secret/metadata/{path}"), json!({"custom_metadata": custom}));
        }
    }
}

/// Returns how many requests the server has handled, by its own count.
fn requests(real: &Real) -> u64 {
    let reply = baokit_openbao::wire::exchange(
        real.server.address(),
        "GET",
        "/v1/sys/metrics?format=prometheus",
        &[("X-Vault-Token".to_owned(), "root".to_owned())],
        b"",
    );
    let text = String::from_utf8(reply.unwrap().body).unwrap();
    let count = text.lines().find_map(|line| line.strip_prefix("vault_core_handle_request_count "));
    count.unwrap().parse().unwrap()
}
