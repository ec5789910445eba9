//! Converts method arguments and settings. Only Python types are checked here, and core validates the values. Errors
//! name the argument and use the code that core would use.

use std::time::Duration;

use baokit::sys::{AutopilotConfiguration, Role};
use baokit::{Code, Kv2Config};
use pyo3::exceptions::{PyOverflowError, PyTypeError};
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDict, PyInt, PyString};
use pyo3::{PyTypeInfo, type_hint_identifier, type_hint_subscript, type_hint_union};
use serde::de::DeserializeOwned;

use crate::durations::{period, seconds, timedelta, whole_seconds};
use crate::errors::{with_cause, with_code, wrong_type, wrong_value};
use crate::modules::import;
use crate::results::IntoPython;
use crate::rotation::Rotation;
use crate::values::{SecretValue, from_json, merge_patch, secret_value};

/// A function that converts an argument. It takes a label and an error code to use in exceptions.
pub type Converter<T> = fn(&str, &Bound<'_, PyAny>, Code) -> PyResult<T>;

/// Converts a str. Lone surrogates get a custom error, because Python's would contain the whole string, which may be a
/// secret.
pub fn text(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<String> {
    let string = value.cast::<PyString>().map_err(|_| wrong_type(label, "str", value, code))?;
    let text = string
        .to_cow()
        .map_err(|_| wrong_value(value.py(), label, "it contains a lone surrogate, which UTF-8 can't encode", code))?;
    Ok(text.into_owned())
}

/// Returns `true` for an `os.PathLike`.
pub fn is_path_like(value: &Bound<'_, PyAny>) -> PyResult<bool> {
    value.get_type().hasattr("__fspath__")
}

/// Converts a str or an `os.PathLike` to a file path.
pub fn file_path(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<String> {
    if !value.is_instance_of::<PyString>() && !is_path_like(value)? {
        return Err(wrong_type(label, "str or os.PathLike", value, code));
    }
    text(label, &import(value.py(), "os")?.call_method1("fsdecode", (value,))?, code)
}

/// Converts an iterable of str.
pub fn strings(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Vec<String>> {
    sequence(label, "a list of str", value, code, text)
}

fn bytes(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Vec<u8>> {
    let bytes = value.cast::<PyBytes>().map_err(|_| wrong_type(label, "bytes", value, code))?;
    Ok(bytes.as_bytes().to_vec())
}

fn bytes_list(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Vec<Vec<u8>>> {
    sequence(label, "a list of bytes", value, code, bytes)
}

/// Converts an iterable of inputs with their signatures or HMACs.
fn signed_inputs(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Vec<(Vec<u8>, String)>> {
    sequence(label, "a list of (bytes, str) tuples", value, code, |label, pair, code| {
        let wrong = |_| wrong_type(label, "a (bytes, str) tuple", pair, code);
        let (input, signature) = pair.extract::<(Bound<'_, PyAny>, Bound<'_, PyAny>)>().map_err(wrong)?;
        Ok((bytes(&format!("{label}[0]"), &input, code)?, text(&format!("{label}[1]"), &signature, code)?))
    })
}

pub fn flag(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<bool> {
    value.extract().map_err(|_| wrong_type(label, "bool", value, code))
}

/// Converts a numeric setting. An int too large for a float becomes infinity. Rejects bool, which subclasses int.
pub fn number(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<f64> {
    match value.extract() {
        Ok(number) if !value.is_instance_of::<PyBool>() => Ok(number),
        Err(error) if error.is_instance_of::<PyOverflowError>(value.py()) => Ok(f64::INFINITY),
        _ => Err(wrong_type(label, "a number", value, code)),
    }
}

/// Converts an integer setting.
pub fn count(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<f64> {
    if !value.is_instance_of::<PyInt>() || value.is_instance_of::<PyBool>() {
        return Err(wrong_type(label, "int", value, code));
    }
    number(label, value, code)
}

/// Converts a version or a number of seconds. Accepts int and types with `__index__`, but not bool.
pub fn unsigned(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<u64> {
    let py = value.py();
    match value.extract() {
        Ok(number) if !value.is_instance_of::<PyBool>() => Ok(number),
        Err(error) if error.is_instance_of::<PyOverflowError>(py) => Err(with_code::<PyOverflowError>(
            py,
            format!("{label} is out of range: it must be from 0 to 2**64 - 1"),
            code,
        )),
        Err(error) if !error.is_instance_of::<PyTypeError>(py) => Err(error),
        _ => Err(wrong_type(label, "int", value, code)),
    }
}

/// Converts a number of key shares.
fn unsigned_u8(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<u8> {
    let number = unsigned(label, value, code)?;
    u8::try_from(number).map_err(|_| wrong_value(value.py(), label, "it must be from 0 to 255", code))
}

fn unsigned_list(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Vec<u64>> {
    sequence(label, "a list of int", value, code, unsigned)
}

/// Converts each item of an iterable. Rejects str and bytes, which are iterable but almost certainly a mistake.
fn sequence<T>(
    label: &str,
    expected: &str,
    value: &Bound<'_, PyAny>,
    code: Code,
    each: Converter<T>,
) -> PyResult<Vec<T>> {
    let wrong = || wrong_type(label, expected, value, code);
    if value.is_instance_of::<PyString>() || value.is_instance_of::<PyBytes>() {
        return Err(wrong());
    }
    let items = value.try_iter().map_err(|error| with_cause(value.py(), wrong(), error))?;
    items.enumerate().map(|(index, item)| each(&format!("{label}[{index}]"), &item?, code)).collect()
}

/// Converts the items of a mapping.
fn items<T>(label: &str, value: &Bound<'_, PyAny>, code: Code, each: Converter<T>) -> PyResult<Vec<(String, T)>> {
    let wrong = |error| with_cause(value.py(), wrong_type(label, "a mapping of str to str", value, code), error);
    let items = value.call_method0("items").and_then(|items| items.try_iter()).map_err(wrong)?;
    let item = |item: PyResult<Bound<'_, PyAny>>| {
        let (name, value) = item?.extract::<(Bound<'_, PyAny>, Bound<'_, PyAny>)>()?;
        let name = text(&format!("a key of {label}"), &name, code)?;
        let value = each(&format!("{label}[{name:?}]"), &value, code)?;
        Ok((name, value))
    };
    items.map(item).collect()
}

/// Converts a mapping to string pairs. Integer values are formatted as strings.
fn pairs(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Vec<(String, String)>> {
    items(label, value, code, |label, value, code| {
        let is_number = value.is_instance_of::<PyInt>() && !value.is_instance_of::<PyBool>();
        if is_number { text(label, value.str()?.as_any(), code) } else { text(label, value, code) }
    })
}

/// Converts a mapping of str to str to a JSON object.
pub fn json_object(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<String> {
    Ok(serde_json::Value::from_iter(items(label, value, code, text)?).to_string())
}

/// Converts `custom_metadata`. A value of `None` removes its key.
pub fn custom_metadata(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Vec<(String, Option<String>)>> {
    items(
        label,
        value,
        code,
        |label, value, code| {
            if value.is_none() { Ok(None) } else { text(label, value, code).map(Some) }
        },
    )
}

fn recorded(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::Rotation> {
    let rotation = value.cast::<Rotation>().map_err(|_| wrong_type(label, "a Rotation", value, code))?;
    Ok(rotation.get().0.clone())
}

/// Accepts an object that implements the protocol `RotationSteps`.
fn steps(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Py<PyAny>> {
    for name in ["apply", "test", "undo"] {
        if !value.getattr_opt(name)?.is_some_and(|step| step.is_callable()) {
            return Err(wrong_type(label, "an object with the methods apply, test and undo", value, code));
        }
    }
    Ok(value.clone().unbind())
}

/// Converts an instance of the Python class `Kv2Config`.
fn kv2_config(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Kv2Config> {
    let field = |name| value.getattr(name).map_err(|_| wrong_type(label, "a Kv2Config", value, code));
    let mut config = Kv2Config::default();
    config.max_versions = unsigned("max_versions", &field("max_versions")?, code)?;
    config.cas_required = flag("cas_required", &field("cas_required")?, code)?;
    config.metadata_cas_required = flag("metadata_cas_required", &field("metadata_cas_required")?, code)?;
    let after = field("delete_version_after")?;
    config.delete_version_after = match timedelta(&after)? {
        // Round away from zero, so that a fraction of a second doesn't become 0, which defers to each secret's setting.
        Some(seconds) => seconds.abs().ceil().copysign(seconds),
        None => count("delete_version_after", &after, code)?,
    } as i64;
    Ok(config)
}

fn role(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Role> {
    object(label, value, code, |name, seconds| name.ends_with("_ttl").then(|| seconds.into()))
}

fn autopilot(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<AutopilotConfiguration> {
    object(label, value, code, |_, seconds| Some(format!("{seconds}s").into()))
}

/// Converts a named tuple of settings. For each `timedelta` field, `duration` receives its name and seconds, and
/// returns the JSON value, or `None` if the field isn't a duration.
fn object<T: IntoPython + DeserializeOwned>(
    label: &str,
    value: &Bound<'_, PyAny>,
    code: Code,
    duration: fn(&str, u64) -> Option<serde_json::Value>,
) -> PyResult<T> {
    let wrong = || wrong_type(label, &format!("a {}", T::TYPE), value, code);
    let fields = value.call_method0("_asdict").map_err(|_| wrong())?.cast_into::<PyDict>().map_err(|_| wrong())?;
    for (name, field) in fields.copy()? {
        if timedelta(&field)?.is_some() {
            let name = text(label, &name, code)?;
            if let Some(json) = duration(&name, whole_seconds(&name, &field, code)?) {
                fields.set_item(name, from_json(value.py(), &json)?)?;
            }
        }
    }
    let fields = secret_value(label, &fields, code)?;
    let read = serde_json::from_value(fields.expose().clone());
    read.map_err(|_| wrong_value(value.py(), label, "a field has the wrong type", code))
}

/// Converts a token or key share, given as a str or as a `SecretValue` that contains one.
fn secret_text(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::SecretValue> {
    let secret = secret_value(label, value, code)?;
    if secret.expose().is_string() { Ok(secret) } else { Err(wrong_type(label, "str or SecretValue", value, code)) }
}

/// Accepts any object as a binary file. A wrong type fails on first use.
#[allow(clippy::unnecessary_wraps, reason = "all converters share one signature")]
fn file(_: &str, value: &Bound<'_, PyAny>, _: Code) -> PyResult<Py<PyAny>> {
    Ok(value.clone().unbind())
}

/// Accepts a binary file, or wraps bytes in one.
fn file_or_bytes(_: &str, value: &Bound<'_, PyAny>, _: Code) -> PyResult<Py<PyAny>> {
    if !value.is_instance_of::<PyBytes>() {
        return Ok(value.clone().unbind());
    }
    import(value.py(), "io")?.call_method1("BytesIO", (value,)).map(Bound::unbind)
}

/// A request body: JSON or raw bytes.
pub enum Content {
    Json(baokit::SecretValue),
    Bytes(Vec<u8>),
}

fn content(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Content> {
    match value.cast::<PyBytes>() {
        Ok(bytes) => Ok(Content::Bytes(bytes.as_bytes().to_vec())),
        Err(_) => secret_value(label, value, code).map(Content::Json),
    }
}

const STR: PyStaticExpr = type_hint_identifier!("builtins", "str");
const INT: PyStaticExpr = type_hint_identifier!("builtins", "int");
const TIMEDELTA: PyStaticExpr = type_hint_identifier!("datetime", "timedelta");
const BYTES: PyStaticExpr = type_hint_identifier!("builtins", "bytes");
const FILE: PyStaticExpr = type_hint_subscript!(type_hint_identifier!("typing", "IO"), BYTES);
const VALUE: PyStaticExpr = type_hint_identifier!("baokit._settings", "Value");
const ITERABLE: PyStaticExpr = type_hint_identifier!("collections.abc", "Iterable");
const MAPPING: PyStaticExpr = type_hint_identifier!("collections.abc", "Mapping");

/// Maps a converter to the argument's type in the stubs.
macro_rules! hint {
    (text $inner:ty) => {
        STR
    };
    (strings $inner:ty) => {
        type_hint_subscript!(ITERABLE, STR)
    };
    (file_path $inner:ty) => {
        type_hint_union!(STR, type_hint_subscript!(type_hint_identifier!("os", "PathLike"), STR))
    };
    (bytes $inner:ty) => {
        BYTES
    };
    (bytes_list $inner:ty) => {
        type_hint_subscript!(ITERABLE, BYTES)
    };
    (signed_inputs $inner:ty) => {
        type_hint_subscript!(ITERABLE, type_hint_subscript!(type_hint_identifier!("builtins", "tuple"), BYTES, STR))
    };
    (steps $inner:ty) => {
        type_hint_identifier!("baokit._steps", "RotationSteps")
    };
    (flag $inner:ty) => {
        type_hint_identifier!("builtins", "bool")
    };
    (unsigned_u8 $inner:ty) => {
        INT
    };
    (unsigned $inner:ty) => {
        INT
    };
    (unsigned_list $inner:ty) => {
        type_hint_subscript!(ITERABLE, INT)
    };
    (seconds $inner:ty) => {
        type_hint_union!(type_hint_identifier!("builtins", "float"), TIMEDELTA)
    };
    (period $inner:ty) => {
        TIMEDELTA
    };
    (whole_seconds $inner:ty) => {
        type_hint_union!(INT, TIMEDELTA)
    };
    (pairs $inner:ty) => {
        type_hint_subscript!(MAPPING, STR, type_hint_union!(STR, INT))
    };
    (secret_value $inner:ty) => {
        VALUE
    };
    (merge_patch $inner:ty) => {
        VALUE
    };
    (secret_text $inner:ty) => {
        type_hint_union!(STR, SecretValue::TYPE_HINT)
    };
    (content $inner:ty) => {
        type_hint_union!(VALUE, BYTES)
    };
    (file $inner:ty) => {
        FILE
    };
    (file_or_bytes $inner:ty) => {
        type_hint_union!(FILE, BYTES)
    };
    (recorded $inner:ty) => {
        Rotation::TYPE_HINT
    };
    ($object:ident $inner:ty) => {
        <$inner>::TYPE
    };
}

/// Defines a newtype for each argument, so that a method's signature determines the conversion.
macro_rules! arguments {
    ($($name:ident($inner:ty) = $read:ident($label:literal, $code:ident);)*) => {
        $(pub struct $name(pub $inner);

        impl FromPyObject<'_, '_> for $name {
            type Error = PyErr;
            const INPUT_TYPE: PyStaticExpr = hint!($read $inner);

            fn extract(value: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
                $read($label, &value, Code::$code).map(Self)
            }
        })*
    };
}

arguments! {
    Uri(String) = text("uri", InvalidUri);
    Uris(Vec<String>) = strings("uris", InvalidUri);
    FromUri(String) = text("from_uri", InvalidUri);
    ToUri(String) = text("to_uri", InvalidUri);
    OtherMount(String) = text("mount", AmbiguousMount);
    Mounts(Vec<String>) = strings("mounts", IllegalSegment);
    Mount(String) = text("mount", IllegalSegment);
    Folder(String) = text("folder", IllegalSegment);
    Name(String) = text("name", IllegalSegment);
    FolderUri(String) = text("folder", InvalidUri);
    KeyName(String) = text("key", InvalidUri);
    Path(String) = text("path", IllegalSegment);
    Method(String) = text("method", NotSupported);
    Data(baokit::SecretValue) = secret_value("value", InvalidValue);
    Changes(baokit::SecretValue) = merge_patch("changes", InvalidValue);
    Text(String) = text("text", InvalidValue);
    Owner(String) = text("owner", InvalidValue);
    AllVersions(bool) = flag("all_versions", InvalidValue);
    Overwrite(bool) = flag("overwrite", InvalidValue);
    Version(u64) = unsigned("version", InvalidVersion);
    MinVersion(u64) = unsigned("min_version", InvalidVersion);
    Strong(bool) = flag("strong", InvalidValue);
    Versions(Vec<u64>) = unsigned_list("versions", InvalidVersion);
    Depth(u64) = unsigned("depth", InvalidValue);
    Config(Kv2Config) = kv2_config("config", InvalidValue);
    Url(String) = text("url", InvalidNode);
    ServiceUrl(String) = text("url", InvalidSetting);
    Leader(String) = text("leader", InvalidNode);
    CaPem(String) = text("ca_pem", InvalidSetting);
    NonVoter(bool) = flag("non_voter", InvalidValue);
    Retry(bool) = flag("retry", InvalidValue);
    Id(String) = text("id", InvalidValue);
    Autopilot(AutopilotConfiguration) = autopilot("configuration", InvalidValue);
    File(Py<PyAny>) = file("file", InvalidValue);
    Snapshot(Py<PyAny>) = file_or_bytes("snapshot", InvalidValue);
    Shares(u8) = unsigned_u8("shares", InvalidValue);
    Threshold(u8) = unsigned_u8("threshold", InvalidValue);
    Share(baokit::SecretValue) = secret_text("share", InvalidValue);
    LeaseId(String) = text("lease_id", InvalidValue);
    Extension(Duration) = seconds("increment", InvalidValue);
    Kind(String) = text("kind", InvalidValue);
    Description(String) = text("description", InvalidValue);
    MountOptions(Vec<(String, String)>) = pairs("options", InvalidValue);
    Policy(String) = text("policy", InvalidValue);
    Ttl(Duration) = seconds("ttl", InvalidValue);
    WrappingToken(baokit::SecretValue) = secret_text("token", InvalidValue);
    RoleSettings(Role) = role("role", InvalidValue);
    Accessor(String) = text("accessor", InvalidValue);
    Nonce(String) = text("nonce", InvalidValue);
    Cas(u64) = unsigned("cas", InvalidVersion);
    Increment(u64) = whole_seconds("increment", InvalidValue);
    MustExist(bool) = flag("must_exist", InvalidValue);
    IfOlderThan(Duration) = period("if_older_than", InvalidValue);
    Length(u64) = unsigned("length", InvalidValue);
    Alphabet(String) = text("alphabet", InvalidValue);
    OperationId(String) = text("operation_id", InvalidValue);
    Recorded(baokit::Rotation) = recorded("rotation", InvalidValue);
    Steps(Py<PyAny>) = steps("steps", InvalidValue);
    CommonName(String) = text("common_name", InvalidValue);
    AltNames(Vec<String>) = strings("alt_names", InvalidValue);
    IpSans(Vec<String>) = strings("ip_sans", InvalidValue);
    UriSans(Vec<String>) = strings("uri_sans", InvalidValue);
    PemPath(String) = file_path("path", InvalidValue);
    Context(Vec<u8>) = bytes("context", InvalidValue);
    Contexts(Vec<Vec<u8>>) = bytes_list("contexts", InvalidValue);
    Bits(u64) = unsigned("bits", InvalidValue);
    AssociatedData(Vec<u8>) = bytes("associated_data", InvalidValue);
    HashAlgorithm(String) = text("hash_algorithm", InvalidValue);
    SignatureAlgorithm(String) = text("signature_algorithm", InvalidValue);
    PlainBytes(Vec<u8>) = bytes("plaintext", InvalidValue);
    Plaintexts(Vec<Vec<u8>>) = bytes_list("plaintexts", InvalidValue);
    Ciphertext(String) = text("ciphertext", InvalidValue);
    Ciphertexts(Vec<String>) = strings("ciphertexts", InvalidValue);
    Input(Vec<u8>) = bytes("input", InvalidValue);
    Inputs(Vec<Vec<u8>>) = bytes_list("inputs", InvalidValue);
    Signature(String) = text("signature", InvalidValue);
    Hmac(String) = text("hmac", InvalidValue);
    SignedInputs(Vec<(Vec<u8>, String)>) = signed_inputs("pairs", InvalidValue);
    Timeout(Duration) = seconds("timeout", InvalidValue);
    Every(Duration) = seconds("every", InvalidValue);
    Query(Vec<(String, String)>) = pairs("query", InvalidValue);
    Headers(Vec<(String, String)>) = pairs("headers", InvalidValue);
    Body(Content) = content("body", InvalidValue);
    Token(String) = text("token", InvalidSetting);
    Namespace(String) = text("namespace", InvalidSetting);
    Checked(bool) = flag("checked", InvalidValue);
    AcceptLegacy(bool) = flag("accept_legacy", InvalidSetting);
    Wildcard(bool) = flag("wildcard", InvalidSetting);
}
