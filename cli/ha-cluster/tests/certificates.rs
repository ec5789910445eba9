//! Rotates the CA twice while clients read and write: first with `rotate-certs`, which is killed midway, then with
//! `up`, because the new CA expires soon. No client may see an error.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "test helpers fail by panicking"
)]

mod support;

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use baokit::Client;
use baokit_openbao::{Proxy, free_address};
use ha_cluster::Cluster;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, date_time_ymd};
use support::{RunOutput, TestDir};
use tokio::task::JoinHandle;

/// Returns a CA that expires in 50 days, and its key.
fn expiring_ca() -> (String, String) {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "ends soon");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let now = date_time_ymd(1970, 1, 1) + SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    params.not_before = now - Duration::from_secs(3600);
    params.not_after = now + Duration::from_secs(50 * 24 * 3600);
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

/// Writes and reads until `end` is set, and returns the number of iterations.
fn work(name: String, client: Client, end: Arc<AtomicBool>) -> JoinHandle<usize> {
    tokio::spawn(async move {
        let uri = format!("openbao+kv2://secret/certificates/{name}#value");
        let mut count = 0;
        while !end.load(Ordering::Relaxed) {
            let value = format!("{name} {count}");
            client.write(&uri, value.as_str()).await.unwrap_or_else(|error| panic!("{name}, write {count}: {error}"));
            let read = client.read(&uri).await.unwrap_or_else(|error| panic!("{name}, read {count}: {error}"));
            assert_eq!(read.expose_str().unwrap(), value);
            count += 1;
        }
        count
    })
}

/// Returns, for each CA in `ca.crt`, whether it alone is enough to verify all nodes.
async fn in_use(cluster: &Cluster) -> Vec<bool> {
    let text = cluster.ca_pem().unwrap();
    let mut found = Vec::new();
    for pem in text.split_inclusive("-----END CERTIFICATE-----\n") {
        let mut signs = true;
        for (_, url) in cluster.nodes().chain([(cluster.nodes().next().unwrap().0, cluster.balancer_url())]) {
            let client = Client::builder().url(url).ca_pem(pem).without_credential().timeout(Duration::from_secs(2));
            signs &= client.build().unwrap().sys().seal_status().await.is_ok();
        }
        found.push(signs);
    }
    found
}

/// Runs the commands printed for a remote cluster, with a fake `ssh` that logs its arguments.
fn check_remote_rotation(dir: &TestDir, cluster: &Cluster) {
    let folder = dir.file("hosts");
    fs::create_dir(&folder).unwrap();
    let ca = folder.join("ca.crt");
    fs::copy(cluster.ca_file(), &ca).unwrap();
    // The address of one node is enough.
    let url = cluster.urls().pop().unwrap();
    let check = |more: &[&str]| {
        let mut command = dir.command(["rotate-certs", "--url", &url].iter().chain(more));
        command.env("OPENBAO_CACERT", &ca).env("OPENBAO_TOKEN", cluster.root_token().unwrap().expose_str().unwrap());
        RunOutput::new(command.output().unwrap())
    };
    let ssh = folder.join("ssh");
    fs::write(&ssh, "#!/bin/sh\ncat > /dev/null\necho \"$@\" >> asked\n").unwrap();
    fs::set_permissions(&ssh, fs::Permissions::from_mode(0o700)).unwrap();
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
    let run = |script: &str| {
        let mut command = Command::new("sh");
        let ran = command.args(["-c", script]).env("PATH", &path).current_dir(&folder).output().unwrap();
        assert!(ran.status.success(), "{script}\n{}", String::from_utf8_lossy(&ran.stderr));
    };
    let reloads = || fs::read_to_string(folder.join("asked")).unwrap().matches("systemctl reload openbao").count();
    let first = check(&[]).ok().out;
    assert_eq!(
        first.matches("signed by OU=CA of ").count() + first.matches("signed by CN=baokit").count(),
        3,
        "{first}"
    );
    assert_eq!(check(&["--check"]).status, Some(0));
    // An intermediate CA in the file doesn't mean that a rotation is in progress.
    let request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout unused.key";
    run(&format!("{request} -CA ../ca.crt -CAkey ../ca.key -subj /CN=intermediate >> ca.crt"));
    let output = check(&[]).ok().out;
    assert!(
        output.contains("contains an intermediate CA") && output.lines().all(|line| line.starts_with('#')),
        "{output}"
    );
    check(&["--check"]).ok();
    // Some editors strip the final newline.
    fs::write(&ca, cluster.ca_pem().unwrap().trim_end()).unwrap();
    run(&first);
    assert_eq!(check(&["--check"]).status, Some(1), "no node uses the new CA");
    let second = check(&[]).ok().out;
    run(&format!("mv ca-new.key away\n{second}mv away ca-new.key"));
    assert_eq!(reloads(), 0, "there was nothing to load");
    run(&second);
    assert_eq!(reloads(), 3, "{second}");
    run("openssl verify -x509_strict -CAfile ca.crt tls.crt && openssl verify -CAfile ca.crt ca-new.crt");
    run("openssl x509 -checkip 127.0.0.1 -noout -in tls.crt | grep 'does match'");

    // Swap the CAs, so that the nodes have the newest one. A load balancer with tls.crt then has the old one.
    run("cat ca-new.crt ../ca.crt > ca.crt && cat tls.crt tls.key > balancer.pem");
    check(&["--check"]).ok();
    let (address, pem) = (free_address().unwrap(), folder.join("balancer.pem"));
    let node = url.trim_start_matches("https://");
    let rules = format!("bind {address} ssl crt {}\n server node {node} ssl verify none", pem.display());
    let _balancer = Proxy::haproxy(free_address().unwrap(), &[], &rules).unwrap();
    let balancer = format!("https://{address}");
    let output = check(&["--url", &balancer]).ok().out;
    assert!(output.contains(&format!("{balancer} still has")) && !output.contains("Remove the old"), "{output}");
    assert_eq!(check(&["--url", &balancer, "--check"]).status, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_see_no_errors_during_ca_rotation() {
    let dir = TestDir::new().await;
    dir.run(["up"]).ok();
    let cluster = dir.open();
    dir.run(["kill", "node-3"]).ok();
    dir.run(["rotate-certs"]).fails_with(&["node-3 is down", "no certificate was changed"]);
    dir.run(["up"]).ok();
    assert_eq!(in_use(&cluster).await, [true]);

    check_remote_rotation(&dir, &cluster);

    let end = Arc::new(AtomicBool::new(false));
    let mut workers = Vec::new();
    for number in 0..4 {
        let builder = cluster.client_builder().unwrap();
        // Half of the clients use HAProxy. Each client's two workers share a pool of one connection, which forces
        // frequent handshakes.
        let builder = if number % 2 == 0 { builder.urls([cluster.balancer_url()]) } else { builder };
        let client = builder.pool_size(1).build().unwrap();
        for part in ["a", "b"] {
            workers.push(work(format!("{number}{part}"), client.clone(), end.clone()));
        }
    }

    // Simulate `--prepare` with a new CA that expires soon.
    let (pem, key) = expiring_ca();
    let add = |name: &str, text: &str| {
        let other = dir.file("beside");
        fs::write(&other, dir.text(name) + text).unwrap();
        fs::rename(other, dir.file(name)).unwrap();
    };
    add("ca.key", &key);
    add("ca.crt", &pem);
    let prepared = dir.run(["rotate-certs", "--prepare"]).ok().err;
    assert!(prepared.contains("clients trust both"), "{prepared}");
    assert_eq!(in_use(&cluster).await, [true, false]);

    let mut child = dir.command(["rotate-certs"]).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.take_while(|line| !line.contains("node-1 presents")).count() > 3);
    child.kill().unwrap();
    child.wait().unwrap();
    // If this test stalled, the rotation may have finished before the kill.
    if cluster.ca_pem().unwrap() != pem {
        let rest = dir.run(["rotate-certs"]).ok().err;
        assert!(rest.contains("    ok  certificates   node-1 presents"), "{rest}");
    }
    assert_eq!((in_use(&cluster).await, cluster.ca_pem().unwrap()), (vec![true], pem.clone()));

    let up = dir.run(["up"]).ok().err;
    assert!(up.contains("removed the old CA"), "{up}");
    assert_eq!(in_use(&cluster).await, [true]);
    assert_ne!(cluster.ca_pem().unwrap(), pem);
    // Simulate an interruption just before the last step.
    fs::write(dir.file("ca.key"), key + &dir.text("ca.key")).unwrap();
    assert!(!dir.run(["up"]).ok().err.contains("removed the old CA"));
    assert_eq!(dir.text("ca.key").matches("BEGIN").count(), 1, "the next `rotate-certs` creates a new CA");

    end.store(true, Ordering::Relaxed);
    let mut counts = Vec::new();
    for worker in workers {
        counts.push(worker.await.unwrap());
    }
    println!("written and read while the CA was replaced: {counts:?}");
    assert!(counts.iter().all(|count| *count > 10), "{counts:?}");
}
