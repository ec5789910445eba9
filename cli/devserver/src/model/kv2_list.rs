//! Listing, recursive scanning and pagination of keys.

use super::fields::Fields;

/// Returns the direct children of `prefix`, sorted. Folders have a trailing slash.
pub(crate) fn children<'a>(keys: impl Iterator<Item = &'a String>, prefix: &str) -> Vec<String> {
    let mut names: Vec<String> = keys
        .filter_map(|key| key.strip_prefix(prefix))
        .filter(|rest| !rest.is_empty())
        .map(|rest| match rest.split_once('/') {
            Some((folder, _)) => format!("{folder}/"),
            None => rest.to_owned(),
        })
        .collect();
    names.sort();
    names.dedup();
    names
}

/// Returns all keys under `prefix` in OpenBao's order: direct children first, then each folder in
/// reverse order.
pub(crate) fn descendants(keys: &[&String], prefix: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut folders = vec![String::new()];
    while let Some(folder) = folders.pop() {
        for name in children(keys.iter().copied(), &format!("{prefix}{folder}")) {
            let path = format!("{folder}{name}");
            if name.ends_with('/') { folders.push(path) } else { found.push(path) }
        }
    }
    found
}

/// Returns the page selected by the `after` and `limit` parameters.
pub(crate) fn page(names: Vec<String>, fields: &Fields) -> Vec<String> {
    let after = fields.text("after").unwrap_or_default();
    let limit = fields.int("limit").and_then(|n| usize::try_from(n).ok()).filter(|n| *n > 0);
    names.into_iter().filter(|name| *name > after).take(limit.unwrap_or(usize::MAX)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_and_key_with_same_name_are_both_listed() {
        let keys = ["d/e", "d/e/f", "d/g", "d/z/q", "other"].map(str::to_owned);
        assert_eq!(children(keys.iter(), "d/"), ["e", "e/", "g", "z/"]);
        let keys: Vec<&String> = keys.iter().collect();
        assert_eq!(descendants(&keys, "d/"), ["e", "g", "z/q", "e/f"]);
    }
}
