//! Finds out which of DigitalOcean's actions dropscale has requested. The list of actions names no
//! author, but the records in the tags say what each machine was doing at that time.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use jiff::Timestamp;

use super::CloudHistory;
use crate::io::cloud::DropletAction;
use crate::model::cluster::{DropletId, Lock, ScalingRecord, Task, WorkRecord, elapsed};
use crate::model::release::PastRelease;

/// A scale-up requests its clones within this time.
const CREATION_TIME: Duration = Duration::from_secs(120);

/// A scale-down has drained, stopped and deleted its clones within this time.
const REMOVAL_TIME: Duration = Duration::from_mins(15);

/// The times in a record are rounded down to seconds, and the length of a release to minutes.
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// The operation that has requested an action.
#[derive(Debug, Clone)]
pub struct Requester {
    pub started_at: Timestamp,
    pub host: String,
}

pub struct Requesters<'a> {
    cloud: &'a CloudHistory,
    added_by: HashMap<DropletId, &'a ScalingRecord>,
    removed_by: HashMap<DropletId, &'a ScalingRecord>,
}

impl<'a> Requesters<'a> {
    pub fn new(cloud: &'a CloudHistory) -> Self {
        let mut added_by = HashMap::new();
        let mut removed_by = HashMap::new();
        for scaling in &cloud.scalings {
            let known = if scaling.is_addition() { &mut added_by } else { &mut removed_by };
            let next: BTreeSet<(Timestamp, DropletId)> = cloud
                .actions
                .iter()
                .filter(|action| may_be_of_scaling(action, scaling, cloud))
                .filter_map(|action| Some((action.started_at, action.droplet?)))
                .collect();

            // A record has no IDs, so it stands for as many of the next ones as it counts.
            let count = known.len() + scaling.to.abs_diff(scaling.from);
            for (_, id) in next {
                if known.len() < count {
                    known.entry(id).or_insert(scaling);
                }
            }
        }
        Self { cloud, added_by, removed_by }
    }

    pub fn find(&self, action: &DropletAction) -> Option<Requester> {
        let requester = |started_at, host: &str| Requester { started_at, host: host.to_owned() };
        if let Some(work) = self.cloud.work.iter().rfind(|work| is_of_work(action, work)) {
            return Some(requester(work.at, &work.host));
        }
        if let Some(scaling) = self.find_scaling(action) {
            return Some(requester(scaling.started_at(), &scaling.host));
        }
        let release = self.cloud.releases.iter().rfind(|release| is_of_release(action, release))?;
        Some(requester(release.record.at, &release.record.host))
    }

    fn find_scaling(&self, action: &DropletAction) -> Option<&ScalingRecord> {
        let id = action.droplet?;
        let scaling = match action.kind.as_str() {
            "create" => self.added_by.get(&id)?,
            "shutdown" | "power_off" | "destroy" => self.removed_by.get(&id)?,
            _ => return None,
        };
        is_within(action, scaling.at, REMOVAL_TIME).then_some(*scaling)
    }
}

fn is_within(action: &DropletAction, start: Timestamp, time: Duration) -> bool {
    elapsed(action.started_at, start) <= SECOND && elapsed(start, action.started_at) <= time
}

fn may_be_of_scaling(
    action: &DropletAction,
    scaling: &ScalingRecord,
    cloud: &CloudHistory,
) -> bool {
    if scaling.is_addition() {
        return action.kind == "create" && is_within(action, scaling.at, CREATION_TIME);
    }
    // While a removal runs, its clones have only been shut down. A person can do that to others.
    let name = action.droplet.and_then(|id| cloud.droplets.as_ref()?.get(&id));
    let is_leaving = action.kind == "shutdown" && name.is_some_and(|name| scaling.may_name(name));
    (action.kind == "destroy" || is_leaving) && is_within(action, scaling.at, REMOVAL_TIME)
}

fn is_of_work(action: &DropletAction, work: &WorkRecord) -> bool {
    let kinds: &[&str] = match work.task {
        Task::Reboot => &["reboot"],
        Task::PowerCycle => &["power_cycle"],
        Task::PowerOn | Task::Recover => &["power_on"],
        Task::Add => &["create", "shutdown", "power_off", "destroy"],
        _ => &[],
    };
    let time = work.end.map_or(Lock::LEASE, |end| elapsed(work.at, end.at) + SECOND);
    kinds.contains(&action.kind.as_str())
        && action.droplet.is_some_and(|id| work.droplets.contains(&id))
        && is_within(action, work.at, time)
}

fn is_of_release(action: &DropletAction, release: &PastRelease) -> bool {
    let record = &release.record;
    let time = record.ended_at().map_or(MINUTE * 60, |end| elapsed(record.at, end) + MINUTE);
    let is_step = matches!(action.kind.as_str(), "create" | "shutdown" | "destroy");
    is_step && is_within(action, record.at, time)
}
