//! `login`, `logout` and `whoami` with passwords, tokens and TOTP, and their token's place.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use baokit_openbao::{Server, Version};
use rustix::termios::LocalModes;
use serde_json::{Value, json};

use crate::support::{Fixture, Launch, api, mock};

const PASSWORD: &str = " canary pass ";
const LOGIN: &[&str] = &["login", "--username", "ann"];

/// A real server with the user `ann`.
struct Users {
    server: Server,
    fixture: Fixture,
}

impl Users {
    fn new() -> Self {
        let users = Self { server: Server::start(Version::V2_7_2).unwrap(), fixture: Fixture::new() };
        users.post("sys/auth/userpass", json!({"type": "userpass"}));
        users.post("auth/userpass/users/ann", json!({"password": PASSWORD, "policies": "app", "token_ttl": "1h"}));
        users
    }

    fn post(&self, path: &str, body: Value) -> Value {
        api(self.server.address(), "POST", path, body)
    }

    fn aim(&self, mut command: Command) -> Command {
        command.env("BAO_ADDR", self.server.url()).env_remove("BAO_TOKEN");
        command
    }

    fn baokit(&self, arguments: &[&str]) -> Command {
        self.aim(self.fixture.command(arguments))
    }

    fn bao(&self, arguments: &[&str]) -> Command {
        let mut command = self.aim(self.fixture.program(Version::V2_7_2.binary().unwrap()));
        command.args(arguments);
        command
    }

    fn stored(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.fixture.home().join(name)).ok()
    }

    fn tokens(&self) -> usize {
        let listed = api(self.server.address(), "GET", "auth/token/accessors?list=true", Value::Null);
        listed["data"]["keys"].as_array().unwrap().len()
    }
}

fn anonymous(fixture: &Fixture, arguments: &[&str]) -> Command {
    let mut command = fixture.command(arguments);
    command.env_remove("BAO_TOKEN");
    command
}

#[test]
fn login_is_shared_with_bao_in_both_directions() {
    let users = Users::new();
    let script = r#"f="$HOME/kept-${BAO_ADDR##*:}"
        case $1 in get) cat "$f" 2>/dev/null || true;; store) tee "$f";; erase) rm "$f";; esac"#;
    let config = users.fixture.file("config", format!("token_helper = {:?}", users.fixture.script("helper", script)));
    let kept = format!("kept-{}", users.server.address().port());
    for (variable, value, file) in [
        ("UNUSED", "", ".vault-token"),
        ("BAO_TOKEN_PATH", "own", "own"),
        ("BAO_CONFIG_PATH", config.to_str().unwrap(), &kept),
    ] {
        let baokit = |arguments, input: &str| users.baokit(arguments).env(variable, value).feed(input);
        let bao = |arguments, input: &str| users.bao(arguments).env(variable, value).feed(input);
        let outcome = baokit(LOGIN, &format!("{PASSWORD}\r\n"));
        let token = users.stored(file).unwrap();
        assert!(!format!("{outcome:?}").contains(&token) && outcome.stderr.is_empty(), "{outcome:?}");
        assert!(outcome.success().contains("expires in 1h"));
        assert_eq!(bao(&["token", "lookup", "-format=json"], "").json()["data"]["id"], token);
        assert!(baokit(&["logout"], "").success().contains("and revoked"));
        assert_eq!((users.stored(file), users.tokens()), (None, 1));

        bao(&["login", "-method=userpass", "username=ann", "password=-"], PASSWORD).success();
        let outcome = baokit(&["whoami", "--json"], "");
        assert!(!outcome.stdout.contains(&users.stored(file).unwrap()));
        let identity = outcome.json();
        assert_eq!((&identity["name"], &identity["policies"]), (&json!("userpass-ann"), &json!(["app", "default"])));
        baokit(&["logout"], "").success();
        assert_eq!((users.stored(file), users.tokens()), (None, 1));
        assert!(baokit(&["logout"], "").success().contains("Nobody is logged in"));
    }
}

#[test]
fn failed_login_leaves_no_token_and_keeps_the_old_one() {
    let users = Users::new();
    users.fixture.file(".vault-token", "old");
    let message = users.baokit(LOGIN).feed("canary").failure(4, "check the username and the password");
    assert!(!message.contains("canary"));
    users.baokit(LOGIN).args(["--method", "ldap"]).feed(PASSWORD).failure(4, "auth/ldap isn't enabled");
    users.baokit(&["login", "--port=0"]).finish().failure(4, "auth/oidc isn't an enabled OIDC method");
    users.baokit(&["login", "--method", "token"]).feed("canary").failure(4, "rejected the token");
    users.baokit(LOGIN).env("BAO_TOKEN_PATH", "missing/token").feed(PASSWORD).failure(1, "can't store the token");
    users.fixture.file(".bao", format!("token_helper = {:?}", users.fixture.script("helper", "exit 3")));
    users.baokit(LOGIN).feed(PASSWORD).failure(1, "can't store the token in the token helper");
    assert_eq!((users.stored(".vault-token").unwrap().as_str(), users.tokens()), ("old", 1));
}

#[test]
fn totp_is_read_from_a_pipe_or_a_hidden_prompt() {
    let users = Users::new();
    users.post("sys/mounts/totp", json!({"type": "totp"}));
    let accessor = &api(users.server.address(), "GET", "sys/auth", Value::Null)["data"]["userpass/"]["accessor"];
    // A long period keeps a code valid on a slow machine.
    let method = &users.post("identity/mfa/method/totp", json!({"issuer": "test", "period": 600}))["data"]["method_id"];
    let [ann, bob] = ["ann", "bob"].map(|name| {
        users.post(&format!("auth/userpass/users/{name}"), json!({"password": PASSWORD}));
        let entity = &users.post(&format!("auth/userpass/login/{name}"), json!({"password": PASSWORD}))["auth"];
        let body = json!({"method_id": method, "entity_id": entity["entity_id"]});
        let url = &users.post("identity/mfa/method/totp/admin-generate", body)["data"]["url"];
        users.post(&format!("totp/keys/{name}"), json!({"url": url}));
        let code = api(users.server.address(), "GET", &format!("totp/code/{name}"), Value::Null);
        code["data"]["code"].as_str().unwrap().to_owned()
    });
    let enforcement = json!({"mfa_method_ids": [method], "auth_method_accessors": [accessor]});
    users.post("identity/mfa/login-enforcement/all", enforcement);

    users.baokit(LOGIN).feed(PASSWORD).failure(2, "the TOTP code is missing");
    users.baokit(LOGIN).feed(format!("{PASSWORD}\n12345\n")).failure(4, "the TOTP code is wrong");
    assert_eq!(users.stored(".vault-token"), None);
    users.baokit(LOGIN).feed(format!("{PASSWORD}\n{ann}\n")).success();
    assert_eq!(users.baokit(&["whoami", "--json"]).finish().json()["name"], "userpass-ann");

    let mut login = users.baokit(&["login", "--username=bob"]).on_terminal();
    for (prompt, keys) in [("password (hidden)", PASSWORD), ("TOTP code (hidden)", &bob)] {
        login.wait_for(prompt);
        login.type_keys(&format!("{keys}\n"));
    }
    let screen = login.wait().success();
    assert!(!screen.contains("canary") && !screen.contains(&bob), "{screen}");
    assert!(login.terminal_modes().contains(LocalModes::ECHO));
    assert!(users.baokit(&["whoami"]).finish().success().contains("userpass-bob"));
}

#[test]
fn whoami_describes_a_configured_login_and_revokes_its_token() {
    let users = Users::new();
    users.post("auth/userpass/users/ann", json!({"password": "canary"}));
    let mut whoami = users.baokit(&["whoami", "--json"]);
    whoami.env("OPENBAO_USERNAME", "ann").env("OPENBAO_PASSWORD_FILE", users.fixture.file("password", "canary\n"));
    let identity = whoami.finish().json();
    assert_eq!((&identity["name"], &identity["login"]), (&json!("userpass-ann"), &json!("auth/userpass/login/ann")));
    assert_eq!((&identity["source"], users.tokens()), (&json!("OPENBAO_USERNAME, OPENBAO_PASSWORD_FILE"), 1));

    users.post("auth/userpass/users/ann", json!({"token_type": "batch"}));
    users.baokit(LOGIN).feed("canary").success();
    assert!(users.baokit(&["logout"]).finish().success().contains("a batch token can only expire"));
    users.baokit(&["whoami"]).finish().failure(2, "`baokit login`");
}

#[test]
fn whoami_describes_a_login_with_an_identity_token() {
    // The server itself signs the token that the mock of GitHub hands out.
    let users = Users::new();
    users.post("identity/oidc/key/ci", json!({"algorithm": "ES256", "allowed_client_ids": "*"}));
    users.post("identity/oidc/role/ci", json!({"key": "ci", "client_id": "openbao"}));
    users.post(
        "sys/policies/acl/app",
        json!({"policy": r#"path "identity/oidc/token/ci" { capabilities = ["read"] }"#}),
    );
    users.baokit(LOGIN).feed(PASSWORD).success();
    let jwt = users.bao(&["read", "-field=token", "identity/oidc/token/ci"]).finish().success();
    users.post("sys/auth/jwt", json!({"type": "jwt"}));
    users.post(
        "auth/jwt/config",
        json!({"jwks_url": format!("{}/v1/identity/oidc/.well-known/keys", users.server.url())}),
    );
    users.post("auth/jwt/role/ci", json!({"role_type": "jwt", "user_claim": "sub", "bound_audiences": "openbao"}));
    let github = mock(move |_| Some((200, json!({"value": jwt}))));
    let mut whoami = users.baokit(&["whoami", "--json"]);
    whoami
        .env("ACTIONS_ID_TOKEN_REQUEST_URL", format!("{github}/token?job=1"))
        .env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "canary");
    whoami.envs([
        ("OPENBAO_IDENTITY", "github"),
        ("OPENBAO_IDENTITY_AUDIENCE", "openbao"),
        ("OPENBAO_AUTH_ROLE", "ci"),
    ]);
    let identity = whoami.finish().json();
    assert_eq!((&identity["role"], &identity["source"], users.tokens()), (&json!("ci"), &json!("OPENBAO_IDENTITY"), 2));
}

#[test]
fn token_replaces_the_file_privately_and_a_variable_causes_a_warning() {
    let fixture = Fixture::new();
    let (token, file) =
        (fixture.token(r#"path "secret/*" { capabilities = ["read"] }"#), fixture.file(".vault-token", "old"));
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    let outcome = fixture.command(&["login", "--method=token"]).feed(format!("{token}\n"));
    assert!(outcome.stderr.contains("until you unset BAO_TOKEN") && !format!("{outcome:?}").contains(&token));
    assert_eq!(fs::read_to_string(&file).unwrap(), token);
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(fs::read_dir(fixture.home()).unwrap().count(), 1);
    assert_eq!(fixture.run(&["whoami", "--json"]).json()["source"], "BAO_TOKEN");
    assert_eq!(anonymous(&fixture, &["whoami", "--json"]).finish().json()["source"], file.to_str().unwrap());

    // The variable's token isn't the login's.
    let outcome = fixture.run(&["logout"]);
    assert!(outcome.stderr.contains("until you unset BAO_TOKEN") && outcome.stdout.contains("and revoked"));
    fixture.run(&["whoami"]).success();
    fixture.command(&["whoami"]).env("BAO_TOKEN", &token).finish().failure(4, "rejected the token");
    fixture.file(".vault-token", &token);
    assert!(fixture.run(&["logout"]).success().contains("it has expired") && !file.exists());
}

#[test]
fn logout_keeps_a_token_that_it_could_not_revoke() {
    let fixture = Fixture::new();
    let file = fixture.file(".vault-token", fixture.server.root_token());
    let sealed = mock(|_| Some((503, json!({"errors": ["Vault is sealed"]}))));
    let mut logout = anonymous(&fixture, &["logout"]);
    logout.env("BAO_ADDR", sealed).env("OPENBAO_TIMEOUT", "1").finish().failure(5, "--no-revoke");
    assert!(file.exists());
    assert!(logout.arg("--no-revoke").finish().success().contains("wasn't revoked") && !file.exists());
}

#[test]
fn wrong_arguments_and_input_send_nothing_and_quote_no_secret() {
    let fixture = Fixture::new();
    let long = "canary".repeat(200_000);
    for (arguments, input, message) in [
        (&["login", "hvs.canary"][..], "", "can't be an argument"),
        (&["login", "--username=ann", "password=canary"], "", "can't be an argument"),
        (&["login", "--password=canary"], "", "may be a secret"),
        (&["login", "--method=ldap"], "canary", "add --username"),
        (&["login", "--method=token", "--username=ann"], "canary", "--username only applies"),
        (&["login", "--method=token", "--mount=other"], "canary", "--mount doesn't apply"),
        (&["login", "--username=ann", "--role=app"], "canary", "only apply to oidc"),
        (&["login", "--dev"], "", "remove --dev"),
        (&["logout", "--dev"], "", "remove --dev"),
        (LOGIN, "\n", "the password is missing"),
        (LOGIN, &long, "the password is too long"),
    ] {
        assert!(!fixture.command(arguments).feed(input).failure(2, message).contains("canary"));
    }
    fixture.command(LOGIN).env_remove("BAO_ADDR").finish().failure(2, "set BAO_ADDR");
    assert_eq!(fixture.server.requests().len(), 0);
}

#[test]
fn command_does_not_inherit_the_new_credentials() {
    let fixture = Fixture::new();
    let mut run = fixture.command(&["run", "env"]);
    for name in ["SECRET_ID_FILE", "PASSWORD_FILE", "USERNAME", "IDENTITY"] {
        run.env(format!("OPENBAO_{name}"), "canary").env(format!("HASHICORP_{name}"), "canary");
    }
    let inherited = run.env("VAULT_PASSWORD_FILE", "of-ansible").finish().success();
    assert!(!inherited.contains("canary") && inherited.contains("of-ansible"));
}

#[test]
fn logout_keeps_the_token_if_the_address_is_malformed() {
    let fixture = Fixture::new();
    let token = fixture.file(".vault-token", "canary");
    for name in ["BAO_ADDR", "VAULT_ADDR"] {
        let mut logout = fixture.command(&["logout", "--no-revoke"]);
        logout.env_remove("BAO_ADDR").env(name, "htp://127.0.0.1").finish().failure(2, name);
        assert!(token.exists());
    }
}

#[test]
fn logout_erases_the_token_without_an_address() {
    let fixture = Fixture::new();
    let token = fixture.file(".vault-token", "canary");
    fixture.command(&["logout", "--no-revoke"]).env_remove("BAO_ADDR").env_remove("BAO_TOKEN").finish().success();
    assert!(!token.exists());
}
