//! A cluster that has too few droplets. Autoscaling may be about to add some, so these are notes.

use super::{Diagnosis, Topic};
use crate::model::cluster::{Metric, Observation, plural};
use crate::model::findings::Level;
use crate::model::policy::Policy;
use crate::model::policy::levels::OVERLOADED_PERCENT;

/// `policy` has the limits that are in force now.
pub(crate) fn check_capacity(observation: &Observation, policy: &Policy) -> Vec<Diagnosis> {
    let solution = how_to_grow(observation, policy);
    let note = |problem, consequence| {
        Diagnosis::new(Level::Info, Topic::Cluster, problem, consequence, solution.clone())
    };
    let mut notes = Vec::new();

    if let Some(cpu) = mean_cpu(observation)
        && cpu >= OVERLOADED_PERCENT
    {
        notes.push(note(
            format!("the cluster is overloaded, at {cpu:.0}% CPU"),
            "Work has to wait, and can fail.",
        ));
    }

    // If nothing serves, another check names the cause, which more droplets rarely cure.
    let serving = observation.serving().count();
    if (1..policy.min).contains(&serving) {
        let problem = format!(
            "the cluster has {}, but its minimum is {}",
            plural(serving, "serving droplet"),
            policy.min
        );
        notes.push(note(problem, "It has less reserve than you asked for."));
    }
    notes
}

fn mean_cpu(observation: &Observation) -> Option<f64> {
    let (reading, _) = observation.cluster_reading(Metric::Cpu)?;
    Some(reading.value)
}

fn how_to_grow(observation: &Observation, policy: &Policy) -> String {
    if observation.count() >= policy.max {
        return format!(
            "The maximum of {} is reached. Raise `max`, or use `dropscale limits`",
            policy.max
        );
    }
    "Run `dropscale up`. If autoscaling runs, `dropscale status` says what it waits for".to_owned()
}
