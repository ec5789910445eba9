//! Builds core's settings from keyword arguments and an environment. Core validates all values.

use std::cell::RefCell;
use std::sync::Arc;

use baokit::{Code, Settings, SettingsBuilder};
use baokit_core::config::parse;
use baokit_core::config::table::{Group, Kind, SETTINGS};
use baokit_core::identity::AwsCredentials;
use pyo3::exceptions::{PyKeyError, PyTypeError, PyUnicodeEncodeError};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyString, PyTuple};

use crate::arguments::{Converter, count, file_path, flag, is_path_like, json_object, strings, text};
use crate::durations::float_seconds;
use crate::errors::{Causes, raise, with_cause, with_code, wrong_type};
use crate::modules::import;
use crate::token::Callbacks;
use crate::{login, token};

const CODE: Code = Code::InvalidSetting;

/// Keyword arguments of hvac and requests, each with the baokit equivalent to suggest.
const FOREIGN_NAMES: [(&str, &str); 3] = [
    ("verify", "ca_path= for a private CA, or verify_tls= for a bool"),
    ("cert", "client_certificate_pem= and client_key_pem="),
    ("proxies", "proxy="),
];

/// What a client is created from.
pub struct ClientSettings {
    pub core: Settings,
    /// The keyword `revoke_on_close`.
    pub revokes: bool,
    pub callbacks: Callbacks,
    /// Replaces the process's AWS credentials.
    pub aws_keys: Option<Arc<AwsCredentials>>,
}

/// Rejects `Client(url)`. The message omits the arguments, which may include a token.
pub fn reject_positional(class: &str, positional: &Bound<'_, PyTuple>) -> PyResult<()> {
    if positional.is_empty() {
        return Ok(());
    }
    let message =
        format!("{class} takes keyword arguments only: write {class}(url=..., token=...) or {class}.from_env()");
    Err(with_code::<PyTypeError>(positional.py(), message, CODE))
}

/// Builds the settings from `env` and `keywords`, which take precedence.
pub fn from_keywords(
    py: Python<'_>,
    env: Option<&Bound<'_, PyAny>>,
    keywords: Option<Bound<'_, PyDict>>,
) -> PyResult<ClientSettings> {
    let mut callbacks = Callbacks::default();
    let (builder, revokes) = builder(env, &Keywords::new(py, keywords), &mut callbacks)?;
    let core = builder.build().map_err(|error| raise(py, error))?;
    let aws_keys = env.map_or(Ok(None), |env| login::own_aws_keys(&core, env))?;
    Ok(ClientSettings { core, revokes, callbacks, aws_keys })
}

/// Builds the settings of a Secrets API client. The exceptions of its callbacks are stored in `causes`.
pub fn for_secrets_api(
    url: &str,
    function: Bound<'_, PyAny>,
    signer: Option<Bound<'_, PyAny>>,
    keywords: Option<Bound<'_, PyDict>>,
    causes: &Causes,
) -> PyResult<ClientSettings> {
    let py = function.py();
    let keywords = Keywords::new(py, keywords);
    let names = SETTINGS.iter().filter(|setting| !setting.applies_to_secrets_api()).map(|setting| setting.name);
    for name in names.chain(login::Keyword::ALL.map(login::Keyword::name)) {
        if keywords.remaining.get_item(name)?.is_some_and(|value| !value.is_none()) {
            let message = format!("{name} doesn't apply to a Secrets API client: remove it");
            return Err(with_code::<PyTypeError>(py, message, CODE));
        }
    }
    let mut callbacks = Callbacks::default();
    let (builder, _) = builder(None, &keywords, &mut callbacks)?;
    let mut builder = token::from_function(builder.secrets_api(url), function, causes, &mut callbacks)?;
    if let Some(signer) = signer {
        builder = builder.dpop_key(token::dpop_key(&signer, causes, &mut callbacks)?);
    }
    let core = builder.build().map_err(|error| raise(py, error))?;
    Ok(ClientSettings { core, revokes: false, callbacks, aws_keys: None })
}

/// Consumes all keywords. Also returns `revoke_on_close`.
fn builder(
    env: Option<&Bound<'_, PyAny>>,
    keywords: &Keywords<'_>,
    callbacks: &mut Callbacks,
) -> PyResult<(SettingsBuilder, bool)> {
    let function = keywords.take_function("token")?;
    let provider = keywords.take("provider", text)?;
    let urls = keywords.take("urls", strings)?;
    let mounts = keywords.take("allowed_mounts", strings)?;
    let revokes = keywords.take("revoke_on_close", flag)?.unwrap_or_default();
    let mut logins = Vec::new();
    for keyword in login::Keyword::ALL {
        logins.extend(keywords.take(keyword.name(), |_, value, code| login::Function::read(keyword, value, code))?);
    }
    let mut options = Vec::new();
    for setting in SETTINGS.iter().filter(|setting| setting.is_option() && setting.group != Group::Internal) {
        options.extend(keywords.take(setting.name, reader(setting.kind))?.map(|value| (setting.name, value)));
    }
    keywords.require_end()?;
    let given = options.iter().map(|(name, _)| *name).chain(function.as_ref().map(|_| "token"));
    let given: Vec<_> = given.chain(logins.iter().map(|login| login.keyword.name())).collect();
    let lookup = |key: &str| env.map_or(Ok(None), |env| value_of(env, key));
    let builder = SettingsBuilder::from_environment(provider.as_deref(), lookup)?;
    let mut builder = builder.has_environment(env.is_some()).options(options);
    if let Some(urls) = urls {
        builder = builder.urls(urls);
    }
    if let Some(mounts) = mounts {
        builder = builder.allowed_mounts(mounts);
    }
    if let Some(function) = function {
        // Drop its exceptions: a traceback would print their messages, which may contain an OpenBao token.
        builder = token::from_function(builder, function, &Causes::default(), callbacks)?;
    }
    if let Some(login) = logins.pop() {
        builder = login.apply(keywords.remaining.py(), builder, given.into_iter(), callbacks)?;
    }
    Ok((builder, revokes))
}

/// Returns the function that checks an option's Python type and converts it to the text that core parses.
fn reader(kind: Kind) -> Converter<String> {
    match kind {
        Kind::Text | Kind::Choice(_) | Kind::List => text,
        Kind::Map => json_object,
        Kind::Path => file_path,
        Kind::Bool => |name, value, code| flag(name, value, code).map(|flag| flag.to_string()),
        Kind::Count => |name, value, code| count(name, value, code).map(|count| count.to_string()),
        Kind::Seconds => |name, value, code| float_seconds(name, value, code).map(parse::seconds_text),
    }
}

/// Returns `env`, or `os.environ` by default. Reading the environment from Rust would race with Python threads that
/// modify it.
pub fn environment<'py>(py: Python<'py>, env: Option<Bound<'py, PyAny>>) -> PyResult<Bound<'py, PyAny>> {
    env.map_or_else(|| import(py, "os")?.getattr("environ"), Ok)
}

pub fn value_of(env: &Bound<'_, PyAny>, key: &str) -> PyResult<Option<String>> {
    match env.get_item(key) {
        // Invalid UTF-8 becomes replacement characters, so that the setting is rejected instead of treated as unset.
        Ok(value) => match value.cast::<PyString>() {
            Ok(value) => Ok(Some(value.to_string_lossy().into_owned())),
            Err(_) if is_path_like(&value)? => file_path(key, &value, CODE).map(Some),
            Err(_) => Err(wrong_type(key, "str", &value, CODE)),
        },
        Err(error) if error.is_instance_of::<PyKeyError>(env.py()) => Ok(None),
        // Core also looks for names with a byte-order mark, which `os.environ` can't encode in an ASCII locale.
        Err(error) if error.is_instance_of::<PyUnicodeEncodeError>(env.py()) => Ok(None),
        // `env` isn't a mapping. Python's own error wouldn't say what is expected.
        Err(error) if error.is_instance_of::<PyTypeError>(env.py()) => {
            Err(with_cause(env.py(), wrong_type("env", "a mapping of str to str", env, CODE), error))
        }
        Err(error) => Err(error),
    }
}

/// Keyword arguments that are consumed one at a time. Leftovers are unknown settings, and `None` means omitted.
pub struct Keywords<'py> {
    remaining: Bound<'py, PyDict>,
    /// The names that were looked up, from which one is suggested for an unknown name.
    known: RefCell<Vec<&'static str>>,
}

impl<'py> Keywords<'py> {
    pub fn new(py: Python<'py>, keywords: Option<Bound<'py, PyDict>>) -> Self {
        Self { remaining: keywords.unwrap_or_else(|| PyDict::new(py)), known: RefCell::default() }
    }

    pub fn take<T>(
        &self,
        name: &'static str,
        read: impl FnOnce(&str, &Bound<'py, PyAny>, Code) -> PyResult<T>,
    ) -> PyResult<Option<T>> {
        self.known.borrow_mut().push(name);
        let Some(value) = self.remaining.get_item(name)? else { return Ok(None) };
        self.remaining.del_item(name)?;
        if value.is_none() { Ok(None) } else { read(name, &value, CODE).map(Some) }
    }

    /// Takes the argument only if it is callable.
    fn take_function(&self, name: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
        let Some(function) = self.remaining.get_item(name)?.filter(|value| value.is_callable()) else {
            return Ok(None);
        };
        self.remaining.del_item(name)?;
        Ok(Some(function))
    }

    pub fn require_end(&self) -> PyResult<()> {
        let Some(name) = self.remaining.keys().iter().next() else { return Ok(()) };
        let name = name.cast::<PyString>()?.to_string_lossy();
        let message = format!("unknown setting {name:?}{}", self.suggestion(&name)?.unwrap_or_default());
        Err(with_code::<PyTypeError>(self.remaining.py(), message, CODE))
    }

    fn suggestion(&self, unknown: &str) -> PyResult<Option<String>> {
        let known = self.known.borrow().clone();
        let applies = |advice: &str| advice.split('=').next().is_some_and(|name| known.contains(&name));
        if let Some((_, advice)) = FOREIGN_NAMES.iter().find(|(name, advice)| *name == unknown && applies(advice)) {
            return Ok(Some(format!(": use {advice}")));
        }
        let close = self.remaining.py().import("difflib")?.call_method1("get_close_matches", (unknown, known, 1))?;
        Ok(close.extract::<Vec<String>>()?.first().map(|name| format!(": did you mean {name}=?")))
    }
}
