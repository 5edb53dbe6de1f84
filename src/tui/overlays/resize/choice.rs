//! What the user has entered, and which number of droplets that means in the cluster as it is now.

use crate::control::scaling::{Change, CountedDroplets, Selection, change_to_count};
use crate::control::worker::{ClusterState, ExpectedCluster};
use crate::model::cluster::DropletId;

/// The cluster that a number is compared with.
pub struct Start<'a> {
    pub cluster: &'a ClusterState,
    pub expected: ExpectedCluster<'a>,
    /// The number of droplets after the running operation.
    pub count: usize,
    /// The droplets that serve, or will. The user sees and types their number, as for `scale`.
    pub serving: CountedDroplets,
    /// The number that was confirmed, if that change has not started.
    pub waiting: Option<usize>,
    /// The clones that the waiting change deletes.
    waiting_removals: Vec<DropletId>,
}

impl<'a> Start<'a> {
    pub fn of(cluster: &'a ClusterState) -> Option<Self> {
        if cluster.group.is_some() {
            return None;
        }
        let expected = ExpectedCluster::of(cluster)?;
        let count = expected.count();
        let serving = CountedDroplets::of(&expected.observation);
        let mut start =
            Self { cluster, expected, count, serving, waiting: None, waiting_removals: Vec::new() };

        match cluster.waiting_resize() {
            Some(Change::Up(clones)) => start.waiting = Some(count + clones),
            Some(Change::Down(Selection::Droplets(mut ids))) => {
                ids.retain(|id| start.has(*id));
                start.waiting = Some(count.saturating_sub(ids.len()));
                start.waiting_removals = ids;
            }
            _ => {}
        }
        Some(start)
    }

    pub fn has(&self, id: DropletId) -> bool {
        self.expected.observation.member(id).is_some()
    }

    /// Returns the number after all that is confirmed. It stays when the waiting change starts.
    fn confirmed(&self) -> usize {
        self.waiting.unwrap_or(self.count)
    }

    /// Returns how many droplets serve after the waiting change.
    pub fn waiting_serving(&self) -> Option<usize> {
        let added = self.waiting?.saturating_sub(self.count);
        Some(self.serving_without(self.waiting_removals.iter().copied()) + added)
    }

    pub fn serving_without(&self, removed: impl Iterator<Item = DropletId>) -> usize {
        self.serving.len() - removed.filter(|id| self.serving.contains(*id)).count()
    }

    /// Returns the clones that can be removed, and do not serve.
    fn idle_clones(&self) -> Vec<DropletId> {
        let mut clones = self.expected.observation.removal_order(&self.cluster.spec);
        clones.retain(|id| !self.serving.contains(*id));
        clones
    }

    fn count_for_serving(&self, serving: usize) -> usize {
        match change_to_count(&self.expected.observation, &self.cluster.spec, serving) {
            Some(Change::Up(clones)) => self.count + clones,
            Some(Change::Down(Selection::Count(clones))) => self.count.saturating_sub(clones),
            _ => self.count,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// A number of droplets to add on top of all confirmed changes.
    More(usize),
    Fewer(usize),
    Exactly(usize),
    /// The desired number of serving droplets, as in the `scale` command.
    Serving(usize),
    /// Like `Serving`, and the next digit is appended.
    Typed(usize),
    /// The cluster without the chosen droplets, even if an addition is waiting.
    WithoutChosen,
}

pub struct Choice {
    pub wanted: Wanted,
    /// The droplets that are removed first. Those that were shown keep their place.
    pub chosen: Vec<DropletId>,
    pub may_delete: bool,
    /// Whether an addition is kept for an hour.
    pub keeps: bool,
}

impl Choice {
    pub fn new(wanted: Wanted, chosen: Vec<DropletId>) -> Self {
        Self { wanted, chosen, may_delete: !matches!(wanted, Wanted::More(_)), keeps: false }
    }

    pub fn number(&self, start: &Start) -> usize {
        let lowest = if self.may_delete { 0 } else { start.count };
        match self.wanted {
            Wanted::More(clones) => (start.confirmed() + clones).max(lowest),
            Wanted::Fewer(clones) => start.confirmed().saturating_sub(clones).max(lowest),
            Wanted::Exactly(number) => number,
            Wanted::Serving(serving) | Wanted::Typed(serving) => start.count_for_serving(serving),
            Wanted::WithoutChosen => start.count.saturating_sub(self.removal_order(start).len()),
        }
    }

    pub fn step_to(&mut self, number: usize, start: &Start) {
        let confirmed = start.confirmed();
        self.wanted = match self.wanted {
            Wanted::More(_) | Wanted::Fewer(_) if number >= confirmed => {
                Wanted::More(number - confirmed)
            }
            Wanted::More(_) | Wanted::Fewer(_) => Wanted::Fewer(confirmed - number),
            _ => Wanted::Exactly(number),
        };
    }

    pub fn type_digit(&mut self, digit: usize) {
        self.wanted = match self.wanted {
            Wanted::Typed(1000..) => return,
            Wanted::Typed(number) => Wanted::Typed(number * 10 + digit),
            _ => Wanted::Typed(digit),
        };
    }

    pub fn removal_order(&self, start: &Start) -> Vec<DropletId> {
        // A number of serving droplets is only reached if the others go first.
        let idle = if self.serving().is_some() { start.idle_clones() } else { Vec::new() };

        let mut order = start.waiting_removals.clone();
        for id in idle.iter().chain(&self.chosen) {
            if !order.contains(id) {
                order.push(*id);
            }
        }
        order
    }

    /// Returns the number of serving droplets, if the user has named one.
    pub fn serving(&self) -> Option<usize> {
        match self.wanted {
            Wanted::Serving(serving) | Wanted::Typed(serving) => Some(serving),
            _ => None,
        }
    }

    /// Keeps the droplets of a plan, so that no others take their place. Those of the waiting
    /// change are left out, because that change may start to remove them at any moment.
    pub fn fix(&mut self, planned: impl Iterator<Item = DropletId>, start: &Start) {
        for id in planned {
            if !self.chosen.contains(&id) {
                self.chosen.push(id);
            }
        }
        self.chosen.retain(|id| !start.waiting_removals.contains(id));
    }
}
