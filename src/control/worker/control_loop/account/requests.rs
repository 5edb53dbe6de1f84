//! Starts the requests for what is on the screen, within the allowance of API requests.

use std::sync::Arc;

use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::{AccountJob, AccountTask, WHOLE_ACCOUNT};
use crate::control::backtest::savings::{NoEstimate, SAVINGS_PERIOD, Savings};
use crate::control::observe::{Interest, read_account, read_traffic};
use crate::control::worker::control_loop::detail;
use crate::control::worker::control_loop::state::ConnectionState;
use crate::io::cloud::Cloud;
use crate::model::cluster::{ClusterSpec, Metric, Observation};

/// The metrics in a row of droplets.
const ROW_METRICS: [Metric; 3] = [Metric::Cpu, Metric::Memory, Metric::Disk];

const INSPECTED_METRICS: [Metric; 4] =
    [Metric::Cpu, Metric::Memory, Metric::Load, Metric::OutboundBandwidth];

/// The minimum number of droplets that a group's charts average. Their metrics are fetched even if
/// their rows are not on the screen.
const MIN_CHARTED: usize = 8;

/// The cost of a savings estimate in API requests: traffic, health checks and CPU usage.
const ESTIMATE_REQUESTS: f64 = 20.0;

impl AccountTask {
    pub(super) fn start_due_jobs(&mut self, focus: usize) {
        if is_due(self.next_listing) {
            self.start_listing();
        }
        if self.state.watched[focus].connection != ConnectionState::Live {
            return;
        }

        self.fetch_detail();
        self.read_pool_history(focus);
        if is_due(self.next_batch) {
            self.fetch_metrics(focus);
        }

        if focus != WHOLE_ACCOUNT {
            self.estimate(focus);
        } else if let Some(&selected) = self.shown_groups.first() {
            self.estimate(selected);
        }
    }

    fn start_listing(&mut self) {
        self.next_listing = None;
        if !self.state.was_listed() {
            let cloud = Arc::clone(&self.cloud);
            // An error is ignored, because watching does not require the scope `account:read`.
            self.jobs.spawn(async move {
                AccountJob::ReadTeam(cloud.team_name().await.unwrap_or_default())
            });
        }

        let cloud = Arc::clone(&self.cloud);
        let previous = Arc::clone(&self.state.resources);
        self.jobs.spawn(async move { AccountJob::Listed(read_account(&*cloud, &previous).await) });
    }

    fn interest(&self, focus: usize) -> Interest {
        let resources = &self.state.resources;
        let mut interest = Interest::new(self.range);

        if focus != WHOLE_ACCOUNT
            && let Some(group) = &self.state.watched[focus].group
        {
            interest.add_balancer(group, &[Metric::Requests, Metric::ResponseTime, Metric::Errors]);
            interest.add_droplets(resources, self.inspected.as_slice(), &INSPECTED_METRICS);

            let shown = self.shown_droplets.iter().filter(|id| group.members.contains(id));
            let charted = group.members.iter().take(MIN_CHARTED);
            let droplets: Vec<_> = shown.chain(charted).copied().collect();
            interest.add_droplets(resources, &droplets, &ROW_METRICS);
            return interest;
        }

        for &place in &self.shown_groups {
            if let Some(group) = &self.state.watched[place].group {
                interest.add_balancer(group, &[Metric::Errors]);
            }
        }
        // Add the groups that are off the screen only once the interface has reported its rows.
        // Until then, every group seems to be off the screen, and the requests for all of them
        // would delay the requests for the visible rows.
        if self.knows_screen {
            for place in self.state.listed.iter().filter(|it| !self.shown_groups.contains(it)) {
                if let Some(group) = &self.state.watched[*place].group {
                    interest.add_off_screen(group);
                }
            }
        }
        interest.add_droplets(resources, &self.shown_droplets, &ROW_METRICS);
        interest
    }

    fn fetch_metrics(&mut self, focus: usize) {
        let Some(account) = self.state.watched[WHOLE_ACCOUNT].observation() else { return };
        let interest = self.interest(focus);
        let cloud = Arc::clone(&self.cloud);
        let now = cloud.clock().now();
        let batch = self.metrics.due(&interest, account, now, &mut self.allowance, cloud.usage());

        if self.state.is_throttled != batch.is_cut_short {
            self.state.is_throttled = batch.is_cut_short;
            self.needs_publish = true;
        }
        if !batch.is_empty() {
            self.next_batch = None;
            self.jobs.spawn(async move { AccountJob::Measured(batch.fetch(&*cloud).await) });
        }
    }

    /// Returns true if the allowance covers this many requests, and deducts them from it.
    fn afford(&mut self, requests: f64) -> bool {
        let usage = self.cloud.usage();
        let is_allowed = self.allowance.available(usage) >= requests;
        if is_allowed {
            self.allowance.spend(requests, usage);
        }
        is_allowed
    }

    fn estimate(&mut self, index: usize) {
        let cluster = &self.state.watched[index];
        let Some(group) = cluster.group.clone() else { return };
        let Some(report) = &cluster.group_report else { return };
        let observation = Arc::clone(&report.observation);
        let spec = Arc::clone(&cluster.spec);
        if self.state.savings.contains_key(&group.id) || !self.state.can_estimate(&group) {
            return;
        }

        // The metrics on the screen come first, and only one estimate runs at a time.
        let is_busy = self.next_batch.is_none() || !self.estimating.is_empty();
        if is_busy || !self.afford(ESTIMATE_REQUESTS) {
            return;
        }

        self.estimating.insert(group.id.clone());
        let cloud = Arc::clone(&self.cloud);
        self.jobs.spawn(async move {
            let savings = estimate_savings(&*cloud, observation, &spec).await;
            AccountJob::Estimated(group.id.clone(), savings)
        });
    }

    /// Reads the history of an Autoscale Pool when the user opens it, and when its size changes.
    /// While the pool reports an error, the account listing already includes the history.
    fn read_pool_history(&mut self, index: usize) {
        let Some(group) = &self.state.watched[index].group else { return };
        let Some(pool) = group.pool().cloned() else { return };
        if let Some(history) = pool.history
            && !history.is_empty()
        {
            self.add_pool_history(index, Ok(history));
            return;
        }

        let size = Some(pool.members.len());
        let is_current = self.memories.get(&index).is_some_and(|memory| memory.pool_size == size);
        if is_current || !self.afford(1.0) {
            return;
        }

        self.memories.entry(index).or_default().pool_size = size;
        let cloud = Arc::clone(&self.cloud);
        self.jobs.spawn(async move {
            AccountJob::ReadPoolHistory(index, cloud.pool_history(&pool.id).await)
        });
    }

    fn fetch_detail(&mut self) {
        if !is_due(self.details.due()) || !self.afford(detail::REQUESTS.into()) {
            return;
        }

        let cloud = Arc::clone(&self.cloud);
        let notice = self.details.start(cloud.usage(), |droplet, range, before| {
            self.jobs.spawn(async move {
                let fetched = detail::fetch(&*cloud, droplet, range, before.as_deref()).await;
                AccountJob::FetchedDetail(fetched)
            })
        });
        self.show_detail(notice);
    }
}

fn is_due(at: Option<Instant>) -> bool {
    at.is_some_and(|at| at <= Instant::now())
}

async fn estimate_savings(
    cloud: &dyn Cloud,
    observation: Arc<Observation>,
    spec: &ClusterSpec,
) -> Result<Savings, NoEstimate> {
    let past = read_traffic(cloud, &observation, spec, SAVINGS_PERIOD)
        .await
        .map_err(|error| NoEstimate::Unread(error.to_string()))?;

    // Replay the traffic on another thread, so that it does not delay the clusters that this thread
    // scales.
    let replay = spawn_blocking(move || Savings::estimate(&observation, past)).await;
    replay.map_err(|error| NoEstimate::Unread(error.to_string()))?
}
