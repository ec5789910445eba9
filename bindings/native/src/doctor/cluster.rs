//! Checks the nodes, the quorum, the server configuration and the audit devices.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Finding;
use super::checks::*;
use super::facts::{Facts, Node};
use super::shell_quote;
use crate::config::{Origin, Scheme};
use crate::sys::{AuditDevice, HaNode, RaftServer};

/// The newest and oldest OpenBao releases that this version of baokit was tested with.
const NEWEST: [u32; 3] = [2, 7, 2];
const OLDEST: [u32; 3] = [2, 6, 2];

/// The tolerated clock skew, in seconds.
const MAX_CLOCK_SKEW: i64 = 5;

/// The lease count above which something is probably leaking leases.
const MANY_LEASES: u64 = 50_000;

const DAY: i64 = 24 * 60 * 60;

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = facts.nodes.iter().flat_map(node).collect();
    found.extend(leaders(facts));
    found.extend(versions(facts));
    found.extend(facts.removed_headers.iter().map(|header| {
        let fix = "let the proxy pass this header, or list the nodes in the clients' OPENBAO_URL";
        HEADER_REMOVED.found(format!("a proxy removes {header}"), fix)
    }));
    found.extend(certificates(facts));
    found.extend(members(facts));
    found.extend(quorum(facts));
    found.extend(server(facts));
    found.extend(audit(facts));
    found.extend(facts.internal_errors.first().map(|error| {
        let fix = "search the leader's log for \"failed to audit\", and check whether its audit volume is full\n\
                   then free space, and reload the node (SIGHUP)";
        REQUESTS_FAIL.found(format!("OpenBao responds with \"internal error\": {error}"), fix)
    }));
    found
}

/// Summarizes the cluster in one line.
pub(super) fn summary(facts: &Facts) -> String {
    let mut parts = Vec::new();
    if !facts.nodes.is_empty() {
        let responding = facts.nodes.iter().filter(|node| node.health.is_some()).count();
        parts.push(format!("{responding} of {} nodes respond", facts.nodes.len()));
    }
    let versions: Vec<String> = versions_of(facts).into_iter().collect();
    if !versions.is_empty() {
        let product = if facts.is_vault { "Vault" } else { "OpenBao" };
        parts.push(format!("{product} {}", versions.join(" and ")));
    }
    if let Some((voters, tolerance)) = voters(facts) {
        parts.push(format!("{voters} voters, of which {tolerance} may fail"));
    }
    parts.join(", ")
}

fn node(node: &Node) -> Vec<Finding> {
    let Node { url, health, error, clock_ahead, .. } = node;
    let mut found = Vec::new();
    match health {
        None if node.is_tls_refused => {
            let fix = "inspect the certificate: openssl s_client -connect HOST:PORT -showcerts\n\
                       then renew it, or give the client the right CA in OPENBAO_CACERT";
            found.push(TLS_REFUSED.found(format!("{url}: {error}"), fix));
        }
        None => {
            let fix = "start it, or check its log (journalctl -u openbao) and the firewall\n\
                       if it runs, check DNS and any proxy between this machine and the node";
            found.push(NODE_UNREACHABLE.found(format!("{url}: {error}"), fix));
        }
        Some(health) if !health.initialized => {
            let fix = format!("{}\nor for a new cluster: bao operator init -address={url}", join(url));
            found.push(NOT_INITIALIZED.found(format!("{url} is not initialised"), fix));
        }
        Some(health) if health.sealed => {
            let note = "once for each key share; if it sealed itself in a failed restore, replace it instead";
            let fix = format!("bao operator unseal -address={url}   # {note}");
            found.push(NODE_SEALED.found(format!("{url} is sealed"), fix));
        }
        Some(_) => {}
    }
    if clock_ahead.abs() > MAX_CLOCK_SKEW {
        let (seconds, side) = (clock_ahead.abs(), if *clock_ahead > 0 { "ahead of" } else { "behind" });
        let fix = "synchronise the clocks of both machines: timedatectl set-ntp true";
        found.push(CLOCK_SKEW.found(format!("the clock of {url} is {seconds} s {side} this machine's"), fix));
    }
    if let Ok(origin) = Origin::parse(url)
        && origin.scheme() == Scheme::Http
        && origin.socket().is_none()
    {
        let fix = "set tls_cert_file and tls_key_file in the listener, and use https:// in OPENBAO_URL and api_addr";
        let finding = PLAIN_HTTP.found(format!("{url} is used without TLS"), fix);
        found.push(if origin.is_loopback() { finding.into_note() } else { finding });
    }
    found
}

/// Returns the command that makes the node at `url` join a cluster. That node needs the CA to verify the leader.
fn join(url: &str) -> String {
    format!("bao operator raft join -address={url} -leader-ca-cert=@CA_FILE LEADER_URL   # then unseal it")
}

fn leaders(facts: &Facts) -> Vec<Finding> {
    let open = || {
        let healths = facts.nodes.iter().filter_map(|node| Some((node.url.as_str(), node.health.as_ref()?)));
        healths.filter(|(_, health)| health.initialized && !health.sealed)
    };
    let clusters: BTreeSet<&String> = open().filter_map(|(_, health)| health.cluster_id.as_ref()).collect();
    if clusters.len() > 1 {
        let of = |(url, health): (&str, &crate::sys::Health)| {
            format!("{url} belongs to {}", health.cluster_id.as_deref().unwrap_or("another cluster"))
        };
        let what = open().map(of).collect::<Vec<_>>().join(", ");
        return vec![DIFFERENT_CLUSTERS.found(what, "list only the nodes of one cluster in OPENBAO_URL")];
    }
    let leaders: BTreeSet<&str> = facts.nodes.iter().filter_map(|node| node.leader.as_deref()).collect();
    if leaders.len() > 1 {
        let fix = "find the node that the others don't follow, and restart it: bao operator raft list-peers";
        return vec![TWO_LEADERS.found(
            format!("{} each claim to be the leader", leaders.into_iter().collect::<Vec<_>>().join(" and ")),
            fix,
        )];
    }
    if facts.has_no_leader {
        let fix = "wait a few seconds if an election is in progress. Otherwise start and unseal more nodes.\n\
                   If most of them are permanently lost: restore a snapshot into a new cluster";
        return vec![NO_LEADER.found("the cluster has no leader", fix)];
    }
    Vec::new()
}

fn versions_of(facts: &Facts) -> BTreeSet<String> {
    let of_nodes = facts.nodes.iter().filter_map(|node| Some(node.health.as_ref()?.version.clone()));
    of_nodes.chain(facts.ha_nodes.iter().map(|node| node.version.clone())).filter(|it| !it.is_empty()).collect()
}

/// Parses the numeric part of a version such as `2.7.2` or `2.7.2-beta1`.
fn numbers(version: &str) -> Option<[u32; 3]> {
    let mut parts = version.trim_start_matches('v').split(['.', '-', '+']).map(|part| part.parse().ok());
    Some([parts.next()??, parts.next()??, parts.next()??])
}

/// Returns `true` if every node reports its index, and checks that of a request.
pub(super) fn has_indexes(facts: &Facts) -> bool {
    !facts.is_vault
        && facts.seal.as_ref().is_some_and(|seal| seal.storage_type == "raft" || facts.ha_nodes.len() > 1)
        && versions_of(facts).iter().all(|version| numbers(version) >= Some([2, 7, 0]))
}

fn versions(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    let versions = versions_of(facts);
    if versions.len() > 1 {
        let what = format!("the nodes run {}", versions.iter().cloned().collect::<Vec<_>>().join(" and "));
        found.push(VERSIONS_DIFFER.found(what, "upgrade the others too, standbys first and the leader last"));
    }
    if facts.is_vault {
        return found;
    }
    // The server doesn't report `disable_standby_reads`, so this can only be a note.
    let lacks_index = |version: &&String| numbers(version).is_some_and(|it| matches!(it, [2, 5 | 6, _]));
    if let Some(version) = versions.iter().find(lacks_index).filter(|_| facts.ha_nodes.len().max(facts.nodes.len()) > 1)
    {
        let fix = "upgrade to 2.7, set disable_standby_reads = true in each node's configuration, or list the nodes in \
                   the clients' OPENBAO_URL";
        found.push(STALE_READS.found(format!("the standbys of OpenBao {version} serve reads by default"), fix));
    }
    let oldest = versions.iter().filter_map(|version| Some((numbers(version)?, version))).min();
    if let Some((numbers, version)) = oldest.filter(|(numbers, _)| *numbers < NEWEST) {
        let [major, minor, patch] = NEWEST;
        let fix = format!(
            "save a snapshot, then upgrade to {major}.{minor}.{patch} or later, standbys first and the leader last"
        );
        let finding = VERSION_OLD.found(format!("OpenBao {version} is not the newest release"), fix);
        found.push(if numbers < OLDEST { finding } else { finding.into_note() });
    }
    found
}

/// Reports certificates with less than 30 days and less than a quarter of their lifetime left.
fn certificates(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.certificates.iter().filter_map(|certificate| {
        let (left, life) = (certificate.end - facts.now, certificate.end - certificate.begin);
        let what = format!("the certificate of {} expires in {} days", certificate.of, left.max(0) / DAY);
        let fix = "renew it, then reload OpenBao: systemctl reload openbao (SIGHUP)";
        (left < (30 * DAY).min(life / 4)).then(|| CERTIFICATE_ENDS.found(what, fix))
    })
}

fn members(facts: &Facts) -> Vec<Finding> {
    let Some(members) = &facts.members else { return Vec::new() };
    let mut found = Vec::new();
    for RaftServer { node_id, address, voter, .. } in &members.servers {
        let id = shell_quote(node_id);
        let health = facts.autopilot.as_ref().and_then(|autopilot| autopilot.servers.get(node_id));
        if health.is_some_and(|health| !health.healthy) {
            let fix = format!("start and unseal it. If it is permanently lost: bao operator raft remove-peer {id}");
            found.push(DEAD_PEER.found(format!("the member {node_id} ({address}) is unhealthy"), fix));
        } else if !voter {
            let fix = format!("wait 30 seconds if the node is new. Otherwise: bao operator raft promote {id}");
            found.push(NON_VOTER.found(format!("the member {node_id} ({address}) is not a voter"), fix));
        }
    }
    let is_same = |node: &HaNode, server: &RaftServer| {
        node.cluster_address.rsplit("//").next().is_some_and(|address| address == server.address)
    };
    let non_members: Vec<&HaNode> =
        facts.ha_nodes.iter().filter(|node| !members.servers.iter().any(|server| is_same(node, server))).collect();
    // Don't report a node as removed if only its cluster_addr changed: it is still a member under its old address.
    let is_alive = |server: &&RaftServer| {
        let health = facts.autopilot.as_ref().and_then(|autopilot| autopilot.servers.get(&server.node_id));
        health.is_some_and(|health| health.healthy) && !facts.ha_nodes.iter().any(|node| is_same(node, server))
    };
    let renamed = members.servers.iter().filter(is_alive).count();
    for node in non_members.iter().filter(|_| non_members.len() > renamed) {
        let fix = "stop that node (systemctl disable --now openbao), and remove it from load balancers and OPENBAO_URL.\n\
                   To use it again: remove its data, start it, and join it to the cluster";
        let what = format!("{} was removed from the cluster and still runs", node.api_address);
        found.push(REMOVED_NODE.found(what, fix));
    }
    found
}

/// Returns the number of voters and how many more of them may fail, or `None` if the Raft state wasn't read. The
/// tolerance is computed here, because autopilot's own figure lags by a few seconds.
fn voters(facts: &Facts) -> Option<(usize, usize)> {
    let (members, health) = (facts.members.as_ref()?, &facts.autopilot.as_ref()?.servers);
    let voters = || members.servers.iter().filter(|server| server.voter);
    let healthy = voters().filter(|server| health.get(&server.node_id).is_none_or(|health| health.healthy)).count();
    Some((voters().count(), healthy.saturating_sub(voters().count() / 2 + 1)))
}

fn quorum(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    let Some((voters, tolerance)) = voters(facts) else { return found };
    if tolerance == 0 {
        let fix = if voters < 3 {
            format!("add nodes until there are three or five: {}", join("NEW_NODE_URL"))
        } else {
            "start and unseal the nodes that are down, or replace them".to_owned()
        };
        found.push(QUORUM_AT_RISK.found(format!("none of the {voters} voters may fail"), fix));
    }
    if voters > 2 && voters.is_multiple_of(2) {
        found.push(EVEN_VOTERS.found(format!("there are {voters} voters"), "add a node, or remove one"));
    }
    found
}

fn server(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    if let Some(seal) = &facts.seal {
        let storage = &seal.storage_type;
        if ["inmem", "inmem_ha", "file", "pebbledb"].contains(&storage.as_str()) {
            let mut fix = "use storage \"raft\" with three or five nodes".to_owned();
            if !storage.starts_with("inmem") {
                fix.push_str(
                    "\nto move the data, stop the server, then: bao operator migrate -config=FILE   \
                     # with storage_source, storage_destination and cluster_addr",
                );
            }
            found.push(STORAGE_NOT_HA.found(format!("the storage is {storage}"), fix));
        }
        if seal.threshold == 1 && !seal.recovery_seal {
            let fix = "split the key among several people: bao operator rotate-keys -init -key-shares=5 -key-threshold=3\n\
                       then enter the current key, and keep the new ones: bao operator rotate-keys -nonce=NONCE";
            found.push(ONE_KEY_HOLDER.found("a single key share unseals a node", fix));
        }
    }
    if let Some(configuration) = &facts.configuration {
        let of = configuration.get("api_addr").and_then(Value::as_str).unwrap_or("a node");
        for name in ["raw_storage_endpoint", "introspection_endpoint", "unsafe_allow_api_audit_creation"] {
            if configuration.get(name) == Some(&Value::Bool(true)) {
                let what = format!("{of} has {name} = true");
                found.push(UNSAFE_CONFIGURATION.found(
                    what,
                    format!("remove {name} from each node's configuration, and restart the nodes one by one"),
                ));
            }
        }
        let listeners = configuration.get("listeners").and_then(Value::as_array);
        for listener in listeners.into_iter().flatten().filter_map(|listener| listener.get("config")) {
            let oldest = listener.get("tls_min_version").and_then(Value::as_str).unwrap_or_default();
            if ["tls10", "tls11"].contains(&oldest) {
                let what = format!("{of} has tls_min_version = \"{oldest}\"");
                found.push(UNSAFE_CONFIGURATION.found(what, "remove tls_min_version: the default is TLS 1.2"));
            }
            for name in ["disable_unauthed_generate_root_endpoints", "disable_unauthed_rekey_endpoints"] {
                let value = listener.get(name).map(|it| it.as_str().map_or_else(|| it.to_string(), str::to_owned));
                if value.is_some_and(|value| is_false(&value)) {
                    let fix = format!("remove {name} from the listener, and restart the nodes one by one");
                    found.push(UNSAFE_CONFIGURATION.found(format!("{of} has a listener with {name} = false"), fix));
                }
            }
        }
    }
    if facts.leases > MANY_LEASES {
        let fix = "find the client that logs in so often (the audit log has display names), and have it reuse its token.\n\
                   Shorten the token TTL: bao write auth/approle/role/ROLE token_ttl=20m";
        found.push(LEASES_PILE_UP.found(format!("there are {} leases", facts.leases), fix));
    }
    if facts.stuck_leases > 0 {
        let what = format!("{} leases can't be revoked", facts.stuck_leases);
        let fix = "find the cause in the server's log, then: bao lease revoke -force -prefix PATH\n\
                   and delete their credentials manually";
        found.push(LEASES_STUCK.found(what, fix));
    }
    for (path, _) in facts.mounts.iter().filter(|(_, mount)| mount.kind == "kv" && !mount.is_kv2()) {
        let fix = format!("bao kv enable-versioning {}", shell_quote(path));
        found.push(KV_VERSION_1.found(format!("the engine at {path} is KV version 1"), fix));
    }
    found
}

/// Returns `true` for the spellings of false that Go's `strconv.ParseBool` accepts.
fn is_false(value: &str) -> bool {
    ["0", "f", "F", "false", "False", "FALSE"].contains(&value)
}

fn audit(facts: &Facts) -> Vec<Finding> {
    let Some(devices) = &facts.audit else { return Vec::new() };
    let path_of = |device: &AuditDevice| {
        let path = device.options.get("file_path").or_else(|| device.options.get("path"));
        path.cloned().unwrap_or_default()
    };
    let is_lost = |path: String| path.eq_ignore_ascii_case("discard") || path == "/dev/null";
    let working = || devices.iter().filter(|(_, device)| !is_lost(path_of(device)));
    let stanza = "create a folder that OpenBao can write to (under systemd, add it to ReadWritePaths and restart), \
                  since a node that can't open an audit file can't become the leader. Then add to the configuration \
                  of each node, reload them (SIGHUP), and check that the device is enabled:\n\
                  audit \"file\" \"second\" {\n  options {\n    file_path = \"/another/disk/openbao-audit.log\"\n  }\n}";
    let mut found = Vec::new();
    match working().count() {
        0 => found.push(AUDIT_OFF.found("no audit device is enabled", stanza)),
        1 => {
            let finding = AUDIT_ONE_DEVICE.found("there is only one audit device", stanza);
            // Only a note on a single machine, where the data is usually on the same disk and a second device
            // wouldn't help.
            found.push(if facts.is_one_machine() { finding.into_note() } else { finding });
        }
        _ if working().all(|(_, device)| device.kind == "file" && !path_of(device).eq_ignore_ascii_case("stdout")) => {
            let fix = "put them on different disks, and alert on disk usage; or add a socket or syslog device";
            found.push(AUDIT_FILES_ONLY.found("all audit devices write to files", fix));
        }
        _ => {}
    }
    for (path, _) in working().filter(|(_, it)| it.options.get("log_raw").is_some_and(|raw| !is_false(raw))) {
        let fix = "remove log_raw from the audit stanza, rename the device, and destroy the old log";
        found.push(AUDIT_RAW.found(format!("the audit device {path} has log_raw"), fix));
    }
    found
}
