//! The operations: the public methods in `core/src/operation` that send something. Their documentation names the end points,
//! the calls in `core/src` say what a second sending could do, and each language's public surface says what it has.

use std::fmt::Write;

use crate::Table;
use crate::source::{cell, documented, read, rust_files, snake_case};

/// The tables, and the types whose methods are in them.
const TABLES: [(&str, &str); 7] = [
    ("secrets", "Client"),
    ("kv2", "Kv2"),
    ("requests", "Client"),
    ("token", "Client"),
    ("sys", "Sys"),
    ("raft", "Raft"),
    ("app-role", "AppRole"),
];

const METHODS: [&str; 7] = ["GET", "LIST", "SCAN", "POST", "PUT", "PATCH", "DELETE"];

/// Where OpenBao demands `sudo` as well.
const SUDO: [&str; 6] =
    ["auth/token/accessors", "sys/audit", "sys/auth/path", "sys/rotate", "sys/seal", "sys/step-down"];

/// What needs no token, or is its own right, as a wrapping token is.
const OPEN: [&str; 8] = [
    "sys/health",
    "sys/init",
    "sys/leader",
    "sys/seal-status",
    "sys/storage/raft/join",
    "sys/unseal",
    "sys/wrapping/lookup",
    "sys/wrapping/unwrap",
];

/// Where a POST needs `create` if nothing is there yet. Elsewhere it always needs `update`.
const CREATED: [&str; 4] =
    ["mount/data/path", "mount/metadata/path", "mount/data/path.baokit-stage", "auth/mount/role/name"];

/// Operations that the other languages have as an argument of another one.
const AS_ARGUMENT: [(&str, &str); 8] = [
    ("read_with", "`read` with `min_version`"),
    ("read_uri", "`read`"),
    ("rotate_existing", "`rotate` with `must_exist`"),
    ("delete_versions", "`delete` with versions"),
    ("delete_newest", "`delete` without versions"),
    ("copy_with", "`copy` with `all_versions`"),
    ("move_with", "`move` with `all_versions`"),
    ("next_change", "`watch`"),
];

/// What a language lacks, and why. A name is an operation's or a class's. All other operations are in all languages.
const LACKING: [(&str, &str, &str); 3] = [
    (
        "Python, JavaScript, Kotlin, Swift",
        "rotate_applied",
        "it takes a Rust trait; they run steps of their own between `rotate_with` and the next",
    ),
    ("Python, JavaScript, Kotlin, Swift", "metadata_with", "a read with `min_version` waits for the same state"),
    ("Python, JavaScript, Kotlin, Swift", "delete_copied", "`move`, or `delete` with `?version=`, does the same"),
];

/// Methods of a client that send nothing.
const SILENT: [&str; 13] = [
    "admit_prefix",
    "app_role",
    "at",
    "close",
    "constructor",
    "describe_settings",
    "from_env",
    "kv2",
    "new",
    "raft",
    "rotation",
    "settings",
    "sys",
];

struct Operation {
    /// The table that it belongs to.
    table: &'static str,
    /// Its name in core.
    method: String,
    docs: Vec<String>,
}

#[derive(Clone, PartialEq)]
struct EndPoint {
    method: String,
    path: String,
}

pub fn tables() -> Vec<Table> {
    let operations = operations();
    let calls = rust_text("core/src/call") + &rust_text("core/src/operation/sys");
    let uniffi = rust_text("bindings/uniffi/src").replace("pub async fn", "pub fn");
    let uniffi: String = uniffi.split("\noperations! {\n").enumerate().map(rows_as_methods).collect();
    let python = read("python/python/baokit/_baokit.pyi").replace("async def ", "def ");
    let languages = [
        Language::new("Python", &python, ["class Async", ":\n", "    def "]),
        Language::new(
            "JavaScript",
            &(read("wasm/src/operations.rs") + &read("wasm/src/sys.rs") + &rust_text("wasm/src/sys")),
            ["\nimpl ", " {\n", "    pub fn "],
        ),
        Language::new("Kotlin, Swift", &uniffi, ["\nimpl ", " {\n", "    pub fn "]),
    ];
    for language in &languages {
        language.require_rows(&operations);
        language.require_all(&operations);
    }
    let tables = TABLES.iter().map(|(table, class)| {
        let columns = "operation | what it does | end points, and the capability on each | a lost answer | languages";
        let mut text = format!("| {columns} |\n|---|---|---|---|---|\n");
        for operation in operations.iter().filter(|operation| operation.table == *table) {
            let (name, end_points) = (operation.name(), operation.end_points(&operations));
            let rights: Vec<_> =
                end_points.iter().map(|it| format!("`{} {}`: {}", it.method, it.path, it.right())).collect();
            let (rights, lost) = match *table {
                "requests" => ("any: as OpenBao documents it".to_owned(), "a read: again; a change: once".to_owned()),
                _ => (rights.join("<br>"), after_a_lost_answer(&end_points, &calls)),
            };
            let languages = in_languages(&languages, class, name);
            writeln!(text, "| `{name}` | {} | {rights} | {lost} | {languages} |", operation.summary()).unwrap();
        }
        (*table, text)
    });
    tables.collect()
}

/// Writes the table of operations that a text begins with as an `impl` block. The first text has none.
fn rows_as_methods((place, text): (usize, &str)) -> String {
    let Some((table, rest)) = text.split_once("\n}\n").filter(|_| place > 0) else { return text.to_owned() };
    let (class, rows) = table.trim_start().split_once(' ').unwrap();
    format!("\nimpl {class} {{\n    {}\n}}\n{rest}", rows.replace("\n    ", "\n    pub fn "))
}

fn rust_text(folder: &str) -> String {
    rust_files(folder).iter().map(|file| read(file)).collect()
}

/// All operations; reads and writes of secrets come first.
fn operations() -> Vec<Operation> {
    let mut files = rust_files("core/src/operation");
    files.sort_by_key(|file| !file.ends_with("/secrets.rs"));
    files.push("core/src/operation.rs".to_owned());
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
                () if file.ends_with("/send.rs") => "requests",
                () if file.ends_with("/operation.rs") => "token",
                () => "secrets",
            };
            for (docs, line) in documented(body, "    ") {
                let is_async = line.starts_with("pub async fn ");
                let sends = line.starts_with("pub fn ") && endpoint_text(&docs).is_some();
                if is_async || sends {
                    let method = line.split_once("fn ").unwrap().1.split(['(', '<']).next().unwrap().to_owned();
                    operations.push(Operation { table, method, docs });
                }
            }
        }
    }
    operations
}

impl Operation {
    /// Its name in the clients.
    fn name(&self) -> &str {
        match self.method.as_str() {
            "next_version" => "watch",
            name => name.strip_prefix("kv2_").unwrap_or(name),
        }
    }

    /// The first sentence of its documentation, or what stands before a colon or semicolon in it.
    fn summary(&self) -> String {
        let text = cell(&self.docs[0]);
        let ends = [". ", ": ", "; "].iter().flat_map(|mark| text.match_indices(mark)).map(|(at, _)| at);
        // Not within parentheses.
        let end = ends.filter(|at| text.split_at(*at).0.rfind('(') <= text.split_at(*at).0.rfind(')')).min();
        text.split_at(end.unwrap_or(text.len())).0.trim_end_matches('.').to_owned()
    }

    /// What its documentation names as its endpoints. Where it names another operation, that one's.
    fn end_points(&self, all: &[Operation]) -> Vec<EndPoint> {
        if self.table == "requests" {
            return Vec::new();
        }
        let words: Vec<_> = endpoint_text(&self.docs).unwrap_or(&self.docs[0]).split('`').skip(1).step_by(2).collect();
        let mut found: Vec<EndPoint> = Vec::new();
        for (place, word) in words.iter().enumerate() {
            let method = word.split(' ').next().unwrap();
            if let Some(other) = word.strip_prefix("Client::") {
                found.extend(all.iter().filter(|it| it.method == other).flat_map(|it| it.end_points(all)));
            } else if METHODS.contains(&method) {
                // A method alone has the path of the next one, or of the one before.
                let (before, after) = words.split_at(place);
                let path = after.iter().chain(before.iter().rev()).find_map(path_of).unwrap();
                found.push(EndPoint { method: method.to_owned(), path: path.to_owned() });
            }
        }
        let mut seen = Vec::new();
        found.retain(|it| !seen.contains(it) && (seen.push(it.clone()), true).1);
        assert!(!found.is_empty(), "the documentation of {} names no end point", self.method);
        found
    }
}

/// Returns the part of a doc comment that lists the endpoints.
fn endpoint_text(docs: &[String]) -> Option<&str> {
    docs.iter().find_map(|text| Some(text.split_once("Endpoint").or_else(|| text.split_once("End point"))?.1))
}

/// The path in a text such as `GET mount/config`.
fn path_of<'a>(word: &&'a str) -> Option<&'a str> {
    word.split_once(' ').filter(|(method, _)| METHODS.contains(method)).map(|(_, path)| path)
}

impl EndPoint {
    /// The capabilities that a policy has to allow on its path.
    fn right(&self) -> String {
        let path = self.path.as_str();
        if OPEN.contains(&path) {
            return "no token".to_owned();
        }
        let right = match self.method.as_str() {
            "GET" => "read",
            "POST" if CREATED.contains(&path) => "create, update",
            "POST" => "update",
            method => &method.to_ascii_lowercase(),
        };
        let sudo = if SUDO.contains(&path) { ", sudo" } else { "" };
        format!("{right}{sudo}")
    }

    /// What happens if the answer to it is lost: `calls` says it by the first `Replay` after the end point's name.
    fn after_a_lost_answer(&self, calls: &str) -> &'static str {
        if self.method == "DELETE" {
            return "once";
        }
        let name = format!("`{} {}`", self.method, self.path.trim_end_matches(".baokit-stage"));
        let part = format!("(\"{}\", Replay::", self.path.split('/').nth(1).unwrap());
        let replay = calls.split_once(&part).or_else(|| calls.split_once(&name)?.1.split_once("Replay::"));
        match replay.map(|(_, rest)| rest.split(|c: char| !c.is_alphabetic()).next().unwrap()) {
            Some("Harmless" | "Repeatable") => "again",
            Some("Guarded") => "CAS",
            Some("Unsafe") => "once",
            _ => panic!("core/src/call does not say what a second {name} does"),
        }
    }
}

/// The same of all end points of an operation.
fn after_a_lost_answer(end_points: &[EndPoint], calls: &str) -> String {
    let mut outcomes: Vec<(&str, String)> = Vec::new();
    for end_point in end_points.iter().filter(|it| !matches!(it.method.as_str(), "GET" | "LIST" | "SCAN")) {
        let outcome = end_point.after_a_lost_answer(calls);
        if outcomes.iter().all(|(known, _)| *known != outcome) {
            let part = end_point.path.split('/').nth(1).unwrap();
            outcomes.push((outcome, format!("; `{} {part}` {outcome}", end_point.method)));
        }
    }
    match &outcomes[..] {
        [] => "again".to_owned(),
        // Nothing was read that a check-and-set parameter could name, so the caller gives it.
        [("CAS", _)] if end_points.len() == 1 => "CAS; without `cas` once".to_owned(),
        [(first, _), others @ ..] => others.iter().fold((*first).to_owned(), |text, (_, other)| text + other),
    }
}

/// What the clients of a language can do, as their public surface says.
struct Language {
    name: &'static str,
    /// Classes with their methods, written as in Rust.
    classes: Vec<(&'static str, Vec<String>)>,
}

impl Language {
    /// Reads classes that begin with `class`, their name and `end`, and methods that begin with `method`.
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
                // In Rust it is a keyword.
                .map(|name| if name == "move" { "move_to".to_owned() } else { name })
                .collect()
        };
        let classes = ["Client", "Kv2", "Sys", "Raft", "AppRole"];
        Self { name, classes: classes.map(|class| (class, methods_of(class))).to_vec() }
    }

    fn has(&self, class: &str, method: &str) -> bool {
        self.classes.iter().any(|(name, methods)| *name == class && methods.iter().any(|it| it == method))
    }

    /// Every operation is there, if no reason says otherwise.
    fn require_all(&self, operations: &[Operation]) {
        for operation in operations {
            let (name, class) = (operation.name(), class_of(operation.table));
            let is_there = self.has(class, name) || AS_ARGUMENT.iter().any(|(other, _)| *other == name);
            let reason = LACKING.iter().find(|(languages, what, _)| {
                languages.contains(self.name) && what.split(' ').any(|it| it == name || it == class)
            });
            assert!(
                is_there || reason.is_some(),
                "{} lacks {name} of {class}: add it, or a reason to LACKING",
                self.name
            );
            assert!(!is_there || reason.is_none(), "{} has {name} of {class}: correct LACKING", self.name);
        }
    }

    /// Every method is in some row: one with a name of its own would be missing on the page.
    fn require_rows(&self, operations: &[Operation]) {
        for (class, methods) in &self.classes {
            let is_known = |method: &str| {
                method.starts_with("__")
                    || SILENT.contains(&method)
                    || operations.iter().any(|it| it.name() == method && class_of(it.table) == *class)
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

/// The class whose methods a table has.
fn class_of(table: &str) -> &'static str {
    TABLES.iter().find(|(name, _)| *name == table).unwrap().1
}

/// The languages that have an operation.
fn in_languages(languages: &[Language], class: &str, method: &str) -> String {
    let having: Vec<_> = languages.iter().filter(|it| it.has(class, method)).map(|it| it.name).collect();
    let argument = AS_ARGUMENT.iter().find(|(name, _)| *name == method);
    match having.len() {
        0 => argument.map_or("Rust".to_owned(), |(_, instead)| format!("Rust; elsewhere {instead}")),
        count if count == languages.len() => "all".to_owned(),
        _ => format!("Rust, {}", having.join(", ")),
    }
}
