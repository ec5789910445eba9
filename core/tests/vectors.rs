//! The shared vectors in `tests/vectors` that need no server, including the parts that no binding can inspect: error
//! messages and credentials. The `vectors` test of `baokit` runs all vectors.

#![allow(clippy::indexing_slicing, clippy::panic, clippy::unwrap_used)]

use std::collections::BTreeMap;

use baokit_core::config::{Credential, Settings};
use baokit_core::uri::tenant::TenantGuard;
use baokit_core::uri::{ParseOptions, Provider, SecretPointer, SecretPrefix, SecretRef, SecretUri};
use baokit_core::{Code, Error, Result};
use secrecy::ExposeSecret;
use serde_json::{Value, json};

/// Returns the cases in `file`, each with its name.
fn cases(file: &str) -> Vec<(String, Value)> {
    let path = format!("{}/../tests/vectors/{file}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&path).unwrap();
    let document: Value = serde_json::from_str(&text).unwrap();
    let cases = document["cases"].as_array().unwrap();
    println!("{file}: {} cases", cases.len());
    cases.iter().map(|case| (format!("{file}: {}", case["name"].as_str().unwrap()), case.clone())).collect()
}

/// Runs all cases in `file` before failing, so that one run shows every difference.
fn run(file: &str, check: impl Fn(&Value) -> Result<(), String>) {
    let failures = cases(file).into_iter().filter_map(|(name, case)| Some(format!("{name}: {}", check(&case).err()?)));
    let failures: Vec<_> = failures.collect();
    assert!(failures.is_empty(), "{} differences\n{}", failures.len(), failures.join("\n"));
}

fn check_names(case: &Value, error: &Error) -> Result<(), String> {
    let text = error.to_string();
    for name in case["names"].as_array().into_iter().flatten() {
        if !text.contains(name.as_str().unwrap()) {
            return Err(format!("{name} is not named in {text:?}"));
        }
    }
    Ok(())
}

fn text<'a>(case: &'a Value, key: &str) -> &'a str {
    case[key].as_str().unwrap_or_else(|| panic!("{key} in {case}"))
}

/// Compares a parser's result with the case's `canonical` or `code`.
fn check_parsed(case: &Value, parsed: Result<String>) -> Result<(), String> {
    match parsed {
        Ok(canonical) if case["canonical"] == canonical => Ok(()),
        Err(error) if case["code"] == error.code().as_str() => Ok(()),
        found => Err(format!("got {found:?}")),
    }
}

fn check_parts(case: &Value, uri: &SecretUri) -> Result<(), String> {
    let mut found = json!({
        "provider": uri.provider().as_str(), "mount": uri.mount(), "path": uri.path(), "fragment": uri.fragment(),
        "version": uri.version(),
    });
    found.as_object_mut().unwrap().retain(|_, part| !part.is_null());
    if case["parts"].is_null() || case["parts"] == found { Ok(()) } else { Err(format!("got {found}")) }
}

#[test]
fn uri_vectors_pass() {
    run("uri.json", |case| {
        let options = ParseOptions::new().accept_legacy(case["legacy"] == true).mount(case["mount"].as_str());
        if let Some(kind) = case["as"].as_str() {
            let prefix = options.wildcard(kind == "wildcard").parse_prefix(text(case, "input"));
            return check_parsed(case, prefix.map(|prefix| prefix.as_str().to_owned()));
        }
        let uri = options.parse(text(case, "input"));
        uri.iter().try_for_each(|uri| check_parts(case, uri))?;
        check_parsed(case, uri.map(|uri| uri.as_str().to_owned()))
    });
}

#[test]
fn pointer_vectors_pass() {
    run("pointer.json", |case| {
        let input = text(case, "input");
        if case["ref"] == true {
            return check_parsed(case, SecretRef::parse(input).map(|reference| reference.as_str().to_owned()));
        }
        check_parsed(case, SecretPointer::parse(input).map(|pointer| pointer.to_string()))
    });
}

#[test]
fn tenant_vectors_pass() {
    run("tenant.json", |case| {
        let mounts = case["mounts"].as_array().unwrap().iter().map(|mount| mount.as_str().unwrap());
        let (guard, input) = (TenantGuard::new(text(case, "tenant"), mounts), text(case, "input"));
        let admit = guard.and_then(|guard| match case["as"].as_str() {
            None => guard.admit(SecretUri::parse(input)?).map(drop),
            Some(_) => guard.admit_prefix(SecretPrefix::parse(input)?).map(drop),
        });
        match (case["code"].as_str(), admit) {
            (None, Ok(())) => Ok(()),
            (Some(code), Err(error)) if error.code().as_str() == code => check_names(case, &error),
            (code, found) => Err(format!("expected {code:?}, got {found:?}")),
        }
    });
}

#[test]
fn uri_join_vectors_pass() {
    run("uri_join.json", |case| {
        check_parsed(case, baokit_core::uri::join(text(case, "folder"), text(case, "name"), case["key"].as_str()))
    });
}

#[test]
fn config_vectors_pass() {
    run("config.json", |case| {
        let provider = match case["provider"].as_str() {
            None => Provider::OpenBao,
            Some("hashicorp+kv2") => Provider::HashiCorp,
            Some("yaml") => Provider::Yaml,
            Some(provider) => return Err(format!("unknown provider {provider}")),
        };
        let environment: BTreeMap<_, _> = case["env"].as_object().unwrap().iter().collect();
        let lookup = |key: &str| environment.get(&key.to_owned())?.as_str().map(str::to_owned);
        let settings = match (case["code"].as_str(), Settings::from_lookup(provider, lookup)) {
            (None, Ok(settings)) => settings,
            (Some(code), Err(error)) if error.code().as_str() == code => {
                // An error must not echo any variable's value. Skip short values, which can match by chance.
                let leak = environment.values().filter_map(|value| value.as_str()).find(|value| {
                    let value = value.trim();
                    value.len() > 5 && format!("{error} {error:?}").contains(value)
                });
                return leak.map_or_else(|| check_names(case, &error), |value| Err(format!("{value:?} in {error}")));
            }
            (code, found) => return Err(format!("expected {code:?}, got {found:?}")),
        };
        let output = format!("{settings:?} {:?}", settings.warnings());
        if output.contains("canary") {
            return Err(format!("a credential in {output}"));
        }
        check_settings(&case["expect"], &settings)
    });
}

/// Compares the fields that the case specifies. Other fields are ignored, except for unexpected warnings.
fn check_settings(expect: &Value, settings: &Settings) -> Result<(), String> {
    let mut found = settings.describe();
    let (token, app_role) = match settings.credential() {
        Some(Credential::Token(token)) => (Some(token), None),
        Some(Credential::AppRole { role_id, secret_id, .. }) => (None, Some((role_id, secret_id))),
        _ => (None, None),
    };
    let exposed = |secret: Option<&secrecy::SecretString>| secret.map(ExposeSecret::expose_secret).into();
    found["token"] = exposed(token);
    found["role_id"] = exposed(app_role.map(|(role_id, _)| role_id));
    found["secret_id"] = exposed(app_role.map(|(_, secret_id)| secret_id));
    for (field, wanted) in expect.as_object().unwrap() {
        let wanted = match field.as_str() {
            "timeout" | "renewal_threshold" => Value::from(wanted.as_str().unwrap().parse::<f64>().unwrap()),
            _ => wanted.clone(),
        };
        if found.get(field) != Some(&wanted) {
            return Err(format!("{field}: expected {wanted}, got {:?}", found.get(field)));
        }
    }
    if expect.get("warnings").is_none() && !settings.warnings().is_empty() {
        return Err(format!("unexpected warnings {:?}", settings.warnings()));
    }
    Ok(())
}

/// The vectors cover every code that parsing, the guard and the settings can return.
#[test]
fn every_code_has_vector() {
    let files = ["uri.json", "path.json", "pointer.json", "tenant.json", "config.json"];
    let cases: Vec<_> = files.into_iter().flat_map(cases).collect();
    let codes = [
        Code::InvalidUri,
        Code::UriTooLong,
        Code::IllegalSegment,
        Code::InvalidWildcard,
        Code::UnsupportedEngine,
        Code::AmbiguousMount,
        Code::DoubleMountSource,
        Code::AmbiguousQuery,
        Code::TrailingSlash,
        Code::InvalidVersion,
        Code::InvalidFragment,
        Code::FragmentNotAllowed,
        Code::VersionNotAllowed,
        Code::InvalidPointer,
        Code::TenantMountMismatch,
        Code::MissingSetting,
        Code::InvalidSetting,
    ];
    for code in codes {
        assert!(cases.iter().any(|(_, case)| case["code"] == code.as_str()), "no case for {code}");
    }
    println!("{} cases altogether", cases.len());
}
