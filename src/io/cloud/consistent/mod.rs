//! Wraps a cloud so that its reads always show its own writes. DigitalOcean can answer from a state
//! that is a minute old, even right after it has returned a newer one.
//!
//! [`ConsistentCloud`] records the effect of each write as a `fact`, and `calls` says which facts
//! each call produces. While a response contradicts a recent fact (see `writes`), the read is
//! repeated. Once the write is older than [`Timing::longest_lag`], the response is accepted,
//! because someone else must have undone the write. So a response is at least as new as the last
//! write that it concerns, and there is no delay while the API is up to date.

mod calls;
mod fact;
mod writes;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use fact::{Content, Fact, Query};
use futures::future;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use writes::{Attempt, CONFIRMATIONS, Stamp, Writes};

use super::{Cloud, Result};
use crate::model::cluster::{ClusterSpec, Droplet, DropletId, DropletStatus, Timing};

/// The shortest wait for an up-to-date response that is reported as a delay.
const NOTICEABLE: Duration = Duration::from_secs(1);

/// How many responses are compared to find out whether only some are late.
const SAMPLES: usize = 8;

/// The recent writes and the notification of delays, which all handles of one client share.
#[derive(Debug)]
struct SharedWrites {
    writes: Mutex<Writes>,
    delayed: Notify,
}

/// Repeats reads until they show the writes that were made before.
#[derive(Clone)]
pub(crate) struct ConsistentCloud {
    cloud: Arc<dyn Cloud>,
    shared: Arc<SharedWrites>,
    strict_since: Option<Stamp>,
}

impl ConsistentCloud {
    /// Returns a handle for watching. If a write disappears from responses while no read has been
    /// stale, the handle soon concludes that another machine has undone the write.
    pub fn new(cloud: Arc<dyn Cloud>, timing: &Timing) -> Self {
        let shared =
            SharedWrites { writes: Mutex::new(Writes::new(timing)), delayed: Notify::new() };
        Self { cloud, shared: Arc::new(shared), strict_since: None }
    }

    /// Returns a handle for making changes. If a response lacks a write that was made after this
    /// call, the handle waits for the longest lag before it considers the write undone.
    pub fn strict(&self) -> Self {
        Self { strict_since: Some(self.now()), ..self.clone() }
    }

    /// Returns a handle with the same writes that sends its requests with another client.
    pub fn with_client(&self, cloud: Arc<dyn Cloud>) -> Self {
        Self { cloud, ..self.clone() }
    }

    /// Returns the wrapped client, which does not repeat stale reads.
    pub fn client(&self) -> &Arc<dyn Cloud> {
        &self.cloud
    }

    /// Treats a droplet from a current response like a write, so that older responses are
    /// recognised.
    pub fn remember(&self, droplet: &Droplet) {
        let id = droplet.id;
        let mut facts = vec![Fact::Droplet { id, exists: true }];
        if droplet.status != DropletStatus::New {
            facts.push(Fact::Booted(id));
        }
        for tag in &droplet.tags {
            facts.push(Fact::Tagged { id, tag: tag.clone(), is_set: true });
        }

        let now = self.now();
        let was_shown = true;
        for fact in facts {
            self.writes().add(fact, was_shown, now);
        }
    }

    /// Stops expecting a droplet behind a load balancer or with these tags, because another operation
    /// is known to have taken it out.
    pub fn forget_return(&self, id: DropletId, tags: &[&str]) {
        self.writes().forget(|fact| match fact {
            Fact::Tagged { id: tagged, tag, is_set: true } => {
                *tagged == id && tags.contains(&tag.as_str())
            }
            Fact::Member { id: member, is_listed: true, .. } => *member == id,
            _ => false,
        });
    }

    /// Returns the tags that were added to a droplet, and that responses have lacked ever since.
    pub fn missing_tags(&self, droplet: DropletId) -> Vec<String> {
        let tag = |fact: &Fact| match fact {
            Fact::Tagged { id, tag, is_set: true } if *id == droplet => Some(tag.clone()),
            _ => None,
        };
        self.writes().missing().filter_map(tag).collect()
    }

    /// Estimates how late responses are, from the time that this client's writes took to show.
    pub fn lag(&self) -> Duration {
        self.writes().lag()
    }

    /// The longest time for which a read that starts now may wait.
    pub fn longest_wait(&self) -> Duration {
        self.time_until_settled(|_| true)
    }

    /// Resolves when a read has to wait noticeably.
    pub async fn delayed(&self) {
        self.shared.delayed.notified().await;
    }

    /// Waits until no response can list a load balancer's previous droplets, if only some reads are
    /// stale. The next holder of the lock has not written to the load balancer, so it could not
    /// recognise a stale list of members.
    pub async fn settle_load_balancer(&self) {
        self.outwait_old_responses(|fact| matches!(fact, Fact::Member { .. })).await;
    }

    /// Waits until the next command will see the writes. Returns descriptions of those that are not
    /// visible yet.
    pub async fn settle(&self, spec: &ClusterSpec) -> Result<Vec<String>> {
        let queries = self.queries_to_settle(spec);
        future::try_join_all(queries.iter().map(|query| self.sample(query))).await?;

        // Repeated reads reveal whether only some responses are late. Of the lists of droplets,
        // only the cluster's own is repeated.
        let repeated = queries
            .iter()
            .filter(|query| !matches!(query, Query::Droplets(Some(tag)) if *tag != spec.tag));
        let samples = repeated.flat_map(|query| (0..SAMPLES).map(move |_| self.sample(query)));
        future::try_join_all(samples).await?;

        self.outwait_old_responses(|_| true).await;
        Ok(self.writes().missing().map(Fact::to_string).collect())
    }

    /// Returns the lists that show the recent writes.
    fn queries_to_settle(&self, spec: &ClusterSpec) -> BTreeSet<Query> {
        let now = self.now();
        let mut queries = BTreeSet::new();
        for (fact, _) in self.writes().unsettled(now) {
            queries.insert(match fact {
                Fact::Balancer(_) | Fact::Member { .. } => Query::Balancers(None),
                Fact::Snapshot(_) | Fact::SnapshotDeleted(_) => Query::Images,
                Fact::Droplet { exists: false, .. } => Query::Droplets(Some(spec.ownership_tag())),
                _ => Query::Droplets(Some(spec.tag.clone())),
            });
        }
        queries
    }

    async fn sample(&self, query: &Query) -> Result<()> {
        match query {
            Query::Droplets(Some(tag)) => self.droplets(tag).await.map(drop),
            Query::Balancers(_) => self.load_balancers().await.map(drop),
            Query::Images => self.snapshots().await.map(drop),
            _ => Ok(()),
        }
    }

    async fn outwait_old_responses(&self, is_relevant: impl Fn(&Fact) -> bool) {
        let wait = self.time_until_settled(is_relevant);
        if self.writes().is_uneven() && !wait.is_zero() {
            self.shared.delayed.notify_waiters();
            sleep(wait).await;
        }
    }

    fn time_until_settled(&self, is_relevant: impl Fn(&Fact) -> bool) -> Duration {
        let now = self.now();
        self.writes()
            .unsettled(now)
            .filter(|(fact, _)| is_relevant(fact))
            .map(|(_, left)| left)
            .max()
            .unwrap_or_default()
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.shared.writes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Stamp {
        self.writes().now(self.cloud.clock().now())
    }

    fn record(&self, facts: impl IntoIterator<Item = Fact>) {
        let now = self.now();
        let was_shown = false;
        for fact in facts {
            self.writes().add(fact, was_shown, now);
        }
    }

    /// Sends a write that makes `facts` true. The facts that they replace are forgotten first,
    /// because a request that fails may still have taken effect.
    async fn write<T>(
        &self,
        facts: Vec<Fact>,
        request: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        for fact in &facts {
            self.writes().forget_replaced(fact);
        }
        let response = request.await?;
        self.record(facts);
        Ok(response)
    }

    /// Repeats a request until its response is not known to be outdated. `content` gets `None`
    /// after a 404.
    async fn read<T, A: Future<Output = Result<T>>>(
        &self,
        query: Query,
        request: impl Fn() -> A,
        content: fn(Option<&T>) -> Content<'_>,
    ) -> Result<T> {
        let called_at = self.now();
        let started = Instant::now();
        let mut times_not_found = 0;

        loop {
            let attempt = Attempt {
                query: &query,
                called_at,
                sent_at: self.now(),
                strict_since: self.strict_since,
            };
            let response = request().await;
            let is_not_found = match &response {
                Ok(_) => false,
                Err(error) if error.is_not_found() && query.can_be_missing() => true,
                Err(_) => return response,
            };
            if is_not_found {
                times_not_found += 1;
            }

            let now = self.now();
            let pause_if_outdated =
                self.writes().check(&attempt, content(response.as_ref().ok()), now);
            // A 404 is believed once it has come several times, or if the deletion is known.
            let is_unconfirmed_404 =
                is_not_found && times_not_found < CONFIRMATIONS && !self.was_deleted(&query);
            let pause = match pause_if_outdated {
                Some(pause) => pause,
                None if is_unconfirmed_404 => self.writes().shortest_pause(),
                None => return response,
            };

            if started.elapsed() + pause > NOTICEABLE {
                self.shared.delayed.notify_waiters();
            }
            sleep(pause).await;
        }
    }

    fn was_deleted(&self, query: &Query) -> bool {
        let Query::Droplet(id) = query else { return false };
        self.writes().contains(&Fact::Droplet { id: *id, exists: false })
    }
}
