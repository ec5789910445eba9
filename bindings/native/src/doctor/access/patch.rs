//! Checks the capability `patch` on KVv2 data: it makes key writes cheaper, but must not avoid an approval.
//!
//! OpenBao merges a token's rules that have the same path. It adds up their capabilities, but keeps only the control
//! group of the first rule, in the order of the policies' names. Rules with different paths are never merged: the most
//! specific one applies. Any two policies may belong to one token, so all are compared.

use std::collections::BTreeMap;

use crate::doctor::checks::{POLICY_NO_PATCH, POLICY_PATCH_UNAPPROVED};
use crate::doctor::facts::Facts;
use crate::doctor::policy::{self, Rule};
use crate::doctor::{Finding, shell_quote};

/// A rule, and the name of its policy.
struct NamedRule<'a> {
    name: &'a str,
    rule: Rule,
}

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let mut by_path = BTreeMap::<String, Vec<NamedRule<'_>>>::new();
    for (name, text) in &facts.policies {
        for rule in policy::parse(text).unwrap_or_default() {
            if applies_to_data(&rule, facts) {
                by_path.entry(rule.path.clone()).or_default().push(NamedRule { name, rule });
            }
        }
    }
    let mut found = Vec::new();
    for rules in by_path.values_mut() {
        rules.sort_by_key(|it| it.name);
        if rules.iter().any(|it| it.rule.controls("update")) {
            found.extend(check_approvals(rules));
        } else {
            found.extend(rules.iter().filter_map(suggest_patch));
        }
    }
    found
}

fn applies_to_data(rule: &Rule, facts: &Facts) -> bool {
    let mut kv2 = facts.mounts.iter().filter(|(_, engine)| engine.is_kv2());
    !rule.has(&["deny"]) && kv2.any(|(mount, _)| rule.below(mount).is_some_and(|below| below.reaches("data")))
}

/// Finds each grant of `patch` that avoids an approval for `update`. `rules` have one path, and are in merge order.
fn check_approvals(rules: &[NamedRule<'_>]) -> Vec<Finding> {
    let mut found = Vec::new();
    for (guard_index, guard) in rules.iter().enumerate().filter(|(_, it)| it.rule.controls("update")) {
        for (grant_index, grant) in rules.iter().enumerate().filter(|(_, it)| it.rule.has(&["patch"])) {
            let first = if guard_index <= grant_index { guard } else { grant };
            if !first.rule.controls("patch") {
                found.push(unapproved(guard, grant, first));
            }
        }
    }
    found
}

/// Describes the finding. `first` is the one of the two rules whose control group applies.
fn unapproved(guard: &NamedRule<'_>, grant: &NamedRule<'_>, first: &NamedRule<'_>) -> Finding {
    let NamedRule { name, rule: Rule { path, .. } } = guard;
    let mut what = format!("the policy {name} requires an approval for update but not for patch on {path:?}");
    if grant.name != guard.name {
        what.push_str(&format!(", if a token also has the policy {}", grant.name));
    }
    let fix = if first.rule.controls("update") {
        "add \"patch\" to the control group's controlled_capabilities"
    } else {
        "OpenBao uses only the first rule's control group for a path: copy it to the rule that allows patch, with \
         \"update\" and \"patch\" in its controlled_capabilities"
    };
    POLICY_PATCH_UNAPPROVED.found(what, with_command(fix, first.name))
}

fn suggest_patch(NamedRule { name, rule }: &NamedRule<'_>) -> Option<Finding> {
    let lacks_patch = rule.has(&["read"]) && rule.has(&["update"]) && !rule.has(&["patch"]);
    lacks_patch.then(|| {
        let what = format!("the policy {name} allows update but not patch on {:?}", rule.path);
        POLICY_NO_PATCH.found(what, with_command("add \"patch\" to its capabilities", name))
    })
}

fn with_command(fix: &str, policy: &str) -> String {
    format!("{fix}\nthen: bao policy write {} FILE", shell_quote(policy))
}
