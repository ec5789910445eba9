//! Writes a key of secrets that were destroyed while the old leader was paused, and resumes that node during the calls.
//! It still has the destroyed password, which the new version must not get.

use std::collections::BTreeMap;
use std::time::Duration;

use baokit::sys::Role;
use baokit::{Client, Code};
use futures_util::future::try_join_all;
use ha_cluster::{Cluster, Error, NodeId, Result};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::ELECTION_TIMEOUT;
use crate::Report;
use crate::cluster::{MOUNT, new_folder, until, until_healthy};
use crate::plain_client::PlainClient;
use crate::process::{Op, standbys_first};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Route {
    NodeList,
    Balancer,
}

/// Whether a writer's policy has the capability `patch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Policy {
    WithPatch,
    WithoutPatch,
}

/// The calls of one pause under each policy, and how many milliseconds each has run when the old leader resumes. After a second, a client
/// has given up on the paused node.
const CALLS: [(Route, Op, u64); 12] = [
    (Route::NodeList, Op::Write, 800),
    (Route::NodeList, Op::Write, 400),
    (Route::NodeList, Op::Write, 400),
    (Route::NodeList, Op::Write, 400),
    (Route::NodeList, Op::Write, 100),
    (Route::NodeList, Op::Write, 0),
    (Route::NodeList, Op::Rotate, 400),
    (Route::NodeList, Op::Patch, 400),
    // HAProxy connects consecutive clients to different nodes.
    (Route::Balancer, Op::Write, 400),
    (Route::Balancer, Op::Write, 400),
    (Route::Balancer, Op::Write, 400),
    (Route::Balancer, Op::Rotate, 0),
];

/// A warm client, and the secret that only it writes.
pub(super) struct Writer {
    client: Client,
    path: String,
    route: Route,
    policy: Policy,
    op: Op,
    head_start: Duration,
}

impl Writer {
    /// Sets the key `user`, and returns the new version.
    async fn write(&self) -> baokit::Result<u64> {
        let uri = format!("openbao+kv2://{MOUNT}/{}#user", self.path);
        let change = match self.op {
            Op::Rotate => self.client.rotate_or_create(uri, "new").await,
            Op::Patch => self.client.patch(uri, "new").await,
            _ => self.client.write(uri, "new").await,
        };
        Ok(change?.new_version)
    }
}

/// A finished call.
struct Written {
    path: String,
    route: Route,
    policy: Policy,
    description: String,
    result: baokit::Result<u64>,
}

/// The calls of all pauses.
pub(super) struct Destroyed<'a> {
    cluster: &'a Cluster,
    plain: PlainClient,
    /// The role ID and secret ID of a role without `patch`.
    narrow_role: (String, String),
    calls: JoinSet<Written>,
}

impl<'a> Destroyed<'a> {
    pub(super) async fn new(cluster: &'a Cluster) -> Result<Self> {
        let (root, role) = (cluster.operator()?, "without-patch");
        let policy = format!(r#"path "{MOUNT}/data/*" {{ capabilities = ["create", "read", "update"] }}"#);
        root.sys().put_policy(role, &policy).await?;
        let roles = root.sys().app_role("approle")?;
        roles.put_role(role, &Role::new([role])).await?;
        let role_id = roles.role_id(role).await?.expose_str()?.to_owned();
        let secret_id = roles.secret_id(role).await?.secret_id.expose_str()?.to_owned();
        Ok(Self {
            cluster,
            plain: PlainClient::new(cluster)?,
            narrow_role: (role_id, secret_id),
            calls: JoinSet::new(),
        })
    }

    /// Creates the secrets for one pause, and clients that have read them from `leader`.
    pub(super) async fn prepare(&self, leader: NodeId) -> Result<Vec<Writer>> {
        let writer = async |(policy, (route, op, head_start))| {
            let urls = match route {
                Route::NodeList => standbys_first(self.cluster, leader),
                Route::Balancer => vec![self.cluster.balancer_url()],
            };
            let mut builder = self.cluster.client_builder()?.urls(urls);
            if policy == Policy::WithoutPatch {
                builder = builder.app_role(self.narrow_role.0.as_str(), self.narrow_role.1.as_str());
            }
            let (client, path) = (builder.build()?, new_folder("destroyed"));
            self.plain.create(&path, json!({ "password": "old" })).await?;
            let has_read = async || Ok(client.kv2(MOUNT).read(&path).await.is_ok());
            until(ELECTION_TIMEOUT, "a new client has read its secret", has_read).await?;
            Ok::<_, Error>(Writer { client, path, route, policy, op, head_start: Duration::from_millis(head_start) })
        };
        let calls = [Policy::WithPatch, Policy::WithoutPatch].into_iter().flat_map(|it| CALLS.map(|call| (it, call)));
        try_join_all(calls.map(writer)).await
    }

    /// Destroys the secrets, without a request to the paused node `old`.
    pub(super) async fn destroy(&self, writers: &[Writer], old: NodeId) -> Result<()> {
        let urls: Vec<_> = self.cluster.nodes().filter(|(id, _)| *id != old).map(|(_, url)| url).collect();
        let destroy = async |writer: &Writer| {
            until(ELECTION_TIMEOUT, "the new leader has destroyed a secret", async || {
                for url in &urls {
                    if self.plain.destroy_at(url, &writer.path, 1).await {
                        return Ok(true);
                    }
                }
                Ok(false)
            })
            .await
        };
        try_join_all(writers.iter().map(destroy)).await.map(drop)
    }

    /// Starts the calls, and resumes `old`. The calls continue in the background.
    pub(super) async fn resume_during_writes(&mut self, writers: Vec<Writer>, old: NodeId) -> Result<()> {
        let resumption = Instant::now() + writers.iter().map(|writer| writer.head_start).max().unwrap_or_default();
        for writer in writers {
            self.calls.spawn(async move {
                sleep_until(resumption - writer.head_start).await;
                let result = writer.write().await;
                let Writer { path, route, policy, op, head_start, .. } = writer;
                let description =
                    format!("{op:?} of {path}, {route:?} {policy:?}, {head_start:?} before the old leader resumed");
                Written { path, route, policy, description, result }
            });
        }
        sleep_until(resumption).await;
        self.cluster.continue_(old).await
    }

    /// Compares each call's result with what the leader has stored, and returns a summary.
    pub(super) async fn check(self, report: &mut Report) -> Result<String> {
        let calls = self.calls.join_all().await;
        let url = self.cluster.url(until_healthy(self.cluster).await?)?;
        let (mut counts, mut errors) =
            (BTreeMap::<(Route, Policy), (usize, usize)>::new(), BTreeMap::<&str, usize>::new());
        for Written { path, route, policy, description, result } in calls {
            let body = match self.plain.get(&url, &format!("{MOUNT}/data/{path}")).await {
                Some((200 | 404, body)) => body,
                _ => return Err(Error::new(format!("{path} could not be read"), "see the leader's log")),
            };
            let version = body.pointer("/data/metadata/version").and_then(|version| version.as_u64()).unwrap_or(0);
            let data = body.pointer("/data/data").cloned().unwrap_or_default();
            let (is_written, is_untouched) =
                (version == 2 && data == json!({ "user": "new" }), version == 1 && data.is_null());
            let result = result.map_err(|error| error.code());
            let is_right = match result {
                Ok(reported) => is_written && reported == 2,
                Err(Code::Indeterminate) => is_written || is_untouched,
                Err(_) => is_untouched,
            };
            if !is_right {
                report.violation(format_args!("{description}: returned {result:?}, and version {version} is {data}"));
            }
            let (revived, written) = counts.entry((route, policy)).or_default();
            *revived += usize::from(data.get("password").is_some());
            *written += usize::from(version > 1);
            if let Err(code) = result {
                *errors.entry(code.as_str()).or_default() += 1;
            }
        }
        if !counts.is_empty() && counts.values().all(|(_, written)| *written == 0) {
            report.violation("no write to a destroyed secret was applied, so this proves nothing");
        }
        let counts = counts
            .iter()
            .map(|((route, policy), (revived, written))| format!("{route:?} {policy:?} {revived} of {written}"));
        Ok(format!(
            "new versions with a destroyed password: {}, errors {errors:?}",
            counts.collect::<Vec<_>>().join(", ")
        ))
    }
}
