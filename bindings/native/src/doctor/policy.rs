//! Parses OpenBao policies and matches their paths. Policies are HCL 1 or JSON. This module has its own parser, because
//! Rust's HCL crates parse HCL 2.

use std::iter::Peekable;
use std::str::Chars;

use serde_json::Value;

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
    let mut rules = if text.trim_start().starts_with('{') { parse_json(text) } else { parse_hcl(text) }?;
    for rule in &mut rules {
        // OpenBao strips a leading slash.
        rule.path = rule.path.strip_prefix('/').unwrap_or(&rule.path).to_owned();
    }
    Some(rules)
}

fn parse_json(text: &str) -> Option<Vec<Rule>> {
    let document: Value = serde_json::from_str(text).ok()?;
    // HCL accepts a list of objects wherever it accepts one object.
    let objects = |value: &Value| value.as_array().cloned().unwrap_or_else(|| vec![value.clone()]);
    let mut rules = Vec::new();
    for paths in document.get("path").map(objects).unwrap_or_default() {
        for (path, bodies) in paths.as_object()? {
            for body in objects(bodies) {
                let words = |value: &Value| -> Option<Vec<String>> {
                    value.as_array()?.iter().map(|it| it.as_str().map(str::to_owned)).collect()
                };
                let capabilities = match (body.get("capabilities"), body.get("policy").and_then(Value::as_str)) {
                    (Some(list), _) => words(list)?,
                    (None, old) => legacy_capabilities(old.unwrap_or_default()),
                };
                let controlled = body.get("control_group").map(controlled_in).unwrap_or_default();
                rules.push(Rule { path: path.clone(), capabilities, controlled });
            }
        }
    }
    Some(rules)
}

/// Returns the `controlled_capabilities` at any depth of `value`.
fn controlled_in(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(controlled_in).collect(),
        Value::Object(fields) => match fields.get("controlled_capabilities").and_then(Value::as_array) {
            Some(names) if !names.is_empty() => names.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            _ if fields.contains_key("identity") => vec![ALL_CAPABILITIES.to_owned()],
            _ => fields.values().flat_map(controlled_in).collect(),
        },
        _ => Vec::new(),
    }
}

#[derive(Debug, PartialEq)]
enum Token {
    Word(String),
    Punct(char),
}

fn parse_hcl(text: &str) -> Option<Vec<Rule>> {
    let mut tokens = tokens(text)?.into_iter().peekable();
    let mut rules = Vec::new();
    while let Some(token) = tokens.next() {
        if token != Token::Word("path".to_owned()) {
            continue;
        }
        let Token::Word(path) = tokens.next()? else { return None };
        tokens.next_if_eq(&Token::Punct('='));
        if tokens.next()? != Token::Punct('{') {
            return None;
        }
        let (mut capabilities, mut depth) = (Vec::new(), 1);
        let mut controlled = Vec::new();
        let mut factors_without_list = 0;
        while depth > 0 {
            match tokens.next()? {
                Token::Punct('{' | '[') => depth += 1,
                Token::Punct('}' | ']') => depth -= 1,
                Token::Word(key) if key == "factor" && depth == 2 && matches!(tokens.peek()?, Token::Word(_)) => {
                    factors_without_list += 1;
                }
                Token::Word(key) if key == "controlled_capabilities" && depth > 1 => {
                    tokens.next_if_eq(&Token::Punct('='));
                    let names = list(&mut tokens)?;
                    factors_without_list -= i32::from(!names.is_empty());
                    controlled.extend(names);
                }
                Token::Word(key) if depth == 1 && tokens.next_if_eq(&Token::Punct('=')).is_some() => {
                    match (key.as_str(), tokens.peek()?) {
                        ("capabilities", _) => capabilities.extend(list(&mut tokens)?),
                        ("policy", Token::Word(old)) => capabilities.extend(legacy_capabilities(old)),
                        _ => {}
                    }
                }
                _ => {}
            }
        }
        if factors_without_list > 0 {
            controlled.push(ALL_CAPABILITIES.to_owned());
        }
        rules.push(Rule { path, capabilities, controlled });
    }
    Some(rules)
}

/// Parses a bracketed list of strings.
fn list(tokens: &mut impl Iterator<Item = Token>) -> Option<Vec<String>> {
    if tokens.next()? != Token::Punct('[') {
        return None;
    }
    let mut words = Vec::new();
    loop {
        match tokens.next()? {
            Token::Word(word) => words.push(word),
            Token::Punct(']') => return Some(words),
            Token::Punct(_) => return None,
        }
    }
}

/// Expands the legacy syntax, such as `policy = "write"`, into capabilities.
fn legacy_capabilities(name: &str) -> Vec<String> {
    let capabilities: &[&str] = match name {
        "read" => &["read", "list"],
        "write" => &["create", "read", "update", "delete", "list"],
        "sudo" => &["create", "read", "update", "delete", "list", "sudo"],
        _ => &[],
    };
    capabilities.iter().map(|it| (*it).to_owned()).collect()
}

/// Tokenizes HCL into words, quoted or not, and punctuation. Skips comments and commas.
fn tokens(text: &str) -> Option<Vec<Token>> {
    let mut rest = text.trim_start_matches('\u{feff}').chars().peekable();
    let mut tokens = Vec::new();
    while let Some(c) = rest.next() {
        match c {
            '#' => skip_line(&mut rest),
            '/' if rest.next_if_eq(&'/').is_some() => skip_line(&mut rest),
            '/' if rest.next_if_eq(&'*').is_some() => {
                let mut before = ' ';
                loop {
                    let next = rest.next()?;
                    if (before, next) == ('*', '/') {
                        break;
                    }
                    before = next;
                }
            }
            '"' => {
                let mut word = String::new();
                loop {
                    match rest.next()? {
                        '"' => break,
                        '\\' => word.push(rest.next()?),
                        '\n' => return None,
                        c => word.push(c),
                    }
                }
                tokens.push(Token::Word(word));
            }
            '{' | '}' | '[' | ']' | '=' => tokens.push(Token::Punct(c)),
            c if c.is_whitespace() || c == ',' => {}
            c => {
                let mut word = String::from(c);
                while let Some(c) = rest.next_if(|c| !c.is_whitespace() && !"{}[]=,\"#".contains(*c)) {
                    word.push(c);
                }
                tokens.push(Token::Word(word));
            }
        }
    }
    Some(tokens)
}

fn skip_line(rest: &mut Peekable<Chars<'_>>) {
    while rest.next_if(|c| *c != '\n').is_some() {}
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

    pub fn has(&self, capabilities: &[&str]) -> bool {
        self.capabilities.iter().any(|own| capabilities.contains(&own.as_str()))
    }

    /// Returns `true` if the rule's control group requires an approval for `capability`.
    pub fn controls(&self, capability: &str) -> bool {
        self.controlled.iter().any(|it| it == capability || it == ALL_CAPABILITIES)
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
        let text = "\u{feff}name = \"app\" # a comment with { \"\n// another\n/* path \"x\" { */\r\n\
            path \"secret/data/*\" { capabilities = [\"read\", \"list\",] }\n\
            path \"a\" {\n  min_wrapping_ttl = \"1s\"\n  allowed_parameters = { \"capabilities\" = [\"x\"] }\n\
              capabilities = [\n\"update\"]\n}\npath \"b\" { policy = \"write\" }\npath \"c\" {}";
        let write = ["create", "read", "update", "delete", "list"];
        let expected =
            [rule("secret/data/*", &["read", "list"]), rule("a", &["update"]), rule("b", &write), rule("c", &[])];
        assert_eq!(parse(text).unwrap(), expected);
        let json =
            r#"{"path": {"/secret/data/*": {"capabilities": ["read", "list"]}, "a": [{"capabilities": ["update"]}]}}"#;
        let mut found = parse(json).unwrap();
        found.sort_by(|one, other| other.path.cmp(&one.path));
        assert_eq!(found, expected[..2]);
        assert_eq!(parse(""), Some(vec![]));
        for broken in ["path \"a\" {", "path \"a", "path \"a\" { capabilities = \"read\" }", "{", "path {}"] {
            assert_eq!(parse(broken), None, "{broken}");
        }
        assert!(parse(include_str!("policy.hcl")).unwrap().len() > 10);
    }

    #[test]
    fn factor_without_capabilities_controls_all() {
        for (text, expected) in [
            (r#"path "a" { control_group = { factor "f" { identity { approvals = 1 } } } }"#, true),
            (r#"{"path": {"a": {"control_group": {"factor": {"f": {"identity": {}}}}}}}"#, true),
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
