//! Whether server errors have risen with droplets that have just started to get requests. Many health
//! checks never reach the application, so only the load balancer's responses show a bad update.
//!
//! The responses are counted for all droplets together. A rise therefore only counts if it lasts, and
//! if neither a warm-up nor a rush explains it. The test of a new clone is stricter, because a deletion
//! follows it: it only passes once the errors are as low as before.

use crate::model::cluster::{FEW_ERRORS, Responses, last};
use crate::model::policy::evidence::diagnosis::{
    CLEARLY_MORE, HARMLESS_ERROR_SHARE, NOISE, fails_more_than_on_good_days,
};
use crate::model::release::usual_errors_below;
use crate::model::release::verdict::CHECKS;

/// For how many samples the test of a new clone waits while its errors keep falling, or come and go.
const LONGEST_TEST_SAMPLES: usize = 10;

/// The errors of a new clone are still falling if a sample has at most this part of the previous one's.
const STILL_FALLING: f64 = 0.85;

/// Which explanations of a rise in errors let a command go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excuses {
    None,
    /// Only a clone that was already getting worse, and is about to be replaced.
    OldClone,
    WarmUpOrRush,
    /// Also an overload that has grown, because the command only adds capacity, which is its cure.
    AlsoOverload,
}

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
    pub excuses: Excuses,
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
        if matches!(self.excuses, Excuses::None | Excuses::OldClone) {
            return self.test_new_clone(newest, earlier);
        }

        let is_cure = self.excuses == Excuses::AlsoOverload
            && self.were_requests_failing()
            && self.has_grown(newest);
        let is_excused = self.is_falling(newest, earlier) || self.is_rush(newest) || is_cure;
        if !self.has_risen(newest) || is_excused {
            return ErrorRise::None;
        }
        self.rise_in(newest)
    }

    fn test_new_clone(&self, newest: &Responses, earlier: &[Responses]) -> ErrorRise {
        let is_bad = |sample: &Responses| self.has_risen(sample) && !self.may_be_old_clone(sample);
        if !is_bad(newest) {
            // One good sample after a rise can be a droplet that was down for a moment.
            return match earlier.last() {
                Some(previous) if is_bad(previous) => ErrorRise::Open(self.shares_of(previous)),
                _ => ErrorRise::None,
            };
        }

        let is_warming_up = earlier
            .last()
            .is_some_and(|previous| newest.error_share() < previous.error_share() * STILL_FALLING);
        let has_paused = !last(self.since, CHECKS).iter().all(is_bad);
        if (is_warming_up || has_paused) && self.judged < LONGEST_TEST_SAMPLES {
            return ErrorRise::Open(self.shares_of(newest));
        }
        self.rise_in(newest)
    }

    /// Judges a newest sample whose errors have risen without an excuse.
    fn rise_in(&self, newest: &Responses) -> ErrorRise {
        let shares = self.shares_of(newest);
        // The first sample may only cover a moment with the droplet, so it is none of the checks.
        if self.judged <= CHECKS {
            return ErrorRise::Open(shares);
        }
        let errors: f64 = last(self.since, self.judged).iter().map(|it| it.server_errors).sum();
        if errors >= FEW_ERRORS { ErrorRise::Lasting(shares) } else { ErrorRise::None }
    }

    fn shares_of(&self, sample: &Responses) -> ErrorShares {
        ErrorShares { before: self.share_before(), since: sample.error_share() }
    }

    /// Returns true if the errors were climbing before the new clone joined, and are no more than one
    /// droplet can cause.
    fn may_be_old_clone(&self, sample: &Responses) -> bool {
        let [first, second, third] = last(self.before, CHECKS) else { return false };
        let climbs = |from: &Responses, to: &Responses| {
            to.error_share() > from.error_share() + HARMLESS_ERROR_SHARE
        };
        let were_climbing = climbs(first, second)
            && climbs(second, third)
            && usual_errors_below(third, &self.before[..self.before.len() - 1]).is_some();
        let one_droplet = CLEARLY_MORE / self.droplets.max(1) as f64;
        self.excuses == Excuses::OldClone && were_climbing && sample.error_share() <= one_droplet
    }

    /// Returns the errors of the newest sample if they have risen, whatever explains that.
    pub fn newest_rise(&self) -> Option<ErrorShares> {
        let newest = self.since.last().filter(|sample| self.has_risen(sample))?;
        Some(self.shares_of(newest))
    }

    /// Returns true if requests were failing before, or if there are clearly more of them now.
    pub fn may_be_overloaded(&self) -> bool {
        self.were_requests_failing() || self.since.last().is_some_and(|it| self.has_grown(it))
    }

    /// Returns true if a sample has unusually many errors, and more than each recent one had.
    pub fn has_risen(&self, sample: &Responses) -> bool {
        sample.error_share() > self.share_before() + HARMLESS_ERROR_SHARE
            && usual_errors_below(sample, self.before).is_some()
    }

    fn were_requests_failing(&self) -> bool {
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

    fn has_grown(&self, newest: &Responses) -> bool {
        newest.all > recent_peak(self.before, |sample| sample.all) * CLEARLY_MORE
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
    fn find(before: &[(f64, f64)], since: &[(f64, f64)], excuses: Excuses) -> ErrorRise {
        let (before, since) = (&samples(before), &samples(since));
        ResponseSamples { before, since, judged: since.len(), droplets: 4, excuses }.find_rise()
    }

    const SERIES: Excuses = Excuses::WarmUpOrRush;
    const CURE: Excuses = Excuses::AlsoOverload;
    const CALM: [(f64, f64); 20] = [(4000.0, 0.0); 20];
    const BROKEN: (f64, f64) = (4000.0, 0.25);

    #[test]
    fn a_rise_lasts_after_three_further_samples() {
        let shares = ErrorShares { before: 0.0, since: 0.25 };
        assert_eq!(find(&CALM, &[BROKEN; 3], SERIES), ErrorRise::Open(shares));
        assert_eq!(find(&CALM, &[BROKEN; 4], SERIES), ErrorRise::Lasting(shares));
    }

    #[test]
    fn without_samples_on_both_sides_nothing_has_risen() {
        assert_eq!(find(&CALM, &[], SERIES), ErrorRise::None);
        assert_eq!(find(&[], &[BROKEN; 4], SERIES), ErrorRise::None);
    }

    #[test]
    fn errors_that_were_there_before_are_no_rise() {
        assert_eq!(find(&[BROKEN; 20], &[BROKEN; 4], SERIES), ErrorRise::None);
        let just_begun = [&CALM[..], &[BROKEN]].concat();
        assert_eq!(find(&just_begun, &[BROKEN; 4], SERIES), ErrorRise::None);
    }

    #[test]
    fn errors_that_clearly_fall_are_no_rise() {
        assert_eq!(find(&CALM, &[BROKEN, (4000.0, 0.1)], SERIES), ErrorRise::None);
        // Each restart repairs one of four droplets.
        assert_eq!(find(&CALM, &[(4000.0, 1.0), (4000.0, 0.8)], SERIES), ErrorRise::None);
        assert_ne!(find(&CALM, &[BROKEN, (4000.0, 0.2)], SERIES), ErrorRise::None);
    }

    #[test]
    fn a_rush_explains_errors_but_retries_do_not() {
        assert_eq!(find(&CALM, &[(8000.0, 0.25); 4], SERIES), ErrorRise::None);
        assert!(matches!(find(&CALM, &[(5000.0, 0.25); 4], SERIES), ErrorRise::Lasting(_)));
    }

    #[test]
    fn only_a_cure_is_excused_by_an_overload_that_has_grown() {
        let overloaded = [&CALM[..], &[(4400.0, 0.2)]].concat();
        let collapse = [(6000.0, 0.6); 4];
        assert_eq!(find(&overloaded, &collapse, CURE), ErrorRise::None);
        assert_ne!(find(&overloaded, &collapse, SERIES), ErrorRise::None);
        assert_ne!(find(&CALM, &collapse, CURE), ErrorRise::None);
    }

    #[test]
    fn a_few_errors_do_not_last() {
        let since = [(1.0, 1.0), (1.0, 1.0), (1.0, 1.0), (6.0, 1.0)];
        assert!(matches!(find(&[(5.0, 0.0); 20], &since[3..], SERIES), ErrorRise::Open(_)));
        assert_eq!(find(&[(5.0, 0.0); 20], &since, SERIES), ErrorRise::None);
    }

    #[test]
    fn a_new_clone_is_not_excused_by_a_rush() {
        let rise = find(&CALM, &[(8000.0, 0.25); 4], Excuses::None);
        assert!(matches!(rise, ErrorRise::Lasting(_)));
    }

    #[test]
    fn a_new_clone_has_time_to_warm_up_but_needs_two_good_samples() {
        let since = [0.25, 0.2, 0.15, 0.1, 0.05, 0.0, 0.0].map(|share| (4000.0, share));
        for length in 1..since.len() {
            let rise = find(&CALM, &since[..length], Excuses::None);
            assert!(matches!(rise, ErrorRise::Open(_)), "{length}");
        }
        assert_eq!(find(&CALM, &since, Excuses::None), ErrorRise::None);
    }

    #[test]
    fn errors_that_come_and_go_do_not_last_at_once() {
        let since = [0.0, 0.03, 0.0, 0.03, 0.0, 0.0].map(|share| (4000.0, share));
        assert!(matches!(find(&CALM, &since[..4], Excuses::None), ErrorRise::Open(_)));
        assert_eq!(find(&CALM, &since, Excuses::None), ErrorRise::None);
    }

    #[test]
    fn an_old_clone_only_excuses_its_own_share_of_errors_that_were_climbing() {
        let after = |shares: [f64; 2]| [&CALM[..], &shares.map(|share| (4000.0, share))].concat();
        let (climbing, steady, blip) = (after([0.04, 0.08]), after([0.06; 2]), after([0.0, 0.04]));
        assert_eq!(find(&climbing, &[BROKEN; 4], Excuses::OldClone), ErrorRise::None);
        assert_ne!(find(&climbing, &[(4000.0, 0.35); 4], Excuses::OldClone), ErrorRise::None);
        assert_ne!(find(&climbing, &[BROKEN; 4], Excuses::None), ErrorRise::None);
        for before in [steady, blip] {
            assert_ne!(find(&before, &[BROKEN; 4], Excuses::OldClone), ErrorRise::None);
        }
    }

    proptest! {
        #[test]
        fn a_new_clone_never_passes_while_one_of_the_last_two_samples_has_risen(
            mut since in prop::collection::vec((2000.0..9000.0, 0.0..1.0), 2..14),
            from_end in 1..=2_usize,
            share in 0.02..1.0,
        ) {
            let index = since.len() - from_end;
            since[index].1 = share;
            prop_assert_ne!(find(&CALM, &since, Excuses::None), ErrorRise::None);
        }

        #[test]
        fn the_wait_for_a_new_clone_ends_unless_its_newest_sample_is_good(
            since in prop::collection::vec((2000.0..9000.0, 0.02..1.0), LONGEST_TEST_SAMPLES),
        ) {
            let has_ended = matches!(find(&CALM, &since, Excuses::None), ErrorRise::Lasting(_));
            prop_assert!(has_ended);
        }

        #[test]
        fn errors_never_rise_unless_they_exceed_each_recent_sample(
            before in prop::collection::vec((1.0..9000.0, 0.0..1.0), 1..12),
            mut since in prop::collection::vec((1.0..9000.0, 0.0..1.0), 1..8),
        ) {
            since.push((4000.0, before[before.len() - 1].1));
            prop_assert_eq!(find(&before, &since, SERIES), ErrorRise::None);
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
            let samples = ResponseSamples { before, since, judged: 4, droplets, excuses: CURE };
            prop_assert!(matches!(samples.find_rise(), ErrorRise::Lasting(_)));
        }
    }
}
