//! Decides which inherited variables are resolved.
//!
//! A variable may hold a stranger's text, such as a commit's title in CI, which could select any secret that the token
//! may read. So only the variables that the caller names are resolved.

use std::collections::BTreeSet;
use std::ffi::OsString;

use baokit::Code;
use baokit::reference::{Certainty, Kind, examine, is_own_setting};

use super::outputs::Output;
use super::template::{self, Content, verbatim};
use crate::environment::{Environment, identity};
use crate::error::{Error, Result};

/// The variables that `--literal`, `--render` and `--render-all` name.
pub struct Treatment {
    literal: BTreeSet<OsString>,
    rendered: BTreeSet<OsString>,
    renders_all: bool,
}

impl Treatment {
    pub fn new(literal: &[String], rendered: &[String], renders_all: bool) -> Result<Self> {
        let literal: BTreeSet<_> = literal.iter().map(identity).collect();
        if let Some(name) = rendered.iter().find(|name| literal.contains(&identity(name))) {
            return Err(Error::usage(format!("--render and --literal both name {name}: remove one")));
        }
        Ok(Self { literal, rendered: rendered.iter().map(identity).collect(), renders_all })
    }

    pub fn is_literal(&self, name: &str) -> bool {
        is_own_setting(name) || self.literal.contains(&identity(name))
    }

    /// Returns `true` if an inherited variable is either resolved or stops the start.
    pub fn refers_to_secret(&self, name: &str, value: &str) -> bool {
        let (kind, certainty) = examine(value);
        let is_rendered =
            self.rendered.contains(&identity(name)) && matches!(kind, Kind::Reference(_) | Kind::Placeholder);
        !self.is_literal(name) && (certainty == Certainty::Certain || is_rendered)
    }

    /// Removes the inherited variables that refer to secrets, and returns them. Skips those that an env file has set.
    pub fn take(&self, environment: &mut Environment, is_assigned: impl Fn(&str) -> bool) -> Result<Vec<Output>> {
        let is_set = |name: &str| is_assigned(name) || environment.get(name).is_some();
        if let Some(name) = self.rendered.iter().find(|name| !is_set(&name.to_string_lossy())) {
            return Err(Error::usage(format!("--render {}: the variable isn't set", name.display())));
        }
        let mut outputs = Vec::new();
        let mut unnamed = Vec::new();
        let inherited = environment.iter().filter_map(|(name, value)| Some((name.to_str()?, value.to_str()?)));
        for (name, value) in inherited.filter(|(name, _)| !is_assigned(name) && !self.is_literal(name)) {
            let (kind, certainty) = examine(value);
            if self.rendered.contains(&identity(name)) || (self.renders_all && certainty == Certainty::Certain) {
                let content = Content::of_variable(value, name, &mut verbatim(value))?;
                outputs.extend(content.as_literal().is_none().then(|| (name.to_owned(), content)));
            } else if self.renders_all && certainty == Certainty::Spaced {
                let reason = format!("the reference has white space: write %20 for a space, or add --literal {name}");
                return Err(Error::usage(format!("{name}: {}: {reason}", Code::InvalidUri)));
            } else if certainty == Certainty::Certain {
                unnamed.push(unnamed_error(name, kind));
            } else {
                warn_if_meant_as_reference(name, value, kind);
            }
        }
        if let Some(error) = unnamed.into_iter().reduce(Error::and) {
            return Err(error);
        }
        outputs.iter().for_each(|(name, _)| environment.remove(name));
        Ok(outputs.into_iter().map(|(name, content)| Output::Variable(name, content)).collect())
    }
}

fn unnamed_error(name: &str, kind: Kind<'_>) -> Error {
    let choice = format!("add --render {name} if you wrote the value, or --literal {name} if not");
    match kind {
        Kind::Mistake(broken) => template::broken_error(&broken, &format!("; then {choice}")).context(name),
        _ => Error::usage(format!("{name} is inherited, and refers to a secret: {choice}")),
    }
}

fn warn_if_meant_as_reference(name: &str, value: &str, kind: Kind<'_>) {
    match kind {
        // A branch may be named `openbao+traefik`.
        Kind::Reference(_) if !value.contains('/') => {}
        Kind::Reference(_) | Kind::Placeholder => {
            log::warn!(
                "{name} keeps its reference: add --render {name} if you wrote the value, or --literal {name} if not"
            );
        }
        // A later URI is no mistake in a command line or a commit message.
        Kind::Mistake(mistake) if mistake.offset == 0 => template::warn_about_variable(name, &mistake),
        Kind::Mistake(_) | Kind::Text => {}
    }
}
