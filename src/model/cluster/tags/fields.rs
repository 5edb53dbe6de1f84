//! The times and names inside tags.

use jiff::Timestamp;

/// The most characters that DigitalOcean accepts in a tag.
pub(crate) const MAX_TAG_LENGTH: usize = 255;

/// The most characters of a machine's name that a tag stores.
const MAX_HOST: usize = 40;

/// The most characters of a droplet's name that a tag stores.
pub(super) const MAX_NAME: usize = 40;

/// Returns the name of a droplet with the characters that a tag allows. No name has a `_`.
pub(super) fn name_label(name: &str) -> String {
    let allowed = name.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.'));
    allowed.take(MAX_NAME).collect::<String>().replace('.', "_")
}

/// Returns the name that [`name_label`] has stored.
pub(super) fn parse_name(label: &str) -> String {
    label.replace('_', ".")
}

/// Names a number of droplets by the first one, such as `web003 and 2 more`.
pub(super) fn name_droplets(first: &str, count: usize) -> String {
    if count > 1 { format!("{first} and {} more", count - 1) } else { first.to_owned() }
}

/// Returns the name of a machine without its domain, and with the characters that every tag allows.
pub(crate) fn host_label(name: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let host: String =
        name.chars().take_while(|c| *c != '.').filter(|c| is_allowed(*c)).take(MAX_HOST).collect();
    host.to_ascii_lowercase()
}

pub(crate) fn parse_unix_seconds(text: &str) -> Option<Timestamp> {
    if text.is_empty() || !text.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    Timestamp::from_second(text.parse().ok()?).ok()
}
