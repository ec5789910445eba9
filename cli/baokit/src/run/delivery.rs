//! Turns values into the variables and files that the command gets.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde_json::Value;
use zeroize::Zeroizing;

use super::masks::Masks;
use super::outputs::Output;
use super::passed_token::{self, PassedToken};
use super::program::Program;
use super::reference::{Bytes, Reference};
use super::sources::Values;
use super::surprises;
use super::template::Content;
use crate::environment::identity;
use crate::error::{Error, Result};
use crate::transfer::{members, qualified, text};
use crate::variables::{self, Names};

/// Linux's limit for `NAME=value` and its terminator. Other systems limit only the whole environment.
const MAX_VARIABLE: usize = 128 * 1024;

#[derive(Default)]
pub struct Delivery {
    /// Each name and value, by the name's [`identity`].
    pub variables: BTreeMap<OsString, (String, Zeroizing<String>)>,
    pub files: BTreeMap<PathBuf, Bytes>,
}

/// How keys become variables, and what happens if two sources set the same one.
#[derive(Debug, Default, clap::Args)]
pub struct Naming {
    /// Lets --from set a variable such as PATH or LD_PRELOAD
    #[arg(long, value_name = "NAME", value_parser = variable_name, requires = "from")]
    allow: Vec<String>,
    /// Keeps the case of the keys and the prefix of --from
    #[arg(long, requires = "from")]
    keep_case: bool,
    /// Lets a later --from, --file or --env-file replace a variable of an earlier source
    #[arg(long = "override")]
    overrides: bool,
}

/// Everything that determines a [`Delivery`], except the values.
pub struct Layout<'a> {
    pub outputs: &'a [Output],
    /// The names that were expanded in env files, before any secret was read.
    pub expanded: &'a BTreeSet<String>,
    /// The names that are meant to hold a reference.
    pub literal: &'a [String],
    pub naming: &'a Naming,
    /// The directory for temporary files.
    pub directory: &'a Path,
    pub token: Option<&'a PassedToken>,
    pub masks: Option<&'a Masks>,
}

impl Layout<'_> {
    /// With `--mask`, it registers the values first, so that the command can't get one that isn't masked.
    pub fn fill(&self, values: &Values) -> Result<Delivery> {
        let (mut delivery, mut names) = (Delivery::default(), Names::new(self.naming.keep_case, ", or add --override"));
        for output in self.outputs {
            if self.naming.overrides {
                names = Names::new(self.naming.keep_case, "");
            }
            let origin = output.to_string();
            let render = |content: &Content| content.render(values, output.is_file()).map_err(|it| it.context(output));
            match output {
                Output::Assigned(name, _) => {
                    names.claim(name, &origin)?;
                    delivery.variables.remove(&identity(name));
                }
                Output::Variable(name, content) => {
                    let Some(bytes) = render(content)? else { continue };
                    let uri = content.references().first().map_or("", |reference| &reference.uri);
                    let origin = format!("{name}={uri}");
                    let binary =
                        |_| Error::usage(format!("{origin} isn't UTF-8, which a variable must be: use --file"));
                    names.claim(name, &origin)?;
                    delivery.set(name, str::from_utf8(&bytes).map_err(binary)?.to_owned().into(), &origin)?;
                }
                Output::Keys(prefix, reference) => {
                    let Some(Some(value)) = values.get(reference) else { continue };
                    let mut keys = keys(reference, value.expose())?;
                    // YAML stores a null for a key without a value.
                    keys.retain(|(_, value)| !value.is_null());
                    for (key, value) in keys {
                        let origin = format!("key {key:?} of {}", reference.uri);
                        let name = names.assign(&format!("{prefix}{key}"), &origin)?;
                        self.check_allowed(&name, &origin)?;
                        let value = text(value);
                        if !self.literal.iter().any(|literal| identity(literal) == identity(&name)) {
                            surprises::reject_reference(&name, &value, &origin)?;
                        }
                        delivery.set(&name, value, &origin)?;
                    }
                }
                Output::TemporaryFile(name, content) => {
                    let (Some(bytes), path) = (render(content)?, self.directory.join(name)) else { continue };
                    names.claim(name, &origin)?;
                    delivery.set(name, path.display().to_string().into(), &origin)?;
                    delivery.files.insert(path, bytes);
                }
                Output::File(path, content, _) => {
                    let Some(bytes) = render(content)? else { continue };
                    if delivery.files.insert(path.clone(), bytes).is_some() && !self.naming.overrides {
                        return Err(Error::usage(format!("{output} is given twice")));
                    }
                }
            }
        }
        if let Some(name) = self.expanded.iter().find(|name| delivery.variables.contains_key(&identity(name))) {
            return Err(Error::usage(format!(
                "${{{name}}} refers to a secret, which is read after the env files: write {{{{ URI }}}} instead"
            )));
        }
        if self.token.is_some() {
            passed_token::check_collisions(&delivery)?;
        }
        if let Some(masks) = self.masks {
            masks.add_outputs(self.outputs, values)?;
        }
        Ok(delivery)
    }

    /// With `--pass-token`, gives `program` the current token.
    pub async fn pass_token(&self, program: &mut Program) -> Result<()> {
        let Some(passed) = self.token else { return Ok(()) };
        let token = passed.look_up().await?;
        if let Some(masks) = self.masks {
            masks.add(&token)?;
        }
        passed.set(&mut program.environment, &token);
        Ok(())
    }

    fn check_allowed(&self, name: &str, origin: &str) -> Result<()> {
        if variables::is_reserved(name) && !self.naming.allow.iter().any(|allowed| allowed.eq_ignore_ascii_case(name)) {
            return Err(Error::usage(format!(
                "{origin} would set {name}, which controls the command: use --from PREFIX=URI, or add --allow {name}"
            )));
        }
        Ok(())
    }
}

impl Delivery {
    fn set(&mut self, name: &str, value: Zeroizing<String>, origin: &str) -> Result<()> {
        variables::check_value(&value, origin)?;
        if cfg!(target_os = "linux") && name.len() + value.len() + "=\0".len() > MAX_VARIABLE {
            return Err(Error::usage(format!("{origin} is too long for a variable (128 KiB): use --file")));
        }
        self.variables.insert(identity(name), (name.to_owned(), value));
        Ok(())
    }
}

/// Returns the keys of a secret, or those of a folder's secrets after their paths.
pub fn keys<'a>(reference: &Reference, value: &'a Value) -> Result<Vec<(String, &'a Value)>> {
    if !value.is_object() {
        return Err(Error::usage(format!("--from {}: the value has no keys; remove the #key", reference.uri)));
    }
    let below = |path: &'a str, data| members(data).map(move |(key, value)| (qualified(path, key), value));
    Ok(match reference.is_folder {
        true => members(value).flat_map(|(path, data)| below(path, data)).collect(),
        false => below("", value).collect(),
    })
}

fn variable_name(key: &str) -> Result<String> {
    let name = variables::name_of(key, false);
    variables::check_name(&name).map(|()| name)
}
