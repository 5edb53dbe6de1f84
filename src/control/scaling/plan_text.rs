//! What a plan tells the person who confirms it, as lines that each output lays out in its own way.

use std::fmt;

use crate::model::cluster::{Advice, ToAdvice, advise};
use crate::util::amount::dollars;

/// The effect of an operation, in words.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PlanText {
    pub lines: Vec<PlanLine>,
    /// Further information, which is shown last as a paragraph of its own.
    pub(crate) remarks: Option<Advice>,
    /// What a dialog shows instead of the lines and the remarks.
    pub(crate) outline: Option<Outline>,
}

/// The short form of a plan. It names a droplet with its ID only if the name is ambiguous.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Outline {
    pub sentence: String,
    /// How the price changes. `None` for an operation that has no bearing on it.
    pub price: Option<String>,
    pub time: Option<String>,
    /// Warnings about what the sentence leaves out. They are shown after the plan's own warnings.
    pub warnings: Vec<Advice>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum PlanLine {
    Plain(String),
    /// A line that suggests commands or keys to the user.
    Advice(Advice),
    /// The clones to add. `details` follows their names.
    Addition {
        names: Vec<String>,
        details: String,
    },
    /// What is done to one droplet. `course` says how, as a sentence without its subject, so that
    /// several droplets can share it. An example is "leaves the load balancer first."
    Droplet {
        action: String,
        course: String,
    },
    Price(String),
    Time(String),
}

impl PlanText {
    /// Returns the lines without the remarks.
    pub(crate) fn effect(&self) -> Advice {
        Advice::join(&self.lines, "\n")
    }

    pub fn push(&mut self, line: impl Into<PlanLine>) {
        self.lines.push(line.into());
    }

    pub(crate) fn prepend(&mut self, line: impl Into<PlanLine>) {
        self.lines.insert(0, line.into());
    }

    /// Adds a sentence to the remarks, or else to the last line.
    pub(crate) fn add_sentence(&mut self, sentence: &str) {
        let sentence = format!(" {sentence}");
        match (&mut self.remarks, self.lines.last_mut()) {
            (Some(advice), _) | (None, Some(PlanLine::Advice(advice))) => advice.push(sentence),
            (
                None,
                Some(
                    PlanLine::Plain(text)
                    | PlanLine::Price(text)
                    | PlanLine::Time(text)
                    | PlanLine::Addition { details: text, .. }
                    | PlanLine::Droplet { course: text, .. },
                ),
            ) => *text += &sentence,
            (None, None) => {}
        }
    }

    /// Returns the lines and remarks that can contain a command.
    pub(crate) fn advice_mut(&mut self) -> impl Iterator<Item = &mut Advice> {
        let lines = self.lines.iter_mut().filter_map(|line| match line {
            PlanLine::Advice(advice) => Some(advice),
            _ => None,
        });
        lines.chain(&mut self.remarks)
    }
}

impl From<Vec<PlanLine>> for PlanText {
    fn from(lines: Vec<PlanLine>) -> Self {
        Self { lines, ..Self::default() }
    }
}

impl From<PlanLine> for PlanText {
    fn from(line: PlanLine) -> Self {
        vec![line].into()
    }
}

impl From<String> for PlanText {
    fn from(line: String) -> Self {
        PlanLine::Plain(line).into()
    }
}

impl From<Advice> for PlanText {
    fn from(line: Advice) -> Self {
        PlanLine::Advice(line).into()
    }
}

impl From<String> for PlanLine {
    fn from(line: String) -> Self {
        Self::Plain(line)
    }
}

impl ToAdvice for PlanText {
    fn to_advice(&self) -> Advice {
        match &self.remarks {
            Some(remarks) => advise!("{}\n\n{}", self.effect(), remarks),
            None => self.effect(),
        }
    }
}

impl fmt::Display for Outline {
    /// Writes all but the warnings.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)?;
        if let Some(price) = &self.price {
            write!(f, "\nPrice: {price}")?;
        }
        if let Some(time) = &self.time {
            write!(f, "\nTime: {time}")?;
        }
        Ok(())
    }
}

impl ToAdvice for PlanLine {
    fn to_advice(&self) -> Advice {
        match self {
            Self::Plain(text) => text.into(),
            Self::Advice(advice) => advice.clone(),
            Self::Addition { names, details } => {
                let clones = if names.len() == 1 { "clone" } else { "clones" };
                advise!("Add {clones} {} {details}", names.join(", "))
            }
            Self::Droplet { action, course } => advise!("{action}. It {course}"),
            Self::Price(text) => advise!("Price: {text}"),
            Self::Time(text) => advise!("Time: {text}"),
        }
    }
}

pub(super) fn describe_price_change(monthly: f64) -> String {
    if monthly.abs() < 0.005 {
        return "unchanged".to_owned();
    }
    format!("{}/mo {}", dollars(monthly.abs()), if monthly > 0.0 { "more" } else { "less" })
}
