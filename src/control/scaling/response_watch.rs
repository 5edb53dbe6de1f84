//! Watches the load balancer's responses after droplets have passed their health check, because that
//! check may not reach the application. `findings::error_rise` has the rule, and this module decides
//! how long to wait for its samples.
//!
//! A command for a single droplet watches within its operation (`droplet::responses`). A series, a
//! replacement and a rehearsal watch between their operations (`worker::driver::responses`).

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::droplet::outside;
use super::{OperationState, Phase};
use crate::control::observe::ClusterObserver;
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{Droplet, Member, Observation, Responses, Timing, elapsed, short_list};
use crate::model::findings::{ErrorRise, ErrorShares, ResponseSamples};
use crate::model::release::JUDGED_STEPS;
use crate::model::release::verdict::CHECKS;
use crate::util::message::Message;

/// Why droplets have started to get requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    Series,
    Reboot,
    /// `attach` or `power-on`, with which a person also answers an overload.
    Cure,
    Replacement,
    Rehearsal,
}

impl Occasion {
    fn adds_clone(self) -> bool {
        matches!(self, Self::Replacement | Self::Rehearsal)
    }
}

/// What the responses say so far.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Reading {
    /// The errors have not risen, or there are no responses to read.
    Fine,
    /// The work goes on without a result, which this remark says.
    Unknown(String),
    /// A further sample is needed, which this progress line says.
    Waiting(String),
    Failed(Message),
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
    /// When the last read started. Its response can be held up, and then says nothing about that time.
    read_at: Instant,
    /// When the last new sample arrived.
    news_at: Instant,
    /// Why the last read has failed.
    error: Option<CloudError>,
    /// The last rise that the wait has seen.
    rise: ErrorRise,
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
        }
    }
}

/// The responses during one command.
pub(crate) struct ResponseWatch {
    occasion: Occasion,
    /// The oldest samples are kept, because each step is compared with the time before the first one.
    samples: BTreeMap<Timestamp, Responses>,
    steps: Vec<Step>,
    wait: Wait,
}

impl ResponseWatch {
    pub fn new(occasion: Occasion) -> Self {
        Self { occasion, samples: BTreeMap::new(), steps: Vec::new(), wait: Wait::start() }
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
        if !observation.load_balancer.as_ref().is_some_and(|balancer| balancer.forwards_http) {
            return false;
        }

        let mut step = Step { droplets: Vec::new(), returned_at: now, checked_at: now };
        for clone in &operation.clones {
            let mut phases = clone.phases.iter();
            let returned_at =
                match phases.find(|it| matches!(it.phase, Phase::Attach | Phase::Health)) {
                    Some(phase) => phase.started_at,
                    // Another machine has finished the addition.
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

        // A droplet that has left since its own step is no suspect, and may stay away.
        for earlier in &mut self.steps {
            earlier.droplets.retain(|droplet| gets_requests(droplet, observation));
        }
        self.steps.push(step);
        self.wait = Wait::start();
        true
    }

    pub async fn read(
        &mut self,
        observer: &ClusterObserver,
        observation: &Observation,
        timing: &Timing,
    ) -> Reading {
        self.wait.read_at = Instant::now();
        match observer.read_responses(observation, JUDGED_STEPS).await {
            Ok(samples) => self.store(samples),
            Err(error) => self.wait.error = Some(error),
        }

        let all: Vec<Responses> = self.samples.values().copied().collect();
        let samples = self.divide(&all, observation);
        // The old clone is then the first suspect, and it may still be getting worse.
        if self.occasion == Occasion::Replacement && samples.were_requests_failing() {
            return Reading::Fine;
        }

        let rise = samples.find_rise();
        if rise == ErrorRise::None {
            return self.read_without_rise(observer.cloud().clock().now(), timing);
        }
        self.wait.rise = rise;
        match rise {
            ErrorRise::Open(shares) if !self.is_silent(timing) => Reading::Waiting(format!(
                "waiting to see whether the errors last: {}",
                self.describe_rise(shares, observation)
            )),
            ErrorRise::Open(_) => self.fail(", and then the responses have stopped", observation),
            _ => self.fail("", observation),
        }
    }

    /// Returns true if the errors have risen for good.
    pub fn has_rise_lasted(&self) -> bool {
        matches!(self.wait.rise, ErrorRise::Lasting(_))
    }

    /// Adds the errors to the reason why the wait has ended early. Returns `None` unless they had risen.
    pub fn describe_early_end(&self, why: &str, observation: &Observation) -> Option<Message> {
        Some(self.describe_failure("", observation)?.after(&format!("{why}. Before that, ")))
    }

    /// Says that a watched droplet no longer serves, because the errors then fall even if it is broken.
    pub fn describe_departure(&self, observation: &Observation) -> Option<Message> {
        let mut droplets = self.steps.iter().flat_map(|step| &step.droplets);
        let departure = droplets.find_map(|droplet| self.departure_of(droplet, observation))?;
        match self.shares() {
            Some(shares) => Some(
                Message::new(departure).and(format!("Before that, {}", describe_shares(shares))),
            ),
            None => Some(departure.into()),
        }
    }

    /// Returns the errors of the last rise that the wait has seen.
    pub fn shares(&self) -> Option<ErrorShares> {
        match self.wait.rise {
            ErrorRise::None => None,
            ErrorRise::Open(shares) | ErrorRise::Lasting(shares) => Some(shares),
        }
    }

    fn departure_of(&self, droplet: &Droplet, observation: &Observation) -> Option<String> {
        let name = &droplet.name;
        if !gets_requests(droplet, observation) {
            return Some(format!("{name} was taken out or removed while dropscale waited for it"));
        }
        // Between two steps of a series, a failed check is otherwise left to the minimum.
        let needs_health = self.shares().is_some() || self.occasion.adds_clone();
        if needs_health && !outside::answers(droplet.id, observation) {
            return Some(format!("{name} no longer passes its health check"));
        }
        None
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

        let last_step = self.steps.last().map_or(&[][..], |step| &step.droplets);
        let is_other = |member: &&Member| last_step.iter().all(|it| it.id != member.droplet.id);
        ResponseSamples {
            before,
            since,
            judged: since.iter().filter(is_judged).count(),
            droplets: observation.serving().filter(is_other).count() + last_step.len(),
            may_be_cure: self.occasion == Occasion::Cure,
        }
    }

    fn read_without_rise(&self, now: Timestamp, timing: &Timing) -> Reading {
        let Some(step) = self.steps.last() else { return Reading::Fine };
        let newest_at = self.newest_at();
        let has_visitors =
            newest_at.is_some_and(|at| elapsed(at, now) <= timing.longest_sample_delay());
        if !has_visitors && self.wait.error.is_none() {
            return Reading::Fine;
        }

        // The sample that proves a droplet's health may not have any of its errors yet.
        let has_further_sample = newest_at > self.wait.first_sample_at
            && newest_at >= Some(step.returned_at + timing.metrics_step);
        if !has_further_sample && self.may_wait_for_sample(timing) {
            return Reading::Waiting(format!(
                "waiting for the next count of server errors, now that {}",
                describe_service(&step.droplets)
            ));
        }

        let is_known = if self.occasion.adds_clone() {
            has_further_sample
        } else {
            newest_at > Some(step.returned_at)
        };
        if is_known {
            return Reading::Fine;
        }
        let why = match &self.wait.error {
            Some(error) => format!("cannot be read: {error}"),
            None => "are late or missing".to_owned(),
        };
        Reading::Unknown(format!("server errors are unknown, because the responses {why}"))
    }

    fn may_wait_for_sample(&self, timing: &Timing) -> bool {
        if self.wait.error.as_ref().is_some_and(|error| !error.is_transient()) {
            return false;
        }
        if self.occasion.adds_clone() {
            return !self.is_silent(timing);
        }
        // Later steps of a series give the earlier droplets their further samples.
        let is_first_step = self.occasion == Occasion::Series && self.steps.len() == 1;
        let waited = self.wait.read_at - self.wait.started_at;
        is_first_step && waited < timing.metrics_step + Self::interval(timing)
    }

    /// Returns the droplets that may have caused the errors: those of the last step, and the earlier
    /// ones that no good sample has followed.
    fn suspects(&self, observation: &Observation) -> Vec<Droplet> {
        let all: Vec<Responses> = self.samples.values().copied().collect();
        let samples = self.divide(&all, observation);
        let last_good_at = all.iter().rfind(|it| !samples.has_risen(it)).map(|it| it.at);

        let cleared = self.steps.partition_point(|step| Some(step.checked_at) <= last_good_at);
        let first_suspect = cleared.min(self.steps.len().saturating_sub(1));
        self.steps[first_suspect..].iter().flat_map(|step| step.droplets.clone()).collect()
    }

    fn describe_rise(&self, shares: ErrorShares, observation: &Observation) -> String {
        let service = describe_service(&self.suspects(observation));
        format!("{service}, and {}", describe_shares(shares))
    }

    fn fail(&self, ending: &str, observation: &Observation) -> Reading {
        self.describe_failure(ending, observation).map_or(Reading::Fine, Reading::Failed)
    }

    fn describe_failure(&self, ending: &str, observation: &Observation) -> Option<Message> {
        let shares = describe_shares(self.shares()?);
        let suspects = self.suspects(observation);
        let names = short_list(&suspects, |droplet| droplet.name.clone());
        if self.occasion.adds_clone() {
            return Some(format!("{shares} after {names} joined{ending}").into());
        }

        let message = Message::new(format!("{shares} after {names} returned{ending}"));
        let command = observation.command_for("detach", suspects.first()?);
        let advice = if suspects.len() == 1 {
            format!("It still gets requests. To take it out, run `{command}`")
        } else {
            format!("They still get requests. Take each of them out, starting with `{command}`")
        };
        Some(message.and(advice))
    }
}

fn gets_requests(droplet: &Droplet, observation: &Observation) -> bool {
    let is_staying = observation.member(droplet.id).is_some_and(|member| !member.is_draining());
    is_staying && outside::gets_work(droplet.id, observation)
}

fn describe_service(droplets: &[Droplet]) -> String {
    let names = short_list(droplets, |droplet| droplet.name.clone());
    let verb = if droplets.len() == 1 { "gets" } else { "get" };
    format!("{names} {verb} requests")
}

fn describe_shares(shares: ErrorShares) -> String {
    format!(
        "server errors rose from {:.1}% to {:.1}% of all responses",
        shares.before * 100.0,
        shares.since * 100.0
    )
}
