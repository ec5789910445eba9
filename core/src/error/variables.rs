//! The advice of programs that take their settings only from variables, such as the `baokit` command.

use super::{Cause, Code, Error};
use crate::config::VariableNames;

/// Returns the advice that differs from the libraries'. Each `{…}` is a variable's name without its prefix.
fn template(code: Code, cause: Option<Cause>) -> Option<&'static str> {
    Some(match (code, cause) {
        (_, Some(Cause::NoCredential)) => "set one of those variables",
        (_, Some(Cause::NoSecretId)) => "set it, or for a role without secret IDs set {AUTH_METHOD}=approle",
        (_, Some(Cause::NoMounts)) => "list it in TENANT_ALLOWED_MOUNTS",
        (_, Some(Cause::UnknownNamespace)) => "correct {NAMESPACE}, or unset it",
        (_, Some(Cause::BareLoginDenial)) => "check {AUTH_MOUNT}, and then the credential",
        (_, Some(Cause::UntrustedIssuer)) => "set {CACERT} to your CA's file",
        (_, Some(Cause::WrongHostName)) => {
            "use a name that the certificate lists, in the address or in {TLS_SERVER_NAME}"
        }
        (_, Some(Cause::TldWildcard)) => {
            "a wildcard is only valid before two or more labels: issue a certificate that lists the host, or set \
             {TLS_SERVER_NAME} to another name in this one"
        }
        (_, Some(Cause::ClientCertificate)) => "set {CLIENT_CERT} and {CLIENT_KEY}",
        (_, Some(Cause::IgnoredProxy)) => {
            "check the address, and that the server is running; baokit ignores HTTPS_PROXY, so set {PROXY_ADDR} if \
             you need a proxy"
        }
        (_, Some(Cause::ConnectTimeout)) => {
            "check the address, DNS, and any firewall or proxy; on a slow link, raise {TIMEOUT}"
        }
        (_, Some(Cause::ShortTimeout)) => "raise {TIMEOUT}",
        (Code::DeadlineExceeded, None) => "check that the node responds, or raise {TIMEOUT}",
        (Code::TlsFailed, None) => {
            "if the CA is private, set {CACERT} to its file; otherwise check the certificate's names and dates"
        }
        (Code::MissingSetting, None | Some(Cause::NoAddress)) => "set it in the environment",
        (Code::RequestRejected, None) => code.advice(),
        _ => return None,
    })
}

impl Error {
    /// Returns the advice for a program that takes its settings only from variables. `lookup` returns their values, so
    /// that the advice names none that another one overrides. It isn't part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn advice_with_variables(&self, lookup: impl Fn(&str) -> Option<String>) -> String {
        let Some(mut rest) = template(self.code(), self.known_cause()).filter(|_| self.has_default_advice()) else {
            return self.advice().to_owned();
        };
        let names = VariableNames::new(self.is_for_vault(), &lookup);
        let mut advice = String::new();
        while let Some((text, (suffix, after))) = rest.split_once('{').and_then(|(a, b)| Some((a, b.split_once('}')?)))
        {
            advice.extend([text, &names.to_set(suffix)]);
            rest = after;
        }
        advice + rest
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::config::SettingsBuilder;
    use crate::uri::Provider;

    type Environment = BTreeMap<String, String>;

    const SUFFIXES: [&str; 9] = [
        "AUTH_METHOD",
        "AUTH_MOUNT",
        "NAMESPACE",
        "CACERT",
        "TLS_SERVER_NAME",
        "CLIENT_CERT",
        "CLIENT_KEY",
        "PROXY_ADDR",
        "TIMEOUT",
    ];

    /// Returns one of two valid values of a variable.
    fn value(name: &str, number: usize) -> String {
        match name.split_once('_').unwrap().1 {
            "AUTH_METHOD" => ["approle", "token"][number].to_owned(),
            "CACERT" | "CLIENT_CERT" | "CLIENT_KEY" => format!("/file-{number}"),
            "PROXY_ADDR" => format!("http://proxy-{number}:3128"),
            "TIMEOUT" => format!("1{number}"),
            _ => format!("name-{number}"),
        }
    }

    /// Returns AppRole logins with each prefix. Beside them, another prefix may have all variables set, or empty.
    fn environments(prefixes: [&str; 3]) -> Vec<Environment> {
        let mut environments = Vec::new();
        for prefix in prefixes {
            let address = if prefix == prefixes[0] { "URL" } else { "ADDR" };
            let login = [(address, "https://bao:8200"), ("ROLE_ID", "role"), ("SECRET_ID", "id"), ("TOKEN", "token")];
            let login: Environment = login.map(|(name, value)| (format!("{prefix}_{name}"), value.into())).into();
            let with = |prefix: &str, is_empty: bool| {
                let names = SUFFIXES.into_iter().filter(|it| !is_empty || *it != "TIMEOUT");
                let names = names.map(|suffix| format!("{prefix}_{suffix}"));
                names.map(|name| (name.clone(), if is_empty { String::new() } else { value(&name, 0) })).collect()
            };
            let masked: [Vec<_>; 2] = [with(prefixes[1], true), with(prefixes[2], false)];
            for more in prefixes.map(|other| with(other, false)).into_iter().chain([masked.concat(), Vec::new()]) {
                environments.push(login.clone().into_iter().chain(more).collect());
            }
        }
        environments
    }

    /// Returns everything that the settings decide, after `names` have been set to their value `number`.
    fn effect(provider: Provider, environment: &Environment, names: &[(&str, usize)]) -> String {
        let lookup = |name: &str| match names.iter().find(|(known, _)| *known == name) {
            Some((_, number)) => Some(value(name, *number)),
            None => environment.get(name).cloned(),
        };
        let settings = SettingsBuilder::from_lookup(provider, lookup).build().unwrap();
        format!("{} {:?}", settings.describe(), crate::login::Login::from(settings.credential().unwrap()))
    }

    #[test]
    fn every_variable_in_an_advice_has_an_effect() {
        let causes = Cause::ALL.iter().map(|cause| Error::new(Code::Internal).caused_by(*cause));
        let errors: Vec<_> = Code::ALL.iter().map(|code| Error::new(*code)).chain(causes).collect();
        let mut checked = Vec::new();
        for (provider, prefixes) in
            [(Provider::OpenBao, ["OPENBAO", "BAO", "VAULT"]), (Provider::HashiCorp, ["HASHICORP", "VAULT", "BAO"])]
        {
            for environment in environments(prefixes) {
                for error in errors.iter().map(|error| error.clone().for_vault(provider == Provider::HashiCorp)) {
                    let advice = error.advice_with_variables(|name| environment.get(name).cloned());
                    let words = advice.split(|letter: char| !letter.is_ascii_uppercase() && letter != '_');
                    let is_variable =
                        |word: &&str| word.contains("BAO_") || word.contains("VAULT_") || word.contains("CORP_");
                    let names: Vec<_> = words.filter(is_variable).map(|name| (name, 0)).collect();
                    for index in 0..names.len() {
                        let mut changed = names.clone();
                        changed[index].1 = 1;
                        let effects = [&names, &changed].map(|names| effect(provider, &environment, names));
                        assert_ne!(effects[0], effects[1], "{advice}, with {environment:?}");
                        checked.push(names[index].0.split_once('_').unwrap().1.to_owned());
                    }
                }
            }
        }
        assert!(SUFFIXES.iter().all(|suffix| checked.iter().any(|it| it == suffix)));
    }
}
