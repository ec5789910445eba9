//! Parses an env file like Docker Compose and systemd do, and reports lines on which they disagree.

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

use super::Finding;
use super::checks::{SETTINGS_COMMENT, SETTINGS_LINE, SETTINGS_TWICE};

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
    let mut lines = text.trim_start_matches('\u{feff}').lines().zip(1..);
    while let Some((line, number)) = lines.next() {
        let line = line.trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        let mut refuse = |reason: &str| {
            let what = format!("{name}, line {number}: {reason}");
            all.findings.push(SETTINGS_LINE.found(what, "write NAME=value, one per line"));
        };
        let assignment = line.strip_prefix("export ").unwrap_or(line);
        let Some((key, value)) = assignment.split_once('=') else {
            refuse(if line.contains(':') { "this is YAML, not NAME=value" } else { "there is no =" });
            continue;
        };
        let key = key.trim();
        if !is_name(key) {
            refuse(if key.starts_with('-') {
                "this is YAML, not NAME=value"
            } else {
                "the text before the = is not a valid name"
            });
            continue;
        }
        let mut value = Zeroizing::new(value.trim().to_owned());
        let quote = value.chars().next().filter(|first| ['"', '\''].contains(first));
        let is_closed = |value: &str| quote.is_none_or(|quote| end_of(value, quote).is_some());
        while !is_closed(&value) {
            let Some((line, _)) = lines.next() else { break };
            value.push('\n');
            value.push_str(line);
        }
        if !is_closed(&value) {
            refuse("the value's opening quote isn't closed");
            break;
        }
        let end = match quote {
            Some(quote) => end_of(&value, quote).unwrap_or(value.len()),
            None => value.find(" #").or_else(|| value.find("\t#")).unwrap_or(value.len()),
        };
        let (plain, rest) = value.split_at_checked(end).unwrap_or((&value, ""));
        if rest.trim_start().starts_with('#') {
            let what = format!("{name}, line {number}: {key} has a comment after its value");
            all.findings.push(SETTINGS_COMMENT.found(what, "put the comment on its own line"));
        } else if !rest.trim().is_empty() {
            refuse("there is text after the closing quote");
            continue;
        }
        if quote != Some('\'') && plain.contains("${") {
            all.unresolved.insert(key.to_owned());
        }
        if all.values.insert(key.to_owned(), Zeroizing::new(plain.trim_end().to_owned())).is_some() {
            let what = format!("{name}, line {number}: {key} is set a second time");
            all.findings.push(SETTINGS_TWICE.found(what, "remove one of the two lines"));
        }
    }
    all
}

/// Returns the offset just past the closing quote, or `None` if it is missing. Backslash escapes apply only inside
/// double quotes.
fn end_of(value: &str, quote: char) -> Option<usize> {
    let mut is_escaped = false;
    for (at, c) in value.char_indices().skip(1) {
        if c == quote && !is_escaped {
            return Some(at + c.len_utf8());
        }
        is_escaped = c == '\\' && !is_escaped && quote == '"';
    }
    None
}

fn is_name(text: &str) -> bool {
    !text.is_empty()
        && !text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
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
