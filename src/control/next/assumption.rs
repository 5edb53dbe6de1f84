//! A lock only names a machine. If that machine scales, an urgent command assumes that autoscaling
//! is adding clones, and waits. Scripts rely on a refusal beside any other operation, so the wait
//! ends unless the droplets confirm the assumption.

use std::time::Duration;

use jiff::Timestamp;

use super::Situation;
use crate::model::cluster::{elapsed, time_to_show_addition};

/// What a waiting command knows about the operation that has the lock.
#[derive(Debug, Default)]
pub(crate) struct AssumedAddition {
    is_confirmed: bool,
    waiting_since: Option<Timestamp>,
    /// How late reads are, which is known once they show the command's own tag.
    lag: Option<Duration>,
}

impl AssumedAddition {
    /// Starts from the read that has led to the assumption.
    pub fn new(situation: Situation<'_>) -> Self {
        let Situation { observation, spec, .. } = situation;
        let is_confirmed =
            observation.activity().is_some() && observation.is_autoscaling_adding(spec);
        Self { is_confirmed, ..Self::default() }
    }

    /// Takes in a later read, and returns false if the lock belongs to something else.
    pub fn holds_after(&mut self, situation: Situation<'_>) -> bool {
        let Situation { observation, spec, .. } = situation;
        if self.is_confirmed {
            return true;
        }
        if observation.activity().is_some() {
            self.is_confirmed = observation.is_autoscaling_adding(spec);
            return self.is_confirmed;
        }

        let waited = elapsed(*self.waiting_since.get_or_insert(observation.at), observation.at);
        if self.lag.is_none() && observation.waiting_person(spec).is_some() {
            self.lag = Some(waited);
        }
        waited < time_to_show_addition(self.lag.unwrap_or(spec.timing.longest_lag()))
    }
}
