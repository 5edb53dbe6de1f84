//! Takes a droplet out of the load balancer, for example to debug it. It keeps running.

use crate::control::scaling::droplet::outside::{self, check_minimum, needs_protection};
use crate::control::scaling::plan::PlanContext;
use crate::control::scaling::result::{DropletResult, OperationError};
use crate::control::scaling::run::Run;
use crate::control::scaling::{Change, Plan};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{
    DETACHED_TAG, DropletId, LoadBalancer, Member, Membership, Observation, PROTECT_TAG, Role,
};
use crate::model::policy::{NotChanged, Refusal};

/// Plans to take this droplet out of the load balancer.
pub fn plan(id: DropletId, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, policy, .. } = *context;
    let balancer = observation.require_load_balancer(spec)?;
    let member = context.find_managed(id, |_| command(balancer, id))?;

    context.check_may_leave(member)?;
    if !member.attached && !balancer.has(id) {
        return Err(Refusal::NotChanged {
            name: member.droplet.name.clone(),
            why: NotChanged::Detached,
        });
    }
    check_minimum(id, observation, policy.min)?;
    context.check_unlocked()?;

    let mut requests = Vec::new();
    if needs_protection(member, spec) {
        requests.extend(ApiRequest::add_tag(DETACHED_TAG, id));
        requests.extend(ApiRequest::add_tag(PROTECT_TAG, id));
    }
    requests.push(request(balancer, id));

    let text = describe(member, balancer, observation);
    Ok(context.plan_one(Change::Detach(id), member, text, requests))
}

fn describe(member: &Member, balancer: &LoadBalancer, observation: &Observation) -> String {
    let droplet = &member.droplet;
    let mut sentences = vec![format!(
        "Take {} (id {}) out of {}. It keeps running and is still billed.",
        droplet.name, droplet.id, balancer.name
    )];
    if member.role == Role::Clone {
        sentences.push("dropscale does not remove it meanwhile.".to_owned());
    }
    if !observation.may_run_rejected(member) {
        let attach = observation.command_for("attach", droplet);
        sentences.push(format!("To put it back, run `{attach}`."));
    }
    sentences.join(" ")
}

pub fn request(balancer: &LoadBalancer, id: DropletId) -> ApiRequest {
    match &balancer.membership {
        Membership::ById => ApiRequest::detach(&balancer.id, &[id]),
        Membership::ByTag(tag) => ApiRequest::untag_droplet(tag, id),
    }
}

pub fn command(balancer: &LoadBalancer, id: DropletId) -> String {
    match &balancer.membership {
        Membership::ById => format!(
            "doctl compute load-balancer remove-droplets {} --droplet-ids {id}",
            balancer.id
        ),
        Membership::ByTag(tag) => format!("doctl compute droplet untag {id} --tag-name {tag}"),
    }
}

impl Run {
    /// Takes the planned droplet out of the load balancer.
    pub async fn detach(&self) -> Result<Vec<DropletResult>, OperationError> {
        self.work_on_one(async |work, _, member| outside::take_out(work, member).await).await
    }
}
