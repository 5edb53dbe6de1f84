//! Powers a droplet on. If it is behind the load balancer, this waits until it is healthy.

use crate::cloud::{ApiRequest, Cloud, CloudError};
use crate::cluster::{Droplet, DropletId, DropletStatus, FailureClass, Member, Observation, format_duration};
use crate::findings::power_on_command;
use crate::policy::{NotChanged, Refusal, ScalingAction};
use crate::scaling::plan::PlanContext;
use crate::scaling::result::{Achievement, Done, DropletResult, Stop};
use crate::scaling::run::Run;
use crate::scaling::work::DropletWork;
use crate::scaling::{Change, OperationKind, Phase, Plan};

impl OperationKind {
    /// Powers a droplet on.
    pub const POWER_ON: &'static Self = &Self {
        key: "power_on",
        name: "Power-on",
        activity: "Powering a droplet on",
        title: "Power on",
        button: "power on",
        questions: ["Power it on?"; 2],
        direction: ScalingAction::Up,
        is_scaling: false,
        phases: &[Phase::Lock, Phase::Boot, Phase::Health],
        request: |droplet| droplet.map(Change::PowerOn),
    };
}

const ON: Achievement = Achievement::new(["is on"; 2]);

/// Plans to power this droplet on.
pub fn plan(id: DropletId, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let member = context.find_managed(id, |_| power_on_command(id))?;
    if !member.is_off() {
        return Err(Refusal::NotChanged { name: member.droplet.name.clone(), why: NotChanged::On });
    }
    context.check_unlocked()?;
    let text = format!("Power {} (id {id}) on. It was billed while it was off, too.", member.droplet.name);
    Ok(context.plan_one(Change::PowerOn(id), member, text, vec![ApiRequest::power_on(id)]))
}

impl<C: Cloud> Run<C> {
    /// Powers the planned droplet on.
    pub async fn power_on(&self) -> Result<Vec<DropletResult>, Stop> {
        self.work_on_one(async |work, observation, member| work.start_up(observation, member).await).await
    }
}

impl<C: Cloud> DropletWork<'_, C> {
    async fn start_up(&self, observation: &Observation, Member { droplet, .. }: &Member) -> DropletResult {
        let (Droplet { id, name, .. }, timing) = (droplet, &self.run.spec.timing);
        self.enter(Phase::Boot);
        // A second request does no harm.
        self.change(async || self.run.cloud.power_on(*id).await.map(|_| ())).await?;
        let is_active = |response: Result<Droplet, CloudError>| {
            response.map(|droplet| (droplet.status == DropletStatus::Active).then_some(droplet))
        };
        let active = self.poll(timing.boot, || self.run.cloud.droplet(*id), is_active).await?.ok_or_else(|| {
            Stop::failed(FailureClass::Boot, format!("{name} was not on within {}", format_duration(timing.boot)))
        })?;
        let done = Done::new(name, ON);
        if !self.run.spec.has_load_balancer() {
            return Ok(done);
        }
        let Some(balancer) = observation.load_balancer.as_ref().filter(|balancer| balancer.sends_to(&active)) else {
            let text = format!("to put it behind the load balancer, run `dropscale attach {name}`");
            return Ok(done.and(Some(text)));
        };
        self.enter(Phase::Health);
        Ok(done.and(self.wait_for_health(balancer, &active, observation).await?))
    }
}
