//! The operations that a stopped program leaves unfinished.

use crate::control::scaling::{OperationState, Outcome};
use crate::control::worker::{AppState, ClusterState, EventKind, cluster_flag};
use crate::util::advice::add_flags;

/// Describes the operations that were running or waiting when the control loop was stopped.
pub fn unfinished(before: &AppState, after: &AppState) -> Vec<String> {
    let mut lines = Vec::new();
    for cluster in &before.clusters {
        if let Some(operation) = cluster.running()
            && !has_succeeded(operation, after)
        {
            lines.push(describe(operation, cluster, before));
        }
    }
    for (cluster_before, cluster_after) in before.clusters.iter().zip(&after.clusters) {
        lines.extend(not_carried_out(cluster_before, cluster_after));
    }
    lines
}

fn has_succeeded(operation: &OperationState, state: &AppState) -> bool {
    let mut operations = state.clusters.iter().filter_map(|cluster| cluster.operation.as_ref());
    let Some(same) = operations.find(|other| other.nonce == operation.nonce) else { return false };
    same.outcome.as_ref().is_some_and(Outcome::is_done)
}

fn describe(operation: &OperationState, cluster: &ClusterState, state: &AppState) -> String {
    let activity = operation.kind.activity.to_lowercase();
    let names = operation.names().join(", ");
    let droplet = if names.is_empty() { String::new() } else { format!(", droplet {names}") };
    let phase = match operation.current() {
        Some(current) => format!(" ({})", operation.describe(current.phase)),
        None => String::new(),
    };

    let advice = if state.demo {
        "The demo's cloud is gone"
    } else {
        "The next scaling operation will finish or undo this. To do it now, run `dropscale \
         doctor --fix`"
    };
    let advice = add_flags(advice, &cluster_flag(state, cluster));
    format!("Unfinished: {activity} of {}{droplet}{phase}. {advice}", cluster.spec.name)
}

/// Describes the confirmed operations that were still waiting, and a pause that was cut short.
fn not_carried_out(before: &ClusterState, after: &ClusterState) -> Vec<String> {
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
                lines.push(format!("Not started: {} of {cluster}", kind.name.to_lowercase()));
            }
            EventKind::OperationEnded { kind, outcome: Outcome::Failed(why), .. }
                if kind.id().is_of_pause() =>
            {
                lines.push(format!("{} of {cluster} failed: {why}", kind.name));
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
    use crate::control::scaling::OperationKind;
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
            ["Unfinished: scaling up of web, droplet web003 (booting). The next scaling \
              operation will finish or undo this. To do it now, run `dropscale doctor --fix`"]
        );
        assert!(
            unfinished(&fixture().demo().build(), &after)[0].contains("The demo's cloud is gone")
        );
        let mut stopped = fixture().build();
        let kind = EventKind::OperationDropped(OperationKind::REBOOT);
        Arc::make_mut(&mut stopped.clusters[0].events).push(Event {
            id: u64::MAX,
            at: now(),
            kind,
            count: 1,
        });
        assert_eq!(unfinished(&before, &stopped)[1..], ["Not started: reboot of web"]);
        assert_eq!(unfinished(&stopped, &stopped).len(), 1);
        let mut finish = |outcome| {
            Arc::make_mut(after.clusters[0].operation.as_mut().unwrap()).outcome = Some(outcome);
            unfinished(&before, &after).len()
        };
        assert_eq!(finish(Outcome::Failed("stopped".to_owned())), 1);
        assert_eq!(finish(Outcome::Done(String::new())), 0);
        assert_eq!(unfinished(&Fixture::new(3).build(), &after), [""; 0]);
    }
}
