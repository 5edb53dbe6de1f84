//! How the responses and the droplets have changed since the time before the trouble.

use jiff::Timestamp;

use crate::model::cluster::{
    DropletId, FEW_ERRORS, Member, Metric, Responses, Sample, last, quantile,
};
use crate::model::policy::evidence::diagnosis::{
    Evidence, HARMLESS_ERROR_SHARE, LoadDiagnosis, is_far_slower,
};
use crate::model::policy::evidence::levels::{
    BUSY_PERCENT, IDLE_PERCENT, NOTABLE_EXCESS_PERCENT, OVERLOADED_PERCENT,
};
use crate::model::policy::{CLEARLY_MORE, LASTING_SAMPLES};

/// How many samples from before the trouble are used to estimate a droplet's usual value.
const SAMPLES_BEFORE: usize = 5;

/// How many metric steps a new droplet may take to get its full share of the requests.
const JOINING_STEPS: u32 = 2;

/// How many samples before the trouble are searched for the baseline of a rise in traffic. The
/// quieter ones are used, because responses only get slow near the end of a rise.
const SAMPLES_BEFORE_RISE: usize = 10;
const QUIET_PERCENTILE: usize = 20;

/// The smallest rise in traffic that counts, in standard deviations of a sample's request count.
const MIN_RISE_BY_CHANCE: f64 = 4.0;

/// A droplet is idle below this share of the CPU usage of those that serve.
const IDLE_SHARE: f64 = 0.2;

/// The requests per second of the whole cluster, before the trouble and now.
#[derive(Clone, Copy)]
pub(super) struct Rise {
    pub from: f64,
    pub to: f64,
    /// Whether the first bad sample already shows the rise. A later one can be visitors who retry.
    pub came_first: bool,
}

pub(super) struct Signs<'a> {
    pub diagnosis: &'a LoadDiagnosis,
    pub evidence: Evidence<'a>,
    /// The droplets that are meant to get requests, whether or not they pass their check.
    pub droplets: Vec<&'a Member>,
    /// The droplets whose application seems to have stopped, while others work.
    pub crashed: Vec<DropletId>,
    /// The time of the first bad sample.
    pub started_at: Timestamp,
    /// The share of server errors in the newest sample.
    pub error_share: f64,
    /// Whether any of the last samples has errors.
    pub has_errors: bool,
    /// Whether the newest response time is far above the usual one.
    pub is_slow: bool,
    /// The time of the trouble's last slow sample. A load balancer without healthy droplets is quick.
    pub last_slow_at: Option<Timestamp>,
}

impl<'a> Signs<'a> {
    pub fn read(diagnosis: &'a LoadDiagnosis, evidence: Evidence<'a>) -> Self {
        let Evidence { observation, spec, .. } = evidence;
        let all = observation.responses.as_deref().unwrap_or_default();
        let recent = observation.recent_responses(&spec.timing).unwrap_or_default();
        let error_share = recent.last().map_or(0.0, Responses::error_share);

        let fails = |step: &Responses| {
            step.error_share() > HARMLESS_ERROR_SHARE && step.server_errors >= FEW_ERRORS
        };
        let first_failing = all.iter().rev().take_while(|step| fails(step)).last();
        let started_at = diagnosis.troubled_since().or(first_failing.map(|step| step.at));
        let started_at = started_at.unwrap_or(observation.at);

        let (before, during) = all.split_at(all.partition_point(|step| step.at < started_at));
        let usual_ms = quantile(before.iter().filter_map(|step| step.p95_ms), 50);
        let is_slow = |step: &Responses| {
            step.p95_ms.zip(usual_ms).is_some_and(|(ms, usual_ms)| is_far_slower(ms, usual_ms))
        };
        let signs = Self {
            crashed: Vec::new(),
            diagnosis,
            evidence,
            droplets: observation.members.iter().filter(|it| it.is_in_rotation()).collect(),
            started_at,
            error_share,
            has_errors: recent.iter().any(|step| step.error_share() > HARMLESS_ERROR_SHARE),
            is_slow: last(during, LASTING_SAMPLES)
                .iter()
                .rfind(|it| it.p95_ms.is_some())
                .is_some_and(is_slow),
            last_slow_at: during.iter().rfind(|step| is_slow(step)).map(|step| step.at),
        };
        Self { crashed: signs.find_crashed(), ..signs }
    }

    /// Returns the unhealthy droplets that are idle, or that failed before traffic rose. An
    /// overloaded droplet differs: it works between its failed checks, and fails after a rise.
    fn find_crashed(&self) -> Vec<DropletId> {
        let serving = self.droplets.iter().filter(|member| member.serves());
        let Some(usual_percent) = quantile(serving.filter_map(|it| self.now(it, Metric::Cpu)), 50)
        else {
            return Vec::new();
        };
        if usual_percent
            < self.cpu_percent_before().map_or(IDLE_PERCENT, |before| before / CLEARLY_MORE)
        {
            return Vec::new();
        }

        let has_traffic_risen =
            self.change_of(|step| step.all).is_some_and(|factor| factor > CLEARLY_MORE);
        let has_crashed = |member: &Member| {
            let is_idle =
                self.now(member, Metric::Cpu).is_some_and(|it| it < usual_percent * IDLE_SHARE);
            let failed_first =
                member.failing_since.is_none_or(|at| at <= self.started_at) && !has_traffic_risen;
            member.fails_check() && (is_idle || failed_first)
        };
        self.droplets.iter().filter(|it| has_crashed(it)).map(|it| it.droplet.id).collect()
    }

    /// Returns the factor by which `count` has changed since the last sample before the trouble.
    pub fn change_of(&self, count: fn(&Responses) -> f64) -> Option<f64> {
        let newest = self.evidence.observation.responses.as_ref()?.last()?;
        Some(count(newest) / count(self.responses_before(self.started_at)?))
    }

    /// Returns true if the errors have fallen since the first clone joined, as they do when clones take
    /// requests away from a failing droplet. Behind a full database, they only waver with the traffic.
    pub fn have_errors_fallen(&self) -> bool {
        let observation = self.evidence.observation;
        let added = self.droplets.iter().filter(|it| it.droplet.created_at >= self.started_at);
        let Some(booted_at) = added.map(|clone| observation.booted_at(clone)).min() else {
            return false;
        };

        let all = observation.responses.as_deref().unwrap_or_default();
        let during = &all[all.partition_point(|step| step.at < self.started_at)..];
        let highest = |steps: &[Responses]| {
            last(steps, LASTING_SAMPLES).iter().map(Responses::error_share).fold(0.0, f64::max)
        };
        // After hours, the samples from before the clone are no longer read, and the oldest one has to do.
        let count = during.partition_point(|step| step.at <= booted_at).max(1).min(during.len());
        let share_before = highest(&during[..count]);

        let growth = self.count_settled() as f64 / self.count_before() as f64;
        if growth <= 1.0 {
            // The clones are so new that only the newest sample shows them.
            return share_before > self.error_share * CLEARLY_MORE;
        }
        // If one droplet caused the errors, the clones would have divided their share by `growth`.
        // The square root of `growth` is required, which lies halfway between that and no effect.
        let least_fall = growth.sqrt().max(CLEARLY_MORE);
        share_before > highest(during) * least_fall
    }

    /// Returns how the traffic has risen, if it clearly has.
    pub fn rise(&self) -> Option<Rise> {
        let Evidence { observation, spec, .. } = self.evidence;
        let all = observation.responses.as_deref()?;
        let now = observation.recent_responses(&spec.timing)?.last()?.all;
        let earlier = &all[..all.partition_point(|step| step.at < self.started_at)];
        let counts = last(earlier, SAMPLES_BEFORE_RISE).iter().map(|step| step.all);
        let before = quantile(counts, QUIET_PERCENTILE)?;

        if now < before * CLEARLY_MORE || now - before < before.sqrt() * MIN_RISE_BY_CHANCE {
            return None;
        }
        let step_s = spec.timing.metrics_step.as_secs_f64();
        let first_bad = all.get(earlier.len()).map_or(now, |step| step.all);
        Some(Rise {
            from: before / step_s,
            to: now / step_s,
            came_first: first_bad >= before * CLEARLY_MORE,
        })
    }

    /// Returns true if the traffic has risen, and each droplet has more to do than it had.
    pub fn is_busier_with_traffic(&self) -> bool {
        let percents = self.cpu_percent().zip(self.cpu_percent_before());
        let works_more = percents.is_some_and(|(now, before)| now >= before * CLEARLY_MORE);
        let is_busier =
            works_more || self.are_processors_full() || self.diagnosis.visitors.has_load_risen;
        is_busier && self.rise().is_some()
    }

    fn running(&self) -> impl Iterator<Item = &&'a Member> {
        self.droplets.iter().filter(|member| !self.crashed.contains(&member.droplet.id))
    }

    /// Returns the samples of a droplet that show its share of the requests.
    fn samples(&self, member: &Member, metric: Metric) -> &'a [Sample] {
        let Evidence { observation, policy, past, .. } = self.evidence;
        let joining_time = observation.preparation_time() + policy.metrics_step * JOINING_STEPS;
        let series = past.droplets.get(&member.droplet.id).and_then(|all| all.get(&metric));
        let mut since = observation.booted_at(member) + joining_time;
        // A droplet that was out had no requests, and may have been failing before that.
        if let Some(returned_at) = past.returns.get(&member.droplet.id) {
            since = since.max(*returned_at);
        }
        series.map_or(&[], |series| series.after(since))
    }

    pub fn now(&self, member: &Member, metric: Metric) -> Option<f64> {
        let newest = self.samples(member, metric).last()?;
        let Evidence { observation, policy, .. } = self.evidence;
        if observation.was_worked_on(member, newest.at, policy.metrics_step) {
            return None;
        }
        self.evidence.is_fresh(newest.at).then_some(newest.value)
    }

    /// Returns the value of a droplet before the trouble, unless that is too long ago.
    pub fn before(&self, member: &Member, metric: Metric) -> Option<f64> {
        let samples = self.samples(member, metric);
        let earlier = &samples[..samples.partition_point(|sample| sample.at < self.started_at)];
        quantile(last(earlier, SAMPLES_BEFORE).iter().map(|sample| sample.value), 50)
    }

    /// Returns the median CPU usage, so that one droplet running a backup does not distort it.
    pub fn cpu_percent(&self) -> Option<f64> {
        quantile(self.running().filter_map(|it| self.now(it, Metric::Cpu)), 50)
    }

    pub fn cpu_percent_at(&self, at: Timestamp) -> Option<f64> {
        let samples = self.droplets.iter().flat_map(|member| self.samples(member, Metric::Cpu));
        quantile(samples.filter(|sample| sample.at == at).map(|sample| sample.value), 50)
    }

    pub fn was_slow(&self) -> bool {
        self.last_slow_at.is_some()
    }

    pub fn cpu_percent_before(&self) -> Option<f64> {
        quantile(self.droplets.iter().filter_map(|it| self.before(it, Metric::Cpu)), 50)
    }

    pub fn are_processors_busy(&self) -> bool {
        self.cpu_percent().is_some_and(|percent| percent >= BUSY_PERCENT)
    }

    pub fn are_processors_full(&self) -> bool {
        self.cpu_percent().is_some_and(|percent| percent >= OVERLOADED_PERCENT)
    }

    /// Returns true if a droplet's CPU usage has reached `BUSY_PERCENT`.
    pub fn is_busy(&self, id: DropletId) -> bool {
        let percent = self.evidence.observation.member(id).and_then(|it| self.now(it, Metric::Cpu));
        percent.is_some_and(|percent| percent >= BUSY_PERCENT)
    }

    /// Returns true if several droplets report their CPU usage, and none of them stands out.
    pub fn is_cpu_even(&self) -> bool {
        let percents: Vec<f64> =
            self.running().filter_map(|it| self.now(it, Metric::Cpu)).collect();
        let lowest = percents.iter().copied().fold(f64::INFINITY, f64::min);
        percents.len() >= 2 && percents.iter().all(|it| it - lowest < NOTABLE_EXCESS_PERCENT)
    }

    /// Returns true if a droplet has started to fail its health check during the trouble.
    pub fn do_checks_fail(&self) -> bool {
        let since = self.started_at - self.evidence.policy.metrics_step * JOINING_STEPS;
        self.running().any(|it| it.fails_check() && it.failing_since.is_some_and(|at| at >= since))
    }

    /// Returns how many of the droplets are older than the trouble.
    pub fn count_before(&self) -> usize {
        self.droplets.iter().filter(|it| it.droplet.created_at < self.started_at).count().max(1)
    }

    /// Counts the droplets that have served requests for long enough to have ended an overload.
    pub fn count_settled(&self) -> usize {
        self.droplets
            .iter()
            .filter(|it| self.samples(it, Metric::Cpu).len() >= LASTING_SAMPLES)
            .count()
    }

    /// Returns true if the droplets that have served for a while could take all requests at a
    /// load that was fine before.
    pub fn are_settled_ones_enough(&self) -> bool {
        let visitors = &self.diagnosis.visitors;
        let (Some(harm), Some(good_load)) = (&visitors.harm, visitors.known_good_load) else {
            return false;
        };
        harm.load * self.droplets.len() as f64 <= good_load * self.count_settled() as f64
    }

    /// Returns true if the droplets that were added do far less than the older ones, as with sticky
    /// sessions. The busiest of the last samples counts, because overloaded droplets rest in turns.
    pub fn are_added_ones_idle(&self) -> bool {
        let peak = |member: &Member| {
            let samples = last(self.samples(member, Metric::Cpu), LASTING_SAMPLES);
            samples.iter().map(|sample| sample.value).reduce(f64::max)
        };
        let (older, added): (Vec<&Member>, Vec<&Member>) =
            self.droplets.iter().partition(|it| it.droplet.created_at < self.started_at);
        let older_percent = quantile(older.into_iter().filter_map(peak), 50);
        let added_percent = quantile(added.into_iter().filter_map(peak), 50);
        added_percent.zip(older_percent).is_some_and(|(added, older)| added < older / 2.0)
    }

    /// Returns true if there was a step without errors after a droplet had joined.
    pub fn has_served_without_errors(&self, member: &Member) -> bool {
        let Some(first) = self.samples(member, Metric::Cpu).first() else { return false };
        let mut steps = self.evidence.observation.responses.iter().flatten();
        steps.any(|step| step.at >= first.at && step.error_share() <= HARMLESS_ERROR_SHARE)
    }

    pub fn responses_before(&self, at: Timestamp) -> Option<&'a Responses> {
        self.evidence.observation.responses.as_ref()?.iter().rfind(|step| step.at < at)
    }
}
