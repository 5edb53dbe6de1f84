//! Reports when another process has ended a release, a pause or a detachment. These states are not
//! problems, so no other event would report their end.

use super::origins;
use crate::control::scaling::Kind;
use crate::control::worker::control_loop::event::{EventKind, MAX_LAG, NewEvent};
use crate::control::worker::control_loop::state::ClusterState;
use crate::control::worker::controller::evaluation::Evaluation;
use crate::model::cluster::{Task, advise, elapsed};
use crate::model::findings::{Finding, FindingKind};
use crate::model::release::describe_end_briefly;

/// Returns an event for each release, pause or detachment that has ended since `previous`, which is
/// the cluster's state before this evaluation.
pub fn find_ends(previous: &ClusterState, evaluation: &Evaluation) -> Vec<NewEvent> {
    let observation = &evaluation.observation;
    let Some(before) = previous.observation() else { return Vec::new() };
    let mut events = Vec::new();

    let was_releasing = before.releasing.is_some();
    if was_releasing && observation.releasing.is_none() && !has_run(previous, Kind::is_of_release) {
        let end = describe_end_briefly(observation, &previous.spec);
        let kind = EventKind::done_elsewhere(None, advise!("The release has ended: {}", end));
        events.push(NewEvent::from(kind).part_of(origins::release(observation)));
    }

    let has_pause_ended =
        previous.findings().iter().any(is_pause) && !evaluation.findings.iter().any(is_pause);
    if has_pause_ended && !has_run(previous, |kind| kind == Kind::Resume) {
        let text = "Autoscaling is no longer paused".to_owned();
        let kind = EventKind::FindingResolved { droplet: None, text: text.into() };
        let mut new_work =
            observation.work_records.iter().filter(|it| !before.work_records.contains(it));
        let resumption = new_work.rfind(|record| record.task == Task::Resume);
        events.push(NewEvent::from(kind).part_of(resumption.map(|record| record.nonce.clone())));
    }

    for finding in previous.findings() {
        if matches!(finding.kind, FindingKind::TakenOut)
            && let Some(member) = finding.droplet.and_then(|id| observation.member(id))
            && member.attached
            && !evaluation.findings.iter().any(|other| other.key() == finding.key())
            && !has_run(previous, Kind::is_of_release)
        {
            let text = format!("{} is behind the load balancer again", member.droplet.name);
            let kind = EventKind::FindingResolved { droplet: finding.droplet, text: text.into() };
            let operation = origins::return_since(before.at, member, observation);
            events.push(NewEvent::from(kind).part_of(operation));
        }
    }
    events
}

fn is_pause(finding: &Finding) -> bool {
    matches!(finding.kind, FindingKind::Paused { .. })
}

/// Returns true if an operation whose kind matches `is_wanted` is running in this process or has
/// just ended. Such an operation reports its own events.
fn has_run(state: &ClusterState, is_wanted: impl Fn(Kind) -> bool) -> bool {
    if state.running().is_some_and(|operation| is_wanted(operation.kind)) {
        return true;
    }

    let Some(observation) = state.observation() else { return false };
    let newest_first = state.events.iter().rev();
    let mut recent = newest_first.take_while(|event| elapsed(event.at, observation.at) <= MAX_LAG);
    recent.any(
        |event| matches!(&event.kind, EventKind::OperationEnded { kind, .. } if is_wanted(*kind)),
    )
}
