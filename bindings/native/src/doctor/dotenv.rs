//! The env file parser that `doctor` and the `baokit` command share. It expands nothing.
//!
//! An unquoted value is trimmed, and ends at a `#` that follows whitespace. A quoted value may span lines. Single
//! quotes are literal, and double quotes support the escapes `\n`, `\r`, `\t`, `\\`, `\"`, `\$` and `` \` ``.

use std::io::{self, Read};

use zeroize::Zeroizing;

use crate::config::parse::without_mark;
use crate::service::text;

const NO_VALUE: &str = "there is no =";
const INVALID_NAME: &str = "the text before the = is not a valid name";

/// One `NAME=value`. It has no `Debug`, because the value may be secret.
pub struct Assignment {
    /// The variable's name. From [`parse`], it satisfies [`is_name`].
    pub name: String,
    /// The value, with quotes and escapes resolved.
    pub value: Zeroizing<String>,
    /// The line on which the assignment starts, counted from 1.
    pub line: usize,
    /// The value as written, including its quotes.
    pub(super) source: Zeroizing<String>,
    /// `true` if a comment follows `source`.
    pub(super) has_comment: bool,
    variables: Vec<usize>,
}

impl Assignment {
    /// Returns the offset in the value of each `${` that isn't escaped or in single quotes.
    #[must_use]
    pub fn variables(&self) -> &[usize] {
        &self.variables
    }

    /// Returns a warning if other tools read another value.
    #[must_use]
    pub fn ambiguity(&self) -> Option<&'static str> {
        let warning = "backticks are a part of the value here, but quotes or a command elsewhere; use single quotes";
        self.source.starts_with('`').then_some(warning)
    }
}

/// A line of [`parse_lines`].
pub enum Line {
    /// `NAME=value`, where the name may also contain `.` and `-`.
    Assignment(Assignment),
    /// A name without a value, which Docker takes from its own environment.
    Name {
        /// The variable's name.
        name: String,
        /// The line, counted from 1.
        line: usize,
    },
}

/// A line that can't be parsed. It never quotes the line.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct Problem {
    /// The line, counted from 1.
    pub line: usize,
    /// What is wrong with the line.
    pub reason: &'static str,
}

/// Like [`text::read`], and converts CR line endings to LF.
pub fn read_from(input: impl Read, limit: usize) -> io::Result<Zeroizing<String>> {
    let text = text::read(input, limit)?;
    Ok(if text.contains('\n') { text } else { Zeroizing::new(text.replace('\r', "\n")) })
}

/// Returns the assignments and the invalid lines, in order. A name may occur more than once.
pub fn parse(text: &str) -> Vec<Result<Assignment, Problem>> {
    let portable = |line: Result<Line, Problem>| match line? {
        Line::Assignment(assignment) if is_name(&assignment.name) => Ok(assignment),
        Line::Assignment(Assignment { line, .. }) => Err(Problem { line, reason: INVALID_NAME }),
        Line::Name { line, .. } => Err(Problem { line, reason: NO_VALUE }),
    };
    parse_lines(text).into_iter().map(portable).collect()
}

/// Like [`parse`], but also accepts the lines that Docker does and systemd doesn't.
pub fn parse_lines(text: &str) -> Vec<Result<Line, Problem>> {
    let mut lines = without_mark(text).lines().zip(1..);
    let mut all = Vec::new();
    while let Some((text, line)) = lines.next() {
        let text = text.trim_start();
        if !text.is_empty() && !text.starts_with(['#', ';']) {
            let following = lines.by_ref().map(|(text, _)| text);
            all.push(assignment(text, line, following).map_err(|reason| Problem { line, reason }));
        }
    }
    all
}

/// Returns `true` if `text` is a portable variable name: ASCII letters, digits and `_`, not starting with a digit.
pub fn is_name(text: &str) -> bool {
    !text.is_empty()
        && !text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Parses the assignment that starts with `text`. A multi-line value consumes lines from `following`.
fn assignment<'a>(text: &'a str, line: usize, following: impl Iterator<Item = &'a str>) -> Result<Line, &'static str> {
    const YAML: &str = "this is YAML, not NAME=value";
    let is_valid = |name: &str| !name.starts_with(['-', '.']) && is_name(&name.replace(['-', '.'], "_"));
    let text = text.strip_prefix("export ").unwrap_or(text);
    let Some((name, after)) = text.split_once('=') else {
        return match split_comment(text).0 {
            name if is_valid(name) => Ok(Line::Name { name: name.to_owned(), line }),
            _ => Err(if text.contains(':') { YAML } else { NO_VALUE }),
        };
    };
    let name = name.trim();
    if !is_valid(name) {
        return Err(if name.starts_with('-') { YAML } else { INVALID_NAME });
    }
    let start = after.trim_start();
    let mut variables = Vec::new();
    let (source, value, rest) = match start.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            let (source, rest) = quoted(start, quote, following).ok_or("the value's opening quote isn't closed")?;
            let value = unquote(&source, quote, &mut variables);
            (source, value, rest)
        }
        _ => {
            let (source, rest) = split_comment(start);
            let value = split_comment(after).0;
            variables.extend(value.match_indices("${").map(|(offset, _)| offset));
            (Zeroizing::new(source.to_owned()), Zeroizing::new(value.to_owned()), rest)
        }
    };
    let has_comment = rest.trim_start().starts_with('#');
    if !has_comment && !rest.trim().is_empty() {
        return Err("there is text after the closing quote");
    }
    Ok(Line::Assignment(Assignment { name: name.to_owned(), value, line, source, has_comment, variables }))
}

/// Splits unquoted text into its trimmed value and its comment.
fn split_comment(text: &str) -> (&str, &str) {
    let start = [" #", "\t#"].iter().filter_map(|mark| text.find(mark)).min();
    let (value, comment) = start.and_then(|start| text.split_at_checked(start)).unwrap_or((text, ""));
    (value.trim(), comment)
}

/// Returns a value including its quotes, and the rest of its last line. Returns `None` if the quote isn't closed.
fn quoted<'a>(
    first: &'a str,
    quote: char,
    following: impl Iterator<Item = &'a str>,
) -> Option<(Zeroizing<String>, &'a str)> {
    let mut lines = Vec::new();
    for line in std::iter::once(first).chain(following) {
        let mut is_escaped = false;
        for (offset, c) in line.char_indices().skip(usize::from(lines.is_empty())) {
            if c == quote && !is_escaped {
                let (last, rest) = line.split_at_checked(offset + 1)?;
                lines.push(last);
                return Some((Zeroizing::new(lines.join("\n")), rest));
            }
            is_escaped = c == '\\' && !is_escaped && quote == '"';
        }
        lines.push(line);
    }
    None
}

fn unquote(source: &str, quote: char, variables: &mut Vec<usize>) -> Zeroizing<String> {
    let mut value = Zeroizing::new(String::with_capacity(source.len()));
    let mut chars = source.chars();
    chars.next();
    chars.next_back();
    while let Some(c) = chars.next() {
        if c == '$' && quote == '"' && chars.as_str().starts_with('{') {
            variables.push(value.len());
        }
        match (c == '\\' && quote == '"').then(|| chars.next()).flatten() {
            None => value.push(c),
            Some('n') => value.push('\n'),
            Some('r') => value.push('\r'),
            Some('t') => value.push('\t'),
            Some(escaped @ ('\\' | '"' | '$' | '`')) => value.push(escaped),
            Some(other) => value.extend([c, other]),
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_quotes_escapes_and_comments() {
        for (source, expected) in [
            (" two words ", "two words"),
            ("a#b\t# one # two", "a#b"),
            ("#a", "#a"),
            (" # a comment", ""),
            ("${HOME}\\n", "${HOME}\\n"),
            ("'a\\n\"$b' # a comment", "a\\n\"$b"),
            (r#""\n\r\t\\\"\$\`\d""#, "\n\r\t\\\"$`\\d"),
            ("\"one  \r\n\r\n# two\"", "one  \n\n# two"),
        ] {
            let parsed = parse(&format!("\nexport A={source}\r\nB=1"));
            let [Ok(first), Ok(_)] = parsed.as_slice() else { panic!("{source}") };
            assert_eq!((first.name.as_str(), first.value.as_str(), first.line), ("A", expected, 2));
        }
    }
}
