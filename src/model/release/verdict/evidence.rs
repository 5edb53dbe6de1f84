//! Weighs the responses for and against a version.

use std::time::Duration;

use jiff::Timestamp;

use super::baseline::Baseline;
use super::overload::{CanaryLoad, SortedSamples};
use super::quiet::ScatteredErrors;
use super::suspicion::Suspicion;
use super::{CHECKS, JUDGED_STEPS, since_joining};
use crate::model::cluster::{Caveats, Member, ReleaseFailure, Responses, Trial, elapsed, last};
use crate::model::release::Rollout;

/// The most steps that a doubt can last. It must end while its first samples are still read.
const LONGEST_DOUBT_STEPS: u32 = JUDGED_STEPS - 10;

/// What the responses say about a version so far.
pub(crate) enum ResponseVerdict {
    Fine,
    Doubt(ReleaseFailure),
    Against(ReleaseFailure),
}

impl Rollout<'_> {
    pub(crate) fn evidence(&self) -> ResponseVerdict {
        let Some(trial) = self.open_canary() else { return ResponseVerdict::Fine };
        self.weigh(trial, &Baseline::new(trial, self))
    }

    /// Returns the trial as long as its responses can reject the version.
    fn open_canary(&self) -> Option<&Trial> {
        if !self.is_judged() || self.has_replaced_all() {
            return None;
        }
        self.observation.trial.as_ref()
    }

    /// Judges the responses. A broken canary or three bad samples in a row reject the version. If
    /// the samples are only worse when added up, the version is in doubt for a limited time.
    fn weigh(&self, trial: &Trial, baseline: &Baseline<'_>) -> ResponseVerdict {
        let responses = &trial.since[..];
        let now = self.observation.at;
        let load = CanaryLoad::new(self, baseline);
        let samples = load.sort(responses);
        if samples.overloaded.is_empty()
            && let Some(failure) = self.broken_canary(responses, trial, baseline)
        {
            return ResponseVerdict::Against(failure);
        }
        if !samples.overloaded.is_empty()
            && let Some(failure) = self.hanging_droplets(trial, baseline, &load)
        {
            return ResponseVerdict::Against(failure);
        }
        let missing_pages = self.missing_pages(responses, trial, baseline);
        if let Some(ResponseVerdict::Against(failure)) = missing_pages {
            return ResponseVerdict::Against(failure);
        }
        let scattered = self.scattered_errors(since_joining(&samples.counted, trial), baseline);
        if let Some(errors) = &scattered
            && errors.are_conclusive()
        {
            return ResponseVerdict::Against(errors.failure.clone());
        }

        let enough = self.policy.release.min_requests.unwrap_or(1.0);
        if let Some(suspicion) = Suspicion::find(&samples.counted, baseline, enough) {
            let recent = last(&samples.counted, CHECKS);
            let is_bad = |sample: &Responses| {
                let is_of_version = samples.is_share_failing || load.points_to_version(sample);
                let is_worse = baseline.compare(&[*sample]).is_some();
                baseline.is_clearly_worse(sample) || (is_worse && is_of_version)
            };
            if recent.len() == CHECKS && recent.iter().all(is_bad) {
                return ResponseVerdict::Against(suspicion.failure);
            }
            return missing_pages.unwrap_or_else(|| self.weigh_suspicion(suspicion, &samples, now));
        }

        // A few errors prove nothing, but more requests may.
        if let Some(errors) = scattered
            && errors.are_suspicious()
            && self.patience().is_some_and(|patience| elapsed(errors.first_at, now) < patience)
        {
            return ResponseVerdict::Doubt(errors.failure);
        }

        // The load only excuses errors, and proves nothing: a version that hangs looks the same.
        if samples.ends_with_overload()
            && let Some(failure) = responses.last().and_then(|it| baseline.rise_in_overload(it))
        {
            return missing_pages.unwrap_or(ResponseVerdict::Doubt(failure));
        }
        missing_pages.unwrap_or(ResponseVerdict::Fine)
    }

    fn weigh_suspicion(
        &self,
        suspicion: Suspicion,
        samples: &SortedSamples,
        now: Timestamp,
    ) -> ResponseVerdict {
        let Suspicion { since, failure, .. } = suspicion;
        let Some(patience) = self.patience() else { return ResponseVerdict::Fine };
        if samples.is_overload_lasting() {
            return ResponseVerdict::Doubt(failure);
        }

        let age = elapsed(since, now);
        let time_in_doubt =
            age.saturating_sub(self.duration_of_steps(samples.overloaded_since(since)));
        let is_over = time_in_doubt >= patience || age >= self.longest_doubt();
        if is_over && self.require_metrics().is_ok() {
            ResponseVerdict::Against(failure)
        } else {
            ResponseVerdict::Doubt(failure)
        }
    }

    /// Returns how long a version may be in doubt. `None` if only a clear failure counts.
    fn patience(&self) -> Option<Duration> {
        let minutes = self.policy.release.doubt_minutes?;
        Some(Duration::from_secs_f64(minutes * 60.0).min(self.longest_doubt()))
    }

    fn longest_doubt(&self) -> Duration {
        self.spec.timing.metrics_step * LONGEST_DOUBT_STEPS
    }

    pub(crate) fn duration_of_steps(&self, steps: usize) -> Duration {
        self.spec.timing.metrics_step * u32::try_from(steps).unwrap_or(JUDGED_STEPS)
    }

    /// Returns the unusual errors of samples that have too few requests for a verdict.
    fn scattered_errors(
        &self,
        samples: &[Responses],
        baseline: &Baseline<'_>,
    ) -> Option<ScatteredErrors> {
        let limits = &self.policy.release;
        let requests = Responses::sum(last(samples, CHECKS))?.all * baseline.share;
        if limits.error_rise.is_none() || requests >= limits.min_requests.unwrap_or(1.0) {
            return None;
        }
        ScatteredErrors::find(samples, baseline)
    }

    /// Returns true once the last old droplet has left. What happens afterwards is for a person to
    /// judge.
    fn has_replaced_all(&self) -> bool {
        let awaits_handover = |clone: &Member| !clone.is_unfinished() && self.has_target(clone);
        !self.is_at_canary()
            && !self.needs_lasting_clone()
            && self.outdated().is_empty()
            && !self.observation.replacements().any(awaits_handover)
    }

    /// Returns true if only the CPU usage can tell whether some responses speak against the version.
    pub fn has_worse_responses(&self) -> bool {
        let Some(trial) = self.open_canary() else { return false };
        let baseline = Baseline::new(trial, self);
        let is_worse = |window: &[Responses]| baseline.compare(window).is_some();
        trial.since.chunks(1).chain(trial.since.windows(CHECKS)).any(is_worse)
            || trial.since.iter().any(|sample| baseline.may_hide_failing_share(sample))
            || trial.since.iter().any(|sample| baseline.gross_client_errors(sample).is_some())
            || self.scattered_errors(since_joining(&trial.since, trial), &baseline).is_some()
    }

    /// Returns the samples so far, divided by what they say about the version.
    pub(crate) fn sorted_samples(&self) -> SortedSamples {
        let Some(trial) = self.open_canary() else { return SortedSamples::default() };
        let baseline = Baseline::new(trial, self);
        CanaryLoad::new(self, &baseline).sort(&trial.since)
    }

    /// Returns true if the newest responses are bad because of the load, and not of the version.
    pub fn is_overload_to_blame(&self) -> bool {
        self.sorted_samples().ends_with_overload()
    }

    /// Returns what the result has to say besides the verdict, including what is stored already.
    pub fn caveats(&self, has_sticky_sessions: bool) -> Caveats {
        let mut caveats = self.observation.caveats(&self.record);
        if self.is_at_canary() {
            caveats.was_overloaded = self.sorted_samples().is_overload_lasting();
            caveats.has_sticky_sessions = has_sticky_sessions;
        }
        if let Some(sum) = self.responses_with_unusual_errors() {
            caveats.note_errors(&sum);
        }
        if let Some(share) = self.peak_of_client_errors() {
            caveats.note_client_errors(share);
        }
        caveats
    }

    /// Returns the sum of all responses since the version serves, if their errors stand out.
    fn responses_with_unusual_errors(&self) -> Option<Responses> {
        let trial = self.observation.trial.as_ref()?;
        let baseline = Baseline::new(trial, self);
        let mut windows = trial.since.chunks(1).chain(trial.since.windows(CHECKS));
        let stand_out = windows.any(|window| baseline.has_more_errors(window))
            || self.scattered_errors(&trial.since, &baseline).is_some()
            || self.sorted_samples().is_overload_lasting();
        if stand_out { Responses::sum(&trial.since) } else { None }
    }
}
