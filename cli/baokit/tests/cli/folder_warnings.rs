//! What the folder commands say about their server, and about secrets that they leave behind or change.

use serde_json::{Value, json};

use crate::support::{Launch, Outcome, Real, api, wait_until};

/// Nothing listens there.
const STAGING: &str = "http://127.0.0.1:1";

fn run(real: &Real, line: &str) -> Outcome {
    real.run(&line.split(' ').collect::<Vec<_>>())
}

fn value() -> Value {
    json!({"password": "marker"})
}

#[test]
fn each_change_names_its_server_and_what_bao_would_use() {
    let real = Real::new();
    let url = real.server.url();
    real.put("app/db", value());
    let target = format!("baokit: server {url} (OPENBAO_URL), root namespace; VAULT_ADDR is ignored\n");
    real.fixture.file("folder.json", r#"{"db": {"password": "marker"}}"#);
    for line in [
        "import --replace --dry-run secret/imported/ folder.json",
        "import --replace secret/imported/ folder.json",
        "destroy secret/imported/db 1",
        "copy -r secret/app/ secret/copy/",
        "move -r secret/copy/ secret/new/ --yes",
        "delete -r secret/new/ --yes",
        "undelete -r secret/new/ --within 1h --yes",
        "destroy --all secret/new/db --yes",
        "destroy --all -r secret/copy/ --dry-run",
        "destroy --all -r secret/copy/ --yes",
    ] {
        let mut command = real.command(&line.split(' ').collect::<Vec<_>>());
        let printed =
            command.env("OPENBAO_URL", url).env_remove("BAO_ADDR").env("VAULT_ADDR", STAGING).finish().warning(&target);
        assert!(!printed.contains("server"), "{printed}");
    }
    for line in ["read secret/app/db#password", "delete secret/app/db", "list secret/"] {
        let mut command = real.command(&line.split(' ').collect::<Vec<_>>());
        command.env("OPENBAO_URL", url).env_remove("BAO_ADDR").env("VAULT_ADDR", STAGING).finish().quiet();
    }
}

#[test]
fn only_variables_that_disagree_are_called_ignored() {
    let real = Real::new();
    let url = real.server.url().to_string();
    real.post("sys/namespaces/team", json!({}));
    real.post("team/sys/mounts/secret", json!({"type": "kv-v2"}));
    real.put("app/db", value());
    let mut write = real.command(&["write", "secret/app/db"]);
    wait_until("the mount is ready", || write.env("BAO_NAMESPACE", "team").feed("{}").status.success());

    let quoted = format!("\"{url}/\"");
    let cases: [(&[(&str, &str)], &str); 5] = [
        (&[], "(BAO_ADDR), root namespace"),
        (&[("OPENBAO_URL", &url), ("BAO_ADDR", &quoted)], "(OPENBAO_URL), root namespace"),
        (&[("VAULT_ADDR", STAGING), ("BAO_NAMESPACE", "team")], "(BAO_ADDR), namespace team (BAO_NAMESPACE)"),
        (
            &[("OPENBAO_NAMESPACE", "team"), ("BAO_NAMESPACE", "team/")],
            "(BAO_ADDR), namespace team (OPENBAO_NAMESPACE)",
        ),
        (
            &[
                ("OPENBAO_URL", &url),
                ("BAO_ADDR", ""),
                ("VAULT_ADDR", STAGING),
                ("OPENBAO_NAMESPACE", "team"),
                ("VAULT_NAMESPACE", "other"),
            ],
            "(OPENBAO_URL), namespace team (OPENBAO_NAMESPACE); VAULT_ADDR and VAULT_NAMESPACE are ignored",
        ),
    ];
    for (variables, expected) in cases {
        let mut command = real.command(&["delete", "-r", "secret/app/", "--dry-run"]);
        command.envs(variables.iter().copied()).finish().warning(&format!("baokit: server {url} {expected}\n"));
    }
}

#[test]
fn prompt_repeats_the_address() {
    let real = Real::new();
    real.put("app/db", value());
    let mut terminal = real.command(&["destroy", "--all", "secret/app/db"]).on_terminal();
    terminal.wait_for("[y/N]");
    terminal.type_keys("n\n");
    let output = terminal.wait().stdout;
    assert!(output.contains(&format!(", on {}? [y/N]", real.server.url())), "{output}");
}

#[test]
fn move_names_the_deleted_secrets_that_the_destination_lacks() {
    let real = Real::new();
    for path in ["old/api", "old/db", "old/gone", "new/api"] {
        real.put(path, value());
    }
    run(&real, "delete secret/old/gone").success();
    let unmoved = |outcome: Outcome| {
        assert!(outcome.status.success() && !outcome.stderr.contains("was moved"), "{outcome:?}");
        let names = outcome.stderr.lines().filter_map(|line| line.split_once("not moved: openbao+kv2://secret/old/"));
        names.map(|(_, rest)| rest.split(' ').next().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(unmoved(run(&real, "move -r secret/old/ secret/nwe/ --yes")), ["gone"]);
    assert_eq!(unmoved(run(&real, "move -r secret/old/ secret/nwe/ --yes")), ["gone"]);
    assert_eq!(unmoved(run(&real, "move -r secret/old/ secret/new/ --yes")), ["db", "gone"]);

    // A list still shows this name.
    run(&real, "delete secret/nwe/db").success();
    assert_eq!(unmoved(run(&real, "move -r secret/old/ secret/nwe/ --yes")), ["db", "gone"]);
}

#[test]
fn value_that_is_destroyed_while_the_prompt_is_open_is_not_moved() {
    let real = Real::new();
    real.put("old/db", value());
    let mut terminal = real.command(&["move", "-r", "secret/old/", "secret/new/"]).on_terminal();
    terminal.wait_for("[y/N]");
    api(real.server.address(), "POST", "secret/destroy/old/db", json!({"versions": [1]}));
    terminal.type_keys("y\n");
    let outcome = terminal.wait();
    assert!(outcome.status.code() == Some(1) && outcome.stdout.contains("old/db was changed meanwhile"), "{outcome:?}");
    assert_eq!(real.metadata("new/db"), Value::Null);
}

#[test]
fn value_that_expires_while_the_prompt_is_open_is_not_moved() {
    let real = Real::new();
    real.post("secret/metadata/old/db", json!({"delete_version_after": "10s"}));
    real.put("old/db", value());
    let mut terminal = real.command(&["move", "-r", "secret/old/", "secret/new/"]).on_terminal();
    terminal.wait_for("[y/N]");
    wait_until("the source has expired", || real.get("old/db").is_null());
    terminal.type_keys("y\n");
    let outcome = terminal.wait();
    assert!(outcome.status.code() == Some(1) && outcome.stdout.contains("old/db has expired"), "{outcome:?}");
    assert_eq!(real.metadata("new/db"), Value::Null);
}

#[test]
fn changed_expiry_is_a_warning_also_for_an_equal_copy() {
    let real = Real::new();
    real.post("sys/mounts/brief", json!({"type": "kv-v2"}));
    real.write("brief/first", value());
    real.post("brief/config", json!({"delete_version_after": "1h"}));
    real.write("brief/app/db", value());
    real.put("app/db", value());
    real.post("secret/metadata/daily/db", json!({"delete_version_after": "24h"}));
    real.put("daily/db", value());

    for (folders, warning) in [
        ("secret/app/ brief/a/", "1 copy (openbao+kv2://brief/a/db) will expire earlier"),
        ("secret/daily/ brief/b/", "1 copy (openbao+kv2://brief/b/db) will expire earlier"),
        ("brief/app/ secret/c/", "1 copy (openbao+kv2://secret/c/db) will never expire"),
    ] {
        for command in ["copy -r", "copy -r", "move -r --dry-run", "move -r --yes"] {
            run(&real, &format!("{command} {folders}")).warning(warning);
        }
    }
    // The period starts again, so these copies expire later.
    let outcome = run(&real, "move -r brief/a/ brief/d/ --yes");
    assert!(outcome.status.success() && !outcome.stderr.contains("expire"), "{outcome:?}");
}

#[test]
fn stuck_rotation_stops_a_move_until_it_is_repaired() {
    let real = Real::new();
    let rotate = "rotate secret/old/db#password --if-older-than 30d --apply true --test";
    real.put("old/db", value());
    run(&real, &format!("{rotate} true")).success();
    assert!(!run(&real, "move -r secret/old/ secret/new/ --dry-run").failure(0, "would move").contains("stuck"));

    real.put("old/db", json!({"password": "typo"}));
    run(&real, &format!("{rotate} false")).failure(1, "");
    assert!(run(&real, "rotations secret/old/").stdout.contains("stuck"));
    let refusal = "the rotation is stuck in 1 secret (openbao+kv2://secret/old/db)";
    run(&real, "move -r secret/old/ secret/new/ --dry-run").failure(1, refusal);
    run(&real, "move -r secret/old/ secret/new/ --yes").failure(1, refusal);
    run(&real, "read secret/new/db").failure(3, "SECRET_NOT_FOUND");

    real.put("old/db", json!({"password": "repaired"}));
    run(&real, &format!("{rotate} true")).success();
    assert!(!run(&real, "move -r secret/old/ secret/new/ --yes").failure(0, "moved 1 secret").contains("destroy"));
}
