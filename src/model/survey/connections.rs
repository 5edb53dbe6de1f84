//! Estimates the database connections of the whole cluster. The database's limit is unknown, so
//! the result is a note, and no reason to stop.

use super::{Facts, Finding, Topic};
use crate::model::cluster::plural;

const CONSEQUENCE: &str = "If the database allows fewer, scaling up makes requests fail.";
const REMEDY: &str = "Check its connection limit, and use a pool or lower `max` if needed";

pub(crate) fn connection_notes(facts: &Facts, max_droplets: usize) -> Vec<Finding> {
    if max_droplets <= 1 {
        return Vec::new();
    }

    let mut notes = Vec::new();
    for (server, &count) in &facts.database_connections {
        let database = match server.port() {
            5432 => "PostgreSQL",
            3306 => "MySQL",
            _ => "a managed database",
        };
        let evidence = format!(
            "found {} to {database} at {server}, so the maximum of {max_droplets} droplets would \
             open about {}",
            plural(count, "connection"),
            count.saturating_mul(max_droplets)
        );
        notes.push(Finding {
            topic: Topic::Connections,
            evidence,
            consequence: CONSEQUENCE.to_owned(),
            remedy: REMEDY.to_owned(),
        });
    }
    notes
}
