//! The CA is replaced twice while clients write and read: by `rotate-certs`, which is killed on the way, and by `up`,
//! because the CA ends soon. No client may see an error.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "the helpers of tests fail by panicking, as tests do"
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
use ha_cluster::Cluster;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, date_time_ymd};
use support::{Place, Ran};
use tokio::task::JoinHandle;

/// A CA that ends in 50 days, and its key.
fn ends_soon() -> (String, String) {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "ends soon");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let now = date_time_ymd(1970, 1, 1) + SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    params.not_before = now - Duration::from_secs(3600);
    params.not_after = now + Duration::from_secs(50 * 24 * 3600);
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

/// Writes and reads until it is told to end, and returns how often.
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

/// Which of the CAs in `ca.crt` sign what the nodes show: each is tried alone.
async fn in_use(cluster: &Cluster) -> Vec<bool> {
    let text = cluster.ca_pem().unwrap();
    let mut found = Vec::new();
    for pem in text.split_inclusive("-----END CERTIFICATE-----\n") {
        let mut signs = true;
        for (_, url) in cluster.nodes().chain([(cluster.nodes().next().unwrap().0, cluster.balancer_url())]) {
            let client = Client::builder().url(url).ca_pem(pem).without_credential().deadline(Duration::from_secs(2));
            signs &= client.build().unwrap().sys().seal_status().await.is_ok();
        }
        found.push(signs);
    }
    found
}

/// The commands that are printed for other hosts. The `ssh` here only writes down what it was asked for.
fn on_other_hosts(place: &Place, cluster: &Cluster) {
    let folder = place.file("hosts");
    fs::create_dir(&folder).unwrap();
    let ca = folder.join("ca.crt");
    fs::copy(cluster.ca_file(), &ca).unwrap();
    // The address of one node is enough.
    let url = cluster.urls().pop().unwrap();
    let ask = |more: &[&str]| {
        let mut command = place.command(["rotate-certs", "--url", &url].iter().chain(more));
        command.env("OPENBAO_CACERT", &ca).env("OPENBAO_TOKEN", cluster.root_token().unwrap().expose_str().unwrap());
        Ran::new(command.output().unwrap())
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
    let first = ask(&[]).ok().out;
    assert_eq!(
        first.matches("signed by OU=CA of ").count() + first.matches("signed by CN=baokit").count(),
        3,
        "{first}"
    );
    assert_eq!(ask(&["--check"]).status, Some(0));
    // An intermediate CA in the file is no sign of a change that is under way.
    let request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout unused.key";
    run(&format!("{request} -CA ../ca.crt -CAkey ../ca.key -subj /CN=intermediate >> ca.crt"));
    let said = ask(&[]).ok().out;
    assert!(said.contains("holds an intermediate CA") && said.lines().all(|line| line.starts_with('#')), "{said}");
    ask(&["--check"]).ok();
    // As some editors save it.
    fs::write(&ca, cluster.ca_pem().unwrap().trim_end()).unwrap();
    run(&first);
    assert_eq!(ask(&["--check"]).status, Some(1), "no node uses the new CA");
    let second = ask(&[]).ok().out;
    run(&format!("mv ca-new.key away\n{second}mv away ca-new.key"));
    assert_eq!(reloads(), 0, "there was nothing to load");
    run(&second);
    assert_eq!(reloads(), 3, "{second}");
    run("openssl verify -x509_strict -CAfile ca.crt tls.crt && openssl verify -CAfile ca.crt ca-new.crt");
    run("openssl x509 -checkip 127.0.0.1 -noout -in tls.crt | grep 'does match'");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_work_while_the_ca_is_replaced() {
    let place = Place::new().await;
    place.run(["up"]).ok();
    let cluster = place.open();
    place.run(["kill", "node-3"]).ok();
    place.run(["rotate-certs"]).refused(&["node-3 is down", "no certificate was changed"]);
    place.run(["up"]).ok();
    assert_eq!(in_use(&cluster).await, [true]);

    on_other_hosts(&place, &cluster);

    let end = Arc::new(AtomicBool::new(false));
    let mut workers = Vec::new();
    for number in 0..4 {
        let builder = cluster.client_builder().unwrap();
        // Half of them through HAProxy. A pool of one connection for two operations has them connect again and again.
        let builder = if number % 2 == 0 { builder.urls([cluster.balancer_url()]) } else { builder };
        let client = builder.pool_size(1).build().unwrap();
        for part in ["a", "b"] {
            workers.push(work(format!("{number}{part}"), client.clone(), end.clone()));
        }
    }

    // As after `--prepare`, but the next CA ends soon.
    let (pem, key) = ends_soon();
    let add = |name: &str, text: &str| {
        let beside = place.file("beside");
        fs::write(&beside, place.text(name) + text).unwrap();
        fs::rename(beside, place.file(name)).unwrap();
    };
    add("ca.key", &key);
    add("ca.crt", &pem);
    let prepared = place.run(["rotate-certs", "--prepare"]).ok().err;
    assert!(prepared.contains("clients trust both"), "{prepared}");
    assert_eq!(in_use(&cluster).await, [true, false]);

    let mut child = place.command(["rotate-certs"]).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.take_while(|line| !line.contains("node-1 shows")).count() > 3);
    child.kill().unwrap();
    child.wait().unwrap();
    // A stall of this test may have let it finish.
    if cluster.ca_pem().unwrap() != pem {
        let rest = place.run(["rotate-certs"]).ok().err;
        assert!(rest.contains("    ok  certificates   node-1 shows"), "{rest}");
    }
    assert_eq!((in_use(&cluster).await, cluster.ca_pem().unwrap()), (vec![true], pem.clone()));

    let up = place.run(["up"]).ok().err;
    assert!(up.contains("the old CA is gone"), "{up}");
    assert_eq!(in_use(&cluster).await, [true]);
    assert_ne!(cluster.ca_pem().unwrap(), pem);
    // As if it had been interrupted just before its end.
    fs::write(place.file("ca.key"), key + &place.text("ca.key")).unwrap();
    assert!(!place.run(["up"]).ok().err.contains("CA is gone"));
    assert_eq!(place.text("ca.key").matches("BEGIN").count(), 1, "the next `rotate-certs` makes a new CA");

    end.store(true, Ordering::Relaxed);
    let mut counts = Vec::new();
    for worker in workers {
        counts.push(worker.await.unwrap());
    }
    println!("written and read while the CA was replaced: {counts:?}");
    assert!(counts.iter().all(|count| *count > 10), "{counts:?}");
}
