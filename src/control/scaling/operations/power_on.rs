//! Powers a droplet on. Unless it is outside the load balancer, this waits until it is healthy.

use crate::control::scaling::droplet::responses::watch_responses;
use crate::control::scaling::droplet::{ClusterKind, power};
use crate::control::scaling::plan::PlanContext;
use crate::control::scaling::result::{Done, DropletResult, OperationError, ResultText};
use crate::control::scaling::run::{LockMode, Run};
use crate::control::scaling::{Change, Occasion, Plan};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::DropletId;
use crate::model::findings::power_on_command;
use crate::model::policy::{NotChanged, Refusal};

const ON: ResultText = ResultText::new(["is on"; 2]);
const POWERED_ON: ResultText = ResultText::new(["was powered on"; 2]);

pub fn plan(id: DropletId, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let member = context.find_managed(id, |_| power_on_command(id))?;
    if !member.is_off() {
        return Err(Refusal::NotChanged { name: member.droplet.name.clone(), why: NotChanged::On });
    }
    context.check_unlocked()?;

    let text =
        format!("Power {} (id {id}) on. It was billed while it was off, too.", member.droplet.name);
    let mut plan =
        context.plan_one(Change::PowerOn(id), member, text, vec![ApiRequest::power_on(id)]);
    let mut outline =
        context.outline(&plan.change, format!("Power {} on.", context.name_of(member)));
    outline.price = Some("unchanged, because it is also billed while it is off".to_owned());
    plan.text.outline = Some(outline);

    plan.add_reservation_after_lock();
    plan.warnings.extend(context.observation.warn_of_version(member));
    Ok(plan)
}

pub async fn execute(run: &Run) -> Result<Vec<DropletResult>, OperationError> {
    run.work_on_one(async |work, observation, member| {
        power::request_power_on(work, member.droplet.id).await?;
        work.set_unchecked(Done::new(&member.droplet.name, POWERED_ON));

        let active = power::wait_until_on(work, &member.droplet, LockMode::Unlock).await?;
        let remark = ClusterKind::of(&run.spec).resume(work, &active, observation).await?;
        let errors = watch_responses(work, active.id, observation, Occasion::Cure).await?;
        Ok(Done::new(&member.droplet.name, ON).and(remark).and(errors))
    })
    .await
}
