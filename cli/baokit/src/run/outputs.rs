//! The variables and files that the command gets, as the arguments describe them.

use std::fmt;
use std::path::{Path, PathBuf};

use super::reference::{self, Placeholder, Reference};
use super::template::{self, Content};
use crate::error::{Error, Result};
use crate::{streams, variables};

pub enum Output {
    /// A variable that this env file sets to a literal value, which is already in the environment.
    Assigned(String, PathBuf),
    Variable(String, Content),
    /// One variable for each key, with this prefix.
    Keys(String, Reference),
    /// A file in a private directory. The variable holds its path.
    TemporaryFile(String, Content),
    /// A file at this path, from this flag.
    File(PathBuf, Content, &'static str),
}

impl Output {
    /// Parses `[PREFIX=]URI`.
    pub fn parse_keys(argument: &str) -> Result<Self> {
        // In `secret/env=prod`, the `=` is a part of a name.
        let is_prefixed = |(prefix, uri): &(&str, &str)| !prefix.contains('/') || reference::is_reference(uri);
        let (prefix, uri) = split(argument).filter(is_prefixed).unwrap_or(("", argument));
        if reference::split_filters(uri).1.is_some() {
            return Err(Error::usage("--from takes no filters: use a variable or --file for that key"));
        }
        let usage = || Error::usage("--from takes [PREFIX=]URI, such as DB_=secret/db");
        let reference = Reference::parse_argument(uri).ok_or_else(usage)?;
        let is_folder = reference.issuer().is_none() && uri.ends_with('/');
        Ok(Self::Keys(prefix.to_owned(), Reference { is_folder, ..reference }))
    }

    /// Parses `NAME=URI` or `PATH=URI`. Filters may follow the URI, and placeholders may replace it.
    pub fn parse_file(argument: &str) -> Result<Self> {
        let usage = || Error::usage("--file takes NAME=URI or ./PATH=URI, such as KEY=secret/tls#key");
        let (name, text) = split(argument).ok_or_else(usage)?;
        let content = if !reference::is_reference(text) && template::has_placeholder(text) {
            Content::of_file(text, &format!("--file {name}"))?
        } else {
            let (uri, filters) = reference::split_filters(text);
            Content::Whole(Placeholder::new(Reference::parse_argument(uri).ok_or_else(usage)?, filters)?)
        };
        if name.contains(std::path::is_separator) {
            return Ok(Self::File(own_file(name)?, content, "--file"));
        }
        variables::check_name(name).map_err(|_| usage())?;
        Ok(Self::TemporaryFile(name.to_owned(), content))
    }

    /// Parses `IN=OUT`, and reads the template.
    pub fn parse_template(argument: &str) -> Result<Self> {
        let paths = argument.split_once('=').filter(|(input, output)| !input.is_empty() && !output.is_empty());
        let (input, output) = paths.ok_or_else(|| Error::usage("--template takes IN=OUT, such as app.tpl=app.conf"))?;
        Ok(Self::File(own_file(output)?, Content::read(streams::file(Path::new(input)))?, "--template"))
    }

    pub fn references(&self) -> Vec<&Reference> {
        match self {
            Self::Assigned(..) => Vec::new(),
            Self::Keys(_, reference) => vec![reference],
            Self::Variable(_, content) | Self::TemporaryFile(_, content) | Self::File(_, content, _) => {
                content.references()
            }
        }
    }

    pub fn is_file(&self) -> bool {
        matches!(self, Self::TemporaryFile(..) | Self::File(..))
    }
}

/// Identifies the output in messages.
impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Assigned(_, file) => write!(f, "--env-file {}", file.display()),
            Self::Variable(name, _) => f.write_str(name),
            Self::Keys(..) => f.write_str("--from"),
            Self::TemporaryFile(name, _) => write!(f, "--file {name}"),
            Self::File(path, _, flag) => write!(f, "{flag} {}", path.display()),
        }
    }
}

/// Rejects a stream, which can't be replaced or removed.
fn own_file(path: &str) -> Result<PathBuf> {
    let file = streams::file(Path::new(path)).filter(|path| streams::descriptor(path).is_none());
    let stream =
        || Error::usage(format!("{path} is a stream, and run writes only files: name one, or use `baokit inject`"));
    file.map(Path::to_owned).ok_or_else(stream)
}

/// Splits at an `=` before the URI, which may contain one too.
fn split(argument: &str) -> Option<(&str, &str)> {
    argument.split_once('=').filter(|(name, _)| !name.contains("://") && !name.ends_with("?version"))
}
