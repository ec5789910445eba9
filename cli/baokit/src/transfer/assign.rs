//! Decides which secret and key each part of the input belongs to.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use baokit::{Client, SecretUri, SecretValue};
use futures_util::TryStreamExt;
use indicatif::ProgressBar;
use serde_json::{Map, Number, Value};

use super::decode::{Input, Variables};
use super::encode::{members, qualified, text};
use super::format::Options;
use super::location::{Entry, Location, Stages};
use super::misread::check_folder_shape;
use crate::error::{Error, Result};
use crate::output::printable;
use crate::variables::name_of;

/// An existing key that a variable may have been exported from.
struct Candidate {
    path: String,
    key: String,
    value: SecretValue,
}

impl Candidate {
    /// Returns a variable's value in this key's type. If that would alter it, warns and returns it as a string.
    fn replacement(&self, new: &str) -> Value {
        let old = self.value.expose();
        if *text(old) == new {
            return old.clone();
        }
        let (kind, typed) = match old {
            Value::String(_) | Value::Null => return new.into(),
            Value::Bool(_) => ("a boolean", new.parse().ok().map(Value::Bool)),
            Value::Number(_) => ("a number", exact_number(new).map(Value::Number)),
            Value::Array(_) => ("a list", None),
            Value::Object(_) => ("a map", None),
        };
        typed.unwrap_or_else(|| {
            let name = qualified(&self.path, &self.key);
            log::warn!("{name} changes from {kind} to a string; to choose its type, import JSON or YAML");
            new.into()
        })
    }
}

/// Parses a number if it would be read back with the same spelling, unlike `007` or `2.0`. KVv2 stores floats.
fn exact_number(text: &str) -> Option<Number> {
    let number: Number = text.parse().ok()?;
    (number.to_string() == text && number.as_f64()?.to_string() == text).then_some(number)
}

/// Returns the secrets to import, after validating all of them.
pub async fn secrets(
    client: &Client,
    location: &Location,
    input: Input,
    naming: &Options,
) -> Result<Vec<(SecretUri, SecretValue)>> {
    let by_path = match input {
        Input::Variables(variables) => from_variables(client, location, &variables, naming).await?,
        Input::Document(mut document) if location.is_folder() => {
            check_folder_shape(document.expose())?;
            let paths = document.expose_mut().as_object_mut().into_iter().flatten();
            paths.map(|(path, data)| (path.clone(), data.take().into())).collect()
        }
        Input::Document(document) => BTreeMap::from([(String::new(), document)]),
    };
    let mut seen = BTreeSet::new();
    let validate = |(path, data): (String, SecretValue)| {
        let uri = location.uri(&path)?;
        if uri.version().is_some() {
            return Err(Error::usage(format!("{uri}: an import creates a new version: remove ?version=")));
        }
        if !data.expose().is_object() {
            let advice = "to import one secret, name it in the URI, without a trailing slash";
            return Err(Error::usage(format!("{uri} isn't a map of keys in the input: {advice}")));
        }
        if !seen.insert(uri.to_string()) {
            return Err(Error::usage(format!("{uri} is in the input twice, spelt differently: remove one")));
        }
        client.check_value(&uri, &data)?;
        Ok((uri, data))
    };
    by_path.into_iter().map(validate).collect()
}

/// Assigns each variable to the existing key that `export` gives its name. In a single secret, any other variable
/// becomes a new key.
async fn from_variables(
    client: &Client,
    location: &Location,
    variables: &Variables,
    naming: &Options,
) -> Result<BTreeMap<String, SecretValue>> {
    let mut prefix = name_of(naming.prefix(), naming.keep_case);
    if !naming.keep_case && variables.keys().all(|name| name.starts_with(&prefix.to_ascii_uppercase())) {
        prefix.make_ascii_uppercase();
    }
    let unprefixed = variables.iter().map(|(name, value)| match name.strip_prefix(&prefix) {
        Some(rest) if !rest.is_empty() => Ok((rest, value.as_str())),
        _ => Err(Error::usage(format!("{name} isn't {prefix} followed by a key: remove it, or change --prefix"))),
    });
    let variables = unprefixed.collect::<Result<BTreeMap<_, _>>>()?;

    let mut candidates = BTreeMap::<String, Vec<Candidate>>::new();
    // Exports of 0.11 have `TF_VAR_REGION` for `TF_VAR_region`.
    let mut in_upper_case = BTreeMap::<String, Vec<Candidate>>::new();
    let bar = if location.is_folder() { super::batch::progress_counter("Reading") } else { ProgressBar::hidden() };
    let mut entries = pin!(location.entries(client, Stages::Skip, &bar));
    while let Some(Entry { path, secret, .. }) = entries.try_next().await? {
        for (key, value) in secret.iter().flat_map(|secret| members(secret.expose())) {
            let is_named_exactly = !location.is_folder() && variables.contains_key(key.as_str());
            let name = if is_named_exactly { key.clone() } else { unprefixed_name(&path, key, naming) };
            let candidate = || Candidate { path: path.clone(), key: key.clone(), value: value.clone().into() };
            let upper = name.to_ascii_uppercase();
            if variables.contains_key(name.as_str()) {
                candidates.entry(name).or_default().push(candidate());
            } else if !naming.keep_case && variables.contains_key(upper.as_str()) {
                in_upper_case.entry(upper).or_default().push(candidate());
            }
        }
    }

    let mut by_path = BTreeMap::<String, SecretValue>::new();
    for (name, value) in variables {
        let matches = candidates.get(name).or_else(|| in_upper_case.get(name));
        let (path, key, value) = match matches.map_or(&[][..], Vec::as_slice) {
            [old] => (&*old.path, &*old.key, old.replacement(value)),
            [] if !location.is_folder() => ("", name, value.into()),
            [] => {
                let advice = "import it into one secret, or use JSON or YAML";
                return Err(Error::usage(format!("{prefix}{name} matches no existing key in the folder: {advice}")));
            }
            [first, second, ..] => {
                let [first, second] = [first, second].map(|it| printable(&qualified(&it.path, &it.key)));
                return Err(Error::usage(format!(
                    "{prefix}{name} matches both {first} and {second}: use JSON or YAML"
                )));
            }
        };
        let data = by_path.entry(path.to_owned()).or_insert_with(|| Value::Object(Map::new()).into());
        if let Some(data) = data.expose_mut().as_object_mut() {
            data.insert(key.to_owned(), value);
        }
    }
    Ok(by_path)
}

/// Returns the name that `export` gives a key, without the prefix. A prefix such as `TF_VAR_` decides its case.
fn unprefixed_name(path: &str, key: &str, naming: &Options) -> String {
    let name = name_of(&format!("{}{}", naming.prefix(), qualified(path, key)), naming.keep_case);
    name.get(naming.prefix().len()..).unwrap_or_default().to_owned()
}
