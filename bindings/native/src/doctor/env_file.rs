//! Parses an env file like Docker Compose and systemd do, and reports lines on which they disagree.

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

use super::Finding;
use super::checks::{SETTINGS_COMMENT, SETTINGS_LINE, SETTINGS_TWICE};
use super::dotenv::{self, Assignment};

/// The parsed contents of an env file.
#[derive(Debug, Default)]
pub(super) struct Variables {
    pub values: BTreeMap<String, Zeroizing<String>>,
    /// Variables whose values contain an unresolved reference, such as `${OPENBAO_TOKEN}`.
    pub unresolved: BTreeSet<String>,
    pub findings: Vec<Finding>,
}

/// Parses `text`, the content of the file `name`. Findings never quote a value or an unparsable line.
pub(super) fn parse(name: &str, text: &str) -> Variables {
    let mut all = Variables::default();
    for parsed in dotenv::parse(text) {
        let Assignment { name: key, line, source, has_comment, .. } = match parsed {
            Ok(assignment) => assignment,
            Err(problem) => {
                all.findings.push(SETTINGS_LINE.found(format!("{name}, {problem}"), "write NAME=value, one per line"));
                continue;
            }
        };
        if has_comment {
            let what = format!("{name}, line {line}: {key} has a comment after its value");
            all.findings.push(SETTINGS_COMMENT.found(what, "put the comment on its own line"));
        }
        if !source.starts_with('\'') && source.contains("${") {
            all.unresolved.insert(key.clone());
        }
        if all.values.insert(key.clone(), source).is_some() {
            let what = format!("{name}, line {line}: {key} is set a second time");
            all.findings.push(SETTINGS_TWICE.found(what, "remove one of the two lines"));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_common_env_file_syntax() {
        let text = "\u{feff}# a comment\r\n; another\r\nA=1\r\nexport B = \"two words\"\r\n\r\nC='it''s'\nC='#3'\nD=\n\
                    E=\"line 1\nline 2\"\nF=a#b\nG=${HOME}/x\nH='${plain}'\nI=\"a\\\"b\"\n";
        let found = parse("x.env", text);
        let values: Vec<(&str, &str)> =
            found.values.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let expected = [
            ("A", "1"),
            ("B", "\"two words\""),
            ("C", "'#3'"),
            ("D", ""),
            ("E", "\"line 1\nline 2\""),
            ("F", "a#b"),
            ("G", "${HOME}/x"),
            ("H", "'${plain}'"),
            ("I", "\"a\\\"b\""),
        ];
        assert_eq!(values, expected);
        assert_eq!(found.unresolved.iter().collect::<Vec<_>>(), ["G"]);
        let codes: Vec<&str> = found.findings.iter().map(|finding| finding.what.as_str()).collect();
        assert_eq!(codes, ["x.env, line 6: there is text after the closing quote"]);
    }

    #[test]
    fn invalid_line_is_reported_without_its_content() {
        for (line, reason) in [
            ("s.token-1", "there is no ="),
            ("OPENBAO_TOKEN: s.token-1", "YAML"),
            ("- OPENBAO_TOKEN=s.token-1", "YAML"),
            ("a b=s.token-1", "not a valid name"),
            ("A=\"s.token-1", "isn't closed"),
        ] {
            let found = parse("x.env", &format!("X=1\n{line}\n")).findings;
            assert_eq!(found.len(), 1, "{line}");
            assert!(found[0].what.contains("line 2") && found[0].what.contains(reason), "{}", found[0].what);
            assert!(!format!("{found:?}").contains("token-1"));
        }
    }
}
