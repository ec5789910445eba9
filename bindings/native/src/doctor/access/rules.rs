//! Finds policy rules that allow too much, and rules that can match no secret.

use crate::doctor::checks::*;
use crate::doctor::facts::Facts;
use crate::doctor::policy::{self, Rule};
use crate::doctor::{Finding, Severity, shell_quote};

/// The path prefixes that KVv2 serves under its mount.
const KV2: [&str; 7] = ["data", "metadata", "delete", "undelete", "destroy", "subkeys", "detailed-metadata"];

/// What is wrong with a rule.
struct Problem {
    check: Check,
    /// The words between the policy's name and the rule's path, such as "grants nothing on".
    what: &'static str,
    fix: String,
}

impl Problem {
    fn new(check: Check, what: &'static str, fix: impl Into<String>) -> Self {
        Self { check, what, fix: fix.into() }
    }
}

/// Returns the most severe finding for each rule of each policy.
pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for (name, text) in &facts.policies {
        let rules = policy::parse(text).unwrap_or_default();
        let corrected = with_corrected_grants(&rules, facts);
        for rule in rules.iter().filter(|rule| !rule.capabilities.is_empty()) {
            let problem = literal_character(rule, facts)
                .or_else(|| excess(rule, facts))
                .or_else(|| missing_prefix(rule, &corrected, facts))
                .or_else(|| overridden_denial(rule, &corrected))
                .or_else(|| missing_mount(rule, facts));
            if let Some(Problem { check, what, fix }) = problem {
                let fix = format!("{fix}\nthen: bao policy write {} FILE", shell_quote(name));
                found.push(check.found(format!("the policy {name} {what} {:?}", rule.path), fix));
            }
        }
    }
    found
}

/// Returns `rules` with the grants that doctor suggests for them, which may take precedence over a denial.
fn with_corrected_grants(rules: &[Rule], facts: &Facts) -> Vec<Rule> {
    let correct = |rule: &Rule| {
        let rule = rule.trimmed();
        match outside_kv2_endpoints(&rule, facts).filter(|_| !rule.denies()) {
            Some((mount, below)) => Rule { path: format!("{mount}data/{}", below.path), ..rule },
            None => rule,
        }
    };
    rules.iter().map(correct).collect()
}

/// Reports a `*` that isn't the last character of the path, and so isn't a wildcard. Also reports a space at its end.
fn literal_character(rule: &Rule, facts: &Facts) -> Option<Problem> {
    let meant = rule.trimmed();
    let has_inner_star = meant.stem().unwrap_or(&meant.path).contains('*');
    if !has_inner_star && meant.path == rule.path {
        return None;
    }
    let fix = if has_inner_star {
        // A rule with + can't be suggested: a denial may lose to another rule, and the * may also stand for data/.
        "write a rule for each name, or + for any one segment, as in secret/data/+/db\n\
         if two rules match a path, only the one whose first + or * comes later applies, even if the other denies it"
            .to_owned()
    } else if let Some((mount, below)) = outside_kv2_endpoints(&meant, facts) {
        kv2_rules(mount, &below)
    } else {
        hcl(&meant.path, &meant.capabilities)
    };
    let what = if has_inner_star { "has a * that isn't last in" } else { "has white space at the end of" };
    Some(Problem::new(POLICY_PATH_LITERAL, what, fix))
}

/// Reports a rule that grants far more than an application needs.
fn excess(rule: &Rule, facts: &Facts) -> Option<Problem> {
    if rule.denies() {
        return None;
    }
    let least = "list only the paths that its applications need, such as secret/data/APP/* and secret/metadata/APP/*";
    if rule.covers_all() {
        return Some(Problem::new(POLICY_ALLOWS_ALL, "allows", least));
    }
    if (rule.covers("sys/") || rule.covers("auth/")) && (rule.writes() || rule.has(&["sudo"])) {
        let fix = "list the individual paths under it, with only the required capabilities";
        return Some(Problem::new(POLICY_SYSTEM, "can write to all of", fix));
    }
    if rule.has(&["sudo"]) && rule.writes() {
        let check = if rule.stem().is_some() { POLICY_SUDO } else { Check { severity: Severity::Note, ..POLICY_SUDO } };
        let fix = "remove sudo, or grant it only to human operators, on individual paths";
        return Some(Problem::new(check, "has sudo on", fix));
    }
    let covers_mount = facts.mounts.iter().any(|(mount, engine)| engine.is_kv2() && rule.covers(mount));
    covers_mount.then(|| Problem::new(POLICY_WHOLE_MOUNT, "allows", least))
}

/// Reports a rule for KVv2 that lacks `data/`. A denial is harmless if one of the policy's `rules` denies the data anyway,
/// as in a policy that was written for both versions of KV.
fn missing_prefix(rule: &Rule, rules: &[Rule], facts: &Facts) -> Option<Problem> {
    let (mount, below) = outside_kv2_endpoints(rule, facts)?;
    if !rule.denies() {
        return Some(Problem::new(POLICY_GRANTS_NOTHING, "grants nothing on", kv2_rules(mount, &below)));
    }
    let has_twin = policy::applicable(rules, &format!("{mount}data/{}", below.path)).is_some_and(Rule::denies);
    (!has_twin).then(|| Problem::new(POLICY_DENIES_NOTHING, "denies nothing on", kv2_rules(mount, &below)))
}

/// Reports a denial with a `+` that loses to the grant of a folder above it, because the grant's wildcard comes later.
fn overridden_denial(rule: &Rule, rules: &[Rule]) -> Option<Problem> {
    if !rule.denies() || !rule.path.contains('+') {
        return None;
    }
    let folders = rules.iter().filter(|grant| !grant.denies()).filter_map(|grant| grant.path.strip_suffix("/*"));
    // If the denial covers the whole folder, the grant is a deliberate exception.
    let inside =
        |folder: &str| rule.below(&format!("{folder}/")).filter(|below| !matches!(below.path.as_str(), "" | "*"));
    let mut paths = folders.filter_map(|folder| Some(format!("{folder}/{}", inside(folder)?.path)));
    let allowed = paths.find(|path| policy::applicable(rules, path).is_some_and(|rule| !rule.denies()))?;
    Some(Problem::new(POLICY_DENIES_NOTHING, "allows a folder that overrides its denial of", hcl(&allowed, &["deny"])))
}

fn missing_mount(rule: &Rule, facts: &Facts) -> Option<Problem> {
    let (first, _) = rule.path.split_once('/')?;
    let is_known = ["sys", "auth", "identity", "cubbyhole"].contains(&first) || first.contains(['+', '*', '{']);
    if facts.mounts.is_empty() || is_known || facts.mounts.keys().any(|mount| rule.below(mount).is_some()) {
        return None;
    }
    let fix = "correct the name; define a namespace's policies inside that namespace";
    Some(Problem::new(POLICY_NO_MOUNT, "refers to a mount that doesn't exist:", fix))
}

/// If the rule applies only to KVv2 mounts, and to none of their endpoints, returns the first of them and the rule
/// relative to it. With wildcards, a rule can apply to several mounts.
fn outside_kv2_endpoints<'a>(rule: &Rule, facts: &'a Facts) -> Option<(&'a str, Rule)> {
    let mut first = None;
    for (mount, engine) in &facts.mounts {
        let Some(below) = rule.below(mount) else { continue };
        // `config` has nothing below it, so `config/*` is meant for a folder.
        if !engine.is_kv2() || below.matches("config") || KV2.iter().any(|endpoint| below.reaches(endpoint)) {
            return None;
        }
        first.get_or_insert((mount.as_str(), below));
    }
    first
}

/// Returns the rules that do in the KVv2 `mount` what the rule `below` it was meant to do.
fn kv2_rules(mount: &str, below: &Rule) -> String {
    let on_metadata: &[&str] = if below.denies() { &["deny"] } else { &["read", "list"] };
    let data = hcl(&format!("{mount}data/{}", below.path), &below.capabilities);
    let metadata = hcl(&format!("{mount}metadata/{}", below.path), on_metadata);
    format!("{data}\n{metadata}")
}

fn hcl(path: &str, capabilities: &[impl AsRef<str>]) -> String {
    let capabilities: Vec<_> = capabilities.iter().map(AsRef::as_ref).collect();
    format!("path \"{path}\" {{ capabilities = {capabilities:?} }}")
}
