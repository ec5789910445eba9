//! Breaks lines at words. It never breaks a command, because pasting one would then run only its first half.

use console::{Term, measure_text_width};

/// The programs of the commands that messages show without backticks. Such a command ends its line.
const PROGRAMS: [&str; 7] = ["bao", "baokit", "ha-cluster", "openssl", "printf", "systemctl", "timedatectl"];

/// Wraps `text` to the terminal's width. It is unchanged if the stream isn't a terminal, or its width is unknown.
///
/// The first line starts after a label of `label` columns. Continuation lines are indented by at least `indent`.
pub fn to_terminal(terminal: &Term, text: &str, label: usize, indent: usize) -> String {
    match terminal.size_checked() {
        Some((_, columns)) => to_width(text, columns.into(), label, indent),
        None => text.to_owned(),
    }
}

fn to_width(text: &str, width: usize, mut column: usize, indent: usize) -> String {
    let mut wrapped = String::with_capacity(text.len());
    for (number, line) in text.split('\n').enumerate() {
        if number > 0 {
            wrapped.push('\n');
            column = 0;
        }
        let (margin, content) =
            line.split_at_checked(line.len() - line.trim_start_matches(' ').len()).unwrap_or_default();
        let indent = if margin.is_empty() { indent } else { indent.max(margin.len() + 2) };
        wrapped += margin;
        column += margin.len();
        for (position, word) in words(content).enumerate() {
            let length = measure_text_width(word);
            if position > 0 && column + 1 + length > width && column > indent {
                wrapped.push('\n');
                wrapped += &" ".repeat(indent);
                column = indent;
            } else if position > 0 {
                wrapped.push(' ');
                column += 1;
            }
            wrapped += word;
            column += length;
        }
    }
    wrapped
}

/// Splits a line at its spaces. A command counts as one word, and so does a line that sets a variable.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let is_assignment = line.split_once('=').is_some_and(|(name, _)| baokit::doctor::dotenv::is_name(name));
    let mut rest = Some(line);
    let mut may_start_command = true;
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let is_command = may_start_command && text.split(' ').next().is_some_and(|first| PROGRAMS.contains(&first));
        let Some(end) = end_of_word(text).filter(|_| !is_command && !is_assignment) else { return Some(text) };
        let word = text.get(..end)?;
        rest = text.get(end + 1..);
        may_start_command = word.ends_with(':');
        Some(word)
    })
}

/// Returns the position of the first space outside backticks.
fn end_of_word(text: &str) -> Option<usize> {
    let mut is_quoted = false;
    text.bytes().position(|byte| {
        is_quoted ^= byte == b'`';
        byte == b' ' && !is_quoted
    })
}

#[cfg(test)]
mod tests {
    use super::to_width;

    #[test]
    fn lines_break_at_words_and_keep_their_margin() {
        assert_eq!(to_width("one two three four", 15, 6, 6), "one two\n      three\n      four");
        assert_eq!(to_width("title\n  one two three\n", 10, 0, 0), "title\n  one two\n    three\n");
        assert_eq!(to_width("one unbreakable-word b", 8, 0, 2), "one\n  unbreakable-word\n  b");
    }

    #[test]
    fn commands_stay_on_one_line() {
        assert_eq!(to_width("run `baokit list secret/` now", 12, 0, 0), "run\n`baokit list secret/`\nnow");
        assert_eq!(to_width("then: bao operator raft list-peers", 12, 0, 0), "then:\nbao operator raft list-peers");
        for line in ["  bao operator raft list-peers", "NAME=value   # a long comment"] {
            assert_eq!(to_width(line, 12, 0, 0), line);
        }
    }
}
