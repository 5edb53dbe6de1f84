//! Compares what dropscale assumes about the API with a real account, for a report that people can
//! publish.
//!
//! A report can only hold numbers and `&'static str`, so no text of a response can get into it: not
//! even a field name, unless it is listed here. `survey` sends the requests. `fields`, `lists`,
//! `metrics` and `insights` check the responses, and `lateness` measures how long reads take to
//! show a write during a rehearsal. `rehearsal` has its other results.

mod fields;
mod insights;
mod lateness;
mod lists;
mod metrics;
mod rehearsal;
mod survey;

use std::collections::{BTreeMap, BTreeSet};

pub use lateness::LagMeter;
use serde::Serialize;

use super::rehearse::{Durations, Findings};
use crate::io::cloud::CloudError;
use crate::io::cloud::digitalocean::Client;
use survey::Survey;

type Word = &'static str;

/// What was observed. Numbers are never IDs, prices or sizes of the account.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum Detail {
    Unknown,
    Integer(i64),
    Number(f64),
    Words(BTreeSet<Word>),
    Table(BTreeMap<Word, Detail>),
}

impl Detail {
    fn words(words: impl IntoIterator<Item = Word>) -> Self {
        Self::Words(words.into_iter().collect())
    }

    fn number(number: Option<f64>) -> Self {
        let Some(number) = number else { return Self::Unknown };
        let rounded = (number * 100.0).round() / 100.0;
        #[expect(clippy::cast_possible_truncation, reason = "a whole number")]
        if rounded.fract() == 0.0 {
            return Self::Integer(rounded as i64);
        }
        Self::Number(rounded)
    }
}

/// Something that dropscale relies on, and whether it is true.
#[derive(Debug, Clone, Serialize)]
pub struct Assumption {
    pub id: Word,
    pub result: Word,
    #[serde(rename = "assumption")]
    pub text: Word,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    seen: BTreeMap<Word, Detail>,
}

impl Assumption {
    pub const HOLDS: Word = "holds";
    pub const FAILS: Word = "fails";
    pub const NOT_SEEN: Word = "not seen";

    /// Returns an assumption that holds if all cases do. Without cases, its result is "not seen".
    fn new(id: Word, text: Word, cases: impl IntoIterator<Item = bool>) -> Self {
        let cases: Vec<bool> = cases.into_iter().collect();
        let result = if cases.is_empty() {
            Self::NOT_SEEN
        } else if cases.contains(&false) {
            Self::FAILS
        } else {
            Self::HOLDS
        };
        Self { id, result, text, seen: BTreeMap::new() }
    }

    fn with(mut self, name: Word, detail: Detail) -> Self {
        let is_empty = match &detail {
            Detail::Unknown => true,
            Detail::Words(words) => words.is_empty(),
            _ => false,
        };
        if !is_empty {
            self.seen.insert(name, detail);
        }
        self
    }
}

/// The result of each assumption.
#[derive(Debug, Clone, Serialize)]
pub struct ApiReport {
    /// The version of the program. As the first field, it tells a report from other files.
    dropscale_report: Word,
    /// False for a simulator or a proxy.
    is_real_api: bool,
    pub missing_scopes: BTreeSet<Word>,
    pub assumptions: Vec<Assumption>,
    /// The status and the duration of each request.
    requests: BTreeMap<Word, Detail>,
}

impl ApiReport {
    /// Reads the account with GET requests. Fails if the API cannot be reached or rejects the
    /// token.
    pub async fn read(client: &Client) -> Result<Self, CloudError> {
        let mut survey = Survey::start(client).await?;
        let (account, fields) = fields::check(&mut survey).await;
        let lists = lists::check(&mut survey, &account).await;
        let metrics = metrics::check(&mut survey, &account).await;
        let insights = insights::check(&survey, &account).await;

        let mut assumptions = survey.check();
        assumptions.extend(fields);
        assumptions.extend(lists);
        assumptions.extend(metrics);
        assumptions.extend(insights);
        // Until a rehearsal is added, its assumptions are listed as not seen.
        assumptions.extend(LagMeter::default().check(&Durations::new()));
        assumptions.extend(rehearsal::check(&Findings::default()));

        Ok(Self {
            dropscale_report: env!("CARGO_PKG_VERSION"),
            is_real_api: client.is_real_api(),
            missing_scopes: survey.missing_scopes(),
            assumptions,
            requests: survey.requests(),
        })
    }

    pub fn add_lateness(&mut self, meter: &LagMeter, durations: &Durations) {
        self.replace(meter.check(durations));
    }

    pub fn add_findings(&mut self, findings: &Findings) {
        self.replace(rehearsal::check(findings).into());
    }

    fn replace(&mut self, measured: Vec<Assumption>) {
        self.assumptions.retain(|known| measured.iter().all(|new| new.id != known.id));
        self.assumptions.extend(measured);
    }
}

/// Returns the allowed word that equals a text of the API.
fn allowed(text: &str, words: &[Word]) -> Word {
    words.iter().find(|word| **word == text).unwrap_or(&"other")
}
