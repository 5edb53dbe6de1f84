//! The account's droplets outside the cluster. They use up its droplet limit, so they are counted
//! while the cluster has to grow.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::timeout;

use crate::control::observe::Observer;
use crate::model::cluster::{Observation, elapsed};

/// How long the count is used. The list of a large account takes many requests.
const COUNT_VALID_FOR: Duration = Duration::from_secs(120);

/// The timeout for counting the other droplets, so that the count cannot hold up scaling.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The last attempt to count the droplets outside the cluster.
#[derive(Clone, Copy)]
pub(crate) struct OtherDroplets {
    at: Timestamp,
    count: Option<usize>,
}

impl Observer {
    /// Adds the number of other droplets to an observation. If it stays unknown, the API still
    /// refuses a droplet too many.
    pub(crate) async fn count_other_droplets(&mut self, observation: &mut Observation) {
        let Some(limit) = observation.droplet_limit else { return };
        if let Some(last) = self.other_droplets
            && elapsed(last.at, observation.at) < COUNT_VALID_FOR
        {
            observation.other_droplets = last.count;
            return;
        }

        let count = self.fetch_other_count(observation).await;
        self.other_droplets = Some(OtherDroplets { at: observation.at, count });
        observation.other_droplets = count;

        let total = observation.count() + count.unwrap_or_default();
        if total as u64 >= limit {
            // A person may be about to have the limit raised.
            self.names.expire_account();
        }
    }

    async fn fetch_other_count(&self, observation: &Observation) -> Option<usize> {
        let Ok(Ok(droplets)) = timeout(TIMEOUT, self.cloud.client().all_droplets()).await else {
            return None;
        };
        // The lists can disagree about a clone that was just created or deleted.
        let others = droplets.iter().filter(|droplet| {
            observation.member(droplet.id).is_none() && !droplet.is_owned(&self.spec)
        });
        Some(others.count())
    }
}
