//! Samples many droplets in step and returns one batch per second, so the screen changes only once.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};

use super::LiveSample;
use crate::io::cloud::Clock;
use crate::io::ssh::{SshError, Streams};
use crate::model::cluster::{Droplet, DropletId, Member, Outliers};

/// How long a batch waits for the droplets' responses. Later ones are part of the next batch.
const RESPONSE_TIME: Duration = Duration::from_millis(300);

type SourceReport = (DropletId, Result<LiveSample, SshError>);

/// Access to the live samples of droplets.
pub trait LiveSource: Send + Sync {
    /// Reports a sample of a droplet for each second, until it is dropped.
    fn sample(&self, droplet: Droplet, sink: LiveSink) -> BoxFuture<'static, ()>;
}

/// Sets the pace of one droplet, and receives its samples.
pub struct LiveSink {
    id: DropletId,
    seconds: watch::Receiver<i64>,
    reports: mpsc::UnboundedSender<SourceReport>,
}

impl LiveSink {
    pub(crate) fn second(&self) -> i64 {
        *self.seconds.borrow()
    }

    /// Waits for the start of the next second, and returns it.
    pub(crate) async fn next_second(&mut self) -> i64 {
        self.seconds.mark_unchanged();
        if self.seconds.changed().await.is_ok() { self.second() } else { pending().await }
    }

    pub(crate) fn send(&self, sample: LiveSample) {
        let _ = self.reports.send((self.id, Ok(sample)));
    }

    pub(crate) fn fail(&self, error: SshError) {
        let _ = self.reports.send((self.id, Err(error)));
    }
}

/// The updates of all droplets for one second.
#[derive(Debug, Clone)]
pub struct LiveBatch {
    pub second: i64,
    /// One update for each droplet that is being read.
    pub updates: Vec<LiveUpdate>,
}

/// The new samples and the connection state of one droplet.
#[derive(Debug, Clone)]
pub struct LiveUpdate {
    pub member: Arc<Member>,
    pub samples: Vec<LiveSample>,
    /// The last failure, until there is another sample.
    pub error: Option<SshError>,
}

/// Reads many droplets, until it is dropped.
pub struct Sampler {
    source: Arc<dyn LiveSource>,
    clock: Arc<dyn Clock>,
    streams: Streams,
    updates: BTreeMap<DropletId, LiveUpdate>,
    seconds: watch::Sender<i64>,
    sender: mpsc::UnboundedSender<SourceReport>,
    reports: mpsc::UnboundedReceiver<SourceReport>,
    ticks: Interval,
    /// The end of the wait for this second's responses.
    deadline: Option<Instant>,
}

impl Sampler {
    /// Starts without any droplet.
    pub fn new(source: Arc<dyn LiveSource>, clock: Arc<dyn Clock>) -> Self {
        let (sender, reports) = mpsc::unbounded_channel();
        let mut ticks = interval(Duration::from_secs(1));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let seconds = watch::Sender::new(clock.now().as_second() - 1);
        Self {
            source,
            clock,
            streams: Streams::default(),
            updates: BTreeMap::new(),
            seconds,
            sender,
            reports,
            ticks,
            deadline: None,
        }
    }

    /// Reads these droplets from now on. If there are too many, `urgent` ones come first, then the
    /// least healthy, and then those that are already connected.
    pub fn set_members<'a>(
        &mut self,
        members: impl IntoIterator<Item = &'a Member>,
        urgent: &[DropletId],
        outliers: &Outliers,
    ) {
        let mut members: Vec<&Member> = members.into_iter().collect();
        members.sort_by_cached_key(|member| {
            let id = member.droplet.id;
            let urgency = urgent.iter().position(|other| *other == id).unwrap_or(usize::MAX);
            (urgency, outliers.rank(member), !self.streams.contains(id))
        });

        self.streams.set(members.iter().map(|member| &member.droplet), |droplet, _| {
            let sink = LiveSink {
                id: droplet.id,
                seconds: self.seconds.subscribe(),
                reports: self.sender.clone(),
            };
            self.source.sample(droplet.clone(), sink)
        });

        members.retain(|member| self.streams.contains(member.droplet.id));
        self.reset_updates(&members);
    }

    /// Starts an empty update for each member. A droplet that was read before keeps its error.
    fn reset_updates(&mut self, members: &[&Member]) {
        let mut previous = std::mem::take(&mut self.updates);
        for &member in members {
            let id = member.droplet.id;
            let error = previous.remove(&id).and_then(|update| update.error);
            let member = Arc::new(member.clone());
            self.updates.insert(id, LiveUpdate { member, samples: Vec::new(), error });
        }
    }

    /// Waits for the batch of the next second. A call that is cancelled loses nothing.
    pub async fn next(&mut self) -> LiveBatch {
        let deadline = if let Some(deadline_of_cancelled_call) = self.deadline {
            deadline_of_cancelled_call
        } else {
            self.ticks.tick().await;
            self.start_next_second();
            Instant::now() + RESPONSE_TIME
        };

        // If this call is cancelled while it sleeps, the next one continues the same second.
        self.deadline = Some(deadline);
        sleep_until(deadline).await;
        self.deadline = None;

        self.receive_reports();
        let updates = self.take_updates();
        LiveBatch { second: *self.seconds.borrow(), updates }
    }

    /// Returns the state of each droplet, and hands over the samples that it has collected.
    fn take_updates(&mut self) -> Vec<LiveUpdate> {
        let mut updates = Vec::new();
        for update in self.updates.values_mut() {
            let samples = std::mem::take(&mut update.samples);
            updates.push(LiveUpdate { samples, ..update.clone() });
        }
        updates
    }

    fn start_next_second(&self) {
        // Counting avoids gaps from jitter. The clock takes over after the process was suspended.
        let by_clock = self.clock.now().as_second() - 1;
        self.seconds.send_modify(|second| *second = (*second + 1).max(by_clock));
    }

    fn receive_reports(&mut self) {
        while let Ok((id, report)) = self.reports.try_recv() {
            let Some(update) = self.updates.get_mut(&id) else { continue };
            match report {
                Ok(mut sample) => {
                    sample.is_serving = update.member.serves();
                    update.samples.push(sample);
                    update.error = None;
                }
                Err(error) => update.error = Some(error),
            }
        }
    }
}
