//! Writes results and notes, and escapes text from the server so that it can't control a terminal.

mod wrap;

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};

use console::Term;
use zeroize::Zeroizing;

use crate::error::{Error, Result};

/// Writes `text` unchanged. If the reader has closed the pipe, the error ends the command quietly.
pub fn print(text: impl AsRef<[u8]>) -> Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(text.as_ref()).and_then(|()| stdout.flush()).map_err(|error| match error.kind() {
        ErrorKind::BrokenPipe => Error::silent(0),
        _ => Error::io("standard output", error),
    })
}

/// Writes `text` and a newline, with control characters escaped.
pub fn print_line(text: &str) -> Result<()> {
    print(Zeroizing::new(printable(text)))?;
    print("\n")
}

/// Writes a remark to standard error, so that it doesn't mix with the result.
pub fn note(message: impl Display) {
    print_labelled(Label::Remark, &printable(&message.to_string()));
}

/// The kind of a message on standard error.
#[derive(Clone, Copy)]
pub enum Label {
    Error,
    Hint,
    /// The node of the preceding error.
    Node,
    Remark,
}

/// Writes a message to standard error, wrapped if that is a terminal. The caller escapes `text`.
pub fn print_labelled(label: Label, text: &str) {
    let name = match label {
        Label::Error | Label::Remark => "baokit:",
        Label::Hint => "hint:",
        Label::Node => "note:",
    };
    let text = wrap::to_terminal(&Term::stderr(), text, name.len() + 1, name.len() + 1);
    let name = if matches!(label, Label::Error) { red(name).to_string() } else { name.to_owned() };
    // A failure to print has nowhere to be reported.
    let _ = writeln!(io::stderr(), "{name} {text}");
}

/// Wraps a plan or report if standard output is a terminal. Continuation lines are indented by at least `indent`.
pub fn wrapped(text: &str, indent: usize) -> String {
    wrap::to_terminal(&Term::stdout(), text, 0, indent)
}

/// Colours a label for standard error, if that is a terminal with colours and `NO_COLOR` isn't set.
pub fn red(label: &str) -> impl Display {
    let has_colour = Term::stderr().features().colors_supported();
    console::style(label).red().bold().force_styling(has_colour)
}

/// Writes one line of JSON.
pub fn print_json(value: &serde_json::Value) -> Result<()> {
    print_line(&json(value)?)
}

/// Serialises `value` into a string that is wiped on drop.
pub fn json(value: &serde_json::Value) -> Result<Zeroizing<String>> {
    Ok(Zeroizing::new(String::from_utf8_lossy(&baokit::to_json(value)?).into_owned()))
}

/// Writes rows in aligned columns.
pub fn print_table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> Result<()> {
    let rows = [header.map(str::to_owned)].into_iter().chain(rows);
    let rows: Vec<_> = rows.map(|row| row.map(|cell| Zeroizing::new(printable(&Zeroizing::new(cell))))).collect();
    let mut widths = [0; N];
    for row in &rows {
        for (cell, width) in row.iter().zip(&mut widths) {
            *width = cell.chars().count().max(*width);
        }
    }
    for row in &rows {
        for (column, (cell, width)) in (1..).zip(row.iter().zip(widths)) {
            print(cell)?;
            print(if column == N { "\n".to_owned() } else { " ".repeat(width - cell.chars().count() + 2) })?;
        }
    }
    Ok(())
}

/// Escapes control characters, and those that reorder text. It uses JSON's escapes, so compact JSON keeps its meaning.
pub fn printable(text: &str) -> String {
    escape(text, &[])
}

/// Like [`printable`], but keeps newlines and tabs.
pub fn printable_lines(text: &str) -> String {
    escape(text, &['\n', '\t'])
}

fn escape(text: &str, kept: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let reorders = matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        match character {
            _ if kept.contains(&character) || !(character.is_control() || reorders) => escaped.push(character),
            '\n' => escaped.push_str("\\n"),
            _ => escaped.push_str(&format!("\\u{:04x}", u32::from(character))),
        }
    }
    escaped
}
