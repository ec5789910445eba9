//! Expands `${NAME}` in dotenv files. `run` and `import` share these rules.

use std::collections::BTreeSet;
use std::ops::Range;

use baokit::doctor::dotenv::{self, Assignment};
use baokit::reference::{Kind, classify, is_own_setting, placeholders};
use zeroize::Zeroizing;

use crate::error::{Error, Result};

/// The limit for the values that replace a `${NAME}`, in total. Each line could double it.
const MAX_EXPANSION: usize = 16 * 1024 * 1024;

/// `${NAME}` or `${NAME:-default}`.
pub struct Variable<'a> {
    pub name: &'a str,
    pub default: Option<&'a str>,
    length: usize,
}

impl<'a> Variable<'a> {
    /// Parses the variable that `text` starts with.
    fn parse(text: &'a str) -> Option<Self> {
        let rest = text.strip_prefix("${")?;
        let (inside, after) = rest.split_at_checked(rest.find(['{', '}'])?)?;
        let (name, default) = inside.split_once(":-").map_or((inside, None), |(name, default)| (name, Some(default)));
        (dotenv::is_name(name) && after.starts_with('}')).then(|| Self {
            name,
            default,
            length: inside.len() + "${}".len(),
        })
    }

    /// Returns `value`, or the default if `value` is missing or empty.
    pub fn select(&self, value: Option<&'a str>) -> Option<&'a str> {
        value.filter(|value| !value.is_empty() || self.default.is_none()).or(self.default)
    }

    /// Returns the error for a variable that holds a reference or a placeholder. `uri` is the reference.
    pub fn secret_error(&self, uri: Option<&str>) -> Error {
        let (name, uri) = (self.name, uri.unwrap_or("URI"));
        Error::usage(format!("${{{name}}} refers to a secret: write {{{{ {uri} }}}} instead"))
    }
}

/// The variables of a value that are expanded without `--expand`.
pub struct Selection<'a> {
    /// The offset of each in the value, in ascending order.
    pub offsets: Vec<usize>,
    /// The first other name that the file defines, which other tools may expand.
    pub kept: Option<&'a str>,
    /// Whether no variable stays. Otherwise the value isn't plain text, and later lines shouldn't copy it silently.
    pub is_complete: bool,
}

impl<'a> Selection<'a> {
    /// Selects the names that an earlier line has set, except inside a reference, where they would choose the secret.
    pub fn new(assignment: &'a Assignment, is_earlier: impl Fn(&str) -> bool, defined: &BTreeSet<String>) -> Self {
        let mut selection = Self { offsets: Vec::new(), kept: None, is_complete: true };
        let references = reference_ranges(assignment);
        let mut previous = 0;
        for &offset in assignment.variables() {
            let before = assignment.value.get(previous..offset).unwrap_or_default();
            previous = offset;
            let text = assignment.value.get(offset..).unwrap_or_default();
            let variable = Variable::parse(text);
            // Compose has further forms, such as `${NAME:?error}`.
            let in_other_form = || text.get(2..)?.split(|it: char| !it.is_ascii_alphanumeric() && it != '_').next();
            let Some(name) =
                variable.as_ref().map(|it| it.name).or_else(|| in_other_form().filter(|name| defined.contains(*name)))
            else {
                continue;
            };
            let next_reference = references.get(references.partition_point(|range| range.end <= offset));
            let is_in_reference = next_reference.is_some_and(|range| range.contains(&offset));
            // Tools disagree about `${A:-${B}}`, and about `$${A}`, which is an escape in Compose.
            let is_nested = before.starts_with("${") && !before.contains('}');
            let is_ambiguous = is_nested || before.ends_with('$');
            if variable.is_some() && is_earlier(name) && !is_in_reference && !is_ambiguous {
                selection.offsets.push(offset);
                continue;
            }
            selection.is_complete = false;
            if defined.contains(name) {
                selection.kept.get_or_insert(name);
            }
        }
        selection
    }
}

/// Returns the parts of the value that are a reference or a placeholder, in ascending order.
fn reference_ranges(Assignment { name, value, .. }: &Assignment) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    if !is_own_setting(name) && matches!(classify(value), Kind::Reference(_)) {
        ranges.push(0..value.len());
    }
    for (open, inside) in placeholders(value) {
        if ranges.last().is_none_or(|last| last.end <= open) {
            let after = inside.split_once("}}").map_or("", |(_, after)| after);
            ranges.push(open..value.len() - after.len());
        }
    }
    ranges
}

/// Replaces variables, and limits the total size of their values.
#[derive(Clone, Copy, Default)]
pub struct Expander {
    size: usize,
}

impl Expander {
    /// Returns a `range` of `text`, with the variables at `offsets` replaced. Their values aren't searched for more.
    pub fn replace(
        &mut self,
        text: &str,
        range: Range<usize>,
        offsets: &[usize],
        mut value_of: impl FnMut(&Variable<'_>) -> Result<Zeroizing<String>>,
    ) -> Result<Zeroizing<String>> {
        let part = |range| text.get(range).unwrap_or_default();
        let offsets = offsets.get(offsets.partition_point(|offset| *offset < range.start)..).unwrap_or_default();
        let mut pieces = Vec::new();
        let mut done = range.start;
        for &offset in offsets.iter().take_while(|offset| **offset < range.end) {
            let invalid =
                || Error::usage("only ${NAME} and ${NAME:-default} are expanded; single quotes keep the text");
            let variable = Variable::parse(part(offset..range.end)).ok_or_else(invalid)?;
            let value = value_of(&variable)?;
            self.size += value.len();
            if self.size > MAX_EXPANSION {
                return Err(Error::usage(format!(
                    "the variables expand to more than {} MiB: use fewer, or put the value in single quotes",
                    MAX_EXPANSION >> 20
                )));
            }
            pieces.push((part(done..offset), value));
            done = offset + variable.length;
        }
        let pieces = pieces.iter().flat_map(|(before, value)| [*before, value.as_str()]);
        Ok(pieces.chain([part(done..range.end)]).collect::<Vec<_>>().concat().into())
    }
}
