//! A message whose first sentence can stand out.

use serde::{Serialize, Serializer};

use super::{Advice, ToAdvice};

/// One or more sentences, without the last full stop.
#[derive(Debug, Clone, Default)]
pub struct Message {
    /// The first sentence, which says what has happened.
    pub headline: Advice,
    /// The further sentences. Each starts with the full stop of the previous one.
    remarks: Advice,
}

impl Message {
    pub fn new(headline: impl Into<Advice>) -> Self {
        Self { headline: headline.into(), remarks: Advice::default() }
    }

    /// Adds a sentence.
    #[must_use]
    pub fn and(self, sentence: impl Into<Advice>) -> Self {
        self.with_remarks(Advice::new(". ").then(sentence))
    }

    /// Appends remarks as they are. Each must start with ". ", which ends the previous sentence.
    #[must_use]
    pub(crate) fn with_remarks(mut self, remarks: impl Into<Advice>) -> Self {
        self.remarks.push(remarks);
        self
    }

    /// Continues the last sentence with another message, after a semicolon.
    #[must_use]
    pub(crate) fn and_clause(mut self, next: Self) -> Self {
        let Self { headline, remarks } = next;
        let last = if self.remarks.is_empty() { &mut self.headline } else { &mut self.remarks };
        last.push("; ");
        last.push(headline);
        self.with_remarks(remarks)
    }

    /// Puts words before the first sentence.
    #[must_use]
    pub(crate) fn after(self, start: impl Into<Advice>) -> Self {
        Self { headline: start.into().then(self.headline), ..self }
    }

    #[must_use]
    pub fn map(self, change: impl Fn(Advice) -> Advice) -> Self {
        Self { headline: change(self.headline), remarks: change(self.remarks) }
    }

    /// Returns what follows the headline and its full stop, with a space before it and its own full
    /// stop. It is empty if there is only a headline.
    pub(crate) fn after_headline(&self) -> String {
        let remarks = self.remarks.plain();
        let sentences = remarks.strip_prefix('.');
        sentences.map_or_default(|sentences| format!("{sentences}."))
    }

    /// Returns the text as it is shown or stored. After this, a command can get no further flags.
    pub fn plain(&self) -> String {
        self.to_advice().plain()
    }
}

impl<T: Into<Advice>> From<T> for Message {
    fn from(headline: T) -> Self {
        Self::new(headline)
    }
}

/// Two messages are the same if they read the same, wherever their headlines end.
impl PartialEq for Message {
    fn eq(&self, other: &Self) -> bool {
        self.plain() == other.plain()
    }
}

impl Eq for Message {}

impl Serialize for Message {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_advice().serialize(serializer)
    }
}

impl ToAdvice for Message {
    fn to_advice(&self) -> Advice {
        self.headline.clone().then(&self.remarks)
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
        assert_eq!(message.plain(), "a was added; v1. final failed. It is billed; b too");
        assert_eq!(Message::new("done").after_headline(), "");
    }
}
