//! A push parser for the tar format that OpenBao writes: ustar, with a PAX header for a file of 8 GiB or more.
//!
//! The `tar` crate doesn't fit: it pulls from a blocking reader, but hosts push a download to core in chunks.

use std::ops::Range;

const BLOCK_SIZE: usize = 512;
/// The size limit of a PAX header.
const MAX_PAX_SIZE: usize = 8192;

// The byte offsets of the fields in a header block.
const NAME_FIELD: Range<usize> = 0..100;
const SIZE_FIELD: Range<usize> = 124..136;
const MTIME_FIELD: Range<usize> = 136..148;
const TYPEFLAG_OFFSET: usize = 156;

const INVALID_HEADER: &str = "it is damaged or cut off: a tar header is invalid";

pub(super) enum Event<'a> {
    /// The start of a file. `modified` is in seconds since the Unix epoch.
    File { name: &'a [u8], size: u64, modified: u64 },
    /// The next piece of the current file.
    Data(&'a [u8]),
}

#[derive(Default)]
pub(super) struct Parser {
    state: State,
    /// The part of a header block or PAX header that has arrived.
    buffer: Vec<u8>,
    /// The size of the next file, if a PAX header gave it.
    pax_size: Option<u64>,
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Header,
    Pax {
        size: usize,
    },
    Data {
        left: u64,
        padding: u64,
    },
    Padding {
        left: u64,
    },
    /// After the first of the two zero blocks that end an archive.
    Trailer {
        left: u64,
    },
}

impl Parser {
    /// Returns `true` if the end of the archive was reached.
    pub fn is_complete(&self) -> bool {
        matches!(self.state, State::Trailer { left: 0 })
    }

    /// Parses the next piece of the archive. Stops at the first parse error, or the first error that `emit` returns.
    pub fn feed(
        &mut self,
        mut input: &[u8],
        mut emit: impl FnMut(Event<'_>) -> Result<(), &'static str>,
    ) -> Result<(), &'static str> {
        while !input.is_empty() && !self.is_complete() {
            self.state = match self.state {
                State::Header => match self.buffer_until(&mut input, BLOCK_SIZE) {
                    Some(block) => self.parse_header(&block, &mut emit)?,
                    None => break,
                },
                State::Pax { size } => match self.buffer_until(&mut input, size) {
                    Some(records) => {
                        self.pax_size = parse_pax_size(&records)?;
                        State::Padding { left: padding(size as u64) }
                    }
                    None => break,
                },
                State::Data { left: 0, padding } => State::Padding { left: padding },
                State::Data { left, padding } => {
                    let data = take(&mut input, left);
                    emit(Event::Data(data))?;
                    State::Data { left: left - data.len() as u64, padding }
                }
                State::Padding { left: 0 } => State::Header,
                State::Padding { left } => State::Padding { left: left - take(&mut input, left).len() as u64 },
                State::Trailer { left } => State::Trailer { left: left - take(&mut input, left).len() as u64 },
            };
        }
        Ok(())
    }

    /// Buffers input, and returns it once there are `length` bytes.
    fn buffer_until(&mut self, input: &mut &[u8], length: usize) -> Option<Vec<u8>> {
        self.buffer.extend_from_slice(take(input, (length - self.buffer.len()) as u64));
        (self.buffer.len() == length).then(|| std::mem::take(&mut self.buffer))
    }

    /// Parses a header block. Its checksum isn't checked, because the gzip checksum covers it.
    fn parse_header(
        &mut self,
        block: &[u8],
        emit: &mut impl FnMut(Event<'_>) -> Result<(), &'static str>,
    ) -> Result<State, &'static str> {
        if block.iter().all(|byte| *byte == 0) {
            return Ok(State::Trailer { left: BLOCK_SIZE as u64 });
        }
        let number = |field| block.get(field).and_then(parse_octal).ok_or(INVALID_HEADER);
        if block.get(TYPEFLAG_OFFSET) == Some(&b'x') {
            let size = usize::try_from(number(SIZE_FIELD)?).ok().filter(|size| *size <= MAX_PAX_SIZE);
            return Ok(State::Pax { size: size.ok_or(INVALID_HEADER)? });
        }
        let size = self.pax_size.take().map_or_else(|| number(SIZE_FIELD), Ok)?;
        let name = until_nul(block.get(NAME_FIELD).unwrap_or_default());
        emit(Event::File { name, size, modified: number(MTIME_FIELD)? })?;
        Ok(State::Data { left: size, padding: padding(size) })
    }
}

/// Removes up to `limit` bytes from the start of `input` and returns them.
fn take<'a>(input: &mut &'a [u8], limit: u64) -> &'a [u8] {
    let (taken, rest) = input.split_at(usize::try_from(limit).unwrap_or(usize::MAX).min(input.len()));
    *input = rest;
    taken
}

/// Returns the number of padding bytes that follow a file of `size` bytes.
fn padding(size: u64) -> u64 {
    size.wrapping_neg() % BLOCK_SIZE as u64
}

fn until_nul(field: &[u8]) -> &[u8] {
    field.split(|byte| *byte == 0).next().unwrap_or_default()
}

fn parse_octal(field: &[u8]) -> Option<u64> {
    u64::from_str_radix(str::from_utf8(until_nul(field)).ok()?.trim(), 8).ok()
}

/// Returns the value of the PAX record `size`, if there is one. Each record is `LENGTH KEY=VALUE` and a newline.
fn parse_pax_size(records: &[u8]) -> Result<Option<u64>, &'static str> {
    let records = String::from_utf8_lossy(records);
    let size = records.lines().find_map(|record| record.split_once(' ')?.1.strip_prefix("size="));
    size.map(|size| size.parse().map_err(|_| INVALID_HEADER)).transpose()
}
