//! The table of all checks.

use serde::Serialize;

use super::{Finding, Severity};

/// The definition of a check.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct Check {
    /// The check's stable code, such as `NODE_SEALED`.
    pub code: &'static str,
    /// The default severity. Individual findings may differ.
    pub severity: Severity,
    /// Why the problem matters.
    pub reason: &'static str,
}

impl Check {
    /// Creates a finding. Replaces control characters, so that untrusted names can't inject terminal escape sequences.
    pub(super) fn found(self, what: impl AsRef<str>, fix: impl AsRef<str>) -> Finding {
        let what = what.as_ref().replace(char::is_control, "\u{fffd}");
        let fix = fix.as_ref().replace(|c: char| c.is_control() && c != '\n', "\u{fffd}");
        Finding { code: self.code, severity: self.severity, what, reason: self.reason, fix }
    }
}

impl Finding {
    /// Downgrades the finding to a note.
    pub(super) fn into_note(self) -> Self {
        Self { severity: Severity::Note, ..self }
    }
}

macro_rules! checks {
    ($($code:ident: $severity:ident, $reason:literal;)+) => {
        $(pub(super) const $code: Check =
            Check { code: stringify!($code), severity: Severity::$severity, reason: $reason };)+

        /// All checks.
        pub const CHECKS: &[Check] = &[$($code),+];
    };
}

checks! {
    // Nodes.
    NODE_UNREACHABLE: Error, "Clients waste time on this node, and the cluster tolerates fewer failures.";
    TLS_REFUSED: Error, "Clients reject the connection too: the certificate has expired, doesn't match the host name, or has an unknown CA.";
    NODE_SEALED: Error, "A sealed node only responds with 503, and counts as failed.";
    NOT_INITIALIZED: Error, "The node has no data and hasn't joined a cluster yet.";
    DIFFERENT_CLUSTERS: Error, "A client configured with nodes of two clusters may read from one and write to the other.";
    TWO_LEADERS: Error, "One of the two nodes is a former leader that hasn't noticed the election. It serves stale data, even to revoked tokens.";
    NO_LEADER: Error, "Without a majority of its voters, a cluster can't accept writes.";
    PLAIN_HTTP: Error, "Anyone on the network path can read tokens and secrets.";
    CERTIFICATE_ENDS: Warning, "Once the certificate expires, no client can connect.";
    CLOCK_SKEW: Warning, "Tokens, leases and certificates expire too early or too late.";
    VERSION_OLD: Warning, "Only the newest OpenBao release gets bug and security fixes.";
    STALE_READS: Note, "These standbys serve reads themselves, so a client with one address may miss another client's latest change.";
    HEADER_REMOVED: Warning, "OpenBao 2.7 sends reads to the leader by these headers. Without them, clients of this address get stale reads or delays.";
    VERSIONS_DIFFER: Warning, "Versions should differ only during an upgrade: a failover could move leadership back to the old version.";
    // The Raft cluster.
    DEAD_PEER: Error, "An unhealthy member still counts towards the quorum, so the cluster tolerates fewer failures.";
    REMOVED_NODE: Error, "A removed node that keeps running still looks healthy to load balancers, and serves stale data, even to revoked tokens.";
    NON_VOTER: Warning, "A non-voter replicates the data but doesn't count towards the quorum. A new node is promoted after a few seconds.";
    QUORUM_AT_RISK: Warning, "If one more node fails, the cluster stops.";
    EVEN_VOTERS: Note, "An even number of voters tolerates no more failures than one voter fewer.";
    STORAGE_NOT_HA: Warning, "This storage is local to one node, so there is no failover. In-memory storage loses everything on restart.";
    // Server configuration.
    ONE_KEY_HOLDER: Warning, "A single person can unseal the cluster and generate root tokens.";
    UNSAFE_CONFIGURATION: Warning, "These settings are meant for debugging or for obsolete clients.";
    REQUESTS_FAIL: Error, "Writes and logins fail, although the node reports that it is healthy. The usual cause is that it can't write its audit log.";
    AUDIT_OFF: Warning, "There is no record of who read or changed a secret.";
    AUDIT_ONE_DEVICE: Warning, "If the only audit device fails, for example because its disk is full, OpenBao rejects all requests.";
    AUDIT_FILES_ONLY: Note, "If the disks of all audit devices fill up, OpenBao rejects all requests.";
    AUDIT_RAW: Error, "Tokens and secrets are written to the audit log in plain text.";
    LEASES_PILE_UP: Warning, "Many leases slow down failovers and use up memory. The usual cause is an application that logs in for each request.";
    LEASES_STUCK: Warning, "OpenBao has given up revoking these leases, so their credentials, such as database users, may still work.";
    KV_VERSION_1: Note, "Secrets in a KVv1 mount aren't versioned. baokit reads them, but can't write or rotate them.";
    // Snapshots.
    SNAPSHOT_NONE: Warning, "Without a snapshot, a lost cluster can't be recovered.";
    SNAPSHOT_OLD: Warning, "If the cluster is lost, so is everything written since the last snapshot.";
    SNAPSHOT_BROKEN: Error, "Nothing can be restored from this file.";
    // Policies, tokens and logins.
    POLICY_GRANTS_NOTHING: Warning, "KVv2 serves secrets under data/ and metadata/. The requests that this rule is meant to allow get a 403.";
    POLICY_DENIES_NOTHING: Warning, "KVv2 serves secrets under data/ and metadata/, and of two rules, the one with the later wildcard applies. So the policy may allow the secrets that this rule is meant to deny.";
    POLICY_PATH_LITERAL: Warning, "A * is a wildcard only as the last character of a path. Any other *, and white space, matches only a name that contains it, so the rule allows or denies nothing.";
    POLICY_NO_MOUNT: Note, "Nothing is mounted at this path, so the name may be misspelled.";
    POLICY_NO_PATCH: Note, "With the capability patch, baokit changes one key in 2 requests and 1 Raft entry instead of 4 and 14.";
    POLICY_PATCH_UNAPPROVED: Warning, "Tokens with this policy can change any key without an approval, and baokit's key writes do.";
    POLICY_ALLOWS_ALL: Warning, "Tokens with this policy can do almost everything that a root token can.";
    POLICY_SYSTEM: Warning, "Anyone who can write to all of sys/ or auth/ can grant themselves any permission.";
    POLICY_SUDO: Warning, "sudo also gives access to root-protected paths, such as those that revoke other users' tokens.";
    POLICY_WHOLE_MOUNT: Warning, "A rule for a whole mount also covers the engine's configuration and everyone else's secrets in the mount.";
    TOKEN_ROOT: Note, "A root token has unrestricted access and never expires.";
    TOKENS_ROOT: Warning, "Each root token has unrestricted access and never expires, and one is more than enough.";
    TOKEN_ENDLESS: Warning, "A leaked token can be used indefinitely.";
    TOKEN_LONG_LIVED: Warning, "A leaked token can be used for a long time.";
    ROLE_OPEN: Error, "The role ID alone is enough to log in, and it isn't a secret.";
    ROLE_POLICY_MISSING: Warning, "A missing policy grants nothing: applications can log in, but then get a 403.";
    ROLE_TOKENS_ENDLESS: Warning, "This role's tokens can be renewed indefinitely.";
    ROLE_TOKENS_LONG: Warning, "A leaked token from this role can be used for a long time.";
    SECRET_ID_ENDLESS: Warning, "A leaked secret ID can be used to log in indefinitely.";
    SECRET_ID_UNLIMITED: Note, "A leaked secret ID can be used from anywhere until it expires.";
    LOCKOUT_OFF: Warning, "Nothing limits password guessing.";
    LOCKOUT_ACTIVE: Error, "After repeated failed logins, OpenBao rejects even the right credential, by default for 15 minutes.";
    LOCKOUT_SHARED: Note, "Five failed logins lock a whole role, so one replica with an expired secret ID can lock out all others. A generated secret ID can't be guessed.";
    // Settings of CRUDService and the Secrets API.
    SETTINGS_LINE: Error, "Tools either skip such a line or reject the whole file.";
    SETTINGS_REFUSED: Error, "The service or its client won't start with this setting.";
    SETTINGS_TWICE: Warning, "Only the last value takes effect.";
    SETTINGS_COMMENT: Warning, "Docker Compose strips a trailing comment, but systemd and `docker run --env-file` treat it as part of the value.";
    SETTINGS_FILE_OPEN: Warning, "Other users on this machine can read the credentials in the file.";
    SETTINGS_UNUSUAL: Warning, "The setting is accepted, but is probably a mistake.";
    TLS_NOT_VERIFIED: Error, "Anyone on the network path can impersonate OpenBao and capture the credential and all secrets.";
    TOKEN_IN_SETTINGS: Warning, "A static token is either long-lived or expires while the service runs. With AppRole, the service gets short-lived tokens automatically.";
    MOUNTS_NONE: Error, "Without allowed mounts, every request for a secret is rejected.";
    MOUNTS_MANY: Note, "A tenant should have access only to the mounts that it needs.";
    MOUNT_UNKNOWN: Warning, "The tenant can't store or read secrets in that mount.";
    DEVELOPMENT_MODE: Warning, "Unless ENVIRONMENT names a production environment, checks can be disabled. The values dev and test also expose audit events to callers.";
    AUTH_OFF: Error, "Anyone who can reach the service can use it without a token.";
    SCOPES_OFF: Warning, "Any valid access token can read, write and destroy secrets.";
    AUDIENCE_MISSING: Note, "The service accepts tokens for the default audience, crud.secrets, which other installations use too.";
    AUTHORIZATION_OFF: Note, "No policy decision point is queried, so only scopes and rules control access.";
    SALT_MISSING: Warning, "A secret's reference in the audit log changes with every restart.";
}
