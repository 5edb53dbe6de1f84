//! Managed databases that let the base droplet connect, but not its clones.

use super::access::{ADMITTED_LATE, Peers};
use super::{Diagnosis, Topic};
use crate::model::cluster::Database;
use crate::model::findings::Level;

pub(super) fn check(database: &Database, peers: &Peers<'_>) -> Option<Diagnosis> {
    let Database { id, name, sources } = database;
    if peers.find_base(sources).is_none() || peers.are_clones_in(sources) {
        return None;
    }

    let (trusted, consequence) = match peers.find_balancer_tag(sources) {
        Some(tag) => (
            format!(
                "clones only by the tag {tag}, which they get when they join the load balancer"
            ),
            ADMITTED_LATE,
        ),
        None => {
            (format!("{}, but not its clones", peers.base.name), "Clones cannot connect to it.")
        }
    };
    let problem = format!("the database {name} trusts {trusted}");
    let tag = peers.tag_to_admit();
    let command = format!("doctl databases firewalls append {id} --rule tag:{tag}");
    let solution = format!("Trust them: `{}`", peers.with_tag_created(tag, &command));

    // A droplet may never connect from its reserved IP or over IPv6, so those only get a note.
    let is_certain =
        sources.iter().any(|source| source.names(peers.base) && !source.is_ipv6_range());
    let level = if is_certain { Level::Warning } else { Level::Info };
    Some(Diagnosis::new(level, Topic::BaseDroplet, problem, consequence, solution))
}
