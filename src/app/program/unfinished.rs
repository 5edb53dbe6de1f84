//! The operations that a stopped program leaves unfinished.

use crate::control::scaling::{OperationState, Outcome};
use crate::control::worker::{AppState, ClusterState, EventKind, cluster_flag};
use crate::util::text::add_flags;

/// Describes the operations that were running or waiting when the worker was stopped.
pub fn unfinished(before: &AppState, after: &AppState) -> Vec<String> {
    let is_done = |operation: &OperationState| {
        let same = after
            .clusters
            .iter()
            .filter_map(|c| c.operation.as_ref())
            .find(|o| o.nonce == operation.nonce);
        same.and_then(|same| same.outcome.as_ref()).is_some_and(Outcome::is_done)
    };
    let line = |(cluster, operation): (&ClusterState, &OperationState)| {
        let what = operation.kind.activity.to_lowercase();
        let names = operation.names().join(", ");
        let droplet = if names.is_empty() { names } else { format!(", droplet {names}") };
        let phase = operation
            .current()
            .map_or_else(String::new, |phase| format!(" ({})", operation.describe(phase.phase)));
        let next = if before.demo {
            "The demo's cloud is gone"
        } else {
            "The next scaling operation will finish or undo this. To do it now, run `dropscale \
             doctor --fix`"
        };
        let next = add_flags(next, &cluster_flag(before, cluster));
        format!("Unfinished: {what} of {}{droplet}{phase}. {next}", cluster.spec.name)
    };
    let running = before.clusters.iter().filter_map(|cluster| Some((cluster, cluster.running()?)));
    let dropped = before
        .clusters
        .iter()
        .zip(&after.clusters)
        .flat_map(|(before, after)| not_started(before, after));
    running.filter(|(_, operation)| !is_done(operation)).map(line).chain(dropped).collect()
}

/// Describes the confirmed operations that were still waiting.
fn not_started(before: &ClusterState, after: &ClusterState) -> Vec<String> {
    let known = before.events.last().map(|event| (event.id, event.count));
    let new = after.events.iter().filter(|event| Some((event.id, event.count)) > known);
    let kinds = new.filter_map(|event| {
        if let EventKind::OperationDropped(kind) = event.kind { Some(kind) } else { None }
    });
    kinds
        .map(|kind| format!("Not started: {} of {}", kind.name.to_lowercase(), after.spec.name))
        .collect()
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
        let (before, mut after) = (fixture().build(), fixture().build());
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
