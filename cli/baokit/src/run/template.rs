//! Text with `{{ URI | filter }}` placeholders. It is parsed once, so a value is never searched for more of them.

use std::fmt::Display;
use std::ops::Range;
use std::path::Path;

use baokit::Code;
use baokit::reference::{Mistake, find_broken, find_broken_placeholder, find_mistake, missing_key_error, placeholders};
use baokit::service::text;
use serde_json::Value;
use zeroize::Zeroizing;

use super::reference::{self, Bytes, Placeholder, Reference};
use super::sources::Values;
use crate::error::{Error, Result};
use crate::streams;

const MAX_TEMPLATE: usize = 64 * 1024 * 1024;
const MAX_PLACEHOLDERS: usize = 100_000;
const MAX_OUTPUT: usize = 256 * 1024 * 1024;

/// Where a part of the text stands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Position {
    Text,
    Uri,
}

/// Returns a part of the text. An env file's variables are replaced here, after parsing.
pub type Expand<'a> = &'a mut dyn FnMut(Range<usize>, Position) -> Result<Zeroizing<String>>;

/// What a variable or a file is set to.
pub enum Content {
    /// Nothing but a reference. If it is optional and missing, there is no variable or file.
    Whole(Placeholder),
    /// Each placeholder with the text before it, and the text after the last. A missing optional value is empty.
    Template(Vec<(Zeroizing<String>, Placeholder)>, Zeroizing<String>),
}

impl Content {
    /// Parses a variable's value: a reference, or else a template.
    pub fn of_variable(text: &str, subject: impl Display, expand: Expand<'_>) -> Result<Self> {
        if reference::is_reference(text) {
            return Self::of_reference(text, expand).map_err(|error| error.context(subject));
        }
        let content = Self::of_template(text, &subject, expand)?;
        if let Some(broken) = find_broken(text).or_else(|| find_broken_placeholder(text)) {
            return Err(broken_error(&broken, "; if it is meant as text, add --literal NAME").context(subject));
        }
        if let Some(mistake) = find_mistake(text) {
            warn_about_variable(&subject, &mistake);
        }
        Ok(content)
    }

    fn of_reference(text: &str, expand: Expand<'_>) -> Result<Self> {
        let (uri, filters) = reference::split_filters(text);
        let placeholder = placeholder(0..uri.len(), filters, expand)?;
        if placeholder.may_be_cut() {
            let advice =
                "add it, and in an env file quote the value, or write \\# for make; for all keys, add ` | json`";
            return Err(missing_key_error().with_advice(advice).into());
        }
        Ok(Self::Whole(placeholder))
    }

    /// Reads a template from a file, or from standard input.
    pub fn read(file: Option<&Path>) -> Result<Self> {
        let name = streams::name(file);
        let text = streams::open(file).and_then(|input| text::read(input, MAX_TEMPLATE));
        let text = text.map_err(|error| Error::usage(error).context(&name))?;
        Self::of_file(&text, &name)
    }

    /// Parses the template of a file. It may have any text outside its placeholders.
    pub fn of_file(text: &str, name: &str) -> Result<Self> {
        if let Some(broken) = find_broken_placeholder(text) {
            return Err(broken_error(&broken, "").context(locate(&name, text, broken.offset)));
        }
        if let Some(Mistake { offset, advice, .. }) = find_mistake(text) {
            log::warn!("{}: this text stays as it is; if it means a secret, {advice}", locate(&name, text, offset));
        } else if !has_placeholder(text) {
            log::warn!("{name} has no placeholder: for a secret, write {{{{ openbao+kv2://MOUNT/PATH#KEY }}}}");
        }
        Self::of_template(text, &name, &mut verbatim(text))
    }

    fn of_template(text: &str, subject: &dyn Display, expand: Expand<'_>) -> Result<Self> {
        let (mut parts, mut done) = (Vec::new(), 0);
        let at = |offset| locate(subject, text, offset);
        for (open, inside) in placeholders(text) {
            let unclosed = || {
                Error::usage("the placeholder isn't closed: add }}, or in an env file, quote the value")
                    .context(at(open))
            };
            let (body, after) = split_at_closing(inside).ok_or_else(unclosed)?;
            let (uri, filters) = body.split_once('|').map_or((body, None), |(uri, filters)| (uri, Some(filters)));
            if body.contains("{{") || uri.trim_end().contains('\n') {
                return Err(unclosed());
            }
            if parts.len() == MAX_PLACEHOLDERS {
                return Err(Error::usage(format!("{subject} has more than {MAX_PLACEHOLDERS} placeholders: split it")));
            }
            let start = text.len() - inside.len();
            let before = expand(done..open, Position::Text).map_err(|error| error.context(subject))?;
            let placeholder = placeholder(start..start + uri.trim_end().len(), filters, expand);
            parts.push((before, placeholder.map_err(|error| error.context(at(open)))?));
            done = text.len() - after.len();
        }
        Ok(Self::Template(parts, expand(done..text.len(), Position::Text).map_err(|error| error.context(subject))?))
    }

    /// Returns the text if there is no placeholder.
    pub fn as_literal(&self) -> Option<&str> {
        match self {
            Self::Template(parts, text) if parts.is_empty() => Some(text),
            _ => None,
        }
    }

    pub fn placeholders(&self) -> Vec<&Placeholder> {
        match self {
            Self::Whole(placeholder) => vec![placeholder],
            Self::Template(parts, _) => parts.iter().map(|(_, placeholder)| placeholder).collect(),
        }
    }

    pub fn references(&self) -> Vec<&Reference> {
        self.placeholders().into_iter().map(|placeholder| &placeholder.reference).collect()
    }

    pub fn render(&self, values: &Values, is_file: bool) -> Result<Option<Bytes>> {
        let (parts, last) = match self {
            Self::Whole(placeholder) => {
                return placeholder.value(values).map(|it| placeholder.render(it, is_file)).transpose();
            }
            Self::Template(parts, last) => (parts, last),
        };
        let (mut rendered, mut size, empty) = (Vec::new(), last.len(), Value::from(""));
        for (before, placeholder) in parts {
            let bytes = placeholder.render(placeholder.value(values).unwrap_or(&empty), is_file)?;
            size += before.len() + bytes.len();
            if size > MAX_OUTPUT {
                return Err(Error::usage(format!("the result is longer than {} MiB: split it", MAX_OUTPUT >> 20)));
            }
            rendered.push((before, bytes));
        }
        let pieces = rendered.iter().flat_map(|(before, bytes)| [before.as_bytes(), bytes]).chain([last.as_bytes()]);
        Ok(Some(pieces.collect::<Vec<_>>().concat().into()))
    }
}

/// Returns the [`Expand`] function that changes nothing.
pub fn verbatim(text: &str) -> impl FnMut(Range<usize>, Position) -> Result<Zeroizing<String>> {
    |range, _| Ok(text.get(range).unwrap_or_default().to_owned().into())
}

pub fn has_placeholder(text: &str) -> bool {
    placeholders(text).next().is_some()
}

/// Returns the error for a broken reference. Its message ends with `alternative`.
pub fn broken_error(broken: &Mistake, alternative: &str) -> Error {
    Error::usage(format!("{}: {}{alternative}", Code::InvalidUri, broken.describe()))
}

pub fn warn_about_variable(subject: impl Display, Mistake { advice, .. }: &Mistake) {
    log::warn!("{subject} is passed on as it is: if it means a secret, {advice}; otherwise add --literal NAME");
}

/// Adds the line of `offset` to `subject`, if the text has several.
fn locate(subject: &dyn Display, text: &str, offset: usize) -> String {
    match text.contains('\n') {
        true => format!("{subject}: line {}", text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1),
        false => subject.to_string(),
    }
}

/// Returns the text before and after the `}}`. In `${NAME}}}`, the first brace closes the variable.
fn split_at_closing(inside: &str) -> Option<(&str, &str)> {
    let (body, after) = inside.split_once("}}")?;
    let ends_in_variable = body.rsplit_once("${").is_some_and(|(_, name)| !name.contains('}'));
    match after.strip_prefix('}').filter(|_| ends_in_variable) {
        Some(after) => Some((inside.get(..=body.len())?, after)),
        None => Some((body, after)),
    }
}

fn placeholder(uri: Range<usize>, filters: Option<&str>, expand: Expand<'_>) -> Result<Placeholder> {
    let invalid = || Error::usage("this isn't the URI of a secret: write openbao+kv2://MOUNT/PATH#KEY");
    Placeholder::new(Reference::parse(&expand(uri, Position::Uri)?).ok_or_else(invalid)?, filters)
}
