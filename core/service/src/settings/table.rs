//! The table of the service's settings. It supplies their names and defaults, the access checks that
//! [`Checks`](super::Checks) compares, and `docs/secrets-api-settings.md`.
//!
//! It is public for `tests/docs`, and isn't part of the stable API.

use baokit_core::config::parse;
use baokit_core::config::table::DefaultValue::{self, Literal, Words};

use self::Group::{Audit, Enforced, Pdp, Providers, Tokens};

pub(crate) const DEFAULT_AUDIENCE: &str = "crud.secrets";
pub(super) const DEFAULT_TENANT: &str = "dev";
/// The value of `SECRETS_TENANT_CLAIM` that ignores the claim.
pub(super) const NO_TENANT_CLAIM: &str = "none";

/// All settings of the service.
#[rustfmt::skip]
pub const SETTINGS: &[Setting] = &[
    Setting::new(&["SECRETS_API_REQUIRE_AUTH"], Enforced)
        .doc("Whether callers need an access token. `true` requires `OIDC_ISSUER`. `false` serves callers without a \
              token")
        .default(Words("`true` if `OIDC_ISSUER` is set; otherwise the API doesn't start"))
        .implied_by("OIDC_ISSUER")
        .switch(is_false, &["OIDC_ISSUER", "AUTH_JWKS_URL", "SECRETS_AUDIENCE", "SECRETS_CLIENTS"]),
    Setting::new(&["SECRETS_ENFORCE_SCOPES"], Enforced)
        .doc("Whether the token needs the operation's scope. If so, requests without a token are rejected")
        .default(Words("`true` with authentication"))
        .implied_by("SECRETS_API_REQUIRE_AUTH")
        .switch(is_false, &["SECRETS_SCOPE_CLAIMS", "SECRETS_SCOPE_MAP", "SECRETS_AUDIENCE"]),
    Setting::new(&["ENABLE_AUTHORIZATION"], Enforced)
        .doc("Whether to query a policy decision point (PDP). `true` requires `PDP_URL`")
        .default(Words("`true` if `PDP_URL` is set"))
        .implied_by("PDP_URL")
        .switch(is_false, &[
            "PDP_URL", "PDP_SUBJECT_CLAIMS", "PDP_RESOURCE_ID", "GRANT_TTL_DEFAULT", "GRANT_MAX_USES_DEFAULT",
            "SECRETS_STORE",
            // A PDP can serve several policies at one URL, and choose by the service's identity.
            "PDP_CLIENT_ID", "PDP_TOKEN_URL", "PDP_TOKEN_SCOPE", "PDP_TOKEN_AUDIENCE",
        ]),
    Setting::new(&["SECRETS_POLICY"], Enforced)
        .doc("A YAML file of access rules, or the rules as JSON. Unlisted callers are denied. An empty value is an error")
        .switch(str::is_empty, &["SECRETS_POLICY", "SECRETS_SCOPE_CLAIMS"]),
    Setting::new(&["TENANT_ID"], Enforced)
        .doc("The tenant, for the audit log and the PDP. Unless it is `dev`, the service serves only \
              [this tenant's callers](access.md#tenants). With any check, an empty value is an error")
        .default(Literal(DEFAULT_TENANT)),
    Setting::new(&["SECRETS_TENANT_CLAIM"], Enforced)
        .doc("The claim that names a caller's tenant, which every caller then needs: `tenant_id`, `org_id`, `tid`. \
              Requires `TENANT_ID`. `none` ignores `tenant_id`. An empty value is an error")
        .default(Words("`tenant_id`, if the caller has it"))
        .switch(|claim| claim == NO_TENANT_CLAIM, &["SECRETS_TENANT_CLAIM"]),
    Setting::new(&["ENVIRONMENT"], Enforced)
        .doc("The [kind of deployment](secrets-api.md#environments). `dev` and `test` enable aids for development. \
              Any other value means production, which is stricter than no value"),
    Setting::new(&["OIDC_ISSUER"], Tokens)
        .doc("The issuers of access tokens, comma-separated, exactly as in the `iss` claim. Enables authentication"),
    Setting::new(&["AUTH_JWKS_URL"], Tokens)
        .doc("The URL of the issuers' keys. Requires `OIDC_ISSUER`, whose names then need not be URLs")
        .default(Words("found by discovery")),
    Setting::new(&["AUTH_JWKS_TTL_S"], Tokens)
        .doc("How long cached keys stay valid while the issuer is unreachable, at least 60 s")
        .default(Literal("1h")),
    Setting::new(&["AUTH_ALLOW_HTTP"], Tokens)
        .doc("Allows remote issuers and PDPs without TLS")
        .default(Words("`true` if `ENVIRONMENT` is set to `dev` or `test`")),
    Setting::new(&["SECRETS_AUDIENCE"], Tokens)
        .doc("The accepted audiences, comma-separated. A token without `aud` needs one of them as the prefix of a \
              scope, or its client in `SECRETS_CLIENTS`")
        .default(Literal(DEFAULT_AUDIENCE))
        // A caller's audience is checked even without authentication, as when the application validates the token.
        .switch(|audience| audience == DEFAULT_AUDIENCE, &["SECRETS_AUDIENCE"]),
    Setting::new(&["SECRETS_CLIENTS"], Tokens)
        .doc("The clients whose tokens need no `aud`, comma-separated. Their callers count as this tenant's, unless \
              a claim names another"),
    Setting::new(&["SECRETS_SCOPE_CLAIMS"], Tokens)
        .doc("The claims that contain scopes: `roles`, `realm_access.roles`")
        .default(Literal("scope,scp")),
    Setting::new(&["SECRETS_SCOPE_MAP"], Tokens)
        .doc("Scope aliases, comma-separated: `vault-reader=secrets.read`")
        .default(Literal("")),
    Setting::new(&["INBOUND_AUTH_MODE"], Tokens)
        .doc("The required token binding: none (`bearer`), a DPoP key (`dpop`), a client certificate (`mtls`), or \
              either (`bound`). All but `bearer` require authentication. A bound token's binding is always checked")
        .default(Literal("bearer"))
        .switch(|mode| mode.eq_ignore_ascii_case("bearer"), &["INBOUND_AUTH_MODE", "SECRETS_STORE"]),
    Setting::new(&["SECRETS_PUBLIC_URL"], Tokens)
        .doc("The service's public URLs, comma-separated; a DPoP proof must match one. Required for \
              `INBOUND_AUTH_MODE=dpop`")
        .default(Words("none: proofs are rejected")),
    Setting::new(&["SECRETS_ALLOWED_ORIGINS"], Tokens)
        .doc("The allowed CORS origins, comma-separated: `https://app.example`"),
    Setting::new(&["FORWARDED_CLIENT_CERT_HEADER"], Tokens)
        .doc("The header in which a proxy forwards the client certificate. Requires `TRUSTED_PROXY_CIDRS`"),
    Setting::new(&["TRUSTED_PROXY_CIDRS"], Tokens)
        .doc("The proxies trusted to send the client certificate's header, `X-Workflow-Run-Id`, `X-Node-Id` and \
              `X-System-Id`. They must set or strip all four, and be the only route to the service"),
    Setting::new(&["ANTI_REPLAY_TTL_S"], Tokens)
        .doc("If above 0, an access token can be used only once in this period. Requires `SECRETS_STORE` unless \
              `ENVIRONMENT` is `dev` or `test`")
        .default(Literal("0"))
        .switch(|ttl| parse::seconds(ttl).is_ok_and(|ttl| ttl.is_zero()), &["ANTI_REPLAY_TTL_S", "SECRETS_STORE"]),
    Setting::new(&["REQUESTS_CA_BUNDLE", "SSL_CERT_FILE"], Tokens)
        .doc("The CA file for the issuer and the PDP")
        .default(Words("the system's CAs")),
    Setting::new(&["PDP_URL"], Pdp)
        .doc("The PDP's base URL. Enables the PDP. An empty value is an error, unless `ENABLE_AUTHORIZATION` is \
              `false`"),
    Setting::new(&["PDP_TOKEN"], Pdp)
        .doc("The PDP's bearer token, or a full `Authorization` value: `Basic …`. For OAuth 2.0 client credentials, \
              set `PDP_CLIENT_ID`, `PDP_CLIENT_SECRET` and `PDP_TOKEN_URL` instead"),
    Setting::new(&["PDP_CLIENT_ID"], Pdp)
        .doc("The OAuth 2.0 client ID with which the service gets its token for the PDP"),
    Setting::new(&["PDP_CLIENT_SECRET"], Pdp)
        .doc("The client secret for `PDP_CLIENT_ID`"),
    Setting::new(&["PDP_TOKEN_URL"], Pdp)
        .doc("The issuer's token endpoint for `PDP_CLIENT_ID`"),
    Setting::new(&["PDP_TOKEN_SCOPE"], Pdp)
        .doc("The scopes to request from `PDP_TOKEN_URL`, space-separated"),
    Setting::new(&["PDP_TOKEN_AUDIENCE"], Pdp)
        .doc("The audience to request from `PDP_TOKEN_URL`"),
    Setting::new(&["PDP_SUBJECT_CLAIMS"], Pdp)
        .doc("The caller's claims to send as `subject.properties`, comma-separated: `groups`")
        .default(Literal("")),
    Setting::new(&["PDP_RESOURCE_ID"], Pdp)
        .doc("How a secret is identified to the PDP: by its URI (`uri`) or the URI's hex hash (`sha256`)")
        .default(Literal("uri")),
    Setting::new(&["GRANT_TTL_DEFAULT"], Pdp)
        .doc("How long a permit lasts if the PDP sends no `ttl_seconds`")
        .default(Literal("300")),
    Setting::new(&["GRANT_MAX_USES_DEFAULT"], Pdp)
        .doc("How many requests a permit allows if the PDP sends no `max_uses`. With 1, every request queries the \
              PDP")
        .default(Literal("1")),
    Setting::new(&["NEGATIVE_CACHE_TTL_S"], Pdp)
        .doc("How long a denial by the PDP is cached")
        .default(Literal("0")),
    Setting::new(&["SECRETS_STORE"], Pdp)
        .doc("Where processes share permits and used proofs: `openbao+kv2://mount/prefix`. Callers must not have \
              access to this mount")
        .default(Words("in memory")),
    Setting::new(&["TENANT_SALT", "SECRET_TENANT_SALT"], Audit)
        .doc("The key for hashing references in the audit log, at least 16 bytes. Required in production, and with \
              authentication if `ENVIRONMENT` is unset")
        .default(Words("random per process")),
    Setting::new(&["AUDIT_REQUIRED"], Audit)
        .doc("Rejects requests (503 `AUDIT_FAILED`) and fails `/readyz` while the audit log can't be written")
        .default(Words("`true` if `secrets-api` has an `AUDIT_FILE` other than standard output or error; otherwise \
                        `false`"))
        .switch(is_false, &[]),
    Setting::new(&["AUDIT_SAMPLE_CACHE_HIT_N"], Audit)
        .doc("Logs only every Nth request that a cached permit allows")
        .default(Literal("1")),
    Setting::new(&["FILE_MOUNT_PATH"], Providers)
        .doc("The directory for `file:` pointers")
        .default(Literal("/run/secrets")),
    Setting::new(&["FILE_ALLOWED_NAMES"], Providers)
        .doc("The files that may be served, comma-separated: `name` or `store:name`. Unix only"),
    Setting::new(&["YAML_VAULT_PATH"], Providers)
        .doc("The secrets file for `yaml://`. Rejected in production"),
    Setting::new(&["VAULT_ENABLE_FALLBACK"], Providers)
        .doc("Tries other providers if a read reaches no node or times out")
        .default(Literal("false")),
    Setting::new(&["VAULT_FALLBACK_ORDER"], Providers)
        .doc("The fallback providers, comma-separated and named as in URIs: `hashicorp`, `yaml`"),
];

/// A row of [`SETTINGS`].
pub struct Setting {
    /// The setting's environment variables; the first that is set wins.
    pub variables: &'static [&'static str],
    /// The section that lists it in the docs.
    pub group: Group,
    /// The description in Markdown.
    pub doc: &'static str,
    /// The default. A literal one is the value that applies.
    pub default: DefaultValue,
    /// The setting that makes this one `true` by default, if it is on.
    implied_by: Option<&'static str>,
    /// Set if the setting enables an access check.
    pub(super) switch: Option<Switch>,
}

/// A section of `docs/secrets-api-settings.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// Which checks run.
    Enforced,
    /// Access tokens.
    Tokens,
    /// The policy decision point.
    Pdp,
    /// The audit log.
    Audit,
    /// Files, YAML and fallback.
    Providers,
}

/// How a setting controls an access check.
#[derive(Clone, Copy)]
pub(super) struct Switch {
    /// Returns `true` for a value that disables the check. A malformed value doesn't.
    is_off: fn(&str) -> bool,
    /// The variables that change the check's decisions. Credentials don't.
    pub options: &'static [&'static str],
}

/// Returns a variable's value, if it is set and not empty.
type Text<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the value that applies to the variable `name`: its own, or else its default.
pub(super) fn value(name: &str, text: Text<'_>) -> Option<String> {
    text(name).or_else(|| match find(name)? {
        Setting { default: Literal(value), .. } => Some((*value).to_owned()),
        Setting { implied_by, .. } => is_on((*implied_by)?, text).then(|| "true".to_owned()),
    })
}

/// Returns `true` if the variable `name` has a value, and that value doesn't disable its check.
pub(super) fn is_on(name: &str, text: Text<'_>) -> bool {
    let switch = find(name).and_then(|setting| setting.switch);
    value(name, text).is_some_and(|value| switch.is_none_or(|switch| !(switch.is_off)(&value)))
}

fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.variables.contains(&name))
}

fn is_false(text: &str) -> bool {
    parse::boolean(text) == Ok(false)
}

impl Setting {
    const fn new(variables: &'static [&'static str], group: Group) -> Self {
        Self { variables, group, doc: "", default: Words("none"), implied_by: None, switch: None }
    }

    const fn doc(self, doc: &'static str) -> Self {
        Self { doc, ..self }
    }

    const fn default(self, default: DefaultValue) -> Self {
        Self { default, ..self }
    }

    const fn implied_by(self, name: &'static str) -> Self {
        Self { implied_by: Some(name), ..self }
    }

    const fn switch(self, is_off: fn(&str) -> bool, options: &'static [&'static str]) -> Self {
        Self { switch: Some(Switch { is_off, options }), ..self }
    }
}
