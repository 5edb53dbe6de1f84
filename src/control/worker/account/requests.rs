//! Starts the requests for what is on the screen, as far as the allowance goes.

use std::mem;
use std::sync::Arc;

use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::{AccountJob, AccountTask};
use crate::control::backtest::savings::{NoEstimate, SAVINGS_PERIOD, Savings};
use crate::control::observe::{Interest, read_account, read_traffic};
use crate::control::worker::{ConnectionState, detail};
use crate::model::cluster::Metric;

/// The metrics in a row of droplets.
const ROW_METRICS: [Metric; 3] = [Metric::Cpu, Metric::Memory, Metric::Disk];

/// The charts of a group are the mean of at least this many droplets, also on pages without their
/// rows.
const MIN_CHARTED: usize = 8;

/// A week of requests, the health checks, and the CPU usage of some droplets.
const ESTIMATE_REQUESTS: f64 = 20.0;

impl AccountTask {
    pub(super) fn start_due_jobs(&mut self, focus: usize) {
        let is_due = |at: &mut Instant| *at <= Instant::now();
        if self.next_listing.take_if(is_due).is_some() {
            let (cloud, previous) = (Arc::clone(&self.cloud), Arc::clone(&self.state.resources));
            if previous.at == jiff::Timestamp::default() {
                // Watching does not require the scope `account:read`.
                let cloud = Arc::clone(&cloud);
                self.jobs.spawn(async move {
                    AccountJob::ReadTeam(cloud.team_name().await.unwrap_or_default())
                });
            }
            self.jobs
                .spawn(async move { AccountJob::Listed(read_account(&*cloud, &previous).await) });
        }
        if self.state.watched[focus].connection != ConnectionState::Live {
            return;
        }
        self.fetch_detail();
        self.read_pool_history(focus);
        if self.next_batch.is_some_and(|mut at| is_due(&mut at)) {
            self.fetch_metrics(focus);
        }
        if let Some(selected) =
            if focus == 0 { self.shown_groups.first().copied() } else { Some(focus) }
        {
            self.estimate(selected);
        }
    }

    fn interest(&self, focus: usize) -> Interest {
        let (resources, group) =
            (&self.state.resources, |index: usize| self.state.watched[index].group.as_deref());
        let mut interest = Interest { range: self.range, ..Interest::default() };
        let Some(focused) = group(focus).filter(|_| focus > 0) else {
            self.shown_groups
                .iter()
                .filter_map(|index| group(*index))
                .for_each(|group| interest.add_balancer(group, &[]));
            interest.add_droplets(resources, &self.shown_droplets, &ROW_METRICS);
            return interest;
        };
        interest.add_balancer(focused, &[Metric::Requests, Metric::ResponseTime, Metric::Errors]);
        interest.add_droplets(
            resources,
            self.inspected.as_slice(),
            &[Metric::Cpu, Metric::Memory, Metric::Load, Metric::OutboundBandwidth],
        );
        let shown = self.shown_droplets.iter().filter(|id| focused.members.contains(id));
        let droplets: Vec<_> =
            shown.chain(focused.members.iter().take(MIN_CHARTED)).copied().collect();
        interest.add_droplets(resources, &droplets, &ROW_METRICS);
        interest
    }

    fn fetch_metrics(&mut self, focus: usize) {
        let (interest, cloud) = (self.interest(focus), Arc::clone(&self.cloud));
        let Some(all) = &self.state.watched[0].observation else { return };
        let batch = self.metrics.due(
            &interest,
            all,
            cloud.clock().now(),
            &mut self.allowance,
            cloud.usage(),
        );
        self.needs_publish |=
            mem::replace(&mut self.state.is_throttled, batch.is_cut_short) != batch.is_cut_short;
        if !batch.is_empty() {
            self.next_batch = None;
            self.jobs.spawn(async move { AccountJob::Measured(batch.fetch(&*cloud).await) });
        }
    }

    /// Returns true if these requests may be sent, and counts them.
    fn afford(&mut self, requests: f64) -> bool {
        let usage = self.cloud.usage();
        let is_allowed = self.allowance.available(usage, false) >= requests;
        if is_allowed {
            self.allowance.spend(requests, usage);
        }
        is_allowed
    }

    fn estimate(&mut self, index: usize) {
        let cluster = &self.state.watched[index];
        let (Some(group), Some(observation)) = (cluster.group.clone(), cluster.observation.clone())
        else {
            return;
        };
        let spec = Arc::clone(&cluster.spec);
        let is_new = self.estimating.is_empty() && !self.state.savings.contains_key(&group.id);
        // The metrics on the screen come first.
        if !(is_new
            && self.next_batch.is_some()
            && self.state.can_estimate(&group)
            && self.afford(ESTIMATE_REQUESTS))
        {
            return;
        }
        self.estimating.insert(group.id.clone());
        let cloud = Arc::clone(&self.cloud);
        let estimate = async move {
            let past = read_traffic(&*cloud, &observation, &spec, SAVINGS_PERIOD).await;
            let past = past.map_err(|error| NoEstimate::Unread(error.to_string()))?;
            // The replay must not delay the clusters that this thread scales.
            let replay = spawn_blocking(move || Savings::estimate(&observation, past)).await;
            replay.map_err(|error| NoEstimate::Unread(error.to_string()))?
        };
        self.jobs.spawn(async move { AccountJob::Estimated(group.id.clone(), estimate.await) });
    }

    /// Reads the history of a pool when it is opened, and when its size has changed.
    fn read_pool_history(&mut self, index: usize) {
        let Some(pool) =
            self.state.watched[index].group.as_ref().and_then(|group| group.pool().cloned())
        else {
            return;
        };
        let size = Some(pool.members.len());
        if self.memories.get(&index).is_none_or(|memory| memory.pool_size != size)
            && self.afford(1.0)
        {
            self.memories.entry(index).or_default().pool_size = size;
            let cloud = Arc::clone(&self.cloud);
            self.jobs.spawn(async move {
                AccountJob::ReadPoolHistory(index, cloud.pool_history(&pool.id).await)
            });
        }
    }

    fn fetch_detail(&mut self) {
        if self.details.due().is_some_and(|due| due <= Instant::now())
            && self.afford(detail::REQUESTS.into())
        {
            let cloud = Arc::clone(&self.cloud);
            let notice = self.details.start(cloud.usage(), |droplet, range, before| {
                self.jobs.spawn(async move {
                    AccountJob::FetchedDetail(
                        detail::fetch(&*cloud, droplet, range, before.as_deref()).await,
                    )
                })
            });
            self.show_detail(notice);
        }
    }
}
