//! Removes one clone: mark as draining, take its work away, shut down, delete. A queue worker that
//! may have jobs is only marked as finishing, and is removed later. Until the shutdown, a clone
//! gets work again if it turns out to be needed, or if a person asks for that. From the shutdown
//! on, the removal always continues. If it is interrupted, a recovery finds the clone by its
//! draining tag.
//!
//! While most droplets fail the health check, automatic removals stop. Three kinds of clones still
//! leave: one that was only added to test the check and never passed it, those that a release has
//! replaced or no longer needs, and, during a rollback, those of the bad version if most other
//! droplets are healthy.

use std::sync::OnceLock;

use tokio::sync::MutexGuard as AsyncMutexGuard;

use super::{ClusterKind, TaggedClone, balancer, deletion, final_logs, minimum, outside};
use crate::control::scaling::Phase;
use crate::control::scaling::result::{
    Done, DropletResult, OperationError, Outdated, ResultText, how_to_finish,
};
use crate::control::scaling::run::{DropletWork, Leftover};
use crate::model::cluster::{
    Droplet, DropletStatus, FailureClass, LoadBalancer, Member, Membership, Observation,
    PROTECT_TAG, advise,
};
use crate::model::policy::Refusal;
use crate::util::advice::{self, dropscale};

pub const REMOVED: ResultText = ResultText::new(["was removed", "were removed"]);
/// A later operation removes the clone.
pub const FINISHING: ResultText = ResultText::unfinished([
    "will be removed after its last job",
    "will be removed after their last jobs",
]);
/// The clone was to be removed, but is needed or protected.
pub const KEPT: ResultText = ResultText::new(["was kept", "were kept"]);

/// What a removal may do.
#[derive(Debug, Clone, Copy)]
pub struct RemovalOptions {
    /// True if an earlier operation has marked the clone. It may also have detached it, or shut it
    /// down.
    pub is_resumed: bool,
    /// Which clones may be removed although they are already outside the load balancer. Any other
    /// clone stays, because whoever detached it may want to keep it.
    pub detached: DetachedClones,
    /// Allows the removal even when most droplets are unhealthy.
    pub despite_mass_failure: bool,
    /// True if all clones of the operation leave at the same time, so that none of them counts
    /// towards the minimum.
    pub is_simultaneous: bool,
}

#[derive(Debug, Clone, Copy)]
pub enum DetachedClones {
    None,
    Off,
    All,
}

impl RemovalOptions {
    /// Autoscaling has chosen the clone.
    pub const AUTOMATIC: Self = Self {
        is_resumed: false,
        detached: DetachedClones::None,
        despite_mass_failure: false,
        is_simultaneous: false,
    };
    /// A person has confirmed the removal.
    pub const CONFIRMED: Self =
        Self { detached: DetachedClones::All, despite_mass_failure: true, ..Self::AUTOMATIC };
    /// An earlier operation has started the removal.
    pub const RESUMED: Self =
        Self { is_resumed: true, detached: DetachedClones::All, ..Self::AUTOMATIC };
    /// A release has replaced the clone by a healthy one, or discards it.
    pub const REPLACED: Self = Self {
        is_resumed: false,
        detached: DetachedClones::Off,
        despite_mass_failure: true,
        is_simultaneous: true,
    };
}

/// A clone's place in the cluster before this operation.
pub struct FormerPlace {
    pub balancer: Option<LoadBalancer>,
    /// True if the clone had already left the load balancer.
    pub had_left: bool,
    /// True if the clone had the load balancer's tag. The load balancer does not list a clone that
    /// is off, even if it has the tag.
    pub had_balancer_tag: bool,
    /// True if the clone was serving until now.
    served: bool,
    /// The droplet, if it is removed because it has failed.
    failed: Option<Box<Droplet>>,
}

impl FormerPlace {
    pub fn of(removal: &Removal<'_>, observation: &Observation) -> Self {
        let id = removal.clone.id;
        let spec = &removal.work.run.spec;
        let balancer = observation.load_balancer.clone();
        let had_left = balancer.as_ref().is_some_and(|balancer| !balancer.has(id));
        let mut place =
            Self { balancer, had_left, had_balancer_tag: false, served: false, failed: None };

        if let Some(member) = observation.member(id) {
            if let Some(Membership::ByTag(tag)) = place.balancer.as_ref().map(|it| &it.membership) {
                place.had_balancer_tag = member.droplet.has_tag(tag);
            }
            place.served = minimum::may_serve(member, observation, spec);
            if final_logs::has_failed(member, observation, spec) {
                place.failed = Some(Box::new(member.droplet.clone()));
            }
        }
        place
    }
}

pub struct Removal<'a> {
    pub work: &'a DropletWork<'a>,
    pub clone: &'a TaggedClone,
    pub options: RemovalOptions,
    cluster_kind: ClusterKind,
    /// True if cancelling the removal has to attach the clone again.
    pub must_reattach_on_cancel: bool,
    /// The refusal that has kept another clone of the same scale-down, because the cluster needs
    /// that clone. Once it is set, this clone is kept too.
    needs_clones: Option<&'a OnceLock<Refusal>>,
    /// Remarks for the result, such as a shutdown that was cut short.
    remarks: Vec<String>,
}

impl<'a> Removal<'a> {
    pub fn new(work: &'a DropletWork<'a>, clone: &'a TaggedClone, options: RemovalOptions) -> Self {
        Self {
            work,
            clone,
            options,
            cluster_kind: ClusterKind::of(&work.run.spec),
            must_reattach_on_cancel: false,
            needs_clones: None,
            remarks: Vec::new(),
        }
    }

    /// Makes the removal keep its clone if `needs_clones` is set before the shutdown. A scale-down
    /// sets it when one of its other clones turns out to be needed.
    pub fn unless(self, needs_clones: &'a OnceLock<Refusal>) -> Self {
        Self { needs_clones: Some(needs_clones), ..self }
    }

    /// Removes the clone, or keeps it if it is needed. Releases `turn` as soon as the clone gets no
    /// new work, so that the next removal can start.
    pub async fn run(mut self, turn: Option<AsyncMutexGuard<'_, ()>>) -> DropletResult {
        let Self { work, clone, options, cluster_kind, .. } = self;
        self.require_still_wanted()?;
        if let Some(done) = cluster_kind.postpone(&self).await? {
            return Ok(done);
        }

        work.set_leftover(Some(Leftover::Visible));
        if !options.is_resumed {
            work.enter(Phase::Mark);
            if let Err(stop) = work.tag(&clone.tag, clone.id).await {
                return Err(self.cancel(stop).await);
            }
        }

        let place = match self.withdraw().await {
            Ok(place) => place,
            Err(stop) => return self.keep_clone(stop).await,
        };
        drop(turn);

        let result = self.drain_and_delete(place.as_ref()).await;
        if result.is_err()
            && work.run.handle.reversible.is_requested(clone.id)
            && let Some(place) = &place
        {
            return Box::pin(self.put_back(place)).await;
        }

        match result {
            Ok(()) => {
                work.enter(Phase::Cleanup);
                work.run.attempt(|permit| permit.delete_tag(&clone.tag)).await;
                let mut done = Done::new(&clone.name, REMOVED);
                for remark in self.remarks {
                    done = done.and(Some(remark));
                }
                Ok(done)
            }
            Err(OperationError::Refused(refusal)) if refusal.needs_clone() => {
                self.keep_clone(refusal.into()).await
            }
            Err(stop) => Err(cluster_kind.explain_unfinished(clone, stop)),
        }
    }

    /// Refuses if a person has cancelled the removal.
    pub fn require_still_wanted(&self) -> Result<(), OperationError> {
        if self.work.run.handle.reversible.is_requested(self.clone.id) {
            return Err(self.taken_back());
        }
        Ok(())
    }

    fn taken_back(&self) -> OperationError {
        OperationError::Outdated(Outdated::PutBack(self.clone.name.clone()))
    }

    /// Undoes the removal at a person's request. The draining tag is removed last, so that recovery
    /// can still find the clone if this is interrupted.
    async fn put_back(&self, place: &FormerPlace) -> DropletResult {
        let Self { work, clone, cluster_kind, .. } = *self;
        let explain = |stop: OperationError| {
            if stop.is_refusal() {
                return cluster_kind.explain_unfinished(clone, stop);
            }
            stop.and(format!(
                "{} could not be put back, so the next scaling operation may still remove it. To \
                 keep it, give it the tag {PROTECT_TAG}: `{}`",
                clone.name,
                advice::tag_droplet(clone.id, PROTECT_TAG)
            ))
        };

        work.enter(Phase::Attach);
        let Some(droplet) = clone.check_removable(work).await.map_err(explain)? else {
            work.run.attempt(|permit| permit.delete_tag(&clone.tag)).await;
            return Ok(Done::new(&clone.name, REMOVED));
        };
        let mut end = self.taken_back();
        if let Err(stop) = balancer::restore(work, place, &droplet).await {
            // The clone gets no requests, so the next scale-down would choose it first. Protect it
            // against that.
            if outside::protect(work, clone.id).await.is_err() {
                return Err(explain(stop));
            }
            end = stop.and(advise!(
                "{} was kept, but stays out. To put it back, run {}",
                clone.name,
                dropscale(format!("attach {}", clone.id))
            ));
        }

        work.enter(Phase::Cleanup);
        work.change(|permit| permit.delete_tag(&clone.tag)).await.map_err(explain)?;
        work.set_leftover(None);
        Err(end)
    }

    /// Gives up the removal of a clone that is still in service, unless its shutdown has started.
    pub async fn abandon(self) -> DropletResult {
        let Self { work, clone, .. } = self;
        if deletion::was_shut_down(&self).await? {
            return self.run(None).await;
        }

        work.enter(Phase::Attach);
        work.set_leftover(Some(Leftover::Visible));
        match clone.check_removable(work).await {
            Ok(Some(_)) => self.return_to_service().await?,
            Ok(None) => return Ok(Done::new(&clone.name, REMOVED)),
            // A person has changed the clone, so it is left as it is.
            Err(stop) if stop.is_refusal() => {}
            Err(stop) => return Err(stop),
        }

        work.enter(Phase::Cleanup);
        work.change(|permit| permit.delete_tag(&clone.tag)).await?;
        let why = "its removal had failed, and may no longer be wanted";
        Ok(Done::new(&clone.name, KEPT).and(Some(why.to_owned())))
    }

    /// Cancels the removal. A recovery that keeps a needed clone reports a success, because that
    /// also resolves the unfinished removal.
    async fn keep_clone(&self, cause: OperationError) -> DropletResult {
        let stop = self.cancel(cause).await;
        if self.options.is_resumed
            && let OperationError::Refused(refusal) = &stop
            && refusal.needs_clone()
        {
            return Ok(Done::new(&self.clone.name, KEPT).and(Some(refusal)));
        }
        Err(stop)
    }

    /// Takes new work away from the clone unless it is needed. Returns `None` if it is gone.
    async fn withdraw(&mut self) -> Result<Option<FormerPlace>, OperationError> {
        if self.clone.check_removable(self.work).await?.is_none() {
            return Ok(None);
        }
        self.cluster_kind.withdraw(self).await.map(Some)
    }

    /// Drains, shuts down and deletes the clone. Refuses if the clone turns out to be needed before
    /// the shutdown.
    async fn drain_and_delete(
        &mut self,
        place: Option<&FormerPlace>,
    ) -> Result<(), OperationError> {
        let Some(place) = place else { return Ok(()) };
        self.cluster_kind.drain(self, place).await?;
        if let Some(droplet) = &place.failed {
            final_logs::keep(self.work, droplet).await;
        }
        deletion::with_fresh_reads(self.work, self.clone, self.shut_down_and_delete(place)).await
    }

    async fn shut_down_and_delete(&mut self, place: &FormerPlace) -> Result<(), OperationError> {
        let Self { work, clone, options, cluster_kind, .. } = *self;

        if place.served {
            self.require_still_spare().await?;
        }

        // The droplet may have been changed manually while it drained.
        let Some(droplet) = clone.check_removable(work).await? else { return Ok(()) };
        let was_detached_earlier = place.had_left && options.is_resumed;
        if was_detached_earlier && let Err(stop) = self.check_last_resort(&droplet).await {
            // If no other droplet serves, this clone has to return to the load balancer.
            self.must_reattach_on_cancel = true;
            return Err(stop);
        }
        cluster_kind.require_idle(work, clone, &droplet).await?;

        if !work.run.handle.reversible.commit(clone.id) {
            return Err(self.taken_back());
        }
        if droplet.status != DropletStatus::Off
            && let Some(cut_short) = deletion::shut_down(self).await?
        {
            self.remarks.push(cut_short.to_string());
        }
        deletion::delete(work, clone, place.balancer.as_ref()).await?;
        if let Some(attachments) = droplet.attachments() {
            let names = attachments.names();
            self.remarks.push(format!("it has left {names} without a droplet, and still billed"));
        }
        if let Some(operation) = droplet.finishing() {
            let tag = operation.finishing();
            work.run.attempt(|permit| permit.delete_tag(&tag)).await;
        }
        Ok(())
    }

    /// Refuses if the clone is needed by now: other droplets may have failed while it drained.
    async fn require_still_spare(&self) -> Result<(), OperationError> {
        let observation = self.require_health(self.work.read_cluster().await?).await?;
        self.check_others(&observation)?;

        // If another clone of this operation has turned out to be needed, so is this one.
        match self.needs_clones.and_then(OnceLock::get) {
            Some(refusal) => Err(refusal.clone().into()),
            None => Ok(()),
        }
    }

    /// Ends the removal early, and returns `stop` with a sentence about the state of the clone. A
    /// clone that was changed manually is left as it is. Any other clone is put back into service,
    /// and keeps its draining tag if that fails.
    async fn cancel(&self, stop: OperationError) -> OperationError {
        let Self { work, clone, .. } = *self;
        if let Err(lock_lost) = work.run.lock.check().await {
            return lock_lost.and(how_to_finish());
        }

        if self.is_still_ours(&stop).await {
            let returned = self.return_to_service().await;
            if returned.is_err() {
                return stop.and(advise!(
                    "{} is only partly removed. {}",
                    clone.name,
                    how_to_finish()
                ));
            }
        }
        work.run.attempt(|permit| permit.delete_tag(&clone.tag)).await;
        work.set_leftover(None);

        if stop.is_refusal() {
            return stop;
        }
        stop.and(format!("{} was not removed", clone.name))
    }

    /// Returns false if the clone is gone, or if a person has changed it.
    async fn is_still_ours(&self, stop: &OperationError) -> bool {
        if let OperationError::Refused(refusal) = stop
            && !refusal.needs_clone()
        {
            return false;
        }
        match self.clone.check_removable(self.work).await {
            Ok(droplet) => droplet.is_some(),
            Err(error) => !error.is_refusal(),
        }
    }

    async fn return_to_service(&self) -> Result<(), OperationError> {
        let observation = self.work.run.reader.read_once().await?;
        if observation.member(self.clone.id).is_some_and(Member::is_off) {
            return Err(OperationError::failed(FailureClass::Attach, "it is off"));
        }
        self.cluster_kind.return_to_service(self, observation).await
    }
}
