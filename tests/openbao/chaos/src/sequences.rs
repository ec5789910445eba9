//! Two clients take turns on a healthy cluster, and each call starts when the previous one has returned. Every result
//! is therefore known in advance.

use std::fs;
use std::sync::atomic::Ordering;
use std::time::Duration;

use baokit::Client;
use baokit::sys::MountConfig;
use ha_cluster::{Cluster, Error, NodeId, Result};
use serde_json::json;

use crate::Report;
use crate::attempts::{Attempt, FELL_BACK, until_conclusive};
use crate::cluster::{MOUNT, has_index, new_folder, repair, until};
use crate::log::REQUESTS;
use crate::plain_client::PlainClient;
use crate::process::{Call, Consistency, Op, Process, Reply, Variables, standbys_first};

/// How long a new secret or mount may take to reach every node.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(30);

/// One client makes a change, and the other immediately depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sequence {
    /// Destroys with plain HTTP. On OpenBao 2.6, baokit verifies a destruction, which lets the standbys catch up.
    PlainDestroyThenWrite,
    DestroyThenWrite,
    DeleteThenRotate,
    RotateTwice,
    CreateThenPatch,
    RotateThenRead,
    CreateThenRead,
}

/// A result that differs from the expected one.
struct Wrong {
    text: String,
    cause: Cause,
}

/// What could explain a wrong result, other than a bug.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Nothing,
    Election,
    FallbackOrElection,
}

impl Sequence {
    const CHANGES: [Self; 5] = [
        Self::PlainDestroyThenWrite,
        Self::DestroyThenWrite,
        Self::DeleteThenRotate,
        Self::RotateTwice,
        Self::CreateThenPatch,
    ];
    const READS: [Self; 2] = [Self::RotateThenRead, Self::CreateThenRead];

    fn creates(self) -> bool {
        matches!(self, Self::CreateThenPatch | Self::CreateThenRead)
    }

    /// Runs the sequence, and returns the first wrong result. Unless the sequence creates the secret, every node has
    /// its version 1, with the key `old`.
    async fn run(
        self,
        plain: &PlainClient,
        [first, second]: [&Process; 2],
        folder: &str,
        secret: &str,
    ) -> Result<Option<Wrong>> {
        let call = |op| Call::new(op, folder, secret);
        let (change, version) = match self {
            Self::PlainDestroyThenWrite | Self::DestroyThenWrite => (call(Op::Destroy).version(1), 0),
            Self::DeleteThenRotate => (call(Op::Delete), 0),
            Self::RotateTwice | Self::RotateThenRead => (call(Op::Rotate).key("old"), 2),
            Self::CreateThenPatch | Self::CreateThenRead => (call(Op::Put).key("old"), 1),
        };
        let mut steps = Vec::new();
        if self == Self::PlainDestroyThenWrite {
            plain.destroy(&change.path(), change.version).await?;
        } else {
            steps.push((first, change.clone(), Reply::wrote(version)));
        }
        let next = match self {
            Self::PlainDestroyThenWrite | Self::DestroyThenWrite => Some((call(Op::Write).key("new"), 2)),
            Self::DeleteThenRotate => Some((call(Op::Rotate).key("new"), 2)),
            Self::RotateTwice => Some((call(Op::Rotate).key("old"), 3)),
            Self::CreateThenPatch => Some((call(Op::Patch).key("old"), 2)),
            Self::RotateThenRead | Self::CreateThenRead => None,
        };
        steps.extend(next.clone().map(|(call, version)| (second, call, Reply::wrote(version))));
        let (last, version) = next.unwrap_or((change, version));
        steps.push((second, call(Op::Read), Reply { version, data: last.data, ..Reply::default() }));
        for (process, call, expected) in steps {
            let reply = process.call(&call).await?;
            if reply != expected {
                let claims_state = reply.error.is_empty() || reply.error.starts_with("SECRET_");
                let cause = match call.op {
                    Op::Read if Self::READS.contains(&self) => Cause::FallbackOrElection,
                    // The process reads its own write.
                    Op::Read if claims_state => Cause::Nothing,
                    _ if reply.error.is_empty() => Cause::Nothing,
                    _ => Cause::Election,
                };
                let found = if reply.error.is_empty() {
                    format!("version {} {:?}", reply.version, reply.data)
                } else {
                    reply.error
                };
                return Ok(Some(Wrong { text: format!("{:?} of {} returned {found}", call.op, call.path()), cause }));
            }
        }
        Ok(None)
    }
}

/// How the two clients reach the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// Each has the address of a different standby: the worst choice that a load balancer can make.
    Standbys,
    NodeList,
    Balancer,
}

impl Route {
    fn variables(self, cluster: &Cluster, leader: NodeId, consistency: Consistency) -> Result<[Variables; 2]> {
        let of = |client| {
            let mut urls = standbys_first(cluster, leader);
            match self {
                Self::Standbys => urls = urls.into_iter().skip(client).take(1).collect(),
                Self::NodeList => urls.swap(0, client),
                Self::Balancer => urls = vec![cluster.balancer_url()],
            }
            Variables::new(cluster, &urls, consistency)
        };
        Ok([of(0)?, of(1)?])
    }
}

/// Runs each sequence `times` times on each route. On OpenBao 2.7, also checks transit, a listener that forwards reads,
/// and the number of requests per read.
///
/// # Errors
/// Fails if the cluster or a replica doesn't run.
pub async fn sequences(cluster: &Cluster, times: usize) -> Result<Report> {
    let (mut report, mut parts) = (Report::default(), Vec::new());
    let has_index = has_index(cluster);
    for consistency in [Consistency::Leader, Consistency::Session] {
        for route in [Route::Standbys, Route::NodeList] {
            let has_fresh_reads = consistency == Consistency::Leader && (has_index || route == Route::NodeList);
            let all: Vec<_> =
                Sequence::CHANGES.into_iter().chain(Sequence::READS.into_iter().filter(|_| has_fresh_reads)).collect();
            let name = format!("{route:?}, {consistency:?}");
            let attempt =
                async |leader| take_turns(cluster, route.variables(cluster, leader, consistency)?, &all, times).await;
            parts.push(until_conclusive(cluster, &name, &mut report, attempt).await?);
        }
    }
    let mount = new_transit_mount(cluster).await?;
    // Without an index, a standby forwards only wrapped requests, and baokit never has a plaintext wrapped.
    let route = if has_index { Route::Standbys } else { Route::NodeList };
    for consistency in [Consistency::Leader, Consistency::Session] {
        let attempt = async |leader| {
            // A lagging standby would encrypt with the old key version, which every node can decrypt.
            let [one, other] = route.variables(cluster, leader, consistency)?;
            transit(cluster, [one.with("OPENBAO_URL", &cluster.url(leader)?), other], &mount, times).await
        };
        parts.push(until_conclusive(cluster, &format!("transit, {consistency:?}"), &mut report, attempt).await?);
    }
    if has_index {
        for route in [Route::Balancer, Route::Standbys, Route::NodeList] {
            let attempt =
                async |leader| warm_reads(route.variables(cluster, leader, Consistency::Leader)?, times).await;
            parts.push(until_conclusive(cluster, &format!("{route:?}, warm"), &mut report, attempt).await?);
        }
        let attempt = async |leader| forwarding_listener(cluster, leader, times).await;
        parts.push(until_conclusive(cluster, "forwarding listener", &mut report, attempt).await?);
    }
    report.summary = format!("sequences on {}: {}; {} violations", cluster.version(), parts.join("; "), report.count);
    Ok(report)
}

/// Runs the sequences between a replica and a client in this process, which swap roles each time.
async fn take_turns(
    cluster: &Cluster,
    [one, other]: [Variables; 2],
    all: &[Sequence],
    times: usize,
) -> Result<Attempt> {
    let (plain, folder) = (PlainClient::new(cluster)?, new_folder("sequences"));
    let name = |sequence: &Sequence, time| format!("{sequence:?}-{time}");
    let mut last = String::new();
    for (sequence, time) in all.iter().filter(|it| !it.creates()).flat_map(|it| (0..times).map(move |time| (it, time)))
    {
        last = format!("{folder}/{}", name(sequence, time));
        plain.create(&last, json!({ "old": "leaked" })).await?;
    }
    until_replicated(cluster, &format!("{MOUNT}/data/{last}")).await?;

    let (mut first, mut second) = (Process::replica(cluster, &one).await?, Process::library(&other)?);
    let (mut wrong, mut counts) = (Vec::new(), Vec::new());
    for sequence in all {
        let before = wrong.len();
        for time in 0..times {
            let found = sequence.run(&plain, [&first, &second], &folder, &name(sequence, time)).await?;
            wrong.extend(found);
            std::mem::swap(&mut first, &mut second);
        }
        counts.push(format!("{sequence:?} {}", wrong.len() - before));
    }
    let fell_back = first.fell_back().await? || second.fell_back().await?;
    wrong.retain(|it| !fell_back || it.cause != Cause::FallbackOrElection);
    let (certain, others): (Vec<_>, Vec<_>) = wrong.into_iter().partition(|it| it.cause == Cause::Nothing);
    Ok(Attempt {
        violations: certain.into_iter().map(|it| it.text).collect(),
        unless_election: others.into_iter().map(|it| it.text).collect(),
        inconclusive: fell_back.then_some(FELL_BACK),
        summary: format!("wrong of {times}: {}", counts.join(", ")),
    })
}

/// Waits until every node can read `path`.
pub(crate) async fn until_replicated(cluster: &Cluster, path: &str) -> Result<()> {
    let plain = PlainClient::new(cluster)?;
    for url in cluster.urls() {
        let has_it = async || Ok(matches!(plain.get(&url, path).await, Some((200, _))));
        until(REPLICATION_TIMEOUT, &format!("{url} has {path}"), has_it).await?;
    }
    Ok(())
}

/// Mounts a transit engine with the key `key`, and returns its path.
async fn new_transit_mount(cluster: &Cluster) -> Result<String> {
    let (operator, mount) = (cluster.operator()?, new_folder("transit"));
    operator.sys().enable_mount(&mount, &MountConfig::new("transit")).await?;
    let path = format!("{mount}/keys/key");
    let create = async || Ok(operator.request("POST", &path, Some(json!({}).into())).await.is_ok());
    until(REPLICATION_TIMEOUT, "the transit mount accepts a key", create).await?;
    until_replicated(cluster, &path).await?;
    Ok(mount)
}

/// One client rotates a key and encrypts with the new version, and the other decrypts.
async fn transit(cluster: &Cluster, [one, other]: [Variables; 2], mount: &str, times: usize) -> Result<Attempt> {
    let root = cluster.root_token()?;
    let client = |variables: Variables| -> Result<Client> {
        let builder = variables.builder().token(root.expose_str()?);
        Ok(builder.allowed_mounts([format!("openbao+transit:{mount}")]).build()?)
    };
    let (first, second, uri) = (client(one)?, client(other)?, format!("openbao+transit://{mount}/key"));
    let (mut violations, mut unless_election) = (Vec::new(), Vec::new());
    for _ in 0..times {
        first.request("POST", &format!("{mount}/keys/key/rotate"), None).await?;
        let ciphertext = first.transit(&uri)?.encrypt(b"text").await?;
        match second.transit(&uri)?.decrypt(&ciphertext).await {
            Ok(plaintext) if plaintext.expose() == b"text" => {}
            Ok(_) => violations.push("decrypting with a new key version returned another plaintext".to_owned()),
            Err(error) => unless_election.push(format!("decrypting with a new key version failed: {error}")),
        }
    }
    let summary = format!("{} of {times} rejected", unless_election.len());
    Ok(Attempt { violations, unless_election, inconclusive: None, summary })
}

/// Counts the requests that a warm client sends to read what another client has just written.
async fn warm_reads([one, other]: [Variables; 2], times: usize) -> Result<Attempt> {
    let (writer, reader, folder) = (Process::library(&one)?, Process::library(&other)?, new_folder("warm"));
    let (mut requests, mut stale) = (Vec::new(), 0);
    for _ in 0..=times {
        let written = writer.call(&Call::new(Op::Put, &folder, "secret").key("key")).await?;
        let before = REQUESTS.load(Ordering::Relaxed);
        let read = reader.call(&Call::new(Op::Read, &folder, "secret")).await?;
        requests.push(REQUESTS.load(Ordering::Relaxed) - before);
        stale += usize::from(read.version == 0 || read.version != written.version);
    }
    let (cold, fell_back) = (requests.remove(0), reader.fell_back().await?);
    let warm: u64 = requests.iter().sum();
    let summary = format!("{warm} requests for {times} reads, {cold} for the first with its login, {stale} stale");
    let is_wrong = !fell_back && (stale > 0 || requests.iter().any(|count| *count != 1));
    let unless_election = Vec::from_iter(is_wrong.then(|| summary.clone()));
    Ok(Attempt { unless_election, inconclusive: fell_back.then_some(FELL_BACK), summary, ..Attempt::default() })
}

/// Reads through a standby's listener that forwards requests without consistency headers to the leader. baokit's
/// headers must not make its reads staler than plain HTTP's.
async fn forwarding_listener(cluster: &Cluster, leader: NodeId, times: usize) -> Result<Attempt> {
    let url = add_forwarding_listener(cluster, leader).await?;
    let (plain, path) = (PlainClient::new(cluster)?, new_folder("listener"));
    let client = Variables::new(cluster, std::slice::from_ref(&url), Consistency::Leader)?.builder().build()?;
    // The listener must not forward node-local requests, or the standby would report the leader's health.
    let is_own_health = client.sys().health().await?.standby;
    let (mut own, mut bare) = (0, 0);
    for _ in 0..times {
        let version = plain.write(&path, json!({ "key": "value" })).await?;
        own += usize::from(client.kv2(MOUNT).read(&path).await.is_ok_and(|secret| secret.version() == version));
        let version = plain.write(&path, json!({ "key": "value" })).await?;
        bare += usize::from(plain.version(&url, &path).await == Some(version));
    }
    let fell_back = client.stats().fallback_reads > 0;
    let summary = format!("fresh of {times}: baokit {own}, plain HTTP {bare}; reports a standby: {is_own_health}");
    let is_wrong = bare < times || (own < times && !fell_back) || !is_own_health;
    let unless_election = Vec::from_iter(is_wrong.then(|| summary.clone()));
    Ok(Attempt { unless_election, inconclusive: fell_back.then_some(FELL_BACK), summary, ..Attempt::default() })
}

/// Restarts a standby with a second listener, and returns its address. A cluster can't be initialised through one.
async fn add_forwarding_listener(cluster: &Cluster, leader: NodeId) -> Result<String> {
    let failed = |reason: &str| Error::new(format!("could not add a listener: {reason}"), "please report it");
    let (node, url) = cluster.nodes().find(|(id, _)| *id != leader).ok_or_else(|| failed("there is no standby"))?;
    let port: u16 = url.rsplit(':').next().and_then(|port| port.parse().ok()).ok_or_else(|| failed("no port"))?;
    // Each node has ten ports and uses the first two.
    let (address, folder) = (format!("127.0.0.1:{}", port + 2), cluster.path().join(node.to_string()));
    let listener = format!(
        "listener \"tcp\" {{\n  address = \"{address}\"\n  tls_cert_file = {:?}\n  tls_key_file = {:?}\n  \
         consistency_missing_header_forward = true\n}}\n",
        folder.join("tls.crt"),
        folder.join("tls.key"),
    );
    let file = folder.join("extra.hcl");
    fs::write(&file, listener).map_err(|error| failed(&error.to_string()))?;
    cluster.kill(node).await?;
    repair(cluster).await?;
    fs::remove_file(file).map_err(|error| failed(&error.to_string()))?;
    Ok(format!("https://{address}"))
}
