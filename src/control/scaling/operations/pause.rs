//! Pauses autoscaling on every machine, or ends the pause. This needs no lock, so it also works
//! while the cluster is being scaled.

use crate::control::scaling::plan::PlanContext;
use crate::control::scaling::result::{Done, DropletResult, OperationError};
use crate::control::scaling::run::{Run, records};
use crate::control::scaling::{Change, Phase, Plan, PlannedDroplet, PlannedDroplets};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{Observation, Pause, SettingTerms, Task};
use crate::model::policy::{Refusal, Warnings};

/// Returns the tags of the other pauses, including expired ones and those that the base droplet has
/// lost.
fn replaced_pause_tags(
    pause: Option<Pause>,
    observation: &Observation,
    prefix: &str,
) -> Vec<String> {
    let all =
        observation.pauses.iter().chain(&observation.lost.pauses).map(|other| other.tag(prefix));
    all.filter(|tag| pause.is_none_or(|pause| pause.tag(prefix) != *tag)).collect()
}

/// Plans to start this pause, or to end the one that applies.
pub fn plan(pause: Option<Pause>, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, .. } = *context;
    // Ending a pause needs no base droplet, because pause tags stay in the account after the base
    // droplet is deleted.
    let mut requests = Vec::new();
    let base = if let Some(pause) = pause {
        let base = observation.require_base(spec)?;
        requests.extend(ApiRequest::add_tag(&pause.tag(&spec.clone_prefix), base.droplet.id));
        Some(base)
    } else {
        observation.base_member()
    };
    for tag in replaced_pause_tags(pause, observation, &spec.clone_prefix) {
        requests.push(ApiRequest::delete_tag(&tag));
    }

    let mut warnings = Warnings::default();
    if pause.is_some() && observation.releasing.is_some() {
        warnings.push(
            "a pause also holds the running release and its rollback, so a failing \
             version keeps serving"
                .to_owned(),
        );
    }

    let clones = base.into_iter().map(PlannedDroplet::new).collect();
    Ok(Plan {
        change: Change::Pause(pause),
        text: describe(pause, context).into(),
        droplets: PlannedDroplets::Existing { clones },
        count_after: context.count_staying(),
        warnings,
        requests,
        limit: None,
    })
}

fn describe(pause: Option<Pause>, context: &PlanContext<'_>) -> String {
    let PlanContext { observation, spec, policy, .. } = *context;
    match pause {
        Some(pause) => {
            let until = policy.schedule.format(pause.until);
            format!("No machine scales or releases cluster {} by itself until {until}.", spec.name)
        }
        None if observation.pause().is_none() => {
            format!("Autoscaling of cluster {} is not paused.", spec.name)
        }
        None => format!("Machines on which autoscaling is on scale cluster {} again.", spec.name),
    }
}

/// Writes the pause to the base droplet, and deletes the earlier ones.
pub async fn execute(
    run: &Run,
    pause: Option<Pause>,
) -> Result<Vec<DropletResult>, OperationError> {
    let work = run.start();
    work.enter(Phase::Cleanup);
    let observation = work.read_cluster().await?;

    let prefix = &run.spec.clone_prefix;
    if let Some(pause) = pause {
        let base = observation.require_base(&run.spec).map_err(Refusal::from)?.droplet.id;
        work.tag(&pause.tag(prefix), base).await?;
    }
    let old_tags = replaced_pause_tags(pause, &observation, prefix);
    for tag in &old_tags {
        work.change(|permit| permit.delete_tag(tag)).await?;
    }

    if let Some(Pause { until }) = pause {
        records::note_setting(run, Task::Pause, Some(SettingTerms { until, min: 0, max: 0 }));
    } else if !old_tags.is_empty() {
        records::note_setting(run, Task::Resume, None);
    }

    let text = match pause {
        Some(pause) => {
            format!(
                "Autoscaling is paused until {} on every machine",
                run.policy.schedule.format(pause.until)
            )
        }
        None => "Autoscaling is no longer paused".to_owned(),
    };
    Ok(vec![work.end(Ok(Done::sentence(text)))])
}
