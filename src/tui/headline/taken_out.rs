//! The second row while a clone that a person has taken out is neither back nor deleted.

use std::time::Duration;

use jiff::Timestamp;

use super::Viewpoint;
use super::row::{Part, Priority, Row};
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::{Remedy, Role, elapsed};
use crate::model::findings::{Finding, FindingKind};
use crate::tui::format::age;
use crate::tui::view::Context;
use crate::util::amount::dollars;

/// How long a clone must be out before the duration is shown. Seconds would change too often.
const LEAST_TIME_OUT: Duration = Duration::from_secs(60);

/// Returns `None` if no clone is out. A base droplet is often out on purpose.
pub fn describe(viewpoint: Viewpoint<'_>) -> Option<Row> {
    let context = viewpoint.context;
    let is_waiting_clone = |finding: &&Finding| {
        let Some(member) = finding.droplet.and_then(|id| context.member(id)) else { return false };
        finding.kind == FindingKind::TakenOut
            && member.role == Role::Clone
            && !context.is_worked_on(member.droplet.id)
    };
    let clones: Vec<&Finding> =
        context.cluster.findings().iter().filter(is_waiting_clone).collect();
    let selected = clones.iter().find(|clone| clone.droplet == viewpoint.selected);
    let clone = selected.or(clones.first())?;

    let (text, costs) = match clones.len() {
        1 => (describe_only_clone(clone, context), "costs"),
        count => (format!("{count} clones are still out"), "cost"),
    };
    let mut row = Row::new(Part::new(Priority::Always, text));
    row.droplets = clones.iter().filter_map(|clone| clone.droplet).collect();
    if let Some(monthly) = clones.iter().map(|clone| clone.monthly()).sum::<Option<f64>>() {
        row.continue_with(Priority::High, format!(", and {costs} {}/mo", dollars(monthly)));
    }

    // A clone that may run a rejected version has no command that puts it back.
    let mut remedies = Vec::from_iter(clone.remedy());
    if clone.is_removable {
        remedies.extend(clone.droplet.map(Remedy::Replace));
    }
    let keys: Vec<_> = remedies.iter().filter_map(|remedy| context.key_for(remedy)).collect();
    row.add_right(viewpoint.offer(&keys, &row).unwrap_or_default());
    Some(row)
}

fn describe_only_clone(clone: &Finding, context: &Context) -> String {
    match taken_out_at(clone, context).map(|at| elapsed(at, context.now)) {
        Some(time) if time >= LEAST_TIME_OUT => {
            format!("{} has been out for {}", clone.name, age(time))
        }
        _ => format!("{} is still out", clone.name),
    }
}

/// Returns when the only clone that is out was taken out, at the latest. The tags of detaches
/// don't name their droplet, so the newest one counts. They expire after some hours, and then only
/// the process that took the clone out knows the time.
fn taken_out_at(clone: &Finding, context: &Context) -> Option<Timestamp> {
    let cluster = context.cluster;
    let detaches = cluster.observation()?.detach_records(&cluster.spec);
    if let Some(newest) = detaches.iter().rfind(|detach| !detach.is_of_base) {
        return Some(newest.at);
    }

    let is_detach = |event: &&Event| match &event.kind {
        EventKind::OperationEnded { kind, droplet, outcome: Outcome::Done(_) } => {
            *kind == Kind::Detach && *droplet == clone.droplet
        }
        _ => false,
    };
    Some(cluster.events.iter().rfind(is_detach)?.at)
}
