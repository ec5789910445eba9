//! Generates the conversions of core's result types into JavaScript objects.

use baokit_codegen::{Core, Result, javascript, write_to_out_dir};

fn main() -> Result<()> {
    write_to_out_dir("results.rs", &javascript::conversions(&Core::parse()?))
}
