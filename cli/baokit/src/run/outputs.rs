//! The variables and files that the command gets, as the arguments and the inherited environment describe them.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use baokit::reference::{find_mistake, is_own_setting};

use super::reference::{self, Placeholder, Reference};
use super::template::{self, Content, verbatim};
use crate::environment::{Environment, identity};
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
            Content::of_variable(text, format_args!("--file {name}"), &mut verbatim(text))?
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

/// The variables that `--literal` and `--render` name.
pub struct Treatment {
    literal: BTreeSet<OsString>,
    rendered: BTreeSet<OsString>,
}

impl Treatment {
    pub fn new(literal: &[String], rendered: &[String]) -> Result<Self> {
        let literal: BTreeSet<_> = literal.iter().map(identity).collect();
        if let Some(name) = rendered.iter().find(|name| literal.contains(&identity(name))) {
            return Err(Error::usage(format!("--render and --literal both name {name}: remove one")));
        }
        Ok(Self { literal, rendered: rendered.iter().map(identity).collect() })
    }

    pub fn is_literal(&self, name: &str) -> bool {
        is_own_setting(name) || self.literal.contains(&identity(name))
    }

    /// Returns `true` if an inherited variable is resolved. Placeholders need `--render`, because a variable may hold
    /// a stranger's text, such as a commit message.
    pub fn resolves(&self, name: &str, value: &str) -> bool {
        let is_rendered = self.rendered.contains(&identity(name)) && template::has_placeholder(value);
        !self.is_literal(name) && (reference::is_reference(value) || is_rendered)
    }

    /// Removes the inherited variables that refer to secrets, and returns them. Skips those that an env file has set.
    pub fn take(&self, environment: &mut Environment, is_assigned: impl Fn(&str) -> bool) -> Result<Vec<Output>> {
        let is_set = |name: &str| is_assigned(name) || environment.get(name).is_some();
        if let Some(name) = self.rendered.iter().find(|name| !is_set(&name.to_string_lossy())) {
            return Err(Error::usage(format!("--render {}: the variable isn't set", name.display())));
        }
        let mut outputs = Vec::new();
        let inherited = environment.iter().filter_map(|(name, value)| Some((name.to_str()?, value.to_str()?)));
        for (name, value) in inherited.filter(|(name, _)| !is_assigned(name) && !self.is_literal(name)) {
            if self.resolves(name, value) || self.rendered.contains(&identity(name)) {
                let content = Content::of_variable(value, name, &mut verbatim(value))?;
                outputs.extend(content.as_literal().is_none().then(|| (name.to_owned(), content)));
            } else if template::has_placeholder(value) {
                log::warn!(
                    "{name} keeps its placeholder: add --render {name} if you trust its text, or else --literal"
                );
            } else if let Some(mistake) = find_mistake(value).filter(|mistake| mistake.offset == 0) {
                // A later URI is no mistake in a command line or a commit message.
                template::warn_about_variable(name, &mistake);
            }
        }
        outputs.iter().for_each(|(name, _)| environment.remove(name));
        Ok(outputs.into_iter().map(|(name, content)| Output::Variable(name, content)).collect())
    }
}
