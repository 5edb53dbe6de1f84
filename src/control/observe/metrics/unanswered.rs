//! Decides whether unanswered requests count as errors. A crawler that hangs up only adds requests,
//! whereas an application that hangs loses answers. So they count unless the answers stay level.

use super::counts::LEAST_SHORTFALL;
use crate::model::cluster::{Responses, last, quantile};
use crate::model::policy::is_far_slower;

/// How many recent steps are used for the median that counts as the current level.
const LEVEL_STEPS: usize = 5;
/// How many recent steps are used to estimate the usual variation and response time.
pub(super) const USUAL_STEPS: usize = 30;
/// A loss of answers counts as random up to this multiple of their usual change between two steps,
/// but at most up to the share `MOST_CHANCE`.
const CHANCE_CHANGES: f64 = 4.0;
const MOST_CHANCE: f64 = 0.4;
/// The relative tolerance for matching the unanswered share to the new droplets' traffic share.
const MATCH: f64 = 0.15;
/// A new version may hang on only some pages. It is suspected once the unanswered requests reach
/// this fraction of its traffic.
const LEAST_PART_OF_SHARE: f64 = 1.0 / 6.0;
/// If the unanswered share and the new droplets' traffic share both grow by this factor, the cause
/// is the new version and not a crawler.
const TELLING_GROWTH: f64 = 1.5;
/// Once a shortfall has counted in this many steps, it counts until it ends.
const LASTING_STEPS: usize = 2;

#[derive(Debug, Clone, Copy)]
pub struct Shortfall {
    pub answers: Responses,
    pub unanswered: f64,
    /// The share of the traffic that the droplets of a release had.
    pub new_share: f64,
    /// Whether the unanswered requests count as errors if the answers vary too much to judge them.
    pub counts_in_doubt: bool,
}

/// The earlier steps without a shortfall, or with one that was excused. A crawler soon becomes a
/// part of them, so it is not blamed when the traffic falls later.
#[derive(Debug, Default)]
pub struct UsualSteps {
    steps: Vec<Shortfall>,
    /// In how many steps the present shortfall has counted.
    counted_steps: usize,
}

impl UsualSteps {
    /// Returns how many unanswered requests of the next step count as errors.
    pub fn weigh(&mut self, step: Shortfall) -> f64 {
        if step.unanswered > 0.0
            && (step.answers.all <= 0.0
                || self.is_slower(&step)
                || self.has_grown_with_batch(&step))
        {
            self.counted_steps += 1;
            return step.unanswered;
        }

        let additional = (step.unanswered - self.level(|it| it.unanswered)).max(0.0);
        let share = additional / (step.answers.all + additional).max(1.0);
        if share < LEAST_SHORTFALL {
            self.counted_steps = 0;
        } else if self.counted_steps >= LASTING_STEPS || !self.is_excused(&step, share) {
            self.counted_steps += 1;
            return additional;
        }
        self.steps.push(step);
        0.0
    }

    /// Returns true if a crawler can explain this `share` of additional unanswered requests.
    fn is_excused(&self, step: &Shortfall, share: f64) -> bool {
        let level = self.level(|it| it.answers.all).max(1.0);
        let pairs = last(&self.steps, USUAL_STEPS).windows(2);
        let changes = pairs.map(|pair| (pair[1].answers.all - pair[0].answers.all).abs() / level);
        let usual_change = quantile(changes, 50).unwrap_or(0.0);
        let chance = (usual_change * CHANCE_CHANGES).clamp(LEAST_SHORTFALL, MOST_CHANCE);
        let loss = 1.0 - step.answers.all / level;

        // Clients that retry keep the answers level beside a version that hangs.
        if loss >= chance || (share - step.new_share).abs() < step.new_share * MATCH {
            return false;
        }
        if step.counts_in_doubt {
            // Chance must be too small to have hidden the loss of those requests.
            return loss > -chance && share > loss + chance;
        }
        let can_be_version =
            (step.new_share * LEAST_PART_OF_SHARE..step.new_share).contains(&share);
        !can_be_version || loss.abs() < share / 2.0
    }

    /// Returns true if requests that were excused beside the canary have multiplied with a batch.
    fn has_grown_with_batch(&self, step: &Shortfall) -> bool {
        let share = |it: &Shortfall| it.unanswered / (it.answers.all + it.unanswered).max(1.0);
        let has_grown = |value: fn(&Shortfall) -> f64| {
            let earlier = self.level(value);
            earlier > 0.0 && value(step) >= earlier * TELLING_GROWTH
        };
        has_grown(|it| it.new_share) && has_grown(share)
    }

    fn is_slower(&self, step: &Shortfall) -> bool {
        let times = last(&self.steps, USUAL_STEPS).iter().filter_map(|it| it.answers.p95_ms);
        let both = step.answers.p95_ms.zip(quantile(times, 50));
        both.is_some_and(|(ms, usual_ms)| is_far_slower(ms, usual_ms))
    }

    fn level(&self, count: fn(&Shortfall) -> f64) -> f64 {
        quantile(last(&self.steps, LEVEL_STEPS).iter().map(count), 50).unwrap_or(0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEADY: [u16; 5] = [1000, 1020, 1000, 980, 1000];
    const VARYING: [u16; 5] = [1000, 1100, 1000, 900, 1000];

    fn shortfall(answers: u16, unanswered: u16) -> Shortfall {
        let answers = Responses { all: answers.into(), ..Responses::default() };
        Shortfall { answers, unanswered: unanswered.into(), new_share: 0.0, counts_in_doubt: true }
    }

    /// Returns the errors of steps with these answers and unanswered requests, after `calm` ones.
    fn errors_after(calm: [u16; 5], steps: &[(u16, u16)], p95_ms: f64) -> String {
        let mut usual = UsualSteps::default();
        let mut weigh = |(answers, unanswered): (u16, u16), ms| {
            let mut step = shortfall(answers, unanswered);
            step.answers.p95_ms = Some(ms);
            usual.weigh(step)
        };
        for answers in calm {
            weigh((answers, 0), 100.0);
        }
        steps.iter().map(|step| weigh(*step, p95_ms).to_string()).collect::<Vec<_>>().join(" ")
    }

    fn errors(steps: &[(u16, u16)], p95_ms: f64) -> String {
        errors_after(STEADY, steps, p95_ms)
    }

    #[test]
    fn only_answers_that_clearly_stay_level_are_an_excuse() {
        let hidden_by_chance = [(950, 150), (1000, 170), (800, 140), (900, 160), (1000, 170)];
        assert_eq!(errors_after(VARYING, &hidden_by_chance, 100.0), "150 170 140 160 170");
        let hidden_by_growth = [(1200, 200); 4];
        assert_eq!(errors_after(STEADY, &hidden_by_growth, 100.0), "200 200 200 200");
        let large_crawler = [(950, 2000), (1100, 2000), (900, 2000), (1000, 2000)];
        assert_eq!(errors_after(VARYING, &large_crawler, 100.0), "0 0 0 0");
    }

    #[test]
    fn a_crawler_is_not_blamed_for_the_evening_and_hides_no_stall() {
        let steps = [(970, 200), (1000, 200), (1000, 200), (800, 200), (300, 700)];
        assert_eq!(errors(&steps, 100.0), "0 0 0 0 500");
    }

    #[test]
    fn more_traffic_does_not_end_a_stall() {
        let steps = [(700, 300), (700, 300), (980, 420), (980, 420), (980, 420), (700, 300)];
        assert_eq!(errors(&steps, 100.0), "300 300 420 420 420 300");
        let crawler_afterwards = [(700, 300), (700, 300), (1000, 0), (1000, 200)];
        assert_eq!(errors(&crawler_afterwards, 100.0), "300 300 0 0");
    }

    #[test]
    fn what_was_excused_beside_the_canary_counts_if_it_grows_with_a_batch() {
        for (with_batch, is_harmful) in [(75, true), (33, false)] {
            let mut usual = UsualSteps::default();
            let mut counts = |unanswered, new_share| {
                let step = shortfall(1000, unanswered);
                usual.weigh(Shortfall { new_share, counts_in_doubt: false, ..step }) > 0.0
            };
            assert!((0..5).all(|_| !counts(0, 0.0)));
            assert!((0..4).all(|_| !counts(30, 0.2)));
            assert_eq!(counts(with_batch, 0.5), is_harmful);
        }
    }

    #[test]
    fn retries_visitors_who_leave_and_a_rush_hide_no_harm() {
        assert_eq!(errors(&[(875, 875); 4], 100.0), "875 875 875 875");
        assert_eq!(errors(&[(160, 160)], 100.0), "160");
        assert_eq!(errors(&[(2000, 900)], 5000.0), "900");
    }
}
