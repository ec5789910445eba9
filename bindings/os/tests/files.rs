//! The limits and the encoding of the shared file reader.

#![allow(clippy::unwrap_used)]

use std::io::{self, ErrorKind};

use baokit_os::{read_bytes, read_text, read_without_mark};

#[test]
fn input_is_read_whole_up_to_the_limit() {
    for length in [0, 1, 8191, 8192, 8193, 65_536, 100_000] {
        let input: Vec<u8> = (0..=250).cycle().take(length).collect();
        assert_eq!(*read_bytes(input.as_slice(), length).unwrap(), input);
        assert_eq!(*read_bytes(input.as_slice(), 1 << 30).unwrap(), input);
    }
}

#[test]
fn longer_input_is_refused() {
    assert_eq!(read_bytes(&b"four"[..], 3).unwrap_err().to_string(), "it is longer than 3 bytes");
    let endless = read_bytes(io::repeat(0), 1 << 20).unwrap_err();
    assert_eq!((endless.kind(), endless.to_string().as_str()), (ErrorKind::FileTooLarge, "it is longer than 1 MiB"));
}

#[test]
fn large_limit_is_not_reserved() {
    assert!(read_bytes(&b"token"[..], 1 << 30).unwrap().capacity() < 10_000);
}

#[test]
fn only_a_leading_mark_is_removed() {
    assert_eq!(*read_text("\u{feff}\u{feff}a\u{feff}".as_bytes(), 100).unwrap(), "a\u{feff}");
    assert_eq!(*read_without_mark(&b"\xEF\xBB\xBF# caf\xE9"[..], 100).unwrap(), b"# caf\xE9");
    assert_eq!(read_bytes("\u{feff}".as_bytes(), 100).unwrap().len(), 3);
}

#[test]
fn text_in_another_encoding_is_refused() {
    for input in [&b"caf\xE9"[..], b"\xFF\xFEa\0", b"a\0b\0", b"\0a\0b"] {
        assert!(read_text(input, 100).unwrap_err().to_string().contains("UTF-8"), "{input:?}");
    }
}
