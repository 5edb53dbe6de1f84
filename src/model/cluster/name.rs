//! Names of clones: `<prefix><number>` with at least three digits. A new clone gets the lowest
//! number that has not been used in the last day, so that a name on the screen means one droplet.
//! Records do not name every droplet, so a name can still repeat, and only IDs identify a clone.

use std::collections::BTreeSet;

/// The reason why a prefix cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PrefixError {
    #[error("the clone prefix is empty: set what clone names start with, such as \"web\"")]
    Empty,
    /// It contains a character that is not allowed in names or tags, or not at their start.
    #[error(
        "the clone prefix {prefix:?} contains {character:?}: use only letters, digits and dashes, \
         and start with a letter or digit, because it becomes part of host names and tags"
    )]
    Character {
        prefix: String,
        /// The first such character.
        character: char,
    },
    #[error("the clone prefix {0:?} is longer than 40 characters")]
    TooLong(String),
}

/// Checks that a prefix is valid in host names and tags. They only have letters, digits and `-` in
/// common, and host names start with a letter or digit.
pub fn check_prefix(prefix: &str) -> Result<(), PrefixError> {
    if prefix.is_empty() {
        return Err(PrefixError::Empty);
    }
    for (index, character) in prefix.char_indices() {
        let is_valid = character.is_ascii_alphanumeric() || (character == '-' && index > 0);
        if !is_valid {
            return Err(PrefixError::Character { prefix: prefix.to_owned(), character });
        }
    }
    if prefix.len() > 40 {
        return Err(PrefixError::TooLong(prefix.to_owned()));
    }
    Ok(())
}

/// Returns the number in a clone's name, or `None` if the name is not the prefix followed by
/// digits.
pub fn clone_number(prefix: &str, name: &str) -> Option<u32> {
    let digits = name.strip_prefix(prefix)?;
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

/// Returns the names that are neither taken nor recently used, with the lowest numbers first.
pub fn free_clone_names<'a>(
    prefix: &str,
    taken: impl IntoIterator<Item = &'a str>,
    recently_used: &BTreeSet<u32>,
) -> impl Iterator<Item = String> {
    let mut used = recently_used.clone();
    used.extend(taken.into_iter().filter_map(|name| clone_number(prefix, name)));
    (1..=u32::MAX)
        .filter(move |number| !used.contains(number))
        .map(move |number| format!("{prefix}{number:03}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_in_the_names_is_filled() {
        let none = BTreeSet::new();
        let free = |taken: &[&'static str]| {
            free_clone_names("web", taken.iter().copied(), &none).take(2).collect::<Vec<_>>()
        };
        assert_eq!(free(&["base", "web001", "web003"]), ["web002", "web004"]);
        assert_eq!(free(&["web1", "web002"]), ["web003", "web004"]);
        assert_eq!(free(&[]), ["web001", "web002"]);
        let free: Vec<String> =
            free_clone_names("web-", ["web-01", "web003", "web-x-2"], &none).take(2).collect();
        assert_eq!(free, ["web-002", "web-003"]);
    }

    #[test]
    fn numbers_go_on_beyond_999() {
        let used = (1..=998).collect();
        let free: Vec<String> = free_clone_names("web", ["web1000"], &used).take(2).collect();
        assert_eq!(free, ["web999", "web1001"]);
    }

    #[test]
    fn a_clone_name_has_only_digits_after_the_prefix() {
        assert_eq!(clone_number("web", "web007"), Some(7));
        assert_eq!(clone_number("web", "web"), None);
        assert_eq!(clone_number("web", "website1"), None);
        assert_eq!(clone_number("web", "web-1"), None);
        assert_eq!(clone_number("web-", "web-01"), Some(1));
        assert_eq!(clone_number("web", "web99999999999"), None);
    }

    #[test]
    fn prefixes_that_are_invalid_in_names_or_tags_are_rejected() {
        assert_eq!(check_prefix(""), Err(PrefixError::Empty));
        for bad in ["-", "-a", "a.b", "a_b", "a b", "ä", "a:"] {
            assert!(matches!(check_prefix(bad), Err(PrefixError::Character { .. })), "{bad}");
        }
        for good in ["Auto1", "web-", "web-eu-1", "1"] {
            assert_eq!(check_prefix(good), Ok(()));
        }
    }
}
