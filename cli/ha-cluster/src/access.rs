//! Provisions the cluster for clients: a KVv2 engine at `secret`, a policy limited to baokit's operations on it, an
//! AppRole credential (stored in `client.json`), and an audit device.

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
use crate::wait::Poller;
use crate::{Error, Result, files};

/// The mount path of the KVv2 engine.
pub(crate) const MOUNT: &str = "secret";

/// The name of the policy and of the AppRole that uses it.
const NAME: &str = "crudservice";

/// The mount path of the AppRole auth method.
const APP_ROLE: &str = "approle";

/// The initial TTL of a token, and its maximum TTL including renewals.
const TOKEN_TTL: Duration = Duration::from_secs(20 * 60);
const TOKEN_MAX_TTL: Duration = Duration::from_secs(4 * 60 * 60);

/// The TTL of a secret ID. `up` renews the secret ID once half of the TTL has elapsed.
const SECRET_ID_TTL: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// How long to wait for a mount or policy to reach the standbys. This usually takes a second.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(30);

/// A path that the policy allows and that is never written.
const PROBE_PATH: &str = "ha-cluster/probe";

/// The client policy, with a header for operators who find it on the server.
const POLICY: &str = concat!("# Written by ha-cluster up; changes are overwritten.\n", include_str!("policy.hcl"));

/// The AppRole credential that clients log in with.
#[derive(Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Credentials {
    /// The role ID.
    #[serde(serialize_with = "crate::keys::expose")]
    pub role_id: SecretValue,
    /// The secret ID.
    #[serde(serialize_with = "crate::keys::expose")]
    pub secret_id: SecretValue,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Credentials([redacted])")
    }
}

impl Credentials {
    /// Loads `client.json`. Returns `None` if the file is missing or invalid.
    pub(crate) fn load(folder: &Folder) -> Result<Option<Self>> {
        let text = files::read(&folder.credentials())?.map(Zeroizing::new);
        let credentials: Option<Self> = text.and_then(|text| serde_json::from_str(&text).ok());
        Ok(credentials.filter(|found| found.role_id.expose_str().is_ok() && found.secret_id.expose_str().is_ok()))
    }

    fn save(&self, folder: &Folder) -> Result<()> {
        let text = serde_json::to_string_pretty(self)
            .map(Zeroizing::new)
            .map_err(|_| Error::new("could not serialize the client credential", "run `up` again"))?;
        files::replace(&folder.credentials(), text.as_bytes())
    }
}

/// Creates or repairs the audit device, engine, policy, role and credential. Returns a description of each change.
pub(crate) async fn ensure(cluster: &Cluster) -> Result<Vec<&'static str>> {
    let operator = cluster.operator()?;
    let mut changed = Vec::new();
    if ensure_audit(cluster, &operator).await? {
        changed.push("enabled auditing (audit.log on each node)");
    }
    if ensure_engine(&operator).await? {
        changed.push("enabled KVv2 at secret");
    }
    if ensure_policy(&operator).await? {
        changed.push("wrote the policy crudservice");
    }
    if ensure_role(&operator).await? {
        changed.push("created the AppRole crudservice");
    }
    if ensure_no_lockout(&operator).await? {
        changed.push("turned off user lockout for AppRole");
    }
    changed.extend(ensure_credentials(cluster, &operator).await?);
    wait_for_replication(cluster).await?;
    Ok(changed)
}

/// Enables the audit device, and returns `true` if it was off. Nodes load it from `node.hcl` at startup, so this
/// reloads nodes that were already running when `up` added it to the file.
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
    let poller = Poller::new(REPLICATION_TIMEOUT);
    while !is_on().await? {
        if !poller.wait().await {
            let what = format!("the nodes did not enable the audit device {AUDIT} {}", poller.within());
            return Err(Error::new(what, "check `logs`, fix the error, and run `up` again"));
        }
    }
    Ok(true)
}

async fn ensure_engine(operator: &Client) -> Result<bool> {
    match operator.sys().mounts().await?.get(&format!("{MOUNT}/")) {
        Some(mount) if mount.is_kv2() => Ok(false),
        Some(mount) => Err(Error::new(
            format!("the engine mounted at {MOUNT} has type {} and is not KVv2", mount.kind),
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
                format!("auth/{APP_ROLE} is the {} auth method, not AppRole", auth.kind),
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
            // Raise the mount's maximum TTL. The server's default of 32 days would otherwise cap secret IDs.
            let limit = json!({"max_lease_ttl": format!("{}s", SECRET_ID_TTL.as_secs())});
            operator.request("POST", &format!("sys/auth/{APP_ROLE}/tune"), Some(limit.into())).await?;
            app_role.put_role(NAME, &wanted).await?;
            changed = true;
        }
    }
    Ok(changed)
}

/// Turns off user lockout for the AppRole mount, and returns `true` if it was on. All clients share one role, so five
/// logins with an outdated secret ID would lock them all out. A generated secret ID can't be guessed.
async fn ensure_no_lockout(operator: &Client) -> Result<bool> {
    let path = format!("sys/auth/{APP_ROLE}/tune");
    let tuning = operator.request("GET", &path, None).await?;
    if tuning.expose().pointer("/data/user_lockout_disable").is_some_and(|it| it == true) {
        return Ok(false);
    }
    operator.request("POST", &path, Some(json!({"user_lockout_config": {"lockout_disable": true}}).into())).await?;
    Ok(true)
}

/// Ensures that `client.json` holds a valid credential, and returns what changed. A working credential is kept, because
/// applications may be using it.
async fn ensure_credentials(cluster: &Cluster, operator: &Client) -> Result<Option<&'static str>> {
    if let Some(Credentials { secret_id, .. }) = Credentials::load(cluster.folder())? {
        match cluster.client_builder()?.build()?.lookup_self().await {
            Ok(_) => {
                let is_extended = extend(operator, &secret_id).await?;
                return Ok(is_extended.then_some("extended the secret ID (client.json)"));
            }
            Err(error) if error.code() == Code::AuthenticationFailed => {}
            Err(error) => return Err(error.into()),
        }
    }
    let app_role = operator.sys().app_role(APP_ROLE)?;
    let role_id = app_role.role_id(NAME).await?;
    let secret_id = app_role.secret_id(NAME).await?.secret_id;
    Credentials { role_id, secret_id }.save(cluster.folder())?;
    Ok(Some("generated a secret ID (client.json)"))
}

/// Renews a secret ID that has less than half of its TTL left or never expires. Returns `true` if it was renewed.
///
/// OpenBao can't change the expiry, so the secret ID is destroyed and registered again with the same value. Logins fail
/// for the few milliseconds in between.
async fn extend(operator: &Client, secret_id: &SecretValue) -> Result<bool> {
    let send = async |action: &str| {
        let body = json!({"secret_id": secret_id.expose_str()?}).into();
        operator.request("POST", &format!("auth/{APP_ROLE}/role/{NAME}/{action}"), Some(body)).await
    };
    let found = send("secret-id/lookup").await?;
    let end = found.expose().pointer("/data/expiration_time").and_then(|end| end.as_str()).unwrap_or_default();
    // A secret ID that never expires is renewed too, because OpenBao reports its expiry as the year 1.
    if end >= day(SystemTime::now() + SECRET_ID_TTL / 2).as_str() {
        return Ok(false);
    }
    let poller = Poller::new(REPLICATION_TIMEOUT);
    loop {
        // Retry both requests if the leader fails between them: applications depend on this secret ID.
        let _ = send("secret-id/destroy").await;
        match send("custom-secret-id").await {
            Ok(_) => return Ok(true),
            Err(error) if !poller.wait().await => return Err(error.into()),
            Err(_) => {}
        }
    }
}

/// Formats the UTC date of `time`, such as `2026-01-31`. This is a prefix of OpenBao's timestamp format.
fn day(time: SystemTime) -> String {
    let seconds = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let date = ASN1Time::from_timestamp(i64::try_from(seconds).unwrap_or(i64::MAX)).map(|time| time.to_datetime());
    date.map(|date| date.date().to_string()).unwrap_or_default()
}

/// Waits until the engine, the policy and the role have replicated to every node.
async fn wait_for_replication(cluster: &Cluster) -> Result<()> {
    let poller = Poller::new(REPLICATION_TIMEOUT);
    for (id, url) in cluster.nodes() {
        loop {
            // Use a new client each time: one whose login a lagging node rejected would wait before it tries again.
            let client = cluster.client_builder()?.urls([&url]).build()?;
            let error = match client.kv2(MOUNT).read(PROBE_PATH).await {
                Ok(_) => break,
                Err(error) if error.code() == Code::SecretNotFound => break,
                Err(error) => error,
            };
            if !poller.wait().await {
                let what = format!("a read with the client credential did not succeed on {id} {}", poller.within());
                return Err(Error::from(error).during(what));
            }
        }
    }
    Ok(())
}
