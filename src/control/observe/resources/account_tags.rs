//! The account's tags that no droplet has: the history of releases and scalings, and what the base
//! droplet has lost. They are read when the cluster's state changes, and otherwise rarely.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::timeout;

use super::resolve::CACHE_DURATION;
use super::used_numbers::UsedNumbers;
use crate::io::cloud::{Cloud, CloudError, ConsistentCloud, TagSummary};
use crate::model::cluster::{
    ClusterSpec, Droplet, Lock, Nonce, Observation, ScalingRecord, Sign, Tag, WorkRecord, elapsed,
};
use crate::model::ledger::{Ledger, Progress, Records};

const TIMEOUT: Duration = Duration::from_secs(4);
const FRESH_TIME: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// At how many refreshes the result of a scaling is looked for. A list can be late, and a killed
/// operation or an earlier version writes none.
const RESULT_SEARCHES: u8 = 2;

#[derive(Debug, Clone, Default)]
pub struct AccountTags {
    tried_at: Option<Timestamp>,
    is_known: bool,
    list: Arc<[TagSummary]>,
    /// The state tags that the droplets had at the last refresh.
    attached: BTreeSet<String>,
    /// All state tags of the cluster in the account, each with whether a droplet has it.
    all: Arc<BTreeMap<String, bool>>,
    /// The scaling records, the newest last.
    records: Arc<Vec<ScalingRecord>>,
    /// The work records of people's work, the newest last. They include those that droplets have shown since the
    /// last read.
    work: Arc<[WorkRecord]>,
    /// The work records of additions and removals, the newest last.
    scaling_work: Arc<[WorkRecord]>,
    /// Whether the base droplet has shown work that was never seen running, so that more may be missing.
    has_missed_work: bool,
    /// How often the result of each recent scaling is still looked for. `None` before the first refresh.
    searches_left: Option<BTreeMap<Nonce, u8>>,
    /// The last scaling whose record was looked for, and whether it was still running.
    searched_scaling: Option<(Timestamp, bool)>,
}

impl AccountTags {
    pub fn is_due(&self, now: Timestamp) -> bool {
        let interval = if self.is_known { CACHE_DURATION } else { RETRY_INTERVAL };
        self.tried_at.is_none_or(|at| elapsed(at, now) >= interval)
    }

    pub fn expire(&mut self) {
        self.tried_at = None;
    }

    pub fn is_known(&self) -> bool {
        self.is_known
    }

    /// Reads the account's tags, with a timeout. After a failure, they count as unknown.
    pub async fn try_read(&mut self, cloud: &ConsistentCloud, spec: &ClusterSpec) {
        let result = timeout(TIMEOUT + cloud.longest_wait(), self.read(cloud, spec)).await;
        if !self.is_known {
            tracing::debug!(?result, "cannot list the account's tags");
        }
    }

    pub async fn read(&mut self, cloud: &dyn Cloud, spec: &ClusterSpec) -> Result<(), CloudError> {
        self.tried_at = Some(cloud.clock().now());
        self.is_known = false;

        let tags = cloud.tags().await?;
        let names = tags.iter().map(|tag| tag.name.as_str());
        self.records = Arc::new(ScalingRecord::parse_all(&spec.clone_prefix, names.clone()));
        let all = WorkRecord::parse_all(&spec.clone_prefix, names);
        let (scaling_work, mut work): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|record| record.task.is_scaling());
        self.scaling_work = WorkRecord::kept(scaling_work, cloud.clock().now()).into();
        // A late list of droplets can lack the lock of new work, which would then seem interrupted.
        work.retain(|it| it.end.is_some() || elapsed(it.at, cloud.clock().now()) > Lock::LEASE);
        self.work = self.with_known_work(work, cloud);

        let state = tags.iter().filter(|tag| is_state(&tag.name, spec));
        self.all = Arc::new(state.map(|tag| (tag.name.clone(), tag.droplets > 0)).collect());
        self.list = tags.into();
        self.is_known = true;
        Ok(())
    }

    /// Reads the tags again if they lack a record or a result of recent work, and adds the results to
    /// the observation. Skips the request if the tags were already read since `refresh_start`.
    pub async fn catch_up(
        &mut self,
        cloud: &ConsistentCloud,
        spec: &ClusterSpec,
        observation: &mut Observation,
        refresh_start: Timestamp,
    ) {
        observation.scaling_work = Arc::clone(&self.scaling_work);
        let lacks_record = self.search_record(observation);
        let lacks_result = self.search_results(observation);
        let was_just_read = self.tried_at.is_some_and(|at| at >= refresh_start);
        let lacks_work = std::mem::take(&mut self.has_missed_work);
        if (lacks_record || lacks_result || lacks_work) && !was_just_read {
            self.try_read(cloud, spec).await;
            observation.work_records = Arc::clone(&self.work);
            observation.scaling_work = Arc::clone(&self.scaling_work);
        }
    }

    /// Returns true if the record of the last scaling is missing: once while it runs, and once after it ends.
    fn search_record(&mut self, observation: &Observation) -> bool {
        let Some(scaled_at) = observation.last_scaled_at() else { return false };
        let scaling = (scaled_at, observation.lock().is_some());
        let was_searched = self.searched_scaling.replace(scaling) == Some(scaling);
        let is_recorded = self.records.last().is_some_and(|record| record.at >= scaled_at);
        !was_searched && !is_recorded
    }

    /// Returns true if a scaling has ended recently, and its result is missing.
    fn search_results(&mut self, observation: &Observation) -> bool {
        let before = self.searches_left.take();
        let mut searches_left = BTreeMap::new();
        let mut is_missing = false;
        for entry in Ledger::new(Records::of(observation, &self.records)).entries() {
            let Some(scaling) = entry.scaling() else { continue };
            let searches = match (entry.progress, &before) {
                (Progress::Running, _) => RESULT_SEARCHES,
                (Progress::Unknown, Some(before)) => {
                    let left = before.get(&scaling.id()).copied().unwrap_or(RESULT_SEARCHES);
                    is_missing |= left > 0;
                    left.saturating_sub(1)
                }
                (Progress::Unknown, None) | (Progress::Ended(_), _) => 0,
            };
            searches_left.insert(scaling.id(), searches);
        }
        self.searches_left = Some(searches_left);
        is_missing
    }

    /// Returns all tags of the account, if they were read a moment ago.
    pub fn fresh_list(&self, now: Timestamp) -> Option<&[TagSummary]> {
        let is_fresh = self.is_known && elapsed(self.tried_at?, now) <= FRESH_TIME;
        is_fresh.then_some(&self.list)
    }

    pub fn records(&self) -> &Arc<Vec<ScalingRecord>> {
        &self.records
    }

    /// Notes the names that the records contain.
    pub fn note_names(&self, used: &mut UsedNumbers, prefix: &str) {
        for record in self.records.iter() {
            used.note_scaling(prefix, record);
        }
        for record in self.work.iter().chain(self.scaling_work.iter()) {
            used.note_work(prefix, record);
        }
    }

    /// Adds work records to the known ones. Those stay, because a late list can lack them.
    fn with_known_work(&self, records: Vec<WorkRecord>, cloud: &dyn Cloud) -> Arc<[WorkRecord]> {
        let all = WorkRecord::merge(self.work.iter().cloned().chain(records));
        WorkRecord::kept(all, cloud.clock().now()).into()
    }

    /// Returns all work records, with those on the base droplet. The result of an operation that
    /// was never seen running makes the account's tags due, because others may have been missed too.
    pub fn work_records(
        &mut self,
        cloud: &dyn Cloud,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Arc<[WorkRecord]> {
        let tags = observation.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        let mut news = WorkRecord::parse_all(&spec.clone_prefix, tags.map(String::as_str));
        news.retain(|record| !record.task.is_scaling() && !self.work.contains(record));
        if news.is_empty() {
            return Arc::clone(&self.work);
        }

        let was_unknown = |record: &WorkRecord| self.work.iter().all(|it| it.nonce != record.nonce);
        let has_missed_work = news.iter().any(|record| record.end.is_some() && was_unknown(record));
        let all = self.with_known_work(news, cloud);
        if has_missed_work && all != self.work {
            self.has_missed_work = true;
            self.expire();
        }
        self.work = all;
        Arc::clone(&self.work)
    }

    /// Remembers the state on these droplets. Returns true if it has changed.
    pub fn compare(&mut self, droplets: &[Droplet], spec: &ClusterSpec) -> bool {
        let tags =
            droplets.iter().flat_map(|droplet| &droplet.tags).filter(|tag| is_state(tag, spec));
        let previous = std::mem::replace(&mut self.attached, tags.cloned().collect());
        previous != self.attached
    }

    /// Returns the tags that include the records of earlier releases. Records do not change, so the
    /// previous list is used after a failed read.
    pub fn history(&self) -> Vec<String> {
        if self.is_known { self.unused() } else { self.all.keys().cloned().collect() }
    }

    /// The tags that no droplet has. Empty if they could not be read.
    pub fn unused(&self) -> Vec<String> {
        if !self.is_known {
            return Vec::new();
        }
        let unused = self.all.iter().filter(|(_, is_used)| !**is_used).map(|(tag, _)| tag);
        unused.filter(|tag| !self.attached.contains(*tag)).cloned().collect()
    }

    /// Returns true if the list is older than the droplets, so that it must not be cached.
    pub fn is_outdated(&self) -> bool {
        self.is_known && self.attached.iter().any(|tag| !self.all.contains_key(tag))
    }
}

fn is_state(tag: &str, spec: &ClusterSpec) -> bool {
    Tag::of(&spec.clone_prefix, tag).is_some_and(|tag| tag.kind.shows(Sign::Lasting))
}
