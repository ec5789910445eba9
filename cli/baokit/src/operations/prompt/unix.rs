//! The hidden prompt on Unix.
//!
//! The terminal's own line editing and signals are off meanwhile: it would truncate a long value, and Ctrl-C would
//! leave the echo off.

use std::io::stdin;

use rustix::process::{Signal, getpid, kill_process};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use zeroize::Zeroizing;

use super::{failed, show};
use crate::error::{Error, Result};
use crate::output::printable;

const MAX_LINE: usize = 64 * 1024;

/// The status that shells report for SIGINT.
const INTERRUPTED: u8 = 130;

const CTRL_C: u8 = 0x03;
const CTRL_D: u8 = 0x04;
const CTRL_H: u8 = 0x08;
const CTRL_U: u8 = 0x15;
const BACKSPACE: u8 = 0x7F;

/// Reads one line without echo.
pub fn hidden(prompt: &str) -> Result<Zeroizing<Vec<u8>>> {
    let original = tcgetattr(stdin()).map_err(failed)?;
    let line = read_line(prompt, original.clone());
    tcsetattr(stdin(), OptionalActions::Flush, &original).map_err(failed)?;
    show("\n")?;
    line?.ok_or_else(|| {
        // Die of the signal, so that a calling script can tell. This returns if the signal is ignored.
        let _ = kill_process(getpid(), Signal::INT);
        Error::silent(INTERRUPTED)
    })
}

/// Collects keys until Enter or Ctrl-D, and leaves the terminal changed. Returns `None` after Ctrl-C.
fn read_line(prompt: &str, mut modes: Termios) -> Result<Option<Zeroizing<Vec<u8>>>> {
    modes.local_modes -= LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG | LocalModes::IEXTEN;
    modes.special_codes[SpecialCodeIndex::VMIN] = 1;
    modes.special_codes[SpecialCodeIndex::VTIME] = 0;
    tcsetattr(stdin(), OptionalActions::Flush, &modes).map_err(failed)?;
    show(&printable(prompt))?;

    let mut line = Zeroizing::new(Vec::with_capacity(MAX_LINE));
    let mut is_too_long = false;
    loop {
        match next_key()? {
            None | Some(CTRL_C) => return Ok(None),
            Some(b'\n' | b'\r' | CTRL_D) => break,
            Some(CTRL_U) => line.clear(),
            // Remove a whole character, including its UTF-8 continuation bytes.
            Some(BACKSPACE | CTRL_H) => while line.pop().is_some_and(|byte| byte & 0xC0 == 0x80) {},
            Some(_) if line.len() == MAX_LINE => is_too_long = true,
            Some(byte) => line.push(byte),
        }
    }
    // Problems are reported only now. Otherwise the rest of the value would reach the shell.
    let problem = if discard_paste(modes)? {
        "has several lines"
    } else if is_too_long {
        "is longer than 64 KiB"
    } else if line.iter().any(u8::is_ascii_control) {
        "contains a control key, such as an arrow"
    } else {
        return Ok(Some(line));
    };
    Err(Error::usage(format!("the value {problem}: try again, or pipe it")))
}

/// Reads until the terminal is quiet for 0.1 s. Returns `true` if there was more than empty lines.
fn discard_paste(mut modes: Termios) -> Result<bool> {
    modes.special_codes[SpecialCodeIndex::VMIN] = 0;
    modes.special_codes[SpecialCodeIndex::VTIME] = 1;
    tcsetattr(stdin(), OptionalActions::Now, &modes).map_err(failed)?;
    let mut has_text = false;
    for _ in 0..MAX_LINE {
        let Some(key) = next_key()? else { break };
        has_text |= !matches!(key, b'\n' | b'\r');
    }
    Ok(has_text)
}

/// Reads one byte, bypassing the buffer of `Stdin`, which is never wiped. Returns `None` after a hangup or timeout.
fn next_key() -> Result<Option<u8>> {
    let mut key = [0];
    let count = rustix::io::retry_on_intr(|| rustix::io::read(stdin(), &mut key)).map_err(failed)?;
    Ok(key.into_iter().take(count).next())
}
