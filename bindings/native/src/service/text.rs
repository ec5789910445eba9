//! Decodes the files that people save: env files, templates, imports, JSON and YAML. It is public for the `baokit`
//! command, and isn't part of the stable API.

use std::io::{self, ErrorKind, Read};

use encoding_rs::{DecoderResult, UTF_8};
use zeroize::Zeroizing;

/// Reads up to `limit` bytes of a file or a pipe, and [decodes](decode) them.
pub fn read(source: impl Read, limit: usize) -> io::Result<Zeroizing<String>> {
    decode(&baokit_os::read_bytes(source, limit)?)
}

/// Decodes UTF-8, or the encoding that a byte-order mark names. An error names the line, and never quotes it.
pub fn decode(bytes: &[u8]) -> io::Result<Zeroizing<String>> {
    let mut decoder = UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len()).ok_or(ErrorKind::FileTooLarge)?;
    let mut text = Zeroizing::new(String::with_capacity(capacity));
    // A replacement character would silently change a password that was saved as Latin-1.
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    let (before, problem) = match text.split_once('\0') {
        Some((before, _)) => (before, "there is a NUL byte; remove it, or save the file as UTF-8"),
        None if result != DecoderResult::InputEmpty => (text.as_str(), "this isn't UTF-8; save it as UTF-8"),
        None => return Ok(text),
    };
    let line = before.matches('\n').count() + 1;
    Err(io::Error::new(ErrorKind::InvalidData, format!("line {line}: {problem}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_selects_the_encoding() {
        for bytes in ["é".as_bytes(), "\u{feff}é".as_bytes(), b"\xFF\xFE\xE9\0", b"\xFE\xFF\0\xE9"] {
            assert_eq!(*decode(bytes).unwrap(), "é", "{bytes:?}");
        }
    }

    #[test]
    fn undecodable_input_is_reported_with_its_line() {
        for bytes in [&b"A=1\nB=\xE9"[..], b"A=1\nB=\0", b"\xFF\xFE\n\0B", b"\xFE\xFF\0\n\xD8\0"] {
            assert!(decode(bytes).unwrap_err().to_string().starts_with("line 2: "), "{bytes:?}");
        }
    }
}
