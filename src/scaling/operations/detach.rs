//! Takes a droplet out of the load balancer, for example to debug it. It keeps running. Scaling down first removes clones that get no
//! requests, so a clone is protected until it is put back.

use crate::cloud::{ApiRequest, Cloud};
use crate::cluster::{
    ClusterSpec, DETACHED_TAG, DropletId, Health, LoadBalancer, Member, Membership, Observation, PROTECT_TAG, Role,
};
use crate::policy::{NotChanged, Refusal, ScalingAction};
use crate::scaling::plan::PlanContext;
use crate::scaling::result::{Achievement, Done, DropletResult, Stop};
use crate::scaling::run::Run;
use crate::scaling::work::DropletWork;
use crate::scaling::{Change, OperationKind, Phase, Plan};

impl OperationKind {
    /// Takes a droplet out of the load balancer.
    pub const DETACH: &'static Self = &Self {
        key: "detach",
        name: "Detaching",
        activity: "Taking a droplet out of the load balancer",
        title: "Take out of the load balancer",
        button: "take out",
        questions: ["Take it out?"; 2],
        direction: ScalingAction::Down,
        is_scaling: false,
        phases: &[Phase::Lock, Phase::Mark, Phase::Detach],
        request: |droplet| droplet.map(Change::Detach),
    };
}

const DETACHED: Achievement = Achievement::new(["no longer gets requests"; 2]);

/// Plans to take this droplet out of the load balancer.
pub fn plan(id: DropletId, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, policy, .. } = *context;
    let balancer = observation.require_load_balancer(spec)?;
    let member = context.find_managed(id, |_| command(balancer, id))?;
    let refuse = |why| Err(Refusal::NotChanged { name: member.droplet.name.clone(), why });
    if member.role == Role::Base && balancer.selects(&spec.tag) {
        return refuse(NotChanged::NeedsTag { tag: spec.tag.clone() });
    }
    if !member.attached && !balancer.has(id) {
        return refuse(NotChanged::Detached);
    }
    check_minimum(id, observation, policy.min)?;
    context.check_unlocked()?;
    let name = &member.droplet.name;
    let protection = if member.role == Role::Clone { " dropscale does not remove it meanwhile." } else { "" };
    let text = format!(
        "Take {name} (id {id}) out of {}. It keeps running and is still billed.{protection} To put it back, run \
         `dropscale attach {name}`.",
        balancer.name
    );
    let detach = match &balancer.membership {
        Membership::ById => ApiRequest::detach(&balancer.id, &[id]),
        Membership::ByTag(tag) => ApiRequest::untag_droplet(tag, id),
    };
    let protect = needs_protection(member, context.spec).then_some([DETACHED_TAG, PROTECT_TAG]);
    let protect = protect.into_iter().flatten().flat_map(|tag| ApiRequest::add_tag(tag, id));
    Ok(context.plan_one(Change::Detach(id), member, text, protect.chain([detach]).collect()))
}

/// Refuses if the droplet is needed.
fn check_minimum(id: DropletId, observation: &Observation, min: usize) -> Result<(), Refusal> {
    // One that has lost the cluster's tag can still get requests.
    let is_listed = observation.load_balancer.as_ref().is_some_and(|balancer| balancer.has(id));
    let answers = |member: &Member| member.is_active() && member.health != Health::Unhealthy;
    let serves = observation.member(id).is_some_and(|member| answers(member) && (member.attached || is_listed));
    if serves && !observation.can_spare(id, min) { Err(Refusal::AtMinimum { min }) } else { Ok(()) }
}

/// Returns true if the protection is ours to add, and to remove later.
fn needs_protection(member: &Member, spec: &ClusterSpec) -> bool {
    member.role == Role::Clone && !member.droplet.is_protected(spec)
}

pub fn command(balancer: &LoadBalancer, id: DropletId) -> String {
    match &balancer.membership {
        Membership::ById => format!("doctl compute load-balancer remove-droplets {} --droplet-ids {id}", balancer.id),
        Membership::ByTag(tag) => format!("doctl compute droplet untag {id} --tag-name {tag}"),
    }
}

impl<C: Cloud> Run<C> {
    /// Takes the planned droplet out of the load balancer.
    pub async fn detach(&self) -> Result<Vec<DropletResult>, Stop> {
        self.work_on_one(async |work, _, member| work.take_out(member).await).await
    }
}

impl<C: Cloud> DropletWork<'_, C> {
    /// Keeps scaling from removing a clone while it is outside the load balancer.
    pub async fn protect_outside(&self, member: &Member) -> Result<(), Stop> {
        if needs_protection(member, &self.run.spec) {
            // In this order, the protection is always known to be ours.
            self.tag(DETACHED_TAG, member.droplet.id).await?;
            self.tag(PROTECT_TAG, member.droplet.id).await?;
        }
        Ok(())
    }

    pub async fn take_out(&self, member: &Member) -> DropletResult {
        let droplet = &member.droplet;
        self.enter(Phase::Mark);
        self.protect_outside(member).await?;
        self.enter(Phase::Detach);
        // Others may have failed since the plan was made.
        let observation = self.read_cluster().await?;
        let min = self.run.policy.in_force(&observation).min;
        if let Err(refusal) = check_minimum(droplet.id, &observation, min) {
            if needs_protection(member, &self.run.spec) {
                self.unprotect(droplet.id).await?;
            }
            return Err(refusal.into());
        }
        let balancer = observation.require_load_balancer(&self.run.spec).map_err(Refusal::from)?;
        self.detach(balancer, droplet.id).await?;
        Ok(Done::new(&droplet.name, DETACHED))
    }
}
