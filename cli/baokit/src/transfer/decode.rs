//! Reads and parses the input of an import. Errors name a line, and never quote a value.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use baokit::SecretValue;
use baokit::doctor::dotenv::{self, Line, Problem};
use baokit::service::api::UniqueKeys;
use zeroize::Zeroizing;

use super::format::Format;
use super::{MAX_DOCUMENT, misread};
use crate::error::{Error, Result};
use crate::shell::{self, Variable};
use crate::streams;

pub type Variables = BTreeMap<String, Zeroizing<String>>;

pub enum Input {
    Variables(Variables),
    /// A JSON object.
    Document(SecretValue),
}

/// Reads `file`, or standard input.
pub fn read(file: Option<&Path>, format: Format) -> Result<Input> {
    let text = streams::open(file).and_then(|input| dotenv::read_from(input, MAX_DOCUMENT));
    text.map_err(Error::usage).and_then(|text| parse(&text, format)).map_err(|error| error.context(streams::name(file)))
}

fn parse(text: &str, format: Format) -> Result<Input> {
    let document = match format {
        Format::Dotenv => {
            let lines = dotenv::parse_lines(text);
            misread::warn_of_unexpanded_names(lines.iter().flatten());
            return variables(text, lines.into_iter().map(|it| variable(it?)).collect());
        }
        Format::Docker | Format::Github => return Err(Error::usage("this format can't be imported")),
        Format::Shell => return variables(text, shell::parse(text)),
        Format::Json => parse_json(text)?,
        Format::Yaml => parse_yaml(text)?,
    };
    if !document.expose().is_object() {
        return Err(Error::usage("it must be a map of a secret's keys, or of a folder's paths"));
    }
    misread::without_envelope(document).map(Input::Document)
}

/// Parses JSON. Rejects a repeated key, and an integer that would be rounded.
pub fn parse_json(text: &str) -> Result<SecretValue> {
    require_lossless_json(text)?;
    serde_json::from_str(text).map_err(invalid_json)
}

/// Rejects JSON that parsing would change: a repeated key, or an integer that would be rounded.
pub fn require_lossless_json(text: &str) -> Result<()> {
    serde_json::from_str::<UniqueKeys>(text).map_err(invalid_json)?;
    misread::require_exact_integers(text)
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
    let mut variables = Variables::new();
    let base64_endings: BTreeSet<_> = misread::base64_endings(text).collect();
    for (name, value, line) in parsed.map_err(Error::usage)? {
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
