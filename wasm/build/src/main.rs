//! Builds the npm package `baokit` into a folder:
//!
//! ```sh
//! npm ci --prefix wasm            # esbuild, and binaryen's wasm-opt
//! cargo run -p baokit-wasm-build  # wasm/npm and the modules, ready for npm pack, in target/npm
//! ```
//!
//! cargo compiles the modules, wasm-bindgen writes their glue, wasm-opt makes them small, and esbuild
//! translates the JavaScript for `require`. The rest of the package is copied from `wasm/npm` as it is,
//! but for the version and the type of error codes, which come from the workspace and from core's table.

mod order;
mod unused;

use std::collections::HashMap;
use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs};

use baokit_core::Code;
use order::name_in_order;
use unused::wipe_unused;
use wasm_bindgen_cli_support::{Bindgen, Output};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const HELP: &str = "usage: baokit-wasm-build [FOLDER]   (target/npm by default)";
const TARGET: &str = "wasm32-unknown-unknown";
/// See the workspace's Cargo.toml.
const PROFILE: &str = "wasm-release";
/// The crates with their features, and what their modules are called in the package.
const MODULES: [(&str, &str, &str); 5] = [
    ("baokit-wasm", "log-ins", "baokit"),
    ("baokit-wasm", "secrets-api", "api"),
    ("baokit-wasm", "sys", "sys"),
    ("baokit-wasm-service", "", "service"),
    ("baokit-wasm-testing", "", "testing"),
];
/// What the modules may use: what every runtime of the last years has.
const FEATURES: [&str; 6] = [
    "--enable-bulk-memory",
    "--enable-multivalue",
    "--enable-mutable-globals",
    "--enable-nontrapping-float-to-int",
    "--enable-reference-types",
    "--enable-sign-ext",
];

/// Found by trying what gives the smallest module after brotli; none of them changes what it does.
/// (Rust keeps the lowest addresses for the end of its stack, so no data lies there.)
const SHRINK: [&str; 9] = [
    "--strip-producers",
    "--strip-target-features",
    "--low-memory-unused",
    "--generate-global-effects",
    "--flatten",
    "--rereloop",
    "-Oz",
    "-Oz",
    "--strip-debug",
];
/// The same once the functions are named in their order.
const SORT: [&str; 4] = ["--low-memory-unused", "-Oz", "--reorder-functions-by-name", "--strip-debug"];

/// Functions that end in a panic, and those that print something for panics alone, by parts of their names.
const PANICS: [&str; 10] = [
    "::panicking::",
    "::assert_failed",
    "::expect_failed",
    "::panic_access_error",
    "::panic_already_",
    "::raw_vec::handle_error",
    "::slice_error_fail",
    "::slice_index_fail",
    "::unwrap_failed",
    "<serde_json::error::Error as core::fmt::Debug>",
];

fn main() -> ExitCode {
    let argument = env::args().nth(1);
    if argument.as_deref().is_some_and(|argument| argument.starts_with('-')) {
        println!("{HELP}");
        return ExitCode::SUCCESS;
    }
    match build(argument.map(PathBuf::from)) {
        Ok(folder) => {
            println!("{}", folder.display());
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("baokit-wasm-build: {error}");
            ExitCode::FAILURE
        }
    }
}

fn build(folder: Option<PathBuf>) -> Result<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize()?;
    let built = env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    let folder = folder.unwrap_or_else(|| built.join("npm"));
    if folder.exists() {
        // Only what an earlier run made is replaced.
        if !folder.join("package.json").exists() {
            return Err(
                format!("{} has files that this program didn't make: name another folder", folder.display()).into()
            );
        }
        fs::remove_dir_all(&folder)?;
    }
    copy(&root.join("wasm/npm"), &folder)?;
    for file in ["LICENSE-APACHE", "LICENSE-MIT", "wasm/README.md"] {
        let source = root.join(file);
        let name = source.file_name().ok_or("a file without a name")?;
        fs::copy(&source, folder.join(name))?;
    }
    let package = fs::read_to_string(folder.join("package.json"))?;
    fs::write(folder.join("package.json"), package.replace("0.0.0", env!("CARGO_PKG_VERSION")))?;
    fs::write(folder.join("codes.d.ts"), codes())?;

    // The same client on modules of their own, so that nobody else carries those.
    let client = fs::read_to_string(folder.join("client.js"))?;
    for module in ["api", "sys"] {
        let client = client.replace("./wasm/baokit.js", &format!("./wasm/{module}.js"));
        fs::write(folder.join(module).with_extension("js"), client)?;
    }
    entries(&folder.join("entry"))?;

    let glue = folder.join("wasm");
    fs::create_dir_all(&glue)?;
    // Where the sources lay on the machine that built it is nobody's business.
    let home = env::var_os("CARGO_HOME").map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(".cargo")));
    let mut flags: Vec<_> = home.iter().flat_map(|home| sources(home)).collect();
    flags.push(format!("--remap-path-prefix={}/=", root.display()));
    flags.push("-Clink-arg=--emit-relocs".to_owned());
    // SHA-256 in a loop.
    flags.push("--cfg=sha2_backend_soft=\"compact\"".to_owned());
    for (name, features, module) in MODULES {
        // One by one: a module would get what core has for another one, such as its cache.
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.current_dir(&root).args([
            "build",
            "--locked",
            "--lib",
            "--profile",
            PROFILE,
            "--target",
            TARGET,
            "-p",
            name,
            "--features",
            features,
        ]);
        run(cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\u{1f}")))?;
        let compiled = built.join(TARGET).join(PROFILE).join(name.replace('-', "_")).with_extension("wasm");
        let mut compiled = fs::read(compiled)?;
        wipe_unused(&mut compiled, is_silent, is_plain)?;
        let mut bindgen = Bindgen::new();
        // Without a default path, since each entry of the package loads the module in its own way.
        bindgen.input_bytes(module, compiled).web(true)?.omit_default_module_path(true);
        // The types of the operations; those of the rest are written by hand.
        let has_types = ["baokit", "sys"].contains(&module);
        bindgen.typescript(has_types).remove_name_section(false).remove_producers_section(true);
        let mut output = bindgen.generate_output()?;
        print_without_quotes(&mut output);
        output.emit(&glue)?;
        import_codecs(&glue.join(module).with_extension("js"))?;
        if has_types {
            // What follows is about loading the module, which the entries do, and needs types that Node has not.
            let file = glue.join(module).with_extension("d.ts");
            let types = fs::read_to_string(&file)?;
            let (operations, _) = types.split_once("export type InitInput").ok_or("a module has no type InitInput")?;
            fs::write(file, operations)?;
        }
        let binary = glue.join(format!("{module}_bg.wasm"));
        shrink(&root, &binary)?;
        fs::write(glue.join(format!("{module}_hex.js")), as_text(&fs::read(binary)?))?;
    }
    translate(&root, &folder)?;
    Ok(folder)
}

/// Each module has an entry for each platform. Those of the client are the models of the others.
fn entries(folder: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).ok_or("a file without a name")?;
        let Some(platform) = name.strip_prefix("index.") else { continue };
        let model = fs::read_to_string(&path)?;
        for (_, _, module) in MODULES.iter().skip(1) {
            let text = model.replace("/wasm/baokit", &format!("/wasm/{module}"));
            let text = text.replace("/client.js", &format!("/{module}.js"));
            fs::write(folder.join(format!("{module}.{platform}")), text)?;
        }
    }
    Ok(())
}

/// Makes the glue take `TextDecoder` and `TextEncoder` from `text.js`, since jsdom has no global ones.
fn import_codecs(glue: &Path) -> Result<()> {
    let code = fs::read_to_string(glue)?;
    Ok(fs::write(glue, format!("{code}\nimport {{ TextDecoder, TextEncoder }} from \"../text.js\";\n"))?)
}

/// A module as JavaScript, for bundlers, which lose other files. The entries decode it.
fn as_text(module: &[u8]) -> String {
    let mut text = String::from("export default \"");
    for byte in module {
        // Writing to a string does not fail.
        let _ = write!(text, "{byte:02x}");
    }
    text.push_str("\";\n");
    text
}

/// The package's JavaScript once more as CommonJS, with its types, in the folder `cjs`.
fn translate(root: &Path, folder: &Path) -> Result<()> {
    let target = folder.join("cjs");
    let mut esbuild = Command::new("node");
    esbuild.arg(tool(root, "esbuild/bin/esbuild")?).args(["--format=cjs", "--platform=node", "--log-level=error"]);
    esbuild.args([format!("--outbase={}", folder.display()), format!("--outdir={}", target.display())]);
    fs::create_dir_all(target.join("wasm"))?;
    for part in ["", "wasm"] {
        for entry in fs::read_dir(folder.join(part))? {
            let file = entry?.path();
            let name = file.file_name().and_then(|name| name.to_str()).ok_or("a file without a name")?;
            if name.ends_with(".d.ts") {
                fs::copy(&file, target.join(part).join(name))?;
            } else if name.ends_with(".js") {
                esbuild.arg(&file);
            }
        }
    }
    fs::write(target.join("package.json"), "{ \"type\": \"commonjs\" }\n")?;
    run(&mut esbuild)
}

/// Flags that cut the registry's folder off the paths of its crates.
fn sources(home: &Path) -> Vec<String> {
    let folders = fs::read_dir(home.join("registry/src")).into_iter().flatten().flatten();
    folders.map(|folder| format!("--remap-path-prefix={}/=", folder.path().display())).collect()
}

/// Whether this function is cut off.
fn is_silent(name: &str) -> bool {
    PANICS.iter().any(|part| name.contains(part))
        || name.starts_with("<char as ") && is_debug(name)
        || quoted(name).is_some()
}

/// Whether this function prints text as it is.
fn is_plain(name: &str) -> bool {
    name.contains("::fmt::Display>::fmt") && (name.starts_with("<str as ") || name.contains("::string::String as "))
}

/// The type of text that a function prints with quotes.
fn quoted(name: &str) -> Option<&str> {
    let (kind, _) = name.strip_prefix('<')?.split_once(" as ")?;
    Some(kind).filter(|kind| is_debug(name) && (*kind == "str" || kind.ends_with("::string::String")))
}

fn is_debug(name: &str) -> bool {
    name.contains("::fmt::Debug>::fmt")
}

/// A panic ends in a trap, which JavaScript sees as an error. Before that the standard library puts a message together,
/// for a standard error that modules have not: it is cut off. Only these messages print strings and characters with
/// `Debug`, which needs large tables of what to escape. Strings are printed without quotes instead.
fn print_without_quotes(output: &mut Output) {
    let module = output.wasm_mut();
    for section in ["linking", "reloc.CODE", "reloc.DATA"] {
        module.customs.remove_raw(section);
    }
    let mut plain = HashMap::new();
    for function in module.funcs.iter() {
        let Some(kind) = function.name.as_deref().and_then(quoted) else { continue };
        let is_it = |name: &str| is_plain(name) && name.starts_with(&format!("<{kind} as "));
        let found = module.funcs.iter().find(|function| function.name.as_deref().is_some_and(is_it));
        plain.extend(found.map(|found| (function.id(), found.id())));
    }
    for (id, function) in module.funcs.iter_local_mut() {
        let Some(plain) = plain.get(&id) else { continue };
        let arguments = function.args.clone();
        let mut body = function.builder_mut().func_body();
        body.instrs_mut().clear();
        for argument in arguments {
            body.local_get(argument);
        }
        body.call(*plain);
    }
}

fn shrink(root: &Path, module: &Path) -> Result<()> {
    let before = fs::metadata(module)?.len();
    optimize(root, module, &SHRINK)?;
    let mut named = fs::read(module)?;
    name_in_order(&mut named)?;
    fs::write(module, named)?;
    optimize(root, module, &SORT)?;
    println!("{}: {before} → {} bytes", module.display(), fs::metadata(module)?.len());
    Ok(())
}

fn optimize(root: &Path, module: &Path, passes: &[&str]) -> Result<()> {
    let mut command = Command::new("node");
    command.arg(tool(root, "binaryen/bin/wasm-opt")?).args(FEATURES).args(passes);
    run(command.arg(module).arg("-o").arg(module))
}

/// A program that npm has installed.
fn tool(root: &Path, name: &str) -> Result<PathBuf> {
    let tool = root.join("wasm/node_modules").join(name);
    if tool.exists() {
        Ok(tool)
    } else {
        Err(format!("{name} is missing: run npm ci --prefix wasm --ignore-scripts").into())
    }
}

/// The codes as a type of TypeScript, each with its advice.
fn codes() -> String {
    let mut text = String::from("// Made by baokit-wasm-build from the table of codes in core/src/error.rs.\n");
    text.push_str("export type Code =\n");
    for code in Code::ALL {
        let (family, status) = (code.family().as_str(), code.http_status());
        // Writing to a string does not fail.
        let _ = writeln!(text, "  /** {family}, {status}: {} */\n  | \"{code}\"", code.advice());
    }
    text.push_str("  ;\n");
    text
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

fn run(command: &mut Command) -> Result<()> {
    let status = command.status().map_err(|error| format!("{command:?}: {error}"))?;
    if status.success() { Ok(()) } else { Err(format!("{command:?}: {status}").into()) }
}
