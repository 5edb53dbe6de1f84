//! Recognises DigitalOcean's tokens in places where they do not belong.

const PREFIXES: [&str; 3] = ["dop_v1_", "doo_v1_", "dor_v1_"];

pub fn has_token(text: &str) -> bool {
    PREFIXES.iter().any(|prefix| text.contains(prefix))
}

/// Replaces each token with `[token]`. After a missing quote, any name or value of a file can
/// contain the token of a later line.
pub fn hide_tokens(text: &str) -> String {
    let ends_word = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let mut hidden = String::new();
    for part in text.split_inclusive(ends_word) {
        let word = part.trim_end_matches(ends_word);
        hidden.push_str(if has_token(word) { "[token]" } else { word });
        hidden.push_str(&part[word.len()..]);
    }
    hidden
}
