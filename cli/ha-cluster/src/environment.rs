//! The environment variables for a client of the cluster, as shell commands or JSON.

use std::fmt;

use zeroize::Zeroizing;

/// Client settings, in output order. They include the AppRole credential, so `Debug` prints only the names.
pub struct Environment(Vec<(&'static str, Zeroizing<String>)>);

impl Environment {
    pub(crate) fn new(settings: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        Self(settings.into_iter().map(|(key, value)| (key, Zeroizing::new(value))).collect())
    }

    /// Returns an iterator over the names and values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (*key, value.as_str()))
    }

    /// Formats the settings as `export NAME='value'` lines for a shell's `eval`.
    #[must_use]
    pub fn to_shell(&self) -> String {
        self.iter().map(|(key, value)| format!("export {key}={}\n", quoted(value))).collect()
    }

    /// Formats the settings as a JSON object.
    #[must_use]
    pub fn to_json(&self) -> String {
        let object: serde_json::Map<_, _> = self.iter().map(|(key, value)| (key.to_owned(), value.into())).collect();
        format!("{:#}\n", serde_json::Value::Object(object))
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter().map(|(key, _)| key)).finish()
    }
}

/// Single-quotes a value for a POSIX shell, escaping any single quotes in it.
pub(crate) fn quoted(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn quoted_values_round_trip_through_shell() {
        let hard = "a'b \"c\" $(id) `id` \\ ü\n;#";
        let environment = Environment::new([("ONE", hard.to_owned()), ("TWO", String::new())]);
        let script = format!("{}printf %s \"$ONE|$TWO\"", environment.to_shell());
        let output = Command::new("sh").args(["-c", &script]).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("{hard}|"));
        let json: serde_json::Value = serde_json::from_str(&environment.to_json()).unwrap();
        assert_eq!(json["ONE"], hard);
    }

    #[test]
    fn debug_omits_values() {
        let environment = Environment::new([("OPENBAO_SECRET_ID", "canary".to_owned())]);
        assert_eq!(format!("{environment:?}"), r#"{"OPENBAO_SECRET_ID"}"#);
    }
}
