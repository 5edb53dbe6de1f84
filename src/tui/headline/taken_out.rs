//! The second row while a clone that a person has taken out is neither back nor deleted.

use super::Viewpoint;
use super::row::{Part, Priority, Row};
use crate::model::cluster::{Remedy, Role};
use crate::model::findings::{Finding, FindingKind};
use crate::util::amount::dollars;

/// Returns `None` if no clone is out. A base droplet is often out on purpose.
pub fn describe(viewpoint: Viewpoint<'_>) -> Option<Row> {
    let context = viewpoint.context;
    let is_waiting_clone = |finding: &&Finding| {
        let Some(member) = finding.droplet.and_then(|id| context.member(id)) else { return false };
        finding.kind == FindingKind::TakenOut
            && member.role == Role::Clone
            && !context.is_worked_on(member.droplet.id)
    };
    let clones: Vec<&Finding> = context.cluster.findings.iter().filter(is_waiting_clone).collect();
    let selected = clones.iter().find(|clone| clone.droplet == viewpoint.selected);
    let clone = selected.or(clones.first())?;

    let (text, costs) = match clones.len() {
        1 => (format!("{} is still out", clone.name), "costs"),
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
