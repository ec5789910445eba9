//! Handles an env file whose `VAULT_ADDR` is for the application's own server, while the shell has OpenBao's address.
//!
//! A client for OpenBao also reads Vault's variables, so such a file would redirect the `openbao+` references.

use baokit::config::realm::{Address, Realm, Source};

use super::replacement::{FileNames, addresses};
use crate::environment::{Environment, identity};
use crate::error::{Error, Result};

const OPENBAO: [Realm; 2] = [Realm::OpenBao, Realm::Bao];

/// Returns `true` if the files' `VAULT_` variables are only for the application, because they name another server than
/// the `shell`, and the files keep the shell's address.
///
/// Fails if the files don't say which of the two servers the references are for.
pub fn is_for_application(files: &FileNames, environment: &Environment, shell: &Environment) -> Result<bool> {
    // No client reads `OPENBAO_ADDR`.
    let has_own = files.assigned_addresses(&OPENBAO, environment).iter().any(|it| it.variable != "OPENBAO_ADDR");
    let is_valid = |address: &Address| !address.valid_nodes().is_empty();
    // An agent counts only if the files don't name the server behind it.
    let theirs = files.assigned_addresses(&[Realm::Vault], environment).into_iter().next().filter(is_valid);
    let ours: Vec<_> = addresses(&OPENBAO, shell).into_iter().filter(is_valid).collect();
    let Some(theirs) = theirs.filter(|_| !has_own && !ours.is_empty()) else { return Ok(false) };

    let has_url = ours.iter().any(|address| address.variable == "OPENBAO_URL");
    let mut in_use = ours.iter().filter(|address| !(has_url && address.is_agent()));
    if in_use.any(|address| Source::Inherited.may_send(address.valid_nodes(), theirs.valid_nodes())) {
        return Ok(false);
    }
    if ours.iter().any(|address| files.kept.contains(&identity(&address.variable))) {
        return Ok(true);
    }
    Err(unclear_error(&theirs, &ours, shell))
}

/// Returns the variables of the client: those of the application, with the shell's in place of the files' `VAULT_` ones.
/// Otherwise the application's namespace, agent, proxy or TLS settings would apply to OpenBao.
pub fn for_client(files: &FileNames, application: &Environment, shell: &Environment) -> Environment {
    let is_foreign = |name: &str| name.starts_with(&Realm::Vault.variable("")) && files.assigns(name);
    let namespaces = OPENBAO.map(|realm| realm.variable("NAMESPACE"));
    let has_own_namespace = namespaces.iter().any(|name| files.assigns(name));
    let is_restored = |name: &str| {
        // The shell's credential stays only if a line keeps it.
        let is_credential = Realm::Vault.credentials().any(|credential| credential == name);
        (is_foreign(name) && !is_credential) || (!has_own_namespace && namespaces.iter().any(|it| it == name))
    };
    let mut client = application.clone();
    client.retain(|name, _| !is_foreign(name));
    let mut restored = shell.clone();
    restored.retain(|name, _| is_restored(name));
    restored.iter().for_each(|(name, value)| client.set(name, value));
    client
}

fn unclear_error(theirs: &Address, ours: &[Address], shell: &Environment) -> Error {
    let credentials_of = |realms: &[Realm]| -> Vec<_> {
        realms.iter().flat_map(|realm| realm.credentials()).filter(|name| shell.text(name).is_some()).collect()
    };
    // The application would take a `VAULT_` credential for its own, so name one only if there is no other.
    let mut credentials = credentials_of(&OPENBAO);
    if credentials.is_empty() {
        credentials = credentials_of(&[Realm::Vault]);
    }
    let addresses: Vec<_> = ours.iter().map(|address| address.variable.clone()).collect();
    let variable = &theirs.variable;
    let inherited = addresses.join(" and ");
    let names = [addresses, credentials].concat().join(", ");
    let consequence = if theirs.is_agent() { ", which then also gets the inherited credential" } else { "" };
    Error::usage(format!(
        "the env file's {variable} names another server than the inherited {inherited}, so it is unclear which one has the \
         secrets. For the file's server, add a BAO_ADDR= line with its address{consequence}. For the inherited one, add a \
         line with only each of these names: {names}"
    ))
}
