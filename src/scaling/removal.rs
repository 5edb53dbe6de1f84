//! Removes one clone: mark as draining, detach, let connections end, shut down, delete. Until the shutdown, a
//! clone that turns out to be needed is attached again. After that the removal always continues: if it is interrupted, the
//! draining tag leads to the clone.

use std::time::Duration;

use tokio::sync::MutexGuard as AsyncMutexGuard;
use tokio::time::{Instant, sleep};

use crate::cloud::{Cloud, CloudError, DropletAction};
use crate::cluster::{
    ClusterSpec, Droplet, DropletId, DropletStatus, FailureClass, LoadBalancer, LoadBalancerId, Member, Membership,
    Observation, elapsed,
};
use crate::policy::{NotRemovable, Refusal};
use crate::scaling::Phase;
use crate::scaling::plan::PlannedDroplet;
use crate::scaling::result::{Achievement, Done, DropletResult, HOW_TO_FINISH, Stop};
use crate::scaling::run::Remains;
use crate::scaling::work::{DropletWork, TaggedClone};

pub const REMOVED: Achievement = Achievement::new(["was removed", "were removed"]);
/// The clone was to be removed, but is needed or protected.
pub const KEPT: Achievement = Achievement::new(["was kept", "were kept"]);

/// A clone's place behind the load balancer before this operation.
struct FormerPlace {
    balancer: Option<LoadBalancer>,
    /// True if the clone had already left it.
    had_left: bool,
    /// True if the clone was serving until it was detached.
    served: bool,
}

/// The operation gives up after detaching a clone this often, because something attaches it repeatedly.
const MAX_REATTACHED: u32 = 3;

/// The longest time until a waiting operation notices that it has lost its lock.
const LOCK_CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl<C: Cloud> DropletWork<'_, C> {
    /// A clone that is removed from now on.
    pub fn leaving(&self, clone: &PlannedDroplet, observation: &Observation) -> TaggedClone {
        let spec = &self.run.spec;
        let lacks_tag = observation.droplet(clone.droplet).is_some_and(|droplet| !droplet.has_tag(&spec.tag));
        let operation = self.run.operation_tag(self.index);
        TaggedClone {
            id: clone.droplet,
            name: clone.name.clone(),
            tag: operation.draining(),
            since: operation.at,
            may_lack_cluster_tag: lacks_tag || observation.leaves_by_tag(spec),
        }
    }

    /// Removes a clone. If it cannot leave the load balancer, it stays. The next one has its turn as soon as this one has left.
    pub async fn remove(&self, clone: &TaggedClone, turn: Option<AsyncMutexGuard<'_, ()>>) -> DropletResult {
        if let Some(done) = Box::pin(self.postpone_removal(clone)).await? {
            return Ok(done);
        }
        self.set_remains(Some(Remains::Visible));
        if !self.run.is_recovery() {
            self.enter(Phase::Mark);
            if let Err(stop) = self.tag(&clone.tag, clone.id).await {
                return Err(self.cancel_removal(clone, false, stop).await);
            }
        }
        let mut has_detached = false;
        let left = self.leave_load_balancer(clone, &mut has_detached).await;
        if left.is_ok() {
            drop(turn);
        }
        let stop = match left {
            Ok(place) => match self.drain_and_delete(clone, place, &mut has_detached).await {
                Ok(()) => {
                    self.enter(Phase::Cleanup);
                    self.run.attempt(self.run.cloud.delete_tag(&clone.tag)).await;
                    return Ok(Done::new(&clone.name, REMOVED));
                }
                Err(Stop::Refused(refusal)) if refusal.needs_clone() => Stop::Refused(refusal),
                Err(stop) => return Err(explain_unfinished(clone, stop, &self.run.spec)),
            },
            Err(stop) => stop,
        };
        match self.cancel_removal(clone, has_detached, stop).await {
            // The removal was planned by an earlier operation, so keeping the clone is a success.
            Stop::Refused(refusal) if self.run.is_recovery() && refusal.needs_clone() => {
                Ok(Done::new(&clone.name, KEPT).and(Some(refusal.to_string())))
            }
            stop => Err(stop),
        }
    }

    /// Detaches a clone unless it is needed. Returns `None` if it is gone.
    async fn leave_load_balancer(
        &self,
        clone: &TaggedClone,
        has_detached: &mut bool,
    ) -> Result<Option<FormerPlace>, Stop> {
        if self.check_removable(clone).await?.is_none() {
            return Ok(None);
        }
        if self.run.spec.has_load_balancer() {
            self.enter(Phase::Detach);
        }
        let observation = self.read_cluster().await?;
        self.check_minimum(&observation, clone.id)?;
        let balancer = observation.load_balancer.clone();
        let had_left = balancer.as_ref().is_some_and(|balancer| !balancer.has(clone.id));
        let is_intended = if self.run.is_release() {
            observation.member(clone.id).is_some_and(Member::is_off)
        } else {
            self.run.is_recovery() || self.run.order.is_requested()
        };
        if had_left && !is_intended {
            return Err(Refusal::NotRemovable { name: clone.name.clone(), why: NotRemovable::Detached }.into());
        }
        let served = observation.member(clone.id).is_some_and(|member| self.may_serve(&observation, member));
        if let Some(balancer) = &balancer {
            *has_detached = !had_left;
            self.detach(balancer, clone.id).await?;
        }
        Ok(Some(FormerPlace { balancer, had_left, served }))
    }

    /// Shuts down and deletes a clone that has left the load balancer. Refuses if the clone turns out to be needed before it is
    /// shut down.
    async fn drain_and_delete(
        &self,
        clone: &TaggedClone,
        place: Option<FormerPlace>,
        has_detached: &mut bool,
    ) -> Result<(), Stop> {
        let Some(place) = place else { return Ok(()) };
        let balancer = place.balancer.as_ref();
        if self.run.spec.has_load_balancer() {
            self.enter(Phase::Drain);
        }
        self.wait(self.drain_time_left(clone, &place)).await?;
        let mut detached_again = 0;
        while let Some(current) = self.find_reattached(balancer, clone).await? {
            let observation = self.read_cluster().await?;
            self.check_minimum(&observation, clone.id)?;
            *has_detached = true;
            self.detach(&current, clone.id).await?;
            detached_again += 1;
            if detached_again == MAX_REATTACHED {
                let name = &clone.name;
                let text = format!(
                    "{name} is repeatedly attached to the load balancer: protect it, or find out what attaches it"
                );
                return Err(Stop::failed(FailureClass::Attach, text));
            }
            self.wait(self.drain_time(balancer)).await?;
        }
        self.with_fresh_reads(clone, self.shut_down_and_delete(clone, &place, has_detached)).await
    }

    async fn shut_down_and_delete(
        &self,
        clone: &TaggedClone,
        place: &FormerPlace,
        has_detached: &mut bool,
    ) -> Result<(), Stop> {
        // The other droplets may have failed while it drained.
        if place.served {
            let observation = self.read_cluster().await?;
            self.check_others(&observation, clone.id)?;
            // What was found for another clone a moment ago applies to this one, too.
            self.run.needs_clones.get().cloned().map_or(Ok(()), Err)?;
        }
        // The droplet may have been changed manually while it drained.
        let Some(droplet) = self.check_removable(clone).await? else { return Ok(()) };
        if place.had_left && self.run.is_recovery() {
            self.check_last_resort(clone, &droplet).await.inspect_err(|_| *has_detached = true)?;
        }
        self.require_idle(clone, &droplet)?;

        if droplet.status != DropletStatus::Off {
            self.shut_down(clone).await?;
        }
        self.delete(clone, place.balancer.as_ref()).await?;
        if let Some(operation) = droplet.finishing() {
            self.run.attempt(self.run.cloud.delete_tag(&operation.finishing())).await;
        }
        Ok(())
    }

    /// An earlier operation may have detached the clone already, so that its connections had time to end.
    fn drain_time_left(&self, clone: &TaggedClone, place: &FormerPlace) -> Duration {
        let (timing, now) = (&self.run.spec.timing, self.run.cloud.clock().now());
        // It was detached at most `attach` after it was marked.
        let drained = elapsed(clone.since, now).saturating_sub(timing.attach);
        self.drain_time(place.balancer.as_ref()).saturating_sub(if place.had_left { drained } else { Duration::ZERO })
    }

    pub async fn wait(&self, duration: Duration) -> Result<(), Stop> {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            self.check_lock().await?;
            sleep((end - Instant::now()).min(LOCK_CHECK_INTERVAL)).await;
        }
        Ok(())
    }

    /// Shuts a droplet down and waits until it is off. If that fails, it is still deleted.
    async fn shut_down(&self, clone: &TaggedClone) -> Result<(), Stop> {
        self.check_lock().await?;
        self.enter(Phase::Shutdown);
        if !self.was_shut_down(clone).await {
            match self.run.cloud.shut_down(clone.id).await {
                Ok(_) => {}
                Err(error) if error.is_not_found() => return Ok(()),
                Err(error) => {
                    self.note(format!("cannot shut it down: {error}"));
                    return Ok(());
                }
            }
        }
        let is_off = |response: Result<Droplet, CloudError>| match response {
            Ok(droplet) => Ok((droplet.status == DropletStatus::Off).then_some(())),
            Err(error) if error.is_not_found() => Ok(Some(())),
            Err(error) => Err(error),
        };
        let off = self.poll(self.run.spec.timing.shutdown, || self.run.cloud.droplet(clone.id), is_off).await;
        if !matches!(off, Ok(Some(()))) {
            self.note("it did not shut down in time");
        }
        Ok(())
    }

    /// Returns true if an interrupted operation may have requested the shutdown. A second request would block the deletion again.
    pub(super) async fn was_shut_down(&self, clone: &TaggedClone) -> bool {
        if !self.run.is_recovery() {
            return false;
        }
        let is_shutdown = |action: &DropletAction| action.kind == "shutdown" && action.started_at >= clone.since;
        self.run.cloud.actions(clone.id).await.map_or(true, |actions| actions.iter().any(is_shutdown))
    }

    /// Ends a removal early and returns the reason with what remains. A clone that was changed manually is left as it is; any
    /// other is attached to the load balancer again. If that fails it keeps its draining tag.
    async fn cancel_removal(&self, clone: &TaggedClone, has_detached: bool, stop: Stop) -> Stop {
        if let Err(lock_lost) = self.check_lock().await {
            return lock_lost.and(HOW_TO_FINISH);
        }
        let is_changed = matches!(&stop, Stop::Refused(refusal) if !refusal.needs_clone());
        let is_left_alone = is_changed || matches!(self.check_removable(clone).await, Ok(None) | Err(Stop::Refused(_)));
        if !is_left_alone && self.reattach(clone.id, has_detached).await.is_err() {
            return stop.and(&format!("{} is only partly removed. {HOW_TO_FINISH}", clone.name));
        }
        self.run.attempt(self.run.cloud.delete_tag(&clone.tag)).await;
        self.set_remains(None);
        match stop {
            Stop::Refused(refusal) => Stop::Refused(refusal),
            failed @ Stop::Failed { .. } => failed.and(&format!("{} was not removed", clone.name)),
        }
    }

    /// Attaches a clone to the load balancer again. Fails if it had left before this operation: it may have been shut down.
    async fn reattach(&self, id: DropletId, has_detached: bool) -> Result<(), Stop> {
        let observation = self.run.reader.lock().await.observer.read().await?;
        if observation.member(id).is_some_and(Member::is_off) {
            return Err(Stop::failed(FailureClass::Attach, "it is off"));
        }
        if !self.run.spec.has_load_balancer() {
            return Ok(());
        }
        let Some(balancer) = observation.load_balancer else {
            return Err(Stop::failed(FailureClass::Attach, "the load balancer is missing"));
        };
        self.check_lock().await?;
        match balancer.membership {
            Membership::ById if balancer.has(id) && (has_detached || self.run.is_recovery()) => {
                self.ensure_attached(&balancer.id, id).await
            }
            Membership::ById if balancer.has(id) => Ok(()),
            _ if !balancer.has(id) && !has_detached => Err(Stop::failed(FailureClass::Attach, "it had left before")),
            Membership::ById => Ok(self.run.cloud.attach(&balancer.id, &[id]).await?),
            Membership::ByTag(tag) => Ok(self.run.cloud.tag_droplet(&tag, id).await?),
        }
    }

    /// Attaches a clone that is listed, but may have left: a request can succeed in spite of an error, and show late.
    async fn ensure_attached(&self, balancer: &LoadBalancerId, id: DropletId) -> Result<(), Stop> {
        let Err(error) = self.run.cloud.attach(balancer, &[id]).await else { return Ok(()) };
        self.note(format!("{error}; checking whether it has left"));
        self.wait(self.run.spec.timing.longest_lag()).await?;
        if self.run.cloud.load_balancer(balancer).await?.has(id) { Ok(()) } else { Err(error.into()) }
    }
}

/// Adds to an error what remains of a clone that has left the load balancer.
fn explain_unfinished(clone: &TaggedClone, stop: Stop, spec: &ClusterSpec) -> Stop {
    let TaggedClone { id, name, tag, .. } = clone;
    if !spec.has_load_balancer() {
        return stop.and(&format!("{name} (droplet {id}) is still billed. {HOW_TO_FINISH}"));
    }
    match stop {
        failed @ Stop::Failed { .. } => failed.and(&format!(
            "{name} (droplet {id}) has left the load balancer and is still billed. {HOW_TO_FINISH}"
        )),
        refused @ Stop::Refused(_) => refused.and(&format!(
            "{name} (droplet {id}) was being removed. To keep it, power it on, attach it to the load balancer and remove its \
             tag {tag}. Otherwise delete it"
        )),
    }
}
