//! What a client of the cluster needs inside it: a KVv2 engine at `secret`, a policy that allows what baokit does
//! there and nothing else, and an AppRole credential that is kept in `client.json`. And an audit device.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use baokit::sys::{MountConfig, Role};
use baokit::{Client, Code, SecretValue};
use serde::{Deserialize, Serialize};
use serde_json::json;
use x509_parser::time::ASN1Time;
use zeroize::Zeroizing;

use crate::cluster::Cluster;
use crate::config::AUDIT;
use crate::folder::Folder;
use crate::wait::Patience;
use crate::{Error, Result, files};

/// The engine's mount.
pub(crate) const MOUNT: &str = "secret";

/// The name of the policy, and of the role that has it.
const NAME: &str = "crudservice";

/// Where AppRole is mounted.
const APP_ROLE: &str = "approle";

/// How long a token lives at first, and at most with its renewals.
const TOKEN_TTL: Duration = Duration::from_secs(20 * 60);
const TOKEN_MAX_TTL: Duration = Duration::from_secs(4 * 60 * 60);

/// How long a secret id lives. `up` gives it its whole life again once half of it is over.
const SECRET_ID_TTL: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// How long a standby may be behind with a mount or a policy: a second, mostly.
const KNOWN: Duration = Duration::from_secs(30);

/// A path that is allowed and that nobody writes.
const PROBE: &str = "ha-cluster/probe";

/// The rights of a client, and a word to whoever finds them on the server.
const POLICY: &str = concat!("# Written by ha-cluster up; changes are overwritten.\n", include_str!("policy.hcl"));

/// What a client logs in with, by AppRole.
#[derive(Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Credentials {
    /// The role id.
    pub role_id: SecretValue,
    /// The secret id.
    pub secret_id: SecretValue,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Credentials([redacted])")
    }
}

impl Credentials {
    /// The credential in `client.json`; none where there is no such file, or it holds something else.
    pub(crate) fn load(folder: &Folder) -> Result<Option<Self>> {
        let text = files::read(&folder.credentials())?.map(Zeroizing::new);
        let credentials: Option<Self> = text.and_then(|text| serde_json::from_str(&text).ok());
        Ok(credentials.filter(|found| found.role_id.expose_str().is_ok() && found.secret_id.expose_str().is_ok()))
    }

    fn save(&self, folder: &Folder) -> Result<()> {
        let text = serde_json::to_string_pretty(self)
            .map(Zeroizing::new)
            .map_err(|_| Error::new("the client's credential could not be written as JSON", "run `up` again"))?;
        files::replace(&folder.credentials(), text.as_bytes())
    }
}

/// Brings all of it in order; says what was changed.
pub(crate) async fn ensure(cluster: &Cluster) -> Result<Vec<&'static str>> {
    let operator = cluster.operator()?;
    let mut changed = Vec::new();
    if ensure_audit(cluster, &operator).await? {
        changed.push("turned the audit on (audit.log of each node)");
    }
    if ensure_engine(&operator).await? {
        changed.push("enabled KVv2 at secret");
    }
    if ensure_policy(&operator).await? {
        changed.push("wrote the policy crudservice");
    }
    if ensure_role(&operator).await? {
        changed.push("made the AppRole crudservice");
    }
    changed.extend(ensure_credentials(cluster, &operator).await?);
    known_everywhere(cluster).await?;
    Ok(changed)
}

/// A node that starts loads the audit device of its node.hcl. One that was running before `up` wrote it there is told to
/// read the file again.
async fn ensure_audit(cluster: &Cluster, operator: &Client) -> Result<bool> {
    let is_on = async || -> Result<bool> {
        let devices = operator.request("GET", "sys/audit", None).await?;
        Ok(devices.expose().pointer(&format!("/data/{AUDIT}~1")).is_some())
    };
    if is_on().await? {
        return Ok(false);
    }
    for (id, _) in cluster.nodes() {
        cluster.service(id)?.reload()?;
    }
    let patience = Patience::of(KNOWN);
    while !is_on().await? {
        if !patience.wait().await {
            let what = format!("the nodes did not turn on the audit device {AUDIT} {}", patience.within());
            return Err(Error::new(what, "see `logs`, mend what it names, and run `up` again"));
        }
    }
    Ok(true)
}

async fn ensure_engine(operator: &Client) -> Result<bool> {
    match operator.sys().mounts().await?.get(&format!("{MOUNT}/")) {
        Some(mount) if mount.is_kv2() => Ok(false),
        Some(mount) => Err(Error::new(
            format!("at {MOUNT} an engine of type {} is mounted, which is no KVv2", mount.kind),
            format!("move it elsewhere or disable it (`bao secrets disable {MOUNT}` deletes its content)"),
        )),
        None => {
            operator.sys().enable_mount(MOUNT, &MountConfig::kv2()).await?;
            Ok(true)
        }
    }
}

async fn ensure_policy(operator: &Client) -> Result<bool> {
    match operator.sys().policy(NAME).await {
        Ok(text) if text == POLICY => return Ok(false),
        Err(error) if error.code() != Code::NotFound => return Err(error.into()),
        _ => operator.sys().put_policy(NAME, POLICY).await?,
    }
    Ok(true)
}

async fn ensure_role(operator: &Client) -> Result<bool> {
    let mut changed = false;
    match operator.sys().auths().await?.get(&format!("{APP_ROLE}/")) {
        Some(auth) if auth.kind == APP_ROLE => {}
        Some(auth) => {
            return Err(Error::new(
                format!("at auth/{APP_ROLE} the method {} is mounted, not AppRole", auth.kind),
                format!("disable it (`bao auth disable {APP_ROLE}`), then run `up` again"),
            ));
        }
        None => {
            operator.sys().enable_auth(APP_ROLE, &MountConfig::new(APP_ROLE)).await?;
            changed = true;
        }
    }
    let app_role = operator.sys().app_role(APP_ROLE)?;
    let wanted = Role::new([NAME]).token_ttl(TOKEN_TTL).token_max_ttl(TOKEN_MAX_TTL).secret_id_ttl(SECRET_ID_TTL);
    match app_role.role(NAME).await {
        Ok(role) if role == wanted => {}
        Err(error) if error.code() != Code::NotFound => return Err(error.into()),
        _ => {
            // Otherwise, the server's limit counts for secret ids too: 32 days.
            let limit = json!({"max_lease_ttl": format!("{}s", SECRET_ID_TTL.as_secs())});
            operator.request("POST", &format!("sys/auth/{APP_ROLE}/tune"), Some(limit.into())).await?;
            app_role.put_role(NAME, &wanted).await?;
            changed = true;
        }
    }
    Ok(changed)
}

/// Keeps a credential that works: programs that were given it go on. Says what was changed.
async fn ensure_credentials(cluster: &Cluster, operator: &Client) -> Result<Option<&'static str>> {
    if let Some(Credentials { secret_id, .. }) = Credentials::load(cluster.folder())? {
        match cluster.client_builder()?.build()?.lookup_self().await {
            Ok(_) => {
                let is_extended = extend(operator, &secret_id).await?;
                return Ok(is_extended.then_some("extended the secret id (client.json)"));
            }
            Err(error) if error.code() == Code::AuthenticationFailed => {}
            Err(error) => return Err(error.into()),
        }
    }
    let app_role = operator.sys().app_role(APP_ROLE)?;
    let role_id = app_role.role_id(NAME).await?;
    let secret_id = app_role.secret_id(NAME).await?.secret_id;
    Credentials { role_id, secret_id }.save(cluster.folder())?;
    Ok(Some("made a secret id (client.json)"))
}

/// Gives a secret id its whole life again where less than half is left, or where it has no end. OpenBao can't change
/// its end, so it is removed and registered anew with the same value. A log-in in the few milliseconds between is
/// refused.
async fn extend(operator: &Client, secret_id: &SecretValue) -> Result<bool> {
    let send = async |action: &str| {
        let body = json!({"secret_id": secret_id.expose_str()?}).into();
        operator.request("POST", &format!("auth/{APP_ROLE}/role/{NAME}/{action}"), Some(body)).await
    };
    let found = send("secret-id/lookup").await?;
    let end = found.expose().pointer("/data/expiration_time").and_then(|end| end.as_str()).unwrap_or_default();
    // One without an end is said to end in the year 1.
    if end >= day(SystemTime::now() + SECRET_ID_TTL / 2).as_str() {
        return Ok(false);
    }
    let patience = Patience::of(KNOWN);
    loop {
        // If the leader fails in between, both are sent again: programs were given this secret id.
        let _ = send("secret-id/destroy").await;
        match send("custom-secret-id").await {
            Ok(_) => return Ok(true),
            Err(error) if !patience.wait().await => return Err(error.into()),
            Err(_) => {}
        }
    }
}

/// The day of this moment in UTC, such as `2026-01-31`: OpenBao's times begin so.
fn day(time: SystemTime) -> String {
    let seconds = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let date = ASN1Time::from_timestamp(i64::try_from(seconds).unwrap_or(i64::MAX)).map(|time| time.to_datetime());
    date.map(|date| date.date().to_string()).unwrap_or_default()
}

/// Waits until every node knows the engine, the policy and the role: a standby is a moment behind.
async fn known_everywhere(cluster: &Cluster) -> Result<()> {
    let patience = Patience::of(KNOWN);
    for (id, url) in cluster.nodes() {
        let client = cluster.client_builder()?.urls([url]).build()?;
        loop {
            let error = match client.kv2(MOUNT).read(PROBE).await {
                Ok(_) => break,
                Err(error) if error.code() == Code::SecretNotFound => break,
                Err(error) => error,
            };
            if !patience.wait().await {
                let what = format!("{id} did not serve the client's credential {}", patience.within());
                return Err(Error::from(error).during(what));
            }
        }
    }
    Ok(())
}
