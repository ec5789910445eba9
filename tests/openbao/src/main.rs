//! Runs `bao server -dev` for tests in other languages: `baokit-openbao [VERSION]`.
//!
//! Prints `listening on URL` when the server is ready, and stops the server when standard input closes.
//! The operating system closes that pipe when the parent process exits, even if it was killed.

use std::io::{self, Write};
use std::process::ExitCode;

use baokit_openbao::{Server, Version};

fn main() -> ExitCode {
    match serve(std::env::args().nth(1).as_deref()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("baokit-openbao: {error}");
            ExitCode::FAILURE
        }
    }
}

fn serve(version: Option<&str>) -> io::Result<()> {
    let version = Version::ALL.into_iter().find(|known| version.is_none_or(|version| version == known.as_str()));
    let usage = || format!("usage: baokit-openbao [{}]", Version::ALL.map(Version::as_str).join("|"));
    let server = Server::start(version.ok_or_else(|| io::Error::other(usage()))?)?;
    writeln!(io::stdout(), "listening on {}", server.url())?;
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(())
}
