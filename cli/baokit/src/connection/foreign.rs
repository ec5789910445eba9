//! Handles an env file whose `VAULT_ADDR` is for the application's own server, while the shell has OpenBao's address.
//!
//! A client for OpenBao also reads Vault's variables, so such a file would redirect the `openbao+` references.

use baokit::Provider;
use baokit::config::realm::{Address, Realm, Source};

use super::replacement::{FileNames, addresses};
use crate::environment::{Environment, identity};
use crate::error::{Error, Result};

const OPENBAO: [Realm; 2] = [Realm::OpenBao, Realm::Bao];

/// Keeps the files' settings for the application's own server from the client, which gets the `shell`'s instead. Returns
/// them, for the application.
///
/// Fails if the files name another server than the shell, and don't say which one the references are for.
pub fn set_aside(files: &mut FileNames, environment: &mut Environment, shell: &Environment) -> Result<Environment> {
    let mut aside = Environment::default();
    let theirs = files.assigned_addresses(&[Realm::Vault], environment);
    let ours: Vec<_> = addresses(&OPENBAO, shell).into_iter().filter(|it| !it.valid_nodes().is_empty()).collect();
    let is_theirs =
        |own: &Address| theirs.iter().any(|other| Source::Inherited.may_send(own.valid_nodes(), other.valid_nodes()));
    let is_clear =
        ours.is_empty() || ours.iter().any(is_theirs) || !files.assigned_addresses(&OPENBAO, environment).is_empty();
    let Some(their) = theirs.first().filter(|_| !is_clear) else { return Ok(aside) };
    if !ours.iter().any(|address| files.kept.contains(&identity(&address.variable))) {
        return Err(unclear_error(their, &ours, shell));
    }

    let mut names = vec![Realm::Vault.variable("NAMESPACE")];
    // An agent's address would override `BAO_ADDR`, and nothing else ties the credentials to their server.
    if let Some(agent) = theirs.iter().find(|address| address.is_agent()) {
        names.extend(Realm::Vault.credentials().chain([agent.variable.clone()]));
    }
    for name in names {
        if let Some(value) = environment.get(&name)
            && files.assigned.remove(&identity(&name))
        {
            aside.set(&name, value);
            match shell.get(&name) {
                Some(inherited) => environment.set(&name, inherited),
                None => environment.remove(&name),
            }
        }
    }
    Ok(aside)
}

fn unclear_error(theirs: &Address, ours: &[Address], shell: &Environment) -> Error {
    let addresses: Vec<_> = ours.iter().map(|address| address.variable.clone()).collect();
    let credentials = Realm::of(Provider::OpenBao).into_iter().flat_map(Realm::credentials);
    let names: Vec<_> =
        addresses.iter().cloned().chain(credentials.filter(|name| shell.text(name).is_some())).collect();
    Error::usage(format!(
        "the env file's {} names another server than the inherited {}, so it is unclear which one has the secrets. For the \
         file's server, add a BAO_ADDR= line with its address. For the inherited one, add a line with only each of these \
         names: {}",
        theirs.variable,
        addresses.join(" and "),
        names.join(", ")
    ))
}
