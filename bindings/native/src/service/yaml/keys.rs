//! Follows the parser's events to tell keys from values, and finds repeated keys. The deserializer accepts a second
//! `<<`, and takes `2027` and `"2027"` for different keys, although they become the same string.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

pub(super) const REPEATED_KEY: &str = "the same key twice";
const REPEATED_MERGE: &str =
    "the key << twice; merge several maps with `<<: [*a, *b]`, and put the one that should win first";

/// The position in the open collections.
#[derive(Default)]
pub(super) struct Position(Vec<Next>);

/// What the next node of a collection is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Key,
    Value,
    Item,
}

impl Position {
    /// Moves past `event`, and returns `true` if it starts a key.
    pub(super) fn advance(&mut self, event: &Event<'_>) -> bool {
        let is_key = event.is_node() && self.0.last() == Some(&Next::Key);
        if let Some(next) = self.0.last_mut().filter(|_| event.is_node()) {
            *next = match next {
                Next::Key => Next::Value,
                Next::Value => Next::Key,
                Next::Item => Next::Item,
            };
        }
        match event {
            Event::MappingStart { .. } => self.0.push(Next::Key),
            Event::SequenceStart { .. } => self.0.push(Next::Item),
            Event::MappingEnd { .. } | Event::SequenceEnd { .. } => drop(self.0.pop()),
            _ => {}
        }
        is_key
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Key {
    Merge,
    /// Each distinct string has a number, so that an alias of a long one is cheap to compare.
    Text(usize),
}

/// Returns the first repeated key's problem and line number. Stops at a syntax error, which the deserializer reports.
pub(super) fn find_repeated(text: &str) -> Option<(&'static str, usize)> {
    let mut position = Position::default();
    let mut numbers = HashMap::<Cow<'_, str>, usize>::new();
    let mut anchored = HashMap::new();
    let mut open_maps = Vec::new();
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let is_key = position.advance(&event);
        let key = match event {
            Event::MappingStart { .. } => {
                open_maps.push(HashSet::new());
                continue;
            }
            Event::MappingEnd { .. } => {
                open_maps.pop();
                continue;
            }
            Event::Alias { anchor_id, .. } => anchored.get(&anchor_id).copied(),
            Event::Scalar { value, style, anchor_id, tag, .. } if is_key || anchor_id != 0 => {
                let is_merge = value == "<<" && tag.is_none() && matches!(style, ScalarStyle::Plain { .. });
                let unused = numbers.len();
                let key = if is_merge { Key::Merge } else { Key::Text(*numbers.entry(value).or_insert(unused)) };
                anchored.insert(anchor_id, key);
                Some(key)
            }
            _ => None,
        };
        if let Some(key) = key.filter(|_| is_key)
            && !open_maps.last_mut()?.insert(key)
        {
            return Some((if key == Key::Merge { REPEATED_MERGE } else { REPEATED_KEY }, span.start.line()));
        }
    }
    None
}
