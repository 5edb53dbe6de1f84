//! Detects an old snapshot, which probably holds an old version of the application.

use jiff::Timestamp;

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
