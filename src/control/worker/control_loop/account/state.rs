//! The state of the watched account that the control loop publishes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::control::backtest::savings::{NoEstimate, Savings};
use crate::control::observe::Gap;
use crate::control::worker::control_loop::state::ClusterState;
use crate::model::cluster::{ClusterSpec, Group, GroupId, Resources, Timing};
use crate::model::policy::Policy;

/// The settings for watching an account.
#[derive(Debug, Clone, Default)]
pub struct AccountSetup {
    /// How often the account is read, and when metrics are too old.
    pub timing: Timing,
    /// A group that is watched from the start, before the account has been read.
    pub(crate) group: Option<Group>,
}

/// An account that is only watched.
#[derive(Debug, Clone)]
pub struct AccountOverview {
    /// The whole account, and then each group that has been seen. Their indices never change.
    pub watched: Vec<ClusterState>,
    /// The indices in `watched` of the groups that exist now, in the order of the listing.
    pub(crate) listed: Vec<usize>,
    /// The resources that the latest listing of the account has returned.
    pub(crate) resources: Arc<Resources>,
    /// The parts of the account that could not be read.
    pub(crate) gaps: Vec<Gap>,
    /// The finished estimates of what autoscaling would have saved, for each group.
    pub(crate) savings: BTreeMap<GroupId, Arc<Result<Savings, NoEstimate>>>,
    /// Whether metric requests are being delayed, to leave part of the rate limit to other
    /// programs.
    pub(crate) is_throttled: bool,
    /// The name of the team, if the token may read it.
    pub(crate) team: Option<String>,
    /// Reasons why this may not be the account that the user expects.
    pub(crate) warnings: Vec<String>,
}

impl AccountOverview {
    pub fn new(setup: &AccountSetup, range: Duration) -> Self {
        let resources = Arc::<Resources>::default();
        let groups = [resources.group(&GroupId::Account)].into_iter().chain(setup.group.clone());
        let watched = groups.map(|group| watch(group, &setup.timing, range)).collect();

        Self {
            watched,
            listed: Vec::new(),
            resources,
            gaps: Vec::new(),
            savings: BTreeMap::new(),
            is_throttled: false,
            team: None,
            warnings: Vec::new(),
        }
    }

    pub(super) fn was_listed(&self) -> bool {
        self.resources.at != jiff::Timestamp::default()
    }

    /// Returns true if the token may not read metrics.
    pub(crate) fn lacks_metrics(&self) -> bool {
        self.gaps.iter().any(|gap| gap.part == Gap::METRICS && gap.is_forbidden())
    }

    /// Returns true if the savings of autoscaling can be estimated for this group.
    pub(crate) fn can_estimate(&self, group: &Group) -> bool {
        let has_traffic = group.counts_responses() && !group.members.is_empty();
        has_traffic && group.manager.is_none() && !self.lacks_metrics()
    }
}

/// Returns the initial state of a watched group, before anything has been read.
pub(super) fn watch(group: Group, timing: &Timing, range: Duration) -> ClusterState {
    let spec = ClusterSpec::watched(&group.name, timing.clone());
    let policy = Policy::watched(&group, timing);
    ClusterState {
        group: Some(Arc::new(group)),
        ..ClusterState::new(Arc::new(spec), Arc::new(policy), range)
    }
}
