//! Decides whether unanswered requests are those of visitors. A crawler that hangs up only adds
//! requests, whereas an application that hangs gives fewer answers, or slower ones.

use super::counts::LEAST_SHORTFALL;
use crate::model::cluster::{Responses, last, quantile};
use crate::model::policy::is_far_slower;

/// The median of this many steps is the level of the answers.
const LEVEL_STEPS: usize = 5;
/// This many steps tell how much the answers vary, and how long they take.
const USUAL_STEPS: usize = 30;
/// A clear loss of answers is this many times their usual change from one step to the next.
const CLEAR_CHANGES: f64 = 4.0;
/// However much the answers vary, the loss of this share is clear.
const ALWAYS_CLEAR_LOSS: f64 = 0.4;
/// A visitor who gives up sends no further requests. If more than this many answers are lost for
/// each unanswered request, the traffic has fallen for another reason.
const MOST_LOST_PER_UNANSWERED: f64 = 4.0;
/// By how much, relative to the new droplets' share, the unanswered requests can differ from it.
const MATCH: f64 = 0.15;
/// A version is suspected of hanging on some pages from this part of its share on.
const LEAST_PART_OF_SHARE: f64 = 1.0 / 6.0;
/// A crawler does not grow by this factor just when the new droplets' share does.
const TELLING_GROWTH: f64 = 1.5;
/// Once a shortfall has done harm in this many steps, higher traffic no longer excuses it.
const PROVING_STEPS: usize = 2;

#[derive(Debug, Clone, Copy)]
pub struct Shortfall {
    pub answers: Responses,
    pub unanswered: f64,
    /// The share of the traffic that the droplets of a release had.
    pub new_share: f64,
}

impl Shortfall {
    fn share(&self) -> f64 {
        self.unanswered / (self.answers.all + self.unanswered).max(1.0)
    }
}

/// The earlier steps in which no visitor seemed to lack an answer. A crawler soon becomes a part of
/// them, so it is not blamed when the traffic falls later. A proven stall never does.
#[derive(Debug, Default)]
pub struct HarmlessSteps {
    steps: Vec<Shortfall>,
    /// In how many steps the present shortfall has done harm.
    harmful_steps: usize,
}

impl HarmlessSteps {
    /// Returns how many unanswered requests of the next step count as errors.
    pub fn weigh(&mut self, step: Shortfall) -> f64 {
        if step.unanswered > 0.0
            && (step.answers.all <= 0.0
                || self.is_slower(&step.answers)
                || self.has_grown_with_batch(&step))
        {
            self.harmful_steps += 1;
            return step.unanswered;
        }

        let additional = (step.unanswered - self.level(|it| it.unanswered)).max(0.0);
        let share = additional / (step.answers.all + additional).max(1.0);
        if share < LEAST_SHORTFALL {
            self.harmful_steps = 0;
        } else if self.harmful_steps >= PROVING_STEPS
            || self.has_lost_answers(&step.answers, share)
            || self.may_be_of_version(&step.answers, share, step.new_share)
        {
            self.harmful_steps += 1;
            return additional;
        }
        self.steps.push(step);
        0.0
    }

    /// Returns true if the new droplets may hang on all of their requests, or on a part of them.
    /// Only steady answers show that such a part has come on top of the visitors' requests.
    fn may_be_of_version(&self, answers: &Responses, share: f64, new_share: f64) -> bool {
        if (share - new_share).abs() < new_share * MATCH {
            return true;
        }
        let level = self.level(|step| step.answers.all);
        let are_answers_steady = (answers.all - level).abs() < level * share / 2.0;
        (new_share * LEAST_PART_OF_SHARE..new_share).contains(&share) && !are_answers_steady
    }

    /// Returns true if requests that were excused beside the canary have multiplied with a batch.
    fn has_grown_with_batch(&self, step: &Shortfall) -> bool {
        let earlier_new_share = self.level(|it| it.new_share);
        let earlier_share = self.level(Shortfall::share);
        earlier_new_share > 0.0
            && earlier_share > 0.0
            && step.new_share >= earlier_new_share * TELLING_GROWTH
            && step.share() >= earlier_share * TELLING_GROWTH
    }

    fn level(&self, count: fn(&Shortfall) -> f64) -> f64 {
        quantile(last(&self.steps, LEVEL_STEPS).iter().map(count), 50).unwrap_or(0.0)
    }

    fn is_slower(&self, answers: &Responses) -> bool {
        let times = last(&self.steps, USUAL_STEPS).iter().filter_map(|step| step.answers.p95_ms);
        answers.p95_ms.zip(quantile(times, 50)).is_some_and(|(ms, usual)| is_far_slower(ms, usual))
    }

    fn has_lost_answers(&self, answers: &Responses, unanswered_share: f64) -> bool {
        let level = self.level(|step| step.answers.all);
        if level <= 0.0 {
            return false;
        }
        let pairs = last(&self.steps, USUAL_STEPS).windows(2);
        let changes = pairs.map(|pair| (pair[1].answers.all - pair[0].answers.all).abs() / level);
        let by_chance = quantile(changes, 50).unwrap_or(0.0) * CLEAR_CHANGES;

        let lost_share = 1.0 - answers.all / level;
        lost_share >= by_chance.clamp(LEAST_SHORTFALL, ALWAYS_CLEAR_LOSS)
            && lost_share <= unanswered_share * MOST_LOST_PER_UNANSWERED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the errors of steps with these answers and unanswered requests, after calm ones.
    fn errors(steps: &[(u16, u16)], p95_ms: f64) -> String {
        let mut harmless = HarmlessSteps::default();
        let mut weigh = |(answers, unanswered): (u16, u16), ms| {
            let answers =
                Responses { all: answers.into(), p95_ms: Some(ms), ..Responses::default() };
            harmless.weigh(Shortfall { answers, unanswered: unanswered.into(), new_share: 0.0 })
        };
        for answers in [1000, 1020, 1000, 980, 1000] {
            weigh((answers, 0), 100.0);
        }
        steps.iter().map(|step| weigh(*step, p95_ms).to_string()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_crawler_is_not_blamed_for_the_evening_and_hides_no_stall() {
        let steps = [(970, 100), (1000, 100), (1000, 100), (800, 100), (300, 600)];
        assert_eq!(errors(&steps, 100.0), "0 0 0 0 500");
    }

    #[test]
    fn more_traffic_does_not_end_a_stall() {
        let steps = [(700, 300), (700, 300), (980, 420), (980, 420), (980, 420), (700, 300)];
        assert_eq!(errors(&steps, 100.0), "300 300 420 420 420 300");
        let crawler_afterwards = [(700, 300), (700, 300), (1000, 0), (1000, 100)];
        assert_eq!(errors(&crawler_afterwards, 100.0), "300 300 0 0");
    }

    #[test]
    fn what_was_excused_beside_the_canary_counts_if_it_grows_with_a_batch() {
        for (with_batch, is_harmful) in [(75.0, true), (33.0, false)] {
            let mut harmless = HarmlessSteps::default();
            let answers = Responses { all: 1000.0, ..Responses::default() };
            let mut counts = |unanswered, new_share| {
                harmless.weigh(Shortfall { answers, unanswered, new_share }) > 0.0
            };
            assert!((0..5).all(|_| !counts(0.0, 0.0)));
            assert!((0..4).all(|_| !counts(30.0, 0.2)));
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
