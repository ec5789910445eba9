//! Tests the YAML provider (lookup, reloading, parse errors, the development-only guard) and YAML policy files.

use std::fs;
use std::path::PathBuf;

use baokit::service::{Who, YamlStrategy};
use baokit::{Caller, Client, Enforcer};
use baokit_core::SecretValue;
use baokit_service::Code;
use baokit_service::providers::Strategy;
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use serde_json::json;

const SECRETS: &str = "
secret:
  app:
    api: &api { token: hunter2, port: 8080, on: true }
    text: |
      two
      lines
    123: { name: number }
  'with space': { a: 1 }
  plain: scalar
  copy: *api
";

struct File(PathBuf);

impl File {
    fn new(name: &str, content: impl AsRef<[u8]>) -> Self {
        let path = std::env::temp_dir().join(format!("baokit-yaml-{name}-{}.yaml", std::process::id()));
        fs::write(&path, content).unwrap();
        Self(path)
    }

    fn strategy(&self) -> YamlStrategy {
        let path = self.0.to_str().unwrap().to_owned();
        let lookup = |key: &str| (key == "YAML_VAULT_PATH").then(|| path.clone());
        YamlStrategy::new(&Settings::from_lookup(lookup).unwrap()).unwrap()
    }
}

impl Drop for File {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

async fn value(yaml: &YamlStrategy, uri: &str) -> serde_json::Value {
    yaml.read(uri, None).await.unwrap().value.expose().clone()
}

async fn code(yaml: &YamlStrategy, uri: &str) -> Code {
    yaml.read(uri, None).await.unwrap_err().code()
}

#[tokio::test]
async fn mount_path_and_fragment_select_nested_keys() {
    let file = File::new("walk", SECRETS);
    let yaml = file.strategy();
    assert_eq!(value(&yaml, "yaml://secret/app/api#token").await, json!("hunter2"));
    assert_eq!(value(&yaml, "yaml://secret/app/api").await, json!({"token": "hunter2", "port": 8080, "on": true}));
    assert_eq!(value(&yaml, "yaml://secret/app#text").await, json!("two\nlines\n"));
    assert_eq!(value(&yaml, "yaml://secret/app/123#name").await, json!("number"));
    assert_eq!(value(&yaml, "yaml://secret/copy#token").await, json!("hunter2"));
    assert_eq!(value(&yaml, "yaml://secret/with%20space").await, json!({"a": 1}));
}

#[tokio::test]
async fn failed_lookups_have_distinct_codes() {
    use baokit_core::Code as Core;
    let file = File::new("absent", SECRETS);
    let yaml = file.strategy();
    for (uri, expected) in [
        ("yaml://secret/app/api#absent", Core::FragmentNotFound),
        ("yaml://secret/absent", Core::SecretNotFound),
        ("yaml://absent/app/api", Core::SecretNotFound),
        ("yaml://secret/app/api/token", Core::SecretNotFound),
        ("yaml://secret/plain", Core::SecretNotFound),
        ("yaml://secret/plain#scalar", Core::SecretNotFound),
        ("yaml://secret/app/api?version=1", Core::VersionNotAllowed),
        ("openbao+kv2://secret/app/api", Core::UnsupportedEngine),
        ("yaml://secret/../app", Core::IllegalSegment),
    ] {
        assert_eq!(code(&yaml, uri).await, Code::Core(expected), "{uri}");
    }
    let error = yaml.read("yaml://secret/app/api", Some("1")).await.unwrap_err();
    assert_eq!(error.code(), Code::Core(Core::VersionNotAllowed));
}

#[tokio::test]
async fn provider_rereads_file_and_rejects_writes() {
    let file = File::new("anew", SECRETS);
    let yaml = file.strategy();
    fs::write(&file.0, "secret: { app: { api: { token: other } } }").unwrap();
    assert_eq!(value(&yaml, "yaml://secret/app/api#token").await, json!("other"));
    let error = yaml.write("yaml://secret/app/api", SecretValue::from("x")).await.unwrap_err();
    assert_eq!(error.code(), Code::OperationNotSupported);
    fs::remove_file(&file.0).unwrap();
    assert_eq!(code(&yaml, "yaml://secret/app/api").await, Code::ProviderFailed);
}

#[tokio::test]
async fn invalid_file_is_rejected_without_quoting_content() {
    let bomb = (1..12).fold("a0: &a0 [canary, canary]\n".to_owned(), |text, n| {
        text + &format!("a{n}: &a{n} [{}]\n", vec![format!("*a{}", n - 1); 10].join(","))
    });
    let deep = format!("secret: {}canary{}", "[".repeat(50_000), "]".repeat(50_000));
    let block: String = (0..1_000).map(|n| format!("{}canary:\n", " ".repeat(n))).collect();
    for (name, content) in [
        ("broken", b"secret: { canary: 'canary\n".to_vec()),
        ("twice", b"secret:\n  canary: 1\n  canary: 2\n".to_vec()),
        ("binary", b"secret: canary\xff\n".to_vec()),
        ("long", format!("secret: {}", "canary ".repeat(200_000)).into_bytes()),
        ("bomb", bomb.into_bytes()),
        ("deep", deep.into_bytes()),
        ("block", block.into_bytes()),
    ] {
        let file = File::new(name, content);
        let yaml = file.strategy();
        let error = yaml.read("yaml://secret/canary", None).await.unwrap_err();
        assert_eq!(error.code(), Code::ProviderFailed, "{name}: {error}");
        assert!(!format!("{error} {error:?} {yaml:?}").contains("canary"), "{name}: {error}");
    }
    let file = File::new("empty", "");
    assert_eq!(code(&file.strategy(), "yaml://secret/a").await, Code::Core(baokit_core::Code::SecretNotFound));
}

#[tokio::test]
async fn number_literals_are_preserved() {
    let file = File::new(
        "numbers",
        "secret:\n  app: { port: 8080, pin: 0042, release: 1.10, commit: 1234e5, phone: +49123, share: .5, rate: 1.5,\n    \
         big: 12345678901234567890123, list: [007, 7, { hex: 0x1F }] }\n",
    );
    let expected = json!({
        "port": 8080, "pin": "0042", "release": "1.10", "commit": "1234e5", "phone": "+49123", "share": ".5", "rate": 1.5,
        "big": "12345678901234567890123", "list": ["007", 7, {"hex": "0x1F"}],
    });
    assert_eq!(value(&file.strategy(), "yaml://secret/app").await, expected);
}

#[tokio::test]
async fn spelling_is_kept_after_tags_and_in_anchors() {
    let file = File::new(
        "spelling",
        "secret:\n  app:\n    größe: !!int 12\n    pin: &pin 0042 # note\n    same: *pin\n    007: [1e999, .inf, 1_000, nUlL]\n",
    );
    let expected = json!({"größe": 12, "pin": "0042", "same": "0042", "007": ["1e999", ".inf", "1_000", "nUlL"]});
    assert_eq!(value(&file.strategy(), "yaml://secret/app").await, expected);
}

#[tokio::test]
async fn scalars_have_yaml_1_2_types() {
    let file = File::new(
        "scalars",
        "secret:\n  app:\n    text: [NO, n, y, on, Off, yes, tRuE, '!Xy7', !!str 12, !!binary YQ==]\n    \
         booleans: [true, false, True, FALSE]\n    nulls: [null, ~, NULL]\n    unset: # later\n    pin: 0042\n",
    );
    let expected = json!({
        "text": ["NO", "n", "y", "on", "Off", "yes", "tRuE", "!Xy7", "12", "a"],
        "booleans": [true, false, true, false], "nulls": [null, null, null], "unset": null, "pin": "0042",
    });
    assert_eq!(value(&file.strategy(), "yaml://secret/app").await, expected);
}

#[tokio::test]
async fn unquoted_special_value_is_rejected_with_quoting_hint() {
    for password in [
        "!canary",
        "!canary more",
        "!!canary",
        "!canary!x",
        "!",
        "!null",
        "!!str",
        "!!str null",
        "!canary {a: 1}",
        "&canary",
        "*canary",
        "#canary",
        "@canary",
        "%canary",
    ] {
        let file = File::new("syntax", format!("secret:\n  app:\n    pw: {password}\n    user: app\n"));
        let error = file.strategy().read("yaml://secret/app#pw", None).await.expect_err(password).to_string();
        assert!(
            error.contains("quote") && error.contains("line 3") && !error.contains("canary"),
            "{password}: {error}"
        );
    }
}

#[tokio::test]
async fn bom_and_crlf_are_accepted_and_parse_errors_name_cause() {
    let text = "secret:\n  app:\n    token: canary\n";
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    for (name, content) in [
        ("bom", format!("\u{feff}{text}").into_bytes()),
        ("crlf", text.replace('\n', "\r\n").into_bytes()),
        ("utf16", utf16(&format!("\u{feff}{text}"))),
    ] {
        assert_eq!(
            value(&File::new(name, content).strategy(), "yaml://secret/app#token").await,
            json!("canary"),
            "{name}"
        );
    }
    for (name, content, cause) in [
        ("utf16-bare", utf16(text), "line 1: there is a NUL byte; remove it, or save the file as UTF-8"),
        ("latin1", b"secret:\n  app: { canary: k\xe4se }\n".to_vec(), "line 2: this isn't UTF-8"),
        (
            "tab",
            text.replace("    token", "\ttoken").into_bytes(),
            "a tab in the indentation, where YAML allows only spaces (line 3)",
        ),
        ("two", format!("{text}---\n{text}").into_bytes(), "a second document after ---, and only one is read (line"),
        ("twice", format!("{text}secret: canary\n").into_bytes(), "the same key twice (line 4)"),
        ("number", format!("{text}    7: a\n    '7': canary\n").into_bytes(), "the same key twice (line 5)"),
        ("merges", format!("{text}    <<: {{a: 1}}\n    <<: {{a: canary}}\n").into_bytes(), "`<<: [*a, *b]`"),
        ("sops", format!("{text}sops:\n  mac: ENC[AES256_GCM,data:canary]\n").into_bytes(), "`sops -d`"),
    ] {
        let file = File::new(name, content);
        let error = file.strategy().read("yaml://secret/app", None).await.unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("canary"), "{name}: {error}");
    }
}

#[test]
fn provider_requires_development_mode_and_file() {
    let build = |keys: &[(&str, &str)]| {
        let lookup = |key: &str| keys.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
        let settings = Settings::from_lookup(lookup);
        settings.and_then(|settings| YamlStrategy::new(&settings))
    };
    let salt = ("TENANT_SALT", "0123456789abcdef");
    let file = ("YAML_VAULT_PATH", "secrets.yaml");
    assert!(build(&[file]).is_ok() && build(&[file, ("ENVIRONMENT", "test")]).is_ok());
    for environment in ["production", "staging", "Dev", "dev "] {
        let error = build(&[file, salt, ("ENVIRONMENT", environment)]).unwrap_err();
        assert!(error.to_string().contains("YAML_VAULT_PATH"), "{error}");
    }
    let error = build(&[]).unwrap_err();
    assert_eq!(error.code(), baokit_core::Code::MissingSetting);
}

/// Returns whether `policy` allows the `billing` client to read and to write the secret.
async fn permits(policy: &str) -> baokit::Result<[bool; 2]> {
    let client = Client::builder().url("http://127.0.0.1:1").token("none").allowed_mounts(["secret"]).build()?;
    let lookup = |key: &str| (key == "SECRETS_POLICY").then(|| policy.to_owned());
    let enforcer = Enforcer::builder_from_lookup(client, lookup)?.build()?;
    let mut caller = Caller::anonymous();
    caller.client_id = Some("billing".to_owned());
    let mut permits = [false; 2];
    for (permit, purpose) in permits.iter_mut().zip([Purpose::Execute, Purpose::Write]) {
        let mut who = Who::known(caller.clone());
        *permit = enforcer.authorize(&mut who, purpose, &["openbao+kv2://secret/billing/db"]).await.unwrap()[0].permit;
    }
    Ok(permits)
}

#[tokio::test]
async fn policy_loads_from_yaml_file_or_inline_json() {
    let text = "# Who may do what\n- client: billing\n  prefix: openbao+kv2://secret/billing/\n  purposes: [execute]\n";
    let file = File::new("policy", text);
    let path = file.0.to_str().unwrap();
    assert_eq!(permits(path).await.unwrap(), [true, false]);
    let json = json!([{"client": "billing", "prefix": "openbao+kv2://secret/", "purposes": ["write"]}]);
    assert_eq!(permits(&json.to_string()).await.unwrap(), [false, true]);
    let unknown = File::new("policy-unknown", text.replace("client: billing", "user: canary"));
    let tagged = File::new("policy-tagged", text.replace("client: billing", "client: !canary billing"));
    let norway = File::new("policy-norway", format!("{text}{}", text.replace("client: billing", "client: NO")));
    assert_eq!(permits(norway.0.to_str().unwrap()).await.unwrap(), [true, false]);
    let other = File::new("policy-other", text.replace("secret/billing", "other"));
    let broken = File::new("policy-broken", format!("{text}\tcanary"));
    for (policy, part) in [
        ("nowhere.yaml", "can't be read"),
        (unknown.0.to_str().unwrap(), "rule 1: unknown field user"),
        (tagged.0.to_str().unwrap(), "quote"),
        (other.0.to_str().unwrap(), "TENANT_MOUNT_MISMATCH"),
        (broken.0.to_str().unwrap(), "line 5"),
        ("[{]", "the policy"),
    ] {
        let error = permits(policy).await.unwrap_err();
        assert_eq!((error.code(), error.subject()), (baokit::Code::InvalidSetting, Some("SECRETS_POLICY")), "{policy}");
        assert!(error.to_string().contains(part) && !error.to_string().contains("canary"), "{error}");
    }
}

#[tokio::test]
async fn many_anchors_are_accepted_unless_they_nest_deeply() {
    let services: String = (0..1000).map(|number| format!("  s{number}: &s{number} {{ token: one }}\n")).collect();
    let flat = File::new("flat-anchors", format!("secret: &all\n{services}"));
    assert_eq!(value(&flat.strategy(), "yaml://secret/s999#token").await, json!("one"));

    let opening: String = (0..90).map(|number| format!("&a{number} [")).collect();
    let nested = File::new("nested-anchors", format!("secret: {opening}{}{}", "1,".repeat(100_000), "]".repeat(90)));
    let error = nested.strategy().read("yaml://secret/app", None).await.unwrap_err().to_string();
    assert!(error.contains("too deep nesting of values or anchors"), "{error}");
}
