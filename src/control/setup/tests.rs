//! What is proposed for different accounts.

use jiff::{SignedDuration, Timestamp};

use super::{Configured, InitOptions, Inventory, Proposal, ProposalError, Wanted, propose};
use crate::model::cluster::{
    Droplet, DropletId, Image, LoadBalancer, LoadBalancerId, Membership, ownership_tag,
};

fn droplet(id: u64, name: &str, tags: &[&str]) -> Droplet {
    Droplet {
        tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
        ..Droplet::example(id, name)
    }
}

fn balancer(name: &str, membership: Membership, members: &[u64]) -> LoadBalancer {
    LoadBalancer {
        id: LoadBalancerId(format!("id of {name}")),
        name: name.to_owned(),
        members: members.iter().map(|id| DropletId(*id)).collect(),
        ..LoadBalancer::example(membership)
    }
}

fn snapshot(id: u64, droplet: u64) -> Image {
    let name = format!("snapshot {id}");
    let regions = vec!["nyc3".to_owned()];
    let droplet = Some(DropletId(droplet));
    Image { id, name, regions, min_disk_gib: 25, droplet, ..Image::default() }
}

fn proposal(inventory: &Inventory) -> Proposal {
    propose(inventory, &InitOptions::default(), &Configured::default()).unwrap()
}

#[test]
fn the_droplets_behind_a_load_balancer_are_one_cluster() {
    let inventory = Inventory {
        droplets: vec![
            droplet(1, "db", &["production"]),
            Droplet { image: Some(snapshot(8, 3)), ..droplet(2, "app-1", &["production", "app"]) },
            droplet(3, "app-2", &["production", "app"]),
            droplet(4, "pool-x", &["k8s", "k8s:worker"]),
        ],
        load_balancers: vec![balancer("front", Membership::ById, &[2, 3])],
        snapshots: vec![snapshot(8, 3), snapshot(7, 1)],
        ..Inventory::default()
    };
    let found = proposal(&inventory);
    assert_eq!(
        (found.base.name.as_str(), found.others.len()),
        ("app-2", 1),
        "the one with a snapshot"
    );
    assert_eq!(found.tag, "app", "the database does not have this tag");
    assert_eq!(found.snapshot, Wanted::Found(inventory.snapshots[0].clone()));
    assert!(found.steps(false).is_empty(), "{:?}", found.steps(false));
}

#[test]
fn a_droplet_of_an_autoscale_pool_is_never_the_base() {
    let inventory = Inventory {
        droplets: vec![droplet(1, "pool-1", &["web"]), droplet(2, "web-1", &["web"])],
        load_balancers: vec![balancer("front", Membership::ById, &[1, 2])],
        snapshots: vec![snapshot(8, 1)],
        pool_members: vec![DropletId(1)],
        ..Inventory::default()
    };
    let found = proposal(&inventory);
    assert_eq!((found.base.name.as_str(), found.others.len()), ("web-1", 0));
    let options = InitOptions { base: Some("pool-1".to_owned()), ..InitOptions::default() };
    let error = propose(&inventory, &options, &Configured::default()).unwrap_err();
    assert_eq!(error, ProposalError::InPool("pool-1".to_owned()));
    let only_pool = Inventory { droplets: inventory.droplets[..1].to_vec(), ..inventory };
    assert_eq!(
        propose(&only_pool, &InitOptions::default(), &Configured::default()).unwrap_err(),
        error
    );
}

#[test]
fn a_tag_that_other_droplets_have_is_not_used() {
    let droplets = vec![droplet(1, "web-1", &["eu"]), droplet(2, "web-old", &["eu", "web"])];
    let inventory = Inventory { droplets, ..Inventory::default() };
    let options = InitOptions { base: Some("web-1".to_owned()), ..InitOptions::default() };
    let found = propose(&inventory, &options, &Configured::default()).unwrap();
    assert_eq!((found.tag.as_str(), found.clone_prefix.is_empty()), ("web-2", false));
}

#[test]
fn a_droplet_that_is_off_still_belongs_to_its_load_balancer() {
    let mut droplets = vec![droplet(1, "web-1", &["web"])];
    droplets[0].status = crate::model::cluster::DropletStatus::Off;
    let load_balancers = vec![balancer("web-lb", Membership::ByTag("web".to_owned()), &[])];
    let inventory = Inventory { droplets, load_balancers, ..Inventory::default() };
    assert_eq!(
        proposal(&inventory).load_balancer,
        Wanted::Found(inventory.load_balancers[0].clone())
    );
}

/// With another prefix, this machine and the one that created the clones would not respect each
/// other's locks.
#[test]
fn a_cluster_that_another_machine_manages_keeps_its_clone_prefix() {
    let clones = [ownership_tag("web:eu", "other"), ownership_tag("web", "node")];
    let droplets = vec![
        droplet(1, "web-1", &["web"]),
        droplet(2, "eu001", &[&clones[0]]),
        droplet(3, "node001", &["web", &clones[1]]),
    ];
    let load_balancers = vec![balancer("web-lb", Membership::ByTag("web".to_owned()), &[1, 3])];
    let found = proposal(&Inventory { droplets, load_balancers, ..Inventory::default() });
    assert_eq!((found.base.name.as_str(), found.clone_prefix.as_str()), ("web-1", "node"));
}

#[test]
fn clones_and_configured_clusters_are_never_the_base_of_another_one() {
    let clone = ownership_tag("web", "web");
    let droplets = vec![
        droplet(1, "web-1", &["web"]),
        droplet(2, "web001", &["web", &clone]),
        droplet(3, "db", &[]),
    ];
    let inventory = Inventory { droplets, ..Inventory::default() };
    let web = || vec!["web".to_owned()];
    let configured = Configured { names: web(), tags: web(), prefixes: web() };
    let propose = |base: Option<&str>| {
        let options = InitOptions { base: base.map(str::to_owned), ..InitOptions::default() };
        super::propose(&inventory, &options, &configured)
    };
    assert!(
        matches!(propose(None), Err(ProposalError::SeveralDroplets(found)) if found.len() == 1),
        "it must be chosen"
    );
    assert_eq!(propose(Some("web001")), Err(ProposalError::AlreadyConfigured("web".to_owned())));
    assert_eq!(propose(Some("db")).unwrap().tag, "db");
}

/// Returns the name of the snapshot that is used, and whether it has to be taken. The base droplet
/// has the ID 1, and its snapshots are named, with their ages in hours. Their IDs start at 1.
fn chosen_snapshot(droplets: Vec<Droplet>, snapshots: &[(&str, i64)]) -> (String, bool) {
    let at = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(10_000);
    let snapshots = snapshots.iter().zip(1..).map(|((name, hours), id)| Image {
        name: (*name).to_owned(),
        created_at: Some(at - SignedDuration::from_hours(*hours)),
        ..snapshot(id, 1)
    });
    let inventory =
        Inventory { droplets, snapshots: snapshots.collect(), at, ..Inventory::default() };
    let options = InitOptions {
        base: Some("1".to_owned()),
        tag: Some("web".to_owned()),
        ..InitOptions::default()
    };
    match propose(&inventory, &options, &Configured::default()).unwrap().snapshot {
        Wanted::Found(image) => (image.name, false),
        Wanted::Missing(name) => (name, true),
    }
}

#[test]
fn only_a_recent_snapshot_of_an_interrupted_setup_is_reused() {
    for (tags, existing, expected) in [
        (&["web"][..], ("web-snapshot", 12), ("web-snapshot", false)),
        (&["web"], ("web-snapshot-3", 12), ("web-snapshot-3", false)),
        (&["web"], ("web-snapshot", 25), ("web-snapshot-2", true)),
        (&["web"], ("before-upgrade", 1), ("web-snapshot", true)),
        (&[], ("web-snapshot", 1), ("web-snapshot-2", true)),
    ] {
        let (name, is_fresh) = chosen_snapshot(vec![droplet(1, "web-1", tags)], &[existing]);
        assert_eq!((name.as_str(), is_fresh), expected, "{tags:?} {existing:?}");
    }
}

#[test]
fn an_existing_cluster_keeps_the_snapshot_that_it_runs() {
    let snapshots = [("newest", 100), ("in-use", 900)];
    let from_snapshot = |droplet| Droplet { image: Some(snapshot(2, 1)), ..droplet };
    let base = || droplet(1, "web-1", &["web"]);
    let release = "dropscale-release:web:1:accepted:2:s-1vcpu-2gb:1:s-1vcpu-2gb";
    for (droplets, expected) in [
        (vec![base(), from_snapshot(droplet(2, "web001", &["web"]))], "in-use"),
        (vec![droplet(1, "web-1", &["web", release])], "in-use"),
        (vec![base(), from_snapshot(droplet(2, "staging", &[]))], "web-snapshot"),
        (vec![from_snapshot(base())], "web-snapshot"),
    ] {
        assert_eq!(chosen_snapshot(droplets, &snapshots).0, expected);
    }
}
