//! A `secrets-api` process. It is called with plain HTTP: baokit's own client would send `minVersion` and retry, which
//! hides stale responses.

use std::fmt::Display;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, fs};

use ha_cluster::{Cluster, Error, Result};
use reqwest::{Method, Url};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use super::{Call, Counters, Op, Reply, Status, Variables};
use crate::cluster::within;
use crate::load::DEADLINE;
use crate::plain_client::http_client;

pub(crate) struct Replica {
    url: String,
    http: reqwest::Client,
    /// Kills the process when dropped.
    _child: Child,
}

/// The fields of all responses.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Response {
    code: String,
    value: Value,
    version: u64,
    new_version: u64,
    versions: Vec<Value>,
    items: Vec<String>,
}

impl Replica {
    pub(super) async fn start(cluster: &Cluster, variables: &Variables) -> Result<Self> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let log = cluster.path().join(format!("secrets-api-{}.log", COUNT.fetch_add(1, Ordering::Relaxed)));
        let mut command = Command::new(program()?);
        command
            .env_clear()
            .envs(&variables.0)
            .env("BIND", "127.0.0.1:0")
            .env("SECRETS_API_REQUIRE_AUTH", "false")
            // The scenarios stall the machine, which must not fail requests for a slow audit file.
            .env("AUDIT_REQUIRED", "false")
            .env("AUDIT_FILE", log.with_extension("audit"));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(fs::File::create(&log).map_err(failed)?);
        let mut child = command.kill_on_drop(true).spawn().map_err(failed)?;
        let mut lines = BufReader::new(child.stdout.take().ok_or_else(|| failed("it has no pipe"))?).lines();
        let banner = within(DEADLINE, "starting secrets-api", lines.next_line()).await?.map_err(failed)?;
        let Some((_, url)) = banner.as_deref().and_then(|line| line.split_once("listening on ")) else {
            return Err(failed(fs::read_to_string(&log).map_err(failed)?));
        };
        Ok(Self { url: url.to_owned(), http: http_client(cluster)?, _child: child })
    }

    pub(super) async fn call(&self, call: &Call) -> Result<Reply> {
        let uri = call.uri();
        let mut query = vec![("uri", uri.as_str())];
        let value = json!({ "uri": uri, "value": call.value() });
        let versions = json!({ "uri": uri, "versions": [call.version] });
        let (method, endpoint, body) = match call.op {
            Op::Read => {
                query.extend(call.strong.then_some(("strong", "true")));
                (Method::GET, "/value", None)
            }
            Op::Metadata => (Method::GET, "/versions", None),
            Op::List => {
                query = vec![("prefix", &uri)];
                (Method::GET, "/metadata", None)
            }
            Op::Cas => return Err(failed("it has no write with cas")),
            Op::Put | Op::Write => (Method::POST, "", Some(value)),
            Op::Rotate => (Method::POST, "/rotate", Some(value)),
            Op::Patch => (Method::POST, "/patch", Some(value)),
            Op::Delete => (Method::DELETE, "", None),
            Op::Undelete => (Method::POST, "/undelete", Some(versions)),
            Op::Destroy => (Method::POST, "/destroy-versions", Some(versions)),
        };
        let url = format!("{}/api/secrets{endpoint}", self.url);
        let request = match body {
            Some(body) => {
                self.http.request(method, url).header("content-type", "application/json").body(body.to_string())
            }
            None => self.http.request(method, Url::parse_with_params(&url, query).map_err(failed)?),
        };
        let body = request.timeout(3 * DEADLINE).send().await.map_err(failed)?.bytes().await.map_err(failed)?;
        let response: Response = serde_json::from_slice(&body).map_err(failed)?;
        Ok(match call.op {
            _ if !response.code.is_empty() => Reply::failed(&response.code),
            Op::Read => Reply::read(response.version, &response.value),
            Op::Metadata => Reply::metadata(response.versions.iter().map(Status::from_json)),
            Op::List => Reply::list(response.items),
            _ => Reply::wrote(response.new_version),
        })
    }

    pub(super) async fn counters(&self) -> Result<Counters> {
        let response = self.http.get(format!("{}/metrics", self.url)).timeout(DEADLINE).send().await.map_err(failed)?;
        let metrics = response.text().await.map_err(failed)?;
        let counter = |name: &str| {
            let sample = metrics.lines().find(|line| line.starts_with(name));
            let value = sample.and_then(|line| line.rsplit(' ').next()?.parse().ok());
            value.ok_or_else(|| failed(format_args!("it has no metric {name}")))
        };
        Ok(Counters {
            fallback_reads: counter("baokit_fallback_reads_total")?,
            failovers: counter("baokit_failovers_total")?,
        })
    }
}

/// Returns the binary in `SECRETS_API`, or else the one that cargo built beside this binary or test.
fn program() -> Result<PathBuf> {
    let own = env::current_exe().map_err(failed)?;
    // A test runs from `build/PACKAGE/HASH/out` below the folder of the binaries.
    let built = || own.ancestors().skip(1).take(5).map(|folder| folder.join("secrets-api")).find(|path| path.is_file());
    env::var_os("SECRETS_API").map(PathBuf::from).or_else(built).ok_or_else(|| failed("it isn't built"))
}

fn failed(reason: impl Display) -> Error {
    Error::new(
        format!("secrets-api failed: {reason}"),
        "run `cargo build -p secrets-api`, or set SECRETS_API to its path",
    )
}
