//! Preserves the spelling of YAML scalars. `0042` and `1.10` parse as numbers, but may be a PIN and a version.

use serde_json::Number;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};
use zeroize::Zeroizing;

/// Returns the text with quotes around each word that must be read as a string. Line numbers stay the same.
///
/// Stops quoting at a syntax error, which the deserializer reports. Returns `None` if the parser doesn't locate a word.
pub(super) fn quote_literals(text: &str) -> Option<Zeroizing<String>> {
    // Even one-letter words need no more, so the buffer never moves and leaves no copy behind.
    let mut quoted = Zeroizing::new(String::with_capacity(3 * text.len()));
    let mut copied = 0;
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let Event::Scalar { value, style: ScalarStyle::Plain { .. }, tag: None, .. } = event else { continue };
        if is_word(&value) && !keeps_its_type(&value) {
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
    matches!(word, "" | "true" | "True" | "TRUE" | "false" | "False" | "FALSE" | "null" | "Null" | "NULL")
        || word.parse::<Number>().is_ok_and(|number| *Zeroizing::new(number.to_string()) == word)
}
