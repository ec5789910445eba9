//! Reads a password, a token or a code from a hidden prompt, or from the next line of standard input.

use std::io::{self, BufRead, IsTerminal, Read};

use baokit::MAX_CREDENTIAL;
use baokit::config::parse::without_mark;
use zeroize::Zeroizing;

use crate::error::{Error, Result};
use crate::operations::prompt;

const MAX_LINE: usize = MAX_CREDENTIAL + "\r\n".len();

/// `name` says what is read, such as `password`.
pub fn secret(name: &str) -> Result<Zeroizing<String>> {
    let line =
        if io::stdin().is_terminal() { prompt::hidden(&format!("Enter the {name} (hidden): "))? } else { line()? };
    let line = line.strip_suffix(b"\r\n").or_else(|| line.strip_suffix(b"\n")).unwrap_or(&line);
    let problem = match str::from_utf8(line).map(without_mark) {
        _ if line.len() > MAX_CREDENTIAL => "is too long",
        Err(_) => "isn't UTF-8",
        Ok("") => "is missing",
        Ok(text) => return Ok(text.to_owned().into()),
    };
    Err(Error::usage(format!("the {name} {problem}: type it at the prompt, or pipe it on a line of its own")))
}

fn line() -> Result<Zeroizing<Vec<u8>>> {
    // A reallocation would leave a copy behind.
    let mut line = Zeroizing::new(Vec::with_capacity(MAX_LINE));
    let result = io::stdin().lock().take(MAX_LINE as u64).read_until(b'\n', &mut line);
    result.map(|_| line).map_err(|error| Error::io("standard input", error))
}
