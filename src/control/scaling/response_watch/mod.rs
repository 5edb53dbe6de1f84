//! Watches the load balancer's responses after droplets have passed their health check, because
//! that check may not reach the application. `findings::error_rise` decides whether server errors
//! have risen, and this module decides how long to wait for samples. `words` describes the result.
//!
//! A command for a single droplet watches within its operation (`droplet::responses`). A series, a
//! replacement and a rehearsal watch between their operations (`worker::driver::responses`).

mod words;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::droplet::outside;
use super::{OperationState, Phase};
use crate::control::observe::{Counts, Observer};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    Droplet, Member, Observation, Responses, Sample, Series, Timing, elapsed,
};
use crate::model::findings::{ErrorRise, ErrorShares, Excuses, ResponseSamples};
use crate::model::release::JUDGED_STEPS;
use crate::model::release::verdict::CHECKS;

/// Why droplets have started to get requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    Series,
    Reboot,
    /// `attach` or `power-on`. People also use these commands to relieve an overload, so errors
    /// that an overload explains are not blamed on the droplet.
    Cure,
    /// `up` or `scale`. These only report a rise in errors and do not fail, because the cluster may
    /// just need more clones.
    Addition,
    Replacement,
    Rehearsal,
}

impl Occasion {
    /// Returns true if the command only succeeds once the responses show that its clone works.
    fn tests_clone(self) -> bool {
        matches!(self, Self::Replacement | Self::Rehearsal)
    }

    fn adds_clone(self) -> bool {
        self.tests_clone() || self == Self::Addition
    }

    fn excuses(self) -> Excuses {
        match self {
            Self::Replacement => Excuses::OldClone,
            Self::Rehearsal => Excuses::None,
            Self::Series | Self::Reboot => Excuses::WarmUpOrRush,
            Self::Cure | Self::Addition => Excuses::AlsoOverload,
        }
    }
}

/// What a command has seen of the server errors since its droplets got requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum ServerErrors {
    /// There was nothing to compare, for example without visitors or behind a TCP load balancer.
    #[default]
    NotCompared,
    /// The response metrics are late, missing or unreadable. The text is a remark for the user.
    Unknown(String),
    NotRisen,
    /// The newest sample has more errors than before, even if they have another explanation, such
    /// as an overload.
    Risen,
}

impl ServerErrors {
    /// Returns the value of the field `server_errors` in JSON.
    pub fn word(&self) -> &'static str {
        match self {
            Self::NotCompared | Self::Unknown(_) => "unknown",
            Self::NotRisen => "not_risen",
            Self::Risen => "risen",
        }
    }

    pub fn remark(&self) -> Option<&str> {
        if let Self::Unknown(remark) = self { Some(remark) } else { None }
    }
}

/// What the responses say so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    /// The errors have not risen, or there are no responses to read.
    Fine,
    /// The responses are missing, and the command continues without knowing whether errors rose.
    Unknown,
    /// The responses are missing, but the command needs them, because nothing else has tested the
    /// new clone.
    Untested,
    /// A further sample is needed to see whether the errors rise.
    AwaitsSample,
    /// The errors have risen, and further samples have to show whether that lasts.
    AwaitsEndOfRise,
    Failed,
}

/// Droplets that have started to get requests together.
struct Step {
    droplets: Vec<Droplet>,
    returned_at: Timestamp,
    /// When the wait for their health check ended.
    checked_at: Timestamp,
}

/// The wait after the last step.
struct Wait {
    started_at: Instant,
    /// The sample that was the newest one at the first read.
    first_sample_at: Option<Timestamp>,
    /// When the last read started. Waits are measured up to this time, because a slow API response
    /// only shows which samples existed when it was requested.
    read_at: Instant,
    /// When the last new sample arrived.
    news_at: Instant,
    /// Why the last read has failed.
    error: Option<CloudError>,
    /// The last rise that the wait has seen.
    rise: ErrorRise,
    errors: ServerErrors,
}

impl Wait {
    fn start() -> Self {
        let now = Instant::now();
        Self {
            started_at: now,
            first_sample_at: None,
            read_at: now,
            news_at: now,
            error: None,
            rise: ErrorRise::None,
            errors: ServerErrors::NotCompared,
        }
    }
}

/// Collects and judges the load balancer's responses during one command.
pub(crate) struct ResponseWatch {
    occasion: Occasion,
    /// Old samples are never dropped, because each step is compared with the time before the first
    /// step.
    samples: BTreeMap<Timestamp, Responses>,
    counts: Counts,
    steps: Vec<Step>,
    wait: Wait,
}

impl ResponseWatch {
    pub fn new(occasion: Occasion) -> Self {
        Self {
            occasion,
            samples: BTreeMap::new(),
            counts: Counts::default(),
            steps: Vec::new(),
            wait: Wait::start(),
        }
    }

    /// Returns the time between two reads.
    pub fn interval(timing: &Timing) -> Duration {
        timing.poll / 2
    }

    /// Starts to watch the droplets that an operation has put into service. Returns false if there
    /// are none, or if the load balancer does not count responses.
    pub fn start(
        &mut self,
        operation: &OperationState,
        observation: &Observation,
        now: Timestamp,
    ) -> bool {
        if !observation.counts_responses() {
            return false;
        }

        let mut step = Step { droplets: Vec::new(), returned_at: now, checked_at: now };
        for clone in &operation.clones {
            let mut phases = clone.phases.iter();
            let returned_at =
                match phases.find(|it| matches!(it.phase, Phase::Attach | Phase::Health)) {
                    Some(phase) => phase.started_at,
                    // The new clone has neither phase, because another machine has finished adding
                    // it.
                    None if self.occasion.adds_clone() => operation.started_at,
                    None => continue,
                };
            let has_failed = clone.outcome.as_ref().is_some_and(|outcome| !outcome.is_done());
            if !has_failed
                && let Some(droplet) = clone.droplet.and_then(|id| observation.droplet(id))
            {
                step.droplets.push(droplet.clone());
                step.returned_at = step.returned_at.min(returned_at);
            }
        }
        if step.droplets.is_empty() {
            return false;
        }

        // Stop watching a droplet that has left since its own step, because it cannot cause new
        // errors.
        for earlier in &mut self.steps {
            earlier.droplets.retain(|droplet| Place::of(droplet, observation).is_behind_balancer());
        }
        self.steps.push(step);
        self.wait = Wait::start();
        true
    }

    pub async fn read(
        &mut self,
        observer: &Observer,
        observation: &Observation,
        timing: &Timing,
    ) -> Reading {
        self.wait.read_at = Instant::now();
        let read = observer.read_counts(observation, JUDGED_STEPS).await;
        let now = observer.cloud().clock().now();
        match read {
            Ok(counts) => {
                self.counts.extend(counts);
                self.store(self.complete_samples(now, observation, timing));
            }
            Err(error) => self.wait.error = Some(error),
        }

        let all = self.all_samples();
        let samples = self.divide(&all, observation);
        self.wait.errors = self.errors_in(&samples);

        let rise = samples.find_rise();
        if rise != ErrorRise::None {
            self.wait.rise = rise;
            let is_open = matches!(rise, ErrorRise::Open(_)) && !self.is_silent(timing);
            return if is_open { Reading::AwaitsEndOfRise } else { Reading::Failed };
        }

        let reading = self.read_without_rise(now, timing);
        if reading != Reading::Unknown {
            return reading;
        }
        self.wait.errors = ServerErrors::Unknown(self.describe_unknown());
        let is_busy = self.counts.requests_until(now, timing).is_some();
        let needs_result = self.occasion.tests_clone() && !observer.are_errors_optional();
        if needs_result && (is_busy || self.wait.error.is_some()) {
            return Reading::Untested;
        }
        Reading::Unknown
    }

    pub fn server_errors(&self) -> ServerErrors {
        self.wait.errors.clone()
    }

    /// Stops watching the droplets of a series that have been removed, and returns them. Does
    /// nothing if the errors have already risen. Later samples are still compared with the time
    /// before the first step.
    pub fn skip_removed(&mut self, observation: &Observation) -> Vec<Droplet> {
        if self.occasion != Occasion::Series || self.shares().is_some() {
            return Vec::new();
        }
        let is_removed = |droplet: &mut Droplet| Place::of(droplet, observation) == Place::Removed;
        let mut removed = Vec::new();
        for step in &mut self.steps {
            removed.extend(step.droplets.extract_if(.., is_removed));
        }
        removed
    }

    /// Returns false once `skip_removed` has dropped all droplets of the last step.
    pub fn has_droplets(&self) -> bool {
        !self.last_droplets().is_empty()
    }

    /// Returns true if further samples have confirmed that the rise in errors lasts.
    pub fn has_rise_lasted(&self) -> bool {
        matches!(self.wait.rise, ErrorRise::Lasting(_))
    }

    /// Returns true if the errors have risen at any time of the last wait.
    pub fn has_seen_rise(&self) -> bool {
        self.shares().is_some()
    }

    /// Returns the shares of server errors before and during the last rise that the wait has seen.
    fn shares(&self) -> Option<ErrorShares> {
        match self.wait.rise {
            ErrorRise::None => None,
            ErrorRise::Open(shares) | ErrorRise::Lasting(shares) => Some(shares),
        }
    }

    /// Returns the watched droplets that no longer serve. Such a droplet causes no more errors even
    /// if it is broken, so a fall in errors does not show that it works.
    fn departures<'a>(&'a self, observation: &'a Observation) -> impl Iterator<Item = &'a Droplet> {
        // An unhealthy droplet only counts if errors have risen or a new clone is being tested. A
        // series can otherwise continue, because its next step checks the minimum anyway.
        let needs_health = self.has_seen_rise() || self.occasion.tests_clone();
        let droplets = self.steps.iter().flat_map(|step| &step.droplets);
        droplets.filter(move |droplet| match Place::of(droplet, observation) {
            Place::Serving => false,
            Place::Unhealthy => needs_health,
            Place::Off | Place::Outside | Place::Removed => true,
        })
    }

    /// Returns the response samples up to the newest count of requests, if there is one. Requests
    /// that got no response count as errors.
    fn complete_samples(
        &self,
        now: Timestamp,
        observation: &Observation,
        timing: &Timing,
    ) -> Vec<Responses> {
        // If we know which share of the requests the new droplets get, a droplet that hangs is
        // found sooner, but a crawler's requests can be mistaken for such a droplet. That risk is
        // worth taking for a new clone. A series can wait for its next step to tell the two apart.
        let mut new_shares = Series::default();
        if self.occasion.adds_clone()
            && let Some(step) = self.steps.last()
        {
            let droplets = observation.members.iter().filter(|it| it.is_in_rotation()).count();
            let value = step.droplets.len() as f64 / droplets.max(1) as f64;
            new_shares.merge([Sample { at: step.returned_at, value }]);
        }

        let mut samples = self.counts.responses_of_release(now, timing, &new_shares, None);
        if let Some(until) = self.counts.requests_until(now, timing) {
            samples.retain(|sample| sample.at <= until);
        }
        samples
    }

    fn errors_in(&self, samples: &ResponseSamples<'_>) -> ServerErrors {
        let returned_at = self.steps.last().map(|step| step.returned_at);
        if samples.newest_rise().is_some() {
            ServerErrors::Risen
        } else if !samples.before.is_empty() && self.newest_at() > returned_at {
            ServerErrors::NotRisen
        } else {
            ServerErrors::NotCompared
        }
    }

    fn all_samples(&self) -> Vec<Responses> {
        self.samples.values().copied().collect()
    }

    fn last_droplets(&self) -> &[Droplet] {
        self.steps.last().map_or(&[], |step| &step.droplets)
    }

    fn store(&mut self, samples: Vec<Responses>) {
        let known_until = self.newest_at();
        self.samples.extend(samples.into_iter().map(|sample| (sample.at, sample)));

        self.wait.error = None;
        self.wait.first_sample_at = self.wait.first_sample_at.or(self.newest_at());
        if self.newest_at() > known_until {
            self.wait.news_at = Instant::now();
        }
    }

    fn newest_at(&self) -> Option<Timestamp> {
        self.samples.keys().next_back().copied()
    }

    fn is_silent(&self, timing: &Timing) -> bool {
        let silence = self.wait.read_at - self.wait.news_at;
        silence.div_duration_f64(timing.metrics_step) >= CHECKS as f64
    }

    fn divide<'a>(&self, all: &'a [Responses], observation: &Observation) -> ResponseSamples<'a> {
        let started_at = self.steps.first().map(|step| step.returned_at);
        let (before, since) = all.split_at(all.partition_point(|it| Some(it.at) <= started_at));
        let is_judged =
            |sample: &&Responses| self.wait.first_sample_at.is_some_and(|at| sample.at >= at);

        let last_step = self.last_droplets();
        let is_other = |member: &&Member| last_step.iter().all(|it| it.id != member.droplet.id);
        ResponseSamples {
            before,
            since,
            judged: since.iter().filter(is_judged).count(),
            droplets: observation.serving().filter(is_other).count() + last_step.len(),
            excuses: self.occasion.excuses(),
        }
    }

    fn read_without_rise(&self, now: Timestamp, timing: &Timing) -> Reading {
        let Some(step) = self.steps.last() else { return Reading::Fine };
        let newest_at = self.newest_at();
        let has_visitors = self.counts.has_traffic(now, timing)
            || newest_at.is_some_and(|at| elapsed(at, now) <= timing.longest_sample_delay());
        if !has_visitors && self.wait.error.is_none() {
            return Reading::Fine;
        }

        // Wait for a further sample, because the one that was newest when the droplet passed its
        // health check may not include any of the droplet's errors yet.
        let has_further_sample = newest_at > self.wait.first_sample_at
            && newest_at >= Some(step.returned_at + timing.metrics_step);
        if !has_further_sample && self.may_wait_for_sample(timing) {
            return Reading::AwaitsSample;
        }

        let is_known = if self.occasion.tests_clone() {
            has_further_sample
        } else {
            newest_at > Some(step.returned_at)
        };
        if is_known { Reading::Fine } else { Reading::Unknown }
    }

    fn may_wait_for_sample(&self, timing: &Timing) -> bool {
        if self.wait.error.as_ref().is_some_and(|error| !error.is_transient()) {
            return false;
        }
        if self.occasion.tests_clone() {
            return !self.is_silent(timing);
        }
        // Only the first step of a series waits for a further sample. The droplets of later steps
        // stay watched while the following steps run.
        let watched_steps = self.steps.iter().filter(|step| !step.droplets.is_empty()).count();
        let is_first_step = self.occasion == Occasion::Series && watched_steps == 1;
        let waited = self.wait.read_at - self.wait.started_at;
        is_first_step && waited < timing.metrics_step + Self::interval(timing)
    }

    /// Returns the droplets that may have caused the errors: those of the last step, and those of
    /// earlier steps that have had no good sample since.
    fn suspects(&self, observation: &Observation) -> Vec<&Droplet> {
        let all = self.all_samples();
        let samples = self.divide(&all, observation);
        let last_good_at = all.iter().rfind(|it| !samples.has_risen(it)).map(|it| it.at);

        let cleared = self.steps.partition_point(|step| Some(step.checked_at) <= last_good_at);
        let first_suspect = cleared.min(self.steps.len().saturating_sub(1));
        let mut suspects: Vec<&Droplet> =
            self.steps[first_suspect..].iter().flat_map(|step| &step.droplets).collect();
        suspects.sort_by_key(|droplet| droplet.id);
        suspects
    }
}

/// Where a watched droplet is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Serving,
    Unhealthy,
    Off,
    Outside,
    /// The droplet is deleted, or its removal has started.
    Removed,
}

impl Place {
    fn of(droplet: &Droplet, observation: &Observation) -> Self {
        let Some(member) = observation.member(droplet.id) else { return Self::Removed };
        if member.is_draining() {
            Self::Removed
        } else if member.is_off() {
            Self::Off
        } else if !outside::gets_work(droplet.id, observation) {
            Self::Outside
        } else if outside::answers(droplet.id, observation) {
            Self::Serving
        } else {
            Self::Unhealthy
        }
    }

    fn is_behind_balancer(self) -> bool {
        matches!(self, Self::Serving | Self::Unhealthy)
    }
}
