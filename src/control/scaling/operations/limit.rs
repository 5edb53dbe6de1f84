//! Sets limits for a while, or ends them. They apply on every machine. This needs no lock, so that
//! it also works while the cluster is being scaled: each operation reads the limits again.

use crate::control::scaling::plan::{PlanContext, UPGRADE_OTHERS};
use crate::control::scaling::result::{Done, DropletResult, OperationError, ResultText};
use crate::control::scaling::run::Run;
use crate::control::scaling::{Change, OperationKind, Phase, Plan};
use crate::io::cloud::{ApiRequest, DynCloud};
use crate::model::cluster::{MAX_MEMBERS_BY_ID, Membership, Observation, TemporaryLimits, plural};
use crate::model::policy::{Limits, Refusal, ScalingAction};

impl OperationKind {
    /// Sets limits for a while, or ends them.
    pub const LIMIT: &'static Self = &Self {
        key: "limits",
        name: "Change of the limits",
        activity: "Changing the limits",
        title: "Change the limits",
        button: "change",
        questions: ["Change them?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: false,
        phases: &[Phase::Cleanup],
        request: |_| None,
    };
}

const SET: ResultText = ResultText::new(["apply on every machine"; 2]);
const ENDED: ResultText = ResultText::new(["have ended"; 2]);

/// Plans to set these limits, or to end the ones that apply.
pub fn plan(limits: Option<TemporaryLimits>, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, policy, .. } = *context;
    observation.require_known_tags()?;
    let base = observation.require_base(spec)?;
    let text = match limits {
        Some(limits) => {
            let ((min, max), until) =
                (limits.or(policy.min, policy.max), policy.schedule.format(limits.until));
            let droplets = match (limits.min, limits.max) {
                _ if min > max => return Err(Refusal::ContradictoryLimits { min, max }),
                (TemporaryLimits::OPEN, _) => format!("at most {}", plural(max, "droplet")),
                (_, TemporaryLimits::OPEN) => format!("at least {}", plural(min, "droplet")),
                _ if min == max => plural(max, "droplet"),
                _ => format!("{min} to {max} droplets"),
            };
            format!(
                "Keep {droplets} in cluster {} until {until}, on every machine. Now it is {} to \
                 {}.",
                spec.name, policy.min, policy.max
            )
        }
        None => "End the temporary limits, so that the configuration of each machine applies \
                 again."
            .to_owned(),
    };
    let new = limits
        .iter()
        .flat_map(|limits| ApiRequest::add_tag(&limits.tag(&spec.clone_prefix), base.droplet.id));
    let old = observation
        .limits
        .iter()
        .chain(&observation.lost.limits)
        .map(|old| ApiRequest::delete_tag(&old.tag(&spec.clone_prefix)));
    let spending =
        policy.max_monthly_cost.filter(|_| limits.is_some_and(|limits| limits.max > policy.max));
    Ok(Plan {
        requests: new.chain(old).collect(),
        warnings: spending
            .map(|limit| format!("the spending limit of ${limit}/mo still applies"))
            .into_iter()
            .chain(
                limits
                    .into_iter()
                    .flat_map(|limits| lower_limits(limits.max.max(limits.min), observation)),
            )
            .chain(
                limits
                    .filter(|_| observation.limits.is_empty())
                    .map(|_| format!("{UPGRADE_OTHERS} may stop scaling under these limits")),
            )
            .collect(),
        ..context.plan_one(Change::Limit(limits), base, text, Vec::new())
    })
}

/// Warns about what allows fewer droplets than this.
fn lower_limits(count: usize, observation: &Observation) -> impl Iterator<Item = String> {
    let needed = count + observation.other_droplets.unwrap_or_default();
    let account = observation.droplet_limit.filter(|limit| *limit < needed as u64);
    let balancer = observation
        .load_balancer
        .as_ref()
        .filter(|balancer| balancer.membership == Membership::ById && count > MAX_MEMBERS_BY_ID);
    let warnings = [
        account.map(|limit| format!("the account allows only {limit} droplets in total")),
        balancer.map(|balancer| {
            format!(
                "{} takes only {MAX_MEMBERS_BY_ID} droplets, unless it selects them by a tag",
                balancer.name
            )
        }),
    ];
    warnings.into_iter().flatten()
}

impl Run {
    /// Writes the limits to the base droplet, and deletes the earlier ones.
    pub async fn limit(
        &self,
        limits: Option<TemporaryLimits>,
    ) -> Result<Vec<DropletResult>, OperationError> {
        let work = self.start();
        work.enter(Phase::Cleanup);
        let observation = work.read_cluster().await?;
        self.plan(&observation, self.plan_options())?;
        let prefix = &self.spec.clone_prefix;
        let tag = limits.map(|limits| limits.tag(prefix));
        if let Some(tag) = &tag {
            work.tag(tag, observation.require_base(&self.spec).map_err(Refusal::from)?.droplet.id)
                .await?;
        }
        for old in observation
            .limits
            .iter()
            .chain(&observation.lost.limits)
            .map(|old| old.tag(prefix))
            .filter(|old| Some(old) != tag.as_ref())
        {
            work.change(|| self.cloud.delete_tag(&old)).await?;
        }
        Ok(vec![work.end(Ok(self.describe_limits(limits, &observation)))])
    }

    fn describe_limits(&self, limits: Option<TemporaryLimits>, observation: &Observation) -> Done {
        let Some(TemporaryLimits { min, max, until, .. }) = limits else {
            let Limits { min, max } = self.policy.limits(observation.at);
            return Done::new("the temporary limits", ENDED)
                .and(Some(format!("here: min {min}, max {max}")));
        };
        Done::new(
            &format!("{} until {}", Limits { min, max }, self.policy.schedule.format(until)),
            SET,
        )
    }
}
