//! Reads the rules of OpenBao policies, and matches their paths.

use std::cmp::Reverse;

use baokit_devserver::hcl::{self, Entry, Node, Value, with_key};

/// Stands for a factor without `controlled_capabilities`, which controls all of them.
const ALL_CAPABILITIES: &str = "*";

/// One rule of a policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Rule {
    pub path: String,
    pub capabilities: Vec<String>,
    /// The capabilities that the factors of its control group name.
    pub controlled: Vec<String>,
}

/// Parses a policy into its rules, or returns `None` on a syntax error.
pub(super) fn parse(text: &str) -> Option<Vec<Rule>> {
    with_key(&hcl::parse(text).ok()?, "path").map(rule).collect()
}

/// Returns the rule that OpenBao applies to `path`. Of several rules with the same path, a denial wins.
pub(super) fn applicable<'a>(rules: &'a [Rule], path: &str) -> Option<&'a Rule> {
    rules.iter().filter(|rule| rule.matches(path)).max_by_key(|rule| {
        let first_wildcard = rule.path.find(['+', '*']).unwrap_or(usize::MAX);
        let segment_wildcards = rule.path.matches('+').count();
        (first_wildcard, rule.stem().is_none(), Reverse(segment_wildcards), rule.path.len(), &rule.path, rule.denies())
    })
}

/// Converts a `path` block.
fn rule(block: &Entry) -> Option<Rule> {
    let Value::Object(attributes) = &block.value.value else { return None };
    // In OpenBao, a block without a label is a rule for the path "path", and a leading slash is ignored.
    let path = block.labels.first().unwrap_or(&block.key);
    let path = path.strip_prefix('/').unwrap_or(path).to_owned();

    let legacy = with_key(attributes, "policy").last().and_then(|entry| text(&entry.value));
    let mut capabilities = legacy_capabilities(&legacy.unwrap_or_default());
    capabilities.extend(strings(attributes, "capabilities"));
    let controlled = with_key(attributes, "control_group").flat_map(|group| controlled_in(&group.value)).collect();
    Some(Rule { path, capabilities, controlled })
}

/// Returns the `controlled_capabilities` of the factors at any depth of `node`. A factor is what has an `identity`.
fn controlled_in(node: &Node) -> Vec<String> {
    match &node.value {
        Value::List(items) => items.iter().flat_map(controlled_in).collect(),
        Value::Object(entries) => match strings(entries, "controlled_capabilities") {
            names if !names.is_empty() => names,
            _ if with_key(entries, "identity").next().is_some() => vec![ALL_CAPABILITIES.to_owned()],
            _ => entries.iter().flat_map(|entry| controlled_in(&entry.value)).collect(),
        },
        Value::Text(_) | Value::Bool => Vec::new(),
    }
}

/// Returns the strings of all lists named `key`.
fn strings(entries: &[Entry], key: &str) -> Vec<String> {
    let lists = with_key(entries, key).filter_map(|entry| match &entry.value.value {
        Value::List(items) => Some(items),
        _ => None,
    });
    lists.flatten().filter_map(text).collect()
}

fn text(node: &Node) -> Option<String> {
    if let Value::Text(text) = &node.value { Some(text.clone()) } else { None }
}

/// Expands the legacy syntax, such as `policy = "write"`, into capabilities.
fn legacy_capabilities(name: &str) -> Vec<String> {
    let capabilities: &[&str] = match name {
        "deny" => &["deny"],
        "read" => &["read", "list"],
        "write" => &["create", "read", "update", "delete", "list"],
        "sudo" => &["create", "read", "update", "delete", "list", "sudo"],
        _ => &[],
    };
    capabilities.iter().map(|it| (*it).to_owned()).collect()
}

impl Rule {
    /// Returns the path before a trailing `*` glob, or `None` if there is no glob.
    pub fn stem(&self) -> Option<&str> {
        self.path.strip_suffix('*')
    }

    /// Returns `true` if the rule matches every path under `folder`.
    pub fn covers(&self, folder: &str) -> bool {
        !self.path.contains("{{") && self.below(folder).is_some_and(|rest| rest.path == "*")
    }

    /// Returns the rule relative to `folder`, or `None` if it can't match there. A template may match any segment.
    pub fn below(&self, folder: &str) -> Option<Self> {
        let mut rest = self.path.as_str();
        for segment in folder.split_terminator('/') {
            let (own, tail) = rest.split_once('/').unwrap_or((rest, ""));
            let glob = rest.strip_suffix('*').filter(|prefix| !prefix.contains('/'));
            if !(own == "+" || own == segment || own.contains("{{") || glob.is_some_and(|it| segment.starts_with(it))) {
                return None;
            }
            rest = if glob.is_some() { "*" } else { tail };
        }
        Some(Self { path: rest.to_owned(), ..self.clone() })
    }

    /// Returns `true` if the rule matches every path.
    pub fn covers_all(&self) -> bool {
        self.stem().is_some_and(|stem| stem.trim_matches(['+', '/']).is_empty())
    }

    /// Returns `true` if the rule matches `path` or a path under it.
    pub fn reaches(&self, path: &str) -> bool {
        let parts: Vec<&str> = self.stem().unwrap_or(&self.path).split('/').collect();
        for (at, part) in path.split('/').enumerate() {
            match parts.get(at) {
                Some(last) if self.stem().is_some() && at + 1 == parts.len() => return part.starts_with(last),
                Some(own) if *own == "+" || *own == part => {}
                _ => return false,
            }
        }
        true
    }

    /// Returns `true` if the rule matches `path` itself.
    pub fn matches(&self, path: &str) -> bool {
        let extra_segments = path.split('/').count().checked_sub(self.path.split('/').count());
        self.reaches(path) && extra_segments.is_some_and(|count| count == 0 || self.stem().is_some())
    }

    pub fn has(&self, capabilities: &[&str]) -> bool {
        self.capabilities.iter().any(|own| capabilities.contains(&own.as_str()))
    }

    /// Returns `true` if the rule's control group requires an approval for `capability`.
    pub fn controls(&self, capability: &str) -> bool {
        self.controlled.iter().any(|it| it == capability || it == ALL_CAPABILITIES)
    }

    /// Returns the rule without white space at the end of its path.
    pub fn trimmed(&self) -> Self {
        Self { path: self.path.trim_end().to_owned(), ..self.clone() }
    }

    pub fn denies(&self) -> bool {
        self.has(&["deny"])
    }

    /// Returns `true` if the rule grants any write capability.
    pub fn writes(&self) -> bool {
        self.has(&["create", "update", "delete", "patch"])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(path: &str, capabilities: &[&str]) -> Rule {
        let capabilities = capabilities.iter().map(|it| (*it).to_owned()).collect();
        Rule { path: path.to_owned(), capabilities, ..Rule::default() }
    }

    #[test]
    fn parses_policies_like_openbao() {
        let text = "name = \"app\" # a comment with { \"\n// another\n/* path \"x\" { */\r\n\
            path \"secret/data/*\" { capabilities = [\"read\", \"list\",] }\n\
            path \"a\" {\n  min_wrapping_ttl = \"1s\"\n  allowed_parameters = { \"capabilities\" = [\"x\"] }\n\
              capabilities = [\n\"update\"]\n}\npath \"b\" { policy = \"write\" }\npath \"c\" {}";
        let write = ["create", "read", "update", "delete", "list"];
        let expected =
            [rule("secret/data/*", &["read", "list"]), rule("a", &["update"]), rule("b", &write), rule("c", &[])];
        assert_eq!(parse(text).unwrap(), expected);
        let json =
            r#"{"path": {"/secret/data/*": {"capabilities": ["read", "list"]}, "a": {"capabilities": ["update"]}}}"#;
        let mut found = parse(json).unwrap();
        found.sort_by(|one, other| other.path.cmp(&one.path));
        assert_eq!(found, expected[..2]);
        assert_eq!(parse(""), Some(vec![]));
        for broken in ["path \"a\" {", "path \"a", "{", "path = \"a\""] {
            assert_eq!(parse(broken), None, "{broken}");
        }
        assert!(parse(include_str!("policy.hcl")).unwrap().len() > 10);
    }

    #[test]
    fn reads_unusual_policies_that_openbao_accepts() {
        for text in [
            r#"{"path": {"b": {"capabilities": []}}, "path": {"a": {"capabilities": ["read", "list"]}}}"#,
            r#"{"path": {"a": {"capabilities": ["read"], "capabilities": ["list"]}}}"#,
            r#"{"path": [{"a": {"capabilities": ["read", "list",],}}]} trailing text"#,
            r#"{"path": {"a": {"policy": "read", "capabilities": []}}}"#,
            r#"name = "path" path "a" { policy = "sudo" policy = "read" }"#,
            r#"path "\x61" { capabilities = ["re\u0061d", "list"] }"#,
            r#"path "a" "b" { capabilities = ["read", "list"] }"#,
            "path a {\n comment = <<END\nit's \"odd {\nEND\n capabilities = [\"read\", \"list\"]\n}",
            r#"path "a" { allowed_parameters = { "policy" = ["sudo"] } capabilities = ["read", "list"] }"#,
        ] {
            let granted: Vec<_> = parse(text).unwrap().into_iter().filter(|it| !it.capabilities.is_empty()).collect();
            assert_eq!(granted, [rule("a", &["read", "list"])], "{text}");
        }
        assert!(parse(r#"path "*" { policy = "deny" capabilities = ["read"] }"#).unwrap()[0].has(&["deny"]));
    }

    #[test]
    fn long_path_with_many_members_is_refused() {
        let policy = |path: &str| format!(r#"{{"path": {{"{path}": {{{}}}}}}}"#, [r#""x": {}"#; 10_000].join(","));
        assert_eq!(parse(&policy("secret/data/app")).unwrap().len(), 10_000);
        assert_eq!(parse(&policy(&"a".repeat(100_000))), None);
    }

    #[test]
    fn factor_without_capabilities_controls_all() {
        for (text, expected) in [
            (r#"path "a" { control_group = { factor "f" { identity { approvals = 1 } } } }"#, true),
            (
                r#"{"path": {"a": {"capabilities": ["patch"], "control_group": {"factor": {"f": {"identity": {}}}}}}}"#,
                true,
            ),
            (r#"path "a" { control_group = { factor "f" { controlled_capabilities = ["update"] } } }"#, false),
        ] {
            assert_eq!(parse(text).unwrap().iter().any(|rule| rule.controls("patch")), expected, "{text}");
        }
    }

    #[test]
    fn matches_paths_like_openbao() {
        for (path, reached, expected) in [
            ("secret/*", "secret/data", true),
            ("secret/d*", "secret/data", true),
            ("secret/m*", "secret/data", false),
            ("secret/app/*", "secret/data", false),
            ("secret/+/app", "secret/data", true),
            ("+/data/app", "secret/data", true),
            ("secret/data/app/api", "secret/data", true),
            ("secret/metadata", "secret/metadata", true),
            ("secret/", "secret/data", false),
            ("*", "secret/data", true),
        ] {
            assert_eq!(rule(path, &[]).reaches(reached), expected, "{path} {reached}");
        }
        assert!(rule("*", &[]).covers_all() && rule("+/*", &[]).covers_all() && !rule("secret/*", &[]).covers_all());
        assert!(rule("sys/*", &[]).covers("sys/") && !rule("sys/mounts*", &[]).covers("sys/"));
    }
}
