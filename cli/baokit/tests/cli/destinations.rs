//! Where `run` sends a credential, for each source of the credential and of the address.
//!
//! The snapshot has a row for each shell and env file, and a column for each credential. `A` and `B` are servers, and
//! `a` is `A` by another name of this machine. A cell names the server that was read and its token, or the exit code.

use std::fmt::Write;
use std::fs;
use std::sync::mpsc;

use serde_json::json;

use crate::support::{Fixture, Launch, mock};

/// The variables that may hold the shell's token, and the file of the stored login.
const CREDENTIALS: [&str; 4] = ["OPENBAO_TOKEN", "BAO_TOKEN", "VAULT_TOKEN", ".vault-token"];

/// The addresses in the shell, with the provider of the reference.
const SHELLS: [(&str, &str); 11] = [
    ("openbao", ""),
    ("openbao", "OPENBAO_URL=A"),
    ("openbao", "BAO_ADDR=A"),
    ("openbao", "VAULT_ADDR=A"),
    ("openbao", "BAO_ADDR=A,B"),
    ("openbao", "OPENBAO_URL=A VAULT_ADDR=B"),
    ("openbao", "OPENBAO_URL=A VAULT_ADDR=a,invalid"),
    ("openbao", "BAO_AGENT_ADDR=A BAO_ADDR=B"),
    ("openbao", "BAO_ADDR=invalid"),
    ("hashicorp", "VAULT_ADDR=A"),
    ("hashicorp", "HASHICORP_URL=A BAO_ADDR=B"),
];

/// The lines of the env file.
const FILES: [&str; 13] = [
    "",
    "OPENBAO_URL=B",
    "BAO_ADDR=A",
    "BAO_ADDR=a",
    "BAO_ADDR=B",
    "BAO_ADDR=A,B",
    "BAO_ADDR=B BAO_TOKEN",
    "BAO_AGENT_ADDR=B",
    "VAULT_ADDR=A",
    "VAULT_ADDR=B",
    "VAULT_ADDR=B VAULT_TOKEN=file",
    "VAULT_ADDR=B OPENBAO_URL OPENBAO_TOKEN",
    "VAULT_AGENT_ADDR=B",
];

/// Returns the server that `run` reads from and the token that it sends there, or else its exit code.
fn destination(fixture: &Fixture, provider: &str, shell: &str, file: &str, credential: &str) -> String {
    let (sender, reads) = mpsc::channel();
    let [a, b] = ["A", "B"].map(|name| {
        let sender = sender.clone();
        mock(move |head| {
            let token = head.lines().find_map(|line| line.strip_prefix("x-vault-token: "));
            if token.is_some() || head.contains("/secret/data/") {
                sender.send(format!("{name} {}", token.unwrap_or("none"))).unwrap();
            }
            let metadata = json!({"version": 1, "created_time": "2020-01-01T00:00:00Z"});
            let data = json!({"data": {"key": "value"}, "metadata": metadata});
            Some((200, json!({"data": data, "initialized": true, "sealed": false, "standby": false})))
        })
    });
    let expand = |value: &str| {
        let urls = value.split(',').map(|name| match name {
            "A" => a.clone(),
            "a" => a.replace("127.0.0.1", "localhost"),
            "B" => b.clone(),
            other => other.to_owned(),
        });
        urls.collect::<Vec<_>>().join(",")
    };
    let lines = file.split(' ').map(|line| match line.split_once('=') {
        Some((name, value)) => format!("{name}={}\n", expand(value)),
        None => format!("{line}\n"),
    });
    fixture.file(".env", format!("{}KEY='{provider}+kv2://secret/app#key'", lines.collect::<String>()));

    let mut command = fixture.command(&["run", "--env-file=.env", "true"]);
    command.env_remove("BAO_ADDR").env_remove("BAO_TOKEN").env("TENANT_ALLOWED_MOUNTS", "secret");
    command.envs(shell.split(' ').filter_map(|it| it.split_once('=')).map(|(name, value)| (name, expand(value))));
    let stored = (credential == ".vault-token").then(|| fixture.file(credential, "stored"));
    if stored.is_none() {
        command.env(credential, "shell");
    }
    let status = command.finish().status;
    stored.into_iter().for_each(|path| fs::remove_file(path).unwrap());

    let mut reads: Vec<_> = reads.try_iter().collect();
    reads.dedup();
    reads.extend(status.code().filter(|code| *code != 0).map(|code| format!("exit {code}")));
    reads.join(", ")
}

#[test]
fn each_credential_reaches_only_its_server() {
    let fixture = Fixture::new();
    let mut table = String::new();
    for (provider, shell) in SHELLS {
        writeln!(table, "{provider}+kv2, in a shell with {shell:?}\n{:42}{}", "", row(CREDENTIALS)).unwrap();
        for file in FILES {
            // Without any address, the command would connect to the default one.
            if !shell.is_empty() || !file.is_empty() {
                let cells = CREDENTIALS.map(|credential| destination(&fixture, provider, shell, file, credential));
                writeln!(table, "  {file:40}{}", row(cells)).unwrap();
            }
        }
    }
    insta::with_settings!({ prepend_module_to_snapshot => false }, { insta::assert_snapshot!("destinations", table) });
}

fn row(cells: [impl AsRef<str>; 4]) -> String {
    cells.map(|cell| format!("{:15}", cell.as_ref())).concat().trim_end().to_owned()
}
