//! A message whose first sentence can stand out.

use std::fmt;

/// One or more sentences, without the last full stop.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Message {
    /// The first sentence, which says what has happened.
    pub headline: String,
    /// The further sentences. Each starts with the full stop of the previous one.
    remarks: String,
}

impl Message {
    pub fn new(headline: impl Into<String>) -> Self {
        Self { headline: headline.into(), remarks: String::new() }
    }

    /// Adds a sentence.
    pub fn and(self, sentence: impl fmt::Display) -> Self {
        self.with_remarks(&format!(". {sentence}"))
    }

    /// Adds any number of sentences, each of which starts with the full stop of the previous one.
    pub fn with_remarks(mut self, remarks: &str) -> Self {
        self.remarks += remarks;
        self
    }

    /// Continues the last sentence with another message, after a semicolon.
    pub fn and_clause(mut self, next: Self) -> Self {
        let Self { headline, remarks } = next;
        let last = if self.remarks.is_empty() { &mut self.headline } else { &mut self.remarks };
        last.push_str("; ");
        last.push_str(&headline);
        self.with_remarks(&remarks)
    }

    /// Puts words before the first sentence.
    pub fn after(self, start: &str) -> Self {
        Self { headline: format!("{start}{}", self.headline), ..self }
    }

    pub fn map(&self, change: impl Fn(&str) -> String) -> Self {
        Self { headline: change(&self.headline), remarks: change(&self.remarks) }
    }

    /// Returns what follows the headline and its full stop, with a space before it and its own full
    /// stop. It is empty if there is only a headline.
    pub fn after_headline(&self) -> String {
        let sentences = self.remarks.strip_prefix('.');
        sentences.map(|sentences| format!("{sentences}.")).unwrap_or_default()
    }
}

impl From<String> for Message {
    fn from(headline: String) -> Self {
        Self::new(headline)
    }
}

impl From<&str> for Message {
    fn from(headline: &str) -> Self {
        Self::new(headline)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.headline, self.remarks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headline_ends_where_its_author_has_ended_it() {
        let failure = Message::new("v1. final failed").and("It is billed");
        let message = Message::new("a was added").and_clause(failure).and_clause("b too".into());
        assert_eq!(message.headline, "a was added; v1. final failed");
        assert_eq!(message.after_headline(), " It is billed; b too.");
        assert_eq!(message.to_string(), "a was added; v1. final failed. It is billed; b too");
        assert_eq!(Message::new("done").after_headline(), "");
    }
}
