//! What `warn_errors` means. One sample above it shows on screen, and only lasting errors are a
//! finding, which sends an alert.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{FEW_ERRORS, Observation, Responses, Timing, elapsed, last};
use crate::model::policy::Policy;
use crate::model::policy::evidence::diagnosis::{Evidence, LoadDiagnosis, TroubleSign};

/// Harm lasts once this many samples in a row show it.
pub(crate) const LASTING_SAMPLES: usize = 3;

/// Errors that come and go are counted over this many steps of the metrics.
const RECURRENCE_STEPS: u32 = 6;

/// Errors come in waves if this many samples are high within this many steps, which are half an hour.
/// A job or a restart spoils fewer. The steps must also be high as a whole, or usual errors would do.
const WAVE_SAMPLES: usize = 4;
const WAVE_STEPS: u32 = 15;
/// The fewest errors in the high samples of waves that start an alarm. On a quiet night, a scanner or
/// a monitor gets up to half as many.
const WAVE_ERRORS: f64 = 60.0;
/// A quiet site may take this many steps, which are six hours, to collect the errors of waves. They must
/// then be this share of all responses, which the traffic of a day prevents for a night's scanner.
const LONG_WAVE_STEPS: u32 = 180;
const LONG_WAVE_SHARE: f64 = 0.1;
/// The longest time from the last sample of an outage to the end of its alarm.
const MAX_RECOVERY_DELAY: Duration = Duration::from_mins(40);

/// Errors are much worse if they are this many times as high as a known level, or this many points higher.
const WORSE_FACTOR: f64 = 3.0;
const WORSE_POINTS: f64 = 30.0;
/// How long an error level is remembered, so that errors that fluctuate send no new alert.
const KNOWN_LEVEL_PERIOD: Duration = Duration::from_mins(30);
/// The shortest time between an alarm and the news that the errors are worse.
pub(crate) const NEWS_INTERVAL: Duration = Duration::from_secs(600);

/// How many requests in a row must fail, and within what time, for lasting errors on a quiet site.
const ERRORS_IN_A_ROW: f64 = 4.0;
const QUIET_ERRORS_PERIOD: Duration = Duration::from_secs(3600);

/// The server errors of the last samples, compared with `warn_errors`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum ErrorLevel {
    /// There are no recent responses, or too few for their share to mean anything.
    Unknown,
    /// The errors are within the limit, or there is no limit.
    Tolerated,
    High {
        percent: f64,
    },
    Lasting {
        percent: f64,
        mean_percent: f64,
    },
}

impl ErrorLevel {
    pub fn of(observation: &Observation, timing: &Timing, policy: &Policy) -> Self {
        let Some(limit_percent) = policy.warn_errors else { return Self::Tolerated };
        let recent = observation.recent_responses(timing).unwrap_or_default();
        let (Some(newest), Some(sum)) = (recent.last(), Responses::sum(recent)) else {
            return Self::Unknown;
        };

        let is_high = |step: &Responses| step.error_share() > limit_percent / 100.0;
        if !is_high(newest) {
            return Self::Tolerated;
        }

        let percent = newest.error_share() * 100.0;
        let are_many = are_enough(recent, LASTING_SAMPLES);
        if recent.iter().all(is_high) && (are_many || has_every_request_failed(observation)) {
            return Self::Lasting { percent, mean_percent: sum.error_share() * 100.0 };
        }
        if newest.server_errors >= FEW_ERRORS { Self::High { percent } } else { Self::Unknown }
    }

    /// Returns the percentage of errors that were lasting until the newest sample, unless their last
    /// sample was already there at the last check. Two samples can arrive together.
    pub fn find_missed(
        observation: &Observation,
        timing: &Timing,
        policy: &Policy,
        last_checked_sample: Timestamp,
    ) -> Option<f64> {
        let limit_percent = policy.warn_errors?;
        let newest = observation.recent_responses(timing)?.last()?;
        let (_, earlier) = observation.responses.as_deref()?.split_last()?;
        let run = last(earlier, LASTING_SAMPLES);

        let is_new = run.last()?.at > last_checked_sample;
        let is_recent = elapsed(run.first()?.at, newest.at) <= timing.metrics_step * 4;
        let are_high = run.iter().all(|step| step.error_share() > limit_percent / 100.0);
        if is_new && is_recent && are_high && are_enough(run, LASTING_SAMPLES) {
            return Some(Responses::sum(run)?.error_share() * 100.0);
        }
        None
    }
}

/// Errors that go on although good samples lie between them, unlike [`ErrorLevel::Lasting`].
pub(crate) struct RecurringErrors {
    /// The percentage of errors in the last three high samples.
    pub percent: f64,
    /// The time from the first high sample of the period to the newest.
    pub age: Duration,
    pub pattern: Recurrence,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recurrence {
    /// Waves with enough errors to start an alarm.
    Waves,
    /// Three high samples among the last six.
    Frequent,
    /// Waves with so few errors that they only keep an alarm open.
    FaintWaves,
}

impl RecurringErrors {
    /// Finds waves, or else three high samples among the last six. The errors of an alarm that ended at
    /// `recovered_at` don't count for waves, because otherwise any blip after an outage would be one.
    pub fn find(
        observation: &Observation,
        timing: &Timing,
        policy: &Policy,
        recovered_at: Option<Timestamp>,
    ) -> Option<Self> {
        if observation.recent_responses(timing)?.is_empty() {
            return None;
        }
        Self::find_in(observation.responses.as_deref()?, timing, policy, recovered_at)
    }

    /// Finds waves that went on until the newest sample, as [`ErrorLevel::find_missed`] does for
    /// lasting errors.
    pub fn find_missed_waves(
        observation: &Observation,
        timing: &Timing,
        policy: &Policy,
        recovered_at: Option<Timestamp>,
        last_checked_sample: Timestamp,
    ) -> Option<Self> {
        let newest = observation.recent_responses(timing)?.last()?;
        let (_, earlier) = observation.responses.as_deref()?.split_last()?;
        let previous = earlier.last()?;

        let is_new = previous.at > last_checked_sample;
        let is_recent = elapsed(previous.at, newest.at) <= timing.metrics_step * 2;
        if !is_new || !is_recent {
            return None;
        }
        Self::find_in(earlier, timing, policy, recovered_at)
            .filter(|errors| errors.pattern == Recurrence::Waves)
    }

    fn find_in(
        samples: &[Responses],
        timing: &Timing,
        policy: &Policy,
        recovered_at: Option<Timestamp>,
    ) -> Option<Self> {
        let limit_percent = policy.warn_errors?;
        let is_high = |step: &Responses| step.error_share() > limit_percent / 100.0;
        let newest = samples.last().filter(|step| is_high(step))?;

        // On a quiet site, steps without any response are missing.
        let after = |start| &samples[samples.partition_point(|step| step.at <= start)..];
        let high_among = |steps: &[Responses]| steps.iter().copied().filter(is_high).collect();

        let start = newest.at - timing.metrics_step * WAVE_STEPS;
        let reported_until = recovered_at.map(|at| end_of_reported(samples, at, is_high));
        let half_hour = after(start.max(reported_until.unwrap_or(start)));
        let crests: Vec<Responses> = high_among(half_hour);
        let are_waves = are_enough(&crests, WAVE_SAMPLES) && is_high(&Responses::sum(half_hour)?);
        let recent = high_among(after(newest.at - timing.metrics_step * RECURRENCE_STEPS));

        let hours_ago = newest.at - timing.metrics_step * LONG_WAVE_STEPS;
        let are_hours_known = samples.first()?.at <= hours_ago;
        let have_enough_errors = count_errors(&crests) >= WAVE_ERRORS
            || (are_hours_known && have_waves_added_up(after(hours_ago), recovered_at, is_high));

        let (pattern, high) = if are_waves && have_enough_errors {
            (Recurrence::Waves, crests)
        } else if are_enough(&recent, LASTING_SAMPLES) {
            (Recurrence::Frequent, recent)
        } else if are_waves {
            (Recurrence::FaintWaves, crests)
        } else {
            return None;
        };

        let percent = Responses::sum(last(&high, LASTING_SAMPLES))?.error_share() * 100.0;
        Some(Self { percent, age: elapsed(high.first()?.at, newest.at), pattern })
    }
}

/// Returns the time of the last sample of the outage whose alarm ended at `recovered_at`. Waves can
/// start between the two. An alarm without an outage was about waves, and has reported all of them.
fn end_of_reported(
    samples: &[Responses],
    recovered_at: Timestamp,
    is_high: impl Fn(&Responses) -> bool,
) -> Timestamp {
    let earlier = &samples[..samples.partition_point(|step| step.at <= recovered_at)];
    let mut runs = earlier.chunk_by(|left, right| is_high(left) == is_high(right));
    let outage = runs.rfind(|run| is_high(&run[0]) && are_enough(run, LASTING_SAMPLES));
    match outage.and_then(<[Responses]>::last) {
        Some(step) if elapsed(step.at, recovered_at) <= MAX_RECOVERY_DELAY => step.at,
        _ => recovered_at,
    }
}

/// Returns true if the waves in these samples have many errors together, and a high share of them.
fn have_waves_added_up(
    samples: &[Responses],
    recovered_at: Option<Timestamp>,
    is_high: impl Fn(&Responses) -> bool,
) -> bool {
    let since_recovery = &samples[samples.partition_point(|step| Some(step.at) <= recovered_at)..];
    let runs = since_recovery.chunk_by(|left, right| is_high(left) == is_high(right));
    // An outage had an alarm of its own, and must not turn a scanner's errors into waves hours later.
    let waves = runs.filter(|run| is_high(&run[0]) && !are_enough(run, LASTING_SAMPLES));

    let errors: f64 = waves.map(count_errors).sum();
    let responses: f64 = samples.iter().map(|step| step.all).sum();
    errors >= WAVE_ERRORS && errors >= responses * LONG_WAVE_SHARE
}

/// Returns true if there are at least this many samples, with more than a few errors together.
fn are_enough(samples: &[Responses], least_count: usize) -> bool {
    samples.len() >= least_count && count_errors(samples) >= FEW_ERRORS
}

fn count_errors(samples: &[Responses]) -> f64 {
    samples.iter().map(|step| step.server_errors).sum()
}

/// What an alert says about errors, and the rises that could make it news.
pub(crate) struct ErrorReport {
    percent: f64,
    sampled_at: Timestamp,
    /// The lowest percentage of the last three samples.
    level_percent: f64,
    /// The third sample of the last jump that has lasted until now.
    jumped_at: Option<Timestamp>,
}

impl ErrorReport {
    pub fn new(percent: f64, observation: &Observation, policy: &Policy) -> Option<Self> {
        let samples = observation.responses.as_deref()?;
        Some(Self {
            percent,
            sampled_at: samples.last()?.at,
            level_percent: lowest_percent(last(samples, LASTING_SAMPLES)),
            jumped_at: find_jump(samples, policy.warn_errors?),
        })
    }

    pub fn is_much_worse_than(&self, earlier: &Self) -> bool {
        // The first samples of an outage look like a jump, but its alarm has already reported them.
        let has_jumped =
            self.jumped_at.is_some_and(|at| elapsed(earlier.sampled_at, at) >= NEWS_INTERVAL);
        has_jumped || is_much_worse(self.level_percent, earlier.percent)
    }
}

/// Finds the newest run of high samples that are all much worse than the half hour before them, and that
/// lasts until now. Returns the time of its third sample.
fn find_jump(samples: &[Responses], limit_percent: f64) -> Option<Timestamp> {
    let mut level_percent = lowest_percent(last(samples, LASTING_SAMPLES));
    for (start, run) in samples.windows(LASTING_SAMPLES).enumerate().rev() {
        level_percent = level_percent.min(lowest_percent(run));
        if level_percent <= limit_percent {
            return None;
        }

        let earlier = samples[..start].iter().rev();
        let before = earlier.take_while(|step| elapsed(step.at, run[0].at) <= KNOWN_LEVEL_PERIOD);
        let highest_share = before.map(Responses::error_share).reduce(f64::max)?;
        if is_much_worse(level_percent, highest_share * 100.0) {
            return Some(run.last()?.at);
        }
    }
    None
}

fn lowest_percent(samples: &[Responses]) -> f64 {
    samples.iter().map(Responses::error_share).fold(1.0, f64::min) * 100.0
}

fn is_much_worse(percent: f64, known_percent: f64) -> bool {
    percent >= known_percent * WORSE_FACTOR || percent >= known_percent + WORSE_POINTS
}

/// Returns true if a quiet site has failed all of its last requests. It would take hours to collect
/// the usual number of errors in three samples.
fn has_every_request_failed(observation: &Observation) -> bool {
    let newest_first = observation.responses.iter().flatten().rev();
    let failed: Vec<&Responses> = newest_first
        .take_while(|step| step.server_errors >= step.all)
        .take_while(|step| elapsed(step.at, observation.at) <= QUIET_ERRORS_PERIOD)
        .collect();
    let errors: f64 = failed.iter().map(|step| step.server_errors).sum();
    failed.len() >= LASTING_SAMPLES && errors.round() >= ERRORS_IN_A_ROW
}

/// Returns true if unusual errors go on, and would exceed `warn_errors` without the droplets that were
/// added since they began. One droplet then probably fails as before.
pub(super) fn are_diluted(diagnosis: &LoadDiagnosis, evidence: Evidence<'_>) -> bool {
    let Evidence { observation, policy, .. } = evidence;
    let Some(limit_percent) = policy.warn_errors else { return false };
    let Some(trouble) = &diagnosis.visitors.harm else { return false };
    if trouble.has_ended || trouble.symptom != TroubleSign::Errors {
        return false;
    }

    let older = observation.serving().filter(|it| it.droplet.created_at < trouble.started_at);
    let growth = observation.serving().count() as f64 / older.count().max(1) as f64;
    growth > 1.0 && trouble.error_share * growth * 100.0 > limit_percent
}
