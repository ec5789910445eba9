//! String searches for the path of every request, where those of `str` are several times slower than memchr.

use memchr::memchr;

/// Returns the part of `text` before the first ASCII `separator`, or all of it.
pub(crate) fn before(text: &str, separator: u8) -> &str {
    memchr(separator, text.as_bytes()).and_then(|end| text.get(..end)).unwrap_or(text)
}
