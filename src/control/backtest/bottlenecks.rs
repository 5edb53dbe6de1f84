//! What overloads a modelled cluster before the mean of its processors does.

use super::outcome::OVERLOAD;
use crate::control::observe::Imbalance;
use crate::model::cluster::LearnedLimit;

#[derive(Debug, Clone, Default)]
pub struct Bottlenecks {
    pub(crate) imbalance: Imbalance,
    pub(crate) limit: Option<LearnedLimit>,
}

impl Bottlenecks {
    /// Returns true if the cluster is overloaded. Both numbers are requests per second per droplet.
    pub fn is_overloaded(&self, load: f64, capacity: f64) -> bool {
        self.imbalance.busiest_share(load / capacity) > OVERLOAD
            || self.limit.as_ref().is_some_and(|limit| load > limit.load)
    }
}
