//! Checks policies, tokens and auth methods.

mod lifetime;
mod patch;
mod rules;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use self::lifetime::Lifetime;
use super::checks::*;
use super::facts::{Auth, Facts, Role, token_role};
use super::policy::{self, Rule};
use super::shell_quote;
use super::{Finding, Unchecked};
use crate::sys::Token;

const DAY: i64 = 24 * 60 * 60;

/// The lifetime above which a token is reported as long-lived.
const LONG_LIVED: i64 = 7 * DAY;

const SNAPSHOT_PATH: &str = "sys/storage/raft/snapshot";

/// How to revoke a root token without a lockout.
const REVOKE_ROOT: &str = "\
    first set up an administrator's login: since OpenBao 2.6, unseal keys can't generate a root token without one\n\
    write to FILE: path \"sys/generate-root-token/*\" { capabilities = [\"read\", \"update\", \"delete\"] }\n\
    bao policy write admin FILE\n\
    bao auth enable userpass\n\
    bao write auth/userpass/users/NAME password=@PASSWORD_FILE token_policies=admin token_ttl=1h token_max_ttl=4h   \
    # the file must not end in a newline\n\
    test the login: bao login -token-only -method=userpass username=NAME\n\
    then, with a root token that no application needs (ha-cluster needs the one in keys.json): bao token revoke -self   \
    # also revokes its child tokens\n\
    for a new root token, the administrator and the key holders start with: bao operator generate-root -init";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let mut found = rules::findings(facts);
    found.extend(patch::findings(facts));
    found.extend(tokens(facts));
    found.extend(facts.roles.iter().flat_map(|role| check_role(role, facts)));
    found.extend(facts.auths.iter().flat_map(|(path, auth)| check_lockout(path, auth, facts)));
    found
}

fn check_lockout(path: &str, auth: &Auth, facts: &Facts) -> Vec<Finding> {
    let (mut found, mount) = (Vec::new(), shell_quote(path));
    if auth.config.pointer("/user_lockout_config/user_lockout_disable").is_some_and(|it| it == true) {
        if ["userpass", "ldap"].contains(&auth.kind.as_str()) {
            let fix = format!("bao auth tune -user-lockout-disable=false {mount}");
            found.push(LOCKOUT_OFF.found(format!("user lockout is off for auth/{path}"), fix));
        }
        // OpenBao still lists earlier lockouts, but no longer enforces them.
        return found;
    }
    if auth.kind == "approle" {
        let fix = format!("bao auth tune -user-lockout-disable=true {mount}");
        found.push(LOCKOUT_SHARED.found(format!("user lockout is on for auth/{path}"), fix));
    }
    // Report only the number: a locked role is listed by its role ID, which is part of a credential.
    if let Some(count) = facts.locked.get(&auth.accessor).filter(|count| **count > 0) {
        let fix = "stop or correct the client whose logins fail\n\
                   list the locked user names and role IDs: bao read -format=json sys/locked-users\n\
                   then: bao write -f sys/locked-users/MOUNT_ACCESSOR/unlock/ALIAS";
        found.push(LOCKOUT_ACTIVE.found(format!("locked users or roles in auth/{path}: {count}"), fix));
    }
    found
}

/// Returns an [`Unchecked`] entry for each policy that can't be parsed.
pub(super) fn unparsable(facts: &Facts) -> impl Iterator<Item = Unchecked> {
    let unparsable = facts.policies.iter().filter(|(_, text)| policy::parse(text).is_none());
    unparsable.map(|(name, _)| Unchecked {
        what: format!("the policy {}", shell_quote(name)),
        reason: "it can't be parsed: write it as path \"…\" { capabilities = […] }".to_owned(),
    })
}

fn tokens(facts: &Facts) -> Vec<Finding> {
    let (mut root, mut endless, mut long) = (Vec::new(), Vec::new(), Vec::new());
    for token in &facts.tokens {
        match Lifetime::of_token(token, facts) {
            _ if token.ttl == 0 && token.policies.iter().any(|policy| policy == "root") => root.push(token),
            Lifetime::Unlimited => endless.push(token),
            Lifetime::Seconds(seconds) if seconds > LONG_LIVED => long.push(token),
            Lifetime::Seconds(_) => {}
        }
    }
    let checks = [
        (
            if root.len() > 1 { TOKENS_ROOT } else { TOKEN_ROOT },
            "root tokens that never expire",
            REVOKE_ROOT.to_owned(),
            root,
        ),
        (TOKEN_ENDLESS, "tokens can be renewed indefinitely", shorten(&endless), endless),
        (TOKEN_LONG_LIVED, "tokens live longer than 7 days", shorten(&long), long),
    ];
    let found = checks.into_iter().filter(|(.., tokens)| !tokens.is_empty());
    found.map(|(check, what, fix, tokens)| check.found(format!("{what}: {}", groups(&tokens)), fix)).collect()
}

/// Returns the commands that replace these tokens with short-lived ones.
fn shorten(tokens: &[&Token]) -> String {
    // Pass -policy and -orphan, or the new token would inherit the operator's policies and expire with their token.
    let mut fix = "have the application log in with AppRole, or create a token that expires: \
                   bao token create -orphan -policy=POLICY -ttl=1h -explicit-max-ttl=24h\n\
                   find the old one: bao list auth/token/accessors\n\
                   check each: bao token lookup -accessor ACCESSOR\n\
                   then: bao token revoke -accessor ACCESSOR"
        .to_owned();
    if tokens.iter().any(|token| token_role(token).is_some()) {
        fix.push_str(
            "\nif the lookup shows a role, limit that too: bao write auth/token/roles/ROLE token_explicit_max_ttl=24h",
        );
    }
    fix
}

/// Summarizes tokens by display name and policies, largest group first.
fn groups(tokens: &[&Token]) -> String {
    const MAX_GROUPS: usize = 5;
    let mut groups: BTreeMap<String, usize> = BTreeMap::new();
    for token in tokens {
        let policies = token.policies.join(", ");
        *groups.entry(format!("{} (policies: {policies})", token.display_name)).or_default() += 1;
    }
    let mut groups: Vec<(usize, String)> = groups.into_iter().map(|(name, count)| (count, name)).collect();
    groups.sort_by_key(|(count, _)| Reverse(*count));
    let rest: usize = groups.iter().skip(MAX_GROUPS).map(|(count, _)| count).sum();
    let mut names: Vec<String> =
        groups.iter().take(MAX_GROUPS).map(|(count, name)| format!("{count} × {name}")).collect();
    if rest > 0 {
        names.push(format!("{rest} others"));
    }
    names.join("; ")
}

fn check_role(role: &Role, facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    let path = shell_quote(&role.path);
    // A role without a secret ID must have bound CIDRs, but a /0 matches every address and so doesn't count as bound.
    let is_bound = |cidrs: &Option<Vec<String>>| {
        let mut cidrs = cidrs.iter().flatten().peekable();
        cidrs.peek().is_some() && cidrs.all(|cidr| !cidr.ends_with("/0"))
    };
    let mut report = |check: Check, what: String, fix: &str| {
        found.push(check.found(format!("{}: {what}", role.path), fix));
    };
    if !role.bind_secret_id {
        if !is_bound(&role.secret_id_bound_cidrs) && !is_bound(&role.token_bound_cidrs) {
            report(
                ROLE_OPEN,
                "it doesn't require a secret ID".to_owned(),
                &format!("bao write {path} bind_secret_id=true"),
            );
        }
    } else {
        let endless =
            facts.secret_ids.iter().filter(|(of, id)| *of == role.path && id.expiration_time.is_none()).count();
        // Backups would end silently with an expired secret ID, and a snapshot is useless without the unseal keys.
        if (role.secret_id_ttl == 0 || endless > 0) && !only_reads_snapshots(role, facts) {
            let fix = format!(
                "bao write {path} secret_id_ttl=720h\nthen give the application a new one: bao write -f {path}/secret-id\n\
                 and remove the old one: bao write {path}/secret-id-accessor/destroy secret_id_accessor=ACCESSOR"
            );
            let what = match role.secret_id_ttl {
                0 => "its secret IDs never expire".to_owned(),
                _ => format!("{endless} of its secret IDs never expire"),
            };
            report(SECRET_ID_ENDLESS, what, &fix);
        } else if role.secret_id_num_uses == 0 && !is_bound(&role.secret_id_bound_cidrs) {
            let what = "its secret IDs can be used any number of times".to_owned();
            let fix = format!("bao write {path} secret_id_bound_cidrs=ADDRESSES   # the machines that use it");
            report(SECRET_ID_UNLIMITED, what, &fix);
        }
    }
    let limit = format!("bao write {path} token_period=0 token_ttl=20m token_max_ttl=4h");
    match Lifetime::of_role(role, facts) {
        Lifetime::Unlimited => report(ROLE_TOKENS_ENDLESS, "its tokens are periodic".to_owned(), &limit),
        Lifetime::Seconds(seconds) if seconds > LONG_LIVED => {
            report(ROLE_TOKENS_LONG, format!("its tokens live up to {} days", seconds / DAY), &limit);
        }
        Lifetime::Seconds(_) => {}
    }
    for policy in role.token_policies.iter().flatten() {
        // OpenBao stores policy names in lowercase.
        if !facts.policy_names.is_empty() && !facts.policy_names.contains(&policy.to_lowercase()) {
            let fix =
                format!("bao write {path} token_policies=NAMES\nor write the missing one: bao policy write NAME FILE");
            report(ROLE_POLICY_MISSING, format!("the policy {policy} doesn't exist"), &fix);
        }
    }
    found
}

/// Returns `true` if the role's policies, apart from `default`, are all known and grant only `read` on snapshots.
fn only_reads_snapshots(role: &Role, facts: &Facts) -> bool {
    let names = role.token_policies.iter().flatten().map(|name| name.to_lowercase()).filter(|name| name != "default");
    let policies: Option<Vec<Vec<Rule>>> = names
        .map(|name| facts.policies.iter().find(|(known, _)| *known == name).and_then(|(_, text)| policy::parse(text)))
        .collect();
    let rules = policies.unwrap_or_default().concat();
    !rules.is_empty() && rules.iter().all(|rule| rule.path == SNAPSHOT_PATH && rule.capabilities == ["read"])
}
