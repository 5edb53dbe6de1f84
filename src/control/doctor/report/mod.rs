//! Compares what dropscale assumes about the API with a real account, for a report that people can
//! publish.
//!
//! A report can only hold numbers and `&'static str`, so no text of a response can get into it: not
//! even a field name, unless it is listed here. `survey` sends the requests. `fields`, `lists`,
//! `metrics` and `insights` check the responses, and `lateness` measures a rehearsal.

mod fields;
mod insights;
mod lateness;
mod lists;
mod metrics;
mod survey;

use std::collections::{BTreeMap, BTreeSet};

pub use lateness::LagMeter;
use serde::Serialize;

use super::rehearse::Durations;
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
        match number.map(|number| (number * 100.0).round() / 100.0) {
            #[expect(clippy::cast_possible_truncation, reason = "a whole number")]
            Some(number) if number.fract() == 0.0 => Self::Integer(number as i64),
            number => number.map_or(Self::Unknown, Self::Number),
        }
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

    /// It holds if all cases do. Without any case, it was not seen.
    fn new(id: Word, text: Word, cases: impl IntoIterator<Item = bool>) -> Self {
        let holds = cases.into_iter().reduce(|all, holds| all && holds);
        let result =
            holds.map_or(Self::NOT_SEEN, |holds| if holds { Self::HOLDS } else { Self::FAILS });
        Self { id, result, text, seen: BTreeMap::new() }
    }

    fn with(mut self, name: Word, detail: Detail) -> Self {
        if !matches!(&detail, Detail::Words(words) if words.is_empty())
            && !matches!(detail, Detail::Unknown)
        {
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
        let (account, mut assumptions) = fields::check(&mut survey).await;
        assumptions.extend(lists::check(&mut survey, &account).await);
        assumptions.extend(metrics::check(&mut survey, &account).await);
        assumptions.extend(insights::check(&survey, &account).await);
        assumptions.splice(..0, survey.check());
        assumptions.extend(LagMeter::default().check(&Durations::new()));
        Ok(Self {
            dropscale_report: env!("CARGO_PKG_VERSION"),
            is_real_api: client.is_real_api(),
            missing_scopes: survey.missing_scopes(),
            assumptions,
            requests: survey.requests(),
        })
    }

    pub fn add_rehearsal(&mut self, meter: &LagMeter, durations: &Durations) {
        let measured = meter.check(durations);
        self.assumptions.retain(|known| measured.iter().all(|new| new.id != known.id));
        self.assumptions.extend(measured);
    }
}

/// Returns the allowed word that equals a text of the API.
fn allowed(text: &str, words: &[Word]) -> Word {
    words.iter().find(|word| **word == text).unwrap_or(&"other")
}
