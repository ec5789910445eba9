//! The whole text of the commonest errors, from a real OpenBao. After a change, read all of `snapshots/`.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use baokit_openbao::{Server, Version, free_address};
use serde_json::{Value, json};

use crate::support::{BINARY, Launch, Real, mock};

/// Each error's title, the shell line that provokes it, and one that follows its advice.
const ERRORS: &[(&str, &str, &str)] = &[
    ("a typo in the path", "baokit read secret/app/apo", "baokit read secret/app/api"),
    ("a typo in the key", "baokit read secret/app/api#tokn", "baokit read secret/app/api#token"),
    ("a typo in the mount", "baokit read secrt/app/api", "baokit read secret/app/api"),
    ("a path from the API", "baokit read secret/data/app/api", "baokit read secret/app/api"),
    ("only a mount", "baokit read secret", "baokit read secret/app/api"),
    ("a folder without -r", "baokit copy secret/app secret/copy", "baokit copy -r secret/app/ secret/copy/"),
    ("a deleted secret", "baokit read secret/old", "baokit undelete secret/old 1 && baokit read secret/old"),
    ("an unknown version", "baokit read 'secret/app/api?version=9'", "baokit read 'secret/app/api?version=1'"),
    ("another tool's scheme", "baokit read vault://secret/app/api", "baokit read openbao+kv2://secret/app/api"),
    ("text for a whole secret", "echo text | baokit write secret/new", "echo text | baokit write secret/new#key"),
    (
        "a missing secret in a variable",
        "TOKEN=openbao+kv2://secret/app/apo#token baokit run --render TOKEN -- true",
        "TOKEN=openbao+kv2://secret/app/api#token baokit run --render TOKEN -- true",
    ),
    (
        "another tenant's mount",
        "TENANT_ALLOWED_MOUNTS=team baokit read secret/app/api",
        "TENANT_ALLOWED_MOUNTS=team,secret baokit read secret/app/api",
    ),
    (
        "a denied read",
        "BAO_TOKEN=$NARROW baokit read secret/new",
        "grant secret/data/new read && BAO_TOKEN=$NARROW baokit read secret/new",
    ),
    (
        "a denied list",
        "BAO_TOKEN=$NARROW baokit list secret/app/",
        "grant secret/metadata/app list && BAO_TOKEN=$NARROW baokit list secret/app/",
    ),
    (
        "a denied write",
        "echo {} | BAO_TOKEN=$NARROW baokit write secret/app/new",
        "grant secret/data/app/new read create && echo {} | BAO_TOKEN=$NARROW baokit write secret/app/new",
    ),
    (
        "a path from the API, with a narrow token",
        "BAO_TOKEN=$NARROW baokit read secret/data/app/api",
        "BAO_TOKEN=$NARROW baokit read secret/app/api",
    ),
    (
        "no credential",
        "BAO_TOKEN= baokit read secret/app/api",
        "unset BAO_TOKEN && echo $NARROW | baokit login --method token && baokit read secret/app/api",
    ),
    (
        "an expired token",
        "BAO_TOKEN=s.expired baokit read secret/app/api",
        "unset BAO_TOKEN && echo $NARROW | baokit login --method token && baokit read secret/app/api",
    ),
    (
        "a role ID alone",
        "BAO_TOKEN= BAO_ROLE_ID=open baokit read secret/app/api",
        "BAO_TOKEN= BAO_ROLE_ID=open OPENBAO_AUTH_METHOD=approle baokit read secret/app/api",
    ),
    (
        "a wrong secret ID",
        "BAO_TOKEN= BAO_ROLE_ID=app BAO_SECRET_ID=wrong baokit read secret/app/api",
        "BAO_TOKEN= BAO_ROLE_ID=app BAO_SECRET_ID=right baokit read secret/app/api",
    ),
    ("an unknown namespace", "BAO_NAMESPACE=tema baokit read secret/app/api", "baokit read secret/app/api"),
    ("an address without a scheme", "BAO_ADDR=127.0.0.1:8200 baokit list", "baokit list"),
    ("the server is down", "BAO_ADDR=$DOWN OPENBAO_TIMEOUT=2 baokit read secret/app/api", "baokit read secret/app/api"),
    (
        "a balancer has no node",
        "BAO_ADDR=$BALANCER OPENBAO_TIMEOUT=2 baokit read secret/app/api",
        "baokit read secret/app/api",
    ),
    (
        "the server is sealed",
        "BAO_ADDR=$SEALED OPENBAO_TIMEOUT=2 baokit read secret/app/api",
        "BAO_ADDR=$SEALED bao operator unseal $UNSEAL_KEY",
    ),
    (
        "a private CA",
        "BAO_ADDR=https://$TLS baokit list secret/",
        "BAO_ADDR=https://$TLS BAO_CACERT=ca.pem baokit list",
    ),
    (
        "a private CA, for Vault",
        "BAO_TOKEN= VAULT_ADDR=https://$TLS VAULT_TOKEN=root baokit list hashicorp+kv2://secret/",
        "VAULT_ADDR=https://$TLS VAULT_TOKEN=root VAULT_CACERT=ca.pem baokit list hashicorp+kv2://secret/",
    ),
    (
        "a name that the certificate lacks",
        "BAO_ADDR=https://$TLS BAO_CACERT=ca.pem BAO_TLS_SERVER_NAME=other baokit list secret/",
        "BAO_ADDR=https://$TLS BAO_CACERT=ca.pem BAO_TLS_SERVER_NAME=bao baokit list secret/",
    ),
    (
        "HTTP on a TLS port",
        "BAO_ADDR=http://$TLS baokit list secret/",
        "BAO_ADDR=https://$TLS BAO_CACERT=ca.pem baokit list",
    ),
    ("TLS on an HTTP port", "BAO_ADDR=https://$PLAIN baokit list secret/", "BAO_ADDR=http://$PLAIN baokit list"),
];

/// A shell function that adds a rule to the narrow token's policies: `grant PATH CAPABILITY…`.
const GRANT: &str = r#"grant() {
    path=$1; shift
    printf 'path "%s" { capabilities = [%s] }' "$path" "$(printf '"%s",' "$@")" | bao policy write extra -
}"#;

/// The servers, and the variables through which shell lines reach them.
struct Scene {
    real: Real,
    variables: Vec<(&'static str, String)>,
    _servers: [Server; 2],
}

impl Scene {
    fn new() -> Self {
        let real = Real::new();
        real.write("secret/app/api", json!({"token": "hunter2"}));
        real.put("old", json!({"token": "hunter2"}));
        real.post("secret/delete/old", json!({"versions": [1]}));
        real.post("sys/policies/acl/app", json!({"policy": r#"path "secret/data/app/*" { capabilities = ["read"] }"#}));
        let narrow = real.post("auth/token/create", json!({"policies": ["app", "extra"]}));

        real.post("sys/auth/approle", json!({"type": "approle"}));
        for (role, has_secret_id) in [("app", true), ("open", false)] {
            let path = format!("auth/approle/role/{role}");
            real.post(
                &path,
                json!({"policies": "app", "bind_secret_id": has_secret_id, "token_bound_cidrs": "127.0.0.1"}),
            );
            real.post(&format!("{path}/role-id"), json!({"role_id": role}));
        }
        real.post("auth/approle/role/app/custom-secret-id", json!({"secret_id": "right"}));

        real.fixture.file("ca.pem", real.add_pki());
        let issued = real.post("pki/issue/web", json!({"common_name": "bao", "ip_sans": "127.0.0.1"}));
        let [certificate, key] = ["certificate", "private_key"].map(|name| issued["data"][name].as_str().unwrap());
        let tls = Server::start_with_tls(Version::V2_7_2, certificate, key).unwrap();

        let sealed = Server::start_uninitialized(Version::V2_7_2).unwrap();
        let shares = json!({"secret_shares": 1, "secret_threshold": 1});
        let keys = crate::support::api(sealed.address(), "POST", "sys/init", shares);

        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let variables = vec![
            ("NARROW", text(&narrow["auth"]["client_token"])),
            ("PLAIN", real.server.address().to_string()),
            ("TLS", tls.tls_url().unwrap().replace("https://", "")),
            ("DOWN", format!("http://{}", free_address().unwrap())),
            ("BALANCER", mock(|_| Some((503, json!("no server is available"))))),
            ("SEALED", sealed.url().to_owned()),
            ("UNSEAL_KEY", text(&keys["keys"][0])),
        ];
        Self { real, variables, _servers: [tls, sealed] }
    }

    fn shell(&self, line: &str) -> Command {
        let folder = |binary: &Path| binary.parent().unwrap().display().to_string();
        let bao = Version::V2_7_2.binary().unwrap();
        let path = format!("{}:{}:/usr/bin:/bin", folder(Path::new(BINARY)), folder(&bao));
        let mut command = self.real.fixture.program("sh");
        command.args(["-c", &format!("{GRANT}\n{line}")]).env("PATH", path).env("BAO_ADDR", self.real.server.url());
        command.envs(self.variables.iter().cloned());
        command
    }
}

/// Runs `test` with filters for what varies between runs.
fn with_stable_text(test: impl FnOnce()) {
    let filters = vec![
        (r"127\.0\.0\.1:\d+", "127.0.0.1:8200"),
        (r"\d+ attempts", "3 attempts"),
        (r"os error \d+", "os error 111"),
        (r"attempt is in \d s", "attempt is in 2 s"),
        (r"\d{4}-\d\d-\d\dT[\d:.]+Z", "2027-01-01T12:00:00.123456789Z"),
    ];
    insta::with_settings!({filters => filters, omit_expression => true, prepend_module_to_snapshot => false}, { test() });
}

#[test]
fn common_errors_read_well_and_their_advice_works() {
    let scene = Scene::new();
    let mut transcript = String::new();
    for (title, line, fix) in ERRORS {
        let outcome = scene.shell(line).finish();
        let message = outcome.stderr.lines().last().unwrap_or_default();
        writeln!(transcript, "# {title}\n$ {line}\n{message}\n[exit {}]\n", outcome.status.code().unwrap()).unwrap();

        // A command that prompts is part of the fix, which supplies its input.
        let assignments = line.split(' ').filter(|word| word.starts_with("BAO_") && word.contains('='));
        let environment = assignments.collect::<Vec<_>>().join(" ");
        for command in message.split('`').skip(1).step_by(2).filter(|command| !fix.contains(command)) {
            let outcome = scene.shell(&format!("{environment} {command}")).finish();
            assert!(outcome.status.success(), "{title}: {command}: {outcome:?}");
        }
        let outcome = scene.shell(&format!("{fix} && rm -f ~/.vault-token")).finish();
        assert!(outcome.status.success(), "{title}: {outcome:?}");
    }
    assert!(!transcript.contains("hunter2"));
    with_stable_text(|| insta::assert_snapshot!("common_errors", transcript));
}

#[test]
fn terminal_gets_a_line_for_each_part_and_wraps_at_words() {
    let scene = Scene::new();
    scene.real.put("app/a-name-that-is-long-enough-to-fill-most-of-a-line", json!({"token": "hunter2"}));
    let mut transcript = String::new();
    for line in [
        "baokit read secret/app/apo",
        "BAO_TOKEN=$NARROW baokit read secret/data/app/api",
        "baokit read secret/app/api#tokn",
        "baokit delete secret/app",
        "baokit delete secret/app/api#token",
        "baokit copy -r secret/app/ secret/copy/ --dry-run",
        "BAO_ADDR=$DOWN baokit doctor",
    ] {
        let output = scene.shell(&format!("stty cols 80 rows 24; {line}")).on_terminal().wait().stdout;
        writeln!(transcript, "$ {line}\n{}", output.replace('\r', "")).unwrap();
    }
    with_stable_text(|| insta::assert_snapshot!("terminal", transcript));
}
