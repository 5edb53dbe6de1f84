//! A rollback at the spending limit normally removes a bad clone before it starts the successor. If
//! `min` needs that clone, the successor may exceed the limit, because requests would otherwise go
//! on failing. Only a person can allow that: by asking for the rollback, or with `--extra`.
//!
//! A cluster that is above its limit gets no further droplet. So the limit is exceeded by at most one,
//! whichever machine makes the next step.

use crate::model::cluster::{DropletId, Release, ReleaseKind};
use crate::model::policy::{Policy, Refusal};
use crate::model::release::Rollout;

/// A hundredth of a cent absorbs the rounding errors in a sum of prices.
pub(crate) const COST_TOLERANCE: f64 = 0.0001;

impl Rollout<'_> {
    /// Returns the spending limit if it leaves this rollback no room, and may be exceeded as a last
    /// resort.
    pub(crate) fn exceedable_limit(&self) -> Option<u32> {
        let is_requested = matches!(self.record.kind, ReleaseKind::Undo | ReleaseKind::Cancel);
        if !self.is_rolling_back() || !(is_requested || self.release.has_extra) {
            return None;
        }
        let Err(Refusal::SpendingLimit { limit, is_price_known: true }) =
            self.room_for_successors()
        else {
            return None;
        };

        let is_within_limit = self.observation.cost().monthly <= f64::from(limit) + COST_TOLERANCE;
        let unlimited = Policy { max_monthly_cost: None, ..self.policy.clone() };
        let without_limit = Rollout { policy: &unlimited, record: self.record.clone(), ..*self };
        (is_within_limit && without_limit.room_for_successors().is_ok()).then_some(limit)
    }

    /// Returns the bad clone whose successor has to exceed the spending limit.
    pub(crate) fn clone_to_overspend_for(&self) -> Option<DropletId> {
        self.exceedable_limit()?;
        let is_room_coming = self.observation.finishing().next().is_some();
        if is_room_coming || self.clone_to_make_room().is_some() {
            return None;
        }
        Some(self.outdated().first()?.droplet.id)
    }

    /// Returns true if only `--extra` keeps the spending limit from blocking this rollback.
    pub(crate) fn needs_extra_to_overspend(&self) -> bool {
        let release = Release { has_extra: true, ..self.release.clone() };
        let with_extra = Rollout { release: &release, record: self.record.clone(), ..*self };
        self.clone_to_overspend_for().is_none() && with_extra.clone_to_overspend_for().is_some()
    }
}
