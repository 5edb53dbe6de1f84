//! The sources of custom metrics. Each is one file that implements [`SampleSource`].

mod command;
mod layout;
mod prometheus;

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::io::cloud::Window;
use crate::io::hook::Hooks;
use crate::model::cluster::{MetricOrigin, Sample};
use crate::util::text::clean;

/// How long a source may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The largest valid value. Larger ones are mistakes, and would overflow the droplet count.
const MAX_VALUE: f64 = 1e15;

/// How much of an unexpected answer is shown.
const QUOTED_CHARACTERS: usize = 200;

/// Delivers the values of one metric.
pub trait SampleSource: Send + Sync {
    fn current(&self) -> BoxFuture<'_, Result<SourceValue, SourceError>>;

    /// Returns earlier values, as far as the source remembers them.
    fn past(&self, _window: Window, _step: Duration) -> BoxFuture<'_, Vec<Sample>> {
        Box::pin(ready(Vec::new()))
    }
}

/// A finite value of at least zero.
#[derive(Debug, Clone, PartialEq)]
pub struct SourceValue {
    pub value: f64,
    /// Set if the value may be too low. Then it can add droplets, but not remove any.
    pub warning: Option<String>,
}

/// The reason why a value is unknown. It is read again at the next refresh.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    #[error("{0}")]
    Failed(String),
    #[error("the result is empty")]
    Empty,
    #[error("expected one number of at least 0, but got \"{0}\"")]
    NotANumber(String),
    #[error("the query returns {count} series, such as {labels}: wrap it in sum()")]
    Several { count: usize, labels: String },
}

pub fn open(origin: &MetricOrigin, hooks: Arc<dyn Hooks>) -> Arc<dyn SampleSource> {
    match origin.clone() {
        MetricOrigin::Command(words) => Arc::new(command::CommandSource { words, hooks }),
        MetricOrigin::Prometheus(query) => Arc::new(prometheus::Prometheus::new(query)),
    }
}

/// Parses text that is exactly one number.
fn parse_value(text: &str) -> Result<f64, SourceError> {
    let text = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    match text.parse::<f64>() {
        // Adding zero turns -0 into 0.
        Ok(value) if (0.0..=MAX_VALUE).contains(&value) => Ok(value + 0.0),
        _ if text.is_empty() => Err(SourceError::Empty),
        _ => Err(SourceError::NotANumber(quote(text))),
    }
}

/// Shortens the text of another program to one line.
fn quote(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    clean(&words.join(" ").chars().take(QUOTED_CHARACTERS).collect::<String>()).into_owned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_one_finite_number_of_at_least_zero_is_a_value() {
        for (text, value) in
            [("12\n", 12.0), (" 0.5\r\n", 0.5), ("1e3", 1000.0), ("0", 0.0), ("\u{feff}7", 7.0)]
        {
            assert_eq!(parse_value(text), Ok(value), "{text:?}");
        }
        assert_eq!(parse_value(" \n"), Err(SourceError::Empty));
        for text in
            ["NaN", "+Inf", "-1", "3\n4\n", "1,200", "1e300", "(integer) 5", "ERR wrong type"]
        {
            assert!(matches!(parse_value(text), Err(SourceError::NotANumber(_))), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_a_value_in_range_or_a_clean_error(
            text in "[-+0-9.eEnNaAiIf \n\x1b]{0,12}|\\PC*",
        ) {
            match parse_value(&text) {
                Ok(value) => {
                    prop_assert!((0.0..=MAX_VALUE).contains(&value) && value.is_sign_positive());
                }
                Err(error) => prop_assert!(!error.to_string().contains(char::is_control)),
            }
        }
    }
}
