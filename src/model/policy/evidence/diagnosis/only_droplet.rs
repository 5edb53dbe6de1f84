//! The only droplet is full, but visitors are fine and no more than before. It may be running a
//! backup, which no other droplet can be compared with yet. One clone is enough to find out.

use super::visitors::{Visitors, are_visitors_fine};
use super::{Evidence, processor_share};
use crate::model::cluster::{DropletId, Member, Metric};
use crate::model::policy::evidence::levels::CROWDED_SHARE;

/// The most droplets for a suspected backup: the full droplet and one clone to compare it with.
pub const MOST_DROPLETS: usize = 2;

/// Above this share of its processors, the clone shows that the work comes with the requests.
const IDLE_CLONE_SHARE: f64 = 0.5;

#[derive(Debug, Clone)]
pub struct OnlyDroplet {
    pub id: DropletId,
    pub name: String,
    pub metric: Metric,
    pub value: f64,
}

impl OnlyDroplet {
    pub(super) fn find(evidence: Evidence<'_>, visitors: &Visitors) -> Option<Self> {
        let Evidence { observation, policy, past, .. } = evidence;
        let serving: Vec<&Member> = observation.serving().collect();
        let (oldest, clones) = serving.split_first()?;
        if serving.len() > MOST_DROPLETS || policy.targets.is_empty() {
            return None;
        }

        let metric = *policy.processor_metrics().first()?;
        let at = observation.history.iter().rfind(|it| it.values.contains_key(&metric))?.at;
        let value_of = |member: &Member| past.series(member.droplet.id, metric)?.at(at);
        let value = value_of(oldest).filter(|it| processor_share(metric, *it) >= CROWDED_SHARE)?;
        let is_busy = |clone: &&Member| {
            value_of(clone).is_some_and(|it| processor_share(metric, it) > IDLE_CLONE_SHARE)
        };

        let is_traffic = visitors.has_load_risen || clones.iter().any(is_busy);
        let is_known_fine = visitors.harm.is_none()
            && visitors.known_good_load.is_some()
            && are_visitors_fine(evidence) == Some(true);
        if is_traffic || !is_known_fine {
            return None;
        }
        Some(Self { id: oldest.droplet.id, name: oldest.droplet.name.clone(), metric, value })
    }
}
