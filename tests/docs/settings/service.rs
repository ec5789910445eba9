//! The meanings of the service's variables. The parent module checks names, defaults and limits against the code.

use baokit_core::config::table::DefaultValue::{self, Literal, Words};

/// The variables, of which the first that is set is used; the default; the meaning.
pub type Row = (&'static str, DefaultValue, &'static str);

pub const TABLES: [(&str, &[Row]); 5] =
    [("enforced", ENFORCED), ("tokens", TOKENS), ("pdp", PDP), ("audit", AUDIT), ("providers", PROVIDERS)];

const ENFORCED: &[Row] = &[
    (
        "SECRETS_API_REQUIRE_AUTH",
        Literal("false"),
        "**Authentication**: callers need an access token. Needs `OIDC_ISSUER` or `AUTH_JWKS_URL`",
    ),
    (
        "SECRETS_ENFORCE_SCOPES",
        Literal("false"),
        "**Scopes**: the token needs the scope of the operation. Requests without a token are refused",
    ),
    ("ENABLE_AUTHORIZATION", Literal("false"), "**PDP**: a policy decision point is asked. Needs `PDP_URL`"),
    (
        "SECRETS_POLICY",
        Words("none"),
        "**Rules**: a YAML file that says who may do what, or its rules in JSON. Whoever isn't in it may do nothing",
    ),
    (
        "ENVIRONMENT",
        Words("`dev`"),
        "Any value but `dev` and `test` demands `TENANT_SALT` and one of the three before, and refuses `yaml://`",
    ),
];

const TOKENS: &[Row] = &[
    (
        "OIDC_ISSUER",
        Words("none"),
        "The issuer of the access tokens, exactly as in their claim `iss`; or several, separated by commas",
    ),
    (
        "AUTH_JWKS_URL",
        Words("found by discovery"),
        "The address of the issuer's keys. Without `OIDC_ISSUER`, `iss` isn't checked",
    ),
    (
        "AUTH_JWKS_TTL_S",
        Literal("1h"),
        "How long the last known keys of an issuer stay valid while it can't be reached, 60 s at least",
    ),
    (
        "AUTH_ALLOW_HTTP",
        Words("`true` where `ENVIRONMENT` is set to `dev` or `test`"),
        "Whether issuers and PDP may be on other machines without TLS",
    ),
    (
        "SECRETS_AUDIENCE",
        Literal("crud.secrets"),
        "The audience of access tokens; or several, separated by commas. Tokens without `aud` are accepted, except those of the type `at+jwt`",
    ),
    (
        "SECRETS_SCOPE_CLAIMS",
        Literal("scope,scp"),
        "The claims whose values count as scopes: `roles`, `realm_access.roles`",
    ),
    ("SECRETS_SCOPE_MAP", Words("none"), "Other names of scopes, separated by commas: `vault-reader=secrets.read`"),
    (
        "INBOUND_AUTH_MODE",
        Literal("bearer"),
        "What a token must be bound to: nothing (`bearer`), a DPoP key (`dpop`), a client certificate (`mtls`), or one of the two (`bound`). All but `bearer` need `SECRETS_API_REQUIRE_AUTH`. If a token is bound, the binding is always checked",
    ),
    (
        "SECRETS_PUBLIC_URL",
        Words("none: proofs are refused"),
        "The addresses at which callers find the service, separated by commas; a DPoP proof names one of them. `INBOUND_AUTH_MODE=dpop` needs it",
    ),
    (
        "SECRETS_ALLOWED_ORIGINS",
        Words("none"),
        "The web pages that may call the API from a browser (CORS), separated by commas: `https://app.example`",
    ),
    (
        "FORWARDED_CLIENT_CERT_HEADER",
        Words("none"),
        "The header in which a proxy forwards the client's certificate. Needs `TRUSTED_PROXY_CIDRS`",
    ),
    (
        "TRUSTED_PROXY_CIDRS",
        Words("none"),
        "The proxies from which that header is accepted, and `X-Workflow-Run-Id`, `X-Node-Id` and `X-System-Id`. They must set or remove all of these, and only they may reach the service",
    ),
    (
        "ANTI_REPLAY_TTL_S",
        Literal("0"),
        "Above 0, an access token can be used only once in this time. Outside development it needs `SECRETS_STORE`",
    ),
    (
        "REQUESTS_CA_BUNDLE SSL_CERT_FILE",
        Words("the system's authorities"),
        "A file with the CA of the issuer and the PDP",
    ),
];

const PDP: &[Row] = &[
    ("PDP_URL", Words("none"), "The base URL of the PDP"),
    (
        "PDP_TOKEN",
        Words("none"),
        "The bearer token for the PDP, or the whole header `Authorization`: `Basic …`. Or set the next three, and the service gets a token by client credentials (OAuth 2.0)",
    ),
    ("PDP_CLIENT_ID", Words("none"), "The client's id"),
    ("PDP_CLIENT_SECRET", Words("none"), "The client's secret"),
    ("PDP_TOKEN_URL", Words("none"), "The issuer's token end point"),
    ("PDP_TOKEN_SCOPE", Words("none"), "The scopes to ask for there, separated by spaces"),
    ("PDP_TOKEN_AUDIENCE", Words("none"), "The audience to ask for there"),
    (
        "PDP_SUBJECT_CLAIMS",
        Words("none"),
        "The claims of the caller's token that the PDP gets as `subject.properties`, separated by commas, such as `groups`",
    ),
    (
        "PDP_RESOURCE_ID",
        Literal("uri"),
        "What the PDP gets as the id of a secret: its URI (`uri`), or the hash of that in hexadecimal (`sha256`)",
    ),
    ("GRANT_TTL_DEFAULT", Literal("300s"), "How long a permit lasts if the PDP sends no `ttl_seconds`"),
    (
        "GRANT_MAX_USES_DEFAULT",
        Literal("1"),
        "How many requests a permit allows if the PDP sends no `max_uses`. With 1, the PDP is asked for every request",
    ),
    ("NEGATIVE_CACHE_TTL_S", Literal("0"), "How long a denial is stored"),
    (
        "SECRETS_STORE",
        Words("in memory"),
        "`openbao+kv2://mount/prefix`: there, several processes share permits and used proofs. Callers must not be allowed to use this mount",
    ),
];

const AUDIT: &[Row] = &[
    (
        "TENANT_SALT SECRET_TENANT_SALT",
        Words("random for each process"),
        "The key of the references in the audit, 16 bytes at least",
    ),
    (
        "AUDIT_REQUIRED",
        Literal("false"),
        "Whether requests are refused (503 `AUDIT_FAILED`) while the audit can't be written. Otherwise they go on",
    ),
    ("AUDIT_SAMPLE_CACHE_HIT_N", Literal("1"), "Only every Nth request that a stored permit allows is recorded"),
    ("TENANT_ID", Literal("dev"), "The tenant in the audit"),
];

const PROVIDERS: &[Row] = &[
    ("FILE_MOUNT_PATH", Literal("/run/secrets"), "The folder of `file:` pointers"),
    ("FILE_ALLOWED_NAMES", Words("none"), "The files that may be served, separated by commas: `name`, or `store:name`"),
    ("YAML_VAULT_PATH", Words("none"), "The file with the secrets of `yaml://`, in development only"),
    (
        "VAULT_ENABLE_FALLBACK",
        Literal("false"),
        "Whether other providers are tried if a read reaches no node or gets no answer in time",
    ),
    (
        "VAULT_FALLBACK_ORDER",
        Words("none"),
        "These providers, separated by commas and named as in URIs: `hashicorp`, `yaml`",
    ),
];
