//! Detects and replaces an old snapshot, which probably holds an old version of the application.

use jiff::Timestamp;

use super::names::{resource_name, unused};
use super::{Inventory, Proposal, Wanted};
use crate::model::cluster::{Image, elapsed};

const OLD_AFTER_DAYS: u64 = 30;
const SECONDS_PER_DAY: u64 = 86_400;

impl Image {
    /// Returns the age in days, if the image is old enough to mention that.
    pub(crate) fn days_if_old(&self, now: Timestamp) -> Option<u64> {
        let days = elapsed(self.created_at?, now).as_secs() / SECONDS_PER_DAY;
        (days > OLD_AFTER_DAYS).then_some(days)
    }
}

impl Proposal {
    /// Replaces the proposed snapshot with one that has to be taken.
    pub(crate) fn use_fresh_snapshot(&mut self, inventory: &Inventory) {
        let is_taken = |name: &str| inventory.snapshots.iter().any(|image| image.name == name);
        self.snapshot = Wanted::Missing(unused(&resource_name(&self.tag, "snapshot"), is_taken));
    }
}
