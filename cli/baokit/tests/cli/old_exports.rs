//! Files that an earlier `baokit export` wrote must still load.
//!
//! The files in `tests/exports` are its output for [`secret`] and [`folder`]. They are stored data: never regenerate them.

use serde_json::{Value, json};

use crate::support::Fixture;

fn exported(name: &str) -> String {
    format!("{}/tests/exports/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn secret() -> Value {
    json!({
        "PLAIN": "s3cr3t",
        "EMPTY": "",
        "DIGITS": "007",
        "SPACES": " two words # no comment ",
        "QUOTES": "it's \"quoted\"",
        "ACCOUNT": "CORP\\svc\\new",
        "DOLLARS": "$HOME ${PLAIN} `id`",
        "QUOTED_DOLLARS": "'$HOME' ${PLAIN} `id`",
        "BRACES": "{{ .Name }}",
        "PEM": "-----BEGIN KEY-----\nQUJDRA==\n-----END KEY-----\n",
        "CRLF": "one\r\ntwo",
        "JSON_TEXT": r#"{"line": "a\nb"}"#,
        "UNICODE": "p\u{e4}ss \u{2028} \u{1f511}",
    })
}

fn folder() -> Value {
    json!({
        "api": {"token": "NO", "ratio": 1.5, "tls": true, "pool": {"sizes": [1, 9]}},
        "db/main": {"password": "p@ss 'word'\n", "port": 5432},
    })
}

fn stored_folder(fixture: &Fixture) -> Value {
    json!({"api": fixture.get("app/api"), "db/main": fixture.get("app/db/main")})
}

#[test]
fn exported_secret_imports() {
    for name in ["secret.env", "secret.sh", "secret.json", "secret.yaml"] {
        let fixture = Fixture::new();
        fixture.run(&["import", "secret/app", &exported(name)]).success();
        assert_eq!(fixture.get("app"), secret(), "{name}");
    }
}

#[test]
fn exported_folder_imports_and_seeds() {
    for file in ["folder.json", "folder.yaml"].map(exported) {
        let fixture = Fixture::new();
        fixture.run(&["import", "secret/app/", &file]).success();
        assert_eq!(stored_folder(&fixture), folder(), "{file}");
        assert_eq!(fixture.run(&["export", "secret/app/"]).json(), folder(), "{file}");
        assert_eq!(fixture.run(&["--dev", "--seed", &file, "read", "secret/api#token"]).success(), "NO", "{file}");
    }
}

#[test]
fn exported_variables_update_a_folder() {
    let fixture = Fixture::new();
    fixture.run(&["import", "secret/app/", &exported("folder.json")]).success();
    fixture.put("app/db/main", json!({"password": "changed", "port": 5432}));
    fixture.run(&["import", "secret/app/", &exported("folder.env"), "--prefix", "APP_"]).success();
    assert_eq!(stored_folder(&fixture), folder());
}

#[test]
fn exported_env_file_runs() {
    let fixture = Fixture::new();
    let file = exported("secret.env");
    for (name, value) in secret().as_object().unwrap() {
        let printed = fixture.run(&["run", "--env-file", &file, "--", "printenv", name]).success();
        assert_eq!(printed.strip_suffix('\n'), value.as_str(), "{name}");
    }
}
