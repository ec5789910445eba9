//! Finds the key that a misspelt name probably means.

/// Limits on the length and number of the keys compared, to bound the cost.
const MAX_LENGTH: usize = 64;
const MAX_KEYS: usize = 1000;

/// Returns the key most similar to `name`, or `None` if there are no keys to compare or `name` is too long.
pub(super) fn closest_key<'a>(name: &str, keys: impl Iterator<Item = &'a String>) -> Option<&'a str> {
    let is_short = |text: &str| text.len() <= MAX_LENGTH;
    let keys = keys.map(String::as_str).take(MAX_KEYS).filter(|key| is_short(key) && is_short(name));
    keys.min_by_key(|key| edit_distance(name, key))
}

/// Returns the Levenshtein distance between two strings.
fn edit_distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.chars().count()).collect();
    for (index, letter) in one.chars().enumerate() {
        let mut diagonal = index;
        let mut left = index + 1;
        let mut cells = row.iter_mut();
        if let Some(first) = cells.next() {
            *first = left;
        }
        for (cell, other) in cells.zip(other.chars()) {
            let changed = diagonal + usize::from(letter != other);
            diagonal = *cell;
            left = changed.min(diagonal + 1).min(left + 1);
            *cell = left;
        }
    }
    row.last().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_key_has_smallest_edit_distance() {
        for (one, other, changes) in
            [("", "", 0), ("", "abc", 3), ("kitten", "sitting", 3), ("pasword", "password", 1), ("\u{e9}a", "ea", 1)]
        {
            assert_eq!((edit_distance(one, other), edit_distance(other, one)), (changes, changes), "{one} {other}");
        }
        let keys = ["passphrase", "password", "user"].map(str::to_owned);
        assert_eq!(closest_key("pasword", keys.iter()), Some("password"));
        assert_eq!(closest_key(&"p".repeat(MAX_LENGTH + 1), keys.iter()), None);
        assert_eq!(closest_key("x", [].iter()), None);
    }
}
