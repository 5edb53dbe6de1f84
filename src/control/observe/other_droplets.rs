//! The account's droplets outside the cluster. They use up its droplet limit, so they are counted
//! while the cluster has to grow.

use std::time::Duration;

use tokio::time::timeout;

use super::ClusterObserver;
use crate::model::cluster::{Droplet, Observation, elapsed};

/// How long the count is used. The list of a large account takes many requests.
const COUNT_VALID_FOR: Duration = Duration::from_secs(120);

/// Scaling up does not wait longer for the count.
const TIMEOUT: Duration = Duration::from_secs(10);

impl ClusterObserver {
    /// Adds the number of other droplets to an observation. If it stays unknown, the API still
    /// refuses a droplet too many.
    pub(crate) async fn count_other_droplets(&mut self, observation: &mut Observation) {
        let Some(limit) = observation.droplet_limit else { return };
        if self.other_droplets.is_none_or(|(at, _)| elapsed(at, observation.at) >= COUNT_VALID_FOR)
        {
            // The lists can disagree about a clone that was just created or deleted.
            let is_other =
                |it: &&Droplet| observation.member(it.id).is_none() && !it.is_owned(&self.spec);
            let all = timeout(TIMEOUT, self.cloud.client().all_droplets())
                .await
                .ok()
                .and_then(Result::ok);
            let count = all.map(|all| all.iter().filter(is_other).count());
            self.other_droplets = Some((observation.at, count));
            if (observation.count() + count.unwrap_or_default()) as u64 >= limit {
                // A person may be about to have it raised.
                self.names.expire_account();
            }
        }
        observation.other_droplets = self.other_droplets.and_then(|(_, count)| count);
    }
}
