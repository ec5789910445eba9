//! Verification of snapshots, with a real archive and altered copies of it.

use std::io::{Read, Write};

use baokit_core::Code;
use baokit_core::sys::{SnapshotInfo, SnapshotVerifier};
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use flate2::{Compression, Crc, GzBuilder};
use sha2::{Digest, Sha256};

use crate::scenario::{SNAPSHOT, World, raw};

type Files = Vec<(String, Vec<u8>)>;

/// Returns `meta.json`, `state.bin`, `SHA256SUMS` and `SHA256SUMS.sealed`.
fn files() -> Files {
    let mut archive = tar::Archive::new(GzDecoder::new(SNAPSHOT));
    let entries = archive.entries().unwrap().map(|entry| {
        let (mut entry, mut content) = (entry.unwrap(), Vec::new());
        entry.read_to_end(&mut content).unwrap();
        (entry.path().unwrap().display().to_string(), content)
    });
    entries.collect()
}

/// Packs the files again after `change`. With `use_pax`, sizes are stored as for a file of 8 GiB or more.
fn repack(use_pax: bool, change: impl FnOnce(&mut Files)) -> Vec<u8> {
    let mut files = files();
    change(&mut files);
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, content) in files {
        let mut header = tar::Header::new_ustar();
        header.set_mtime(7);
        header.set_size(if use_pax { 0 } else { content.len() as u64 });
        if use_pax {
            archive.append_pax_extensions([("size", content.len().to_string().as_bytes())]).unwrap();
        }
        archive.append_data(&mut header, name, content.as_slice()).unwrap();
    }
    archive.into_inner().unwrap().finish().unwrap()
}

fn verify(snapshot: &[u8], piece: usize) -> baokit_core::Result<SnapshotInfo> {
    let mut verifier = SnapshotVerifier::new();
    snapshot.chunks(piece).for_each(|piece| verifier.write_all(piece).unwrap());
    verifier.finish()
}

#[test]
fn complete_snapshot_is_accepted_in_pieces_of_any_size() {
    let files = files();
    for snapshot in [SNAPSHOT.to_vec(), [SNAPSHOT, &[0; 20]].concat(), repack(false, |_| ()), repack(true, |_| ())] {
        for piece in [1, 511, usize::MAX] {
            let info = verify(&snapshot, piece).unwrap();
            assert_eq!((&info.meta_json, &info.sealed_checksums), (&files[0].1, &files[3].1));
        }
    }
    assert_eq!(verify(&repack(false, |_| ()), 100).unwrap().created, 7);
}

#[test]
fn optional_fields_of_the_gzip_header_are_accepted_and_checked() {
    let with_header = |header: GzBuilder| {
        let mut encoder = header.write(Vec::new(), Compression::fast());
        std::io::copy(&mut GzDecoder::new(SNAPSHOT), &mut encoder).unwrap();
        encoder.finish().unwrap()
    };
    let with_checksum = |error: u8| {
        let mut header = SNAPSHOT[..10].to_vec();
        header[3] |= 2;
        let mut crc = Crc::new();
        crc.update(&header);
        let [low, high, ..] = crc.sum().to_le_bytes();
        [&header, &[low ^ error, high][..], &SNAPSHOT[10..]].concat()
    };
    let cases = [
        (with_header(GzBuilder::new().filename("n".repeat(511))), true),
        (with_header(GzBuilder::new().filename("n".repeat(512))), false),
        (with_header(GzBuilder::new().extra(vec![0; 65_535]).filename("raft.tar").comment("daily")), true),
        (with_checksum(0), true),
        (with_checksum(1), false),
        ([&SNAPSHOT[..3], &[0x20], &SNAPSHOT[4..]].concat(), false),
    ];
    for (index, (snapshot, is_valid)) in cases.into_iter().enumerate() {
        for piece in [1, usize::MAX] {
            assert_eq!(verify(&snapshot, piece).is_ok(), is_valid, "case {index}");
        }
    }
}

#[test]
fn state_larger_than_the_deflate_window_is_verified() {
    let state: Vec<u8> = (0..200_000_u32).flat_map(|number| (number / 50).to_le_bytes()).collect();
    let snapshot = repack(false, |files| {
        let line = |(name, content): &(String, Vec<u8>)| {
            let hash: Vec<_> = Sha256::digest(content).iter().map(|byte| format!("{byte:02x}")).collect();
            format!("{}  {name}\n", hash.concat())
        };
        files[1].1 = state;
        files[2].1 = (line(&files[0]) + &line(&files[1])).into_bytes();
    });
    for piece in [1, 511, usize::MAX] {
        verify(&snapshot, piece).unwrap();
    }
}

#[test]
fn truncated_or_corrupted_snapshot_is_rejected() {
    // The gzip header's ten bytes have no checksum.
    for at in (10..SNAPSHOT.len()).step_by(193).chain(SNAPSHOT.len() - 8..SNAPSHOT.len()) {
        let error = verify(&SNAPSHOT[..at], 4096).unwrap_err();
        assert!(error.to_string().contains("cut off"), "{at}: {error}");
        let mut corrupted = SNAPSHOT.to_vec();
        corrupted[at] ^= 1;
        assert!(verify(&corrupted, 4096).is_err(), "{at}");
    }
}

#[test]
fn start_of_snapshot_is_recognised() {
    let other = repack(false, |files| files[0].0 = "keys.json".to_owned());
    for (input, expected) in [(&SNAPSHOT[..600], true), (&other, false), (b"{}", false)] {
        let mut verifier = SnapshotVerifier::new();
        verifier.write_all(input).unwrap();
        assert_eq!(verifier.starts_like_snapshot(), expected);
    }
}

#[test]
fn download_of_invalid_snapshot_fails_without_retry() {
    let cases = [
        (SNAPSHOT[..10].to_vec(), "cut off"),
        (b"<html>Sign in</html>".to_vec(), "not an OpenBao snapshot"),
        (repack(false, |files| files.truncate(3)), "SHA256SUMS.sealed is missing"),
        (repack(false, |files| files[3].1.clear()), "SHA256SUMS.sealed is missing"),
        (repack(false, |files| drop(files.remove(1))), "state.bin or SHA256SUMS is missing"),
        (repack(false, |files| files[0].1.push(b' ')), "checksum of meta.json"),
        (repack(false, |files| files[1].1[0] ^= 1), "checksum of state.bin"),
        (repack(false, |files| files[2].1.resize(8193, b'\n')), "exceed 8192 bytes"),
        (repack(false, |files| files.push(files[1].clone())), "a file twice"),
        (repack(false, |files| files.push(("other".to_owned(), Vec::new()))), "an unknown file"),
    ];
    for (body, reason) in cases {
        let (world, client) = World::new(move |_| raw(200, "application/gzip", body.clone())).and_client(1);
        let error = world.run(client.sys().raft().snapshot(Vec::new())).map(drop).unwrap_err();
        assert_eq!((error.code(), world.seen().len()), (Code::MalformedAnswer, 1), "{error}");
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    }
}
