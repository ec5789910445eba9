//! Generates the Kotlin and Swift sources from the built library, with no separate tool to install:
//! `cargo run -p baokit-uniffi --features cli --bin baokit-bindgen -- generate --help`.

use std::path::Path;
use std::{env, fs, io};

const KOTLIN_ALIASES: &str = include_str!(concat!(env!("OUT_DIR"), "/Results.kt"));

fn main() -> io::Result<()> {
    uniffi::uniffi_bindgen_main();
    // If Kotlin sources were generated, add the aliases that export the `org.baokit.ffi` records from `org.baokit`.
    let out_dir = env::args_os().skip_while(|argument| argument != "--out-dir" && argument != "-o").nth(1);
    match out_dir.map(|folder| Path::new(&folder).join("org/baokit")) {
        Some(package) if package.is_dir() => fs::write(package.join("Results.kt"), KOTLIN_ALIASES),
        _ => Ok(()),
    }
}
