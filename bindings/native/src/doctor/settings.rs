//! Checks the settings of CRUDService and the Secrets API, using the same validation as the services themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;

use super::checks::*;
use super::env_file::{self, Variables};
use super::{Finding, shell_quote};
use crate::service::Validation;
use crate::sys::Mount;
use crate::{Error, WarningCode};

const MAX_FILE: usize = 1024 * 1024;

/// The recommended maximum number of mounts per tenant.
const MANY_MOUNTS: usize = 3;

/// The result of checking an env file.
#[derive(Clone, Debug, Default)]
pub(super) struct SettingsReport {
    pub findings: Vec<Finding>,
    pub left_out: Vec<String>,
    /// The mounts that the tenant may use.
    pub mounts: Vec<String>,
}

pub(super) fn read(path: &Path) -> io::Result<SettingsReport> {
    let name = path.display().to_string();
    let file = File::open(path)?;
    let is_exposed = is_world_readable(&file)?;
    // Unlike the `baokit` command, Docker Compose and systemd read only UTF-8.
    let text = baokit_os::read_text(file, MAX_FILE)?;
    let mut examined = examine(&name, &text);
    let has_credential = ["TOKEN=", "SECRET_ID=", "SECRET=", "SALT="].iter().any(|key| text.contains(key));
    if is_exposed && has_credential {
        let fix = format!("chmod 600 {}", shell_quote(&name));
        examined.findings.push(SETTINGS_FILE_OPEN.found(format!("others can read {name}"), fix));
    }
    Ok(examined)
}

#[cfg(unix)]
fn is_world_readable(file: &File) -> io::Result<bool> {
    use std::os::unix::fs::PermissionsExt;
    Ok(file.metadata()?.permissions().mode() & 0o004 != 0)
}

#[cfg(not(unix))]
fn is_world_readable(_: &File) -> io::Result<bool> {
    Ok(false)
}

pub(super) fn examine(name: &str, text: &str) -> SettingsReport {
    let Variables { values, unresolved, findings } = env_file::parse(name, text);
    let mut examined = SettingsReport { findings, ..SettingsReport::default() };
    let validation = Validation::new(values.keys(), |key| values.get(key).map(|value| value.as_str().into()));
    for error in &validation.errors {
        // The subject is the variable's name, optionally followed by a file path.
        let key = error.subject().and_then(|subject| subject.split(' ').next()).unwrap_or("a setting");
        if let Some(key) = unresolved_cause(key, error, &unresolved) {
            let left_out = format!("{key} in {name}, whose value refers to another variable");
            if !examined.left_out.contains(&left_out) {
                examined.left_out.push(left_out);
            }
        } else {
            let reason = error.reason().map_or_else(|| "it is missing".to_owned(), str::to_owned);
            let finding = SETTINGS_REFUSED.found(format!("{key} in {name}: {reason}"), error.code().advice());
            if !examined.findings.contains(&finding) {
                examined.findings.push(finding);
            }
        }
    }
    let is_set = |key: &str| values.get(key).is_some_and(|value| !value.is_empty());
    let is_valid = |key: &str| !validation.has_error(key);
    let mut report = |check: Check, what: &str, fix: &str| {
        examined.findings.push(check.found(format!("{name}: {what}"), fix));
    };
    for warning in validation.misspelled.iter().chain(&validation.rule_warnings) {
        report(SETTINGS_UNUSUAL, warning, "remove or correct it");
    }
    if let Some(client) = &validation.client {
        for warning in client.warnings() {
            let (check, fix) = match warning.code() {
                WarningCode::TlsNotVerified => {
                    (TLS_NOT_VERIFIED, "VAULT_VERIFY_SSL=true\nOPENBAO_CACERT=/etc/openbao/ca.crt")
                }
                WarningCode::PlainHttp => (PLAIN_HTTP, "use https:// in OPENBAO_URL"),
                _ => (SETTINGS_UNUSUAL, "remove or correct it"),
            };
            report(check, warning.text(), fix);
        }
        if client.describe().get("credential").is_some_and(|kind| kind == "token") {
            report(TOKEN_IN_SETTINGS, "a token is set", "OPENBAO_ROLE_ID=…\nOPENBAO_SECRET_ID=…");
        }
        let mounts = client.tenant().mounts();
        if mounts.is_empty() && is_valid("TENANT_ALLOWED_MOUNTS") {
            report(MOUNTS_NONE, "TENANT_ALLOWED_MOUNTS is not set", "TENANT_ALLOWED_MOUNTS=secret");
        }
        if mounts.len() > MANY_MOUNTS {
            let what = format!("TENANT_ALLOWED_MOUNTS lists {} mounts", mounts.len());
            report(MOUNTS_MANY, &what, "remove those that this tenant doesn't use");
        }
        examined.mounts = mounts.iter().map(|mount| mount.decoded().to_string()).collect();
    }
    let Some(service) = &validation.enforced else { return examined };
    let mut report = |check: Check, what: &str, fix: &str| {
        examined.findings.push(check.found(format!("{name}: {what}"), fix));
    };
    if !service.is_production() && is_valid("ENVIRONMENT") {
        let what = if is_set("ENVIRONMENT") { "ENVIRONMENT is dev or test" } else { "ENVIRONMENT is not set" };
        report(DEVELOPMENT_MODE, what, "ENVIRONMENT=production");
    }
    // A service without authentication doesn't start unless that is explicit, which is already a finding.
    let starts = service.check_serving().is_ok();
    if starts && !service.require_auth {
        let fix = "SECRETS_API_REQUIRE_AUTH=true\nOIDC_ISSUER=https://ISSUER";
        report(AUTH_OFF, "SECRETS_API_REQUIRE_AUTH is false", fix);
    }
    if starts && !service.enforce_scopes && is_valid("SECRETS_ENFORCE_SCOPES") {
        report(SCOPES_OFF, "SECRETS_ENFORCE_SCOPES is off", "SECRETS_ENFORCE_SCOPES=true");
    }
    if !is_set("SECRETS_AUDIENCE") {
        report(
            AUDIENCE_MISSING,
            "SECRETS_AUDIENCE is not set",
            "SECRETS_AUDIENCE=crud.secrets   # must match the aud claim of the issuer's tokens",
        );
    }
    if service.pdp.is_none() && is_valid("ENABLE_AUTHORIZATION") && is_valid("PDP_URL") {
        let what = if is_set("ENABLE_AUTHORIZATION") { "ENABLE_AUTHORIZATION is false" } else { "PDP_URL is not set" };
        report(AUTHORIZATION_OFF, what, "ENABLE_AUTHORIZATION=true\nPDP_URL=https://PDP");
    }
    if service.salt.is_none() && is_valid("TENANT_SALT") {
        report(
            SALT_MISSING,
            "TENANT_SALT is not set",
            "TENANT_SALT=…   # openssl rand -hex 32, once for all instances",
        );
    }
    examined
}

/// Returns the variable whose unresolved reference, such as `${MOUNTS}`, may be the cause of `error`, if there is one.
fn unresolved_cause<'a>(key: &'a str, error: &Error, unresolved: &BTreeSet<String>) -> Option<&'a str> {
    const OF_RULES: [&str; 3] = ["TENANT_ALLOWED_MOUNTS", "TENANT_ID", "FILE_ALLOWED_NAMES"];
    let is_about_prefix = error.known_cause() == Some(crate::Cause::RulePrefix);
    let dependencies = OF_RULES.into_iter().filter(|_| is_about_prefix);
    std::iter::once(key).chain(dependencies).find(|key| unresolved.contains(*key))
}

/// Reports allowed mounts that don't exist in the cluster or aren't KVv2.
pub(super) fn unknown_mounts(allowed: &[String], mounts: &BTreeMap<String, Mount>) -> Vec<Finding> {
    if mounts.is_empty() {
        return Vec::new();
    }
    let of = |name: &String| mounts.get(&format!("{}/", name.trim_matches('/')));
    // An entry such as `openbao+kv1:legacy` names another engine.
    let unknown = allowed.iter().filter(|name| !name.contains(':') && !of(name).is_some_and(Mount::is_kv2));
    let found = unknown.map(|name| {
        let fix = format!(
            "correct TENANT_ALLOWED_MOUNTS, or create the mount: bao secrets enable -path={} -version=2 kv",
            shell_quote(name)
        );
        MOUNT_UNKNOWN.found(format!("TENANT_ALLOWED_MOUNTS lists {name}, which is not a KVv2 mount"), fix)
    });
    found.collect()
}
