//! Whether it is autoscaling that keeps a cluster busy. `reboot`, `run --rolling` and `replace` wait
//! for that, but not for a person's work or a release, which may change what they should do.

use super::Situation;
use crate::model::cluster::{Addition, ScalerHeartbeat};

impl Situation<'_> {
    /// Returns true if a machine that autoscales has the lock, and nothing shows that it works for a
    /// person or a release. A person's `down` on that machine can look the same, and is waited for too.
    pub fn is_locked_by_autoscaling(self) -> bool {
        let observation = self.observation;
        let Some(lock) = observation.lock() else { return false };
        let of_holder =
            observation.scaler_heartbeats.iter().filter(|it| lock.host.as_ref() == Some(&it.host));
        // Only a person's operations write such a record.
        let is_recorded = observation.work_records.iter().any(|record| record.nonce == lock.nonce);
        ScalerHeartbeat::last_alive(of_holder, observation.at).is_some()
            && !is_recorded
            && !self.shows_other_work()
    }

    /// Like [`Self::is_locked_by_autoscaling`], but also while autoscaling waits for its new clones
    /// without the lock.
    pub fn is_autoscaling_busy(self) -> bool {
        let Self { observation, spec, .. } = self;
        if observation.lock().is_some() {
            return self.is_locked_by_autoscaling();
        }
        observation.scaled_by().is_some()
            && observation.is_autoscaling_adding(spec)
            && !self.shows_other_work()
    }

    fn shows_other_work(self) -> bool {
        let observation = self.observation;
        let addition = observation.activity().and_then(|activity| activity.addition);
        observation.releasing.is_some()
            || matches!(addition, Some(Addition::Requested | Addition::Release))
            || observation.members.iter().any(|it| it.is_rolling() && !observation.is_set_aside(it))
    }
}
