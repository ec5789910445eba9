//! The tables of operations: the public methods in `core/src/operation` that send requests. Endpoints come from their
//! doc comments, retry behaviour from the calls in `core/src`, and language support from each binding's public API.

use std::fmt::Write;

use crate::Table;
use crate::source::{cell, documented, read, rust_files, snake_case};

/// Each table's name, and the type whose methods it lists.
const TABLES: [(&str, &str); 8] = [
    ("secrets", "Client"),
    ("engines", "Client"),
    ("kv2", "Kv2"),
    ("requests", "Client"),
    ("token", "Client"),
    ("sys", "Sys"),
    ("raft", "Raft"),
    ("app-role", "AppRole"),
];

const METHODS: [&str; 7] = ["GET", "LIST", "SCAN", "POST", "PUT", "PATCH", "DELETE"];

/// Paths that also require the `sudo` capability.
const SUDO: [&str; 6] =
    ["auth/token/accessors", "sys/audit", "sys/auth/path", "sys/rotate", "sys/seal", "sys/step-down"];

/// Paths that need no token, or that a wrapping token authorizes by itself.
const UNAUTHENTICATED: [&str; 8] = [
    "sys/health",
    "sys/init",
    "sys/leader",
    "sys/seal-status",
    "sys/storage/raft/join",
    "sys/unseal",
    "sys/wrapping/lookup",
    "sys/wrapping/unwrap",
];

/// Paths on which a POST needs `create` if the item doesn't exist. Other paths always need `update`.
const NEEDS_CREATE: [&str; 4] =
    ["mount/data/path", "mount/metadata/path", "mount/data/path.baokit-stage", "auth/mount/role/name"];

/// Operations that the other languages expose as an argument of another operation.
const AS_ARGUMENT: [(&str, &str); 12] = [
    ("keep_certificate", "`keep` with a common name"),
    ("read_with", "`read` with `min_version` or `strong`"),
    ("read_uri", "`read`"),
    ("write_with", "`write` with `cas`"),
    ("patch_with", "`patch` with `cas`"),
    ("rotate_existing", "`rotate` with `must_exist` true"),
    ("rotate_or_create", "`rotate` with `must_exist` false"),
    ("delete_versions", "`delete` with versions"),
    ("delete_newest", "`delete` without versions"),
    ("copy_with", "`copy` with `all_versions`"),
    ("move_with", "`move` with `all_versions`"),
    ("next_change", "`watch`"),
];

/// The languages that lack an operation or class, its name, and the reason. All others must exist in every language.
const LACKING: [(&str, &str, &str); 2] = [
    ("Python, JavaScript, Kotlin, Swift", "metadata_with", "a read with `min_version` waits for the same state"),
    ("Python, JavaScript, Kotlin, Swift", "delete_copied", "`move`, or `delete` with `?version=`, does the same"),
];

/// Methods that only hosts, the Secrets API and ha-cluster call, and the one behind each language's resolver.
const FOR_HOSTS: [&str; 15] = [
    "run_batch",
    "call_engine",
    "check_copy",
    "check_login",
    "destroy_unchecked",
    "ignores_namespaces",
    "keep_token_alive",
    "kv2_destroy_orphaned_stage",
    "kv2_destroy_secret_unchecked",
    "kv2_destroy_without_stage",
    "kv2_write_document",
    "leader_and_close",
    "read_references",
    "rotate_with_checks",
    "undelete_unchecked",
];

/// Client methods that send no request.
const LOCAL_METHODS: &[&str] = &[
    "admit_prefix",
    "app_role",
    "at",
    "cancellable",
    "close",
    "closed",
    "constructor",
    "describe_settings",
    "from_env",
    "is_closed",
    "is_unrevoked_token_own",
    "is_via_secrets_api",
    "kv2",
    "new",
    "observe",
    "pages",
    "raft",
    "rotation",
    "settings",
    "stats",
    "sys",
    "transit",
    "via_secrets_api",
];

struct Operation {
    /// The name of the table that lists the operation.
    table: &'static str,
    /// The method's name in core.
    method: String,
    docs: Vec<String>,
}

#[derive(Clone, PartialEq)]
struct Endpoint {
    method: String,
    path: String,
}

pub fn tables() -> Vec<Table> {
    let operations = operations();
    let calls = rust_text("core/src/call") + &rust_text("core/src/operation/sys");
    let uniffi = rust_text("bindings/uniffi/src").replace("pub async fn", "pub fn");
    let uniffi: String = uniffi.split("\noperations! {\n").enumerate().map(rows_as_methods).collect();
    // Kotlin's and Swift's `rotationStatus` wrap a free function.
    let uniffi = uniffi.replace("\npub fn rotation_status_of(", "\nimpl Client {\n    pub fn rotation_status(");
    let python = read("python/python/baokit/_baokit.pyi").replace("async def ", "def ");
    let languages = [
        Language::new("Python", &python, ["class Async", ":\n", "    def "]),
        Language::new(
            "JavaScript",
            // `rotateApplied` is written in JavaScript, and calls the module's `rotateWith`.
            &(rust_text("wasm/src") + &javascript_method("rotateApplied")),
            ["\nimpl ", " {\n", "    pub fn "],
        ),
        Language::new("Kotlin, Swift", &uniffi, ["\nimpl ", " {\n", "    pub fn "]),
    ];
    for language in &languages {
        language.require_rows(&operations);
        language.require_all(&operations);
    }
    // docs/engines.md describes these by hand, because their requests depend on the kind of credential.
    let tables = TABLES.iter().filter(|(table, _)| *table != "engines").map(|(table, class)| {
        let columns = "operation | description | endpoints and capabilities | lost response | languages";
        let mut text = format!("| {columns} |\n|---|---|---|---|---|\n");
        for operation in operations.iter().filter(|operation| operation.table == *table) {
            let (name, endpoints) = (operation.name(), operation.endpoints(&operations));
            let capabilities: Vec<_> =
                endpoints.iter().map(|it| format!("`{} {}`: {}", it.method, it.path, it.capabilities())).collect();
            let (capabilities, lost) = match *table {
                "requests" => ("any; see OpenBao's docs".to_owned(), "reads: again; writes: once".to_owned()),
                _ => (capabilities.join("<br>"), retry_behaviour(&endpoints, &calls)),
            };
            let languages = in_languages(&languages, class, name);
            writeln!(text, "| `{name}` | {} | {capabilities} | {lost} | {languages} |", operation.summary()).unwrap();
        }
        (*table, text)
    });
    tables.collect()
}

/// Rewrites the `operations!` table at the start of `text` as an `impl` block. The chunk at index 0 has no table.
fn rows_as_methods((index, text): (usize, &str)) -> String {
    let Some((table, rest)) = text.split_once("\n}\n").filter(|_| index > 0) else { return text.to_owned() };
    let (class, rows) = table.trim_start().split_once(' ').unwrap();
    format!("\nimpl {class} {{\n    {}\n}}\n{rest}", rows.replace("\n    ", "\n    pub fn "))
}

/// Returns a method of client.js as an `impl` block, or nothing if it is missing.
fn javascript_method(name: &str) -> String {
    let exists = read("wasm/npm/client.js").contains(&format!("\n  {name}("));
    if exists { format!("\nimpl Client {{\n    pub fn {name}(\n}}\n") } else { String::new() }
}

fn rust_text(folder: &str) -> String {
    rust_files(folder).iter().map(|file| read(file)).collect()
}

/// Returns all operations, starting with those that read and write secrets.
fn operations() -> Vec<Operation> {
    let mut files = rust_files("core/src/operation");
    files.sort_by_key(|file| !file.ends_with("/secrets.rs"));
    let mut operations = Vec::new();
    for file in files {
        let text = read(&file);
        for block in text.split("\nimpl").skip(1) {
            let (head, body) = block.split_once('\n').unwrap();
            let table = match () {
                () if head.contains(" for ") => continue,
                () if head.contains(" Sys<") => "sys",
                () if head.contains(" Raft<") => "raft",
                () if head.contains(" AppRole<") => "app-role",
                () if !head.contains(" Client<") => continue,
                () if file.ends_with("/kv2.rs") => "kv2",
                () if file.ends_with("/send/raw.rs") => "requests",
                () if file.ends_with("/operation/token.rs") => "token",
                () if file.contains("/engines") => "engines",
                () => "secrets",
            };
            for (docs, line) in documented(body, "    ") {
                let is_async = line.starts_with("pub async fn ");
                let sends = line.starts_with("pub fn ") && endpoint_text(&docs).is_some();
                if is_async || sends {
                    let method = line.split_once("fn ").unwrap().1.split(['(', '<']).next().unwrap().to_owned();
                    if !FOR_HOSTS.contains(&method.as_str()) {
                        operations.push(Operation { table, method, docs });
                    }
                }
            }
        }
    }
    operations
}

impl Operation {
    /// Returns the operation's name in the clients' public API.
    fn name(&self) -> &str {
        match self.method.as_str() {
            "next_version" => "watch",
            name => name.strip_prefix("kv2_").unwrap_or(name),
        }
    }

    /// Returns the method that performs the operation in languages that have it [as an argument](AS_ARGUMENT).
    fn name_elsewhere(&self) -> Option<&str> {
        let (_, instead) = AS_ARGUMENT.iter().find(|(name, _)| *name == self.name())?;
        instead.split('`').nth(1).map(|name| if name == "move" { "move_to" } else { name })
    }

    /// Returns the first sentence of the doc comment, up to any colon or semicolon.
    fn summary(&self) -> String {
        let text = cell(&self.docs[0]);
        let ends = [". ", ": ", "; "].iter().flat_map(|mark| text.match_indices(mark)).map(|(at, _)| at);
        // Ignore punctuation inside parentheses.
        let end = ends.filter(|at| text.split_at(*at).0.rfind('(') <= text.split_at(*at).0.rfind(')')).min();
        text.split_at(end.unwrap_or(text.len())).0.trim_end_matches('.').to_owned()
    }

    /// Returns the endpoints that the doc comment lists, including those of other operations that it refers to.
    fn endpoints(&self, all: &[Operation]) -> Vec<Endpoint> {
        if self.table == "requests" {
            return Vec::new();
        }
        let words: Vec<_> = endpoint_text(&self.docs).unwrap_or(&self.docs[0]).split('`').skip(1).step_by(2).collect();
        let mut found: Vec<Endpoint> = Vec::new();
        for (index, word) in words.iter().enumerate() {
            let method = word.split(' ').next().unwrap();
            if let Some(other) = word.strip_prefix("Client::") {
                found.extend(all.iter().filter(|it| it.method == other).flat_map(|it| it.endpoints(all)));
            } else if METHODS.contains(&method) {
                // A method without a path takes the path of the next endpoint, or else of the previous one.
                let (before, after) = words.split_at(index);
                let path = after.iter().chain(before.iter().rev()).find_map(path_of).unwrap();
                found.push(Endpoint { method: method.to_owned(), path: path.to_owned() });
            }
        }
        let mut seen = Vec::new();
        found.retain(|it| !seen.contains(it) && (seen.push(it.clone()), true).1);
        assert!(!found.is_empty(), "the doc comment of {} lists no endpoint", self.method);
        found
    }
}

/// Returns the part of a doc comment that lists the endpoints.
fn endpoint_text(docs: &[String]) -> Option<&str> {
    docs.iter().find_map(|text| Some(text.split_once("Endpoint")?.1))
}

/// Returns the path from a string such as `GET mount/config`.
fn path_of<'a>(word: &&'a str) -> Option<&'a str> {
    word.split_once(' ').filter(|(method, _)| METHODS.contains(method)).map(|(_, path)| path)
}

impl Endpoint {
    /// Returns the capabilities that a policy must grant on the path.
    fn capabilities(&self) -> String {
        let path = self.path.as_str();
        if UNAUTHENTICATED.contains(&path) {
            return "no token".to_owned();
        }
        let right = match self.method.as_str() {
            "GET" => "read",
            "POST" if NEEDS_CREATE.contains(&path) => "create, update",
            "POST" => "update",
            method => &method.to_ascii_lowercase(),
        };
        let sudo = if SUDO.contains(&path) { ", sudo" } else { "" };
        format!("{right}{sudo}")
    }

    /// Returns the retry behaviour after a lost response, from the first `RetrySafety` after the endpoint in `calls`.
    fn retry_behaviour(&self, calls: &str) -> &'static str {
        if self.method == "DELETE" {
            return "once";
        }
        let name = format!("`{} {}`", self.method, self.path.trim_end_matches(".baokit-stage"));
        let part = format!("(\"{}\", RetrySafety::", self.path.split('/').nth(1).unwrap());
        let replay = calls.split_once(&part).or_else(|| calls.split_once(&name)?.1.split_once("RetrySafety::"));
        match replay.map(|(_, rest)| rest.split(|c: char| !c.is_alphabetic()).next().unwrap()) {
            Some("Harmless" | "Repeatable") => "again",
            Some("Guarded") => "CAS",
            Some("Unsafe") => "once",
            _ => panic!("core/src/call has no RetrySafety for {name}"),
        }
    }
}

/// Summarizes the retry behaviour of all endpoints of an operation.
fn retry_behaviour(endpoints: &[Endpoint], calls: &str) -> String {
    let mut outcomes: Vec<(&str, String)> = Vec::new();
    for endpoint in endpoints.iter().filter(|it| !matches!(it.method.as_str(), "GET" | "LIST" | "SCAN")) {
        let outcome = endpoint.retry_behaviour(calls);
        if outcomes.iter().all(|(known, _)| *known != outcome) {
            let part = endpoint.path.split('/').nth(1).unwrap();
            outcomes.push((outcome, format!("; `{} {part}` {outcome}", endpoint.method)));
        }
    }
    match &outcomes[..] {
        [] => "again".to_owned(),
        // The operation doesn't read the version first, so the caller has to supply `cas`.
        [("CAS", _)] if endpoints.len() == 1 => "CAS; without `cas` once".to_owned(),
        [(first, _), others @ ..] => others.iter().fold((*first).to_owned(), |text, (_, other)| text + other),
    }
}

/// The public API of one language binding.
struct Language {
    name: &'static str,
    /// Each class and its methods, with Rust naming.
    classes: Vec<(&'static str, Vec<String>)>,
}

impl Language {
    /// Parses a binding's API. A class header is `class`, the name and `end`; a method's line starts with `method`.
    fn new(name: &'static str, text: &str, [class, end, method]: [&str; 3]) -> Self {
        let methods_of = |name: &str| {
            let head = format!("{class}{name}{end}");
            let blocks = text.split(&head).skip(1);
            let lines =
                blocks.flat_map(|block| block.lines().take_while(|line| line.is_empty() || line.starts_with(' ')));
            let names = lines.filter_map(|line| Some(line.strip_prefix(method)?.split_once('(')?.0));
            names
                .filter(|name| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_'))
                .map(snake_case)
                // `move` is a keyword in Rust.
                .map(|name| if name == "move" { "move_to".to_owned() } else { name })
                .collect()
        };
        let classes = ["Client", "Kv2", "Sys", "Raft", "AppRole"];
        Self { name, classes: classes.map(|class| (class, methods_of(class))).to_vec() }
    }

    fn has(&self, class: &str, method: &str) -> bool {
        self.classes.iter().any(|(name, methods)| *name == class && methods.iter().any(|it| it == method))
    }

    /// Asserts that the language has every operation, except those listed in `LACKING`.
    fn require_all(&self, operations: &[Operation]) {
        for operation in operations {
            let (name, class) = (operation.name(), class_of(operation.table));
            let is_present = self.has(class, name) || operation.name_elsewhere().is_some_and(|it| self.has(class, it));
            let reason = LACKING.iter().find(|(languages, what, _)| {
                languages.contains(self.name) && what.split(' ').any(|it| it == name || it == class)
            });
            assert!(
                is_present || reason.is_some(),
                "{} lacks {name} of {class}: add it, or a reason to LACKING",
                self.name
            );
            assert!(!is_present || reason.is_none(), "{} has {name} of {class}: correct LACKING", self.name);
        }
    }

    /// Asserts that every public method matches a core operation. Any other method would be missing from the page.
    fn require_rows(&self, operations: &[Operation]) {
        for (class, methods) in &self.classes {
            let is_known = |method: &str| {
                // Kotlin's `read_detailed` is `read` with fewer native calls, and `send_with` is `send` with a record.
                let method = match method {
                    "send_with" => "send",
                    "transit_with" => "transit",
                    method => method.trim_end_matches("_detailed"),
                };
                let is_named = |it: &Operation| it.name() == method || it.name_elsewhere() == Some(method);
                method.starts_with('_')
                    || LOCAL_METHODS.contains(&method)
                    || operations.iter().any(|it| is_named(it) && class_of(it.table) == *class)
            };
            let unknown: Vec<_> = methods.iter().filter(|method| !is_known(method)).collect();
            assert!(
                unknown.is_empty(),
                "{}: {class} has {unknown:?}, and core has no operation of that name",
                self.name
            );
        }
    }
}

/// Returns the class whose methods `table` lists.
fn class_of(table: &str) -> &'static str {
    TABLES.iter().find(|(name, _)| *name == table).unwrap().1
}

/// Returns the table cell with the languages that have an operation.
fn in_languages(languages: &[Language], class: &str, method: &str) -> String {
    let having: Vec<_> = languages.iter().filter(|it| it.has(class, method)).map(|it| it.name).collect();
    let argument = AS_ARGUMENT.iter().find(|(name, _)| *name == method);
    match having.len() {
        0 => argument.map_or("Rust".to_owned(), |(_, instead)| format!("Rust; elsewhere {instead}")),
        count if count == languages.len() => "all".to_owned(),
        _ => format!("Rust, {}", having.join(", ")),
    }
}
