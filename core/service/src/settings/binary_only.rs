//! Warns about the settings of the `secrets-api` binary in an application that embeds the service. They aren't errors,
//! because one env file may configure both.

use baokit_core::config::parse::without_mark;

/// The language of an application that embeds the service.
#[derive(Clone, Copy, Debug)]
pub enum Language {
    /// Rust, including Workers and WASI.
    Rust,
    /// The ASGI application and the classes of `baokit.crudservice`.
    Python,
    /// The npm package.
    JavaScript,
}

/// Returns a warning for each of `variables` that only the binary reads, unless it is in `host_settings`.
#[must_use]
pub fn binary_only(variables: &[impl AsRef<str>], host_settings: &[&str], language: Language) -> Vec<String> {
    let warning = |name: &str| {
        let advice = alternative(name, language)?;
        Some(format!("{name} is a setting of the secrets-api binary, and baokit ignores it here: {advice}"))
    };
    // The binary also accepts a leading byte order mark.
    let names = variables.iter().map(|name| without_mark(name.as_ref()));
    names.filter(|name| !host_settings.contains(name)).filter_map(warning).collect()
}

/// Returns what replaces the setting `name`, or `None` if it needs no warning.
fn alternative(name: &str, language: Language) -> Option<&'static str> {
    use Language::{JavaScript, Python, Rust};

    Some(match (name, language) {
        ("AUDIT_FILE", Rust) => "pass a sink to EnforcerBuilder::sink",
        ("AUDIT_FILE", Python) => "add a FileHandler to the logger baokit.audit",
        ("AUDIT_FILE", JavaScript) => "events go to console.log, or to the function in new SecretsApi({ audit })",
        ("CACHE_STALE_IF_ERROR", Rust) => "give the client a cache with CacheConfig::stale_if_error",
        ("CACHE_STALE_IF_ERROR", Python) => {
            "pass cache_ttl and cache_stale_if_error to SecretsApi.from_env, or to the client"
        }
        ("CACHE_STALE_IF_ERROR", JavaScript) => "SecretsApi has no cache, so run the binary if you need stale reads",
        ("TLS_CLIENT_CA", _) => "verify client certificates in your HTTP server or proxy",
        // The others, such as BIND and LOG_LEVEL, are common names for an application's own settings.
        _ => return None,
    })
}
