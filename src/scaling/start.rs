//! How every operation starts: plan, lock the cluster, plan again on fresh data, and write the marker that starts the
//! cooldown.

use std::sync::Arc;

use tokio::time::{Instant, sleep};

use super::lease::Lease;
use super::result::Stop;
use super::run::lock;
use super::work::DropletWork;
use super::{Change, Intent, Phase, Plan};
use crate::cloud::Cloud;
use crate::cluster::{FailureClass, Lock, Marker, Observation, Pause, Role, TemporaryLimits, elapsed, legacy};
use crate::policy::Refusal;

impl<C: Cloud> DropletWork<'_, C> {
    /// Plans, locks the cluster, and plans again. The returned plan is current, and nobody else operates on the cluster. If
    /// the first plan is refused, nothing was written.
    pub async fn lock_cluster(&self) -> Result<(Arc<Observation>, Plan), Stop> {
        self.enter(Phase::Lock);
        let is_release = self.run.order.kind().is_of_release();
        let known_base = self.run.reader.lock().await.observer.base();
        // The driver of a release has just planned its step.
        let base = if let Some(base) = known_base.filter(|_| is_release) {
            base
        } else {
            let observation = self.read_cluster().await?;
            self.run.plan(&observation, self.run.plan_options())?;
            observation.require_base(&self.run.spec).map_err(Refusal::from)?.droplet.id
        };
        let lease =
            || Lease::new(Arc::clone(&self.run.cloud), Arc::clone(&self.run.spec), base, self.run.nonce.clone());
        let base_tags = self.noting_delay(self.run.lease.get_or_init(lease).acquire()).await?;
        self.check_pause(&base_tags)?;
        // A list that shows this lock also shows what earlier operations have written.
        let is_current = |seen: &Observation| seen.locks.iter().any(|lock| lock.nonce == self.run.nonce);
        let mut observation = self.read_cluster_until(is_current).await?;
        self.check_backoff(&observation)?;
        for tag in &observation.lost.restorable {
            self.tag(tag, base).await?;
        }
        // Lists are updated late and may still show the lock of a controller that has withdrawn from the base droplet.
        let listed = observation.droplet(base).map(|base| base.tags.clone()).unwrap_or_default();
        let is_withdrawn =
            |lock: &Lock| lock.nonce != self.run.nonce && listed.contains(&lock.tag(&self.run.spec.clone_prefix));
        let current = Arc::make_mut(&mut observation);
        current.locks.retain(|lock| !is_withdrawn(lock));
        current.limits = TemporaryLimits::parse_all(&self.run.spec.clone_prefix, &base_tags);
        let planned = self.run.plan(&observation, self.run.plan_options())?;
        let droplets = planned.existing().iter().filter_map(|planned| observation.member(planned.droplet));
        // The observation adds tags to clones of the first version, which no response has.
        for member in droplets.filter(|member| member.role == Role::Clone && !legacy::is_marked(&member.droplet)) {
            self.run.cloud.remember(&member.droplet);
        }
        Ok((observation, planned))
    }

    /// Refuses an automatic operation during a pause. Lists may not show the pause yet, so this needs the tags from a request
    /// for the base droplet itself.
    fn check_pause(&self, base_tags: &[String]) -> Result<(), Refusal> {
        let now = self.run.cloud.clock().now();
        let pauses = base_tags.iter().filter_map(|tag| Pause::parse(&self.run.spec.clone_prefix, tag));
        match pauses.map(|pause| elapsed(now, pause.until)).max() {
            Some(remaining) if !remaining.is_zero() && !self.run.order.is_requested() => {
                Err(Refusal::Paused { remaining })
            }
            _ => Ok(()),
        }
    }

    /// Refuses an automatic operation whose decision was made on a list that lacked the backoff. A release has its own.
    fn check_backoff(&self, observation: &Observation) -> Result<(), Refusal> {
        let applies = !self.run.order.is_requested() && !self.run.is_release();
        let Some((backoff, remaining)) = observation.backoff(&self.run.spec.timing).filter(|_| applies) else {
            return Ok(());
        };
        Err(Refusal::BackingOff { remaining, failures: backoff.failures, class: backoff.class })
    }

    /// Reads the cluster until its list, which is updated late, shows a change.
    pub async fn read_cluster_until(
        &self,
        is_current: impl Fn(&Observation) -> bool,
    ) -> Result<Arc<Observation>, Stop> {
        let deadline = Instant::now() + self.run.spec.timing.attach;
        loop {
            let is_last = Instant::now() >= deadline;
            let observation = self.read_cluster().await?;
            if is_current(&observation) {
                return Ok(observation);
            } else if is_last {
                return Err(Stop::failed(FailureClass::Api, "the list of droplets does not show their current tags"));
            }
            sleep(self.run.spec.timing.step_poll).await;
        }
    }

    /// Reads the cluster again, and the health checks if a clone may be removed. Retries temporary errors. Clones that need
    /// it at the same moment share one observation.
    pub async fn read_cluster(&self) -> Result<Arc<Observation>, Stop> {
        let called_at = Instant::now();
        let deadline = called_at + self.run.spec.timing.attach;
        let mut reader = self.run.reader.lock().await;
        if let Some((started_at, observation)) = &reader.last
            && *started_at + self.shared_age() > called_at
        {
            return Ok(Arc::clone(observation));
        }
        loop {
            self.check_lock().await?;
            let started_at = Instant::now();
            let read = async {
                match self.run.order.intent {
                    Intent::Change(Change::Up(_)) => reader.observer.read().await,
                    Intent::Change(Change::Deploy(_)) if lock(&self.run.state).droplet().is_some() => {
                        reader.observer.read().await
                    }
                    Intent::Change(Change::Deploy(_)) => Box::pin(reader.observer.read_for_release()).await,
                    _ => reader.observer.read_with_health().await,
                }
            };
            match self.noting_delay(read).await {
                Ok(observation) => {
                    let observation = Arc::new(observation);
                    reader.last = Some((started_at, Arc::clone(&observation)));
                    return Ok(observation);
                }
                Err(error) if error.is_transient() && Instant::now() < deadline => {
                    self.note(error.to_string());
                    sleep(self.run.spec.timing.step_poll).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Writes the marker that starts the cooldown. `scale.go` knows only this marker and no lock: if it wrote one at the same
    /// time, this operation withdraws.
    pub async fn write_marker(&self) -> Result<(), Stop> {
        let Some(base) = self.run.base() else { return Ok(()) };
        let marker = *self.run.marker.get_or_init(|| Marker { at: self.run.cloud.clock().now() });
        self.tag(&marker.tag(&self.run.spec.clone_prefix), base).await?;
        if self.run.order.is_requested() {
            return Ok(());
        }
        let tags = self.read(|| self.run.cloud.droplet(base)).await?.map(|droplet| droplet.tags).unwrap_or_default();
        self.check_pause(&tags)?;
        let now = self.run.cloud.clock().now();
        let markers = tags.iter().filter_map(|tag| Marker::parse(&self.run.spec.clone_prefix, tag));
        let others = markers.filter(|other| other.at.as_second() != marker.at.as_second());
        match others.filter_map(|other| other.remaining(now, self.run.policy.scaling_interval)).max() {
            None => Ok(()),
            Some(remaining) => Err(Refusal::Cooldown { remaining }.into()),
        }
    }
}
