//! Adds clones in parallel. If one fails, the others continue. `droplet::join` has the steps for
//! each one.

use futures::future;
use tokio::sync::Semaphore;

use crate::compat::scaling as released;
use crate::control::scaling::droplet::join;
use crate::control::scaling::plan::{PlanContext, PlannedDroplets, format_price, with_lock};
use crate::control::scaling::result::{DropletResult, OperationError};
use crate::control::scaling::run::{DropletWork, Run, batch, lock};
use crate::control::scaling::{Change, OperationKind, Phase, Plan, PlanOptions};
use crate::io::cloud::{ApiRequest, DynCloud, NewDroplet};
use crate::model::cluster::{
    ClusterSpec, Cost, Droplet, Image, Intake, MAX_NEW_DROPLETS, Membership, Observation,
    OperationTag, UNPREPARED_TAG, elapsed, format_duration, free_clone_names,
};
use crate::model::findings::firewall_gaps;
use crate::model::policy::{Refusal, ScalingAction};

impl OperationKind {
    pub const UP: &'static Self = &Self {
        key: "up",
        name: "Scale-up",
        activity: "Scaling up",
        title: "Scale up",
        button: "add",
        questions: ["Add it?", "Add them?"],
        direction: ScalingAction::Up,
        is_scaling: true,
        phases: &[
            Phase::Lock,
            Phase::Create,
            Phase::Boot,
            Phase::Attach,
            Phase::Health,
            Phase::Cleanup,
        ],
        request: |_| Some(released::Change::Up(1)),
    };
}

/// Plans to add this many clones, or as many as possible. Refuses if none is possible.
pub fn plan(count: usize, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, .. } = context;
    let base = &observation.require_base(spec)?.droplet;
    let intake = observation.require_intake(spec)?;
    let being_created: Vec<String> =
        observation.being_created().map(|member| member.droplet.name.clone()).collect();
    if being_created.len() >= MAX_NEW_DROPLETS {
        return Err(Refusal::BeingCreated { droplets: being_created });
    }
    let (free, limit) =
        context.policy.free_places(observation.highest_clone_price(spec), 0, observation);
    if count.min(free) == 0 {
        return Err(limit);
    }
    let mut warnings = context.check_scaling()?;
    let taken = observation
        .members
        .iter()
        .map(|m| m.droplet.name.as_str())
        .chain([spec.base_droplet.as_str()]);
    let names: Vec<String> =
        free_clone_names(&spec.clone_prefix, taken).take(count.min(free)).collect();
    let placeholder = OperationTag::placeholder(observation.at);
    let new = names.iter().map(|name| {
        let mut new = new_droplet(observation, spec, base, name, &placeholder)?;
        new.tags.push("<log>".to_owned());
        Ok(new)
    });
    let new = new.collect::<Result<Vec<NewDroplet>, Refusal>>()?;
    let limit = (count > free).then_some(limit);
    warnings.extend(
        limit
            .as_ref()
            .map(|limit| format!("only {} of {count} clones can be added: {limit}", new.len())),
    );
    if intake
        .load_balancer()
        .and_then(|balancer| balancer.vpc.as_ref())
        .zip(new[0].vpc.as_ref())
        .is_some_and(|(a, b)| a != b)
    {
        warnings.push(
            "clones and load balancer are in different VPCs and may not reach each other"
                .to_owned(),
        );
    }
    warnings.extend(firewall_gaps(observation, spec).map(|gap| gap.text()));
    if !spec.clone.monitoring {
        warnings.push(
            "clones get no metrics agent, so their load and memory will be unknown".to_owned(),
        );
    }

    let additions = new.iter().flat_map(|new| addition_requests(new, intake, spec));
    let NewDroplet { size, region, .. } = new[0].clone();
    let image =
        observation.snapshot.as_ref().map(|snapshot| snapshot.name.clone()).unwrap_or_default();
    let price = observation.clone_price(spec);
    let count_after = context.count_staying() + new.len();
    let (clones, each) = if names.len() == 1 { ("clone", "") } else { ("clones", " each") };
    let preparation = observation.preparation_tag(spec).map_or_else(String::new, |_| {
        format!(" Allow {} for `clone.prepare`.", format_duration(observation.preparation_time()))
    });
    let text = format!(
        "Add {clones} {} to cluster {}: {size} in {region} from snapshot \
         {image}.{preparation}\nPrice: {}{each}. {}",
        names.join(", "),
        spec.name,
        format_price(price),
        context.describe_total(
            count_after,
            1.0,
            Cost::sum(std::iter::repeat_n(price, names.len()))
        ),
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
    let is_private =
        spec.clone.public_networking.map_or_else(|| base.is_private(), |is_public| !is_public);
    let mut tags = first_tags(observation, spec);
    tags.insert(
        tags.iter().position(|tag| *tag == spec.ownership_tag()).map_or(0, |at| at + 1),
        operation.pending(),
    );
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

/// Returns the tags that a clone has from its creation on, besides those of its operation.
pub fn first_tags(observation: &Observation, spec: &ClusterSpec) -> Vec<String> {
    let mut tags = vec![spec.tag.clone(), spec.ownership_tag()];
    tags.extend(spec.clone.extra_tags.iter().filter(|t| **t != spec.tag).cloned());
    let is_prepared = observation.preparation_tag(spec).is_some();
    tags.extend(is_prepared.then(|| UNPREPARED_TAG.to_owned()));
    if let Some(Membership::ByTag(tag)) =
        observation.load_balancer.as_ref().map(|balancer| &balancer.membership)
        && (is_prepared || !spec.clone.check.is_empty())
    {
        // It gets this tag after both.
        tags.retain(|other| other != tag);
    }
    tags
}

/// The requests that add a clone.
pub fn addition_requests(
    new: &NewDroplet,
    intake: Intake<'_>,
    spec: &ClusterSpec,
) -> Vec<ApiRequest> {
    let placeholder = |tag: &String| match OperationTag::parse_pending(tag) {
        Some(_) => "<pending>".to_owned(),
        None => tag.clone(),
    };
    let tags = new.tags.iter().map(placeholder).collect();
    let user_data = new
        .user_data
        .as_ref()
        .filter(|text| !text.is_empty())
        .map(|text| format!("<{} bytes>", text.len()));
    let mut requests =
        vec![ApiRequest::create_droplet(&NewDroplet { user_data, tags, ..new.clone() })];
    if new.tags.iter().any(|tag| tag == UNPREPARED_TAG) {
        requests.push(ApiRequest::untag_droplet(UNPREPARED_TAG, "<clone>"));
    }
    match intake {
        Intake::ById(balancer) => requests.push(ApiRequest::attach(&balancer.id, &["<clone>"])),
        Intake::ByTag(_, tag) if !new.tags.iter().any(|other| other == tag) => {
            requests.extend(ApiRequest::add_tag(tag, "<clone>"));
        }
        Intake::ByTag(..) | Intake::Jobs { .. } => {}
    }
    requests.extend(
        intake.project(spec).map(|project| ApiRequest::assign_to_project(project, "<clone>")),
    );
    requests.push(ApiRequest::delete_tag("<pending>"));
    requests
}

impl Run {
    /// Adds the planned clones.
    pub async fn up(&self) -> Result<Vec<DropletResult>, OperationError> {
        let (mut observation, mut planned) = self.lock_cluster().await?;
        self.write_cooldown_tag().await?;
        if elapsed(observation.at, self.cloud.clock().now()) > self.spec.timing.step_poll {
            // The API was slow, so the cluster may have changed. Ignore the cooldown: this
            // operation has just started it.
            observation = self.start().read_cluster().await?;
            planned =
                self.plan(&observation, PlanOptions { force: true, ..self.plan_options() })?;
        }
        let base = &observation.require_base(&self.spec).map_err(Refusal::from)?.droplet;
        let new = |(index, name): (usize, &String)| {
            let operation = self.operation_tag(index);
            let mut new = new_droplet(&observation, &self.spec, base, name, &operation)?;
            new.tags.push(self.record_tag(&observation, planned.count_after).clone());
            Ok((new, operation))
        };
        let new =
            planned.new_names().iter().enumerate().map(new).collect::<Result<Vec<_>, Refusal>>()?;
        let work = self.work_on(new.iter().map(|(new, _)| (None, new.name.clone())));
        let mut results =
            self.add_all(work, new, &self.spec.clone.fallback_sizes, &observation).await;
        results.extend(planned.limit.map(|refusal| Err(refusal.into())));
        Ok(results)
    }

    /// Adds these clones in parallel, as many at a time as DigitalOcean creates.
    pub async fn add_all(
        &self,
        work: Vec<DropletWork<'_>>,
        new: Vec<(NewDroplet, OperationTag)>,
        other_sizes: &[String],
        observation: &Observation,
    ) -> Vec<DropletResult> {
        let may_lack_cluster_tag = observation.leaves_by_tag(&self.spec);
        let places =
            &Semaphore::new(MAX_NEW_DROPLETS.saturating_sub(observation.being_created().count()));
        let additions = work.into_iter().zip(new).map(|(work, (new, operation))| async move {
            batch::wait_for_turn(&work, observation).await;
            let place = places.acquire().await.ok();
            let result = match self.check_creations() {
                Ok(()) => {
                    let addition =
                        join::add(&work, new, other_sizes, &operation, may_lack_cluster_tag);
                    batch::holding(&work, place, Box::pin(addition)).await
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
