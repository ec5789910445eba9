//! The tables of example URIs and their parse results.

use std::fmt::Write;

use baokit_core::Result;
use baokit_core::uri::{ParseOptions, SecretPointer, SecretPrefix, SecretUri};

use crate::Table;

const ACCEPTED: [&str; 9] = [
    "openbao+kv2://secret/app/api",
    "openbao+kv2://secret/app/api#token",
    "openbao+kv2://secret/app/api?version=3#token",
    "OpenBao+KV2://secret/app/api",
    "openbao kv2://secret/app/api",
    "openbao+kv2://secret/app/%61pi",
    "openbao+kv2://secret/app/my%20key",
    "openbao+kv2://secret/app/käse",
    "openbao+kv2://secret/app#a/b%23c",
];

const REFUSED: [&str; 21] = [
    "secret/app",
    "openbao+kv2://secret",
    "openbao+kv2://user:password@secret/app",
    "openbao+kv3://secret/app",
    "openbao+kv2://secret//app",
    "openbao+kv2://secret/../app",
    "openbao+kv2://secret/%2e%2e/app",
    "openbao+kv2://secret/a%2Fb",
    "openbao+kv2://secret/my key",
    "openbao+kv2://secret/a\\b",
    "openbao+kv2://secret/100%",
    "openbao+kv2://secret/a%00",
    "openbao+kv2://secret/app/*",
    "openbao+kv2://secret/app/",
    "openbao+kv2://secret/app#",
    "openbao+kv2://secret/app#a#b",
    "openbao+kv2://secret/app?version=0",
    "openbao+kv2://secret/app?version=03",
    "openbao+kv2://secret/app?version=1&version=2",
    "openbao+kv2://secret/app?key=token",
    "openbao+kv2://secret/app?",
];

const PREFIXES: [&str; 6] = [
    "openbao+kv2://secret/",
    "openbao+kv2://secret/app",
    "openbao+kv2://secret/app/",
    "openbao+kv2://secret/app/*",
    "openbao+kv2://secret/a*/b",
    "openbao+kv2://secret/app/#token",
];

const POINTERS: [&str; 6] = [
    "file:db-password",
    "file:primary:db-password",
    "db:credentials:123E4567-E89B-12D3-A456-426614174000",
    "file:../db-password",
    "file:.hidden",
    "db:credentials:7",
];

const LEGACY: [&str; 3] =
    [" openbao+kv2://secret/app ", "openbao+kv2://secret//app", "openbao+kv2://secret/app/../api"];

pub fn tables() -> [Table; 5] {
    let strict = |text: &str| SecretUri::parse(text).map(|uri| uri.to_string());
    let prefix = |text: &str| SecretPrefix::parse(text).map(|prefix| prefix.to_string());
    let pointer = |text: &str| SecretPointer::parse(text).map(|pointer| pointer.to_string());
    let legacy = |text: &str| ParseOptions::new().accept_legacy(true).parse(text).map(|uri| uri.to_string());
    assert!(ACCEPTED.iter().all(|text| strict(text).is_ok()) && REFUSED.iter().all(|text| strict(text).is_err()));
    [
        ("accepted", table(&ACCEPTED, strict)),
        ("refused", table(&REFUSED, strict)),
        ("prefixes", table(&PREFIXES, prefix)),
        ("pointers", table(&POINTERS, pointer)),
        ("legacy", table(&LEGACY, legacy)),
    ]
}

fn table(strings: &[&str], parse: impl Fn(&str) -> Result<String>) -> String {
    let results: Vec<_> = strings.iter().map(|text| parse(text)).collect();
    let heading = match results.iter().filter(|result| result.is_ok()).count() {
        0 => "error",
        all if all == results.len() => "canonical form",
        _ => "canonical form or error",
    };
    let mut table = format!("| input | {heading} |\n|---|---|\n");
    for (text, result) in strings.iter().zip(results) {
        let result = result.map_or_else(|error| error_cell(&error), |canonical| format!("`{canonical}`"));
        writeln!(table, "| `{text}` | {result} |").unwrap();
    }
    table
}

/// Formats an error as its code and reason, or its advice if it has no reason.
fn error_cell(error: &baokit_core::Error) -> String {
    let (code, text) = (error.code(), error.to_string());
    let text = text.strip_prefix(&format!("{code}: ")).unwrap().strip_suffix(error.advice()).unwrap();
    let reason = error.subject().map_or(text, |subject| text.strip_prefix(subject).unwrap());
    let reason = reason.trim_start_matches(": ").trim_end_matches("; ");
    format!("`{code}`: {}", if reason.is_empty() { error.advice() } else { reason })
}
