//! Loads env files, and expands `${NAME}` in them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::ops::Range;
use std::path::Path;

use baokit::doctor::dotenv::{self, Assignment, Line};
use percent_encoding::{AsciiSet, utf8_percent_encode};
use zeroize::Zeroizing;

use super::outputs::Output;
use super::reference::is_reference;
use super::surprises;
use super::template::{Content, Position};
use super::treatment::Treatment;
use crate::connection::FileNames;
use crate::environment::{Environment, identity};
use crate::error::{Error, Result};
use crate::expansion::{Expander, Selection, Variable};
use crate::transfer::foreign;
use crate::{streams, uri};

const MAX_FILE: usize = 1024 * 1024;
/// In a URI, a variable can supply several segments or names, but no key or parameter.
const ESCAPED_IN_URI: &AsciiSet = &uri::ESCAPED.remove(b'/').remove(b',');

pub struct EnvFiles<'a> {
    environment: &'a mut Environment,
    /// The variables before any file was loaded.
    inherited: Environment,
    treatment: &'a Treatment,
    /// Whether `--expand` is given.
    expands: bool,
    /// The last assignment of each name, with its file's position among the arguments.
    outputs: BTreeMap<OsString, (usize, Output)>,
    expander: Expander,
    /// The variables that the last assignment of each name has expanded.
    uses: BTreeMap<OsString, BTreeSet<String>>,
    /// The variables whose values have reached another through a third, whatever replaces that one.
    indirect_uses: BTreeSet<String>,
    /// The names whose text still has a variable.
    unexpanded: BTreeSet<OsString>,
    pub names: FileNames,
}

impl<'a> EnvFiles<'a> {
    pub fn new(environment: &'a mut Environment, treatment: &'a Treatment, expands: bool) -> Self {
        let inherited = environment.clone();
        Self {
            environment,
            inherited,
            treatment,
            expands,
            outputs: BTreeMap::new(),
            expander: Expander::default(),
            uses: BTreeMap::new(),
            indirect_uses: BTreeSet::new(),
            unexpanded: BTreeSet::new(),
            names: FileNames::default(),
        }
    }

    /// Adds a file's variables, replacing those that are set.
    pub fn load(&mut self, position: usize, path: &Path) -> Result<()> {
        let text = streams::open(streams::file(path)).and_then(|input| dotenv::read_from(input, MAX_FILE));
        let text = text.map_err(|error| Error::usage(error).context(path.display()))?;
        let lines: Result<Vec<_>, _> = dotenv::parse_lines(&text).into_iter().collect();
        let lines = lines.map_err(|problem| Error::usage(problem).context(path.display()))?;
        let assigned = lines.iter().filter_map(|line| if let Line::Assignment(it) = line { Some(it) } else { None });
        foreign::reject_variables(&text, assigned.clone().map(|it| (it.name.as_str(), it.line)))
            .map_err(|error| error.context(path.display()))?;
        let defined: BTreeSet<_> = assigned.map(|assignment| assignment.name.clone()).collect();
        for line in &lines {
            let assignment = match line {
                Line::Assignment(assignment) => assignment,
                Line::Name { name, line } => {
                    self.inherit(name, *line, path);
                    continue;
                }
            };
            let Assignment { name, line, .. } = assignment;
            let subject = format!("{}: line {line}: {name}", path.display());
            if let Some(warning) = assignment.ambiguity() {
                log::warn!("{subject}: {warning}");
            }
            let Selection { offsets, is_complete, .. } = self.select_variables(assignment, &defined, &subject);
            let output = self.assign(assignment, &offsets, &subject, path)?;
            if !is_complete && matches!(output, Output::Assigned(..)) {
                self.unexpanded.insert(identity(name));
            } else {
                self.unexpanded.remove(&identity(name));
            }
            self.outputs.insert(identity(name), (position, output));
            self.names.assigned.insert(identity(name));
        }
        Ok(())
    }

    /// Returns the variables whose values were expanded into those of others.
    pub fn used(&self) -> BTreeSet<String> {
        self.uses.values().flatten().chain(&self.indirect_uses).cloned().collect()
    }

    /// Returns the outputs of the files and of the inherited variables, each with its position.
    pub fn finish(self) -> Result<Vec<(usize, Output)>> {
        let inherited = self.treatment.take(self.environment, |name| self.outputs.contains_key(&identity(name)))?;
        // Any file may set the mounts, so this waits for the last one.
        surprises::warn_if_scheme_is_missing(self.environment, self.treatment);
        Ok(inherited.into_iter().map(|output| (0, output)).chain(self.outputs.into_values()).collect())
    }

    /// Gives a variable its inherited value, if it has one.
    fn inherit(&mut self, name: &str, line: usize, path: &Path) {
        if let Some(value) = self.inherited.get(name) {
            self.environment.set(name, value);
            self.outputs.remove(&identity(name));
            self.names.assigned.remove(&identity(name));
            self.names.kept.insert(identity(name));
        } else if !self.outputs.contains_key(&identity(name)) {
            // Don't quote it: it may be a part of a secret.
            log::warn!(
                "{}: line {line} names a variable that isn't set; a value that spans lines needs quotes",
                path.display()
            );
        }
    }

    /// Selects the variables to expand, and warns if one of the file's `defined` names stays.
    fn select_variables<'b>(
        &self,
        assignment: &'b Assignment,
        defined: &BTreeSet<String>,
        subject: &str,
    ) -> Selection<'b> {
        if self.expands {
            return Selection { offsets: assignment.variables().to_vec(), kept: None, is_complete: true };
        }
        let is_earlier =
            |name: &str| self.outputs.contains_key(&identity(name)) && !self.unexpanded.contains(&identity(name));
        let selection = Selection::new(assignment, is_earlier, defined);
        if let Some(name) = selection.kept {
            log::warn!("{subject} keeps ${{{name}}} as it is: add --expand, or put the value in single quotes");
        }
        selection
    }

    fn assign(&mut self, assignment: &Assignment, offsets: &[usize], subject: &str, path: &Path) -> Result<Output> {
        let Assignment { name, value, .. } = assignment;
        let is_literal = self.treatment.is_literal(name);
        let mut used = BTreeSet::new();
        let mut expand = |range, at| self.expand(assignment, offsets, range, at, &mut used);
        let content = if is_literal {
            let text = expand(0..value.len(), Position::Text);
            Content::Template(Vec::new(), text.map_err(|error| error.context(subject))?)
        } else {
            Content::of_variable(value, subject, &mut expand)?
        };
        for variable in &used {
            self.indirect_uses.extend(self.uses.remove(&identity(variable)).unwrap_or_default());
        }
        used.retain(|variable| identity(variable) != identity(name));
        self.uses.insert(identity(name), used);
        if let Some(text) = content.as_literal() {
            self.environment.set(name, text);
            return Ok(Output::Assigned(name.clone(), path.to_owned()));
        }
        self.environment.remove(name);
        Ok(Output::Variable(name.clone(), content))
    }

    /// Returns a part of the value, with the variables at `offsets` replaced. Adds their names to `used`.
    fn expand(
        &mut self,
        assignment: &Assignment,
        offsets: &[usize],
        range: Range<usize>,
        at: Position,
        used: &mut BTreeSet<String>,
    ) -> Result<Zeroizing<String>> {
        let mut expander = self.expander;
        let text = expander.replace(&assignment.value, range, offsets, |variable| {
            let value = self.value_of(variable)?;
            used.insert(variable.name.to_owned());
            Ok(match at {
                Position::Text => value,
                Position::Uri => utf8_percent_encode(&value, ESCAPED_IN_URI).to_string().into(),
            })
        });
        self.expander = expander;
        text
    }

    fn value_of(&self, variable: &Variable<'_>) -> Result<Zeroizing<String>> {
        let name = variable.name;
        let not_unicode = || Error::usage(format!("{name} isn't valid Unicode, so it can't be expanded"));
        let value = self.environment.get(name).map(|value| value.to_str().ok_or_else(not_unicode)).transpose()?;
        if variable.default.is_some_and(is_reference) {
            return Err(Error::usage(format!(
                "the default of {name} can't be a reference: assign the reference, and put a bare {name} on the next line"
            )));
        }
        match (self.outputs.get(&identity(name)), value) {
            (Some((_, Output::Variable(_, Content::Whole(placeholder)))), _) => {
                return Err(variable.secret_error(Some(&placeholder.reference.uri)));
            }
            (Some((_, Output::Variable(..))), _) => return Err(variable.secret_error(None)),
            (None, Some(value)) if self.treatment.refers_to_secret(name, value) => {
                return Err(variable.secret_error(is_reference(value).then_some(value)));
            }
            _ => {}
        }
        let unset =
            || Error::usage(format!("{name} isn't set: set it on an earlier line, or write ${{{name}:-default}}"));
        Ok(variable.select(value).ok_or_else(unset)?.to_owned().into())
    }
}
