//! Checks read-after-write consistency through Traefik, HAProxy and Envoy, configured from examples/deploy, while one
//! node is sealed, another is dead, or both. Before that, several processes share secrets through each of them.
//!
//! Only addresses, ports and paths are replaced in those files, and only on lines that end in `# change`.

use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use std::{env, fs};

use baokit::Client;
use ha_cluster::{Cluster, Error, Result};
use serde_json::json;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use crate::cluster::{MOUNT, has_index, until, until_healthy};
use crate::plain_client::PlainClient;
use crate::reads::{WRITERS, write_and_read};
use crate::shared::through;
use crate::{Report, progress};

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/deploy");

/// How long a load balancer may take to detect which nodes are healthy.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// How many consecutive connections must reach a healthy node. Round-robin balancing spreads them over all backends.
const CONNECTIONS: usize = 20;

/// The length of the history that Porcupine checks, relative to the number of writes.
const CALLS_PER_WRITE: u64 = 20;

/// A name with the characters that load balancers tend to reject or rewrite.
const SPECIAL_NAME: &str = "a#b%c?d;e+f=g&h@ü";

/// A load balancer that runs until this value is dropped.
struct Proxy {
    name: &'static str,
    url: String,
    client: Client,
    _process: Child,
}

/// Writes and reads `writes` times through each load balancer, in each degraded state that leaves the cluster a quorum.
///
/// # Errors
/// Fails if a load balancer doesn't start or route correctly, or if the cluster doesn't start or recover.
pub async fn proxies(cluster: &Cluster, writes: u64) -> Result<Report> {
    let plain = PlainClient::new(cluster)?;
    until_healthy(cluster).await?;
    let proxies = start(cluster)?;
    wait_for_healthy_routing(&plain, &proxies).await?;
    for proxy in &proxies {
        check_special_name(proxy).await?;
    }

    let (mut report, mut parts) = (Report::default(), Vec::new());
    if has_index(cluster) {
        for Proxy { name, url, .. } in &proxies {
            parts
                .push(format!("shared, {}", through(cluster, name, url, CALLS_PER_WRITE * writes, &mut report).await?));
        }
    }
    let first = until_healthy(cluster).await?;
    let mut round = async |state: &str| {
        for (name, tally) in read_through(&proxies, state, writes).await? {
            tally.violations.iter().for_each(|text| report.violation(text));
            progress(format_args!("{name}: {tally}"));
            parts.push(format!("{name}: {tally}"));
        }
        // Check the routing directly, because the client's retries would hide a route to a failed node.
        wait_for_healthy_routing(&plain, &proxies).await
    };
    if !plain.seal(first).await {
        return Err(Error::new(format!("{first} could not be sealed"), "see its log"));
    }
    round("one node sealed").await?;
    let second = if cluster.nodes().count() > 3 {
        let leader = cluster.leader().await?;
        cluster.kill(leader).await?;
        round("one sealed, one dead").await?;
        cluster.start(first).await?;
        leader
    } else {
        cluster.start(first).await?;
        let leader = until_healthy(cluster).await?;
        cluster.kill(leader).await?;
        leader
    };
    round("one node dead").await?;
    cluster.start(second).await?;
    report.summary = format!("proxies on {}: {}; {} violations", cluster.version(), parts.join("; "), report.count);
    Ok(report)
}

/// Runs the read-after-write check through all load balancers concurrently.
async fn read_through(proxies: &[Proxy], state: &str, writes: u64) -> Result<Vec<(String, crate::reads::Tally)>> {
    let mut tasks = JoinSet::new();
    for proxy in proxies {
        let (name, client) = (format!("{}, {state}", proxy.name), proxy.client.clone());
        tasks.spawn(async move {
            let clients = vec![(client.clone(), client); WRITERS];
            write_and_read(&name, &clients, false, writes).await.map(|tally| (name, tally))
        });
    }
    tasks.join_all().await.into_iter().collect()
}

async fn wait_for_healthy_routing(plain: &PlainClient, proxies: &[Proxy]) -> Result<()> {
    for Proxy { name, url, .. } in proxies {
        let what = format!("{name} routes only to healthy nodes");
        until(DETECTION_TIMEOUT, &what, async || {
            for _ in 0..CONNECTIONS {
                if !plain.is_served(url).await {
                    return Ok(false);
                }
            }
            Ok(true)
        })
        .await?;
    }
    Ok(())
}

/// Writes, lists and reads a secret with special characters in its name.
async fn check_special_name(proxy: &Proxy) -> Result<()> {
    let (folder, secrets) = (format!("odd/{}", proxy.name), proxy.client.kv2(MOUNT));
    let path = format!("{folder}/{SPECIAL_NAME}");
    secrets.write(&path, json!({ "v": 1 })).await?;
    // Poll, because a lagging standby may not list the secret yet.
    until(DETECTION_TIMEOUT, "a new secret is listed", async || {
        Ok(secrets.list(&folder)?.next().await?.is_some_and(|names| names == [SPECIAL_NAME]))
    })
    .await?;
    secrets.read(&path).await?;
    Ok(())
}

fn start(cluster: &Cluster) -> Result<Vec<Proxy>> {
    let folder = cluster.path().join("proxies");
    let dynamic = folder.join("dynamic");
    fs::create_dir_all(&dynamic).map_err(|error| unwritable(&dynamic, &error))?;
    // The three ports after the cluster's load balancer are reserved for the cluster, but unused.
    let url = cluster.balancer_url();
    let base: u16 = url.rsplit(':').next().and_then(|port| port.parse().ok()).unwrap_or_default();
    let (haproxy, traefik, envoy) = (base + 1, base + 2, base + 3);

    let text = |path: &Path| path.display().to_string();
    let (ca, dynamic) = (text(&cluster.ca_file()), text(&dynamic));
    // Reuse a node's certificate, which is valid for localhost.
    let (certificate, key) =
        (text(&cluster.path().join("node-1/tls.crt")), text(&cluster.path().join("node-1/tls.key")));
    let write = |name: &str, to: &str, own: &[(&str, &str)]| {
        let file = folder.join(to);
        fs::write(&file, render_config(name, cluster, own)?).map_err(|error| unwritable(&file, &error))?;
        Ok::<_, Error>(file)
    };

    // Remove HAProxy's user and group settings, which require root.
    let own = [(":8200", &*format!("127.0.0.1:{haproxy}")), ("/etc/haproxy/openbao-ca.crt", &ca)];
    let config =
        write("haproxy.cfg", "haproxy.cfg", &[&own[..], &[("user haproxy", ""), ("group haproxy", "")]].concat())?;
    let haproxy = proxy(cluster, "HAProxy", "HAPROXY_BIN", haproxy, &["-f".into(), config.into()])?;

    let own = [("openbao.internal", "localhost"), ("/etc/traefik/openbao-ca.crt", &ca)];
    let files = [("/etc/traefik/tls.crt", &*certificate), ("/etc/traefik/tls.key", &key)];
    write("traefik-openbao.yaml", "dynamic/openbao.yaml", &[own, files].concat())?;
    let own = [(":443", &*format!("127.0.0.1:{traefik}")), ("/etc/traefik/dynamic", &dynamic)];
    let config = write("traefik.yaml", "traefik.yaml", &own)?;
    let traefik = proxy(cluster, "Traefik", "TRAEFIK", traefik, &["--configFile".into(), config.into()])?;

    let own = [("0.0.0.0", "127.0.0.1"), ("8200", &*envoy.to_string()), ("/etc/envoy/openbao-ca.crt", &ca)];
    let files = [("/etc/envoy/tls.crt", &*certificate), ("/etc/envoy/tls.key", &key)];
    let config = write("envoy.yaml", "envoy.yaml", &[&own[..], &files].concat())?;
    let no_hot_restart = "--disable-hot-restart".into();
    let envoy = proxy(cluster, "Envoy", "ENVOY", envoy, &["-c".into(), config.into(), no_hot_restart])?;
    Ok(vec![haproxy, traefik, envoy])
}

/// Returns a file from examples/deploy with the `own` replacements applied and one backend line per node.
fn render_config(name: &str, cluster: &Cluster, own: &[(&str, &str)]) -> Result<String> {
    let wrong = |what: String| Error::new(format!("examples/deploy/{name}: {what}"), "fix the file or this test");
    let text = fs::read_to_string(Path::new(FILES).join(name)).map_err(|error| wrong(error.to_string()))?;
    for (from, _) in own {
        if !text.lines().any(|line| line.ends_with("# change") && line.contains(from)) {
            return Err(wrong(format!("no line with {from} ends in \"# change\"")));
        }
    }
    let mut lines = Vec::new();
    for line in text.lines() {
        if !line.ends_with("# change") {
            if !line.trim_start().starts_with('#') && (line.contains(".internal") || line.contains("/etc/")) {
                return Err(wrong(format!("this line must end in \"# change\": {line}")));
            }
            lines.push(line.to_owned());
        } else if line.contains("openbao-1.internal") {
            for (id, url) in cluster.nodes() {
                let (_, port) = url.rsplit_once(':').unwrap_or_default();
                let line = line.replace("openbao-1.internal:8200", &format!("127.0.0.1:{port}"));
                let line = line.replace("openbao-1.internal", "localhost").replace("8200", port);
                lines.push(line.replace("openbao-1", &id.to_string()));
            }
        } else if !line.contains("openbao-2.internal") && !line.contains("openbao-3.internal") {
            lines.push(own.iter().fold(line.to_owned(), |line, (from, to)| line.replace(from, to)));
        }
    }
    Ok(lines.join("\n") + "\n")
}

/// Starts a load balancer, using the binary in the environment variable `variable`, or else the one on the PATH.
fn proxy(cluster: &Cluster, name: &'static str, variable: &str, port: u16, arguments: &[OsString]) -> Result<Proxy> {
    let url = format!("https://localhost:{port}");
    let client = cluster.client_builder()?.urls([url.clone()]).build()?;
    let program = env::var_os(variable).unwrap_or_else(|| name.to_lowercase().into());
    let log = cluster.path().join("proxies").join(format!("{name}.log"));
    let output = fs::File::create(&log).map_err(|error| unwritable(&log, &error))?;
    // Add the `sbin` directories, where Debian installs HAProxy: they aren't on every user's PATH.
    let path = format!("{}:/usr/local/sbin:/usr/sbin", env::var("PATH").unwrap_or_default());
    let mut command = Command::new(&program);
    command.args(arguments).env("PATH", path).stdin(Stdio::null()).stdout(Stdio::null()).stderr(output);
    let process = command.kill_on_drop(true).spawn().map_err(|error| {
        let next = format!(
            "install it, or set {variable} to its path; tests/deployment/proxies/requirements.txt has Traefik and Envoy"
        );
        Error::new(format!("{} can't be started: {error}", program.display()), next)
    })?;
    Ok(Proxy { name, url, client, _process: process })
}

fn unwritable(path: &Path, error: &std::io::Error) -> Error {
    Error::new(format!("{} can't be written: {error}", path.display()), "free some space")
}
