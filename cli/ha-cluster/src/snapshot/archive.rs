//! Reads a snapshot file's Raft metadata, and checks whether unseal keys can decrypt it.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use baokit::sys::SnapshotVerifier;
use base64ct::{Base64, Encoding};
use serde::Deserialize;
use zeroize::Zeroizing;

/// The read buffer size, which is large enough to hold the first tar header at any compression level.
const CHUNK: usize = 64 * 1024;

/// The metadata of a verified snapshot file.
#[derive(Clone, Debug)]
pub(super) struct Archive {
    pub meta: Meta,
    /// The creation time in seconds since the Unix epoch, according to the node's clock.
    pub taken: u64,
    sealed: Vec<u8>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Meta {
    pub index: u64,
    pub configuration: Configuration,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Configuration {
    pub servers: Vec<Member>,
}

/// A member of the source cluster.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Member {
    #[serde(rename = "ID")]
    pub id: String,
    /// The cluster address, as `host:port`.
    pub address: String,
}

impl Archive {
    /// Reads a whole file and verifies its checksums. Returns the reason if it is damaged or not a snapshot.
    pub fn read(path: &Path) -> Result<Self, String> {
        let verifier = feed(path, u64::MAX).map_err(|error| error.to_string())?;
        let info = verifier.finish().map_err(|error| error.reason().unwrap_or_default().to_owned())?;
        let meta =
            serde_json::from_slice(&info.meta_json).map_err(|error| format!("meta.json is malformed: {error}"))?;
        Ok(Self { meta, taken: info.created, sealed: info.sealed_checksums })
    }

    /// Returns `true` if the file starts like a snapshot. The rest may be truncated or damaged.
    pub fn begins(path: &Path) -> bool {
        feed(path, CHUNK as u64).is_ok_and(|verifier| verifier.starts_like_snapshot())
    }

    /// Returns `true` if the unseal key combined from `shares` decrypts the sealed checksums.
    pub fn opens_with(&self, shares: &[Zeroizing<String>]) -> bool {
        let open = || {
            let key = combine(&shares.iter().map(|share| decode(share)).collect::<Option<Vec<_>>>()?)?;
            let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key).ok()?);
            let (nonce, text) = ciphertext(&self.sealed)?.split_at_checked(12)?;
            let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
            key.open_in_place(nonce, Aad::empty(), &mut text.to_vec()).ok().map(drop)
        };
        open().is_some()
    }
}

/// Passes the first `limit` bytes of a file to a new verifier.
fn feed(path: &Path, limit: u64) -> io::Result<SnapshotVerifier> {
    let mut verifier = SnapshotVerifier::new();
    io::copy(&mut BufReader::with_capacity(CHUNK, File::open(path)?.take(limit)), &mut verifier)?;
    Ok(verifier)
}

/// Extracts the first field of OpenBao's Protobuf message: the nonce followed by the ciphertext.
fn ciphertext(message: &[u8]) -> Option<&[u8]> {
    let (0x0a, mut rest) = message.split_first().map(|(tag, rest)| (*tag, rest))? else { return None };
    let mut length = 0_usize;
    for shift in (0..28).step_by(7) {
        let (byte, after) = rest.split_first()?;
        (length, rest) = (length | usize::from(byte & 0x7f) << shift, after);
        if byte & 0x80 == 0 {
            return rest.get(..length);
        }
    }
    None
}

fn decode(share: &str) -> Option<Zeroizing<Vec<u8>>> {
    Base64::decode_vec(share.trim()).ok().map(Zeroizing::new)
}

/// Combines OpenBao's Shamir shares over GF(2^8). A share's last byte is its x coordinate, and the other bytes are the
/// y values, one per polynomial. A single share is the key itself.
fn combine(shares: &[Zeroizing<Vec<u8>>]) -> Option<Zeroizing<Vec<u8>>> {
    if let [only] = shares {
        return Some(only.clone());
    }
    let shares: Vec<(u8, &[u8])> =
        shares.iter().map(|share| share.split_last().map(|(x, values)| (*x, values))).collect::<Option<_>>()?;
    let mut key = Zeroizing::new(vec![0; shares.first()?.1.len()]);
    for (x, values) in &shares {
        let others = shares.iter().map(|(other, _)| *other).filter(|other| other != x);
        let weight = others.fold(1, |weight, other| multiply(weight, multiply(other, inverse(other ^ x))));
        key.iter_mut().zip(*values).for_each(|(byte, value)| *byte ^= multiply(*value, weight));
    }
    Some(key)
}

/// Multiplies in GF(2^8) with the AES polynomial.
fn multiply(a: u8, b: u8) -> u8 {
    (0..8).rev().fold(0, |product: u8, bit| {
        let carry = if product & 0x80 == 0 { 0 } else { 0x1b };
        (product << 1) ^ carry ^ if b >> bit & 1 == 0 { 0 } else { a }
    })
}

fn inverse(a: u8) -> u8 {
    (0..254).fold(1, |power, _| multiply(power, a))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combine_recovers_secret_from_enough_shares_in_any_order() {
        // The polynomials 7 + 3x + 5x² and 9 + x + 2x², at 1, 2, 3 and 200.
        let share = |x: u8| {
            let at = |c: [u8; 3]| c[0] ^ multiply(c[1], x) ^ multiply(c[2], multiply(x, x));
            Zeroizing::new(vec![at([7, 3, 5]), at([9, 1, 2]), x])
        };
        assert_eq!(*combine(&[share(1), share(2), share(3)]).unwrap(), [7, 9]);
        assert_eq!(*combine(&[share(200), share(3), share(1)]).unwrap(), [7, 9]);
        assert_ne!(*combine(&[share(1), share(2)]).unwrap(), [7, 9]);
        assert_eq!(*combine(&[Zeroizing::new(vec![1, 2])]).unwrap(), [1, 2]);
        assert!(combine(&[]).is_none());
        assert!((1..=255).all(|a| multiply(a, inverse(a)) == 1));
    }

    #[test]
    fn truncated_message_has_no_ciphertext() {
        assert_eq!(ciphertext(&[0x0a, 2, 8, 9, 0x2a, 0]), Some([8, 9].as_slice()));
        for wrong in [&[][..], &[0x0a], &[0x0a, 2, 8], &[0x12, 1, 8], &[0x0a, 0xff, 0xff, 0xff, 0xff, 0xff]] {
            assert_eq!(ciphertext(wrong), None, "{wrong:?}");
        }
    }
}
