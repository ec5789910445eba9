//! Finds what the deserializer would get wrong. It would silently turn the unquoted values `!Xy7pass`, `&Xy7pass` and
//! `#Xy7pass` into null.

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, Tag};

use super::keys::Position;

/// Returns the first problem and its line number. Stops at a syntax error, which the deserializer reports.
pub(super) fn find_misread(text: &str) -> Option<(&'static str, usize)> {
    let (mut after_scalar, mut scalar_line) = ("", 0);
    let mut position = Position::default();
    let is_json = text.trim_start().starts_with('{');
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let is_key = position.advance(&event);
        if event.tag().is_some_and(|tag| !is_known(tag)) {
            let line = span.tag_start().unwrap_or(span.start).line();
            return Some(("an unknown tag; quote a value that starts with !", line));
        }
        let Event::Scalar { value, style, anchor_id, tag, .. } = &event else { continue };
        let has_comment =
            if is_key { is_json_key_after_comment(value) } else { is_json && is_json_value_before_comment(value) };
        if has_comment && matches!(style, ScalarStyle::Plain { .. }) {
            return Some(("a comment that starts with // or /*; remove it, or start it with #", span.start.line()));
        }
        if matches!(style, ScalarStyle::Plain { .. }) && is_read_as_null(value) {
            let is_omitted = value.is_empty() || span.is_empty();
            let line = if is_omitted { scalar_line } else { span.start.line() };
            if tag.as_ref().is_some_and(|tag| !tag.is_yaml_core_schema_tag("null")) {
                return Some(("a tag on an empty or null value; quote the value", line));
            }
            if is_omitted && *anchor_id != 0 {
                return Some(("an anchor without a value; quote a value that starts with &", line));
            }
            if is_omitted && starts_with_tight_comment(after_scalar) {
                return Some(("a comment in place of a value; quote a value that starts with #", line));
            }
            if !matches!(&**value, "" | "~" | "null" | "Null" | "NULL") {
                return Some(("a value that would be read as null; quote it", line));
            }
        }
        after_scalar = span.end.byte_offset().and_then(|end| text.get(end..)).unwrap_or_default();
        scalar_line = span.end.line();
    }
    None
}

fn is_known(tag: &Tag) -> bool {
    tag.is_yaml_core_schema() || tag.suffix_in_namespace("tag:yaml.org,2002:").is_some_and(|name| name == "binary")
}

/// If JSON is read as YAML, a comment becomes a part of the next key: `// note "password"`.
fn is_json_key_after_comment(key: &str) -> bool {
    (key.starts_with("//") || key.starts_with("/*")) && key.ends_with('"')
}

/// After the last member, it becomes a part of an unquoted value: `5432 // default`.
fn is_json_value_before_comment(value: &str) -> bool {
    let before = [" //", " /*"].into_iter().find_map(|start| value.split_once(start));
    before.is_some_and(|(value, _)| serde_json::from_str::<serde_json::Value>(value).is_ok())
}

fn is_read_as_null(value: &str) -> bool {
    matches!(value, "" | "~") || value.eq_ignore_ascii_case("null")
}

/// Returns `true` if the text after a key looks like `: #word`. A `#` followed by a space is treated as a real comment.
fn starts_with_tight_comment(after_key: &str) -> bool {
    let value = after_key.trim_start_matches(' ').strip_prefix(':').map(|value| value.trim_start_matches([' ', '\t']));
    value.and_then(|value| value.strip_prefix('#')).is_some_and(|rest| rest.starts_with(|c: char| !c.is_whitespace()))
}
