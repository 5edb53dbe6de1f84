//! The operations that a stopped program leaves unfinished.

use crate::control::scaling::{Kind, OperationState, Outcome, Phase, how_to_check};
use crate::control::worker::{
    AppState, ClusterState, Command, EventKind, SeriesState, WaitingChange, cluster_flag,
};
use crate::model::cluster::{Advice, Member, PROTECT_TAG, ToAdvice, advise, short_list};
use crate::util::advice::{dropscale, tag_droplet};

/// Describes the operations that were running or waiting when the control loop was stopped.
pub fn unfinished(before: &AppState, after: &AppState) -> Vec<Advice> {
    let mut lines = Vec::new();
    for (cluster, stopped) in before.clusters.iter().zip(&after.clusters) {
        for check in cluster.checks() {
            let latest = find_again(check, after).unwrap_or(check);
            if latest.outcome.as_ref().is_some_and(Outcome::is_done) && !latest.is_unchecked() {
                continue;
            }
            if matches!(check.kind, Kind::Attach | Kind::PowerOn) {
                let advice = how_to_check().with_flags(&cluster_flag(before, cluster));
                lines.push(advise!("Stopped waiting for {}. {}", check.names().join(", "), advice));
            } else {
                // Its droplet still has to be put back.
                let shown = find_again(check, before).unwrap_or(check);
                lines.push(describe(shown, cluster, before));
            }
        }
        lines.extend(describe_series(cluster, stopped, before));
        let Some(operation) = cluster.running_change() else {
            lines.extend(describe_arrivals(cluster, before));
            continue;
        };
        let latest = find_again(operation, after).unwrap_or(operation);
        // A removal that was taken back ends as refused.
        if matches!(latest.outcome, None | Some(Outcome::Failed(_))) || latest.is_unchecked() {
            lines.push(describe(operation, cluster, before));
            lines.extend(warn_of_returning_clones(latest));
        }
    }
    lines.extend(not_carried_out(before, after));
    lines
}

/// Describes the step that a series was at, and how to go on with the droplets that are left.
fn describe_series(before: &ClusterState, after: &ClusterState, state: &AppState) -> Vec<Advice> {
    let step = before.running_series().and_then(SeriesState::running_step);
    let mut lines = Vec::from_iter(step.map(|step| describe(step, before, state)));

    let Some(latest) = &after.series else { return lines };
    let had_ended =
        before.series.as_ref().is_some_and(|it| it.number == latest.number && it.end.is_some());
    if !had_ended {
        // The step was interrupted, which the line above has said.
        lines.extend(describe_rest(after, None, state));
    }
    lines
}

/// Describes what is left of the series for whose end the interface has waited before it quit.
pub fn ended_series(state: &AppState) -> Vec<Advice> {
    let describe = |cluster: &ClusterState| {
        let problem = cluster.series.as_ref()?.end.as_ref()?.problem.clone();
        describe_rest(cluster, problem, state)
    };
    state.clusters.iter().filter_map(describe).collect()
}

/// Says what has gone wrong in the last series, and how to go on.
fn describe_rest(
    cluster: &ClusterState,
    problem: Option<Advice>,
    state: &AppState,
) -> Option<Advice> {
    let latest = cluster.series.as_ref()?;
    let observation = cluster.observation()?;

    // The series may not have had the time to report its last step.
    let mut series = latest.series.clone();
    series.sort_out_started(None);
    let mut sentences = Vec::from_iter(problem.map(Advice::capitalized));
    sentences.extend(series.describe_doubts().iter().map(ToAdvice::to_advice));
    sentences.extend(series.advise_on_rest(observation));
    if sentences.is_empty() || state.demo {
        return None;
    }

    let rest = Advice::join(sentences, ". ");
    let advice = advise!("The series in {} has stopped. {}", cluster.spec.name, rest);
    Some(advice.with_flags(&cluster_flag(state, cluster)))
}

fn find_again<'a>(operation: &OperationState, state: &'a AppState) -> Option<&'a OperationState> {
    let mut operations = state.clusters.iter().filter_map(|cluster| cluster.operation.as_deref());
    operations.find(|other| other.nonce == operation.nonce)
}

fn warn_of_returning_clones(operation: &OperationState) -> Vec<Advice> {
    let mut lines = Vec::new();
    for clone in &operation.clones {
        let was_returning = clone.phases.iter().any(|state| state.phase == Phase::Attach);
        if operation.kind == Kind::Down
            && was_returning
            && let Some(name) = &clone.name
            && let Some(id) = clone.droplet
        {
            let command = tag_droplet(id, PROTECT_TAG);
            lines.push(advise!("That may still remove {name}. To keep it, first give it the tag {PROTECT_TAG}: `{command}`"
            ));
        }
    }
    lines
}

fn describe(operation: &OperationState, cluster: &ClusterState, state: &AppState) -> Advice {
    let work = operation.describe_work();
    let phase = match operation.current() {
        Some(current) => format!(" ({})", operation.describe(current.phase)),
        None => String::new(),
    };

    let advice = advise(cluster, state);
    advise!("Unfinished in {}: {work}{phase}. {}", cluster.spec.name, advice)
}

/// Names the clones that are on their way after an operation of this program.
fn describe_arrivals(cluster: &ClusterState, state: &AppState) -> Option<Advice> {
    let clones: Vec<&Member> = cluster.observation()?.on_their_way().collect();
    if clones.is_empty() || cluster.operation.is_none() {
        return None;
    }
    let names = short_list(&clones, |clone| clone.droplet.name.clone());
    Some(advise!("Unfinished in {}: adding {names}. {}", cluster.spec.name, advise(cluster, state)))
}

fn advise(cluster: &ClusterState, state: &AppState) -> Advice {
    let advice = if state.demo {
        "The demo's cloud is gone".into()
    } else {
        advise!(
            "The next scaling operation will finish or undo this. To do it now, run {}",
            dropscale("doctor --fix")
        )
    };
    advice.with_flags(&cluster_flag(state, cluster))
}

/// Describes a change that has not reached the control loop.
pub fn not_sent(command: &Command, state: &AppState) -> Option<Advice> {
    let (cluster, change) = match command {
        Command::Run { cluster, operation } => (cluster, operation.kind().words().name),
        Command::Resize { cluster, resize: Some(resize) } => {
            (cluster, resize.change.kind().words().name)
        }
        Command::Replace { cluster, confirmed } => {
            (cluster, WaitingChange::Replacement(*confirmed).kind().words().name)
        }
        Command::Series { cluster, .. } => (cluster, "the series"),
        Command::PutBack { cluster, .. } => (cluster, "putting a clone back"),
        Command::Auto { cluster, on: true } => (cluster, "autoscaling"),
        _ => return None,
    };
    Some(not_started(change, &state.clusters.get(*cluster)?.spec.name))
}

fn not_started(change: &str, cluster: &str) -> Advice {
    advise!("Not started in {cluster}: {}", change.to_lowercase())
}

/// Describes the confirmed operations that were dropped between two states, and the pauses and
/// limits that were not written.
pub fn not_carried_out(before: &AppState, after: &AppState) -> Vec<Advice> {
    let clusters = before.clusters.iter().zip(&after.clusters);
    clusters.flat_map(|(before, after)| not_carried_out_in(before, after)).collect()
}

fn not_carried_out_in(before: &ClusterState, after: &ClusterState) -> Vec<Advice> {
    let known = before.events.last();
    let mut lines = Vec::new();
    for event in after.events.iter() {
        // A repeated event keeps its ID, and raises its count.
        let is_new = known.is_none_or(|known| (event.id, event.count) > (known.id, known.count));
        if !is_new {
            continue;
        }

        let cluster = &after.spec.name;
        match &event.kind {
            EventKind::OperationDropped(kind) => {
                lines.push(not_started(kind.words().name, cluster));
            }
            EventKind::OperationEnded { kind, outcome, .. }
                if kind.needs_no_lock() && !outcome.is_done() =>
            {
                lines.push(advise!(
                    "{} failed in {cluster}: {}",
                    kind.words().name,
                    outcome.text()
                ));
            }
            _ => {}
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::control::scaling::Kind;
    use crate::control::worker::Event;
    use crate::tui::fixtures::{Fixture, now};

    #[test]
    fn unfinished_operations_are_listed_with_the_command_that_finishes_them() {
        let fixture = || Fixture::new(3).scaling_up();
        let before = fixture().build();
        let mut after = fixture().build();
        let lines = unfinished(&before, &after);
        assert_eq!(
            lines,
            ["Unfinished in web: adding web003 (booting). The next scaling \
              operation will finish or undo this. To do it now, run `dropscale doctor --fix`"]
        );
        assert!(
            unfinished(&fixture().demo().build(), &after)[0]
                .plain()
                .contains("The demo's cloud is gone")
        );
        let mut stopped = fixture().build();
        let kind = EventKind::OperationDropped(Kind::Reboot);
        Arc::make_mut(&mut stopped.clusters[0].events).push(Event::new(u64::MAX, now(), kind));
        assert_eq!(unfinished(&before, &stopped)[1..], ["Not started in web: reboot"]);
        assert_eq!(unfinished(&stopped, &stopped).len(), 1);
        let mut finish = |outcome| {
            Arc::make_mut(after.clusters[0].operation.as_mut().unwrap()).outcome = Some(outcome);
            unfinished(&before, &after).len()
        };
        assert_eq!(finish(Outcome::Failed("stopped".into())), 1);
        assert_eq!(finish(Outcome::Done("".into())), 0);
        assert_eq!(unfinished(&Fixture::new(3).build(), &after), [""; 0]);
    }
}
