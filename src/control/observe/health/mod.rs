//! Reads the load balancer's health checks. The API does not document the label that names the
//! droplet. So far it has been `server="node-<id>"`, but any label is accepted if its values are
//! the IDs, names or addresses of droplets.
//!
//! `grade` interprets the metric's values, and `own_check` runs `clone.check` instead if the
//! cluster has no load balancer.

pub(super) mod grade;
pub(super) mod own_check;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use jiff::Timestamp;

use super::Grade;
use super::fetch::schedule::{FINE_STEPS, before};
use super::metrics::counts::Counts;
use super::metrics::form::{Defect, FULL_HEALTH_PERCENT};
use crate::io::cloud::{Cloud, CloudError, Window};
use crate::model::cluster::{
    Droplet, DropletId, Health, LabelledSeries, LoadBalancer, LoadBalancerSeries, Observation,
    Sample, Series, Timing, elapsed,
};

/// How many steps a droplet's last result may lag behind the others before its health is unknown.
const MAX_STEPS_BEHIND: u32 = 2;
/// How many steps with mostly successful responses disprove a report that all droplets are down.
const CONTRADICTING_STEPS: usize = 2;

/// How long a temporary error is tolerated where giving up would end a release or a rolling
/// command.
pub(crate) const OUTAGE_PATIENCE: Duration = Duration::from_secs(300);

/// The result of a droplet's health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checked {
    pub health: Health,
    pub at: Timestamp,
    /// The start of the current failure; `None` if it does not fail.
    pub failing_since: Option<Timestamp>,
    /// Whether the droplet is healthy, but has missed several of its recent checks.
    pub is_unsteady: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct Graded {
    pub at: Timestamp,
    pub grade: Grade,
}

/// Results of health checks, including those of droplets that are deleted by now.
#[derive(Debug, Clone, Default)]
pub struct HealthChecks {
    /// The reported values, by the label's value.
    results: BTreeMap<String, Series>,
    /// Whether the reported values range up to 100 instead of 1.
    is_percent: bool,
    defect: Option<Defect>,
}

impl HealthChecks {
    /// Adds a response of the API, unless it has a defect.
    pub fn add(&mut self, response: &[LabelledSeries], droplets: &[&Droplet]) {
        let was_contradicted = self.defect.take() == Some(Defect::Contradicted);
        if response.is_empty() {
            return;
        }
        let Some(label) = droplet_label(response, droplets) else {
            self.defect = Some(Defect::NoDroplet);
            return;
        };
        let mut samples = response.iter().flat_map(|series| &series.samples);
        if samples.any(|sample| sample.value.round() > FULL_HEALTH_PERCENT) {
            self.defect = Some(Defect::NoPercentage);
            return;
        }

        // There is one series per forwarding rule. A droplet that fails any of them is unhealthy.
        let mut results: BTreeMap<&String, BTreeMap<Timestamp, f64>> = BTreeMap::new();
        for series in response {
            let Some(name) = series.labels.get(label) else { continue };
            let result = results.entry(name).or_default();
            for sample in &series.samples {
                result
                    .entry(sample.at)
                    .and_modify(|known| *known = known.min(sample.value))
                    .or_insert(sample.value);
            }
        }

        for (name, result) in results {
            self.is_percent |= result.values().any(|value| *value > 1.0);
            let samples = result.into_iter().map(|(at, value)| Sample { at, value });
            self.results.entry(name.clone()).or_default().merge(samples);
        }

        if was_contradicted && self.all_down_since().is_some() {
            self.distrust();
        }
    }

    pub fn defect(&self) -> Option<Defect> {
        self.defect
    }

    /// Returns since when every value has been 0.
    pub fn all_down_since(&self) -> Option<Timestamp> {
        let passes =
            self.results.values().filter_map(|it| it.samples().iter().rfind(|it| it.value > 0.0));
        let last_pass = passes.map(|pass| pass.at).max().unwrap_or(Timestamp::MIN);
        self.results.values().filter_map(|it| it.after(last_pass).first()).map(|it| it.at).min()
    }

    /// Forgets the results if requests have succeeded for whole steps in which no droplet passed.
    pub fn compare_with(&mut self, counts: &Counts) {
        let Some(since) = self.all_down_since() else { return };
        let is_down = |at| at > since && self.results.values().any(|it| it.at(at).is_some());
        let contradictions = counts.served_steps().filter(|at| is_down(*at));
        if contradictions.count() >= CONTRADICTING_STEPS {
            self.distrust();
        }
    }

    fn distrust(&mut self) {
        self.results.clear();
        self.defect = Some(Defect::Contradicted);
    }

    /// Records which droplets serve in the current step, where no load balancer does. The past load
    /// needs their number.
    pub fn record(&mut self, observation: &Observation, step: Duration) {
        let now_s = observation.at.as_second();
        let step_s = step.as_secs().cast_signed().max(1);
        let Ok(at) = Timestamp::from_second(now_s - now_s.rem_euclid(step_s)) else { return };

        for member in &observation.members {
            let results = self.results.entry(member.droplet.id.to_string()).or_default();
            if results.at(at).is_none() {
                let value = if member.serves() { 1.0 } else { 0.0 };
                results.merge([Sample { at, value }]);
            }
        }
    }

    /// Returns the results of a droplet, the oldest first.
    pub fn grades(&self, droplet: &Droplet) -> Vec<Graded> {
        self.grades_after(droplet, Timestamp::MIN)
    }

    /// Like [`Self::grades`], as if the droplet had no results until this time.
    pub fn grades_after(&self, droplet: &Droplet, since: Timestamp) -> Vec<Graded> {
        let values = names(droplet).find_map(|name| self.results.get(&name));
        values.map_or_else(Vec::new, |values| self.grade_each(values.after(since)))
    }

    fn grade_each(&self, values: &[Sample]) -> Vec<Graded> {
        let full = if self.is_percent { FULL_HEALTH_PERCENT } else { 1.0 };
        let mut grades = Vec::with_capacity(values.len());
        for (index, sample) in values.iter().enumerate() {
            grades.push(Graded { at: sample.at, grade: Grade::of(&values[..=index], full) });
        }
        grades
    }

    /// Returns the shortest time between the last two results of a droplet.
    pub fn spacing(&self) -> Option<Duration> {
        let pairs = self.results.values().filter_map(|results| results.samples().last_chunk());
        pairs.map(|[previous, newest]| elapsed(previous.at, newest.at)).min()
    }

    /// Returns the time of the newest result, unless it is older than the API's longest delay.
    pub fn reported_until(&self, now: Timestamp, step: Duration) -> Option<Timestamp> {
        let newest =
            self.results.values().filter_map(Series::last).map(|result| result.at).max()?;
        (elapsed(newest, now) <= step * Timing::LONGEST_DELAY_STEPS).then_some(newest)
    }

    /// Returns the newest result for each droplet. Those without a recent result are missing.
    pub fn latest(
        &self,
        droplets: &[&Droplet],
        now: Timestamp,
        step: Duration,
    ) -> BTreeMap<DropletId, Checked> {
        let Some(reported_until) = self.reported_until(now, step) else { return BTreeMap::new() };
        let first_results = self.results.values().filter_map(|results| results.samples().first());
        let known_since = first_results.map(|result| result.at).min();

        let mut latest = BTreeMap::new();
        for droplet in droplets {
            let results = self.grades(droplet);
            let Some(newest) = results.last() else { continue };
            if elapsed(newest.at, reported_until) > step * MAX_STEPS_BEHIND {
                continue;
            }

            let failures = results.iter().rev().take_while(|result| !result.grade.is_healthy());
            let mut failing_since = failures.last().map(|earliest| earliest.at);
            let has_never_passed = results.iter().all(|result| result.grade == Grade::Down)
                && known_since.is_some_and(|since| since <= droplet.created_at);
            if has_never_passed {
                failing_since = Some(droplet.created_at);
            }
            let health = if failing_since.is_some() { Health::Unhealthy } else { Health::Healthy };
            let is_unsteady = newest.grade == Grade::Unsteady;
            latest
                .insert(droplet.id, Checked { health, at: newest.at, failing_since, is_unsteady });
        }
        latest
    }

    /// Returns each droplet's first result after the last period in which only others were checked. It
    /// was outside the load balancer then. A period without any results says nothing.
    pub(crate) fn returns(
        &self,
        droplets: &[&Droplet],
        step: Duration,
    ) -> BTreeMap<DropletId, Timestamp> {
        let all = self.results.values().flat_map(Series::samples);
        let times: BTreeSet<Timestamp> = all.map(|result| result.at).collect();

        let mut returns = BTreeMap::new();
        for droplet in droplets {
            let Some(own) = names(droplet).find_map(|name| self.results.get(&name)) else {
                continue;
            };
            let mut previous = droplet.created_at;
            for result in own.samples() {
                let due = times.range((Bound::Excluded(previous), Bound::Unbounded)).next();
                if due.is_some_and(|due| elapsed(*due, result.at) >= step * MAX_STEPS_BEHIND) {
                    returns.insert(droplet.id, result.at);
                }
                previous = result.at;
            }
        }
        returns
    }

    /// Returns the number of healthy droplets at each time.
    pub fn count_healthy(&self) -> BTreeMap<Timestamp, usize> {
        let mut counts = BTreeMap::new();
        for result in self.results.values().flat_map(|it| self.grade_each(it.samples())) {
            let count = counts.entry(result.at).or_default();
            if result.grade.is_healthy() {
                *count += 1;
            }
        }
        counts
    }

    pub fn forget_before(&mut self, from: Timestamp) {
        for results in self.results.values_mut() {
            results.forget_before(from);
        }
        self.results.retain(|_, results| !results.is_empty());
    }
}

/// Returns the label by which a response names these droplets.
fn droplet_label<'a>(response: &'a [LabelledSeries], droplets: &[&Droplet]) -> Option<&'a String> {
    let names: BTreeSet<String> = droplets.iter().flat_map(|droplet| names(droplet)).collect();
    let mut labels = response.iter().flat_map(|series| &series.labels);
    let (label, _) = labels.find(|(_, value)| names.contains(*value))?;
    Some(label)
}

/// Returns the values that a label can have for this droplet.
fn names(droplet: &Droplet) -> impl Iterator<Item = String> {
    let addresses = droplet.addresses.iter().map(|address| address.ip.clone());
    [format!("node-{}", droplet.id), droplet.id.to_string(), droplet.name.clone()]
        .into_iter()
        .chain(addresses)
}

/// Fetches the health of these droplets at the time of the call: the request may be held back for
/// longer than results stay recent. Droplets without a recent result are missing.
pub async fn fetch(
    cloud: &dyn Cloud,
    balancer: &LoadBalancer,
    droplets: &[&Droplet],
    timing: &Timing,
) -> Result<BTreeMap<DropletId, Checked>, CloudError> {
    let called_at = cloud.clock().now();
    let checks = request(cloud, balancer, droplets, timing).await?;
    Ok(checks.latest(droplets, called_at, timing.metrics_step))
}

/// Fetches the results of all droplets, as far back as an operation waits for one. `known` are
/// droplets that the response is expected to name.
pub async fn request(
    cloud: &dyn Cloud,
    balancer: &LoadBalancer,
    known: &[&Droplet],
    timing: &Timing,
) -> Result<HealthChecks, CloudError> {
    let now = cloud.clock().now();
    let length = timing.longest_confirmation().min(timing.metrics_step * FINE_STEPS);
    let window = Window { start: before(now, length), end: now };
    let read = |series| cloud.load_balancer_series(&balancer.id, series, window);

    let mut checks = HealthChecks::default();
    checks.add(&read(LoadBalancerSeries::HealthChecks).await?, known);
    if checks.all_down_since().is_some()
        && balancer.forwards_http
        && let Ok(rates) = read(LoadBalancerSeries::Responses).await
    {
        let mut counts = Counts::default();
        counts.add_responses(&rates, &[], timing.metrics_step);
        checks.compare_with(&counts);
    }
    Ok(checks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_droplet_has_only_returned_if_others_were_checked_meanwhile() {
        let at = |minute: i64| Timestamp::from_second(1_780_000_000 + minute * 60).unwrap();
        let droplets =
            [1, 2].map(|id| Droplet { created_at: at(-60), ..Droplet::example(id, "web") });
        let find = |minutes: [&[i64]; 2]| {
            let mut checks = HealthChecks::default();
            for (droplet, minutes) in droplets.iter().zip(minutes) {
                let results = minutes.iter().map(|minute| Sample { at: at(*minute), value: 1.0 });
                checks.results.insert(droplet.id.to_string(), Series::new(results));
            }
            Vec::from_iter(checks.returns(&droplets.each_ref(), Duration::from_secs(120)))
        };

        let always = &[0, 2, 4, 6, 8];
        assert_eq!(find([always, &[0, 6, 8]]), [(DropletId(2), at(6))]);
        assert_eq!(find([always, &[6, 8]]), [(DropletId(2), at(6))], "it left before the first");
        assert_eq!(find([always, &[0, 2, 6, 8]]), [], "one result is missing");
        assert_eq!(find([&[0, 8], &[0, 8]]), [], "the source has failed");
    }

    #[test]
    fn droplets_are_found_by_any_label_that_names_them() {
        let droplet = Droplet::example(3_164_444, "web001");
        let at = Timestamp::from_second(1_780_000_000).unwrap();
        for (label, value, is_found) in [
            ("server", "node-3164444", true),
            ("droplet_id", "3164444", true),
            ("name", "web001", true),
            ("server", "node-3164445", false),
        ] {
            let labels = [("lb_id", "4de7ac8b"), (label, value)]
                .map(|(key, value)| (key.to_owned(), value.to_owned()));
            let series = LabelledSeries {
                labels: labels.into(),
                samples: vec![Sample { at, value: 100.0 }],
            };
            let mut checks = HealthChecks::default();
            checks.add(&[series], &[&droplet]);
            assert_eq!(checks.defect().is_none(), is_found, "{label}={value}");
            let health = checks.latest(&[&droplet], at, Duration::from_secs(120));
            assert_eq!(
                health.get(&droplet.id).map(|checked| checked.health),
                is_found.then_some(Health::Healthy)
            );
        }
        let mut checks = HealthChecks::default();
        checks.add(&[], &[&droplet]);
        assert_eq!(checks.defect(), None, "without requests there are no results");
    }
}
