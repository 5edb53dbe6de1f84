//! Removes clones: mark as draining, detach, let connections end, shut down, delete. Until the shutdown, a
//! clone that turns out to be needed is attached again. After that the removal always continues: if it is interrupted, the
//! draining tag leads to the clone.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt::{Display, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future;
use serde::Serialize;
use tokio::sync::{Mutex as AsyncMutex, MutexGuard as AsyncMutexGuard};
use tokio::time::{Instant, sleep};

use crate::cloud::{ApiRequest, Cloud, CloudError, DropletAction};
use crate::cluster::{
    Cost, Droplet, DropletId, DropletStatus, FailureClass, Health, LoadBalancer, Member, Membership, Observation, Role,
    elapsed,
};
use crate::policy::{NotRemovable, Refusal, ScalingAction};
use crate::scaling::plan::{PlanContext, PlannedDroplet, PlannedDroplets, format_price, with_lock};
use crate::scaling::result::{Achievement, Done, DropletResult, HOW_TO_FINISH, Stop};
use crate::scaling::run::{Remains, Run, lock};
use crate::scaling::work::{DropletWork, TaggedClone};
use crate::scaling::{Change, OperationKind, Phase, Plan, Selection};

impl OperationKind {
    /// Removes clones.
    pub const DOWN: &'static Self = &Self {
        key: "down",
        name: "Scale-down",
        activity: "Scaling down",
        title: "Scale down",
        button: "remove",
        questions: ["Remove it?", "Remove them?"],
        direction: ScalingAction::Down,
        is_scaling: true,
        phases: &[
            Phase::Lock,
            Phase::Mark,
            Phase::Detach,
            Phase::Drain,
            Phase::Shutdown,
            Phase::Delete,
            Phase::Cleanup,
        ],
        request: |droplet| {
            Some(Change::Down(droplet.map_or(Selection::Count(1), |droplet| Selection::Droplets(vec![droplet]))))
        },
    };
}

pub const REMOVED: Achievement = Achievement::new(["was removed", "were removed"]);
/// The clone was to be removed, but is needed or protected.
pub const KEPT: Achievement = Achievement::new(["was kept", "were kept"]);
/// The operation ended before it worked on the clone.
const UNCHANGED: Achievement = Achievement::unfinished(["was not changed", "were not changed"]);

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

/// Plans to remove the selected clones, or as many as possible. Refuses if none can be removed.
pub fn plan(selection: &Selection, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, options, .. } = *context;
    observation.require_base(spec)?;
    let balancer = observation.require_load_balancer(spec)?;
    let failure = observation.mass_failure();
    if let Some(failure) = failure.filter(|_| !options.force) {
        return Err(Refusal::MassFailure(failure));
    }
    let targets: Vec<Option<DropletId>> = match selection {
        Selection::Count(count) => vec![None; *count],
        Selection::Droplets(ids) => ids.iter().copied().map(Some).collect(),
    };
    let (mut rest, mut clones, mut limit) = (Cow::Borrowed(observation), Vec::<&Member>::new(), None);
    for target in &targets {
        if let Some(previous) = clones.last() {
            rest.to_mut().members.retain(|member| member.droplet.id != previous.droplet.id);
        }
        match choose(*target, &PlanContext { observation: &rest, ..*context }).map(|clone| clone.droplet.id) {
            Ok(id) => clones.extend(observation.member(id)),
            Err(refusal) if clones.is_empty() => return Err(refusal),
            Err(refusal) => {
                limit = Some(refusal);
                break;
            }
        }
    }
    if clones.is_empty() {
        return Err(Refusal::NoClone { guests: observation.count_guests() });
    }
    let mut warnings = context.check_scaling()?;
    warnings.extend(failure.map(|failure| failure.to_string()));
    let is_current = |m: &&Member| m.role == Role::Clone && !observation.is_outdated(m, spec);
    if observation.kept_clone(spec).is_some() && observation.serving().filter(is_current).all(|m| clones.contains(&m)) {
        warnings.push("no droplet will run the version in use, because the base droplet runs another one".to_owned());
    }
    let (count, all) = (clones.len(), targets.len());
    warnings.extend(limit.as_ref().map(|limit| format!("only {count} of {all} clones can be removed: {limit}")));
    let count_after = context.count_staying() - clones.len();
    let marker = ApiRequest::add_tag("<marker>", "<base>");
    let removals = clones.iter().flat_map(|clone| removal_requests(clone.droplet.id, balancer));
    Ok(Plan {
        change: Change::Down(Selection::Droplets(clones.iter().map(|clone| clone.droplet.id).collect())),
        text: describe(&clones, count_after, context),
        count_after,
        warnings,
        requests: with_lock(marker.into_iter().chain([ApiRequest::create_tag("<log>")]).chain(removals)),
        droplets: PlannedDroplets::Existing { clones: clones.into_iter().map(PlannedDroplet::new).collect() },
        limit,
    })
}

/// Returns this clone, or the one that scaling down would choose.
fn choose<'a>(target: Option<DropletId>, context: &PlanContext<'a>) -> Result<&'a Member, Refusal> {
    let PlanContext { observation, spec, policy, options } = *context;
    let next = || observation.next_to_remove(spec, options.force);
    let none = || Refusal::NoClone { guests: observation.count_guests() };
    let clone = target.map_or_else(|| next().ok_or_else(none), |id| find_removable(id, context))?;
    // Automatic scaling only chooses a clone itself to replace it because it is unhealthy.
    let is_failing = clone.is_in_rotation() && clone.health == Health::Unhealthy;
    if target.is_some() && !options.force && !is_failing {
        return Err(Refusal::NotRemovable { name: clone.droplet.name.clone(), why: NotRemovable::NotFailing });
    }
    if clone.serves() && !observation.can_scale_down(clone.droplet.id, policy.min) {
        return Err(Refusal::AtMinimum { min: policy.min });
    }
    if !options.force
        && let Some(failure) = observation.mass_failure_without(clone.droplet.id)
    {
        return Err(Refusal::MassFailure(failure));
    }
    Ok(clone)
}

/// Returns the member with this id, if it may be removed.
fn find_removable<'a>(id: DropletId, context: &PlanContext<'a>) -> Result<&'a Member, Refusal> {
    let Some(member) = context.observation.member(id) else {
        return Err(Refusal::NotRemovable { name: format!("droplet {id}"), why: NotRemovable::Unknown });
    };
    let why = match member.role {
        Role::Base => NotRemovable::Base,
        Role::Guest => NotRemovable::Guest,
        Role::Clone if member.droplet.is_protected(context.spec) => NotRemovable::Protected,
        Role::Clone if member.droplet.draining().is_some() => NotRemovable::Draining,
        Role::Clone => return Ok(member),
    };
    Err(Refusal::NotRemovable { name: member.droplet.name.clone(), why })
}

fn describe(clones: &[&Member], count_after: usize, context: &PlanContext<'_>) -> String {
    let mut text = String::new();
    for clone in clones {
        let (droplet, cluster) = (&clone.droplet, &context.spec.name);
        let (name, id, price) = (&droplet.name, droplet.id, format_price(droplet.size.price));
        let what = describe_removal(clone);
        let _ = writeln!(text, "Remove clone {name} (id {id}, {price}) from cluster {cluster}. {what}");
    }
    let prices = Cost::sum(clones.iter().map(|clone| clone.droplet.size.price));
    text + &context.describe_total(count_after, -1.0, prices)
}

/// Describes what happens to a clone when it is removed.
fn describe_removal(clone: &Member) -> &'static str {
    match (clone.is_off(), clone.attached) {
        (false, true) => {
            "It leaves the load balancer, its connections end, and then it is shut down and deleted with its disk."
        }
        (false, false) => "It is not behind the load balancer. It is shut down and deleted with its disk.",
        (true, true) => "It is off. It leaves the load balancer and is deleted with its disk.",
        (true, false) => "It is off. It is deleted with its disk.",
    }
}

/// The requests that remove a clone, which may not exist yet.
pub fn removal_requests(id: impl Display + Serialize + Copy, balancer: &LoadBalancer) -> Vec<ApiRequest> {
    let mut requests = ApiRequest::add_tag("<draining>", id).to_vec();
    requests.extend([
        match &balancer.membership {
            Membership::ById => ApiRequest::detach(&balancer.id, &[id]),
            Membership::ByTag(tag) => ApiRequest::untag_droplet(tag, id),
        },
        ApiRequest::shut_down(id),
        ApiRequest::delete_droplet(id),
        ApiRequest::delete_tag("<draining>"),
    ]);
    requests
}

impl<C: Cloud> Run<C> {
    /// Removes the planned clones.
    pub async fn down(&self) -> Result<Vec<DropletResult>, Stop> {
        let start = self.start();
        let (observation, planned) = start.lock_cluster().await?;
        start.write_marker().await?;
        // Without it, only the log is incomplete.
        self.attempt(self.cloud.create_tag(self.log(&observation, planned.count_after))).await;
        let work = self.work_on(planned.existing().iter().map(|clone| (Some(clone.droplet), clone.name.clone())));
        // Tagged only when it is the clone's turn, because the time says since when it has been draining.
        let observation = &observation;
        let leave = |clone| move |work: &DropletWork<'_, C>| work.leaving(clone, observation);
        let clones = work.into_iter().zip(planned.existing()).map(|(work, clone)| (work, leave(clone)));
        let mut results = self.remove_all(clones).await;
        results.extend(planned.limit.map(|refusal| Err(refusal.into())));
        Ok(results)
    }

    /// Removes clones. They leave the load balancer one after another, until one fails for a reason that applies to the others as well.
    /// Their connections end at the same time.
    pub async fn remove_all<'a, L: FnOnce(&DropletWork<'a, C>) -> TaggedClone>(
        &self,
        clones: impl Iterator<Item = (DropletWork<'a, C>, L)>,
    ) -> Vec<DropletResult>
    where
        C: 'a,
    {
        let (started_at, turns, is_stopped) = (Instant::now(), &AsyncMutex::new(()), &AtomicBool::new(false));
        // After the cooldown autoscaling decides again, since the load may have risen.
        let is_automatic = !self.is_recovery() && !self.operation.is_requested();
        let removals = clones.map(|(work, leave)| async move {
            let turn = turns.lock().await;
            let clone = leave(&work);
            let is_outdated = is_automatic && started_at.elapsed() >= self.policy.scaling_interval;
            if is_stopped.load(Ordering::Relaxed) || is_outdated {
                return Ok(Done::new(&clone.name, UNCHANGED));
            }
            let result = work.end(work.remove(&clone, Some(turn)).await);
            let affects_others = match &result {
                Err(Stop::Refused(refusal)) if refusal.needs_clone() => {
                    // Only the first reason counts.
                    let _ = self.needs_clones.set(refusal.clone());
                    true
                }
                Err(Stop::Failed { class, .. }) => *class == FailureClass::Api,
                _ => false,
            };
            is_stopped.fetch_or(affects_others, Ordering::Relaxed);
            result
        });
        future::join_all(removals).await
    }
}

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
                Err(stop) => return Err(explain_unfinished(clone, stop)),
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
        self.enter(Phase::Detach);
        let observation = self.read_cluster().await?;
        self.check_minimum(&observation, clone.id)?;
        let balancer = observation.load_balancer.clone();
        let had_left = balancer.as_ref().is_some_and(|balancer| !balancer.has(clone.id));
        let is_intended = if self.run.is_release() {
            observation.member(clone.id).is_some_and(Member::is_off)
        } else {
            self.run.is_recovery() || self.run.operation.is_requested()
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
        self.enter(Phase::Drain);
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
        if droplet.status != DropletStatus::Off {
            self.shut_down(clone).await?;
        }
        self.delete(clone, balancer).await
    }

    /// Refuses if nothing serves by now, and a clone that an earlier operation has detached still could.
    async fn check_last_resort(&self, clone: &TaggedClone, droplet: &Droplet) -> Result<(), Stop> {
        if droplet.status != DropletStatus::Active || droplet.pending().is_some() {
            return Ok(());
        }
        let observation = self.read_cluster().await?;
        if observation.serving().next().is_none() && !self.was_shut_down(clone).await {
            return Err(Refusal::AtMinimum { min: self.run.policy.in_force(&observation).min }.into());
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

    /// Refuses if the clone is needed: others may have failed since the plan was made.
    fn check_minimum(&self, observation: &Observation, id: DropletId) -> Result<(), Refusal> {
        let Some(member) = observation.member(id) else { return Ok(()) };
        if self.may_serve(observation, member) {
            return self.check_others(observation, id);
        }
        let is_listed = observation.load_balancer.as_ref().is_some_and(|balancer| balancer.has(id));
        if is_listed { self.check_mass_failure(observation) } else { Ok(()) }
    }

    /// Refuses unless enough healthy droplets serve without this one.
    fn check_others(&self, observation: &Observation, id: DropletId) -> Result<(), Refusal> {
        let mut leaving = BTreeSet::from([id]);
        if self.run.is_release() {
            // They leave at the same time.
            leaving.extend(lock(&self.run.state).droplets());
        }
        let min = self.run.policy.in_force(observation).min;
        if !observation.can_spare_all(&leaving, min) {
            return Err(Refusal::AtMinimum { min });
        }
        self.check_mass_failure(observation)
    }

    /// While most droplets are failing, only manual operations may remove one, and a release that has replaced it by a healthy one.
    fn check_mass_failure(&self, observation: &Observation) -> Result<(), Refusal> {
        let is_manual = !self.run.is_recovery() && self.run.operation.is_requested();
        let is_allowed = is_manual || self.run.is_release();
        observation.mass_failure().filter(|_| !is_allowed).map_or(Ok(()), |failure| Err(Refusal::MassFailure(failure)))
    }

    /// Returns true if a droplet is serving, or may start to at any moment.
    fn may_serve(&self, observation: &Observation, member: &Member) -> bool {
        let (droplet, balancer) = (&member.droplet, observation.load_balancer.as_ref());
        // Lists are updated late, so the load balancer's own list counts as well.
        let is_listed = balancer.is_some_and(|balancer| balancer.has(droplet.id));
        let is_young = elapsed(droplet.created_at, observation.at) <= self.run.spec.timing.boot;
        if member.health == Health::Unhealthy {
            return false;
        }
        match (droplet.status, balancer.map(|balancer| &balancer.membership)) {
            (DropletStatus::Active, _) => member.attached || is_listed,
            (DropletStatus::New, Some(Membership::ByTag(tag))) => is_young && droplet.has_tag(tag),
            (DropletStatus::New, _) => is_young && is_listed,
            _ => false,
        }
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
    async fn was_shut_down(&self, clone: &TaggedClone) -> bool {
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
        let Some(balancer) = observation.load_balancer else {
            return Err(Stop::failed(FailureClass::Attach, "the load balancer is missing"));
        };
        self.check_lock().await?;
        match balancer.membership {
            Membership::ById if balancer.has(id) => Ok(()),
            _ if !balancer.has(id) && !has_detached => Err(Stop::failed(FailureClass::Attach, "it had left before")),
            Membership::ById => Ok(self.run.cloud.attach(&balancer.id, &[id]).await?),
            Membership::ByTag(tag) => Ok(self.run.cloud.tag_droplet(&tag, id).await?),
        }
    }
}

/// Adds to an error what remains of a clone that has left the load balancer.
fn explain_unfinished(clone: &TaggedClone, stop: Stop) -> Stop {
    let TaggedClone { id, name, tag, .. } = clone;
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
