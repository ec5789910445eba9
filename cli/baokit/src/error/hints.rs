//! The command's own advice for a client's error. The client's default advice names the options of the libraries.

use std::io::{self, IsTerminal};
use std::sync::OnceLock;

use baokit::{Cause, Code};

use crate::connection::DEFAULT_ADDRESS;
use crate::environment::Environment;
use crate::{shell, uri};

static CONTEXT: OnceLock<Context> = OnceLock::new();

/// What the hints need to know about the connection.
struct Context {
    /// The names of the variables that are set.
    variables: Vec<String>,
    is_via_secrets_api: bool,
}

/// Lets later hints name the variables that are in use.
pub fn describe_connection(environment: &Environment, is_via_secrets_api: bool) {
    let variables = environment.iter().filter(|(_, value)| !value.is_empty());
    let variables = variables.map(|(name, _)| name.to_string_lossy().into_owned()).collect();
    CONTEXT.get_or_init(|| Context { variables, is_via_secrets_api });
}

/// Returns at most two hints, the likeliest first.
pub(super) fn of(error: &baokit::Error) -> Vec<String> {
    let advice = if error.has_default_advice() { own_advice(error) } else { None };
    let advice = advice.unwrap_or_else(|| vec![error.advice_with_variables().to_owned()]);
    error.hint().map(str::to_owned).into_iter().chain(advice).take(2).collect()
}

/// Returns `None` if the advice with variables suits the command.
fn own_advice(error: &baokit::Error) -> Option<Vec<String>> {
    let variable = |suffix| variable_to_set(error, suffix);
    // A Secrets API neither lists mounts nor describes its caller.
    let is_direct = !CONTEXT.get().is_some_and(|context| context.is_via_secrets_api);
    let hint = match (error.code(), error.known_cause()) {
        (Code::PermissionDenied, Some(Cause::CopiedApiPath)) => {
            let copied = "if you copied data/ or metadata/ from an API path, leave it out";
            return Some(vec![copied.to_owned(), "otherwise grant the capability in a policy".to_owned()]);
        }
        (Code::PermissionDenied, None | Some(Cause::DeniedInKv2)) if is_direct => {
            return Some(vec![error.advice().to_owned(), "`baokit whoami` shows the token's policies".to_owned()]);
        }
        (Code::AuthenticationFailed, Some(Cause::TokenRejected | Cause::TokenFunction)) => replace_token(error),
        (Code::ServerUnreachable, _) if is_direct && uses_default_address(error) => {
            format!("this is the default address: set {} to your server's", variable("ADDR"))
        }
        (_, Some(Cause::NoSecretId)) => {
            format!("set it, or for a role without secret IDs set {}=approle", variable("AUTH_METHOD"))
        }
        (_, Some(Cause::BareLoginDenial)) => format!("check {}, and then the credential", variable("AUTH_MOUNT")),
        (_, Some(Cause::UnknownNamespace)) => format!("correct {}, or unset it", variable("NAMESPACE")),
        (_, Some(Cause::UntrustedIssuer)) => format!("set {} to your CA's file", variable("CACERT")),
        (_, Some(Cause::WrongHostName)) => {
            format!("use a name that the certificate lists, in the address or in {}", variable("TLS_SERVER_NAME"))
        }
        (_, Some(Cause::ClientCertificate)) => {
            format!("set {} and {}", variable("CLIENT_CERT"), variable("CLIENT_KEY"))
        }
        (_, Some(Cause::IgnoredProxy)) => {
            let proxy = format!("baokit ignores HTTPS_PROXY, so set {} if you need a proxy", variable("PROXY_ADDR"));
            return Some(vec![error.code().advice().to_owned(), proxy]);
        }
        (_, Some(Cause::RotationInterrupted)) => {
            "finish it with `rotate --apply` and the path that it was started with".to_owned()
        }
        (Code::TlsFailed, None) => {
            let ca = format!("if the CA is private, set {} to its file", variable("CACERT"));
            return Some(vec![ca, "check the certificate's names and dates".to_owned()]);
        }
        (Code::SecretNotFound, None | Some(Cause::MissingInKv1)) => match parent_folder(error) {
            Some(folder) => format!("check the path: `baokit list {folder}` shows the names"),
            None => "check the path".to_owned(),
        },
        // Elsewhere, such as in a CI log, that command would print the values too.
        (Code::FragmentNotFound, None) if io::stderr().is_terminal() => {
            format!("check the key: `baokit read {}` shows the keys", secret(error)?)
        }
        (Code::VersionNotFound, None) => format!("`baokit versions {}` shows the versions", secret(error)?),
        (Code::SecretDeleted | Code::VersionDeleted, None) => {
            let versions = format!("`baokit versions {}` shows the versions", secret(error)?);
            return Some(vec![error.advice().to_owned(), versions]);
        }
        (Code::MountNotFound, None) if is_direct => "`baokit list` shows the mounts".to_owned(),
        (Code::CasRequired, None) => "add --cas: 0 for a new secret, otherwise its current version".to_owned(),
        // The command never prints a token.
        (Code::ApprovalRequired, None) => {
            "send this request with bao, which prints the token to unwrap after the approval".to_owned()
        }
        _ => return None,
    };
    Some(vec![hint])
}

fn uses_default_address(error: &baokit::Error) -> bool {
    let is_set = |suffix| variable_in_use(error, suffix).is_some();
    error.node() == Some(DEFAULT_ADDRESS) && !["URL", "ADDR", "AGENT_ADDR"].into_iter().any(is_set)
}

fn replace_token(error: &baokit::Error) -> String {
    match (variable_in_use(error, "TOKEN"), variable_in_use(error, "TOKEN_FILE")) {
        (Some(name), _) => format!("replace the token in {name}, or unset it and run `baokit login`"),
        (None, Some(name)) => format!("put a new token into the file that {name} names"),
        (None, None) => "run `baokit login`".to_owned(),
    }
}

/// Returns the variable from which the client takes a setting, if any is set.
fn variable_in_use(error: &baokit::Error, suffix: &str) -> Option<String> {
    let prefixes = if error.is_for_vault() { ["HASHICORP", "VAULT", "BAO"] } else { ["OPENBAO", "BAO", "VAULT"] };
    let set = &CONTEXT.get()?.variables;
    prefixes.into_iter().map(|prefix| format!("{prefix}_{suffix}")).find(|name| set.contains(name))
}

/// Returns the variable in use, since it may hide others, or else the one that `bao` or `vault` reads.
fn variable_to_set(error: &baokit::Error, suffix: &str) -> String {
    let prefix = if error.is_for_vault() { "VAULT" } else { "BAO" };
    variable_in_use(error, suffix).unwrap_or_else(|| format!("{prefix}_{suffix}"))
}

/// Returns the error's secret as an argument.
fn secret(error: &baokit::Error) -> Option<String> {
    Some(as_argument(error, &path(error)?))
}

/// Returns the folder that contains the error's secret or folder, as an argument.
fn parent_folder(error: &baokit::Error) -> Option<String> {
    let path = path(error)?;
    let (parent, _) = path.trim_end_matches('/').rsplit_once('/')?;
    Some(as_argument(error, &format!("{parent}/")))
}

/// Returns the mount and path in the error's subject, which is a URI or a path of OpenBao's API.
fn path(error: &baokit::Error) -> Option<String> {
    let subject = error.subject()?;
    if subject.contains("://") {
        return Some(uri::names(subject).to_owned());
    }
    // A mount or a folder may have an endpoint's name too, and then the path is ambiguous.
    let (endpoints, names): (Vec<_>, Vec<_>) =
        subject.split('/').partition(|name| matches!(*name, "data" | "metadata"));
    (endpoints.len() == 1).then(|| names.join("/"))
}

/// Spells a path for a shell. Only OpenBao has short paths.
fn as_argument(error: &baokit::Error, path: &str) -> String {
    let is_for_vault = error.is_for_vault() || error.subject().is_some_and(|uri| uri.starts_with("hashicorp+"));
    let text = match error.known_cause() {
        _ if !is_for_vault => path.to_owned(),
        Some(Cause::MissingInKv1) => format!("hashicorp+kv1://{path}"),
        _ => format!("hashicorp+kv2://{path}"),
    };
    if text.chars().all(shell::is_plain) {
        return text;
    }
    let mut quoted = String::new();
    shell::quote(&mut quoted, &text);
    quoted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_address_is_named_as_such() {
        let hints = |node| of(&baokit::Error::new(Code::ServerUnreachable).at(node, 1));
        assert_eq!(hints(DEFAULT_ADDRESS), ["this is the default address: set BAO_ADDR to your server's"]);
        assert_eq!(hints("https://127.0.0.1:1"), [Code::ServerUnreachable.advice()]);
    }
}
