//! Deserializing secrets into application types: accepted values, error messages and serialization.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::net::IpAddr;

use baokit_core::{Code, Redacted, Secret, SecretValue};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize, de};
use serde_json::{Value, json};

const CANARY: &str = "canary-6f1d";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    user: String,
    password: Option<SecretString>,
    #[serde(default)]
    ports: Vec<u16>,
    #[serde(default)]
    mode: Mode,
    #[serde(default)]
    limit: Limit,
    #[serde(default)]
    addresses: BTreeMap<String, IpAddr>,
    #[serde(default)]
    weights: HashMap<u32, f64>,
    #[serde(default)]
    shape: Option<(u8, u8)>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    #[default]
    Plain,
    Tls {
        name: String,
    },
}

/// A type whose deserialization error quotes the value.
#[derive(Debug, Default)]
struct Limit(u64);

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map(Self).map_err(|_| de::Error::custom(format!("{text} is no number")))
    }
}

#[test]
fn secret_deserializes_like_serde_json() {
    let secret = Secret::new(
        1,
        json!({
            "user": "app", "password": "hunter2", "ports": [1, 65535], "mode": {"tls": {"name": "db"}}, "limit": "7",
            "addresses": {"a/b": "127.0.0.1"}, "weights": {"3": 0.5}, "shape": [1, 2],
        }),
    );
    let config: Config = secret.deserialize().unwrap();
    assert_eq!((config.user.as_str(), config.password.unwrap().expose_secret()), ("app", "hunter2"));
    assert_eq!((config.ports.as_slice(), config.limit.0, config.weights[&3]), (&[1, 65535][..], 7, 0.5));
    assert_eq!((config.mode, config.shape), (Mode::Tls { name: "db".to_owned() }, Some((1, 2))));
    assert_eq!(config.addresses["a/b"].to_string(), "127.0.0.1");
    let value = SecretValue::from(json!({"a": "b"}));
    assert_eq!(value.deserialize::<BTreeMap<&str, &str>>().unwrap()["a"], "b");
}

fn type_error<T: Debug + for<'a> Deserialize<'a>>(value: Value) -> String {
    let error = Secret::new(1, value).deserialize::<T>().unwrap_err();
    assert_eq!(error.code(), Code::WrongType);
    let text = format!("{error} {error:?}");
    assert!(!text.contains(CANARY) && !text.contains("4242"), "{text}");
    error.to_string().strip_prefix("WRONG_TYPE: the value").unwrap().split(';').next().unwrap().to_owned()
}

#[test]
fn type_error_names_field_but_never_value() {
    let with = |name: &str, value: Value| {
        let mut config = json!({"user": "app"});
        config[name] = value;
        type_error::<Config>(config)
    };
    assert_eq!(with("user", json!(4242)), " at '/user' does not fit: a string is expected");
    assert_eq!(with("ports", json!([1, CANARY])), " at '/ports/1' does not fit: u16 is expected");
    assert_eq!(with("ports", json!([424242])), " at '/ports/0' does not fit: u16 is expected");
    assert_eq!(with("mode", json!(CANARY)), " at '/mode' does not fit: one of plain, tls is expected");
    assert_eq!(with("mode", json!({"tls": {}})), " at '/mode/tls' does not fit: the field 'name' is missing");
    assert_eq!(
        with("mode", json!({"tls": {"name": [CANARY]}})),
        " at '/mode/tls/name' does not fit: a string is expected"
    );
    assert_eq!(with("limit", json!(CANARY)), " at '/limit' does not fit: the target type rejects it");
    assert_eq!(
        with("addresses", json!({"a/b": CANARY})),
        " at '/addresses/a~1b' does not fit: the target type rejects it"
    );
    assert_eq!(with("shape", json!([1, 2, 4242])), " at '/shape' does not fit: an array of length 2 is expected");
    assert_eq!(with("shape", json!([1])), " at '/shape' does not fit: a tuple of size 2 is expected");
    assert_eq!(
        with("mode", json!({"plain": null, "tls": {"name": CANARY}})),
        " at '/mode' does not fit: an object with one key is expected"
    );
    assert_eq!(with("pasword", json!(CANARY)), " does not fit: the target type has no field 'pasword'");
    assert_eq!(type_error::<Config>(json!({"password": CANARY})), " does not fit: the field 'user' is missing");
    assert_eq!(type_error::<Config>(json!(CANARY)), " does not fit: struct Config is expected");
    assert_eq!(type_error::<u16>(json!(CANARY)), " does not fit: u16 is expected");
}

#[test]
fn numbers_and_booleans_are_parsed_from_strings() {
    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
    struct Id(i8);

    #[derive(Debug, PartialEq, Deserialize)]
    enum Retry {
        After(f32),
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Service {
        workers: u32,
        debug: bool,
        ratio: Option<f64>,
        serial: u128,
        pin: String,
        any: Value,
        retry: Retry,
        shards: BTreeMap<Id, Vec<(u16, bool)>>,
    }

    let value = SecretValue::from(json!({
        "workers": "4", "debug": "true", "ratio": "-0.5", "serial": u128::MAX.to_string(), "pin": "42", "any": "7",
        "retry": {"After": "2"}, "shards": {"-1": [["80\n", "false"], [443, true]]},
    }));
    let expected = Service {
        workers: 4,
        debug: true,
        ratio: Some(-0.5),
        serial: u128::MAX,
        pin: "42".to_owned(),
        any: json!("7"),
        retry: Retry::After(2.0),
        shards: BTreeMap::from([(Id(-1), vec![(80, false), (443, true)])]),
    };
    assert_eq!(value.deserialize::<Service>().unwrap(), expected);
    assert_eq!(Secret::new(1, "4").deserialize::<u8>().unwrap(), 4);
}

#[test]
fn ambiguous_or_out_of_range_string_is_rejected() {
    for text in ["", "424242", "-4242", "4242.5", "04242", "0x4242", "4242s", "null", "[4242]", CANARY] {
        assert_eq!(type_error::<Option<u16>>(json!(text)), " does not fit: u16 is expected", "{text}");
    }
    for text in ["1", "yes", "True"] {
        assert_eq!(type_error::<bool>(json!(text)), " does not fit: a boolean is expected", "{text}");
    }
    for text in ["NaN", "inf", "1e4242"] {
        assert_eq!(type_error::<f64>(json!(text)), " does not fit: f64 is expected", "{text}");
    }
    let error = SecretValue::from("four").deserialize::<u8>().unwrap_err();
    assert_eq!(error.advice(), "correct the stored value, or change the target type");
}

#[test]
fn map_with_integer_keys_is_blamed_only_for_its_own_errors() {
    let error = |value| type_error::<(HashMap<u32, f64>, u16)>(value);
    assert_eq!(error(json!([{"3": 0.5}, CANARY])), " at '/1' does not fit: u16 is expected");
    assert_eq!(error(json!([{"3": CANARY}, 1])), " at '/0/3' does not fit: f64 is expected");
    assert_eq!(error(json!([{"x": 4242}, 1])), " at '/0' does not fit: its key 'x' is invalid: u32 is expected");
}

#[test]
fn redacted_value_deserializes_but_serializes_as_placeholder() {
    #[derive(Serialize, Deserialize)]
    struct Database {
        user: String,
        password: Redacted,
    }
    let secret = Secret::new(1, json!({"user": "app", "password": CANARY}));
    let database: Database = secret.deserialize().unwrap();
    assert_eq!(database.password.expose_str().unwrap(), CANARY);
    assert!(!format!("{:?}", database.password).contains(CANARY));
    assert_eq!(serde_json::to_value(&database).unwrap(), json!({"user": "app", "password": "[redacted]"}));
    assert_eq!(SecretValue::from(database.password).expose(), CANARY);
}

#[test]
fn common_types_convert_into_secret_value() {
    let (text, secret) = (CANARY.to_owned(), Secret::new(1, CANARY));
    let (hidden, value) = (SecretString::from(CANARY), SecretValue::from(CANARY));
    let values: [SecretValue; 7] = [
        (&text).into(),
        (&hidden).into(),
        (&value).into(),
        (&secret).into(),
        text.into(),
        hidden.into(),
        secret.into(),
    ];
    assert!(values.iter().all(|other| *other == value));
}

#[test]
fn from_serialize_rejects_floats_that_would_become_null() {
    #[derive(serde::Serialize)]
    struct Limits {
        rates: Vec<Option<f32>>,
    }
    let convert = |rate| baokit_core::SecretValue::from_serialize(&Limits { rates: vec![None, Some(rate)] });
    assert_eq!(*convert(0.5).unwrap().expose(), json!({"rates": [null, 0.5]}));
    for rate in [f32::NAN, f32::INFINITY] {
        assert_eq!(convert(rate).unwrap_err().code(), baokit_core::Code::InvalidValue);
    }
}
