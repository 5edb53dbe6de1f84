//! Recognizes short bursts of errors, which many sites have at any load. A burst does not block
//! scaling, add droplets or set a learned limit. Lasting errors are not a burst, and slow
//! responses during a burst still count as trouble.

use super::step::{MAX_GOOD_ERROR_SHARE, NOISE, TrafficStep};
use super::trouble::{ERROR_FACTOR, MILD_ERROR_SHARE, Usual};

/// The number of steps at which errors are no longer a burst, and may be a mild overload.
const LASTING_STEPS: usize = 7;

/// The loads and error shares seen so far, which decide whether new errors are only a burst.
#[derive(Default)]
pub(super) struct Bursts {
    highest_fine_load: f64,
    /// The largest share of quick errors that has passed without more droplets.
    largest_share: f64,
}

impl Bursts {
    pub fn note_good(&mut self, step: &TrafficStep) {
        self.highest_fine_load = self.highest_fine_load.max(step.good_load().unwrap_or(0.0));
    }

    /// Marks the errors with which these steps begin, if they are a burst so far.
    pub fn mark(&mut self, steps: &mut [TrafficStep], usual: Usual) {
        let length = steps.iter().take_while(|step| usual.has_errors(&step.responses)).count();
        let (run, later) = steps.split_at_mut(length);
        let Some(first) = run.first() else { return };
        let share =
            run.iter().map(TrafficStep::error_share).fold(0.0, f64::max) - usual.error_share;
        let is_slow = run.iter().any(|step| usual.is_slow(&step.responses));
        if length >= LASTING_STEPS || share > MAX_GOOD_ERROR_SHARE {
            return;
        }

        let is_load_fine = first.load().is_some_and(|load| load <= self.highest_fine_load * NOISE);
        let is_familiar = share <= self.largest_share * ERROR_FACTOR;
        if !is_slow && later.first().is_some_and(|next| next.serving <= first.serving) {
            self.largest_share = self.largest_share.max(share);
        }
        if is_familiar || (!is_slow && is_load_fine && share < MILD_ERROR_SHARE) {
            for step in run {
                step.is_in_burst = true;
            }
        }
    }
}
