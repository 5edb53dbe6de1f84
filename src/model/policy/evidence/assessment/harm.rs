//! What the visitors of a cluster suffer at the moment.

use super::ErrorLevel;
use crate::model::cluster::{Metric, Observation};
use crate::model::policy::Policy;
use crate::model::policy::evidence::diagnosis::{Evidence, LoadDiagnosis, TroubleSign};
use crate::model::policy::evidence::estimate::SharedLoad;
use crate::model::policy::evidence::levels::OVERLOADED_PERCENT;

/// The multiple of its target or threshold at which even a usual response time is slow.
const SLOW_FACTOR: f64 = 2.0;

/// What visitors suffer from, with the most severe variant first.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Harm {
    /// No droplet is serving.
    Down,
    /// More requests fail than `warn_errors` allows.
    Errors {
        percent: f64,
        /// Whether most of the failed requests got no response at all.
        are_unanswered: bool,
    },
    Overloaded {
        cpu_percent: f64,
        /// Whether the droplets have changed since the sample, so that no chart has this value yet.
        is_expected: bool,
    },
    /// Far more requests fail than usual, but `warn_errors` allows that.
    UnusualErrors {
        percent: f64,
        are_unanswered: bool,
    },
    Slow {
        response_ms: f64,
    },
}

impl Harm {
    /// Returns the worst harm that the load balancer shows.
    pub(super) fn of_responses(diagnosis: &LoadDiagnosis, evidence: Evidence<'_>) -> Option<Self> {
        let Evidence { observation, spec, policy, .. } = evidence;
        if observation.count() > 0 && observation.serving().next().is_none() {
            return Some(Self::Down);
        }
        if let ErrorLevel::High { percent } | ErrorLevel::Lasting { percent, .. } =
            ErrorLevel::of(observation, &spec.timing, policy)
        {
            return Some(Self::Errors {
                percent,
                are_unanswered: evidence.are_errors_unanswered(),
            });
        }

        if let Some(trouble) = &diagnosis.visitors.harm
            && !trouble.has_ended
        {
            return Some(match trouble.symptom {
                TroubleSign::Errors => Self::UnusualErrors {
                    percent: trouble.error_share * 100.0,
                    are_unanswered: trouble.is_unanswered,
                },
                TroubleSign::SlowResponses => Self::Slow { response_ms: trouble.p95_ms? },
            });
        }

        let time = SharedLoad::measure(Metric::ResponseTime, observation, policy)?;
        (time.mean >= time.target? * SLOW_FACTOR).then_some(Self::Slow { response_ms: time.mean })
    }

    /// Returns an overload of the droplets that serve now.
    pub(super) fn of_processors(observation: &Observation, policy: &Policy) -> Option<Self> {
        let cpu = SharedLoad::measure(Metric::Cpu, observation, policy)?;
        let percent = cpu.expected_with(observation.serving().count().max(1));
        let is_expected = (percent - cpu.mean).abs() > f64::EPSILON;
        Self::of_cpu_usage(percent, is_expected)
    }

    pub(super) fn of_cpu_usage(cpu_percent: f64, is_expected: bool) -> Option<Self> {
        (cpu_percent >= OVERLOADED_PERCENT).then_some(Self::Overloaded { cpu_percent, is_expected })
    }

    /// Returns the worse of what the responses and the processors show.
    pub(super) fn worst(of_responses: Option<Self>, overload: Option<Self>) -> Option<Self> {
        if of_responses.is_some_and(Self::is_severe) {
            return of_responses;
        }
        overload.or(of_responses)
    }

    /// Returns true if the harm is reported as an error, and not only as a warning.
    pub fn is_severe(self) -> bool {
        matches!(self, Self::Down | Self::Errors { .. })
    }

    pub fn error_percent(self) -> Option<f64> {
        match self {
            Self::Errors { percent, .. } | Self::UnusualErrors { percent, .. } => Some(percent),
            Self::Down | Self::Overloaded { .. } | Self::Slow { .. } => None,
        }
    }
}
