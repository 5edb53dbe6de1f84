//! The rules that correct the droplet count when visitors get errors or slow responses, which the
//! code calls *trouble*. Without trouble, the CPU usage sizes the cluster. With it, the main
//! question is whether the droplets have served such a load before.
//!
//! Four files prepare the evidence. `step` combines each sample of the responses with the number of
//! droplets, `trouble` finds the periods of trouble, `burst` excludes brief ones, and `effect`
//! judges whether added droplets have helped. The rules build on those:
//!
//! - `overload` scales up until the load per droplet is back at a level that was fine.
//! - `trial` adds a clone as an experiment if the load does not explain the trouble.
//! - `bottleneck` takes an addition back if it has made things worse.
//! - `learning` finds the load at which the application is full, `limit` keeps the load below that,
//!   and `probe` tests whether the limit still applies.
//! - `removal` keeps each scale-down near a load that is known to be fine.
//! - `collapse` allows more additions, and holds back removals for longer, while most requests
//!   fail.
//! - `unanswered` holds back removals but adds nothing if a crawler may be the cause.
//! - `person` ignores errors from before a manual detach or removal.
//! - `retired_base` notices harm from running one droplet more than `max` beside a retired base
//!   droplet, and `unchecked` from clones that have not passed `clone.check`. Both only blame a
//!   clone that `idle` singles out.
//! - `stall` notices droplets that wait for something, such as a database. It only affects
//!   messages.
//!
//! These rules only hold back autoscaling's own removals, and never those of a release, a
//! replacement, a person or a lowered maximum.

mod bottleneck;
mod burst;
mod collapse;
mod effect;
mod idle;
mod learning;
mod limit;
mod overload;
mod person;
mod probe;
mod removal;
mod retired_base;
mod stall;
mod step;
mod trial;
mod trouble;
mod unanswered;
mod unchecked;

use std::ops::RangeInclusive;
use std::time::Duration;

pub(crate) use bottleneck::{ErrorsAfterScaleUp, Plateau};
use jiff::Timestamp;
pub(crate) use limit::Limit;
pub(super) use overload::Overload;
pub(crate) use retired_base::BeyondMaximum;
use step::TrafficStep;
pub(crate) use step::{CLEARLY_MORE, NOISE, RESPONSE_STEPS, is_mostly_served, known_good_load};
pub(crate) use trial::{Halt, VisitorTrial};
pub(crate) use trouble::TroubleSign;
pub(crate) use trouble::{HARMLESS_ERROR_SHARE, fails_more_than_on_good_days, is_far_slower};
use trouble::{MAX_GAP_STEPS, Trouble};
use unchecked::UncheckedSigns;

use super::{Evidence, Past};
use crate::model::cluster::{Health, LearnedLimit, Member, Metric, Problem, elapsed, quantile};
use crate::model::policy::evidence::levels::OVERLOADED_PERCENT;
use crate::model::policy::rule::target::round_up;

/// How long trouble holds back removals, and the time before it that tells what is usual.
const MEMORY: Duration = Duration::from_hours(6);

/// Periods of trouble that are closer together than this are related, and a tried clone that did not
/// help holds the next one back for this long.
const HOUR: Duration = Duration::from_secs(3600);

/// How long a collapse holds back removals.
const DAY: Duration = Duration::from_hours(24);

/// Additions stop at this multiple of the droplets before related periods of trouble, unless more requests succeed.
/// Retries and bots could otherwise raise the requests, and so the bill, without limit.
const MAX_GROWTH: f64 = 4.0;

/// The most growth once everything has timed out for long. A surge may need that many droplets before
/// any request succeeds.
const MAX_GROWTH_AFTER_TIMEOUTS: f64 = 8.0;

/// What the rules conclude from the responses.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent conclusions")]
pub struct Visitors {
    /// Whether recent responses were read.
    pub are_known: bool,
    pub harm: Option<RecentTrouble>,
    /// Whether a person has taken a droplet out, and no sample shows the effect yet.
    pub awaits_sample_after_change: bool,
    pub overload: Option<Overload>,
    pub trial: Option<VisitorTrial>,
    pub plateau: Option<Plateau>,
    pub errors_after_scale_up: Option<ErrorsAfterScaleUp>,
    pub beyond_maximum: Option<BeyondMaximum>,
    pub unchecked: UncheckedSigns,
    pub limit: Option<Limit>,
    /// Whether the present trouble began while the limit was probed.
    pub has_probe_failed: bool,
    /// Whether good samples have exceeded the limit that the tag has.
    pub has_disproved_limit: bool,
    /// The fewest droplets that one removal may leave.
    pub fewest_after_removal: Option<usize>,
    /// Whether removals are smaller because of trouble that has ended.
    pub has_recent_trouble: bool,
    /// Whether removals wait because the newest sample is slow, which is no trouble yet.
    pub is_briefly_slow: bool,
    /// The most requests per second for each droplet that were served without trouble.
    pub known_good_load: Option<f64>,
    /// Whether the current load is clearly above `known_good_load`.
    pub has_load_risen: bool,
    /// The most requests per second that the whole cluster has served without trouble.
    pub highest_good_rate: Option<f64>,
    /// Like `known_good_load`, but a single good sample since the last trouble is enough proof.
    pub highest_good_load: Option<f64>,
    /// The requests per second beyond which more droplets did not help, now or in the last hours.
    pub shared_limit: Option<f64>,
    pub troubled_periods: Vec<RangeInclusive<Timestamp>>,
}

/// Trouble that goes on, or has only just ended.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct RecentTrouble {
    pub started_at: Timestamp,
    /// What the last bad sample showed.
    pub symptom: TroubleSign,
    pub error_share: f64,
    /// Whether most errors of the last bad sample are requests that got no response.
    pub is_unanswered: bool,
    pub p95_ms: Option<f64>,
    /// The requests per second for each droplet in the last bad sample.
    pub load: f64,
    /// Whether the newest sample is good again. The droplets' samples may not show that yet.
    pub has_ended: bool,
    pub misses_target: bool,
    /// Whether each response takes less CPU than before, as if the droplets waited for something.
    pub is_stall: bool,
    /// When the trouble stops blocking removals, or `None` if that time has passed.
    pub hold_ends_at: Option<Timestamp>,
    /// The droplets that have started to fail their health check. They still count as droplets.
    pub failing_droplets: usize,
}

impl Visitors {
    pub(super) fn find(evidence: Evidence<'_>) -> Self {
        if !evidence.counts_requests() {
            return Self::default();
        }
        let records = retired_base::records_without_it(evidence);
        let past = Past { records: &records, ..evidence.past };
        let timeline = Timeline::new(Evidence { past, ..evidence });
        let mut visitors = Self { are_known: timeline.newest().is_some(), ..Self::default() };

        // Thresholds keep the rule of `scale.go`, so they only get the hold.
        let has_targets = !evidence.policy.targets.is_empty();
        let learns = has_targets && evidence.policy.scales_on_errors;
        let learned = if learns { limit::learn(&timeline) } else { None };
        let trouble = timeline.present_trouble();
        let known_until = trouble.map_or(timeline.steps.len(), |trouble| trouble.first);
        let known_good = timeline.known_good_load(known_until, learned.as_ref());

        visitors.known_good_load = known_good;
        if let (Some(newest), Some(known_good)) = (timeline.newest(), known_good) {
            let load = newest.rate / timeline.present_droplets().max(1) as f64;
            visitors.has_load_risen = load > known_good * CLEARLY_MORE;
        }
        visitors.harm = trouble.map(|trouble| RecentTrouble::new(trouble, known_good, &timeline));
        visitors.awaits_sample_after_change = trouble.is_some_and(|it| timeline.is_outdated(it));
        let trouble = if visitors.awaits_sample_after_change { None } else { trouble };
        let trouble_with_proof = trouble.filter(|it| !unanswered::is_only_evidence(it, &timeline));
        if let Some(trouble) = trouble_with_proof {
            visitors.plateau = Plateau::find(trouble, &timeline);
            visitors.errors_after_scale_up = ErrorsAfterScaleUp::find(trouble, &timeline);
            visitors.has_probe_failed =
                learned.as_ref().is_some_and(|it| probe::may_have_caused(trouble, it, &timeline));
        }
        visitors.beyond_maximum = BeyondMaximum::find(trouble_with_proof, &timeline);
        visitors.unchecked = UncheckedSigns::find(&timeline);
        visitors.remember(&timeline);
        if !has_targets {
            return visitors;
        }

        if let Some(trouble) = trouble_with_proof
            && visitors.errors_after_scale_up.is_none_or(|it| it.undone_at.is_none())
        {
            visitors.overload = Overload::find(trouble, known_good, learned.as_ref(), &timeline);
            // Clones that are overrun at once never serve, so a removal may never be taken back.
            if timeline.may_grow()
                && removal::is_last_removal_seen(&timeline)
                && visitors.overload.is_none_or(|overload| overload.is_taken_back)
            {
                visitors.trial = VisitorTrial::find(trouble, &timeline);
            }
            // New clones have raised the errors, and a trial was taken back, so the next one waits.
            if matches!(visitors.trial, Some(VisitorTrial::Due { .. }))
                && visitors.errors_after_scale_up.is_some()
                && bottleneck::was_trial_taken_back(trouble, &timeline)
            {
                visitors.trial = None;
            }
        }
        visitors.fewest_after_removal = removal::fewest_droplets(known_good, &timeline);
        visitors.has_recent_trouble = removal::has_recent_trouble(&timeline);
        visitors.is_briefly_slow = timeline.newest().is_some_and(|step| step.is_briefly_slow);
        visitors.has_disproved_limit = limit::is_stored_one_disproved(&timeline);
        visitors.limit = learned.map(|learned| Limit::new(learned, &timeline));
        visitors
    }

    /// Stores the past loads and periods of trouble that the capacity estimate needs.
    fn remember(&mut self, timeline: &Timeline<'_>) {
        let steps = &timeline.steps;
        let good_steps = steps.iter().filter(|step| {
            !step.is_in_trouble && !step.is_briefly_slow && is_mostly_served(&step.responses)
        });
        self.highest_good_rate = good_steps.map(|step| step.rate).reduce(f64::max);

        let is_current =
            |step: &&TrafficStep| !step.is_in_trouble && step.at >= timeline.resized_at;
        let loads = steps.iter().rev().take_while(is_current).filter_map(TrafficStep::good_load);
        self.highest_good_load = loads.chain(self.known_good_load).reduce(f64::max);

        self.shared_limit = match self.plateau {
            Some(plateau) => Some(plateau.successes_per_second),
            None => bottleneck::earlier_plateau(self.highest_good_rate, timeline),
        };
        for trouble in &timeline.troubles {
            self.troubled_periods.push(steps[trouble.first].at..=steps[trouble.last].at);
        }
    }

    /// Returns true if the responses show that droplets are too few, whatever their checks say.
    pub fn show_overload(&self) -> bool {
        self.overload.is_some()
            || matches!(
                self.trial,
                Some(VisitorTrial::Helped { .. } | VisitorTrial::Overrun { .. })
            )
    }
}

impl RecentTrouble {
    /// Returns true for errors or a missed target. Other slow responses need no attention.
    pub fn is_serious(&self) -> bool {
        self.misses_target || self.symptom == TroubleSign::Errors
    }

    fn new(trouble: &Trouble, known_good: Option<f64>, timeline: &Timeline<'_>) -> Self {
        let Evidence { observation, policy, .. } = timeline.evidence;
        let last_bad = &timeline.steps[trouble.last];
        let load = last_bad.rate / timeline.present_droplets().max(1) as f64;
        let is_load_known = known_good.is_none_or(|good| load <= good * CLEARLY_MORE);
        let is_collapse = collapse::is_collapse(timeline.steps_of(trouble))
            && !unanswered::is_only_evidence(trouble, timeline);
        let longest_hold = if is_collapse { DAY } else { MEMORY };
        let hold_end = trouble.started_at + policy.paced(longest_hold);
        Self {
            started_at: trouble.started_at,
            symptom: trouble.symptom,
            error_share: last_bad.error_share(),
            is_unanswered: timeline.evidence.past.is_mostly_unanswered(last_bad.at),
            p95_ms: last_bad.responses.p95_ms,
            load,
            has_ended: !timeline.is_going_on(trouble),
            misses_target: last_bad.misses(timeline.target_ms()),
            is_stall: is_load_known && stall::has_work_fallen(trouble, timeline),
            hold_ends_at: (hold_end > observation.at).then_some(hold_end),
            failing_droplets: timeline.newly_failing().count(),
        }
    }
}

/// Returns whether the newest responses are as good as on good days, if they were read.
pub(super) fn are_visitors_fine(evidence: Evidence<'_>) -> Option<bool> {
    let Evidence { observation, spec, .. } = evidence;
    let all = observation.responses.as_deref()?;
    let newest = observation.recent_responses(&spec.timing)?.last();
    // If there were no responses, none has failed.
    Some(newest.is_none_or(|newest| trouble::is_as_on_good_days(newest, all)))
}

/// The responses of up to twelve hours, and the periods of trouble in them.
struct Timeline<'a> {
    evidence: Evidence<'a>,
    /// The steps of the metrics, the oldest first. `troubles` has the same order.
    steps: Vec<TrafficStep>,
    troubles: Vec<Trouble>,
    /// When the size of the clones last changed. Earlier loads do not apply to the new size.
    resized_at: Timestamp,
}

impl<'a> Timeline<'a> {
    fn new(evidence: Evidence<'a>) -> Self {
        let mut steps = step::read(evidence);
        let troubles = trouble::find_all(&mut steps, evidence);
        Self { evidence, steps, troubles, resized_at: step::resized_at(evidence.observation) }
    }

    fn step_length(&self) -> Duration {
        self.evidence.spec.timing.metrics_step
    }

    fn target_ms(&self) -> Option<f64> {
        self.evidence.policy.targets.get(&Metric::ResponseTime).copied()
    }

    /// Returns true if a person may have ended the trouble, and no target is being missed.
    fn is_outdated(&self, trouble: &Trouble) -> bool {
        let misses_target = self.newest().is_some_and(|step| step.misses(self.target_ms()));
        !misses_target && person::awaits_sample(trouble, self)
    }

    /// Returns true if the trouble may get more droplets than the cluster had before it.
    fn may_grow(&self) -> bool {
        if self.present_trouble().is_some_and(|it| unanswered::is_only_evidence(it, self)) {
            return false;
        }
        let misses_target = self.newest().is_some_and(|step| step.misses(self.target_ms()));
        (self.evidence.policy.scales_on_errors || misses_target) && !bottleneck::forbids_trial(self)
    }

    fn age(&self, step: &TrafficStep) -> Duration {
        elapsed(step.at, self.evidence.observation.at)
    }

    /// Returns true if all droplets that serve now have served during the whole step.
    fn shows_all(&self, step: &TrafficStep) -> bool {
        step.serving.is_some_and(|serving| serving > self.present_droplets() as f64 - 0.01)
    }

    /// Returns the newest step, unless it is too old to act on.
    fn newest(&self) -> Option<&TrafficStep> {
        let max_age = self.evidence.spec.timing.longest_sample_delay();
        self.steps.last().filter(|step| self.age(step) <= max_age)
    }

    /// Returns the last period of trouble, unless it is over or its last bad sample is too old.
    fn present_trouble(&self) -> Option<&Trouble> {
        let trouble = self.troubles.last().filter(|trouble| !trouble.is_over)?;
        let Evidence { observation, spec, policy, .. } = self.evidence;

        // A source that is lost cannot show that the trouble has ended.
        let is_source_lost =
            observation.problems.iter().any(|it| matches!(it, Problem::MetricsUnread { .. }));
        let longest_silence = if is_source_lost {
            policy.paced(MEMORY)
        } else {
            self.step_length() * MAX_GAP_STEPS + spec.timing.longest_sample_delay()
        };
        (self.age(&self.steps[trouble.last]) <= longest_silence).then_some(trouble)
    }

    fn is_going_on(&self, trouble: &Trouble) -> bool {
        trouble.last + 1 == self.steps.len() && self.newest().is_some()
    }

    fn steps_of(&self, trouble: &Trouble) -> &[TrafficStep] {
        &self.steps[trouble.first..=trouble.last]
    }

    /// Returns true if the droplets' measured CPU usage was overloaded in most of these steps.
    fn is_cpu_overloaded_in(&self, steps: &[TrafficStep]) -> bool {
        let history = &self.evidence.observation.history;
        let usages = steps.iter().filter_map(|step| {
            let index = history.binary_search_by_key(&step.at, |sample| sample.at).ok()?;
            Some(history[index].values.get(&Metric::Cpu)?.value)
        });
        quantile(usages, 50).is_some_and(|percent| percent >= OVERLOADED_PERCENT)
    }

    /// Returns how many bad samples an addition waits for, at least.
    fn samples_to_confirm(&self) -> usize {
        let patience_ms = self.evidence.policy.stabilization_up.as_millis();
        let steps = patience_ms / self.step_length().as_millis().max(1);
        usize::try_from(steps).unwrap_or(usize::MAX).saturating_add(1)
    }

    /// Returns the known-good load of the six hours before a step. It never exceeds a learned limit.
    fn known_good_load(&self, until: usize, limit: Option<&LearnedLimit>) -> Option<f64> {
        let end = self.steps.get(until).map_or(self.evidence.observation.at, |step| step.at);
        let mut start = (end - self.evidence.policy.paced(MEMORY)).max(self.resized_at);

        // If droplets were missing at a load that used to be fine, the application has changed.
        for trouble in self.troubles.iter().filter(|trouble| trouble.last < until) {
            if learning::disproves_earlier_loads(trouble, self) {
                start = start.max(self.steps[trouble.last].at);
            }
        }

        let load = self.good_load_between(start, until)?;
        Some(limit.map_or(load, |limit| load.min(limit.load)))
    }

    fn good_load_between(&self, start: Timestamp, until: usize) -> Option<f64> {
        let steps = self.steps[..until].iter().filter(|step| step.at >= start);
        known_good_load(steps.filter_map(TrafficStep::good_load).collect())
    }

    /// Returns the droplets that are meant to get requests. A droplet that has been failing its
    /// check since before the present trouble is none of them.
    fn present_droplets(&self) -> usize {
        let observation = self.evidence.observation;
        let stuck = observation.set_aside().into_iter();
        let serving_stuck = stuck.filter(|member| observation.serves_while_stuck(member)).count();
        observation.serving().count() + serving_stuck + self.newly_failing().count()
    }

    fn newly_failing(&self) -> impl Iterator<Item = &'a Member> {
        let start = self.present_trouble().map(|it| self.steps[it.first].at);
        let since = start.map(|start| start - self.step_length() * 2);
        self.evidence.observation.members.iter().filter(move |member| {
            let is_new = since.is_some() && member.failing_since >= since;
            member.is_in_rotation() && member.health == Health::Unhealthy && is_new
        })
    }

    /// Returns the time from which a sample can show the effect of a new droplet.
    fn effect_shows_at(&self, member: &Member) -> Timestamp {
        let observation = self.evidence.observation;
        observation.booted_at(member) + observation.preparation_time() + self.step_length()
    }

    /// Returns the periods of trouble that lead up to the last one without a long rest, the oldest first.
    fn related_troubles(&self) -> &[Trouble] {
        let max_gap = self.evidence.policy.paced(HOUR);
        let is_close = |earlier: &Trouble, later: &Trouble| {
            let gap = elapsed(self.steps[earlier.last].at, self.steps[later.first].at);
            gap <= max_gap && !earlier.is_ended_by_person
        };
        self.troubles.chunk_by(is_close).next_back().unwrap_or_default()
    }

    /// Returns the most droplets that the present trouble may get. Retries and bots raise the
    /// requests without limit, but only real visitors raise the successful ones.
    fn most_droplets(&self) -> usize {
        let Some(first) = self.related_troubles().first() else { return usize::MAX };
        let Some(droplets) = first.droplets_before else { return usize::MAX };

        let mut most = droplets * MAX_GROWTH;
        if let Some(before) = self.steps[..first.first].last()
            && let Some(newest) = self.steps.last()
        {
            let rise = newest.successes / before.successes.max(step::LEAST_LOAD);
            if rise > CLEARLY_MORE {
                most *= rise;
            }
        }
        if self.related_troubles().iter().any(|trouble| collapse::has_timed_out(trouble, self)) {
            most = most.max(droplets * MAX_GROWTH_AFTER_TIMEOUTS);
        }
        round_up(most)
    }
}
