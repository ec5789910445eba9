//! Scopes and the tenant guard admit only the callers and URIs that they name.

use baokit_service::Caller;
use baokit_service::policy::check_scope;
use baokit_service::purpose::Purpose;

use crate::support::{self};

#[test]
fn scope_alias_grants_nothing_to_a_token_without_it() {
    let settings = support::settings(&[("SECRETS_SCOPE_MAP", "vault-admin=secrets.write")]);
    for (scope, is_permitted) in [("vault-admin", true), ("openid", false)] {
        let mut caller = Caller::anonymous();
        caller.scopes = [scope.to_owned()].into();
        assert_eq!(check_scope(&settings, &caller, Purpose::Write).is_ok(), is_permitted, "{scope}");
    }
}
