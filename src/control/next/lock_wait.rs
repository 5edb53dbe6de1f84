//! How long an urgent command waits for the lock. A rollback waits during any operation, but the
//! other changes only wait for autoscaling's addition, because scripts rely on their refusal.
//!
//! A lock only names a machine. If that machine scales, the command assumes an addition, and keeps
//! waiting only if the droplets confirm that in time.

use std::time::Duration;

use jiff::Timestamp;

use super::Situation;
use crate::control::scaling::Change;
use crate::model::cluster::{elapsed, time_to_show_addition};

#[derive(Debug, Default)]
pub(crate) struct LockWait {
    /// Whether the change is a rollback, or the droplets have shown an addition.
    is_justified: bool,
    waiting_since: Option<Timestamp>,
    /// How late reads are, which is known once they show the command's own tag.
    lag: Option<Duration>,
}

impl LockWait {
    pub fn new(change: &Change, situation: Situation<'_>) -> Self {
        let Situation { observation, spec, .. } = situation;
        let shows_addition =
            observation.activity().is_some() && observation.is_autoscaling_adding(spec);
        Self { is_justified: change.is_rollback() || shows_addition, ..Self::default() }
    }

    /// Learns from a new read. Returns false once the command has to be refused.
    pub fn may_continue(&mut self, situation: Situation<'_>) -> bool {
        let Situation { observation, spec, .. } = situation;
        if self.is_justified {
            return true;
        }
        if observation.activity().is_some() {
            self.is_justified = observation.is_autoscaling_adding(spec);
            return self.is_justified;
        }

        let waited = elapsed(*self.waiting_since.get_or_insert(observation.at), observation.at);
        if self.lag.is_none() && observation.waiting_person(spec).is_some() {
            self.lag = Some(waited);
        }
        waited < time_to_show_addition(self.lag.unwrap_or(spec.timing.longest_lag()))
    }
}
