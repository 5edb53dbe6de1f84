//! Sets limits for a while, or ends them. They apply on every machine. This needs no lock, so that
//! it also works while the cluster is being scaled: each operation reads the limits again.

use crate::control::scaling::plan::PlanContext;
use crate::control::scaling::result::{Done, DropletResult, OperationError, ResultText};
use crate::control::scaling::run::{Run, records};
use crate::control::scaling::{Change, Phase, Plan};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{
    MAX_MEMBERS_BY_ID, Membership, Observation, SettingTerms, Task, TemporaryLimits,
};
use crate::model::policy::{Limits, Refusal};
use crate::util::amount::plural;

const SET: ResultText = ResultText::new(["apply on every machine"; 2]);
const ENDED: ResultText = ResultText::new(["have ended"; 2]);

const END_LIMITS: &str =
    "End the temporary limits, so that the configuration of each machine applies again.";

/// Plans to set these limits, or to end the ones that apply.
pub fn plan(limits: Option<TemporaryLimits>, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, .. } = *context;
    observation.require_known_tags()?;
    let base = observation.require_base(spec)?;

    let mut plan = context.plan_one(Change::Limit(limits), base, END_LIMITS.to_owned(), Vec::new());
    // Drop the lock requests that `plan_one` adds, because changing the limits needs no lock.
    plan.requests.clear();

    if let Some(limits) = limits {
        plan.text = describe(limits, context)?.into();
        plan.warnings.extend(warnings(limits, context));
        plan.requests.extend(ApiRequest::add_tag(&limits.tag(&spec.clone_prefix), base.droplet.id));
    }
    for tag in limit_tags(observation, &spec.clone_prefix) {
        plan.requests.push(ApiRequest::delete_tag(&tag));
    }
    Ok(plan)
}

/// Returns the tags of all temporary limits, including expired ones and those that the base droplet
/// has lost.
fn limit_tags(observation: &Observation, prefix: &str) -> Vec<String> {
    let all = observation.limits.iter().chain(&observation.lost.limits);
    all.map(|limits| limits.tag(prefix)).collect()
}

/// Describes new limits. Refuses if their minimum is above their maximum.
fn describe(limits: TemporaryLimits, context: &PlanContext<'_>) -> Result<String, Refusal> {
    let PlanContext { spec, policy, .. } = *context;
    let (min, max) = limits.or(policy.min, policy.max);
    if min > max {
        return Err(Refusal::ContradictoryLimits { min, max });
    }

    let droplets = if limits.min == TemporaryLimits::OPEN {
        format!("at most {}", plural(max, "droplet"))
    } else if limits.max == TemporaryLimits::OPEN {
        format!("at least {}", plural(min, "droplet"))
    } else if min == max {
        plural(max, "droplet")
    } else {
        format!("{min} to {max} droplets")
    };
    let until = policy.schedule.format(limits.until);
    Ok(format!(
        "Keep {droplets} in cluster {} until {until}, on every machine. Now it is {} to {}.",
        spec.name, policy.min, policy.max
    ))
}

/// Warns about whatever allows fewer droplets than these limits.
fn warnings(limits: TemporaryLimits, context: &PlanContext<'_>) -> Vec<String> {
    let PlanContext { observation, policy, .. } = *context;
    let mut warnings = Vec::new();
    if limits.max > policy.max
        && let Some(limit) = policy.max_monthly_cost
    {
        warnings.push(format!("the spending limit of ${limit}/mo still applies"));
    }

    // A limit that is not set is stored as 0, so this is the highest limit that is set.
    let in_cluster = limits.max.max(limits.min);
    let in_account = in_cluster + observation.other_droplets.unwrap_or_default();
    if let Some(limit) = observation.droplet_limit
        && limit < in_account as u64
    {
        warnings.push(format!("the account allows only {limit} droplets in total"));
    }
    if let Some(balancer) = &observation.load_balancer
        && balancer.membership == Membership::ById
        && in_cluster > MAX_MEMBERS_BY_ID
    {
        warnings.push(format!(
            "{} takes only {MAX_MEMBERS_BY_ID} droplets, unless it selects them by a tag",
            balancer.name
        ));
    }
    warnings
}

/// Writes the limits to the base droplet, and deletes the earlier ones.
pub async fn execute(
    run: &Run,
    limits: Option<TemporaryLimits>,
) -> Result<Vec<DropletResult>, OperationError> {
    let work = run.start();
    work.enter(Phase::Cleanup);
    let observation = work.read_cluster().await?;
    run.plan(&observation, run.plan_options())?;

    let prefix = &run.spec.clone_prefix;
    let mut old_tags = limit_tags(&observation, prefix);
    if let Some(limits) = limits {
        let base = observation.require_base(&run.spec).map_err(Refusal::from)?;
        let new_tag = limits.tag(prefix);
        work.tag(&new_tag, base.droplet.id).await?;
        old_tags.retain(|tag| *tag != new_tag);
    }
    for tag in &old_tags {
        work.change(|permit| permit.delete_tag(tag)).await?;
    }

    if let Some(TemporaryLimits { until, min, max, .. }) = limits {
        records::note_setting(run, Task::SetLimits, Some(SettingTerms { until, min, max }));
    } else if !old_tags.is_empty() {
        records::note_setting(run, Task::EndLimits, None);
    }

    Ok(vec![work.end(Ok(describe_limits(run, limits, &observation)))])
}

fn describe_limits(run: &Run, limits: Option<TemporaryLimits>, observation: &Observation) -> Done {
    let Some(TemporaryLimits { min, max, until, .. }) = limits else {
        let Limits { min, max } = run.policy.limits(observation.at);
        return Done::new("the temporary limits", ENDED)
            .and(Some(format!("here: min {min}, max {max}")));
    };
    Done::new(
        &format!(
            "the limits ({} until {})",
            Limits { min, max },
            run.policy.schedule.format(until)
        ),
        SET,
    )
}
