//! The settings. Their names are those that the product asks for, their limits those that it keeps to, and a setting that is
//! set to its default changes nothing. Only the meanings stand here.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Write;

use baokit_core::config::{Settings, SettingsBuilder};
use baokit_core::uri::Provider;

use crate::Table;
use crate::source::{cell, documented, read};

/// What counts where nothing is set.
enum Default {
    /// As it would be set.
    Value(&'static str),
    /// In words.
    Words(&'static str),
}

use Default::{Value, Words};

/// Variables, of which the first that is set counts; their options in code; the default; the meaning.
type Row = (&'static str, &'static str, Default, &'static str);

const CLUSTER: &[Row] = &[
    (
        "URL ADDR",
        "url urls",
        Words("required"),
        "The nodes of one cluster, separated by commas, 64 at most: `https://host:port`, with a path if a reverse proxy serves OpenBao below one, or `unix:///path`",
    ),
    (
        "AGENT_ADDR",
        "",
        Words("none"),
        "The address of an agent or proxy that adds its own token. It is used instead of all other addresses, except `OPENBAO_URL`",
    ),
    ("NAMESPACE", "namespace", Words("the root namespace"), "ASCII names, separated by slashes"),
    (
        "",
        "provider",
        Words("`openbao+kv2`"),
        "`hashicorp+kv2` for a client of Vault. In Rust: `Builder::new(Provider::HashiCorp)`",
    ),
];

const LOG_IN: &[Row] = &[
    ("TOKEN", "token", Words("none"), "The token. If an AppRole is set too, the AppRole is used"),
    ("ROLE_ID", "role_id", Words("none"), "AppRole: the role id"),
    ("SECRET_ID", "secret_id", Words("none"), "AppRole: the secret id"),
    (
        "AUTH_METHOD",
        "auth_method",
        Words("by what is set"),
        "`approle` (also without a secret id), `cert`, `jwt`, `kubernetes`, `token`, `userpass`, or `none` for an agent that adds its own token",
    ),
    (
        "AUTH_ROLE",
        "auth_role",
        Words("none"),
        "The role of `cert`, `jwt` and `kubernetes`; with `wrapped_secret_id`, the role that it must have been made for",
    ),
    (
        "AUTH_MOUNT AUTH_PATH",
        "auth_mount",
        Words("the method's name"),
        "Where the method is mounted, with or without `auth/`",
    ),
    ("AUTH_NAMESPACE", "auth_namespace", Words("that of the client"), "The namespace of the log-in"),
    (
        "TOKEN_FILE TOKEN_PATH",
        "token_file",
        Words("for `kubernetes` the pod's service account"),
        "A file with the JWT of `jwt` and `kubernetes`; without a method, a file with a token that an agent keeps fresh. `BAO_TOKEN_PATH` and `VAULT_TOKEN_PATH` are the CLI's token file: `kubernetes` ignores them with a warning, and so does `jwt` if `OPENBAO_ID_TOKEN` is set",
    ),
    ("ID_TOKEN", "id_token", Words("none"), "The JWT of `jwt`"),
    ("", "username password", Words("none"), "A user's name and password"),
    ("", "wrapped_secret_id", Words("none"), "AppRole: the wrapping token of the secret id, together with `role_id`"),
    (
        "",
        "inline",
        Words("false"),
        "Whether the credential is sent with every request, so that the server stores no token",
    ),
    (
        "",
        "revoke_on_close",
        Words("false"),
        "Whether closing the client revokes a token that it got by a log-in. In Rust and Swift: `log_out`, `logOut`",
    ),
];

const CACHE: &[Row] = &[
    ("", "cache_ttl", Words("no cache"), "How long a secret is cached: 1 s to a day"),
    (
        "",
        "cache_stale_if_error",
        Words("0"),
        "How much longer it is served while the cluster can't be reached, is sealed or has no leader: up to a day",
    ),
];

const TLS: &[Row] = &[
    (
        "CACERT CACERT_BYTES CAPATH REQUESTS_CA_BUNDLE SSL_CERT_FILE",
        "ca_path ca_pem",
        Words("the system's authorities"),
        "The private CA: a file or folder; in `OPENBAO_CACERT_BYTES` and `ca_pem` PEM text",
    ),
    (
        "CLIENT_CERT CLIENT_CERT_BYTES",
        "client_certificate_pem",
        Words("none"),
        "The client certificate: a file; in `OPENBAO_CLIENT_CERT_BYTES` and in code PEM text. It may contain the key too, before or after the certificate",
    ),
    (
        "CLIENT_KEY CLIENT_KEY_BYTES",
        "client_key_pem",
        Words("the key in the certificate's file or text"),
        "The key of the client certificate: a file; in `OPENBAO_CLIENT_KEY_BYTES` and in code PEM text",
    ),
    ("TLS_SERVER_NAME", "tls_server_name", Words("the host of the URL"), "The name in the nodes' certificates"),
    (
        "VERIFY_SSL SKIP_VERIFY",
        "verify_tls",
        Value("true"),
        "Whether certificates are verified; `OPENBAO_SKIP_VERIFY` says the opposite, and also accepts `t` and `f`",
    ),
    (
        "PROXY_ADDR HTTP_PROXY",
        "proxy",
        Words("none"),
        "An HTTP proxy on the way to the nodes: `http://host:port` or `http://user:password@host:port`. `HTTP_PROXY` and `HTTPS_PROXY` are ignored",
    ),
];

const LOAD: &[Row] = &[
    (
        "TIMEOUT CLIENT_TIMEOUT",
        "timeout",
        Value("30s"),
        "The deadline of a whole operation, with log-in, retries and waiting. `OPENBAO_CLIENT_TIMEOUT=0` selects the default, as in OpenBao's Go client",
    ),
    (
        "TOKEN_RENEWAL_THRESHOLD",
        "renewal_threshold",
        Value("600s"),
        "How long before its end a token from a log-in is renewed; at most a third of its lease. A token that was given is renewed in the middle of its lease, and never with 0",
    ),
    (
        "MAX_CONCURRENT_OPERATIONS",
        "max_concurrent",
        Value("50"),
        "How many operations run at once. Others wait, within their deadline. Processes that read one secret may have [64 together](consistency.md#many-requests-for-one-secret)",
    ),
    (
        "POOL_SIZE",
        "pool_size",
        Words("as many as operations run at once"),
        "Idle connections that are kept for each node. JavaScript ignores it",
    ),
];

const TENANT: &[Row] = &[
    (
        "TENANT_ALLOWED_MOUNTS",
        "allowed_mounts",
        Words("none: all URIs are refused"),
        "The mounts that URIs may name, separated by commas. A mount may have several segments, such as `team/kv`; `*`, `sys`, `auth`, `identity` and `cubbyhole` are refused. For providers that a program adds to the Secrets API: `azure:vault`, `db:credentials`",
    ),
    ("TENANT_ID", "tenant_id", Value("dev"), "The tenant that errors name, 1 to 128 bytes"),
    (
        "SECRET_URI_ACCEPT_LEGACY",
        "accept_legacy",
        Value("false"),
        "Whether URIs with double slashes or surrounding white space are accepted; see [URIs](uris.md#old-uris)",
    ),
];

const ENFORCED: &[Row] = &[
    (
        "SECRETS_API_REQUIRE_AUTH",
        "",
        Value("false"),
        "**Authentication**: callers need an access token. Needs `OIDC_ISSUER` or `AUTH_JWKS_URL`",
    ),
    (
        "SECRETS_ENFORCE_SCOPES",
        "",
        Value("false"),
        "**Scopes**: the token needs the scope of the operation. Requests without a token are refused",
    ),
    ("ENABLE_AUTHORIZATION", "", Value("false"), "**PDP**: a policy decision point is asked. Needs `PDP_URL`"),
    (
        "SECRETS_POLICY",
        "",
        Words("none"),
        "**Rules**: a YAML file that says who may do what, or its rules in JSON. Whoever isn't in it may do nothing",
    ),
    (
        "ENVIRONMENT",
        "",
        Words("`dev`"),
        "Any value but `dev` and `test` demands `TENANT_SALT` and one of the three before, and refuses `yaml://`",
    ),
];

const TOKENS: &[Row] = &[
    (
        "OIDC_ISSUER",
        "",
        Words("none"),
        "The issuer of the access tokens, exactly as in their claim `iss`; or several, separated by commas",
    ),
    (
        "AUTH_JWKS_URL",
        "",
        Words("found by discovery"),
        "The address of the issuer's keys. Without `OIDC_ISSUER`, `iss` isn't checked",
    ),
    (
        "AUTH_JWKS_TTL_S",
        "",
        Value("1h"),
        "How long the last known keys of an issuer stay valid while it can't be reached, 60 s at least",
    ),
    (
        "AUTH_ALLOW_HTTP",
        "",
        Words("`true` where `ENVIRONMENT` is set to `dev` or `test`"),
        "Whether issuers and PDP may be on other machines without TLS",
    ),
    (
        "SECRETS_AUDIENCE",
        "",
        Value("crud.secrets"),
        "The audience of access tokens; or several, separated by commas. Tokens without `aud` are accepted, except those of the type `at+jwt`",
    ),
    (
        "SECRETS_SCOPE_CLAIMS",
        "",
        Value("scope,scp"),
        "The claims whose values count as scopes: `roles`, `realm_access.roles`",
    ),
    ("SECRETS_SCOPE_MAP", "", Words("none"), "Other names of scopes, separated by commas: `vault-reader=secrets.read`"),
    (
        "INBOUND_AUTH_MODE",
        "",
        Value("bearer"),
        "What a token must be bound to: nothing (`bearer`), a DPoP key (`dpop`), a client certificate (`mtls`), or one of the two (`bound`). All but `bearer` need `SECRETS_API_REQUIRE_AUTH`. If a token is bound, the binding is always checked",
    ),
    (
        "SECRETS_PUBLIC_URL",
        "",
        Words("none: proofs are refused"),
        "The addresses at which callers find the service, separated by commas; a DPoP proof names one of them. `INBOUND_AUTH_MODE=dpop` needs it",
    ),
    (
        "SECRETS_ALLOWED_ORIGINS",
        "",
        Words("none"),
        "The web pages that may call the API from a browser (CORS), separated by commas: `https://app.example`",
    ),
    (
        "FORWARDED_CLIENT_CERT_HEADER",
        "",
        Words("none"),
        "The header in which a proxy forwards the client's certificate. Needs `TRUSTED_PROXY_CIDRS`",
    ),
    (
        "TRUSTED_PROXY_CIDRS",
        "",
        Words("none"),
        "The proxies from which that header is accepted, and `X-Workflow-Run-Id`, `X-Node-Id` and `X-System-Id`. They must set or remove all of these, and only they may reach the service",
    ),
    (
        "ANTI_REPLAY_TTL_S",
        "",
        Value("0"),
        "Above 0, an access token can be used only once in this time. Outside development it needs `SECRETS_STORE`",
    ),
    (
        "REQUESTS_CA_BUNDLE SSL_CERT_FILE",
        "",
        Words("the system's authorities"),
        "A file with the CA of the issuer and the PDP",
    ),
];

const PDP: &[Row] = &[
    ("PDP_URL", "", Words("none"), "The base URL of the PDP"),
    (
        "PDP_TOKEN",
        "",
        Words("none"),
        "The bearer token for the PDP, or the whole header `Authorization`: `Basic …`. Or set the next three, and the service gets a token by client credentials (OAuth 2.0)",
    ),
    ("PDP_CLIENT_ID", "", Words("none"), "The client's id"),
    ("PDP_CLIENT_SECRET", "", Words("none"), "The client's secret"),
    ("PDP_TOKEN_URL", "", Words("none"), "The issuer's token end point"),
    ("PDP_TOKEN_SCOPE", "", Words("none"), "The scopes to ask for there, separated by spaces"),
    ("PDP_TOKEN_AUDIENCE", "", Words("none"), "The audience to ask for there"),
    (
        "PDP_SUBJECT_CLAIMS",
        "",
        Words("none"),
        "The claims of the caller's token that the PDP gets as `subject.properties`, separated by commas, such as `groups`",
    ),
    (
        "PDP_RESOURCE_ID",
        "",
        Value("uri"),
        "What the PDP gets as the id of a secret: its URI (`uri`), or the hash of that in hexadecimal (`sha256`)",
    ),
    ("GRANT_TTL_DEFAULT", "", Value("300s"), "How long a permit lasts if the PDP sends no `ttl_seconds`"),
    (
        "GRANT_MAX_USES_DEFAULT",
        "",
        Value("1"),
        "How many requests a permit allows if the PDP sends no `max_uses`. With 1, the PDP is asked for every request",
    ),
    ("NEGATIVE_CACHE_TTL_S", "", Value("0"), "How long a denial is stored"),
    (
        "SECRETS_STORE",
        "",
        Words("in memory"),
        "`openbao+kv2://mount/prefix`: there, several processes share permits and used proofs. Callers must not be allowed to use this mount",
    ),
];

const AUDIT: &[Row] = &[
    (
        "TENANT_SALT SECRET_TENANT_SALT",
        "",
        Words("random for each process"),
        "The key of the references in the audit, 16 bytes at least",
    ),
    (
        "AUDIT_REQUIRED",
        "",
        Value("false"),
        "Whether requests are refused (503 `AUDIT_FAILED`) while the audit can't be written. Otherwise they go on",
    ),
    ("AUDIT_SAMPLE_CACHE_HIT_N", "", Value("1"), "Only every Nth request that a stored permit allows is recorded"),
    ("TENANT_ID", "", Value("dev"), "The tenant in the audit"),
];

const PROVIDERS: &[Row] = &[
    ("FILE_MOUNT_PATH", "", Value("/run/secrets"), "The folder of `file:` pointers"),
    (
        "FILE_ALLOWED_NAMES",
        "",
        Words("none"),
        "The files that may be served, separated by commas: `name`, or `store:name`",
    ),
    ("YAML_VAULT_PATH", "", Words("none"), "The file with the secrets of `yaml://`, in development only"),
    (
        "VAULT_ENABLE_FALLBACK",
        "",
        Value("false"),
        "Whether other providers are tried if a read reaches no node or gets no answer in time",
    ),
    (
        "VAULT_FALLBACK_ORDER",
        "",
        Words("none"),
        "These providers, separated by commas and named as in URIs: `hashicorp`, `yaml`",
    ),
];

type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The client's settings as text, or none if they are refused.
fn client(lookup: Lookup<'_>) -> Option<String> {
    let needed = |key: &str| match key {
        "OPENBAO_URL" => Some("https://openbao.example".to_owned()),
        "OPENBAO_TOKEN" => Some("token".to_owned()),
        _ => None,
    };
    let settings = Settings::from_lookup(Provider::OpenBao, |key| lookup(key).or_else(|| needed(key)));
    settings.ok().map(|settings| format!("{:?}", settings.describe()))
}

/// The same of the service.
fn service(lookup: Lookup<'_>) -> Option<String> {
    let switched_on = |key: &str| match key {
        "PDP_URL" => Some("https://pdp.example".to_owned()),
        "VAULT_FALLBACK_ORDER" => Some("yaml".to_owned()),
        _ => None,
    };
    let settings = baokit_service::Settings::from_lookup(|key| lookup(key).or_else(|| switched_on(key)));
    settings.ok().map(|settings| format!("{settings:?}"))
}

/// A group of settings, and what reads them.
struct Reader {
    read: fn(Lookup<'_>) -> Option<String>,
    /// All variables that are asked for.
    asked: BTreeSet<String>,
}

impl Reader {
    /// Finds out what is asked for if only these variables are set.
    fn new(read: fn(Lookup<'_>) -> Option<String>, set: [(&str, &str); 2]) -> Self {
        let asked = RefCell::new(BTreeSet::new());
        read(&|key| {
            asked.borrow_mut().insert(key.to_owned());
            set.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned())
        });
        // A file's byte-order mark may have become a part of its first variable.
        let asked = asked.into_inner().into_iter().filter(|key| !key.starts_with('\u{feff}')).collect();
        Self { read, asked }
    }

    /// The names of a variable: with each prefix, or without any.
    fn names(&self, variable: &str) -> Vec<String> {
        let prefixed = ["OPENBAO_", "BAO_", "VAULT_"].map(|prefix| format!("{prefix}{variable}"));
        let names: Vec<_> = prefixed.into_iter().filter(|name| self.asked.contains(name)).collect();
        if names.is_empty() { vec![variable.to_owned()] } else { names }
    }

    fn with(&self, variable: &str, value: &str) -> Option<String> {
        let name = &self.names(variable)[0];
        (self.read)(&|key| (key == name).then(|| value.to_owned()))
    }

    /// The least and the greatest number or time that a variable takes; empty for others.
    fn limits(&self, variable: &str) -> String {
        let takes = |value: &str| self.with(variable, value).is_some();
        if !takes("1") || takes("true") {
            return String::new();
        }
        let (mut most, mut too_much) = (1_u64, 1 << 40);
        while most + 1 < too_much {
            let middle = most.midpoint(too_much);
            *(if takes(&middle.to_string()) { &mut most } else { &mut too_much }) = middle;
        }
        let is_time = takes("1s");
        let least = match () {
            () if takes("0") => "0",
            () if is_time => "above 0, up",
            () => "1",
        };
        format!(" ({least} to {})", if is_time { time(most) } else { grouped(most) })
    }

    fn table(&self, rows: &[Row], languages: &[(&str, Vec<String>)]) -> String {
        let (head, line) = if languages.is_empty() { ("", "") } else { (" option |", "---|") };
        let mut table = format!("| variable |{head} meaning | default (limits) |\n|---|{line}---|---|\n");
        for (variables, options, default, meaning) in rows {
            let names = variables.split_whitespace().map(|variable| format!("`{}`", self.names(variable)[0]));
            let names = names.collect::<Vec<_>>().join(", else ");
            let options =
                if languages.is_empty() { String::new() } else { format!(" {} |", in_code(options, languages)) };
            let first = variables.split(' ').next().unwrap();
            let default = match default {
                Words(words) => (*words).to_owned(),
                Value(value) => {
                    assert_eq!(
                        self.with(first, value),
                        (self.read)(&|_| None),
                        "{value} is not the default of {first}"
                    );
                    format!("`{value}`")
                }
            };
            let limits = if first.is_empty() { String::new() } else { self.limits(first) };
            writeln!(table, "| {names} |{options} {meaning} | {default}{limits} |").unwrap();
        }
        table
    }
}

fn time(seconds: u64) -> String {
    let (count, unit) = if seconds < 86_400 { (seconds / 3600, "hour") } else { (seconds / 86_400, "day") };
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(|group| std::str::from_utf8(group).unwrap()).collect();
    groups.join(",")
}

/// Options as Python has them, and the languages that lack them.
fn in_code(options: &str, languages: &[(&str, Vec<String>)]) -> String {
    let cells = options.split_whitespace().map(|option| {
        let lacking = languages.iter().filter(|(_, known)| !known.iter().any(|it| it == option));
        lacking.fold(format!("`{option}`"), |text, (name, _)| format!("{text}, not in {name}"))
    });
    cells.collect::<Vec<_>>().join(", ")
}

/// The options of a language: what stands before `mark` in the lines after `begin`, up to `end`.
fn options(file: &str, begin: &str, end: &str, mark: &str) -> Vec<String> {
    let text = read(file);
    let block = text.split_once(begin).unwrap().1.split_once(end).unwrap().0;
    let names = block.lines().filter_map(|line| Some(line.split_once(mark)?.0.trim()));
    let names = names.filter(|name| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_'));
    names.map(crate::source::snake_case).collect()
}

pub fn tables() -> Vec<Table> {
    let kotlin = "bindings/uniffi/kotlin/src/main/kotlin/org/baokit/Client.kt";
    let languages = [
        ("Python", options("python/python/baokit/_settings.py", "class Settings(", "\nclass ", ":")),
        ("JavaScript", options("wasm/npm/index.d.ts", "interface Options {", "\n}", "?:")),
        ("Kotlin", options(kotlin, "public constructor(", ") : this(", ":")),
    ];
    // What is set but empty counts as unset, so that the aliases are asked for too.
    let client = Reader::new(client, [("OPENBAO_URL", ""), ("OPENBAO_TOKEN", "")]);
    let mut service = Reader::new(service, [("ENABLE_AUTHORIZATION", "true"), ("VAULT_ENABLE_FALLBACK", "true")]);
    // What the host and the store read beside them.
    for file in ["bindings/native/src/service/native.rs", "core/service/src/policy/store/any.rs"] {
        let text = read(file);
        let is_name = |text: &&str| text.len() > 4 && text.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        service.asked.extend(text.split('"').skip(1).step_by(2).filter(is_name).map(str::to_owned));
    }

    let of_client = [
        ("cluster", CLUSTER),
        ("log-in", LOG_IN),
        ("tls", TLS),
        ("load", LOAD),
        ("tenant", TENANT),
        ("cache-options", CACHE),
    ];
    let of_service =
        [("enforced", ENFORCED), ("tokens", TOKENS), ("pdp", PDP), ("audit", AUDIT), ("providers", PROVIDERS)];
    let told = |tables: &[(&str, &[Row])], place: fn(&Row) -> &'static str| -> Vec<&'static str> {
        tables.iter().flat_map(|(_, rows)| rows.iter().flat_map(move |row| place(row).split_whitespace())).collect()
    };
    for (name, known) in &languages {
        let told = told(&of_client, |row| row.1);
        // Functions are no settings.
        let functions = ["fetch", "token_from"];
        let missing: Vec<_> =
            known.iter().map(String::as_str).filter(|it| !told.contains(it) && !functions.contains(it)).collect();
        assert!(missing.is_empty(), "no row has these options of {name}: {missing:?}");
    }
    let without_effect = without_effect(&client, &told(&of_client, |row| row.0));
    let asked: Vec<_> = service.asked.iter().map(String::as_str).collect();
    let mut names = told(&of_service, |row| row.0);
    names.sort_unstable();
    assert_eq!(names, asked, "the rows, and what the service asks for");

    let mut tables: Vec<Table> = of_client.iter().map(|(name, rows)| (*name, client.table(rows, &languages))).collect();
    tables.extend(of_service.iter().map(|(name, rows)| (*name, service.table(rows, &[]))));
    tables.extend([
        ("without-effect", without_effect),
        ("cache", cache()),
        ("warnings", warnings()),
        ("secrets-api", program()),
    ]);
    tables
}

/// The variables that the client asks for only to say what counts instead. All others are in rows.
fn without_effect(client: &Reader, told: &[&str]) -> String {
    let mut found = BTreeSet::new();
    for name in &client.asked {
        let (prefix, rest) = name.split_once('_').unwrap();
        if told.contains(&name.as_str()) || (["OPENBAO", "BAO", "VAULT"].contains(&prefix) && told.contains(&rest)) {
            continue;
        }
        let set = |key: &str| (key == name).then(|| "7".to_owned());
        let builder =
            SettingsBuilder::from_lookup(Provider::OpenBao, set).url("https://openbao.example").token("token");
        let settings = builder.build().unwrap();
        let text = settings.warnings().first().unwrap_or_else(|| panic!("no row has {name}")).text();
        let (_, instead) = text.split_once("has no effect: ").unwrap();
        found.insert(format!("| `BAO_{rest}` | {instead} |\n"));
    }
    for variable in told {
        assert!(client.names(variable).iter().all(|name| client.asked.contains(name)), "nobody asks for {variable}");
    }
    "| variable | instead |\n|---|---|\n".to_owned() + &found.into_iter().collect::<String>()
}

/// The settings of the cache, as their documentation has them.
fn cache() -> String {
    let text = read("core/src/config/cache.rs");
    let mut table = "| `CacheConfig` | meaning, default and limits |\n|---|---|\n".to_owned();
    for (docs, line) in documented(&text, "    ") {
        if let Some((name, _)) = line.strip_prefix("pub const fn ").and_then(|line| line.split_once('(')) {
            writeln!(table, "| `{name}` | {} |", cell(&docs.join(" "))).unwrap();
        }
    }
    table
}

fn warnings() -> String {
    let text = read("core/src/config/warning.rs");
    let codes = text.split_once("enum WarningCode {").unwrap().1.split_once("\n}").unwrap().0;
    let mut table = "| code | meaning |\n|---|---|\n".to_owned();
    for (docs, line) in documented(codes, "    ") {
        let code = crate::source::snake_case(line.trim_end_matches(',')).to_uppercase();
        writeln!(table, "| `{}` | {} |", code.trim_start_matches('_'), cell(&docs.join(" "))).unwrap();
    }
    table
}

/// The settings that the program `secrets-api` has besides: its help lists them.
fn program() -> String {
    let text = read("cli/secrets-api/src/main.rs");
    let help = text.split_once("const HELP: &str = \"").unwrap().1.split_once("\";").unwrap().0;
    let mut rows: Vec<(&str, String)> = Vec::new();
    for line in help.lines().filter_map(|line| line.strip_prefix("  ")) {
        match line.split_once("  ") {
            Some((names, meaning)) if !names.is_empty() => rows.push((names, meaning.trim().to_owned())),
            _ => {
                if let Some((_, meaning)) = rows.last_mut() {
                    *meaning = format!("{meaning} {}", line.trim())
                }
            }
        }
    }
    let rows = rows.iter().map(|(names, meaning)| format!("| `{}` | {meaning} |\n", names.replace(", ", "`, `")));
    "| variable | meaning and default |\n|---|---|\n".to_owned() + &rows.collect::<String>()
}
