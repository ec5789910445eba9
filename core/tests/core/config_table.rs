//! The settings table and the options that it defines.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use baokit_core::config::table::SETTINGS;
use baokit_core::config::{Settings, SettingsBuilder, parse};
use baokit_core::uri::Provider;

fn builder() -> SettingsBuilder {
    Settings::builder(Provider::OpenBao).url("https://bao.example:8200").token("token")
}

#[test]
fn setting_names_and_variables_are_unique() {
    let mut seen = BTreeSet::new();
    for setting in SETTINGS {
        for name in setting.variables.iter().chain([&setting.name]) {
            assert!(seen.insert(name), "{name}");
        }
    }
}

#[test]
fn option_setter_rejects_list_and_binding_settings() {
    for name in ["provider", "urls", "allowed_mounts", "revoke_on_close"] {
        let error = builder().option(name, "true").build().unwrap_err();
        assert_eq!((error.subject(), error.reason()), (Some(name), Some("there is no such setting")));
    }
}

#[test]
fn last_option_wins_unless_earlier_one_is_invalid() {
    let sizes = |values: [&str; 2]| builder().options(values.map(|value| ("pool_size", value.to_owned()))).build();
    assert_eq!(sizes(["1", "2"]).unwrap().pool_size(), 2);
    assert_eq!(sizes(["0", "2"]).unwrap_err().reason(), Some("it must be 1 to 10000"));
}

#[test]
fn describe_returns_timeout_without_rounding() {
    for seconds in [1.14, 0.000_000_001, 30.0, 86_399.999_999_999] {
        let settings = builder().option("timeout", &parse::seconds_text(seconds)).build().unwrap();
        assert_eq!(settings.describe()["timeout"], seconds);
    }
}
