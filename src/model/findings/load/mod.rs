//! The messages that describe a load diagnosis. `status`, the interface, the log and notifications
//! all take them from here. A cause is a guess, so its message says "may" and includes the figures
//! behind it.
//!
//! `visitors` describes what the responses show, `droplets` the differences between droplets, and
//! `trials` the clones that are tried for a metric or the health check. `reason` explains a
//! decision.

mod droplets;
mod reason;
mod trials;
mod visitors;

use std::time::Duration;

use jiff::Timestamp;

use super::{CauseKind, Level, Notice, NoticeKind};
use crate::model::cluster::{Advice, Metric, elapsed, format_duration};
use crate::model::policy::evidence::diagnosis::{Basis, Concern, LostTraffic, Outage, Topic};
use crate::model::policy::{Decision, LoadDiagnosis, LoadSource};
use crate::util::text::capitalize;

/// Puts a diagnosis into words that do not contradict the likely cause.
#[derive(Clone, Copy)]
pub(crate) struct LoadText<'a> {
    pub diagnosis: &'a LoadDiagnosis,
    pub decision: &'a Decision,
    pub cause: Option<CauseKind>,
    /// Whether the droplets have changed since the newest sample, which is then told in the past tense.
    pub is_harm_past: bool,
}

/// The words of one concern.
pub(super) struct Description {
    /// The measurements, and what may have caused them.
    pub evidence: String,
    /// A short form of `evidence`, for a row that has no room for all of it.
    brief: Option<String>,
    /// What autoscaling does about it, and until when.
    pub effect: String,
    pub advice: Advice,
    /// See [`Notice::sequel`].
    sequel: Option<String>,
}

impl Description {
    fn new(evidence: impl Into<String>, effect: impl Into<String>) -> Self {
        Self {
            evidence: evidence.into(),
            brief: None,
            effect: effect.into(),
            advice: Advice::default(),
            sequel: None,
        }
    }

    fn with_brief(self, brief: impl Into<String>) -> Self {
        Self { brief: Some(brief.into()), ..self }
    }

    fn with_advice(self, advice: impl Into<Advice>) -> Self {
        Self { advice: advice.into(), ..self }
    }

    /// Marks the concern as a part of the harm. `news` is what the evidence says besides that harm.
    fn following_harm(self, news: Option<&str>) -> Self {
        let sequel = match news {
            Some(news) => format!("{}. {}", capitalize(news), self.effect),
            None => self.effect.clone(),
        };
        Self { sequel: Some(sequel), ..self }
    }

    fn into_notice(self, kind: NoticeKind, level: Level) -> Notice {
        let notice = Notice::new(kind, level, self.evidence)
            .with_consequence(self.effect)
            .with_solution(self.advice);
        Notice { brief: self.brief, sequel: self.sequel, ..notice }
    }
}

impl LoadText<'_> {
    /// Returns a notice for each concern of the diagnosis.
    pub fn notices(&self) -> Vec<Notice> {
        let concerns = self.diagnosis.concerns(self.decision);
        concerns.into_iter().filter_map(|concern| self.notice(concern)).collect()
    }

    fn notice(&self, concern: Concern) -> Option<Notice> {
        let kind = match concern.topic {
            Topic::Load => NoticeKind::Diagnosis(concern.cause),
            Topic::Trial => NoticeKind::Trial,
            Topic::Limit => NoticeKind::LearnedLimit,
        };
        let level = if concern.needs_attention { Level::Warning } else { Level::Info };
        Some(Notice {
            droplet: concern.droplet,
            is_reason: self.is_reason(concern.basis),
            ..self.describe(concern.basis)?.into_notice(kind, level)
        })
    }

    /// Returns true if a notice has the evidence that is the reason for the decision.
    pub fn has_notice_of_reason(&self) -> bool {
        let Some(deciding) = self.diagnosis.deciding(self.decision) else { return false };
        match deciding.basis {
            // The reason compares the traffic with the limit, which the notice only names.
            Basis::Limit => false,
            Basis::ErroredBalancer => true,
            basis => {
                let concerns = self.diagnosis.concerns(self.decision);
                concerns.iter().any(|it| it.basis == basis) && self.describe(basis).is_some()
            }
        }
    }

    /// Describes a suspected outage, whether or not it keeps any droplets.
    pub fn lost_traffic(&self, lost: &LostTraffic) -> Notice {
        let kind = NoticeKind::Diagnosis(LoadSource::Shared);
        self.describe_outage(lost.outage).into_notice(kind, Level::Info)
    }

    fn describe(&self, basis: Basis) -> Option<Description> {
        let diagnosis = self.diagnosis;
        let visitors = &diagnosis.visitors;
        match basis {
            Basis::Harm => Some(self.describe_hold(visitors.harm.as_ref()?)),
            Basis::Bottleneck => self.describe_bottleneck(),
            Basis::Overload => self.describe_overload(),
            Basis::VisitorTrial => self.describe_visitor_trial(),
            Basis::Limit => Some(self.describe_limit(visitors.limit.as_ref()?)),
            Basis::OnlyDroplet => Some(droplets::describe_only(diagnosis.only_droplet.as_ref()?)),
            Basis::Spread => self.describe_spread(),
            Basis::Outage => Some(self.describe_outage(diagnosis.outage?)),
            Basis::Trial(index) => {
                Some(self.describe_metric_trial(diagnosis.metric_trials.get(index)?))
            }
            Basis::HealthTrial => {
                Some(self.describe_health_trial(diagnosis.health_trial.as_ref()?))
            }
            Basis::Noise | Basis::SmallSteps | Basis::ErroredBalancer => None,
        }
    }

    fn describe_outage(&self, outage: Outage) -> Description {
        let before = Metric::Requests.format(outage.rate_before);
        let fall = if outage.is_silent {
            format!("requests fell from {before} to none, unless only the metric is missing")
        } else {
            let now = Metric::Requests.format(outage.rate);
            format!("requests fell from {before} to {now}, far below the usual")
        };
        let effect = format!(
            "Everyone may return at once, so autoscaling removes nothing for {}.",
            self.time_until(outage.hold_ends_at)
        );
        Description::new(format!("this may be an outage: {fall}"), effect)
            .with_advice("check that visitors can reach the load balancer")
    }

    /// Formats the time until `end`. Longer times are whole minutes, so the screen rarely changes.
    fn time_until(&self, end: Timestamp) -> String {
        let seconds = elapsed(self.diagnosis.at, end).as_secs().max(1);
        let rounded = if seconds < 60 { seconds } else { seconds.next_multiple_of(60) };
        format_duration(Duration::from_secs(rounded))
    }
}
