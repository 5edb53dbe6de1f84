//! Whether server errors have risen with droplets that have just started to get requests. Many health
//! checks never reach the application, so only the load balancer's responses show a bad update.
//!
//! The responses are counted for all droplets together. A rise therefore only counts if it lasts, and
//! if neither a warm-up nor a rush explains it.

use crate::model::cluster::{FEW_ERRORS, Responses, last};
use crate::model::policy::evidence::diagnosis::{
    CLEARLY_MORE, HARMLESS_ERROR_SHARE, NOISE, fails_more_than_on_good_days,
};
use crate::model::release::usual_errors_below;
use crate::model::release::verdict::CHECKS;

/// The responses around the moment at which the first droplet of a command got requests.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ResponseSamples<'a> {
    pub before: &'a [Responses],
    pub since: &'a [Responses],
    /// How many samples at the end of `since` judge the last droplet. The first of them was the
    /// newest one when that droplet passed its health check.
    pub judged: usize,
    /// How many droplets share the requests.
    pub droplets: usize,
    /// Whether the command only adds capacity, which is the cure for an overload.
    pub may_be_cure: bool,
}

/// The shares of server errors, from 0 to 1.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct ErrorShares {
    pub before: f64,
    pub since: f64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum ErrorRise {
    None,
    /// The errors have risen, and further samples have to show whether that lasts.
    Open(ErrorShares),
    Lasting(ErrorShares),
}

impl ResponseSamples<'_> {
    pub fn find_rise(&self) -> ErrorRise {
        let Some((newest, earlier)) = self.since.split_last() else { return ErrorRise::None };
        if !self.has_risen(newest) || self.is_falling(newest, earlier) || self.is_rush(newest) {
            return ErrorRise::None;
        }
        if self.may_be_cure && self.has_overload_grown(newest) {
            return ErrorRise::None;
        }

        let shares = ErrorShares { before: self.share_before(), since: newest.error_share() };
        // The first sample may only cover a moment with the droplet, so it is none of the checks.
        if self.judged <= CHECKS {
            return ErrorRise::Open(shares);
        }
        let errors: f64 = last(self.since, self.judged).iter().map(|it| it.server_errors).sum();
        if errors >= FEW_ERRORS { ErrorRise::Lasting(shares) } else { ErrorRise::None }
    }

    /// Returns true if a sample has unusually many errors, and more than each recent one had.
    pub fn has_risen(&self, sample: &Responses) -> bool {
        sample.error_share() > self.share_before() + HARMLESS_ERROR_SHARE
            && usual_errors_below(sample, self.before).is_some()
    }

    pub fn were_requests_failing(&self) -> bool {
        self.before.last().is_some_and(|sample| fails_more_than_on_good_days(sample, self.before))
    }

    fn share_before(&self) -> f64 {
        recent_peak(self.before, Responses::error_share)
    }

    /// Returns true if the errors have fallen by half a droplet's share, or by half of their rise. A
    /// droplet is then warming up, or the command is ending an outage that had only just started.
    fn is_falling(&self, newest: &Responses, earlier: &[Responses]) -> bool {
        let peak = recent_peak(earlier, Responses::error_share);
        let half_a_droplet = 0.5 / self.droplets.max(1) as f64;
        let share = newest.error_share();
        share < peak - half_a_droplet || share < self.share_before().midpoint(peak)
    }

    /// Returns true if more requests succeed than before. Clients that retry only raise the requests.
    fn is_rush(&self, newest: &Responses) -> bool {
        newest.successes() > recent_peak(self.before, Responses::successes) * NOISE
    }

    fn has_overload_grown(&self, newest: &Responses) -> bool {
        self.were_requests_failing()
            && newest.all > recent_peak(self.before, |sample| sample.all) * CLEARLY_MORE
    }
}

/// Returns the highest value of the last few samples.
fn recent_peak(samples: &[Responses], value: fn(&Responses) -> f64) -> f64 {
    last(samples, CHECKS).iter().map(value).fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Makes samples from their requests and their share of errors.
    fn samples(values: &[(f64, f64)]) -> Vec<Responses> {
        let sample =
            |&(all, share)| Responses { all, server_errors: all * share, ..Responses::default() };
        values.iter().map(sample).collect()
    }

    /// Judges one of four droplets by all samples since its return.
    fn find(before: &[(f64, f64)], since: &[(f64, f64)], may_be_cure: bool) -> ErrorRise {
        let (before, since) = (&samples(before), &samples(since));
        ResponseSamples { before, since, judged: since.len(), droplets: 4, may_be_cure }.find_rise()
    }

    const CALM: [(f64, f64); 20] = [(4000.0, 0.0); 20];
    const BROKEN: (f64, f64) = (4000.0, 0.25);

    #[test]
    fn a_rise_lasts_after_three_further_samples() {
        let shares = ErrorShares { before: 0.0, since: 0.25 };
        assert_eq!(find(&CALM, &[BROKEN; 3], false), ErrorRise::Open(shares));
        assert_eq!(find(&CALM, &[BROKEN; 4], false), ErrorRise::Lasting(shares));
    }

    #[test]
    fn without_samples_on_both_sides_nothing_has_risen() {
        assert_eq!(find(&CALM, &[], false), ErrorRise::None);
        assert_eq!(find(&[], &[BROKEN; 4], false), ErrorRise::None);
    }

    #[test]
    fn errors_that_were_there_before_are_no_rise() {
        assert_eq!(find(&[BROKEN; 20], &[BROKEN; 4], false), ErrorRise::None);
        let just_begun = [&CALM[..], &[BROKEN]].concat();
        assert_eq!(find(&just_begun, &[BROKEN; 4], false), ErrorRise::None);
    }

    #[test]
    fn errors_that_clearly_fall_are_no_rise() {
        assert_eq!(find(&CALM, &[BROKEN, (4000.0, 0.1)], false), ErrorRise::None);
        // Each restart repairs one of four droplets.
        assert_eq!(find(&CALM, &[(4000.0, 1.0), (4000.0, 0.8)], false), ErrorRise::None);
        assert_ne!(find(&CALM, &[BROKEN, (4000.0, 0.2)], false), ErrorRise::None);
    }

    #[test]
    fn a_rush_explains_errors_but_retries_do_not() {
        assert_eq!(find(&CALM, &[(8000.0, 0.25); 4], false), ErrorRise::None);
        assert!(matches!(find(&CALM, &[(5000.0, 0.25); 4], false), ErrorRise::Lasting(_)));
    }

    #[test]
    fn only_a_cure_is_excused_by_an_overload_that_has_grown() {
        let overloaded = [&CALM[..], &[(4400.0, 0.2)]].concat();
        let collapse = [(6000.0, 0.6); 4];
        assert_eq!(find(&overloaded, &collapse, true), ErrorRise::None);
        assert_ne!(find(&overloaded, &collapse, false), ErrorRise::None);
        assert_ne!(find(&CALM, &collapse, true), ErrorRise::None);
    }

    #[test]
    fn a_few_errors_do_not_last() {
        let since = [(1.0, 1.0), (1.0, 1.0), (1.0, 1.0), (6.0, 1.0)];
        assert!(matches!(find(&[(5.0, 0.0); 20], &since[3..], false), ErrorRise::Open(_)));
        assert_eq!(find(&[(5.0, 0.0); 20], &since, false), ErrorRise::None);
    }

    proptest! {
        #[test]
        fn errors_never_rise_unless_they_exceed_each_recent_sample(
            before in prop::collection::vec((1.0..9000.0, 0.0..1.0), 1..12),
            mut since in prop::collection::vec((1.0..9000.0, 0.0..1.0), 1..8),
        ) {
            since.push((4000.0, before[before.len() - 1].1));
            prop_assert_eq!(find(&before, &since, false), ErrorRise::None);
        }

        #[test]
        fn a_droplet_that_fails_its_whole_share_of_steady_traffic_is_noticed(
            requests in 2000.0..100_000.0,
            usual in 0.0..0.1,
            droplets in 2..10_usize,
        ) {
            let share = usual + (1.0 - usual) / droplets as f64;
            let before = &samples(&[(requests, usual); 20]);
            let since = &samples(&[(requests, share); 4]);
            let samples = ResponseSamples { before, since, judged: 4, droplets, may_be_cure: true };
            prop_assert!(matches!(samples.find_rise(), ErrorRise::Lasting(_)));
        }
    }
}
