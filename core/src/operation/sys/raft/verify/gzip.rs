//! A push decoder for the gzip format (RFC 1952): a header, a deflate stream, and a trailer with a checksum.
//!
//! `flate2` wraps the same inflater, but its checksum embeds a table of 16 KB that doesn't compress, and that every user
//! of the npm package would download. Here the table is computed on first use.

use std::sync::LazyLock;

use crc::{CRC_32_ISO_HDLC, Crc, Digest, Table};
use miniz_oxide::inflate::stream::{InflateState, inflate};
use miniz_oxide::{DataFormat, MZError, MZFlush, MZStatus};

static CRC32: LazyLock<Crc<u32, Table<16>>> = LazyLock::new(|| Crc::<u32, Table<16>>::new(&CRC_32_ISO_HDLC));

/// The two identification bytes, and the compression method "deflate".
const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
/// The size of a header without optional fields.
const FIXED_HEADER_SIZE: usize = 10;
/// The size limit of the name and the comment, each with its terminator. OpenBao applies the same limit.
const MAX_STRING_SIZE: usize = 512;
const TRAILER_SIZE: usize = 8;
/// The size of deflate's window.
const OUTPUT_SIZE: usize = 32 * 1024;

// The flags of the header.
const FHCRC: u8 = 1 << 1;
const FEXTRA: u8 = 1 << 2;
const FNAME: u8 = 1 << 3;
const FCOMMENT: u8 = 1 << 4;
const RESERVED_FLAGS: u8 = 0b1110_0000;

/// Why the input so far isn't a complete gzip stream.
#[derive(Clone, Copy)]
pub(super) enum Defect {
    /// The header is invalid or incomplete.
    Header,
    /// The compressed data is invalid.
    Data,
    /// The trailer is missing, or doesn't match the data.
    Trailer,
}

pub(super) struct Decoder {
    state: State,
    /// The part of the header or trailer that has arrived.
    buffer: Vec<u8>,
    inflater: Box<InflateState>,
    output: Vec<u8>,
    checksum: Digest<'static, u32, Table<16>>,
    size: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Header,
    InvalidHeader,
    Data,
    InvalidData,
    Trailer,
}

impl Decoder {
    pub fn new() -> Self {
        Self {
            state: State::Header,
            buffer: Vec::new(),
            inflater: InflateState::new_boxed(DataFormat::Raw),
            output: vec![0; OUTPUT_SIZE],
            checksum: CRC32.digest(),
            size: 0,
        }
    }

    /// Decodes the next piece of the stream, and passes the decompressed data to `emit`.
    pub fn feed(&mut self, mut input: &[u8], emit: impl FnMut(&[u8])) {
        if self.state == State::Header {
            input = self.read_header(input);
        }
        if self.state == State::Data {
            input = self.read_data(input, emit);
        }
        if self.state == State::Trailer {
            // Ignore data after the gzip stream, as OpenBao does.
            let missing = TRAILER_SIZE.saturating_sub(self.buffer.len());
            self.buffer.extend(input.iter().take(missing));
        }
    }

    /// Checks that the stream is complete and that its checksum matches.
    pub fn finish(self) -> Result<(), Defect> {
        // The trailer has the checksum, then the low 32 bits of the size.
        let trailer = u64::from(self.checksum.finalize()) | (self.size << 32);
        match self.state {
            State::Header | State::InvalidHeader => Err(Defect::Header),
            State::InvalidData => Err(Defect::Data),
            State::Trailer if self.buffer == trailer.to_le_bytes() => Ok(()),
            State::Data | State::Trailer => Err(Defect::Trailer),
        }
    }

    /// Returns the input that follows the header.
    fn read_header<'a>(&mut self, mut input: &'a [u8]) -> &'a [u8] {
        while let Some((&byte, rest)) = input.split_first() {
            input = rest;
            self.buffer.push(byte);
            match check_header(&self.buffer) {
                Err(BadHeader::Incomplete) => continue,
                Err(BadHeader::Invalid) => self.state = State::InvalidHeader,
                Ok(()) => self.state = State::Data,
            }
            self.buffer.clear();
            break;
        }
        input
    }

    /// Returns the input that follows the compressed data.
    fn read_data<'a>(&mut self, mut input: &'a [u8], mut emit: impl FnMut(&[u8])) -> &'a [u8] {
        loop {
            let step = inflate(&mut self.inflater, input, &mut self.output, MZFlush::None);
            input = input.get(step.bytes_consumed..).unwrap_or_default();
            let data = self.output.get(..step.bytes_written).unwrap_or_default();
            self.checksum.update(data);
            self.size += data.len() as u64;
            emit(data);
            match step.status {
                Ok(MZStatus::Ok) => continue,
                // The inflater needs more input.
                Err(MZError::Buf) => {}
                Ok(MZStatus::StreamEnd) => self.state = State::Trailer,
                Ok(MZStatus::NeedDict) | Err(_) => self.state = State::InvalidData,
            }
            return input;
        }
    }
}

enum BadHeader {
    Incomplete,
    Invalid,
}

/// Checks that `header` is a whole header. OpenBao writes no optional fields, but `gzip` adds the file's name.
fn check_header(header: &[u8]) -> Result<(), BadHeader> {
    let (fixed, mut rest) = header.split_first_chunk::<FIXED_HEADER_SIZE>().ok_or(BadHeader::Incomplete)?;
    let [id1, id2, method, flags, ..] = *fixed;
    if [id1, id2, method] != MAGIC || flags & RESERVED_FLAGS != 0 {
        return Err(BadHeader::Invalid);
    }
    if flags & FEXTRA != 0 {
        let (size, extra) = rest.split_first_chunk().ok_or(BadHeader::Incomplete)?;
        rest = extra.get(usize::from(u16::from_le_bytes(*size))..).ok_or(BadHeader::Incomplete)?;
    }
    if flags & FNAME != 0 {
        rest = skip_string(rest)?;
    }
    if flags & FCOMMENT != 0 {
        rest = skip_string(rest)?;
    }
    if flags & FHCRC != 0 {
        let stored = rest.first_chunk::<2>().ok_or(BadHeader::Incomplete)?;
        let fields = header.strip_suffix(rest).unwrap_or_default();
        if !CRC32.checksum(fields).to_le_bytes().starts_with(stored) {
            return Err(BadHeader::Invalid);
        }
    }
    Ok(())
}

/// Returns the bytes after a zero-terminated string.
fn skip_string(bytes: &[u8]) -> Result<&[u8], BadHeader> {
    match memchr::memchr(0, bytes) {
        Some(end) => Ok(bytes.get(end + 1..).unwrap_or_default()),
        None if bytes.len() < MAX_STRING_SIZE => Err(BadHeader::Incomplete),
        None => Err(BadHeader::Invalid),
    }
}
