//! The `traceparent` header of W3C Trace Context.

use std::fmt;

use super::Traced;

/// The length of the header in version 00.
const HEADER_LENGTH: usize = 55;

/// A valid `traceparent` header.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::observe::TraceParent;
///
/// let parent = TraceParent::parse("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
/// assert_eq!(parent.as_ref().map(TraceParent::trace_id), Some("0af7651916cd43dd8448eb211c80319c"));
/// assert_eq!(TraceParent::parse("00-00000000000000000000000000000000-b7ad6b7169203331-01"), None);
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TraceParent([u8; HEADER_LENGTH]);

impl TraceParent {
    /// Parses a header's value, or returns `None` if it is invalid. A header of a later version is converted to version
    /// 00.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (known, rest) = text.as_bytes().split_first_chunk::<HEADER_LENGTH>()?;
        let is_well_formed = known.iter().enumerate().all(|(index, byte)| match index {
            2 | 35 | 52 => *byte == b'-',
            _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
        });
        let has_id = |range| known.get(range).is_some_and(|id: &[u8]| id.iter().any(|digit| *digit != b'0'));
        let is_supported = match known {
            [b'0', b'0', ..] => rest.is_empty(),
            [b'f', b'f', ..] => false,
            _ => matches!(rest, [] | [b'-', ..]),
        };
        let mut header = *known;
        let [major, minor, ..] = &mut header;
        (*major, *minor) = (b'0', b'0');
        (is_well_formed && is_supported && has_id(3..35) && has_id(36..52)).then_some(Self(header))
    }

    /// Returns the header's value.
    #[must_use]
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }

    /// Returns the trace ID, as 32 hexadecimal digits.
    #[must_use]
    pub fn trace_id(&self) -> &str {
        self.as_str().get(3..35).unwrap_or_default()
    }

    /// Makes `parent` the `traceparent` of the requests that clients send for `work`, unless an observer supplies one.
    /// This lets a service pass on its caller's trace without recording spans itself.
    pub fn propagate<F: Future>(parent: Option<Self>, work: F) -> Traced<F> {
        Traced::new(parent, work)
    }
}

impl fmt::Debug for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
