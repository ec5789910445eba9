//! Settings behaviour that the shared vectors don't cover: the builder, origins and redaction.

#![allow(clippy::unwrap_used)]

use std::convert::Infallible;
use std::time::Duration;

use baokit_core::config::{
    CacheConfig, Credential, JwtSource, Origin, Pem, Proxy, SERVICE_ACCOUNT_TOKEN, Scheme, Settings, SettingsBuilder,
    WarningCode, parse,
};
use baokit_core::uri::Provider;
use baokit_core::{Code, Error};
use secrecy::{ExposeSecret, SecretString};

const URL: &str = "https://bao.example:8200";
const PEM: &str = "-----BEGIN CERTIFICATE----- canary";

fn builder() -> SettingsBuilder {
    Settings::builder(Provider::OpenBao).urls([URL]).credential(Credential::token("canary-token"))
}

fn build_error(builder: SettingsBuilder) -> Error {
    builder.build().unwrap_err()
}

#[test]
fn setters_are_equivalent_to_variables_and_override_them() {
    let lookup = |key: &str| match key {
        "OPENBAO_URL" => Some(URL.to_owned()),
        "OPENBAO_TOKEN" => Some("canary-token".to_owned()),
        "VAULT_TIMEOUT" => Some("12".to_owned()),
        "TENANT_ALLOWED_MOUNTS" => Some("secret".to_owned()),
        _ => None,
    };
    let found = Settings::from_lookup(Provider::OpenBao, lookup).unwrap();
    let built = builder().timeout(Duration::from_secs(12)).allowed_mounts(["secret"]).build().unwrap();
    assert_eq!(found.describe(), built.describe());
    assert_eq!(
        format!("{:?} {:?}", found.credential(), found.tls()),
        format!("{:?} {:?}", built.credential(), built.tls())
    );
    let overruled = SettingsBuilder::from_lookup(Provider::OpenBao, lookup).urls(["https://another.example"]);
    let overruled = overruled.build().unwrap();
    assert_eq!((overruled.nodes()[0].as_str(), overruled.deadline().as_secs()), ("https://another.example:443", 12));
}

#[test]
fn credential_of_another_server_applies_to_an_address_from_code() {
    let variables =
        [("OPENBAO_URL", "https://a.example"), ("VAULT_ADDR", "https://b.example"), ("VAULT_TOKEN", "variable")];
    let lookup = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    let builder = || SettingsBuilder::from_lookup(Provider::OpenBao, lookup);
    let error = build_error(builder());
    assert!(error.code() == Code::MissingSetting && error.to_string().contains("https://b.example"), "{error}");

    let token = |builder: SettingsBuilder| match builder.url("https://c.example").build().unwrap().credential() {
        Some(Credential::Token(token)) => token.expose_secret().to_owned(),
        _ => String::new(),
    };
    assert_eq!(token(builder()), "variable");
    assert_eq!(token(builder().credential(Credential::token("code"))), "code");
    assert_eq!(token(with_options(builder(), &[("token", "option")])), "option");
}

#[test]
fn first_invalid_setting_is_reported() {
    let error = build_error(builder().pool_size(0).max_concurrent(0).urls(["x"]));
    assert_eq!(error.subject(), Some("pool_size"));
}

#[test]
fn debug_output_redacts_credentials() {
    let pem = || Pem::Text(SecretString::from("-----BEGIN PRIVATE KEY----- canary"));
    let builder = builder()
        .credential(Credential::app_role("canary-role", "canary-secret").unwrap())
        .ca(pem())
        .client_certificate(pem(), pem());
    assert!(!format!("{builder:?}").contains("canary"));
    let settings = builder.build().unwrap();
    assert!(!format!("{settings:?} {:#?}", settings.credential()).contains("canary"));
    assert!(!format!("{:?}", Credential::token("canary")).contains("canary"));
}

#[test]
fn warnings_name_their_keys() {
    let lookup = |key: &str| {
        let value = match key {
            "VAULT_ADDR" => "http://bao.example:8200",
            "BAO_TOKEN" => "canary-token",
            "VAULT_ROLE_ID" | "VAULT_SECRET_ID" => "canary-role",
            "OPENBAO_VERIFY_SSL" => "no",
            _ => return None,
        };
        Some(value.to_owned())
    };
    let settings = Settings::from_lookup(Provider::OpenBao, lookup).unwrap();
    let codes = [
        (WarningCode::TokenIgnored, "BAO_TOKEN"),
        (WarningCode::PlainHttp, "VAULT_ADDR"),
        (WarningCode::TlsNotVerified, "OPENBAO_VERIFY_SSL"),
    ];
    assert_eq!(settings.warnings().len(), codes.len());
    for (warning, (code, key)) in settings.warnings().iter().zip(codes) {
        assert_eq!(warning.code(), code);
        assert!(warning.text().contains(key), "{warning}");
        assert!(!warning.to_string().contains("canary"));
    }
}

fn text(text: &str) -> Option<String> {
    Some(text.to_owned())
}

/// Sets options by name, in order, as a binding does.
fn with_options(builder: SettingsBuilder, options: &[(&str, &str)]) -> SettingsBuilder {
    options.iter().fold(builder, |builder, (name, value)| builder.option(name, value))
}

fn without_variables(provider: Option<&str>) -> SettingsBuilder {
    SettingsBuilder::from_environment(provider, |_| Ok::<_, Infallible>(None)).unwrap()
}

/// The minimal valid options, so that tests can vary one at a time.
const MINIMAL: &[(&str, &str)] = &[("url", URL), ("token", "canary-token")];

fn given(options: &[(&str, &str)]) -> SettingsBuilder {
    with_options(without_variables(None), options)
}

#[test]
fn options_are_equivalent_to_setters() {
    let options = [
        ("url", URL),
        ("token", "canary-token"),
        ("role_id", "role"),
        ("secret_id", "canary"),
        ("namespace", "/team/"),
        ("ca_pem", PEM),
        ("client_certificate_pem", PEM),
        ("client_key_pem", PEM),
        ("verify_tls", "false"),
        ("timeout", "2.5"),
        ("renewal_threshold", "0"),
        ("pool_size", "3"),
        ("max_concurrent", "4"),
        ("tenant_id", "acme"),
        ("accept_legacy", "true"),
    ];
    let given = with_options(without_variables(Some("HashiCorp+KV2")), &options).allowed_mounts(["secret"]);
    let pem = || Pem::Text(PEM.into());
    let built = Settings::builder(Provider::HashiCorp)
        .urls([URL])
        .credential(Credential::app_role("role", "canary").unwrap())
        .namespace("team")
        .ca(pem())
        .client_certificate(pem(), pem())
        .verify_tls(false)
        .timeout(Duration::from_millis(2500))
        .renewal_threshold(Duration::ZERO)
        .pool_size(3)
        .max_concurrent(4)
        .tenant_id("acme")
        .allowed_mounts(["secret"])
        .accept_legacy(true);
    let (given, built) = (given.build().unwrap(), built.build().unwrap());
    assert_eq!(given.describe(), built.describe());
    assert_eq!(format!("{:?}", given.tenant()), format!("{:?}", built.tenant()));
}

#[test]
fn options_override_lookup_and_lookup_errors_are_returned() {
    let lookup = |key: &str| match key {
        "OPENBAO_URL" => Ok(text("https://another.example")),
        "OPENBAO_TOKEN" | "OPENBAO_ROLE_ID" | "OPENBAO_SECRET_ID" => Ok(text("canary-token")),
        "VAULT_TIMEOUT" => Ok(text("12")),
        "VAULT_POOL_SIZE" | "VAULT_NAMESPACE" => Err(key.to_owned()),
        _ => Ok(None),
    };
    let healthy = |key: &str| lookup(key).or(Ok::<_, Infallible>(None));
    let settings = with_options(SettingsBuilder::from_environment(None, healthy).unwrap(), MINIMAL).build().unwrap();
    assert_eq!((settings.nodes()[0].as_str(), settings.deadline().as_secs()), ("https://bao.example:8200", 12));
    assert!(matches!(settings.credential(), Some(Credential::Token(_))));
    // No `TokenIgnored` warning: only the token from the lookup was ignored, not the explicit one.
    assert!(settings.warnings().is_empty());
    assert_eq!(SettingsBuilder::from_environment(None, lookup).unwrap_err(), "VAULT_NAMESPACE");
}

#[test]
fn invalid_setting_error_names_setting_as_caller_spelled_it() {
    let in_code: [(SettingsBuilder, &str); 7] = [
        (builder().urls(["bao.example"]), "urls"),
        (builder().credential(Credential::token("")), "token"),
        (builder().credential(Credential::app_role("canary\n", "canary").unwrap()), "role_id"),
        (builder().ca(Pem::Text("canary".into())), "ca"),
        (builder().client_certificate(Pem::File("/c".into()), Pem::File(String::new())), "client_certificate key"),
        (builder().timeout(Duration::ZERO), "timeout"),
        (builder().max_concurrent(100_001), "max_concurrent"),
    ];
    let option = |name, value| given(MINIMAL).option(name, value);
    let seconds = |name, seconds| given(MINIMAL).option(name, &parse::seconds_text(seconds));
    let by_name: [(SettingsBuilder, &str); 25] = [
        (given(MINIMAL).urls([URL]), "urls"),
        (option("url", "canary"), "url"),
        (builder().urls([URL, "canary"]), "urls, entry 2"),
        (option("token", "canary\n"), "token"),
        (option("role_id", "canary"), "secret_id"),
        (option("secret_id", "canary"), "role_id"),
        (option("role_id", "canary").option("secret_id", ""), "secret_id"),
        (option("namespace", "a//canary"), "namespace"),
        (option("ca_pem", "canary"), "ca_pem"),
        (option("client_certificate_pem", PEM), "client_key_pem"),
        (option("client_key_pem", PEM), "client_certificate_pem"),
        (option("client_certificate_pem", PEM).option("client_key_pem", "canary"), "client_key_pem"),
        (seconds("timeout", 0.0), "timeout"),
        (seconds("timeout", -1.0), "timeout"),
        (seconds("timeout", f64::NAN), "timeout"),
        (seconds("timeout", f64::INFINITY), "timeout"),
        (seconds("timeout", 86_400.5), "timeout"),
        (seconds("renewal_threshold", -1.0), "renewal_threshold"),
        (seconds("renewal_threshold", 1e30), "renewal_threshold"),
        (option("pool_size", "0"), "pool_size"),
        (option("pool_size", "-1"), "pool_size"),
        (option("pool_size", "1.5"), "pool_size"),
        (option("max_concurrent", "1000000000000000000000000000000"), "max_concurrent"),
        (option("max_concurrent", "NaN"), "max_concurrent"),
        (option("max_concurrent", "inf"), "max_concurrent"),
    ];
    for (builder, name) in by_name.into_iter().chain(in_code) {
        let error = build_error(builder);
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(name)), "{error}");
        assert!(!error.to_string().contains("canary"), "{error}");
    }
    for timeout in [0.0, -1.0, 1e30, f64::INFINITY, f64::NAN] {
        let error = build_error(seconds("timeout", timeout));
        assert!(error.to_string().contains("at most 86400"), "{timeout}: {error}");
    }
    let provider = |name| build_error(with_options(without_variables(Some(name)), MINIMAL)).code();
    assert_eq!(provider("openbao+kv1"), Code::UnsupportedEngine);
    assert_eq!(provider("yaml"), Code::UnsupportedEngine);
    assert_eq!(provider(""), Code::InvalidUri);
    assert_eq!(build_error(given(&[])).code(), Code::MissingSetting);
    assert_eq!(build_error(Settings::builder(Provider::OpenBao).urls([URL])).code(), Code::MissingSetting);
    assert_eq!(build_error(builder().urls(Vec::<String>::new())).code(), Code::MissingSetting);
    assert_eq!(build_error(builder().tenant_id("")).subject(), Some("TENANT_ID"));
    assert_eq!(build_error(builder().allowed_mounts(["*"])).subject(), Some("allowed_mounts"));
    assert_eq!(Credential::app_role_at("../sys", "canary", "canary").unwrap_err().code(), Code::IllegalSegment);
}

#[test]
fn admit_prefix_honours_accept_legacy_and_allowed_mounts() {
    let settings = builder().allowed_mounts(["secret"]).accept_legacy(true).build().unwrap();
    let admit = |text| settings.admit_prefix(text);
    assert_eq!(admit("openbao+kv2://secret/app/").unwrap().prefix().as_str(), "openbao+kv2://secret/app/");
    assert_eq!(admit(" openbao+kv2://secret//app/").unwrap().prefix().as_str(), "openbao+kv2://secret/app/");
    assert_eq!(admit("openbao+kv2://other/app/").unwrap_err().code(), Code::TenantMountMismatch);
    let strict = builder().allowed_mounts(["secret"]).build().unwrap();
    assert!(strict.admit_prefix(" openbao+kv2://secret/app/").is_err());
}

#[test]
fn origin_exposes_base_host_prefix_socket_and_port() {
    let parts = |text: &str| {
        let origin = Origin::parse(text).unwrap();
        assert_eq!(origin, origin.as_str().parse().unwrap());
        let owned = |text: &str| text.to_owned();
        assert_eq!(origin.scheme() == Scheme::Https, text.starts_with("https"));
        (owned(origin.base()), owned(origin.host()), owned(origin.prefix()), origin.socket().map(owned), origin.port())
    };
    let some = |base: &str, host: &str, prefix: &str, socket: Option<&str>, port| {
        (base.to_owned(), host.to_owned(), prefix.to_owned(), socket.map(str::to_owned), port)
    };
    assert_eq!(parts("https://a.example/"), some("https://a.example:443", "a.example", "", None, 443));
    assert_eq!(parts("https://a.example/x/y/"), some("https://a.example:443/x/y", "a.example", "/x/y", None, 443));
    assert_eq!(parts("http://[::1]:80/x:1"), some("http://[::1]:80/x:1", "[::1]", "/x:1", None, 80));
    let socket = "unix:///run/bao agent.sock";
    assert_eq!(parts(socket), some("http://localhost", "localhost", "", Some("/run/bao agent.sock"), 80));
    let is_loopback = |text| Origin::parse(text).unwrap().is_loopback();
    assert!(is_loopback(socket) && is_loopback("http://[::1]:8200") && !is_loopback("http://0.0.0.0:8200"));
}

#[test]
fn proxy_redacts_password() {
    let url = |text: &str| Proxy::parse(text).map(|proxy| proxy.url().expose_secret().to_owned()).ok();
    let proxy = Proxy::parse("http://ada:canary@proxy.example:3128/").unwrap();
    assert_eq!(
        (proxy.address().as_str(), format!("{proxy:?}").as_str()),
        ("http://proxy.example:3128", "Proxy(http://proxy.example:3128)")
    );
    assert_eq!(proxy.url().expose_secret(), "http://ada:canary@proxy.example:3128");
    assert_eq!(url("ada:p%2Fw@proxy").as_deref(), Some("http://ada:p%2Fw@proxy:80"));
    for wrong in
        ["", "http://", "http://proxy/path", "ada:p/w@proxy", "ada:p w@proxy", "unix:///proxy.sock", "socks5://proxy"]
    {
        assert_eq!(url(wrong), None, "{wrong}");
    }
}

#[test]
fn named_options_are_equivalent_to_setters() {
    let values = [("ca_path", "/ca"), ("tls_server_name", "bao.internal"), ("proxy", "http://proxy.example")];
    let configured = with_options(given(MINIMAL), &values).build().unwrap();
    assert_eq!((configured.tls().ca_setting(), configured.tls().server_name()), ("ca_path", Some("bao.internal")));
    let set = builder().ca(Pem::File("/ca".into())).tls_server_name("bao.internal").proxy("http://proxy.example");
    assert_eq!(configured.describe(), set.build().unwrap().describe());
    for (name, value) in [("ca_path", ""), ("tls_server_name", "a/b"), ("proxy", "ftp://canary"), ("colour", "canary")]
    {
        let error = build_error(given(MINIMAL).option(name, value));
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(name)));
        assert!(!error.to_string().contains("canary"));
    }
}

/// Returns the `Debug` output of the credential that `variables` configure, or the subject of the error.
fn credential_of(variables: &[(&str, &str)]) -> String {
    let lookup = |key: &str| {
        let set = variables.iter().find(|(name, _)| *name == key).map(|(_, value)| *value);
        set.or(if key == "OPENBAO_URL" { Some(URL) } else { None }).map(str::to_owned)
    };
    match Settings::from_lookup(Provider::OpenBao, lookup) {
        Ok(settings) => format!("{:?}", settings.credential().unwrap()),
        Err(error) => error.subject().unwrap().to_owned(),
    }
}

#[test]
fn environment_selects_auth_method() {
    let (method, role) = ("BAO_AUTH_METHOD", ("BAO_AUTH_ROLE", "app"));
    let cases: [(&[(&str, &str)], &str); 11] = [
        (&[(method, "Kubernetes"), role], "jwt([redacted])"),
        (&[(method, "kubernetes")], "OPENBAO_AUTH_ROLE"),
        (&[(method, "jwt"), role, ("BAO_TOKEN_FILE", "/run/jwt")], "jwt([redacted])"),
        (&[(method, "jwt"), role], "OPENBAO_TOKEN_FILE, with the JWT"),
        // The variable names that GitLab CI uses.
        (&[("VAULT_AUTH_ROLE", "ci"), ("VAULT_AUTH_PATH", "gitlab"), ("VAULT_ID_TOKEN", "canary")], "jwt([redacted])"),
        (&[(method, "cert")], "certificate"),
        (&[(method, "approle"), ("BAO_ROLE_ID", "canary")], "app_role([redacted])"),
        (&[("VAULT_TOKEN_FILE", "/run/token")], "TokenFile(\"/run/token\")"),
        (&[("BAO_TOKEN_PATH", "/run/token")], "TokenFile(\"/run/token\")"),
        (&[(method, "none")], "auto_auth"),
        (&[("BAO_TOKEN", "canary"), ("OPENBAO_AUTH_NAMESPACE", "/admin/")], "token([redacted]) in \"admin\""),
    ];
    for (variables, wanted) in cases {
        assert_eq!(credential_of(variables), wanted, "{variables:?}");
    }
}

#[test]
fn explicit_credential_overrides_environment() {
    type Pairs = &'static [(&'static str, &'static str)];
    let credential_of = |variables: Pairs, given: Pairs| {
        let lookup = |key: &str| {
            let found = variables.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
            Ok::<_, Infallible>(found)
        };
        let builder = SettingsBuilder::from_environment(None, lookup).unwrap().option("url", URL);
        let settings = with_options(builder, given).build().unwrap();
        assert!(settings.warnings().is_empty(), "{:?}", settings.warnings());
        format!("{:?}", settings.credential().unwrap())
    };
    let pod: Pairs = &[("OPENBAO_AUTH_METHOD", "kubernetes"), ("OPENBAO_AUTH_ROLE", "a"), ("OPENBAO_TOKEN", "canary")];
    let app_role: Pairs = &[("OPENBAO_ROLE_ID", "canary"), ("OPENBAO_SECRET_ID", "canary")];
    let elsewhere: Pairs = &[("OPENBAO_AUTH_MOUNT", "jwt"), ("OPENBAO_AUTH_NAMESPACE", "admin")];
    let (token, file): (Pairs, Pairs) = (&[("token", "canary")], &[("token_file", "/run/token")]);
    let cases: [(Pairs, Pairs, &str); 11] = [
        (pod, token, "token([redacted])"),
        (app_role, token, "token([redacted])"),
        (&[("OPENBAO_ROLE_ID", "canary")], token, "token([redacted])"),
        (&[("OPENBAO_SECRET_ID", "canary")], token, "token([redacted])"),
        (elsewhere, &[("role_id", "canary"), ("secret_id", "canary")], "app_role([redacted])"),
        (&[("OPENBAO_TOKEN", "canary")], file, "TokenFile(\"/run/token\")"),
        (app_role, file, "TokenFile(\"/run/token\")"),
        // The auth method is kept, since it determines how the file is used.
        (pod, file, "jwt([redacted])"),
        (&[("BAO_TOKEN_FILE", "/x"), ("BAO_AUTH_ROLE", "ci")], &[("id_token", "canary")], "jwt([redacted])"),
        (app_role, &[("auth_namespace", "admin")], "app_role([redacted]) in \"admin\""),
        (&[("OPENBAO_TOKEN", "canary")], &[("auth_method", "none")], "auto_auth"),
    ];
    for (variables, given, wanted) in cases {
        assert_eq!(credential_of(variables, given), wanted, "{variables:?} {given:?}");
    }
}

#[test]
fn error_points_out_stray_whitespace_or_comment() {
    for (variable, value, cause) in [
        ("OPENBAO_TIMEOUT", "30 ", "whitespace"),
        ("VAULT_VERIFY_SSL", "true ", "whitespace"),
        ("OPENBAO_NAMESPACE", " team", "whitespace"),
        ("OPENBAO_CACERT", "/ca.pem ", "whitespace"),
        ("OPENBAO_URL", "https://bao.example:8200 # prod", "comment"),
    ] {
        let lookup = |key: &str| match key {
            _ if key == variable => text(value),
            "OPENBAO_URL" => text(URL),
            "OPENBAO_TOKEN" => text("canary"),
            _ => None,
        };
        let error = Settings::from_lookup(Provider::OpenBao, lookup).unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(variable)));
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn inline_and_namespace_combine_with_credential_in_any_order() {
    let lookup = |key: &str| match key {
        "OPENBAO_URL" => text(URL),
        "BAO_ROLE_ID" | "BAO_SECRET_ID" => text("canary"),
        _ => None,
    };
    let settings = SettingsBuilder::from_lookup(Provider::OpenBao, lookup).inline().build().unwrap();
    assert_eq!(format!("{:?}", settings.credential().unwrap()), "Inline(app_role([redacted]))");
    assert_eq!(build_error(Settings::builder(Provider::OpenBao).urls([URL]).inline()).subject(), Some("inline"));
    // `inline` may also be set before the credential. Credentials that can't be sent inline are rejected.
    let either =
        Settings::builder(Provider::OpenBao).urls([URL]).inline().app_role("canary", "canary").build().unwrap();
    assert_eq!(format!("{:?}", either.credential().unwrap()), "Inline(app_role([redacted]))");
    let function = Settings::builder(Provider::OpenBao).urls([URL]).token_from(async || Ok::<_, &str>("canary"));
    assert_eq!(build_error(function.clone().option("inline", "true")).subject(), Some("inline"));
    let named = Settings::builder(Provider::OpenBao).urls([URL]).option("auth_namespace", "team");
    for either in [function.option("auth_namespace", "team"), named.token_from(async || Ok::<_, &str>("canary"))] {
        let settings = either.build().unwrap();
        assert_eq!(format!("{:?}", settings.credential().unwrap()), "token_from([redacted]) in \"team\"");
    }
    let last = builder().option("token_file", "/run/token").build().unwrap();
    assert_eq!(format!("{:?}", last.credential().unwrap()), "TokenFile(\"/run/token\")");
}

#[test]
fn options_configure_cache() {
    let build = |options: &[(&str, &str)]| with_options(given(MINIMAL), options).build();
    let (minute, hour) = (Duration::from_secs(60), Duration::from_secs(3600));
    let whole = CacheConfig::new(minute).stale_if_error(hour);
    for given in
        [[("cache_ttl", "60"), ("cache_stale_if_error", "1h")], [("cache_stale_if_error", "1h"), ("cache_ttl", "60")]]
    {
        assert_eq!(build(&given).unwrap().cache(), Some(&whole));
    }
    assert_eq!(build(&[]).unwrap().cache(), None);
    let refused =
        [("cache_ttl", "0", "cache_ttl"), ("cache_ttl", "2d", "cache_ttl"), ("cache_stale_if_error", "5", "cache_ttl")];
    for (name, value, subject) in refused {
        let error = build(&[(name, value)]).unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(subject)), "{name} {value}");
    }
}

#[test]
fn options_configure_userpass_wrapped_secret_id_and_inline() {
    type Pairs = &'static [(&'static str, &'static str)];
    let environment = |key: &str| match key {
        "OPENBAO_TOKEN" | "OPENBAO_ROLE_ID" => text("canary"),
        "OPENBAO_URL" => text(URL),
        "OPENBAO_AUTH_METHOD" => text("approle"),
        "OPENBAO_AUTH_MOUNT" => text("team"),
        _ => None,
    };
    let build = |given: Pairs| {
        let builder = SettingsBuilder::from_lookup(Provider::OpenBao, environment);
        given.iter().fold(builder, |builder, (name, value)| builder.option(name, value)).build()
    };
    let user: Pairs = &[("password", "canary"), ("username", "ada"), ("auth_mount", "people")];
    let Some(Credential::UserPass { mount, name, .. }) = build(user).unwrap().credential().cloned() else {
        panic!("expected a userpass credential")
    };
    assert_eq!((mount.wire(), name.wire()), ("people", "ada"));
    let wrapped: Pairs = &[("wrapped_secret_id", "canary"), ("role_id", "canary"), ("auth_role", "app")];
    let Some(Credential::WrappedAppRole { role, .. }) = build(wrapped).unwrap().credential().cloned() else {
        panic!("expected a wrapped secret ID")
    };
    assert_eq!(role.unwrap().wire(), "app");
    // The role ID and its mount may come from the environment.
    let Some(Credential::WrappedAppRole { mount, .. }) = build(&wrapped[..1]).unwrap().credential().cloned() else {
        panic!("expected a wrapped secret ID")
    };
    assert_eq!(mount.wire(), "team");
    let alone = given(&[("url", URL)]).option("wrapped_secret_id", "canary");
    assert_eq!(build_error(alone).subject(), Some("role_id"));
    let inline: Pairs = &[("inline", "true"), ("username", "ada"), ("password", "canary"), ("auth_method", "userpass")];
    assert!(matches!(build(inline).unwrap().credential(), Some(Credential::Inline(..))));
    let app_role: Pairs = &[("role_id", "canary"), ("secret_id", "canary"), ("inline", "false")];
    assert!(matches!(build(app_role).unwrap().credential(), Some(Credential::AppRole { .. })));

    let refused: [(Pairs, &str); 9] = [
        (&[("username", "ada"), ("password", "canary"), ("token_file", "/run/token")], "username"),
        (&[("username", "ada")], "password"),
        (&[("password", "canary")], "username"),
        (&[("username", "a/b"), ("password", "canary")], "username"),
        (&[("username", "ada"), ("password", "canary"), ("token", "canary")], "username"),
        (&[("username", "ada"), ("password", "canary"), ("auth_method", "jwt")], "username"),
        (&[("wrapped_secret_id", "canary token"), ("role_id", "canary")], "wrapped_secret_id"),
        (&[("wrapped_secret_id", "canary"), ("role_id", "canary"), ("secret_id", "canary")], "wrapped_secret_id"),
        (&[("token", "canary"), ("inline", "yes")], "inline"),
    ];
    for (given, subject) in refused {
        let error = build(given).unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(subject)), "{given:?}");
        assert!(!error.to_string().contains("canary"), "{error}");
    }
}

#[test]
fn role_id_without_secret_id_is_accepted_if_auth_method_is_approle() {
    let alone = || given(&[("url", URL), ("role_id", "canary")]);
    assert_eq!(build_error(alone()).subject(), Some("secret_id"));
    let settings = alone().option("auth_method", "approle").option("auth_mount", "team").build().unwrap();
    assert!(matches!(settings.credential(), Some(Credential::AppRoleId { mount, .. }) if mount.wire() == "team"));
    let none = given(&[("url", URL)]).option("auth_method", "none").build().unwrap();
    assert!(matches!(none.credential(), Some(Credential::AutoAuth)));
}

#[test]
fn mount_mismatch_error_names_option_or_variable_that_was_set() {
    let subject = |settings: Settings| {
        let error = settings.admit_prefix("openbao+kv2://other/").unwrap_err();
        assert_eq!(error.code(), Code::TenantMountMismatch);
        error.to_string()
    };
    let in_code = subject(given(MINIMAL).allowed_mounts(["secret"]).build().unwrap());
    assert!(in_code.contains("allowed_mounts") && !in_code.contains("TENANT_ALLOWED_MOUNTS"), "{in_code}");
    let lookup = |key: &str| match key {
        "OPENBAO_URL" => text(URL),
        "OPENBAO_TOKEN" => text("canary-token"),
        "TENANT_ALLOWED_MOUNTS" => text("secret"),
        _ => None,
    };
    let by_variable = subject(Settings::from_lookup(Provider::OpenBao, lookup).unwrap());
    assert!(by_variable.contains("TENANT_ALLOWED_MOUNTS"), "{by_variable}");
}

#[test]
fn tls_settings_remember_their_source_variable() {
    let lookup = |key: &str| match key {
        "OPENBAO_URL" => text(URL),
        "OPENBAO_TOKEN" => text("canary-token"),
        "SSL_CERT_FILE" => text("/missing.pem"),
        "BAO_CLIENT_CERT" | "VAULT_CLIENT_KEY" => text("/client.pem"),
        _ => None,
    };
    let settings = Settings::from_lookup(Provider::OpenBao, lookup).unwrap();
    assert_eq!(settings.tls().ca_setting(), "SSL_CERT_FILE");
    assert_eq!(settings.tls().client_settings(), ("BAO_CLIENT_CERT", "VAULT_CLIENT_KEY"));
}

#[test]
fn redirect_location_is_split_without_normalizing_path() {
    let split = |location| Origin::of_location(location).map(|(origin, rest)| (origin.to_string(), rest.to_owned()));
    let found = |origin: &str, rest: &str| Some((origin.to_owned(), rest.to_owned()));
    assert_eq!(
        split("https://B.example:8200/v1/secret/data/k%C3%A4se?version=1"),
        found("https://b.example:8200", "/v1/secret/data/k%C3%A4se?version=1")
    );
    assert_eq!(split("https://b.example"), found("https://b.example:443", ""));
    assert_eq!(split("https://b.example/v1/../sys"), found("https://b.example:443", "/v1/../sys"));
    for relative in ["/v1/secret", "v1/secret", "//b.example/v1", "", "https:///v1", "https://u:p@b.example/v1"] {
        assert_eq!(split(relative), None, "{relative}");
    }
}

#[test]
fn cli_token_file_is_not_sent_as_jwt() {
    let jwt_source = |method: &str, variables: &[(&str, &str)]| {
        let all = [&[("BAO_ADDR", URL), ("BAO_AUTH_ROLE", "app")], variables].concat();
        let lookup = |key: &str| all.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
        let builder = SettingsBuilder::from_lookup(Provider::OpenBao, lookup).option("auth_method", method);
        let settings = builder.build().unwrap();
        let source = match settings.credential() {
            Some(Credential::Jwt { jwt: JwtSource::File(path), .. }) => path.to_string(),
            other => format!("{other:?}"),
        };
        (source, settings.warnings().len())
    };
    for key in ["BAO_TOKEN_PATH", "VAULT_TOKEN_PATH"] {
        let file = (key, "/run/token");
        assert_eq!(jwt_source("Kubernetes", &[file]), (SERVICE_ACCOUNT_TOKEN.to_owned(), 1));
        assert_eq!(jwt_source("jwt", &[file, ("BAO_ID_TOKEN", "canary")]), ("Some(jwt([redacted]))".to_owned(), 1));
        assert_eq!(jwt_source("jwt", &[file]), ("/run/token".to_owned(), 0), "the only possible source");
    }
    for key in ["OPENBAO_TOKEN_PATH", "BAO_TOKEN_FILE"] {
        assert_eq!(jwt_source("kubernetes", &[(key, "/run/jwt")]), ("/run/jwt".to_owned(), 0));
    }
}

#[test]
fn ipv6_address_without_brackets_is_named_as_cause() {
    for address in
        ["::1", "::1:8200", "2001:db8::1", "fd00::a:8200/bao", "2001:db8:0:0:0:0:0:1:8200", "::ffff:10.0.0.1"]
    {
        for setting in ["url", "proxy"] {
            let error = build_error(builder().option(setting, &format!("http://{address}")));
            assert!(error.to_string().contains("IPv6 address must be in brackets"), "{address}: {error}");
        }
    }
    for address in ["bao.example:8200:8200", "10.0.0.1:8200:8200", "db:8200:"] {
        let error = build_error(builder().url(format!("http://{address}")));
        assert!(error.to_string().contains("a port must be a number"), "{address}: {error}");
    }
}

#[test]
fn list_of_nodes_in_url_is_named_as_cause() {
    for url in ["http://a:1,http://b:2", "http://a,b"] {
        let error = build_error(builder().url(url));
        assert!(error.to_string().contains("make each an entry of `urls`"), "{url}: {error}");
    }
}

#[test]
fn missing_allowed_mounts_are_named_as_cause() {
    let message = |builder: SettingsBuilder| {
        builder.build().unwrap().admit_prefix("openbao+kv2://secret/").unwrap_err().to_string()
    };
    let in_code = message(builder());
    assert!(in_code.ends_with("no mount is allowed for tenant \"dev\"; list it in allowed_mounts"), "{in_code}");
    let unset = message(SettingsBuilder::from_lookup(Provider::OpenBao, |_| None).url(URL).token("token"));
    assert!(unset.ends_with("list it in allowed_mounts or TENANT_ALLOWED_MOUNTS"), "{unset}");
    let other = message(builder().allowed_mounts(["kv"]));
    assert!(!other.contains("no mount is allowed"), "{other}");
}
