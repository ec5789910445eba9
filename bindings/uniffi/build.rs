//! Generates the records and their Kotlin aliases from core's structs.

use baokit_codegen::{Core, Result, uniffi, write_to_out_dir};

fn main() -> Result<()> {
    let core = Core::parse()?;
    write_to_out_dir("results.rs", &uniffi::records(&core))?;
    write_to_out_dir("Results.kt", &uniffi::kotlin_aliases(&core))
}
