//! Converts secrets to text, one secret at a time.

use baokit::reference::{Kind, classify, is_own_setting};
use baokit::uri::unescape;
use serde_json::Value;
use zeroize::Zeroizing;

use super::format::{Format, Options};
use super::github;
use crate::error::{Error, Result};
use crate::output::printable;
use crate::shell;
use crate::variables::{self, Names};

/// YAML limits a key without the `?` indicator to 1024 characters, and an escape takes up to six for each byte.
const MAX_IMPLICIT_KEY: usize = 1022 / 6;
/// The longest line that Docker reads.
const MAX_DOCKER_LINE: usize = 64 * 1024 - 1;

pub struct Encoder<'a> {
    pub format: Format,
    is_folder: bool,
    prefix: &'a str,
    allowed: &'a [String],
    names: Names,
    has_started: bool,
}

impl<'a> Encoder<'a> {
    /// `allowed` lists the reserved variables that may be set.
    pub fn new(format: Format, is_folder: bool, naming: &'a Options, allowed: &'a [String]) -> Self {
        let names = Names::new(naming.keep_case, "");
        Self { format, is_folder, prefix: naming.prefix(), allowed, names, has_started: false }
    }

    /// Returns what must be printed before the secret is written anywhere.
    pub fn masks(&self, data: &Value) -> Zeroizing<String> {
        let mut out = Zeroizing::new(String::new());
        if self.format == Format::Github {
            variable_members(data).for_each(|(_, value)| github::mask(&mut out, &text(value)));
        }
        out
    }

    /// Returns the text for the next secret.
    pub fn secret(&mut self, path: &str, uri: &str, data: &Value) -> Result<Zeroizing<String>> {
        let mut out = Zeroizing::new(String::new());
        match (self.format, self.is_folder) {
            (Format::Dotenv | Format::Shell | Format::Docker | Format::Github, _) => {
                self.variables(&mut out, path, uri, data)?
            }
            (Format::Json, false) => json_map(&mut out, data, "")?,
            (Format::Json, true) => {
                out.push_str(if self.has_started { ",\n  " } else { "{\n  " });
                inline(&mut out, &path.into())?;
                out.push_str(": ");
                json_map(&mut out, data, "  ")?;
            }
            (Format::Yaml, false) => yaml_map(&mut out, data, "")?,
            (Format::Yaml, true) => {
                yaml_key(&mut out, path, "")?;
                out.push('\n');
                yaml_map(&mut out, data, "  ")?;
            }
        }
        self.has_started = true;
        Ok(out)
    }

    /// Returns the text that completes the document.
    pub fn end(&self) -> &'static str {
        match (self.format, self.is_folder) {
            (Format::Json, true) => "\n}\n",
            (Format::Json, false) => "\n",
            _ => "",
        }
    }

    /// Returns the text that makes a partial document invalid. Only YAML would parse without its end.
    pub fn abort(&self) -> &'static str {
        if self.format == Format::Yaml && self.has_started { "] The export failed and is incomplete.\n" } else { "" }
    }

    fn variables(&mut self, out: &mut String, path: &str, uri: &str, data: &Value) -> Result<()> {
        for (key, value) in variable_members(data) {
            let origin = format!("{uri}#{}", printable(key));
            let name = self.names.assign(&format!("{}{}", self.prefix, qualified(path, key)), &origin)?;
            let is_reserved = match self.format {
                Format::Shell => shell::is_special(&name),
                Format::Github => github::is_reserved(&name),
                _ => false,
            };
            if (is_reserved || variables::is_reserved(&name)) && !self.allowed.contains(&name) {
                let advice =
                    format!("add a --prefix, or --allow {name} if you trust everyone who can write the secret");
                return Err(Error::usage(format!("{origin} would set {name}, which has a special meaning: {advice}")));
            }
            let value = text(value);
            variables::check_value(&value, &origin)?;
            match self.format {
                Format::Shell => {
                    out.extend(["export ", &name, "="]);
                    shell::quote(out, &value);
                }
                Format::Github => github::assign(out, &name, &value)?,
                Format::Docker
                    if value.contains(['\n', '\r']) || name.len() + "=".len() + value.len() > MAX_DOCKER_LINE =>
                {
                    let advice = "pass it with `baokit run --from URI -- docker run --env NAME`";
                    return Err(Error::usage(format!(
                        "{origin} has a line break or exceeds 64 KiB, which Docker's env file can't hold: {advice}"
                    )));
                }
                Format::Docker => out.extend([&name, "=", &value]),
                _ => dotenv(out, &name, &value),
            }
            out.push('\n');
        }
        Ok(())
    }
}

/// Returns `true` if `text` has the secret exactly as a JSON or YAML export writes it. `path` is its path in a folder.
pub fn is_exported_in(text: &str, path: Option<&str>, data: &Value) -> bool {
    [Format::Json, Format::Yaml].into_iter().any(|format| {
        let naming = Options::default();
        let encoded = Encoder::new(format, path.is_some(), &naming, &[]).secret(path.unwrap_or_default(), "", data);
        encoded.is_ok_and(|encoded| {
            // A folder's first secret also opens the document.
            let mut expected = encoded.lines().skip_while(|line| *line == "{").peekable();
            let first = expected.peek().copied();
            let mut lines = text.lines().skip_while(|line| Some(*line) != first);
            // In JSON, a comma follows unless the secret is the last.
            expected.all(|expected| lines.next().is_some_and(|line| line.starts_with(expected)))
        })
    })
}

/// Returns the text that a variable's name is derived from: the path below the folder, if any, and the key.
pub fn qualified(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{}/{key}", unescape(path)) }
}

/// Returns a variable's value: a string as it is, and anything else as JSON.
pub fn text(value: &Value) -> Zeroizing<String> {
    Zeroizing::new(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

/// Returns the keys and values of a secret.
pub fn members(data: &Value) -> impl Iterator<Item = (&String, &Value)> {
    data.as_object().into_iter().flatten()
}

/// Returns the members that become variables. A null sets none: an application would use the text `null` as its password.
fn variable_members(data: &Value) -> impl Iterator<Item = (&String, &Value)> {
    members(data).filter(|(_, value)| !value.is_null())
}

/// Uses the simplest quoting that fits, because other dotenv parsers disagree about escapes.
fn dotenv(out: &mut String, name: &str, value: &str) {
    if !is_own_setting(name) && matches!(classify(value), Kind::Reference(_) | Kind::Placeholder) {
        log::warn!("{name} holds a reference, which `baokit run --env-file` resolves unless you add --literal {name}");
    }
    out.extend([name, "="]);
    // `NAME==` and `Name=` look like the end of a wrapped base64 value.
    let is_padding = value == "=" || (value.is_empty() && name.contains(char::is_lowercase));
    if !is_padding && value.chars().all(shell::is_plain) {
        out.push_str(value);
    } else if !value.contains(['\'', '\r']) && !value.ends_with('\\') {
        // npm's dotenv would take a final backslash for an escape.
        out.extend(["'", value, "'"]);
    } else {
        log::warn!(
            "{name} can't be written in single quotes, so other tools may read another value; use json or shell"
        );
        out.push('"');
        for c in value.chars() {
            match c {
                '\n' => out.push_str(r"\n"),
                '\r' => out.push_str(r"\r"),
                '\\' | '"' | '$' | '`' => out.extend(['\\', c]),
                _ => out.push(c),
            }
        }
        out.push('"');
    }
}

/// Writes a secret as a JSON object with one key per line.
pub fn json_map(out: &mut String, data: &Value, indent: &str) -> Result<()> {
    out.push('{');
    for (index, (key, value)) in members(data).enumerate() {
        out.extend([if index == 0 { "\n  " } else { ",\n  " }, indent]);
        inline(out, &key.as_str().into())?;
        out.push_str(": ");
        inline(out, value)?;
    }
    out.extend(["\n", indent, "}"]);
    Ok(())
}

fn yaml_map(out: &mut String, data: &Value, indent: &str) -> Result<()> {
    if members(data).next().is_none() {
        out.extend([indent, "{}\n"]);
    }
    for (key, value) in members(data) {
        yaml_key(out, key, indent)?;
        out.push(' ');
        inline(out, value)?;
        out.push('\n');
    }
    Ok(())
}

fn yaml_key(out: &mut String, key: &str, indent: &str) -> Result<()> {
    let is_long = key.len() > MAX_IMPLICIT_KEY;
    out.extend([indent, if is_long { "? " } else { "" }]);
    inline(out, &key.into())?;
    if is_long {
        out.extend(["\n", indent]);
    }
    out.push(':');
    Ok(())
}

/// Writes one line of JSON that is also YAML. Every string is quoted, so no parser reads `NO` or `007` as another type.
pub fn inline(out: &mut String, value: &Value) -> Result<()> {
    for c in String::from_utf8_lossy(&baokit::to_json(value)?).chars() {
        // YAML forbids these characters, or treats them as line breaks.
        if c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}') {
            out.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            out.push(c);
        }
    }
    Ok(())
}
