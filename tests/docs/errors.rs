//! The entries of client and service error codes. Descriptions come from the variants' doc comments.

use std::collections::HashMap;

use baokit_core::Code;

use crate::Table;
use crate::entry::{description, entry, sentence};
use crate::source::{documented, markdown, read};

/// Returns the doc comment of each code, keyed by variant name.
fn meanings(file: &str) -> HashMap<String, String> {
    let text = read(file);
    let codes = documented(&text, "    ").into_iter().filter(|(_, line)| line.contains(" = \""));
    codes.map(|(docs, line)| (line.split(' ').next().unwrap().to_owned(), markdown(&docs.join(" ")))).collect()
}

pub fn tables() -> [Table; 2] {
    [("client", client()), ("service", service())]
}

fn what_to_do(advice: &str) -> (&'static str, String) {
    ("What to do", sentence(&advice.replace('*', "\\*")))
}

fn client() -> String {
    let meanings = meanings("core/src/error/code.rs");
    let mut codes = Code::ALL.to_vec();
    codes.sort_by_key(|code| code.family() as usize);
    let entries = codes.iter().map(|code| {
        let facts = [
            what_to_do(code.advice()),
            ("Family", format!("`{}`", code.family().as_str())),
            ("Status", code.http_status().to_string()),
            ("Retryable", if code.is_retryable() { "yes" } else { "no" }.to_owned()),
        ];
        entry(code.as_str(), &meanings[&format!("{code:?}")], &facts)
    });
    entries.collect::<Vec<_>>().join("\n")
}

fn service() -> String {
    let meanings = meanings("core/service/src/error.rs");
    let (mut entries, mut previous) = (Vec::new(), "");
    let all = baokit_service::Code::ALL;
    let mut codes = all.to_vec();
    codes.sort_by_key(|code| all.iter().position(|first| first.as_str() == code.as_str()));
    for code in codes {
        let (name, meaning) = (code.as_str(), &meanings[&format!("{code:?}")]);
        let facts = [
            what_to_do(code.advice()),
            ("Status", code.status().to_string()),
            ("Field `error`", format!("`{}`", code.kind())),
        ];
        // Rows with the same code share a heading.
        entries.push(if name == previous { description(meaning, &facts) } else { entry(name, meaning, &facts) });
        previous = name;
    }
    entries.join("\n")
}
