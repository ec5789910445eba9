//! Parses AWS's files as botocore does, which uses Python's `configparser` and `shlex`.

use std::collections::{HashMap, HashSet};

use zeroize::Zeroizing;

pub(super) type Section = HashMap<String, Zeroizing<String>>;

/// The sections of a file, in order.
#[derive(Default)]
pub(super) struct Ini(Vec<(String, Section)>);

impl Ini {
    /// Parses a file. An error never quotes the line, which may hold a key.
    pub fn parse(text: &str) -> Result<Self, String> {
        let indent = |line: &str| line.chars().take_while(|it| it.is_whitespace()).count();
        let is_content = |line: &str| !matches!(line.trim().chars().next(), None | Some('#' | ';'));
        let lines = text.lines().flat_map(|line| line.split('\r'));
        let mut lines = lines.zip(1_usize..).filter(|(line, _)| is_content(line)).peekable();
        let (mut sections, mut names) = (Vec::new(), HashSet::new());
        while let Some((line, number)) = lines.next() {
            let error = |problem: &str| format!("line {number} {problem}");
            if let Some((name, _)) = line.trim().strip_prefix('[').and_then(|rest| rest.rsplit_once(']')) {
                if name.is_empty() || !names.insert(name) {
                    return Err(error("has an empty or repeated section name"));
                }
                sections.push((name.to_owned(), Section::new()));
                continue;
            }
            let (_, section) = sections.last_mut().ok_or_else(|| error("is before the first section"))?;
            let pair = line.trim().split_once(['=', ':']).filter(|(key, _)| !key.is_empty());
            let (key, first) = pair.ok_or_else(|| error("must be `[section]` or `key = value`"))?;
            let mut value = vec![first.trim()];
            while let Some((next, _)) = lines.next_if(|(next, _)| indent(next) > indent(line)) {
                if first.is_empty() && !next.contains('=') {
                    return Err(error("has a nested setting without `=`"));
                }
                value.push(next.trim());
            }
            if section.insert(key.trim().to_lowercase(), Zeroizing::new(value.join("\n"))).is_some() {
                return Err(error("repeats a key"));
            }
        }
        Ok(Self(sections))
    }

    /// Returns the last section whose name matches, followed by the `[DEFAULT]` that it inherits from.
    pub fn find(&self, matches: impl Fn(&str) -> bool) -> Vec<&Section> {
        let Some(found) = self.0.iter().rfind(|(name, _)| name != "DEFAULT" && matches(name)) else {
            return Vec::new();
        };
        let inherited = self.0.iter().find(|(name, _)| name == "DEFAULT");
        [found].into_iter().chain(inherited).map(|(_, section)| section).collect()
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Quoting {
    Posix,
    /// Only double quotes are special, so that a path can have backslashes.
    Windows,
}

/// Splits a command or a section name into words. Returns `None` if a quote or an escape is incomplete.
pub(super) fn words(text: &str, quoting: Quoting) -> Option<Vec<String>> {
    let is_posix = quoting == Quoting::Posix;
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        if quote.is_none() && character.is_ascii_whitespace() {
            words.extend(word.take());
            continue;
        }
        let word = word.get_or_insert_default();
        match (character, quote) {
            _ if quote == Some(character) => quote = None,
            ('"', None) => quote = Some('"'),
            ('\'', None) if is_posix => quote = Some('\''),
            ('\\', None) if is_posix => word.push(characters.next()?),
            ('\\', Some('"')) if is_posix => {
                word.push(characters.next_if(|it| matches!(it, '"' | '\\')).unwrap_or('\\'))
            }
            _ => word.push(character),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}
