//! What a client sends for every pair of login settings, with every auth method. `WRITE_TABLES=1` records it again.

use std::fmt::Write;

use baokit_core::config::{Credential, SERVICE_ACCOUNT_TOKEN};

use super::*;

const RECORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/core/identity/precedence.txt");

/// Settings that belong together. Each group is tried as options, and in capitals as variables.
const GROUPS: [&str; 10] = [
    "token",
    "role_id",
    "secret_id",
    "role_id+secret_id",
    "role_id+secret_id_file",
    "token_file",
    "id_token",
    "identity",
    "username",
    "username+password_file",
];
const SINGLES: [&str; 10] = [
    "-",
    "BAO_TOKEN_PATH",
    "password",
    "password_file",
    "secret_id_file",
    "username+password",
    "wrapped_secret_id",
    "jwt_from()",
    "token()",
    "app_role()",
];
const METHODS: [&str; 9] = ["approle", "aws", "cert", "jwt", "kubernetes", "ldap", "token", "userpass", "none"];

/// Returns the settings. Each has its own name as its value, as has each file, so that a request shows their origin.
fn settings(names: &[&str], method: &str) -> SettingsBuilder {
    let value = |name: &str| match name.to_lowercase().as_str() {
        "identity" => "azure".to_owned(),
        "auth_method" => method.to_owned(),
        _ => name.to_owned(),
    };
    let lookup = |key: &str| {
        let name = key.strip_prefix("OPENBAO_").unwrap_or(key);
        (names.contains(&name) || ["AUTH_ROLE", "IDENTITY_AUDIENCE"].contains(&name)).then(|| value(name))
    };
    let start = SettingsBuilder::from_lookup(Provider::OpenBao, lookup).url("http://127.0.0.1:1");
    names.iter().filter(|name| name.starts_with(char::is_lowercase)).fold(start, |settings, name| match *name {
        "jwt_from()" => settings.jwt_from(async || Ok::<_, Error>("jwt_from()")),
        "token()" => settings.token("token()"),
        "app_role()" => settings.credential(Credential::app_role("app_role()", "app_role()").unwrap()),
        name => settings.option(name, &value(name)),
    })
}

/// Describes the client's first request and its warnings, or returns `None` if the settings are rejected.
fn outcome(names: &[&str], method: &str) -> Option<String> {
    let settings = settings(names, method).build().ok()?;
    let warning = if settings.warnings().is_empty() { "" } else { ", with a warning" };
    let cloud = Cloud { aws: Some(AwsCredentials::new("id".to_owned(), "key".into(), None)), ..Cloud::new(fields) };
    names.iter().for_each(|name| cloud.world.put_file(name, name));
    cloud.world.put_file(SERVICE_ACCOUNT_TOKEN, "pod");
    drop(cloud.world.run(Client::new(&cloud, settings).lookup_self()));
    let first = cloud.world.seen().remove(0);
    Some(match first.target.as_str() {
        "/v1/auth/token/lookup-self" => {
            format!("token {}{warning}", first.header("x-vault-token").unwrap_or("omitted"))
        }
        "/v1/auth/aws/login" => format!("{}{warning}", first.target),
        _ => format!("{} {}{warning}", first.target, first.body),
    })
}

#[test]
fn every_pair_of_login_settings_has_its_recorded_result() {
    let groups = GROUPS.iter().flat_map(|group| [group.to_uppercase(), (*group).to_owned()]);
    let groups: Vec<_> = SINGLES.map(str::to_owned).into_iter().chain(groups).collect();
    let methods = ["AUTH_METHOD", "auth_method"].into_iter().flat_map(|key| METHODS.map(|method| (key, method)));
    let methods: Vec<_> = [("-", "")].into_iter().chain(methods).collect();
    let mut record = format!("Columns: no method; each of {METHODS:?} as a variable; each as an option.\n");
    record += "A dot is an error. The numbers are listed at the end.\n\n";
    let mut outcomes = Vec::new();
    for (one, other) in groups.iter().enumerate().flat_map(|(at, one)| groups[at..].iter().map(move |it| (one, it))) {
        write!(record, "{one:<23}{other:<23}").unwrap();
        for (key, method) in &methods {
            let names: Vec<_> = one.split('+').chain(other.split('+')).chain([*key]).collect();
            let number = outcome(&names, method).map(|outcome| {
                if !outcomes.contains(&outcome) {
                    outcomes.push(outcome.clone());
                }
                outcomes.iter().position(|known| *known == outcome).unwrap().to_string()
            });
            write!(record, "{:>3}", number.as_deref().unwrap_or(".")).unwrap();
        }
        record.push('\n');
    }
    outcomes.iter().enumerate().for_each(|(number, outcome)| writeln!(record, "{number:>2} {outcome}").unwrap());
    if std::env::var_os("WRITE_TABLES").is_some() {
        std::fs::write(RECORD, &record).unwrap();
    }
    let recorded = std::fs::read_to_string(RECORD).unwrap();
    record.lines().zip(recorded.lines()).for_each(|(found, recorded)| assert_eq!(found, recorded));
    assert_eq!(record.lines().count(), recorded.lines().count());
}
