//! Estimates the database connections of the whole cluster. The database's limit is unknown, so
//! the result is a note, and no reason to stop.

use std::net::SocketAddr;

use super::facts::Connections;
use super::{Facts, Finding, Topic};
use crate::util::amount::plural;

const CONSEQUENCE: &str = "If the database allows fewer, scaling up makes requests fail.";
const REMEDY: &str = "Check its connection limit, and use a pool or lower `max` if needed";

pub(crate) fn connection_notes(facts: &Facts, max_droplets: usize) -> Vec<Finding> {
    if max_droplets <= 1 {
        return Vec::new();
    }

    let mut notes = Vec::new();
    for (&server, connections) in &facts.database_connections {
        notes.push(Finding {
            topic: Topic::Connections,
            evidence: describe(server, connections, max_droplets),
            consequence: CONSEQUENCE.to_owned(),
            remedy: REMEDY.into(),
            danger: None,
        });
    }
    notes
}

fn describe(server: SocketAddr, connections: &Connections, max_droplets: usize) -> String {
    let database = match server.port() {
        5432 => "PostgreSQL",
        3306 => "MySQL",
        _ => "a managed database",
    };
    if connections.open == 0 {
        return format!(
            "found recently closed connections to {database} at {server}, so the maximum of \
             {max_droplets} droplets may open one for each request in progress"
        );
    }

    let uncounted = if connections.has_closed { ", plus short-lived ones" } else { "" };
    format!(
        "found {} to {database} at {server}, so the maximum of {max_droplets} droplets would open \
         about {}{uncounted}, and about {} beside a retired base droplet",
        plural(connections.open, "connection"),
        connections.open.saturating_mul(max_droplets),
        connections.open.saturating_mul(max_droplets + 1)
    )
}
