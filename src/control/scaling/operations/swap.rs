//! The step of a release that adds new clones (the successors) while other clones leave. It starts
//! as many successors as there is room for, and each further one as soon as a deletion has made
//! room.
//!
//! In a rollback, the leaving clones can be new ones that have never served. DigitalOcean cannot
//! delete a droplet that it is still creating, so the step waits for the creation to end. It stops
//! waiting once it has no other work, and leaves those clones to a later step.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::Semaphore;

use super::recover::tagged_clone;
use super::replace::{conclude_additions, planned_droplets, remove_replaced, successors};
use super::up::{add_all, free_creations};
use crate::control::scaling::Phase;
use crate::control::scaling::droplet::leave::REMOVED;
use crate::control::scaling::droplet::{TaggedClone, creation, join};
use crate::control::scaling::plan::PlannedDroplet;
use crate::control::scaling::result::{Done, DropletResult, OperationError, ResultText};
use crate::control::scaling::run::{DropletWork, Leftover, Run};
use crate::model::cluster::{Droplet, DropletId, DropletStatus, Membership, Observation, Stage};
use crate::model::release::Rollout;

const NOT_CREATED: ResultText = ResultText::unfinished([
    "is still being created, and will be removed later",
    "are still being created, and will be removed later",
]);

/// The results of some clones, with their positions in the operation.
type Results = Vec<(usize, DropletResult)>;

/// The state of one step that adds and removes clones. In the operation's list of clones, the
/// successors come first, and the leaving clones follow.
struct Swap<'a> {
    run: &'a Run,
    rollout: &'a Rollout<'a>,
    replaced: &'a [DropletId],
    leaving: Vec<PlannedDroplet>,
    /// Limits the successors to as many creations as DigitalOcean runs at once.
    places: Semaphore,
}

pub(super) async fn add_and_remove(
    run: &Run,
    replaced: &[DropletId],
    leaving: &[DropletId],
    rollout: &Rollout<'_>,
) -> Result<Vec<DropletResult>, OperationError> {
    let leaving = planned_droplets(leaving, rollout.observation);
    let new = successors(replaced, rollout, |index| run.operation_tag(index))?;
    let new = new.into_iter().map(|addition| (None, addition.droplet.name));
    let old = leaving.iter().map(|clone| (Some(clone.droplet), clone.name.clone()));
    run.work_on(new.chain(old));

    let places = Semaphore::new(free_creations(rollout.observation));
    let swap = Swap { run, rollout, replaced, leaving, places };
    let mut added = swap.run().await;
    let removed = added.split_off(&replaced.len()).into_values().collect();
    Ok(conclude_additions(run, added.into_values().collect(), removed, rollout).await)
}

impl<'a> Swap<'a> {
    async fn run(&self) -> BTreeMap<usize, DropletResult> {
        let mut results = BTreeMap::new();
        let mut running: FuturesUnordered<BoxFuture<'_, Results>> = FuturesUnordered::new();
        let mut creations: FuturesUnordered<_> =
            self.awaited_creations().into_iter().map(|id| self.wait_until_created(id)).collect();

        let mut started = self.room_at_start();
        running.push(self.add(0..started, self.rollout.observation).boxed());
        for (index, clone) in (self.replaced.len()..).zip(&self.leaving) {
            let member = self.rollout.observation.member(clone.droplet);
            match member {
                Some(member) if member.stage() == Stage::Creating => {
                    running.push(self.keep_outside(index, &member.droplet).boxed());
                }
                _ => running.push(self.remove(index, clone).boxed()),
            }
        }

        let mut gone = Vec::new();
        loop {
            let ended = tokio::select! {
                biased;
                Some(created) = creations.next() => {
                    running.extend(created.map(|(index, clone)| self.remove(index, clone).boxed()));
                    continue;
                }
                ended = running.next() => ended,
            };
            let Some(ended) = ended else { break };

            for (index, result) in ended {
                if result.as_ref().is_ok_and(|done| done.is(REMOVED))
                    && let Some(position) = index.checked_sub(self.replaced.len())
                {
                    gone.push(self.leaving[position].droplet);
                }
                results.insert(index, result);
            }
            let room = self.room_without(&gone);
            if room > started {
                running.push(self.add_in_place_of(started..room, gone.clone()).boxed());
                started = room;
            }
        }

        for (index, clone) in (self.replaced.len()..).zip(&self.leaving) {
            let not_created = || self.work(index).end(Ok(Done::new(&clone.name, NOT_CREATED)));
            results.entry(index).or_insert_with(not_created);
        }
        results
    }

    /// Returns the clones that DigitalOcean is still creating and that this step waits for: those
    /// that have to leave, or all of them if the limit on parallel creations holds back a
    /// successor.
    fn awaited_creations(&self) -> Vec<DropletId> {
        let lacks_places = self.places.available_permits() < self.replaced.len();
        let clones = self.rollout.observation.being_created().map(|clone| clone.droplet.id);
        clones.filter(|id| lacks_places || self.find_leaving(*id).is_some()).collect()
    }

    fn find_leaving(&self, id: DropletId) -> Option<(usize, &PlannedDroplet)> {
        (self.replaced.len()..).zip(&self.leaving).find(|(_, clone)| clone.droplet == id)
    }

    fn work(&self, index: usize) -> DropletWork<'a> {
        DropletWork { run: self.run, index }
    }

    /// Returns true if the step only adds the clone that stays in place of the base droplet.
    fn is_lasting(&self) -> bool {
        self.replaced == self.rollout.observation.base.as_slice()
            && self.rollout.needs_lasting_clone()
    }

    /// Returns how many successors can start before any clone has left.
    fn room_at_start(&self) -> usize {
        if self.rollout.clone_to_overspend_for().is_some() { 1 } else { self.room_without(&[]) }
    }

    /// Returns for how many of the successors there is room once these clones are gone.
    fn room_without(&self, gone: &[DropletId]) -> usize {
        self.rollout.room_without(gone, self.is_lasting()).unwrap_or(0).min(self.replaced.len())
    }

    async fn add(&self, positions: Range<usize>, observation: &Observation) -> Results {
        // The tags of the successors hold the time, so they are built when their addition starts.
        let tag = |index| self.run.operation_tag(index);
        let additions = match successors(self.replaced, self.rollout, tag) {
            Ok(mut additions) => additions.drain(positions.clone()).collect(),
            Err(refusal) => return self.fail(positions, &refusal.into()),
        };
        let work = positions.clone().map(|index| self.work(index)).collect();
        let sizes = self.rollout.fallback_sizes();
        positions
            .zip(add_all(self.run, work, additions, sizes, observation, &self.places).await)
            .collect()
    }

    async fn add_in_place_of(&self, positions: Range<usize>, gone: Vec<DropletId>) -> Results {
        match self.wait_for_room(&gone).await {
            Ok(current) => self.add(positions, &current).await,
            Err(stop) => self.fail(positions, &stop),
        }
    }

    fn fail(&self, positions: Range<usize>, stop: &OperationError) -> Results {
        positions.map(|index| (index, self.work(index).end(Err(stop.clone())))).collect()
    }

    /// Reads the cluster until the removed clones are no longer listed. Refuses if there is still
    /// no room for a successor.
    async fn wait_for_room(&self, gone: &[DropletId]) -> Result<Arc<Observation>, OperationError> {
        let are_gone = |seen: &Observation| gone.iter().all(|id| seen.member(*id).is_none());
        let current = self.run.start().read_cluster_until(are_gone).await?;

        let policy = &self.run.policy.in_force(&current);
        let record = self.rollout.record.clone();
        Rollout { observation: &current, policy, record, ..*self.rollout }
            .room(self.is_lasting())?;
        Ok(current)
    }

    /// Removes the load balancer's tag from a leaving clone that is still being created, so that
    /// the clone gets no requests when it boots. Returns a result only on failure, because
    /// otherwise the later removal provides the clone's result.
    async fn keep_outside(&self, index: usize, clone: &Droplet) -> Results {
        let work = self.work(index);
        work.enter(Phase::Mark);
        if let Some(balancer) = &self.rollout.observation.load_balancer
            && let Membership::ByTag(tag) = &balancer.membership
            && clone.has_tag(tag)
            && let Err(stop) = work.untag(tag, clone.id).await
        {
            return self.fail(index..index + 1, &stop);
        }
        work.note("waiting until DigitalOcean has created it, to delete it");
        Vec::new()
    }

    /// Waits until DigitalOcean has created a clone, and returns the clone if it has to leave. Then
    /// lets one more successor start, even after a timeout, because a create request that
    /// DigitalOcean refuses is better than an endless wait.
    async fn wait_until_created(&self, id: DropletId) -> Option<(usize, &PlannedDroplet)> {
        let request = || self.run.cloud.droplet(id);
        let is_created =
            |droplet: &Droplet| droplet.status != DropletStatus::New && !droplet.locked;
        let work = self.run.start();
        let created = work.wait_until_gone_or(self.run.spec.timing.boot, request, is_created).await;

        self.places.add_permits(1);
        if created == Ok(true) { self.find_leaving(id) } else { None }
    }

    async fn remove(&self, index: usize, clone: &PlannedDroplet) -> Results {
        let work = self.work(index);
        let observation = self.rollout.observation;
        let addition = observation.member(clone.droplet).filter(|member| member.is_being_added());
        let result = match addition.and_then(|it| tagged_clone(self.run, &it.droplet, observation))
        {
            Some(addition) => work.end(undo(&work, addition).await),
            None => remove_replaced(work, clone, observation).await,
        };
        vec![(index, result)]
    }
}

async fn undo(work: &DropletWork<'_>, addition: TaggedClone) -> DropletResult {
    work.set_leftover(Some(Leftover::Visible));
    let clone = creation::take_over(work, addition).await?;
    join::undo_addition(work, &clone).await
}
