//! The released [`AccountState`], whose groups are released states.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ClusterState;
use crate::control::backtest::savings::{NoEstimate, Savings};
use crate::control::observe::Gap;
use crate::control::worker::AccountOverview;
use crate::model::cluster::{Group, GroupId, Resources};

/// An account that is only watched. The fields are those of [`AccountOverview`].
#[derive(Debug, Clone)]
pub struct AccountState {
    pub watched: Vec<ClusterState>,
    pub listed: Vec<usize>,
    pub resources: Arc<Resources>,
    pub gaps: Vec<Gap>,
    pub savings: BTreeMap<GroupId, Arc<Result<Savings, NoEstimate>>>,
    pub is_throttled: bool,
    /// The program's own state, which keeps the fields that were never public.
    original: Arc<AccountOverview>,
}

impl AccountState {
    pub(super) fn describing(original: Arc<AccountOverview>) -> Self {
        let AccountOverview { watched, listed, resources, gaps, savings, is_throttled, .. } =
            AccountOverview::clone(&original);
        let watched = watched.into_iter().map(ClusterState::describing).collect();
        Self { watched, listed, resources, gaps, savings, is_throttled, original }
    }

    pub(super) fn to_program(&self) -> AccountOverview {
        let mut account = AccountOverview::clone(&self.original);
        account.watched = self.watched.iter().map(ClusterState::to_program).collect();
        account.listed.clone_from(&self.listed);
        account.resources = Arc::clone(&self.resources);
        account.gaps.clone_from(&self.gaps);
        account.savings.clone_from(&self.savings);
        account.is_throttled = self.is_throttled;
        account
    }

    /// Returns true if the token may not read metrics.
    pub fn lacks_metrics(&self) -> bool {
        self.to_program().lacks_metrics()
    }

    /// Returns true if the savings of autoscaling can be estimated for this group.
    pub fn can_estimate(&self, group: &Group) -> bool {
        self.to_program().can_estimate(group)
    }
}
