//! Adds clones in parallel: create, boot, attach, wait for the health check, clean up. Each carries its own pending tag from
//! the create request until it is serving. If a step fails, the clone is detached and deleted, and the others continue.

use futures::future;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::cloud::{ApiRequest, Cloud, CloudError, CloudErrorKind, NewDroplet};
use crate::cluster::{
    ClusterSpec, Cost, Droplet, DropletId, FailureClass, Image, Intake, MAX_NEW_DROPLETS, Membership, Observation,
    OperationTag, Role, elapsed, free_clone_names,
};
use crate::findings::firewall_gaps;
use crate::policy::{NotRemovable, Refusal, ScalingAction};
use crate::scaling::jobs::FINISHING;
use crate::scaling::plan::{PlanContext, PlannedDroplets, format_price, with_lock};
use crate::scaling::removal::{KEPT, REMOVED};
use crate::scaling::result::{Achievement, Done, DropletResult, HOW_TO_FINISH, Stop};
use crate::scaling::run::{Remains, Run, lock};
use crate::scaling::work::{DropletWork, TaggedClone};
use crate::scaling::{Change, OperationKind, Phase, Plan, PlanOptions};

impl OperationKind {
    /// Adds clones.
    pub const UP: &'static Self = &Self {
        key: "up",
        name: "Scale-up",
        activity: "Scaling up",
        title: "Scale up",
        button: "add",
        questions: ["Add it?", "Add them?"],
        direction: ScalingAction::Up,
        is_scaling: true,
        phases: &[Phase::Lock, Phase::Create, Phase::Boot, Phase::Attach, Phase::Health, Phase::Cleanup],
        request: |_| Some(Change::Up(1)),
    };
}

const SERVING: Achievement = Achievement::new(["is serving", "are serving"]);

/// DigitalOcean has not created the clone yet. A later operation brings it into service.
const CREATING: Achievement = Achievement::unfinished([
    "is still being created, and will be put into service later",
    "are still being created, and will be put into service later",
]);

/// Plans to add this many clones, or as many as possible. Refuses if none is possible.
pub fn plan(count: usize, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, .. } = context;
    let base = &observation.require_base(spec)?.droplet;
    let intake = observation.require_intake(spec)?;
    let being_created: Vec<String> = observation.being_created().map(|member| member.droplet.name.clone()).collect();
    if being_created.len() >= MAX_NEW_DROPLETS {
        return Err(Refusal::BeingCreated { droplets: being_created });
    }
    let (free, limit) = context.policy.free_places(observation.highest_clone_price(spec), 0, observation);
    if count.min(free) == 0 {
        return Err(limit);
    }
    let mut warnings = context.check_scaling()?;
    let taken = observation.members.iter().map(|m| m.droplet.name.as_str()).chain([spec.base_droplet.as_str()]);
    let names: Vec<String> = free_clone_names(&spec.clone_prefix, taken).take(count.min(free)).collect();
    let placeholder = OperationTag::placeholder(observation.at);
    let new = names.iter().map(|name| {
        let mut new = new_droplet(observation, spec, base, name, &placeholder)?;
        new.tags.push("<log>".to_owned());
        Ok(new)
    });
    let new = new.collect::<Result<Vec<NewDroplet>, Refusal>>()?;
    let limit = (count > free).then_some(limit);
    warnings.extend(limit.as_ref().map(|limit| format!("only {} of {count} clones can be added: {limit}", new.len())));
    if intake
        .load_balancer()
        .and_then(|balancer| balancer.vpc.as_ref())
        .zip(new[0].vpc.as_ref())
        .is_some_and(|(a, b)| a != b)
    {
        warnings.push("clones and load balancer are in different VPCs and may not reach each other".to_owned());
    }
    warnings.extend(firewall_gaps(observation, spec).map(|gap| gap.text()));
    if !spec.clone.monitoring {
        warnings.push("clones get no metrics agent, so their load and memory will be unknown".to_owned());
    }

    let additions = new.iter().flat_map(|new| addition_requests(new, intake, spec));
    let NewDroplet { size, region, .. } = new[0].clone();
    let image = observation.snapshot.as_ref().map(|snapshot| snapshot.name.clone()).unwrap_or_default();
    let price = observation.clone_price(spec);
    let count_after = context.count_staying() + new.len();
    let (clones, each) = if names.len() == 1 { ("clone", "") } else { ("clones", " each") };
    let text = format!(
        "Add {clones} {} to cluster {}: {size} in {region} from snapshot {image}.\nPrice: {}{each}. {}",
        names.join(", "),
        spec.name,
        format_price(price),
        context.describe_total(count_after, 1.0, Cost::sum(std::iter::repeat_n(price, names.len()))),
    );
    Ok(Plan {
        change: Change::Up(names.len()),
        text,
        droplets: PlannedDroplets::New { names, size, region, image, price },
        count_after,
        warnings,
        requests: with_lock(ApiRequest::add_tag("<marker>", "<base>").into_iter().chain(additions)),
        limit,
    })
}

/// The droplet that scaling up creates: like the base droplet, except for what is configured.
pub fn new_droplet(
    observation: &Observation,
    spec: &ClusterSpec,
    base: &Droplet,
    name: &str,
    operation: &OperationTag,
) -> Result<NewDroplet, Refusal> {
    droplet_from(observation.require_snapshot(spec)?, observation, spec, base, name, operation)
}

/// Like [`new_droplet`], from this snapshot.
pub fn droplet_from(
    snapshot: &Image,
    observation: &Observation,
    spec: &ClusterSpec,
    base: &Droplet,
    name: &str,
    operation: &OperationTag,
) -> Result<NewDroplet, Refusal> {
    let region = spec.clone.region.clone().unwrap_or_else(|| base.region.clone());
    if !snapshot.regions.is_empty() && !snapshot.regions.contains(&region) {
        return Err(Refusal::SnapshotElsewhere { snapshot: snapshot.name.clone(), region });
    }
    let is_private = spec.clone.public_networking.map_or_else(|| base.is_private(), |is_public| !is_public);
    let mut tags = vec![spec.tag.clone(), spec.ownership_tag(), operation.pending()];
    tags.extend(spec.clone.extra_tags.iter().filter(|t| **t != spec.tag).cloned());
    if let Some(Membership::ByTag(tag)) = observation.load_balancer.as_ref().map(|balancer| &balancer.membership)
        && !spec.clone.check.is_empty()
    {
        // It gets this tag after the check.
        tags.retain(|other| other != tag);
    }
    Ok(NewDroplet {
        name: name.to_owned(),
        size: observation.clone_size(spec).unwrap_or(&base.size.slug).clone(),
        image: snapshot.id,
        vpc: spec.clone.vpc.clone().or_else(|| base.vpc.clone().filter(|_| region == base.region)),
        region,
        is_private,
        has_ipv6: !is_private && spec.clone.ipv6.unwrap_or_else(|| base.has_ipv6()),
        ssh_keys: spec.clone.ssh_keys.clone(),
        user_data: spec.clone.user_data.clone(),
        monitoring: spec.clone.monitoring,
        tags,
    })
}

/// The requests that add a clone.
pub fn addition_requests(new: &NewDroplet, intake: Intake<'_>, spec: &ClusterSpec) -> Vec<ApiRequest> {
    let placeholder = |tag: &String| match OperationTag::parse_pending(tag) {
        Some(_) => "<pending>".to_owned(),
        None => tag.clone(),
    };
    let tags = new.tags.iter().map(placeholder).collect();
    let user_data =
        new.user_data.as_ref().filter(|text| !text.is_empty()).map(|text| format!("<{} bytes>", text.len()));
    let mut requests = vec![ApiRequest::create_droplet(&NewDroplet { user_data, tags, ..new.clone() })];
    match intake {
        Intake::ById(balancer) => requests.push(ApiRequest::attach(&balancer.id, &["<clone>"])),
        Intake::ByTag(_, tag) if !new.tags.iter().any(|other| other == tag) => {
            requests.extend(ApiRequest::add_tag(tag, "<clone>"));
        }
        Intake::ByTag(..) | Intake::Jobs { .. } => {}
    }
    requests.extend(intake.project(spec).map(|project| ApiRequest::assign_to_project(project, "<clone>")));
    requests.push(ApiRequest::delete_tag("<pending>"));
    requests
}

impl<C: Cloud> Run<C> {
    /// Adds the planned clones.
    pub async fn up(&self) -> Result<Vec<DropletResult>, Stop> {
        let start = self.start();
        let (mut observation, mut planned) = start.lock_cluster().await?;
        start.write_marker().await?;
        if elapsed(observation.at, self.cloud.clock().now()) > self.spec.timing.step_poll {
            // The API was slow, so the cluster may have changed. Ignore the cooldown: this operation has just started it.
            observation = start.read_cluster().await?;
            planned = self.plan(&observation, PlanOptions { force: true, ..self.plan_options() })?;
        }
        let base = &observation.require_base(&self.spec).map_err(Refusal::from)?.droplet;
        let new = |(index, name): (usize, &String)| {
            let operation = self.operation_tag(index);
            let mut new = new_droplet(&observation, &self.spec, base, name, &operation)?;
            new.tags.push(self.record_tag(&observation, planned.count_after).clone());
            Ok((new, operation))
        };
        let new = planned.new_names().iter().enumerate().map(new).collect::<Result<Vec<_>, Refusal>>()?;
        let work = self.work_on(new.iter().map(|(new, _)| (None, new.name.clone())));
        let mut results = self.add_all(work, new, &self.spec.clone.fallback_sizes, &observation).await;
        results.extend(planned.limit.map(|refusal| Err(refusal.into())));
        Ok(results)
    }

    /// Adds these clones in parallel, as many at a time as DigitalOcean creates.
    pub async fn add_all(
        &self,
        work: Vec<DropletWork<'_, C>>,
        new: Vec<(NewDroplet, OperationTag)>,
        other_sizes: &[String],
        observation: &Observation,
    ) -> Vec<DropletResult> {
        let may_lack_cluster_tag = observation.leaves_by_tag(&self.spec);
        let places = &Semaphore::new(MAX_NEW_DROPLETS.saturating_sub(observation.being_created().count()));
        let additions = work.into_iter().zip(new).map(|(work, (new, operation))| async move {
            work.wait_for_turn(observation).await;
            let place = places.acquire().await.ok();
            let result = match self.check_creations() {
                Ok(()) => {
                    work.holding(place, Box::pin(work.add(new, other_sizes, &operation, may_lack_cluster_tag))).await
                }
                Err(refusal) => Err(refusal.into()),
            };
            work.end(result)
        });
        future::join_all(additions).await
    }

    /// Refuses to create another clone while DigitalOcean may still be creating as many as it can.
    fn check_creations(&self) -> Result<(), Refusal> {
        let state = lock(&self.state);
        let left = state.clones.iter().filter(|clone| clone.is_left_to_cloud());
        let droplets: Vec<String> = left.filter_map(|clone| clone.name.clone()).collect();
        if droplets.is_empty() { Ok(()) } else { Err(Refusal::BeingCreated { droplets }) }
    }
}

impl<C: Cloud> DropletWork<'_, C> {
    async fn add(
        &self,
        mut new: NewDroplet,
        other_sizes: &[String],
        operation: &OperationTag,
        may_lack_cluster_tag: bool,
    ) -> DropletResult {
        self.enter(Phase::Create);
        let size = new.size.clone();
        let id = self.create(&mut new, other_sizes, &operation.pending()).await?;
        self.set_droplet(id);
        let tag = operation.pending();
        let clone = TaggedClone { id, name: new.name, tag, since: operation.at, may_lack_cluster_tag };
        let done = self.bring_into_service(&clone).await?;
        let is_other_size = new.size != size;
        Ok(done
            .and(is_other_size.then(|| format!("as {}, because {size} is not available in {}", new.size, new.region))))
    }

    /// Sends the create request once for each size until one is available. Without a response, looks the droplet up by its
    /// pending tag instead of retrying.
    async fn create(&self, new: &mut NewDroplet, other_sizes: &[String], pending_tag: &str) -> Result<DropletId, Stop> {
        let mut other_sizes = other_sizes.iter();
        let error = loop {
            self.check_lock().await?;
            // If the operation is interrupted from here on, others may not see the droplet yet.
            self.set_remains(Some(Remains::Requested));
            match self.run.cloud.create_droplet(new).await {
                Ok(droplet) => {
                    self.set_remains(Some(Remains::Created(droplet.id)));
                    return Ok(droplet.id);
                }
                Err(error) if error.may_have_succeeded() => break error,
                Err(error) => {
                    self.set_remains(None);
                    let is_unavailable = error.kind == CloudErrorKind::SizeUnavailable;
                    let Some(size) = other_sizes.next().filter(|_| is_unavailable) else { return Err(error.into()) };
                    self.note(format!("{} is not available; trying {size}", new.size));
                    new.size.clone_from(size);
                }
            }
        };
        self.note(format!("{error}; checking whether the droplet was created"));
        // Other errors don't end the search: the droplet may exist and cost money.
        let found = |response: Result<Vec<Droplet>, CloudError>| match response {
            Err(error) if error.is_unauthorized() => Err(error),
            response => Ok(response.ok().filter(|droplets| !droplets.is_empty())),
        };
        let found = self.poll(self.run.spec.timing.create, || self.run.cloud.droplets(pending_tag), found).await?;
        self.set_remains(Some(Remains::Visible));
        // One request can create two droplets. Recovery finds the second one by its tag.
        let oldest = found.and_then(|droplets| droplets.into_iter().min_by_key(|d| (d.created_at, d.id)));
        oldest.inspect(|droplet| self.run.cloud.remember(droplet)).map(|droplet| droplet.id).ok_or_else(|| {
            let text =
                format!("{error}. No droplet was found. If it appears later, dropscale will finish or remove it");
            Stop::failed(FailureClass::Api, text)
        })
    }

    /// Brings a new clone into service, or removes it.
    pub async fn bring_into_service(&self, clone: &TaggedClone) -> DropletResult {
        match self.boot_and_attach(clone).await {
            Ok(done) => Ok(done),
            Err(Stop::Failed { class: FailureClass::Health, text }) if self.is_mass_failure().await => {
                self.finish_addition(clone).await;
                let why = "most droplets are failing and the health check itself may be wrong";
                let kept = Done::new(&clone.name, KEPT).and(Some(format!("{text}, but {why}")));
                // Overload does not explain that for workers. The backoff of this failure stops further additions.
                let is_failure = !self.run.spec.has_load_balancer() && !self.run.is_release();
                if is_failure { Err(Stop::failed(FailureClass::Health, kept.text())) } else { Ok(kept) }
            }
            // While the API fails, the state of the droplet is unknown and it cannot be removed.
            Err(stop @ Stop::Failed { class: FailureClass::Api, .. }) => Err(stop.and(HOW_TO_FINISH)),
            Err(stop) => Err(match (stop, self.undo_addition(clone).await) {
                (Stop::Refused(refusal), Ok(_)) => Stop::Refused(refusal),
                (stop, Ok(undone)) => stop.and(&undone.text()),
                (stop, Err(remains)) => stop.and(&remains.text()),
            }),
        }
    }

    async fn is_mass_failure(&self) -> bool {
        let observation = self.run.reader.lock().await.observer.read_with_health().await;
        observation.is_ok_and(|observation| observation.mass_failure().is_some())
    }

    async fn boot_and_attach(&self, clone: &TaggedClone) -> DropletResult {
        self.enter(Phase::Boot);
        let droplet = self.boot(clone).await;
        // Unless the API failed, we have seen the droplet or know that it is gone.
        if !matches!(droplet, Err(Stop::Failed { class: FailureClass::Api, .. })) {
            self.set_remains(Some(Remains::Visible));
        }
        let Some(droplet) = droplet? else {
            self.require_ours(clone).await?;
            self.hand_over(clone).await;
            return Ok(Done::new(&clone.name, CREATING));
        };
        let observation = self.read_cluster().await?;
        self.check_maximum(&observation, clone)?;
        let droplet = self.require_ours(clone).await?.unwrap_or(droplet);
        let intake = observation.require_intake(&self.run.spec).map_err(Refusal::from)?;
        let mut remark = Box::pin(self.join(intake, &droplet, &observation)).await?;
        if let Some(project) = intake.project(&self.run.spec)
            && !self.run.attempt(self.run.cloud.assign_to_project(project, clone.id)).await
            && self.run.spec.clone.project.is_some()
        {
            remark.get_or_insert_with(|| "it could not be moved to its project".to_owned());
        }
        self.finish_addition(clone).await;
        Ok(Done::new(&clone.name, SERVING).and(remark))
    }

    /// Reads a clone that is being added. Refuses if a person has disowned it, or if the operation has ended already: lists are
    /// updated late.
    pub async fn require_ours(&self, clone: &TaggedClone) -> Result<Option<Droplet>, Stop> {
        let Some(droplet) = self.read(|| self.run.cloud.droplet(clone.id)).await? else { return Ok(None) };
        let why = match droplet.role(&self.run.spec, self.run.base()) {
            Role::Clone if droplet.has_tag(&clone.tag) => return Ok(Some(droplet)),
            Role::Clone => NotRemovable::Untagged,
            _ => NotRemovable::Disowned,
        };
        Err(Refusal::NotRemovable { name: droplet.name, why }.into())
    }

    /// Refuses if there are too many clones: two controllers may have created one at the same time. Of the clones that are
    /// being added, the newest ones are removed. Guests do not count.
    fn check_maximum(&self, observation: &Observation, clone: &TaggedClone) -> Result<(), Stop> {
        let has_precedence = |id: DropletId, is_pending: bool| id != clone.id && !(is_pending && id > clone.id);
        let members = observation.members.iter().filter(|member| member.role != Role::Guest);
        let others = members.filter(|member| has_precedence(member.droplet.id, member.is_pending())).count();
        let max = self.run.policy.in_force(observation).max;
        if others >= max + observation.extra_places() {
            return Err(Refusal::AtMaximum { max, off: 0 }.into());
        }
        Ok(())
    }

    /// Removes the pending tag once DigitalOcean lists the new clone. Until then only this tag leads to it.
    async fn finish_addition(&self, clone: &TaggedClone) {
        self.enter(Phase::Cleanup);
        let was_listed =
            self.run.reader.lock().await.last.as_ref().is_some_and(|(_, seen)| seen.member(clone.id).is_some());
        let is_listed = async {
            while !was_listed
                && !self.read_cluster().await.is_ok_and(|observation| observation.member(clone.id).is_some())
            {
                sleep(self.run.spec.timing.step_poll).await;
            }
        };
        if timeout(Phase::Lock.deadline(&self.run.spec.timing), is_listed).await.is_err() {
            self.note("DigitalOcean does not list the clone yet");
        }
        if self.check_lock().await.is_ok() {
            self.delete_pending_tag(clone).await;
        }
    }

    /// Removes a clone that is not in service, or fails and says what remains.
    pub async fn undo_addition(&self, clone: &TaggedClone) -> DropletResult {
        let done = match self.remove_addition(clone).await {
            Ok(achievement) => Done::new(&clone.name, achievement),
            Err(Stop::Refused(refusal)) => {
                // It was protected or changed manually. From now on it is reported like any other clone.
                self.delete_pending_tag(clone).await;
                Done::new(&clone.name, KEPT).and(Some(refusal.to_string()))
            }
            Err(Stop::Failed { class, text }) => {
                let text = format!("{} (droplet {}) could not be removed: {text}", clone.name, clone.id);
                return Err(Stop::failed(class, text).and(HOW_TO_FINISH));
            }
        };
        self.set_remains(None);
        Ok(done)
    }

    /// Keeps the pending tag of a droplet that cannot be found: it may reappear. Unused tags are deleted later.
    async fn remove_addition(&self, clone: &TaggedClone) -> Result<Achievement, Stop> {
        let Some(droplet) = self.check_removable(clone).await? else { return Ok(REMOVED) };
        // It takes jobs as soon as it has booted, even if it fails its check.
        if self.may_have_jobs(&droplet) {
            if self.run.spec.lacks_drain() {
                return Err(Refusal::NoDrainCommand.into());
            }
            self.mark_finishing(&droplet).await?;
            return Ok(FINISHING);
        }
        self.enter(Phase::Detach);
        let observation = self.read_cluster().await?;
        if let Some(balancer) = &observation.load_balancer {
            self.detach(balancer, clone.id).await?;
        }
        self.with_fresh_reads(clone, self.delete(clone, observation.load_balancer.as_ref())).await?;
        self.enter(Phase::Cleanup);
        self.delete_pending_tag(clone).await;
        Ok(REMOVED)
    }

    /// Removes the pending tag. If one request created two droplets, the tag is the only trace of the other one and stays.
    pub async fn delete_pending_tag(&self, clone: &TaggedClone) {
        let tagged = self.run.cloud.droplets(&clone.tag).await;
        if tagged.is_ok_and(|droplets| droplets.iter().all(|d| d.id == clone.id)) {
            self.run.attempt(self.run.cloud.delete_tag(&clone.tag)).await;
        } else {
            self.run.attempt(self.run.cloud.untag_droplet(&clone.tag, clone.id)).await;
        }
    }
}
