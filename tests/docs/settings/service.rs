//! Descriptions of the service's variables. The parent module checks names, defaults and limits against the code.

use baokit_core::config::table::DefaultValue::{self, Literal, Words};

/// The variables (the first that is set wins), the default and the description.
pub type Row = (&'static str, DefaultValue, &'static str);

pub const TABLES: [(&str, &[Row]); 5] =
    [("enforced", ENFORCED), ("tokens", TOKENS), ("pdp", PDP), ("audit", AUDIT), ("providers", PROVIDERS)];

const ENFORCED: &[Row] = &[
    (
        "SECRETS_API_REQUIRE_AUTH",
        Words("`true` if `OIDC_ISSUER` is set; otherwise the API doesn't start"),
        "Whether callers need an access token. `true` requires `OIDC_ISSUER`. `false` serves callers without a token",
    ),
    (
        "SECRETS_ENFORCE_SCOPES",
        Words("`true` with authentication"),
        "Whether the token needs the operation's scope. If so, requests without a token are rejected",
    ),
    (
        "ENABLE_AUTHORIZATION",
        Words("`true` if `PDP_URL` is set"),
        "Whether to query a policy decision point (PDP). `true` requires `PDP_URL`",
    ),
    ("SECRETS_POLICY", Words("none"), "A YAML file of access rules, or the rules as JSON. Unlisted callers are denied"),
    (
        "ENVIRONMENT",
        Words("none"),
        "The [kind of deployment](secrets-api.md#environments). `dev` and `test` enable aids for development. Any other value means production, which is stricter than no value",
    ),
];

const TOKENS: &[Row] = &[
    (
        "OIDC_ISSUER",
        Words("none"),
        "The issuers of access tokens, comma-separated, exactly as in the `iss` claim. Enables authentication",
    ),
    (
        "AUTH_JWKS_URL",
        Words("found by discovery"),
        "The URL of the issuers' keys. Requires `OIDC_ISSUER`, whose names then need not be URLs",
    ),
    (
        "AUTH_JWKS_TTL_S",
        Literal("1h"),
        "How long cached keys stay valid while the issuer is unreachable, at least 60 s",
    ),
    (
        "AUTH_ALLOW_HTTP",
        Words("`true` if `ENVIRONMENT` is set to `dev` or `test`"),
        "Allows remote issuers and PDPs without TLS",
    ),
    (
        "SECRETS_AUDIENCE",
        Literal("crud.secrets"),
        "The accepted audiences, comma-separated. A token without `aud` needs one of them as its client, or as the prefix of a scope",
    ),
    ("SECRETS_SCOPE_CLAIMS", Literal("scope,scp"), "The claims that contain scopes: `roles`, `realm_access.roles`"),
    ("SECRETS_SCOPE_MAP", Words("none"), "Scope aliases, comma-separated: `vault-reader=secrets.read`"),
    (
        "INBOUND_AUTH_MODE",
        Literal("bearer"),
        "The required token binding: none (`bearer`), a DPoP key (`dpop`), a client certificate (`mtls`), or either (`bound`). All but `bearer` require authentication. A bound token's binding is always checked",
    ),
    (
        "SECRETS_PUBLIC_URL",
        Words("none: proofs are rejected"),
        "The service's public URLs, comma-separated; a DPoP proof must match one. Required for `INBOUND_AUTH_MODE=dpop`",
    ),
    ("SECRETS_ALLOWED_ORIGINS", Words("none"), "The allowed CORS origins, comma-separated: `https://app.example`"),
    (
        "FORWARDED_CLIENT_CERT_HEADER",
        Words("none"),
        "The header in which a proxy forwards the client certificate. Requires `TRUSTED_PROXY_CIDRS`",
    ),
    (
        "TRUSTED_PROXY_CIDRS",
        Words("none"),
        "The proxies trusted to send the client certificate's header, `X-Workflow-Run-Id`, `X-Node-Id` and `X-System-Id`. They must set or strip all four, and be the only route to the service",
    ),
    (
        "ANTI_REPLAY_TTL_S",
        Literal("0"),
        "If above 0, an access token can be used only once in this period. Requires `SECRETS_STORE` unless `ENVIRONMENT` is `dev` or `test`",
    ),
    ("REQUESTS_CA_BUNDLE SSL_CERT_FILE", Words("the system's CAs"), "The CA file for the issuer and the PDP"),
];

const PDP: &[Row] = &[
    ("PDP_URL", Words("none"), "The PDP's base URL. Enables the PDP"),
    (
        "PDP_TOKEN",
        Words("none"),
        "The PDP's bearer token, or a full `Authorization` value: `Basic …`. For OAuth 2.0 client credentials, set `PDP_CLIENT_ID`, `PDP_CLIENT_SECRET` and `PDP_TOKEN_URL` instead",
    ),
    ("PDP_CLIENT_ID", Words("none"), "The OAuth 2.0 client ID with which the service gets its token for the PDP"),
    ("PDP_CLIENT_SECRET", Words("none"), "The client secret for `PDP_CLIENT_ID`"),
    ("PDP_TOKEN_URL", Words("none"), "The issuer's token endpoint for `PDP_CLIENT_ID`"),
    ("PDP_TOKEN_SCOPE", Words("none"), "The scopes to request from `PDP_TOKEN_URL`, space-separated"),
    ("PDP_TOKEN_AUDIENCE", Words("none"), "The audience to request from `PDP_TOKEN_URL`"),
    (
        "PDP_SUBJECT_CLAIMS",
        Words("none"),
        "The caller's claims to send as `subject.properties`, comma-separated: `groups`",
    ),
    (
        "PDP_RESOURCE_ID",
        Literal("uri"),
        "How a secret is identified to the PDP: by its URI (`uri`) or the URI's hex hash (`sha256`)",
    ),
    ("GRANT_TTL_DEFAULT", Literal("300s"), "How long a permit lasts if the PDP sends no `ttl_seconds`"),
    (
        "GRANT_MAX_USES_DEFAULT",
        Literal("1"),
        "How many requests a permit allows if the PDP sends no `max_uses`. With 1, every request queries the PDP",
    ),
    ("NEGATIVE_CACHE_TTL_S", Literal("0"), "How long a denial by the PDP is cached"),
    (
        "SECRETS_STORE",
        Words("in memory"),
        "Where processes share permits and used proofs: `openbao+kv2://mount/prefix`. Callers must not have access to this mount",
    ),
];

const AUDIT: &[Row] = &[
    (
        "TENANT_SALT SECRET_TENANT_SALT",
        Words("random per process"),
        "The key for hashing references in the audit log, at least 16 bytes. Required in production, and with authentication if `ENVIRONMENT` is unset",
    ),
    (
        "AUDIT_REQUIRED",
        Words("`true` if `secrets-api` has an `AUDIT_FILE` other than standard output or error; otherwise `false`"),
        "Rejects requests (503 `AUDIT_FAILED`) and fails `/readyz` while the audit log can't be written",
    ),
    ("AUDIT_SAMPLE_CACHE_HIT_N", Literal("1"), "Logs only every Nth request that a cached permit allows"),
    ("TENANT_ID", Literal("dev"), "The tenant ID in the audit log"),
];

const PROVIDERS: &[Row] = &[
    ("FILE_MOUNT_PATH", Literal("/run/secrets"), "The directory for `file:` pointers"),
    (
        "FILE_ALLOWED_NAMES",
        Words("none"),
        "The files that may be served, comma-separated: `name` or `store:name`. Unix only",
    ),
    ("YAML_VAULT_PATH", Words("none"), "The secrets file for `yaml://`. Rejected in production"),
    ("VAULT_ENABLE_FALLBACK", Literal("false"), "Tries other providers if a read reaches no node or times out"),
    (
        "VAULT_FALLBACK_ORDER",
        Words("none"),
        "The fallback providers, comma-separated and named as in URIs: `hashicorp`, `yaml`",
    ),
];
