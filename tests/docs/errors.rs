//! The tables of client and service error codes. Descriptions come from the variants' doc comments.

use std::collections::HashMap;
use std::fmt::Write;

use baokit_core::Code;

use crate::Table;
use crate::source::{cell, documented, read};

/// Returns the doc comment of each code, keyed by variant name.
fn meanings(file: &str) -> HashMap<String, String> {
    let text = read(file);
    let codes = documented(&text, "    ").into_iter().filter(|(_, line)| line.contains(" = \""));
    codes.map(|(docs, line)| (line.split(' ').next().unwrap().to_owned(), cell(&docs.join(" ")))).collect()
}

pub fn tables() -> [Table; 2] {
    [("client", client()), ("service", service())]
}

fn client() -> String {
    let meanings = meanings("core/src/error.rs");
    let mut codes = Code::ALL.to_vec();
    codes.sort_by_key(|code| code.family() as usize);
    let mut table =
        "| code | meaning | what to do | family | status | retryable |\n|---|---|---|---|---|---|\n".to_owned();
    for code in codes {
        let (meaning, advice) = (&meanings[&format!("{code:?}")], cell(code.advice()));
        let (family, status) = (code.family().as_str(), code.http_status());
        let retryable = if code.is_retryable() { "yes" } else { "no" };
        writeln!(table, "| `{code}` | {meaning} | {advice} | {family} | {status} | {retryable} |").unwrap();
    }
    table
}

fn service() -> String {
    let meanings = meanings("core/service/src/error.rs");
    let mut table = "| code | meaning | what to do | `error` | status |\n|---|---|---|---|---|\n".to_owned();
    for code in baokit_service::Code::ALL {
        let (meaning, advice) = (&meanings[&format!("{code:?}")], cell(code.advice()));
        writeln!(table, "| `{code}` | {meaning} | {advice} | `{}` | {} |", code.kind(), code.status()).unwrap();
    }
    table
}
