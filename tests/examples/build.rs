//! Collects the doc examples of core and the service for lib.rs.

use std::error::Error;
use std::path::Path;
use std::{env, fs, io};

/// The sources of the crates that `baokit` re-exports.
const SOURCES: [&str; 2] = ["../../core/src", "../../core/service/src"];
/// Skipped: its examples are for host implementers, who use `baokit-core` directly.
const FOR_HOSTS: &str = "host.rs";

fn main() -> Result<(), Box<dyn Error>> {
    let mut examples = String::new();
    SOURCES.iter().try_for_each(|folder| collect(Path::new(folder), &mut examples))?;
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("examples.rs"), examples)?)
}

fn collect(path: &Path, examples: &mut String) -> io::Result<()> {
    println!("cargo::rerun-if-changed={}", path.display());
    if path.is_dir() {
        let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        return entries.iter().try_for_each(|entry| collect(entry, examples));
    }
    if path.ends_with(FOR_HOSTS) {
        return Ok(());
    }
    // The info string and the code of the current fenced block.
    let mut block: Option<(String, String)> = None;
    for (number, line) in (1..).zip(fs::read_to_string(path)?.lines()) {
        let line = line.trim_start();
        let Some(line) = line.strip_prefix("///").or_else(|| line.strip_prefix("//!")) else { continue };
        let line = line.strip_prefix(' ').unwrap_or(line);
        match (line.strip_prefix("```"), &mut block) {
            (Some(kind), None) => block = Some((kind.to_owned(), format!("// {}:{number}\n", path.display()))),
            (Some(_), Some((kind, code))) => {
                if kind.is_empty() {
                    *examples += &as_function(code);
                }
                block = None;
            }
            (None, Some((_, code))) => *code += &as_user_code(line),
            (None, None) => {}
        }
    }
    Ok(())
}

/// Rewrites a line as user code. Hidden lines may refer to the internal crates and to test fixtures.
fn as_user_code(line: &str) -> String {
    let line = match line.strip_prefix("# ") {
        // These lines only emulate the `baokit` crate.
        Some(hidden) if hidden == "use baokit_core as baokit;" || hidden.starts_with("mod baokit {") => String::new(),
        Some(hidden) => hidden
            .replace("baokit_core_testing", "crate::testing")
            .replace("baokit_service", "baokit::service")
            .replace("baokit_core", "baokit"),
        None if line == "#" => String::new(),
        None => line.to_owned(),
    };
    line + "\n"
}

/// Wraps an example in `main` unless it defines one, as rustdoc does.
fn as_function(code: &str) -> String {
    let begin = match code {
        _ if code.contains("fn main()") => "",
        _ if code.trim_end().ends_with("(())") => "fn main() -> Result<(), impl std::fmt::Debug> {",
        _ => "fn main() {",
    };
    format!("const _: () = {{ {begin}\n{code}{} }};\n", if begin.is_empty() { "" } else { "}" })
}
