//! Generates policies in HCL and JSON whose rules overlap. About one in four has a mistake.

use serde_json::{Value, json};

use super::{Random, Step, request};

const CAPABILITIES: [&str; 8] = ["create", "read", "update", "patch", "delete", "list", "scan", "sudo"];

/// A pattern, and its attributes. Their values are written alike in HCL and JSON.
type Rule = (String, Vec<(&'static str, String)>);

pub fn policy(random: &mut Random) -> String {
    let rules: Vec<Rule> = (0..=random.below(5)).map(|_| (pattern(random), attributes(random))).collect();
    let mut source = if random.one_in(3) { as_json(random, &rules) } else { as_hcl(random, &rules) };
    if random.one_in(6) {
        let punctuation: Vec<_> = source.match_indices([',', '"', '=', ':', '[', ']', '{', '}']).collect();
        source.remove(random.pick(&punctuation).0);
    }
    source
}

/// Returns a request for the token's capabilities on many paths, with and without a final slash.
pub fn capabilities_query(random: &mut Random) -> Step {
    let paths: Vec<_> = (0..20).map(|_| segments(random).join("/") + random.pick(&["", "/"])).collect();
    request("POST", "sys/capabilities-self", &json!({"paths": paths}).to_string())
}

/// Returns `true` if the policy in the request `body` starts like JSON, but isn't.
pub fn is_broken_json(body: &str) -> bool {
    let body: Value = serde_json::from_str(body).unwrap();
    let source = body["policy"].as_str().unwrap();
    source.starts_with('{') && serde_json::from_str::<Value>(source).is_err()
}

fn segments(random: &mut Random) -> Vec<&'static str> {
    let mut segments = vec!["secret", random.pick(&["data", "metadata"])];
    segments.extend(random.pick(&super::kv2::PATHS).split('/'));
    segments.truncate(2 + random.below(4));
    segments
}

fn pattern(random: &mut Random) -> String {
    let mut segments = segments(random);
    for segment in &mut segments {
        match random.below(200) {
            0 => *segment = random.pick(&["{{identity.entity.id", "identity.entity.id}}"]),
            1..=3 => *segment = "{{identity.entity.id}}",
            4..=6 => *segment = "*",
            7..=60 => *segment = "+",
            _ => {}
        }
    }
    let mut end = random.pick(&["", "", "/", "/*", "/*", "*"]);
    // `+*` is invalid, and would spoil too many policies.
    if end == "*" && segments.last() == Some(&"+") && !random.one_in(10) {
        end = "/a*";
    }
    format!("{}{}{end}", if random.one_in(10) { "/" } else { "" }, segments.join("/"))
}

fn attributes(random: &mut Random) -> Vec<(&'static str, String)> {
    let mut names: Vec<_> = CAPABILITIES.into_iter().filter(|_| !random.one_in(3)).collect();
    if random.one_in(8) {
        names.insert(random.below(names.len() + 1), "deny");
    }
    let mut attributes = vec![("capabilities", json!(names).to_string())];
    match random.below(150) {
        0 => attributes = vec![("capabilities", r#""read""#.into())],
        1 => attributes = vec![("capabilities", r#"["read", "write"]"#.into())],
        2 => attributes = vec![("capability", r#"["read"]"#.into())],
        3 => attributes.push(("required_parameters", r#"["data"]"#.into())),
        4..=9 => attributes.push(("capabilities", r#"["list"]"#.into())),
        10..=19 => attributes.push(("comment", r#""a \"b\" # c""#.into())),
        20..=29 => attributes = vec![("policy", json!(random.pick(&["read", "write", "sudo", "deny"])).to_string())],
        _ => {}
    }
    attributes
}

fn as_hcl(random: &mut Random, rules: &[Rule]) -> String {
    let mut source = random.pick(&["", "", "name = \"app\"\n", "# A comment.\n"]).to_owned();
    for (pattern, attributes) in rules {
        source += &format!("path {pattern:?} {{");
        source += random.pick(&[" ", "\n", "\r\n", " // a\n", " /* a\n */ ", "\ncomment = <<-EOT\n  \"a\n  EOT\n"]);
        for (name, value) in attributes {
            let value = value.replace(']', random.pick(&["]", ",]", " # a\n]"]));
            source += &format!("{name} = {value}{}", random.pick(&[" ", ",", "\n"]));
        }
        source += random.pick(&["}", "}\n", "},\n"]);
    }
    source
}

fn as_json(random: &mut Random, rules: &[Rule]) -> String {
    let member = |(pattern, attributes): &Rule| {
        let attributes: Vec<_> = attributes.iter().map(|(name, value)| format!("{name:?}: {value}")).collect();
        format!("{pattern:?}: {{{}}}", attributes.join(", "))
    };
    let members: Vec<_> = rules.iter().map(member).collect();
    let key = if random.one_in(20) { "paths" } else { "path" };
    if random.one_in(3) {
        format!("{{{key:?}: [{{{}}}]}}", members.join("}, {"))
    } else {
        format!("{{{key:?}: {{\n{}\n}}}}", members.join(",\n"))
    }
}
