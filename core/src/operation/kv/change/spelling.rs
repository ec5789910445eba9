//! Finds the key that a misspelt name probably means.

/// Limits on the length and number of the keys compared, to bound the cost.
const MAX_LENGTH: usize = 64;
const MAX_KEYS: usize = 1000;

/// Returns the key most similar to `name`, or `None` if there are no keys to compare or `name` is too long.
pub(super) fn closest_key<'a>(name: &str, keys: impl Iterator<Item = &'a String>) -> Option<&'a str> {
    let is_short = |text: &str| text.len() <= MAX_LENGTH;
    let keys = keys.map(String::as_str).take(MAX_KEYS).filter(|key| is_short(key) && is_short(name));
    keys.min_by_key(|key| strsim::levenshtein(name, key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_key_has_smallest_edit_distance() {
        let keys = ["passphrase", "password", "user"].map(str::to_owned);
        assert_eq!(closest_key("pasword", keys.iter()), Some("password"));
        assert_eq!(closest_key(&"p".repeat(MAX_LENGTH + 1), keys.iter()), None);
        assert_eq!(closest_key("x", [].iter()), None);
    }
}
