//! Finds the key that a misspelt name probably means.

/// Longer names, and more keys than this, are not compared: the work must stay small.
const LONGEST: usize = 64;
const MOST_KEYS: usize = 1000;

/// The key that is spelt most like this name.
pub(super) fn nearest<'a>(name: &str, keys: impl Iterator<Item = &'a String>) -> Option<&'a str> {
    let is_short = |text: &str| text.len() <= LONGEST;
    let keys = keys.map(String::as_str).take(MOST_KEYS).filter(|key| is_short(key) && is_short(name));
    keys.min_by_key(|key| distance(name, key))
}

/// How many letters have to be added, removed or changed to get from one to the other (Levenshtein).
fn distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.chars().count()).collect();
    for (place, letter) in one.chars().enumerate() {
        let (mut diagonal, mut left) = (place, place + 1);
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
    fn the_nearest_key_takes_the_fewest_changes() {
        for (one, other, changes) in
            [("", "", 0), ("", "abc", 3), ("kitten", "sitting", 3), ("pasword", "password", 1), ("\u{e9}a", "ea", 1)]
        {
            assert_eq!((distance(one, other), distance(other, one)), (changes, changes), "{one} {other}");
        }
        let keys = ["passphrase", "password", "user"].map(str::to_owned);
        assert_eq!(nearest("pasword", keys.iter()), Some("password"));
        assert_eq!(nearest(&"p".repeat(LONGEST + 1), keys.iter()), None);
        assert_eq!(nearest("x", [].iter()), None);
    }
}
