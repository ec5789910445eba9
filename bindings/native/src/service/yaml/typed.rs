//! Preserves the spelling of YAML scalars. `0042` and `1.10` parse as numbers, but may be a PIN and a version.

use serde_json::Number;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};
use zeroize::Zeroizing;

use super::keys::Position;

/// Returns the text with quotes around each word that must be read as a string. Line numbers stay the same.
///
/// Stops quoting at a syntax error, which the deserializer reports. Returns `None` if the parser doesn't locate a word.
pub(super) fn quote_literals(text: &str) -> Option<Zeroizing<String>> {
    // Even one-letter words need no more, so the buffer never moves and leaves no copy behind.
    let mut quoted = Zeroizing::new(String::with_capacity(3 * text.len()));
    let mut copied = 0;
    let mut position = Position::default();
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let is_key = position.advance(&event);
        let Event::Scalar { value, style: ScalarStyle::Plain { .. }, anchor_id, tag: None, .. } = event else {
            continue;
        };
        // A key ends up as a string, so `"2027"` must override a merged `2027`. An alias may need the type.
        let is_string_key = is_key && anchor_id == 0 && !is_null(&value);
        if is_word(&value) && (is_string_key || !keeps_its_type(&value)) {
            let end = span.end.byte_offset()?;
            let before = text.get(copied..end)?.strip_suffix(&*value)?;
            quoted.extend([before, "'", &value, "'"]);
            copied = end;
        }
    }
    quoted.push_str(text.get(copied..)?);
    Some(quoted)
}

/// Returns `true` if the value has only the characters of numbers and booleans. Any other value is a string anyway.
fn is_word(value: &str) -> bool {
    value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.+-".contains(&byte))
}

/// Returns `true` for YAML 1.2's booleans and nulls, and for a number that JSON would format in the same way.
fn keeps_its_type(word: &str) -> bool {
    is_null(word)
        || matches!(word, "true" | "True" | "TRUE" | "false" | "False" | "FALSE")
        || word.parse::<Number>().is_ok_and(|number| *Zeroizing::new(number.to_string()) == word)
}

fn is_null(word: &str) -> bool {
    matches!(word, "" | "null" | "Null" | "NULL")
}
