//! Converts P-256 keys and signatures from the encodings of key stores to those of JOSE (RFC 7518).
//!
//! The parsing is done here because keys and signatures each have a simple, fixed layout. Using the `p256` crate would
//! add curve arithmetic to every client.

/// The size of a coordinate, and of each half of a signature.
const ELEMENT_BYTES: usize = 32;

/// The fixed DER bytes that precede the curve point in the `SubjectPublicKeyInfo` of every P-256 key (RFC 5480).
const SPKI_PREFIX: &[u8] = b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                             \x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";

/// Returns x and y of a `SubjectPublicKeyInfo` or an uncompressed point.
pub(super) fn coordinates(key: &[u8]) -> Option<[&[u8]; 2]> {
    let point = key.strip_prefix(SPKI_PREFIX).unwrap_or(key);
    let (x, y) = point.strip_prefix(&[0x04])?.split_at_checked(ELEMENT_BYTES)?;
    (y.len() == ELEMENT_BYTES).then_some([x, y])
}

/// Converts a raw or DER signature to the raw form: r and s, 32 bytes each.
pub(super) fn raw_signature(signature: Vec<u8>) -> Option<Vec<u8>> {
    from_der(&signature).or((signature.len() == 2 * ELEMENT_BYTES).then_some(signature))
}

/// Parses `SEQUENCE { r INTEGER, s INTEGER }`.
fn from_der(signature: &[u8]) -> Option<Vec<u8>> {
    let (sequence, []) = split_element(0x30, signature)? else { return None };
    let (r, rest) = split_element(0x02, sequence)?;
    let (s, []) = split_element(0x02, rest)? else { return None };
    Some([pad_integer(r)?, pad_integer(s)?].concat())
}

/// Returns the content of the first DER element, and the bytes after it. Returns `None` unless the element has this
/// `tag`. Only one-byte lengths are supported, which is enough for a P-256 signature.
fn split_element(tag: u8, der: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = der.strip_prefix(&[tag])?.split_first()?;
    rest.split_at_checked(usize::from(*length))
}

fn pad_integer(integer: &[u8]) -> Option<Vec<u8>> {
    // DER prepends a zero byte if the top bit is set, and omits all other leading zeros. Undo both to get exactly
    // `ELEMENT_BYTES` bytes.
    let digits = integer.strip_prefix(&[0]).unwrap_or(integer);
    Some([&vec![0; ELEMENT_BYTES.checked_sub(digits.len())?], digits].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_uncompressed_p256_points_are_keys() {
        let point = [&[0x04][..], &[1; ELEMENT_BYTES], &[2; ELEMENT_BYTES]].concat();
        for key in [point.clone(), [SPKI_PREFIX, &point].concat()] {
            assert_eq!(coordinates(&key), Some([&[1; ELEMENT_BYTES][..], &[2; ELEMENT_BYTES]]));
            assert_eq!(coordinates(&[&key[..], &[0]].concat()), None);
            assert!((0..key.len()).all(|length| coordinates(key.split_at(length).0).is_none()));
        }
        assert_eq!(coordinates(&[&[0x02][..], &[1; ELEMENT_BYTES]].concat()), None);
    }

    #[test]
    fn der_integers_are_padded_to_32_bytes() {
        let der = [&[0x30, 38, 0x02, 33, 0][..], &[0xff; ELEMENT_BYTES], &[0x02, 1, 7]].concat();
        assert_eq!(
            raw_signature(der.clone()),
            Some([&[0xff; ELEMENT_BYTES][..], &[0; ELEMENT_BYTES - 1], &[7]].concat())
        );
        assert!((0..der.len()).all(|length| raw_signature(der.split_at(length).0.to_vec()).is_none()));
        assert_eq!(raw_signature([&der[..], &[0]].concat()), None);
        // r has 33 significant bytes, as with a larger curve.
        assert_eq!(raw_signature([&[0x30, 38, 0x02, 33][..], &[1; 33], &[0x02, 1, 7]].concat()), None);
    }
}
