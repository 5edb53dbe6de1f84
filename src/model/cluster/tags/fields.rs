//! The times and names of machines inside tags.

use jiff::Timestamp;

/// The most characters that DigitalOcean accepts in a tag.
pub(crate) const MAX_TAG_LENGTH: usize = 255;

/// The most characters of a machine's name that a tag stores.
const MAX_HOST: usize = 40;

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
