//! Reads AWS's variables, its config file and its credentials file.

use std::fmt;
use std::path::PathBuf;
use std::sync::Once;

use baokit_core::config::credential_file_name;
use baokit_core::http::Failure;
use reqsign_core::{Env, OsEnv};
use zeroize::Zeroizing;

use super::ini::{Ini, Quoting, Section, words};
use super::io::read_text;
use super::permanent;

pub(super) struct Config {
    variables: Section,
    config: Ini,
    credentials: Ini,
    /// An error if botocore would use an obsolete file in preference to the container's or the instance's role.
    pub obsolete_files: Result<(), Failure>,
}

impl Config {
    pub fn read() -> Result<Self, Failure> {
        let variables = variables()?;
        let file = |variable, default| read_ini(variable, variables.get(variable).map_or(default, |it| it.as_str()));
        Ok(Self {
            config: file("AWS_CONFIG_FILE", "~/.aws/config")?,
            credentials: file("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")?,
            obsolete_files: reject_obsolete_files(&variables),
            variables,
        })
    }

    pub fn variable(&self, name: &str) -> Option<&str> {
        get(&[&self.variables], name)
    }

    /// Returns the profile that a variable names, which must exist, or else `default`.
    pub fn selected_profile(&self) -> Result<Profile<'_>, Failure> {
        let named = ["AWS_DEFAULT_PROFILE", "AWS_PROFILE"].into_iter().find_map(|it| Some((it, self.variable(it)?)));
        named.map_or_else(|| Ok(self.profile("default")), |(variable, name)| self.existing_profile(variable, name))
    }

    /// Warns once if the two variables name different profiles. botocore prefers one, and AWS CLI v2 the other.
    pub fn warn_of_two_profiles(&self) {
        static WARNING: Once = Once::new();
        if let (Some(used), Some(other)) = (self.variable("AWS_DEFAULT_PROFILE"), self.variable("AWS_PROFILE"))
            && used != other
        {
            WARNING.call_once(|| {
                tracing::warn!(
                    "AWS_PROFILE ({}) is ignored: AWS_DEFAULT_PROFILE ({}) selects the profile, as in boto3 but unlike \
                     AWS CLI v2; unset one of them",
                    quoted(other),
                    quoted(used)
                );
            });
        }
    }

    pub fn existing_profile<'a>(&'a self, setting: &str, name: &'a str) -> Result<Profile<'a>, Failure> {
        let profile = self.profile(name);
        if profile.config.is_empty() && profile.credentials.is_empty() {
            return Err(permanent(format!(
                "{setting} names {profile}, which isn't in AWS's config or credentials file"
            )));
        }
        Ok(profile)
    }

    pub fn sso_session(&self, name: &str) -> Vec<&Section> {
        self.config.find(|header| is_header(header, "sso-session", name))
    }

    fn profile<'a>(&'a self, name: &'a str) -> Profile<'a> {
        let config = self.config.find(|header| [header, name] == ["default"; 2] || is_header(header, "profile", name));
        Profile { name, config, credentials: self.credentials.find(|header| header == name) }
    }
}

/// A profile's sections in the two files.
#[derive(Clone)]
pub(super) struct Profile<'a> {
    pub name: &'a str,
    pub config: Vec<&'a Section>,
    pub credentials: Vec<&'a Section>,
}

impl<'a> Profile<'a> {
    pub fn get(&self, key: &str) -> Option<&'a str> {
        get(&self.credentials, key).or_else(|| get(&self.config, key))
    }

    pub fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }
}

impl fmt::Display for Profile<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the profile {}", quoted(self.name))
    }
}

/// Returns the value from the first section that has the key.
pub(super) fn get<'a>(sections: &[&'a Section], key: &str) -> Option<&'a str> {
    sections.iter().find_map(|section| section.get(key)).map(|value| value.as_str())
}

/// Quotes a value's first line. The others are indented lines of the file, which may hold keys.
pub(super) fn quoted(value: &str) -> String {
    value
        .split_once('\n')
        .map_or_else(|| format!("\"{value}\""), |(first, _)| format!("\"{first}\" (and indented lines)"))
}

fn is_header(header: &str, kind: &str, name: &str) -> bool {
    header.starts_with(kind) && matches!(words(header, Quoting::Posix).as_deref(), Some([_, found]) if found == name)
}

/// Returns AWS's variables, except for empty ones: Docker Compose expands an unset variable to an empty one.
fn variables() -> Result<Section, Failure> {
    let mut variables = Section::new();
    for (name, value) in std::env::vars_os() {
        let name = if cfg!(windows) { name.to_ascii_uppercase() } else { name };
        let (name, value) = (name.to_string_lossy(), Zeroizing::new(value.into_encoded_bytes()));
        // For botocore, an empty path turns the file off.
        let is_set = !value.is_empty() || matches!(&*name, "AWS_CONFIG_FILE" | "AWS_SHARED_CREDENTIALS_FILE");
        if (name.starts_with("AWS_") || name == "BOTO_CONFIG") && is_set {
            let value = str::from_utf8(&value).map_err(|_| permanent(format!("{name} isn't UTF-8")))?;
            variables.insert(name.into_owned(), Zeroizing::new(value.to_owned()));
        }
    }
    Ok(variables)
}

/// Reads a file. Anything but a regular file counts as empty, as in botocore.
fn read_ini(variable: &str, name: &str) -> Result<Ini, Failure> {
    let in_home = name.strip_prefix('~').and_then(|rest| rest.strip_prefix(std::path::is_separator));
    let path = in_home.map_or_else(|| Some(PathBuf::from(name)), |rest| Some(OsEnv.home_dir()?.join(rest)));
    match path.filter(|path| path.is_file()) {
        Some(path) => {
            Ini::parse(&read_text(variable, &path)?).map_err(|error| permanent(format!("{}: {error}", path.display())))
        }
        None if name.contains(['$', '%']) || (name.starts_with('~') && in_home.is_none()) => {
            let name = credential_file_name(variable, name);
            Err(permanent(format!("{name} doesn't exist; variables and user names in a path aren't expanded")))
        }
        None => Ok(Ini::default()),
    }
}

fn reject_obsolete_files(variables: &Section) -> Result<(), Failure> {
    if variables.contains_key("AWS_CREDENTIAL_FILE") {
        return Err(permanent("AWS_CREDENTIAL_FILE isn't supported; move its keys to a profile"));
    }
    for path in get(&[variables], "BOTO_CONFIG").map_or(vec!["/etc/boto.cfg", "~/.boto"], |path| vec![path]) {
        if get(&read_ini("BOTO_CONFIG", path)?.find(|header| header == "Credentials"), "aws_access_key_id").is_some() {
            return Err(permanent(format!("{path}: files of boto 2 aren't supported; move its keys to a profile")));
        }
    }
    Ok(())
}
