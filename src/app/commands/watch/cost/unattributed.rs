//! Deleted droplets that may have belonged to a cluster, such as a base droplet that was replaced.
//! The invoice only has their names, so a sum without them is a lower bound.

use crate::app::program::console::{Style, safe};
use crate::app::program::subject::Subject;
use crate::io::cloud::Cloud;
use crate::model::cluster::{InvoiceItem, Observation, short_list};

/// Returns the names of the deleted droplets on the invoice that no cluster accounts for. If the
/// account cannot be listed, any droplet may have been deleted.
pub async fn find<'a>(
    invoice: &'a [InvoiceItem],
    observation: &Observation,
    subject: Subject<'_>,
) -> Vec<&'a str> {
    let Subject::Cluster(session) = subject else { return Vec::new() };
    let clusters = &session.config.clusters;

    let mut items: Vec<&InvoiceItem> = invoice
        .iter()
        .filter(|item| item.droplet.is_some_and(|id| observation.member(id).is_none()))
        .filter(|item| !clusters.iter().any(|cluster| item.was_member(&cluster.spec)))
        .collect();
    if items.is_empty() {
        return Vec::new();
    }

    let existing = subject.client().all_droplets().await.unwrap_or_default();
    let exists = |id| existing.iter().any(|droplet| droplet.id == id);
    items.retain(|item| !item.droplet.is_some_and(exists));
    items.into_iter().map(InvoiceItem::name).collect()
}

pub fn describe(names: &[&str], style: Style) -> String {
    if names.is_empty() {
        return String::new();
    }
    let names = safe(&short_list(names, |name| *name), style);
    format!("Droplets that may have belonged to the cluster are not included: {names}.\n")
}
