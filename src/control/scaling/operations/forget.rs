//! Erases the learned limit on every machine. This needs no lock, just as writing that limit needs
//! none.

use crate::control::scaling::plan::PlanContext;
use crate::control::scaling::result::{Done, DropletResult, OperationError, ResultText};
use crate::control::scaling::run::{Run, records};
use crate::control::scaling::{Change, Phase, Plan};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{LimitReset, Task};
use crate::model::policy::Refusal;

const FORGOTTEN: ResultText = ResultText::new(["is forgotten"; 2]);

pub fn plan(context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, .. } = *context;
    observation.require_known_tags()?;
    let base = observation.require_base(spec)?;

    let prefix = &spec.clone_prefix;
    let reset = LimitReset { at: observation.at };
    let mut requests = Vec::from(ApiRequest::add_tag(&reset.tag(prefix), base.droplet.id));
    for limit in observation.learned_limits(spec) {
        requests.push(ApiRequest::delete_tag(&limit.tag(prefix)));
    }

    let text = format!(
        "Forget the learned limit of cluster {} on every machine. Autoscaling may then remove \
         droplets, and only learns a new limit from later samples.",
        spec.name
    );
    Ok(Plan { requests, ..context.plan_one(Change::ForgetLimit, base, text, Vec::new()) })
}

/// Records the time of the reset on the base droplet, and deletes the tags of learned limits.
pub async fn execute(run: &Run) -> Result<Vec<DropletResult>, OperationError> {
    let work = run.start();
    work.enter(Phase::Cleanup);
    let observation = work.read_cluster().await?;
    run.plan(&observation, run.plan_options())?;

    let prefix = &run.spec.clone_prefix;
    let base = observation.require_base(&run.spec).map_err(Refusal::from)?;
    work.tag(&LimitReset { at: observation.at }.tag(prefix), base.droplet.id).await?;
    for limit in observation.learned_limits(&run.spec) {
        let tag = limit.tag(prefix);
        work.change(|permit| permit.delete_tag(&tag)).await?;
    }
    records::note_setting(run, Task::ForgetLimit, None);

    Ok(vec![work.end(Ok(Done::new("the learned limit", FORGOTTEN)))])
}
