//! Backoff tags that could not be written and exist only in memory. Observations show them on the
//! base droplet anyway, so that the backoff still delays the next attempt.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;

use crate::model::cluster::{Droplet, DropletId};

/// The tags that could not be written, shared by an observer and its forks.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnwrittenTags(Arc<Mutex<Vec<UnwrittenTag>>>);

#[derive(Debug)]
struct UnwrittenTag {
    name: String,
    base: DropletId,
    expires_at: Timestamp,
}

impl UnwrittenTags {
    fn tags(&self) -> MutexGuard<'_, Vec<UnwrittenTag>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, name: String, base: DropletId, expires_at: Timestamp) {
        self.tags().push(UnwrittenTag { name, base, expires_at });
    }

    pub fn names(&self) -> Vec<String> {
        self.tags().iter().map(|tag| tag.name.clone()).collect()
    }

    pub fn forget(&self, name: &str) {
        self.tags().retain(|tag| tag.name != name);
    }

    /// Adds the tags to their droplet, and forgets those that have expired.
    pub(super) fn show_on(&self, droplets: &mut [Droplet], now: Timestamp) {
        let mut tags = self.tags();
        tags.retain(|tag| tag.expires_at > now);
        for tag in tags.iter() {
            // A request can succeed in spite of an error.
            if let Some(base) = droplets.iter_mut().find(|droplet| droplet.id == tag.base)
                && !base.has_tag(&tag.name)
            {
                base.tags.push(tag.name.clone());
            }
        }
    }
}
