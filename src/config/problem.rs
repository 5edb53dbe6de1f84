//! Errors in the configuration, and the origins of values.

use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use crate::model::cluster::{Advice, ToAdvice, advise};
use crate::util::token::hide_tokens;

/// A place in a file. Lines and columns start at 1.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub file: Arc<str>,
    pub line: usize,
    /// The column, in characters.
    pub column: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file, self.line, self.column)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    File(Place),
    Variable(String),
    /// This flag on the command line.
    Flag(&'static str),
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(place) => write!(f, "{}:{}", place.file, place.line),
            Self::Variable(name) => write!(f, "environment variable {name}"),
            Self::Flag(name) => write!(f, "flag {name}"),
            Self::Default => write!(f, "default"),
        }
    }
}

impl Serialize for Origin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A mistake in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// The origin of the invalid value, if there is one.
    pub origin: Option<Origin>,
    /// The mistake and what to do.
    pub text: Advice,
}

impl ConfigError {
    /// Returns a problem that has no place in the file.
    pub(crate) fn general(text: impl Into<Advice>) -> Self {
        Self { origin: None, text: text.into() }
    }
}

impl ToAdvice for ConfigError {
    fn to_advice(&self) -> Advice {
        match &self.origin {
            Some(Origin::File(place)) => advise!("{place}: {}", self.text),
            Some(Origin::Variable(name)) => advise!("{name}: {}", self.text),
            Some(Origin::Flag(name)) => advise!("{name}: {}", self.text),
            Some(Origin::Default) | None => self.text.clone(),
        }
    }
}

/// All mistakes in the configuration, in the order of the file. There is at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigErrors(Vec<ConfigError>);

impl ConfigErrors {
    pub(super) fn new(mut problems: Vec<ConfigError>) -> Self {
        for problem in &mut problems {
            problem.text = std::mem::take(&mut problem.text).map_words(hide_tokens);
        }
        problems.sort_by_key(|problem| (problem.origin.clone(), problem.text.plain()));
        problems.dedup();
        Self(problems)
    }

    pub fn errors(&self) -> &[ConfigError] {
        &self.0
    }
}

impl From<ConfigError> for ConfigErrors {
    fn from(problem: ConfigError) -> Self {
        Self(vec![problem])
    }
}

impl ToAdvice for ConfigErrors {
    fn to_advice(&self) -> Advice {
        if let [only] = self.0.as_slice() {
            return only.to_advice();
        }
        let count = self.0.len();
        advise!("the configuration has {count} mistakes:\n  {}", Advice::join(&self.0, "\n  "))
    }
}
