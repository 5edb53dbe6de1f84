//! Compares the load balancer's responses with its requests. Responses that have never matched them
//! are unknown. If they have, and now fall short, the clients have probably given up. Those
//! unanswered requests count as errors unless `unanswered` excuses them.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::form::{Defect, RESPONSES_PER_REQUEST};
use super::unanswered::{self, Shortfall, UsualSteps};
use crate::model::cluster::{
    FEW_ERRORS, FEW_RESPONSES, LabelledSeries, Responses, Sample, Series, Timing, elapsed, quantile,
};
use crate::model::policy::{CLEARLY_MORE, RESPONSE_STEPS, is_mostly_served};

/// How many busy steps are needed to judge whether the responses match the requests.
const LEAST_STEPS: usize = 3;
/// How many of the oldest matching steps set the usual ratio, so that a lasting shortfall cannot.
const USUAL_STEPS: usize = 30;
/// By this share, the responses can differ from the requests and still match them.
const MATCH: f64 = 0.1;
/// A clear shortfall exceeds this share, and this many times the usual deviation.
pub(super) const LEAST_SHORTFALL: f64 = 0.02;
const DEVIATIONS: f64 = 6.0;
/// Traffic is proven by this many steps with at least this rate. A single request can be counted in
/// different steps by two metrics.
const TRAFFIC_STEPS: usize = 2;
const TRAFFIC_PER_SECOND: f64 = 0.1;

/// What the load balancer has counted in each step.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    requests: BTreeMap<Timestamp, f64>,
    /// All responses, with or without a status label. A step that is reported without any has 0.
    responses: BTreeMap<Timestamp, f64>,
    by_status: BTreeMap<Timestamp, Responses>,
    /// The responses with a 2xx status. Unlike redirects and errors, only a droplet can send them.
    successes: BTreeMap<Timestamp, f64>,
}

/// The usual number of responses per request, and the lowest that random variation explains.
struct UsualRatio {
    median: f64,
    lowest: f64,
    /// How many requests per step usually get no response.
    missing: f64,
}

impl Counts {
    pub fn add_requests(&mut self, rates: &[LabelledSeries], step: Duration) {
        merge(&mut self.requests, totals(rates, step));
    }

    pub fn add_responses(
        &mut self,
        rates: &[LabelledSeries],
        times: &[LabelledSeries],
        step: Duration,
    ) {
        merge(&mut self.responses, totals(rates, step));
        let successes = rates.iter().filter(|series| Responses::is_success(series));
        merge(&mut self.successes, totals(successes, step));
        let steps = Responses::read(rates, times, step).into_iter();
        merge(&mut self.by_status, steps.map(|responses| (responses.at, responses)).collect());
    }

    /// Adds response times that were read on their own.
    pub fn set_times(&mut self, times_ms: &Series) {
        for step in self.by_status.values_mut() {
            step.p95_ms = times_ms.at(step.at).filter(|ms| *ms > 0.0);
        }
    }

    /// Returns the steps in which some droplet must have served.
    pub fn served_steps(&self) -> impl Iterator<Item = Timestamp> {
        let are_trusted = self.defect().is_none();
        let steps = self.successes.iter().filter(move |(at, count)| {
            are_trusted && **count >= FEW_ERRORS && is_mostly_served(&self.reported(**at))
        });
        steps.map(|(at, _)| *at)
    }

    pub fn extend(&mut self, later: Self) {
        merge(&mut self.requests, later.requests);
        merge(&mut self.responses, later.responses);
        merge(&mut self.by_status, later.by_status);
        merge(&mut self.successes, later.successes);
    }

    /// Returns why the responses have never made sense.
    pub fn defect(&self) -> Option<Defect> {
        let with_responses = self.responses.values().filter(|count| **count > 0.0);
        if self.by_status.is_empty() && with_responses.count() >= LEAST_STEPS {
            return Some(Defect::NoStatus);
        }

        let has_matched = self.ratios().any(|ratio| RESPONSES_PER_REQUEST.contains(&ratio));
        if has_matched || self.ratios().count() < LEAST_STEPS {
            return None;
        }
        if self.ratios().all(|ratio| ratio < 1.0) {
            return Some(Defect::MostlyUnanswered);
        }
        Some(Defect::NoRates)
    }

    /// Returns true if either count shows recent traffic. Without any, no source has to have samples.
    pub fn has_traffic(&self, now: Timestamp, timing: &Timing) -> bool {
        let since = now - timing.longest_sample_delay();
        proves_traffic(&self.requests, since, timing)
            || proves_traffic(&self.responses, since, timing)
    }

    /// Returns the last step with responses, if the traffic has gone on after it. A single later step
    /// only counts on a busy site whose requests have not clearly fallen.
    pub fn responses_missing_since(&self, timing: &Timing) -> Option<Timestamp> {
        let last_at = self.responses_until()?;
        let since = last_at + timing.metrics_step / 2;
        let (_, next) = self.requests.range(since..).next()?;
        let before = self.requests.get(&last_at).filter(|count| **count >= FEW_RESPONSES);
        let is_level = before.is_some_and(|before| next * CLEARLY_MORE >= *before);
        (is_level || proves_traffic(&self.requests, since, timing)).then_some(last_at)
    }

    pub fn responses_until(&self) -> Option<Timestamp> {
        self.responses.keys().next_back().copied()
    }

    /// Returns the last step with requests on a busy site, where missing steps mean late data.
    pub fn requests_until(&self, now: Timestamp, timing: &Timing) -> Option<Timestamp> {
        let (&at, &count) = self.requests.last_key_value()?;
        (count >= FEW_RESPONSES && elapsed(at, now) <= timing.longest_sample_delay()).then_some(at)
    }

    /// Returns the responses of each step, with unanswered requests among the server errors.
    pub fn complete_responses(&self, now: Timestamp, timing: &Timing) -> Vec<Responses> {
        // As the oldest steps drop out, too few are left to tell how much the answers had varied.
        let new_steps = RESPONSE_STEPS as usize - unanswered::USUAL_STEPS;
        let doubts_since = now - timing.metrics_step.mul_f64(new_steps as f64);
        self.responses_of_release(now, timing, &Series::default(), Some(doubts_since))
    }

    /// Like [`Self::complete_responses`]. `new_shares` are the shares of the traffic that the new
    /// droplets had. A shortfall that may be a crawler's only counts from `doubts_since` on.
    pub fn responses_of_release(
        &self,
        now: Timestamp,
        timing: &Timing,
        new_shares: &Series,
        doubts_since: Option<Timestamp>,
    ) -> Vec<Responses> {
        let usual = self.usual_ratio();
        let requests_until = self.requests_until(now, timing);

        let mut usual_steps = UsualSteps::default();
        let mut steps = Vec::new();
        for &at in self.responses.keys() {
            let mut step = self.reported(at);
            let unanswered = usual.as_ref().map_or(0.0, |usual| self.count_missing(&step, usual));
            // The health checks can arrive later than the responses.
            let new_share = new_shares.samples().iter().rfind(|share| share.at <= at);
            let new_share = new_share.map_or(0.0, |share| share.value);
            let counts_in_doubt = doubts_since.is_some_and(|since| at >= since);
            let missing = usual_steps.weigh(Shortfall {
                answers: step,
                unanswered,
                new_share,
                counts_in_doubt,
            });
            step.all += missing;
            step.server_errors += missing;
            if step.all > 0.0 {
                steps.push(step);
            }

            // Until their requests arrive, later steps would look as if the trouble had ended.
            if missing > 0.0 && requests_until == Some(at) {
                break;
            }
        }
        steps
    }

    /// Returns true if most errors of these complete steps are unanswered requests.
    pub fn are_errors_unanswered(&self, steps: &[Responses]) -> bool {
        let errors: f64 = steps.iter().map(|step| step.server_errors).sum();
        let answered: f64 = steps.iter().map(|step| self.reported(step.at).server_errors).sum();
        answered < errors / 2.0
    }

    /// Returns which share of each complete step's errors are unanswered requests.
    pub fn unanswered_shares(&self, steps: &[Responses]) -> Series {
        let share = |step: &Responses| {
            let unanswered = step.server_errors - self.reported(step.at).server_errors;
            Sample { at: step.at, value: unanswered / step.server_errors.max(1.0) }
        };
        Series::new(steps.iter().map(share))
    }

    fn reported(&self, at: Timestamp) -> Responses {
        self.by_status.get(&at).copied().unwrap_or(Responses { at, ..Responses::default() })
    }

    fn count_missing(&self, step: &Responses, usual: &UsualRatio) -> f64 {
        let Some(requests) = self.requests.get(&step.at) else { return 0.0 };
        // A steady trickle of clients that hang up is a larger share at night.
        let usual_share = (1.0 - usual.median).max(0.0);
        let trickle = (usual.missing - requests * usual_share).max(0.0);
        let answers = step.all + trickle;

        let missing = requests * usual.median - answers;
        if answers < requests * usual.lowest && missing >= FEW_ERRORS { missing } else { 0.0 }
    }

    /// Returns the requests and the responses of the busy steps that both counts have, oldest first.
    fn pairs(&self) -> impl Iterator<Item = (f64, f64)> {
        let busy = self.requests.iter().filter(|(_, count)| **count >= FEW_RESPONSES);
        let common = busy.filter(|(at, _)| self.responses.contains_key(at));
        common.map(|(at, requests)| (*requests, self.reported(*at).all))
    }

    fn ratios(&self) -> impl Iterator<Item = f64> {
        self.pairs().map(|(requests, responses)| responses / requests)
    }

    fn usual_ratio(&self) -> Option<UsualRatio> {
        let matching = self
            .pairs()
            .filter(|(requests, responses)| (responses / requests - 1.0).abs() <= MATCH);
        let pairs: Vec<(f64, f64)> = matching.take(USUAL_STEPS).collect();
        if pairs.len() < LEAST_STEPS {
            return None;
        }

        let ratios = || pairs.iter().map(|(requests, responses)| responses / requests);
        let median = quantile(ratios(), 50)?;
        let deviation = quantile(ratios().map(|ratio| (ratio - median).abs()), 50)?;
        Some(UsualRatio {
            median,
            lowest: median - (deviation * DEVIATIONS).max(LEAST_SHORTFALL),
            missing: quantile(pairs.iter().map(|(requests, responses)| requests - responses), 50)?,
        })
    }
}

fn proves_traffic(counts: &BTreeMap<Timestamp, f64>, since: Timestamp, timing: &Timing) -> bool {
    let least = TRAFFIC_PER_SECOND * timing.metrics_step.as_secs_f64();
    counts.range(since..).filter(|(_, count)| **count >= least).count() >= TRAFFIC_STEPS
}

fn totals<'a>(
    rates: impl IntoIterator<Item = &'a LabelledSeries>,
    step: Duration,
) -> BTreeMap<Timestamp, f64> {
    let mut totals = BTreeMap::new();
    for sample in rates.into_iter().flat_map(|series| &series.samples) {
        *totals.entry(sample.at).or_default() += sample.value * step.as_secs_f64();
    }
    totals
}

/// Replaces the steps that were fetched again, and forgets the oldest.
fn merge<T>(known: &mut BTreeMap<Timestamp, T>, fetched: BTreeMap<Timestamp, T>) {
    known.extend(fetched);
    while known.len() > RESPONSE_STEPS as usize {
        known.pop_first();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_secs(120);

    fn series(rates: &[u16]) -> [LabelledSeries; 1] {
        let sample = |(index, rate): (u32, &u16)| Sample {
            at: Timestamp::UNIX_EPOCH + STEP * index,
            value: f64::from(*rate),
        };
        let labels = [("code".to_owned(), "2xx".to_owned())].into();
        [LabelledSeries { labels, samples: (0..).zip(rates).map(sample).collect() }]
    }

    /// Returns the error shares of these successes, beside six steps with 100 requests a second.
    fn errors(successes: &[u16]) -> Result<String, Defect> {
        let mut counts = Counts::default();
        counts.add_requests(&series(&[100; 6]), STEP);
        counts.add_responses(&series(successes), &[], STEP);
        if let Some(defect) = counts.defect() {
            return Err(defect);
        }
        let now = Timestamp::UNIX_EPOCH + STEP * 7;
        let steps = counts.complete_responses(now, &Timing::default());
        let percent = |step: &Responses| format!("{:.0}", step.error_share() * 100.0);
        Ok(steps.iter().map(percent).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn responses_that_have_matched_are_believed_when_they_get_worse() {
        assert_eq!(errors(&[100, 100, 100, 95, 20, 0]).unwrap(), "0 0 0 5 80 100");
        assert_eq!(errors(&[100, 100, 100, 100, 100, 50, 50]).unwrap(), "0 0 0 0 0 50");
        assert_eq!(errors(&[9000, 21_000, 33_000]), Err(Defect::NoRates));
        assert_eq!(errors(&[20; 6]), Err(Defect::MostlyUnanswered));
    }

    #[test]
    fn a_steady_trickle_of_hang_ups_is_no_error_at_night_and_hides_no_stall() {
        let mut counts = Counts::default();
        counts.add_requests(
            &series(&[101, 101, 101, 101, 101, 101, 101, 61, 31, 16, 11, 11, 11]),
            STEP,
        );
        counts.add_responses(
            &series(&[100, 100, 100, 100, 100, 100, 100, 60, 30, 15, 10, 10, 5]),
            &[],
            STEP,
        );
        let steps =
            counts.complete_responses(Timestamp::UNIX_EPOCH + STEP * 14, &Timing::default());
        let has_errors: Vec<bool> = steps.iter().map(|step| step.server_errors > 0.0).collect();
        assert_eq!(has_errors, [vec![false; 12], vec![true]].concat());
    }

    #[test]
    fn a_usual_or_noisy_shortfall_and_late_responses_are_no_errors() {
        for successes in [[95; 6], [70; 6], [104, 97, 100, 103, 96, 92]] {
            assert_eq!(errors(&successes).unwrap(), "0 0 0 0 0 0");
        }
        assert_eq!(errors(&[100; 4]).unwrap(), "0 0 0 0");
    }
}
