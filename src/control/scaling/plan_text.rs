//! What a plan tells the person who confirms it, as lines that each output lays out in its own way.

use std::fmt;

use crate::model::cluster::Advice;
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
    /// What the sentence leaves out, but a person has to know. It follows the warnings of the plan.
    pub warnings: Vec<Advice>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum PlanLine {
    Plain(String),
    /// A line that names remedies.
    Advice(Advice),
    /// The clones to add. `details` follows their names.
    Addition {
        names: Vec<String>,
        details: String,
    },
    /// What is done to one droplet. `course` says how, and lacks its subject, so that several
    /// droplets can share it: "leaves the load balancer first."
    Droplet {
        action: String,
        course: String,
    },
    Price(String),
    Time(String),
}

impl PlanText {
    /// Returns the lines without the remarks.
    pub fn effect(&self) -> Advice {
        let mut effect = Advice::default();
        for (index, line) in self.lines.iter().enumerate() {
            if index > 0 {
                effect = effect.then("\n");
            }
            effect = match line {
                PlanLine::Advice(advice) => effect.then(advice.clone()),
                other => effect.then(other.to_string()),
            };
        }
        effect
    }

    pub fn push(&mut self, line: impl Into<PlanLine>) {
        self.lines.push(line.into());
    }

    pub fn prepend(&mut self, line: impl Into<PlanLine>) {
        self.lines.insert(0, line.into());
    }

    /// Adds a sentence to the remarks, or else to the last line.
    pub fn add_sentence(&mut self, sentence: &str) {
        if let Some(text) = self.texts_mut().last() {
            *text = format!("{text} {sentence}");
        }
    }

    /// Returns everything that can contain a sentence, in order.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let texts = self.lines.iter_mut().flat_map(|line| match line {
            PlanLine::Plain(text) | PlanLine::Price(text) | PlanLine::Time(text) => vec![text],
            PlanLine::Advice(advice) => Vec::from_iter(advice.as_text_mut()),
            PlanLine::Addition { details, .. } => vec![details],
            PlanLine::Droplet { action, course } => vec![action, course],
        });
        texts.chain(self.remarks.as_mut().and_then(Advice::as_text_mut))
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

impl From<String> for PlanLine {
    fn from(line: String) -> Self {
        Self::Plain(line)
    }
}

impl fmt::Display for PlanText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.remarks {
            Some(remarks) => write!(f, "{}\n\n{remarks}", self.effect()),
            None => self.effect().fmt(f),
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

impl fmt::Display for PlanLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(text) => f.write_str(text),
            Self::Advice(advice) => advice.fmt(f),
            Self::Addition { names, details } => {
                let clones = if names.len() == 1 { "clone" } else { "clones" };
                write!(f, "Add {clones} {} {details}", names.join(", "))
            }
            Self::Droplet { action, course } => write!(f, "{action}. It {course}"),
            Self::Price(text) => write!(f, "Price: {text}"),
            Self::Time(text) => write!(f, "Time: {text}"),
        }
    }
}

pub(super) fn describe_price_change(monthly: f64) -> String {
    if monthly.abs() < 0.005 {
        return "unchanged".to_owned();
    }
    format!("{}/mo {}", dollars(monthly.abs()), if monthly > 0.0 { "more" } else { "less" })
}
