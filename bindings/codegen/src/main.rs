//! Updates the generated files that are checked in: `cargo run -p baokit-codegen`.

use baokit_codegen::{Core, Result, python};

fn main() -> Result<()> {
    for (path, text) in python::files(&Core::parse()?)? {
        std::fs::write(path, text)?;
    }
    Ok(())
}
