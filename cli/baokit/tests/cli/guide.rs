//! Runs the commands of docs/guide/command.md as they are printed.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::{BINARY, Fixture, Launch};

/// Returns `true` if the command has warned of a mistake. `rotate --create` is expected to report what it creates.
fn has_warning(stderr: &str) -> bool {
    stderr.lines().any(|line| line.contains("baokit: warning: ") && !line.contains("ROTATION_CREATED"))
}

/// Runs each line of the `sh` blocks, and checks its `# prints` comment. No line may cause a warning.
#[test]
fn documented_commands_print_documented_output() {
    let (fixture, root) = (Fixture::new(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
    let text = fs::read_to_string(root.join("docs/guide/command.md")).unwrap();
    let parts: Vec<_> = text.split("```sh\n").collect();
    let is_skipped = |before: &str| before.lines().last().is_some_and(|line| line.starts_with("<!-- not run: "));
    let blocks = parts.windows(2).filter(|pair| !is_skipped(pair[0])).map(|pair| pair[1].split_once("```").unwrap().0);
    let lines: Vec<_> = blocks.flat_map(str::lines).collect();
    assert!(lines.len() >= 10);
    for line in &lines {
        let outcome = fixture.program("/bin/sh").args(["-c", line]).env("PATH", &path).current_dir(&root).finish();
        assert!(!has_warning(&outcome.stderr), "{line}\n{outcome:?}");
        let output = outcome.success();
        let expected = line.split_once("# prints ").map_or("", |(_, expected)| expected);
        assert!(output.contains(expected), "{line}\n{output}");
    }
}

#[test]
fn command_for_a_kubernetes_secret_decodes_text_and_refuses_binary_data() {
    let (fixture, root) = (Fixture::new(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
    let text = fs::read_to_string(root.join("docs/guide/command.md")).unwrap();
    let line = text.lines().find(|line| line.contains("@base64d")).unwrap();
    let script = line.replace("examples/cli/kubernetes-secret.json", "-");
    let import = |manifest: Value| {
        fixture.program("/bin/sh").args(["-c", &script]).env("PATH", &path).feed(manifest.to_string())
    };
    import(json!({"data": {"store": "/u3+7Q=="}})).failure(2, "binary");
    import(json!({"kind": "List", "items": []})).failure(2, "select one Secret");
    assert_eq!(fixture.get("mail"), Value::Null);
    import(json!({"data": {"key": "w6kKMgo=", "empty": ""}})).success();
    import(json!({"stringData": {"user": "app"}})).success();
    assert_eq!(fixture.get("mail"), json!({"key": "é\n2\n", "empty": "", "user": "app"}));
}

/// Runs the block that is marked as not run, with a token for the browser and a script for the editor.
#[test]
fn days_work_runs_and_fits_one_screen() {
    let (fixture, root) = (Fixture::new(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    let text = fs::read_to_string(root.join("docs/guide/command.md")).unwrap();
    let block = text.split("```sh\n").nth(1).unwrap().split_once("```").unwrap().0;
    assert!(block.lines().count() <= 24 && block.lines().all(|line| line.len() <= 80));

    for path in ["staging/db", "staging/db", "staging/db", "prod/db"] {
        fixture.put(path, json!({"user": path}));
    }
    fixture.script("server", "echo started as $DB_USER");
    let editor = fixture.script("editor", r#"echo '{"user": "staging/db", "port": 1}' >"$1""#);
    let script = block.replace("https://bao.example.com:8200", fixture.server.url());
    let script = script.replace("baokit login", "echo root | baokit login --method token");
    let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
    let mut shell = fixture.program("/bin/sh");
    shell.args(["-ec", &script]).env("PATH", path).env("EDITOR", editor).env_remove("BAO_TOKEN");
    let outcome = shell.finish();
    assert!(!has_warning(&outcome.stderr), "{outcome:?}");
    let output = outcome.success();
    assert!(output.ends_with("+ port\nWrote version 5.\n~ db#user\nstarted as staging/db\n"), "{output}");
}
