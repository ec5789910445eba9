//! ACL evaluation: capabilities, path patterns and pattern precedence.

use std::collections::BTreeMap;

/// A set of capabilities.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Capabilities(u16);

/// Capability names and bits, in the order that OpenBao lists them (alphabetical).
const NAMES: [(&str, u16); 9] = [
    ("create", 1),
    ("delete", 2),
    ("deny", 4),
    ("list", 8),
    ("patch", 16),
    ("read", 32),
    ("scan", 64),
    ("sudo", 128),
    ("update", 256),
];

impl Capabilities {
    pub(crate) const DENY: Capabilities = Capabilities(4);
    pub(crate) const SUDO: Capabilities = Capabilities(128);

    pub(crate) fn named(name: &str) -> Option<Capabilities> {
        NAMES.iter().find(|(n, _)| *n == name).map(|(_, bit)| Capabilities(*bit))
    }

    /// Returns the capabilities for the legacy `policy = "…"` syntax.
    pub(crate) fn of_legacy(name: &str) -> Option<Capabilities> {
        let names: &[&str] = match name {
            "deny" => &["deny"],
            "read" => &["read", "list"],
            "write" => &["create", "read", "update", "delete", "list"],
            "sudo" => &["create", "read", "update", "delete", "list", "sudo"],
            _ => return None,
        };
        Some(names.iter().filter_map(|n| Capabilities::named(n)).fold(Capabilities(0), Capabilities::and))
    }

    /// Returns the union of both sets. `deny` overrides everything else.
    pub(crate) fn and(self, other: Capabilities) -> Capabilities {
        let both = self.0 | other.0;
        if both & Capabilities::DENY.0 != 0 { Capabilities::DENY } else { Capabilities(both) }
    }

    pub(crate) fn allow(self, needed: Capabilities) -> bool {
        self.0 & Capabilities::DENY.0 == 0 && self.0 & needed.0 == needed.0
    }

    /// Returns the capability names, or `deny` if the set is empty.
    pub(crate) fn names(self) -> Vec<&'static str> {
        if self.0 == 0 {
            return vec!["deny"];
        }
        NAMES.iter().filter(|(_, bit)| self.0 & bit != 0).map(|(name, _)| *name).collect()
    }
}

/// One `path` block.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    /// The pattern without its trailing `*`.
    path: String,
    /// Whether the pattern ends in `*`.
    prefix: bool,
    /// The number of `+` segments.
    wildcards: usize,
    /// Whether the pattern contains a template. Such rules never match, because the model has no identity store.
    is_template: bool,
    pub(crate) capabilities: Capabilities,
}

impl Rule {
    pub(crate) fn new(pattern: &str) -> Result<Rule, String> {
        if pattern.contains("+*") {
            return Err(format!("path {pattern:?}: path {pattern:?}: invalid use of wildcards ('+*' is forbidden)"));
        }
        // Request paths are matched without their leading slash.
        let path = pattern.strip_prefix('/').unwrap_or(pattern);
        let (path, prefix) = match path.strip_suffix('*') {
            Some(head) => (head, true),
            None => (path, false),
        };
        Ok(Rule {
            path: path.to_owned(),
            prefix,
            wildcards: path.split('/').filter(|segment| *segment == "+").count(),
            is_template: path.contains("{{"),
            capabilities: Capabilities::default(),
        })
    }

    fn has_segment_wildcard(&self) -> bool {
        self.wildcards > 0
    }

    fn is_exact(&self) -> bool {
        !self.prefix && !self.has_segment_wildcard()
    }

    fn matches(&self, path: &str) -> bool {
        if !self.has_segment_wildcard() {
            return if self.prefix { path.starts_with(&self.path) } else { path == self.path };
        }
        let mut wanted = self.path.split('/').peekable();
        let mut found = path.split('/');
        while let Some(segment) = wanted.next() {
            let Some(actual) = found.next() else { return false };
            let last = wanted.peek().is_none();
            let fits = segment == "+" || segment == actual || (last && self.prefix && actual.starts_with(segment));
            if !fits {
                return false;
            }
        }
        self.prefix || found.next().is_none()
    }

    /// Returns the rule's priority; the highest wins. The criteria, in order, are a later first wildcard, no trailing
    /// `*`, fewer `+` segments, a longer pattern, and a lexicographically greater pattern.
    fn rank(&self) -> (usize, bool, std::cmp::Reverse<usize>, usize, &str) {
        let first_wildcard = self.path.find('+').unwrap_or(self.path.len());
        let length = self.path.len() + usize::from(self.prefix);
        (first_wildcard, !self.prefix, std::cmp::Reverse(self.wildcards), length, &self.path)
    }
}

/// A token's permissions: the rules of all its policies, with identical patterns merged.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acl<'a> {
    root: bool,
    /// The merged rules, keyed by the pattern's path and whether the pattern ends in `*`.
    rules: BTreeMap<(&'a str, bool), (&'a Rule, Capabilities)>,
}

impl<'a> Acl<'a> {
    pub(crate) fn root() -> Acl<'a> {
        Acl { root: true, rules: BTreeMap::new() }
    }

    pub(crate) fn add(&mut self, rules: &'a [Rule]) {
        for rule in rules.iter().filter(|rule| !rule.is_template) {
            self.rules
                .entry((&rule.path, rule.prefix))
                .and_modify(|(_, held)| *held = held.and(rule.capabilities))
                .or_insert((rule, rule.capabilities));
        }
    }

    /// Returns the capabilities of the best matching rule. If `listing` is set, a rule may omit the trailing slash:
    /// exact rules are tried with and without it, and then wildcard rules with and without it.
    fn best_match(&self, path: &str, listing: bool) -> Option<Capabilities> {
        let exact = |path: &str| {
            let found = self.rules.get(&(path, false)).filter(|(rule, _)| rule.is_exact());
            found.map(|(_, allowed)| *allowed)
        };
        let wildcard = |path: &str| {
            let fitting = self.rules.values().filter(|(rule, _)| !rule.is_exact() && rule.matches(path));
            fitting.max_by(|(a, _), (b, _)| a.rank().cmp(&b.rank())).map(|(_, allowed)| *allowed)
        };
        let without_slash = path.strip_suffix('/').filter(|_| listing);
        exact(path)
            .or_else(|| without_slash.and_then(exact))
            .or_else(|| wildcard(path))
            .or_else(|| without_slash.and_then(wildcard))
    }

    /// Returns `true` if `capability` is granted on `path`. If `sudo` is set, `sudo` must be granted too.
    pub(crate) fn allows(&self, capability: &str, path: &str, sudo: bool) -> bool {
        if self.root {
            return true;
        }
        let (Some(allowed), Some(needed)) =
            (self.best_match(path, matches!(capability, "list" | "scan")), Capabilities::named(capability))
        else {
            return false;
        };
        allowed.allow(needed) && (!sudo || allowed.allow(Capabilities::SUDO))
    }

    /// Returns the names of the capabilities granted on `path`.
    pub(crate) fn names(&self, path: &str) -> Vec<&'static str> {
        if self.root {
            return vec!["root"];
        }
        self.best_match(path, true).map_or(vec!["deny"], Capabilities::names)
    }

    /// Returns `true` if any rule could grant access under `mount`.
    pub(crate) fn has_mount_access(&self, mount: &str) -> bool {
        let usable = |allowed: Capabilities| allowed != Capabilities::DENY && allowed != Capabilities(0);
        self.root
            || self.rules.values().filter(|(_, allowed)| usable(*allowed)).any(|(rule, _)| {
                rule.path.starts_with(mount)
                    || (rule.prefix && mount.starts_with(&rule.path))
                    || (rule.has_segment_wildcard() && could_match_under(&rule.path, mount))
            })
    }
}

/// Returns `true` if a pattern with `+` segments could match a path under `mount`.
fn could_match_under(pattern: &str, mount: &str) -> bool {
    let mount = mount.trim_end_matches('/').split('/');
    let mut wanted = pattern.split('/');
    mount.into_iter().all(|segment| wanted.next().is_some_and(|w| w == "+" || w == segment))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(source: &str) -> &'static [Rule] {
        super::super::hcl::parse(source).unwrap().leak()
    }

    fn acl(source: &str) -> Acl<'static> {
        let mut acl = Acl::default();
        acl.add(rules(source));
        acl
    }

    #[test]
    fn most_specific_pattern_wins() {
        let acl = acl(r#"
            path "secret/*" { capabilities = ["read"] }
            path "secret/data/+/x" { capabilities = ["deny"] }
            path "secret/data/app/*" { capabilities = ["update"] }
            path "secret/data/app/y" { capabilities = ["delete"] }
        "#);
        assert!(acl.allows("read", "secret/other", false));
        assert!(acl.allows("update", "secret/data/app/x", false), "the later wildcard wins");
        assert!(!acl.allows("read", "secret/data/other/x", false), "denied by the segment wildcard");
        assert!(acl.allows("delete", "secret/data/app/y", false), "exact before prefix");
        assert!(!acl.allows("update", "secret/data/app/y", false));
        assert!(!acl.allows("read", "sys/mounts", false));
    }

    #[test]
    fn deny_overrides_identical_pattern_in_other_policy() {
        let mut acl = acl(r#"path "a/*" { capabilities = ["read"] }"#);
        acl.add(rules(r#"path "a/*" { capabilities = ["deny"] }"#));
        assert!(!acl.allows("read", "a/b", false));
    }

    #[test]
    fn list_rule_matches_without_trailing_slash() {
        let acl = acl(r#"path "secret/metadata" { capabilities = ["list"] }"#);
        assert!(acl.allows("list", "secret/metadata/", false));
    }
}
