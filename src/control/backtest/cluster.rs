//! A cluster without faults, as the policy sees it.

use jiff::Timestamp;

use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, DropletStatus, Health, Image, LoadBalancer, LoadBalancerId,
    Member, Membership, Observation, Price, Role, Size,
};

/// Returns an observation of a base droplet and its clones, all of them healthy.
pub fn observe(
    spec: &ClusterSpec,
    at: Timestamp,
    count: usize,
    price: Option<Price>,
) -> Observation {
    let load_balancer = LoadBalancer {
        id: LoadBalancerId(spec.load_balancer.clone()),
        name: spec.load_balancer.clone(),
        status: "active".to_owned(),
        membership: Membership::ByTag(spec.tag.clone()),
        forwards_http: true,
        nodes: 1,
        ..LoadBalancer::default()
    };
    let snapshot = Image { id: 0, name: spec.snapshot.clone(), ..Image::default() };
    Observation {
        members: (0..).take(count).map(|id| member(spec, id, at, price)).collect(),
        base: Some(DropletId(0)),
        load_balancer: Some(load_balancer),
        snapshot: Some(snapshot),
        ..Observation::empty(at)
    }
}

/// Returns a healthy droplet. The one with the id 0 is the base droplet.
pub(crate) fn member(
    spec: &ClusterSpec,
    id: u64,
    created_at: Timestamp,
    price: Option<Price>,
) -> Member {
    let role = if id == 0 { Role::Base } else { Role::Clone };
    let droplet = Droplet {
        id: DropletId(id),
        name: if id == 0 {
            spec.base_droplet.clone()
        } else {
            format!("{}{id:03}", spec.clone_prefix)
        },
        status: DropletStatus::Active,
        locked: false,
        created_at,
        size: Size { slug: String::new(), vcpus: 1, memory_mib: 1024, disk_gib: 25, price },
        region: String::new(),
        image: None,
        vpc: None,
        subnet: None,
        tags: vec![spec.tag.clone()],
        addresses: Vec::new(),
        has_volumes: false,
        is_from_marketplace: false,
        features: Vec::new(),
    };
    Member { health: Health::Healthy, ..Member::new(droplet, role, true) }
}
