//! Reads and parses the input of an import. Errors name a line, and never quote a value.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use baokit::SecretValue;
use baokit::doctor::dotenv::{self, Line, Problem};
use baokit::service::api::UniqueKeys;
use serde_json::Value;
use zeroize::Zeroizing;

use super::format::Format;
use super::{MAX_DOCUMENT, encode, expand, foreign, members, misread};
use crate::error::{Error, Result};
use crate::shell::{self, Variable};
use crate::streams;

pub type Variables = BTreeMap<String, Zeroizing<String>>;

pub enum Input {
    Variables(Variables),
    /// A JSON object.
    Document(SecretValue),
}

/// Reads `file`, or standard input, for a secret or a folder.
pub fn read(file: Option<&Path>, format: Format, is_folder: bool) -> Result<Input> {
    let text = streams::open(file).and_then(|input| dotenv::read_from(input, MAX_DOCUMENT));
    let input = text.map_err(Error::usage).and_then(|text| parse(&text, format, is_folder));
    input.map_err(|error| error.context(streams::name(file)))
}

fn parse(text: &str, format: Format, is_folder: bool) -> Result<Input> {
    let document = match format {
        Format::Dotenv => return parse_dotenv(text),
        Format::Docker | Format::Github => return Err(Error::usage("this format can't be imported")),
        Format::Shell => return variables(text, shell::parse(text)),
        Format::Json => parse_json(text)?,
        Format::Yaml => parse_yaml(text)?,
    };
    if !document.expose().is_object() {
        return Err(Error::usage("it must be a map of a secret's keys, or of a folder's paths"));
    }
    let has_paths = is_folder && members(document.expose()).all(|(_, data)| data.is_object());
    if let Err(error) = foreign::reject_document(document.expose())
        && !is_export(text, document.expose(), has_paths)
    {
        return Err(error);
    }
    // A folder's secrets may have any names, including `data` and `metadata`, as in a response of OpenBao.
    let metadata = document.expose().get("metadata");
    let is_own = has_paths && metadata.is_none_or(|data| encode::is_exported_in(text, Some("metadata"), data));
    if is_own { Ok(Input::Document(document)) } else { misread::without_envelope(document).map(Input::Document) }
}

/// Returns `true` if a document that looks like another tool's file is an export, and so was stored that way.
///
/// Only the layout can tell: a folder with a secret named `sops` may have the structure of an encrypted file.
fn is_export(text: &str, document: &Value, has_paths: bool) -> bool {
    if !has_paths {
        return encode::is_exported_in(text, None, document);
    }
    document.get(foreign::SOPS_KEY).is_some_and(|data| encode::is_exported_in(text, Some(foreign::SOPS_KEY), data))
}

fn parse_dotenv(text: &str) -> Result<Input> {
    let mut lines = dotenv::parse_lines(text);
    let assignments = lines.iter_mut().filter_map(|line| match line {
        Ok(Line::Assignment(assignment)) => Some(assignment),
        _ => None,
    });
    expand::earlier_names(assignments.collect())?;
    variables(text, lines.into_iter().map(|line| variable(line?)).collect())
}

/// Parses JSON. Rejects a repeated key, and an integer that would be rounded.
pub fn parse_json(text: &str) -> Result<SecretValue> {
    require_lossless_json(text)?;
    serde_json::from_str(text).map_err(invalid_json)
}

/// Rejects JSON that parsing would change: a repeated key, or an integer that would be rounded.
pub fn require_lossless_json(text: &str) -> Result<()> {
    serde_json::from_str::<UniqueKeys>(text)
        .map_err(|error| comment_error(text).unwrap_or_else(|| invalid_json(error)))?;
    misread::require_exact_integers(text)
}

/// Returns an error if `text` is invalid JSON because of a comment.
pub fn comment_error(text: &str) -> Option<Error> {
    let error = serde_json::from_str::<UniqueKeys>(text).err()?;
    let line = text.lines().nth(error.line().checked_sub(1)?)?;
    let (before, rest) = line.split_at_checked(error.column().checked_sub(1)?)?;
    // `\#` is an invalid escape in a string.
    let is_comment = ["//", "/*", "#"].iter().any(|mark| rest.starts_with(mark)) && !before.ends_with('\\');
    // Other text may be a password that starts with `#`.
    let is_meant_as_json = text.trim_start().starts_with(['{', '[']) || text.trim_end().ends_with(['}', ']']);
    let message = format!("invalid JSON: there is a comment at line {}, and JSON allows none: remove it", error.line());
    (is_comment && is_meant_as_json).then(|| Error::usage(message))
}

/// The error quotes no value, because `UniqueKeys` and `SecretValue` accept any JSON.
fn invalid_json(error: serde_json::Error) -> Error {
    Error::usage(format!("invalid JSON: {error}"))
}

fn parse_yaml(text: &str) -> Result<SecretValue> {
    let document = baokit::service::parse_yaml(text).map_err(|reason| Error::usage(format!("it {reason}")))?;
    misread::warn_of_zero_fractions(document.expose());
    Ok(document)
}

fn variable(line: Line) -> Result<Variable, Problem> {
    match line {
        Line::Name { line, .. } => Err(Problem { line, reason: "there is no =" }),
        Line::Assignment(assignment) => {
            if let Some(warning) = assignment.ambiguity() {
                log::warn!("line {}: {warning}", assignment.line);
            }
            Ok((assignment.name, assignment.value, assignment.line))
        }
    }
}

fn variables(text: &str, parsed: Result<Vec<Variable>, Problem>) -> Result<Input> {
    let parsed = parsed.map_err(Error::usage)?;
    foreign::reject_variables(text, parsed.iter().map(|(name, _, line)| (name.as_str(), *line)))?;
    let mut variables = Variables::new();
    let base64_endings: BTreeSet<_> = misread::base64_endings(text).collect();
    for (name, value, line) in parsed {
        if base64_endings.contains(&line) {
            let reason = "this looks like the end of a wrapped base64 value; put that value in quotes, or, if this is \
                          a variable, its own value";
            return Err(Error::usage(Problem { line, reason }));
        }
        if variables.insert(name.clone(), value).is_some() {
            return Err(Error::usage(format!("line {line}: {name} is set a second time; remove one of the two lines")));
        }
    }
    // A failed export prints nothing, and must not empty a secret through a pipe.
    if variables.is_empty() {
        return Err(Error::usage("it has no variables"));
    }
    Ok(Input::Variables(variables))
}
