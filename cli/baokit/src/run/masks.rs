//! `--mask`: registers values with GitHub Actions, which then hides them in the job's log.

use std::cell::RefCell;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};

use baokit::SecretValue;
use serde_json::Value;
use zeroize::Zeroizing;

use super::delivery::keys;
use super::outputs::Output;
use super::sources::Values;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::transfer::{github, text};

/// POSIX's minimum for `PIPE_BUF`. The command's own output can't end up inside a write of this size.
const ATOMIC_WRITE: usize = 512;

pub struct Masks {
    /// The hashes of the registered values. `--watch` offers them again after every read.
    registered: RefCell<HashSet<u64>>,
    hasher: RandomState,
}

impl Masks {
    /// Fails unless a runner reads standard error. Anything else would show or store the values.
    pub fn new(environment: &Environment) -> Result<Self> {
        if environment.text("GITHUB_ACTIONS").as_deref() != Some("true") {
            return Err(Error::usage(
                "--mask prints the secrets for GitHub's runner, but GITHUB_ACTIONS isn't `true`: \
                 remove the flag, or pass that variable into the step's container",
            ));
        }
        if github::is_diverted(io::stderr()) {
            return Err(Error::usage(
                "--mask prints the secrets to standard error, which must reach the job's log: remove the redirection",
            ));
        }
        Ok(Self { registered: RefCell::default(), hasher: RandomState::new() })
    }

    /// Registers the values in `outputs`, before and after their filters. A template's own text isn't secret.
    pub fn add_outputs(&self, outputs: &[Output], values: &Values) -> Result<()> {
        let mut commands = Zeroizing::new(String::new());
        for output in outputs {
            match output {
                Output::Assigned(..) => {}
                Output::Keys(_, reference) => {
                    let Some(Some(secret)) = values.get(reference) else { continue };
                    for (_, value) in keys(reference, secret.expose())? {
                        self.push_value(&mut commands, value);
                    }
                }
                Output::Variable(_, content) | Output::TemporaryFile(_, content) | Output::File(_, content, _) => {
                    for placeholder in content.placeholders() {
                        let Some(value) = placeholder.value(values) else { continue };
                        self.push_value(&mut commands, value);
                        // The runner matches only text, so a binary result can't be masked.
                        if let Ok(filtered) = str::from_utf8(&placeholder.render(value, false)?) {
                            self.push(&mut commands, filtered);
                        }
                    }
                }
            }
        }
        self.send(&commands)
    }

    pub fn add(&self, secret: &str) -> Result<()> {
        let mut commands = Zeroizing::new(String::new());
        self.push(&mut commands, secret);
        self.send(&commands)
    }

    fn push_value(&self, commands: &mut String, value: &Value) {
        self.push(commands, &text(value));
        // A key file, such as that of a service account, is often stored as one string.
        let parsed = value.as_str().and_then(|text| baokit_core::from_json(text.as_bytes()).ok());
        self.push_strings(commands, parsed.as_ref().map_or(value, SecretValue::expose));
    }

    /// Adds the strings inside a JSON value, which the command may print on their own.
    fn push_strings(&self, commands: &mut String, value: &Value) {
        match value {
            Value::String(string) => self.push(commands, string),
            Value::Array(items) => items.iter().for_each(|item| self.push_strings(commands, item)),
            Value::Object(members) => members.values().for_each(|member| self.push_strings(commands, member)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn push(&self, commands: &mut String, secret: &str) {
        if self.registered.borrow_mut().insert(self.hasher.hash_one(secret)) {
            github::mask(commands, secret);
        }
    }

    fn send(&self, commands: &str) -> Result<()> {
        write_lines(commands).map_err(|error| {
            // The next attempt must not take these values for registered.
            self.registered.borrow_mut().clear();
            Error::io("--mask can't write to standard error", error)
        })
    }
}

/// Starts each write with a line break. After an unfinished line of the command, the runner wouldn't recognise a mask,
/// and would log it.
fn write_lines(commands: &str) -> io::Result<()> {
    let mut lines = commands.split_inclusive('\n').peekable();
    while let Some(first) = lines.next() {
        let mut batch = Zeroizing::new(String::with_capacity(ATOMIC_WRITE.max(first.len() + 1)));
        batch.extend(["\n", first]);
        while let Some(line) = lines.next_if(|line| batch.len() + line.len() <= ATOMIC_WRITE) {
            batch.push_str(line);
        }
        io::stderr().write_all(batch.as_bytes())?;
    }
    Ok(())
}
