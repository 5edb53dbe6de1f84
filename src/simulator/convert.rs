//! Converts the resources of the simulation to those that the real client returns.

use jiff::Timestamp;

use super::balancer::PROJECT;
use super::{Balancer, LabelledSamples, State, World, droplet, size, world};
use crate::io::cloud::{ActionId, ActionStatus, DropletAction};
use crate::model::cluster::{
    Address, Droplet, DropletId, DropletStatus, HealthCheck, Image, InvoiceItem, LabelledSeries,
    LoadBalancer, LoadBalancerId, Membership, Price, Sample, Size,
};

/// Times of the API have whole seconds.
fn timestamp(ms: i64) -> Timestamp {
    Timestamp::from_second(ms.div_euclid(1000)).unwrap_or(Timestamp::UNIX_EPOCH)
}

pub fn to_size(size: size::Size) -> Size {
    Size {
        slug: size.slug.to_owned(),
        vcpus: size.vcpus,
        memory_mib: size.memory_mib,
        disk_gib: size.disk_gib,
        price: Some(Price { hourly: size.price_hourly, monthly: size.price_monthly }),
    }
}

pub fn to_image(image: &world::Image, base: world::BaseImage) -> Image {
    Image {
        id: image.id,
        name: image.name.clone(),
        distribution: Some(base.distribution().to_owned()),
        created_at: Some(timestamp(image.created_at_ms)),
        regions: vec![image.region.clone()],
        min_disk_gib: image.min_disk_gib,
        size_gb: Some(world::SNAPSHOT_GB),
        ..Image::default()
    }
}

pub fn to_invoice_item(charge: world::Charge) -> InvoiceItem {
    let until = timestamp(charge.until_ms);
    let world::Charge { droplet, uuid, description, amount, .. } = charge;
    InvoiceItem {
        droplet: droplet.map(DropletId),
        uuid,
        description,
        amount: Some(amount),
        until: Some(until),
    }
}

fn to_address((ip, public): (String, bool)) -> Address {
    Address { ip, public, netmask: (!public).then_some(droplet::NETMASK) }
}

pub fn to_droplet(droplet: &droplet::Droplet, world: &World) -> Droplet {
    let mut image = to_image(&world.droplet_image(droplet), world.base_image());
    let is_snapshot = world.images().iter().any(|snapshot| snapshot.id == image.id);
    image.is_public = !is_snapshot && world.base_image().slug().is_some();
    image.is_custom = !is_snapshot && !image.is_public;

    Droplet {
        id: DropletId(droplet.id),
        name: droplet.name.clone(),
        status: match droplet.state {
            State::New { .. } => DropletStatus::New,
            State::Active | State::ShuttingDown { .. } => DropletStatus::Active,
            State::Off | State::PoweringOn { .. } => DropletStatus::Off,
        },
        locked: world.shows_as_locked(droplet),
        created_at: timestamp(droplet.created_at_ms),
        size: to_size(droplet.size),
        region: droplet.region.clone(),
        image: Some(image),
        vpc: Some(droplet.vpc.clone()),
        subnet: droplet.subnet.clone(),
        tags: droplet.tags.iter().cloned().collect(),
        addresses: world.shown_addresses(droplet).into_iter().map(to_address).collect(),
        has_volumes: false,
        is_from_marketplace: false,
        features: droplet.features().iter().map(|feature| (*feature).to_owned()).collect(),
    }
}

pub fn to_load_balancer(balancer: &Balancer, world: &World) -> LoadBalancer {
    let (status, ip) = world.status_of(balancer);
    LoadBalancer {
        id: LoadBalancerId(balancer.id.clone()),
        name: balancer.name.clone(),
        status: status.to_owned(),
        ip: if ip.is_empty() { None } else { Some(ip.to_owned()) },
        region: balancer.region.clone(),
        vpc: Some(balancer.vpc.clone()),
        project: Some(PROJECT.to_owned()),
        membership: balancer.tag.clone().map_or(Membership::ById, Membership::ByTag),
        members: balancer.members.keys().map(|id| DropletId(*id)).collect(),
        forwards_http: !balancer.is_network,
        counts_some_requests: !balancer.is_network,
        is_network: balancer.is_network,
        has_sticky_sessions: false,
        certificate_ids: world.tls_settings(&balancer.id).certificate_id.into_iter().collect(),
        target_ports: [balancer.port].into(),
        created_at: Some(timestamp(balancer.created_at_ms)),
        nodes: 1,
        request_timeout: Some(super::balancer::IDLE_TIMEOUT),
        health_check: Some(Box::new(HealthCheck {
            protocol: if balancer.checks_ssh() { "tcp" } else { "http" }.to_owned(),
            port: balancer.health_port,
            path: balancer.health_path.clone(),
        })),
    }
}

pub fn to_droplet_action(action: &world::Action, now_ms: i64) -> DropletAction {
    let status = action.status(now_ms);
    let completed_at = if status == ActionStatus::Completed {
        action.completed_at_ms.map(timestamp)
    } else {
        None
    };
    DropletAction {
        id: ActionId(action.id),
        droplet: Some(DropletId(action.droplet)),
        kind: action.kind.to_owned(),
        status,
        started_at: timestamp(action.started_at_ms),
        completed_at,
    }
}

pub fn to_series(all: Vec<LabelledSamples>) -> Vec<LabelledSeries> {
    let sample = |(at, value)| Some(Sample { at: Timestamp::from_second(at).ok()?, value });
    let series = |(labels, samples): LabelledSamples| LabelledSeries {
        labels,
        samples: samples.into_iter().filter_map(sample).collect(),
    };
    all.into_iter().map(series).collect()
}
