//! The command's own advice for a client's error. The client's default advice names the options of the libraries.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::{self, IsTerminal};
use std::sync::OnceLock;

use baokit::config::VariableNames;
use baokit::{Cause, Code, Provider};

use crate::connection::DEFAULT_ADDRESS;
use crate::environment::Environment;
use crate::{shell, uri};

static CONTEXT: OnceLock<Context> = OnceLock::new();

/// What the hints need to know about the connection.
struct Context {
    /// The variables that are set. Their values may be secret, so they only show whether they are empty.
    variables: BTreeMap<String, &'static str>,
    is_via_secrets_api: bool,
}

/// Lets later hints name the variables that are in use.
pub fn describe_connection(environment: &Environment, is_via_secrets_api: bool) {
    let mask = |value: &OsStr| if value.is_empty() { "" } else { "*" };
    let variables =
        environment.iter().map(|(name, value)| (name.to_string_lossy().into_owned(), mask(value))).collect();
    CONTEXT.get_or_init(|| Context { variables, is_via_secrets_api });
}

/// Returns at most two hints, the likeliest first.
pub(super) fn of(error: &baokit::Error) -> Vec<String> {
    let advice = if error.has_default_advice() { own_advice(error) } else { None };
    let advice = advice.unwrap_or_else(|| vec![error.advice_with_variables(lookup)]);
    error.hint().map(str::to_owned).into_iter().chain(advice).take(2).collect()
}

/// Returns `None` if the advice with variables suits the command.
fn own_advice(error: &baokit::Error) -> Option<Vec<String>> {
    let names = VariableNames::new(error.is_for_vault(), &lookup);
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
        (Code::AuthenticationFailed, Some(Cause::TokenRejected | Cause::TokenFunction)) => replace_token(&names),
        (Code::ServerUnreachable, _) if is_direct && uses_default_address(error, &names) => {
            format!("this is the default address: set {} to your server's", names.to_set("ADDR"))
        }
        (_, Some(Cause::DestinationExists)) => {
            "to add a version to an existing destination, use --overwrite".to_owned()
        }
        (_, Some(Cause::DestinationDropsVersions)) => {
            let tool = if error.is_for_vault() { "vault" } else { "bao" };
            return Some(vec![
                format!(
                    "raise the destination's limit with `{tool} kv metadata patch -max-versions=N`, and repeat the \
                     move with --overwrite"
                ),
                "if you don't need the oldest versions, delete the source instead".to_owned(),
            ]);
        }
        (_, Some(Cause::RotationNeedsSteps)) => {
            let retired = "if that system is retired, run `bao kv metadata patch \
                           -remove-custom-metadata=baokit_rotation` on the secret, and delete any stage";
            return Some(vec!["add --apply and --test".to_owned(), retired.to_owned()]);
        }
        _ if error.refers_to_server_messages() && is_direct => {
            let tool = if error.is_for_vault() { "vault" } else { "bao" };
            format!("correct the request: `{tool}` shows the server's reason if you repeat it there")
        }
        (_, Some(Cause::RotationInterrupted)) => {
            "finish it with `rotate --apply` and the path that it was started with".to_owned()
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

fn uses_default_address(error: &baokit::Error, names: &VariableNames<'_>) -> bool {
    error.node() == Some(DEFAULT_ADDRESS) && ["URL", "AGENT_ADDR"].into_iter().all(|it| names.in_use(it).is_none())
}

fn replace_token(names: &VariableNames<'_>) -> String {
    match (names.in_use("TOKEN"), names.in_use("TOKEN_FILE")) {
        (Some(name), _) => format!("replace the token in {name}, or unset it and run `baokit login`"),
        (None, Some(name)) => format!("put a new token into the file that {name} names"),
        (None, None) => "run `baokit login`".to_owned(),
    }
}

/// Returns the [masked](Context::variables) value of a variable.
fn lookup(name: &str) -> Option<String> {
    CONTEXT.get()?.variables.get(name).map(|masked| (*masked).to_owned())
}

/// Returns the variable with `suffix` that has an effect on a client of `provider`.
pub fn variable_to_set(provider: Provider, suffix: &str) -> String {
    VariableNames::new(provider == Provider::HashiCorp, &lookup).to_set(suffix)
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
