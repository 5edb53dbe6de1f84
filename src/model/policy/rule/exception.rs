//! Two kinds of clones serve by exception: one that has joined without passing `clone.check`, and the one
//! beyond `max` beside a retired base droplet. If they do harm, they leave although a target wants them,
//! because a target only sees the load.

use crate::model::cluster::{ClusterSpec, Observation};
use crate::model::policy::evidence::diagnosis::{BeyondMaximum, LoadDiagnosis};
use crate::model::policy::{Policy, Reason, Rule};

/// Autoscaling leaves protected clones alone, and those that a release needs.
const NOT_REQUESTED: bool = false;

/// Names the clones that have to leave, as far as the minimum can spare them.
pub(super) fn reason_to_remove(
    rules: &[Rule],
    diagnosis: &LoadDiagnosis,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Option<Reason> {
    let serving = observation.serving().count();
    let spare = serving.saturating_sub(policy.min.max(1));
    if spare == 0 {
        return None;
    }

    let failing_ids = &observation.hook_results.failing_clones;
    let failing = observation
        .removable(spec, NOT_REQUESTED)
        .filter(|clone| clone.serves() && clone.is_unchecked())
        .filter(|clone| failing_ids.contains(&clone.droplet.id))
        .collect();
    let mut leaving = diagnosis.removals_for_hook(failing, rules, serving);
    leaving.truncate(spare.min(policy.max_step.unwrap_or(usize::MAX)));
    if !leaving.is_empty() {
        return Some(Reason::FailsHook {
            droplets: leaving.iter().map(|clone| clone.droplet.id).collect(),
            names: leaving.iter().map(|clone| clone.droplet.name.clone()).collect(),
        });
    }

    let Some(BeyondMaximum::MayCauseErrors(id)) = diagnosis.visitors.beyond_maximum else {
        return None;
    };
    let clone = observation.removable(spec, NOT_REQUESTED).find(|clone| clone.droplet.id == id)?;
    Some(Reason::HarmfulDroplet { droplet: clone.droplet.id, name: clone.droplet.name.clone() })
}
