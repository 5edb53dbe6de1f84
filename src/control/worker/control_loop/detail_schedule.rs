//! Decides when to fetch the details of the droplet that is shown. Details cost many API requests,
//! so they only use the part of the rate limit that scaling does not need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::detail::REQUESTS;
use super::state::DropletDetail;
use crate::control::observe::detail_interval;
use crate::io::cloud::Usage;
use crate::model::cluster::{DropletId, Timing};

/// The shortest interval between two fetches for the same droplet.
const MIN_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest interval between fetches for different droplets, while the user pages through them.
const MIN_PAGE_INTERVAL: Duration = Duration::from_secs(1);

/// How long to wait when there are no requests to spare.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The inspected droplet, and what was fetched recently.
#[derive(Debug)]
pub struct DetailSchedule {
    droplet: Option<DropletId>,
    range: Duration,
    running: Option<Fetch>,
    /// Details that are still fresh, so that going back to a droplet costs nothing.
    fetched: BTreeMap<DropletId, FetchedDetail>,
    not_before: Instant,
}

#[derive(Debug)]
struct Fetch {
    droplet: DropletId,
    range: Duration,
    job: AbortHandle,
}

#[derive(Debug)]
struct FetchedDetail {
    detail: Arc<DropletDetail>,
    range: Duration,
    due: Instant,
    /// When to fetch the details again if the user has chosen a different time range. This can be
    /// earlier than `due`.
    due_for_range: Instant,
}

impl DetailSchedule {
    /// Creates a schedule for the inspected droplet, if any. Nothing is fetched before `start`.
    pub fn new(droplet: Option<DropletId>, range: Duration, start: Instant) -> Self {
        Self { droplet, range, running: None, fetched: BTreeMap::new(), not_before: start }
    }

    /// Sets the inspected droplet. Returns its details if they are known.
    pub fn inspect(&mut self, droplet: Option<DropletId>) -> Option<Arc<DropletDetail>> {
        self.droplet = droplet;
        self.not_before = self.not_before.min(Instant::now() + MIN_PAGE_INTERVAL);
        self.fetched.get(&droplet?).map(|fetched| Arc::clone(&fetched.detail))
    }

    pub fn set_range(&mut self, range: Duration) {
        self.range = range;
    }

    /// Returns when to fetch details; `None` if no droplet is inspected or they are being fetched.
    pub fn due(&self) -> Option<Instant> {
        let droplet = self.droplet?;
        if self.running.as_ref().is_some_and(|fetch| fetch.droplet == droplet) {
            return None;
        }

        let Some(fetched) = self.fetched.get(&droplet) else { return Some(self.not_before) };
        let due = if fetched.range == self.range { fetched.due } else { fetched.due_for_range };
        Some(due.max(self.not_before))
    }

    /// Starts fetching the details with `spawn`, and cancels any running fetch for another droplet.
    /// If there are no API requests to spare, fetches nothing, and returns the known details with a
    /// message that says so.
    pub fn start(
        &mut self,
        usage: Usage,
        spawn: impl FnOnce(DropletId, Duration, Option<Arc<DropletDetail>>) -> AbortHandle,
    ) -> Option<Arc<DropletDetail>> {
        let droplet = self.droplet?;
        let known = self.fetched.get(&droplet).map(|fetched| Arc::clone(&fetched.detail));

        if let Err(reason) = detail_interval(REQUESTS, usage) {
            self.not_before = Instant::now() + RETRY_INTERVAL;
            let mut notice = match known {
                Some(known) => Arc::unwrap_or_clone(known),
                None => DropletDetail::empty(droplet),
            };
            notice.problems = vec![format!("Details are not updated: {reason}")];
            return Some(Arc::new(notice));
        }

        self.not_before = Instant::now() + MIN_PAGE_INTERVAL;
        if let Some(other) = self.running.take() {
            other.job.abort();
        }
        let job = spawn(droplet, self.range, known);
        self.running = Some(Fetch { droplet, range: self.range, job });
        None
    }

    /// Stores fetched details, and returns them if the droplet is still inspected.
    pub fn finish(
        &mut self,
        detail: DropletDetail,
        timing: &Timing,
        usage: Usage,
    ) -> Option<Arc<DropletDetail>> {
        let droplet = detail.droplet;
        let is_awaited = self.running.as_ref().is_some_and(|fetch| fetch.droplet == droplet);
        if !is_awaited {
            return None;
        }
        let fetch = self.running.take()?;

        let now = Instant::now();
        let interval = detail_interval(REQUESTS, usage).unwrap_or(RETRY_INTERVAL).max(MIN_INTERVAL);
        let due = now + interval.max(timing.metrics_step);
        let due_for_range = now + interval;

        let detail = Arc::new(detail);
        self.fetched.retain(|_, known| known.due > now);
        let fetched =
            FetchedDetail { detail: Arc::clone(&detail), range: fetch.range, due, due_for_range };
        self.fetched.insert(droplet, fetched);

        (self.droplet == Some(droplet)).then_some(detail)
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinHandle;
    use tokio::time::advance;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn inspecting(id: u64) -> DetailSchedule {
        DetailSchedule::new(Some(DropletId(id)), HOUR, Instant::now())
    }

    /// Starts a fetch that never ends. Returns its droplet and its job.
    fn start(schedule: &mut DetailSchedule) -> (u64, JoinHandle<()>) {
        let mut started = None;
        let refused = schedule.start(Usage::default(), |droplet, _, _| {
            let job = tokio::spawn(std::future::pending());
            let handle = job.abort_handle();
            started = Some((droplet.0, job));
            handle
        });
        assert_eq!(refused, None);
        started.unwrap()
    }

    fn finish(schedule: &mut DetailSchedule, id: u64) -> bool {
        schedule
            .finish(DropletDetail::empty(DropletId(id)), &Timing::default(), Usage::default())
            .is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn details_are_fetched_once_per_metrics_step() {
        let mut schedule = inspecting(1);
        assert_eq!(schedule.due(), Some(Instant::now()));
        assert_eq!(start(&mut schedule).0, 1);
        assert_eq!(schedule.due(), None, "they are being fetched");
        assert!(finish(&mut schedule, 1));
        assert_eq!(schedule.due(), Some(Instant::now() + Timing::default().metrics_step));
        schedule.inspect(None);
        assert_eq!(schedule.due(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn without_requests_to_spare_each_page_says_why_it_has_no_details() {
        let mut schedule = inspecting(1);
        for id in [1, 2] {
            schedule.inspect(Some(DropletId(id)));
            assert!(schedule.due().unwrap() <= Instant::now() + MIN_PAGE_INTERVAL);
            let few = Usage { hour_left: 400, ..Usage::default() };
            let detail = schedule.start(few, |_, _, _| panic!("it was fetched")).unwrap();
            assert_eq!((detail.droplet.0, detail.problems.len()), (id, 1));
            assert_eq!(schedule.due(), Some(Instant::now() + RETRY_INTERVAL));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_fetch_is_cancelled_when_another_droplet_is_inspected() {
        let mut schedule = inspecting(1);
        let (_, first) = start(&mut schedule);
        schedule.inspect(Some(DropletId(2)));
        assert_eq!(schedule.due(), Some(Instant::now() + MIN_PAGE_INTERVAL));
        assert_eq!(start(&mut schedule).0, 2);
        assert!(first.await.unwrap_err().is_cancelled());
        assert!(!finish(&mut schedule, 1) && finish(&mut schedule, 2));
    }

    #[tokio::test(start_paused = true)]
    async fn going_back_to_a_droplet_costs_nothing() {
        let mut schedule = inspecting(1);
        for id in [1, 2] {
            schedule.inspect(Some(DropletId(id)));
            start(&mut schedule);
            finish(&mut schedule, id);
        }
        for id in [1, 2, 1, 2] {
            let known = schedule.inspect(Some(DropletId(id)));
            assert_eq!(known.map(|detail| detail.droplet.0), Some(id));
            assert!(schedule.due().unwrap() > Instant::now() + MIN_INTERVAL);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn another_range_is_fetched_soon_but_not_repeatedly() {
        let mut schedule = inspecting(1);
        start(&mut schedule);
        finish(&mut schedule, 1);
        schedule.set_range(HOUR * 24);
        assert_eq!(schedule.due(), Some(Instant::now() + MIN_INTERVAL));
        schedule.set_range(HOUR);
        assert_eq!(schedule.due(), Some(Instant::now() + Timing::default().metrics_step));
        schedule.set_range(HOUR * 24);
        advance(MIN_INTERVAL).await;
        start(&mut schedule);
        assert!(finish(&mut schedule, 1));
        assert_eq!(schedule.due(), Some(Instant::now() + Timing::default().metrics_step));
    }
}
