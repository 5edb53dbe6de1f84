//! The droplets as they really are.

use std::collections::{BTreeMap, BTreeSet};

use dropscale::cluster::{OperationTag, RecordedReason, ScalingRecord};
use dropscale::simulator::{Droplet, World};
use jiff::Timestamp;

use super::super::queue_workers::passes_check;
use super::Checker;

/// A droplet after the last step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Seen {
    pub name: String,
    pub tags: BTreeSet<String>,
    pub status: &'static str,
    /// Whether it is behind the load balancer. A worker only needs the cluster's tag.
    pub attached: bool,
    /// Whether it responds to requests, which the load balancer notices later, or passes
    /// `clone.check`.
    pub answers: bool,
    /// Whether it was only added to try the health check.
    pub is_trial: bool,
    /// Its price in dollars.
    pub monthly: u32,
    pub image: u64,
}

impl Seen {
    pub fn has_operation(&self) -> bool {
        self.tags.iter().any(|tag| is_operation_tag(tag))
    }

    pub fn is_pending(&self) -> bool {
        self.tags.iter().any(|tag| OperationTag::parse_pending(tag).is_some())
    }

    pub fn is_finishing(&self) -> bool {
        self.tags.iter().any(|tag| is_finishing_tag(tag))
    }

    pub fn is_rebooting(&self) -> bool {
        self.tags.iter().any(|tag| is_reboot_tag(tag))
    }

    pub fn is_left_to_cloud(&self) -> bool {
        self.tags.iter().any(|tag| OperationTag::parse_adding(tag).is_some())
    }

    /// Returns true if it should get requests. An operation tag means nothing on a droplet that is
    /// not ours.
    pub fn is_in_rotation(&self, is_ours: bool) -> bool {
        self.attached && self.status == "active" && !(is_ours && self.has_operation())
    }
}

pub(super) fn is_operation_tag(tag: &str) -> bool {
    OperationTag::parse_pending(tag).is_some()
        || OperationTag::parse_draining(tag).is_some()
        || is_finishing_tag(tag)
}

pub(super) fn is_finishing_tag(tag: &str) -> bool {
    tag.starts_with("dropscale:finishing:")
}

pub(super) fn is_reboot_tag(tag: &str) -> bool {
    ["dropscale-rebooting", "dropscale-rolling"].contains(&tag)
}

pub(super) fn is_check_tag(tag: &str) -> bool {
    tag.starts_with("dropscale-check:")
}

pub(super) fn now_of(world: &World) -> Timestamp {
    Timestamp::from_millisecond(world.now_ms()).unwrap()
}

impl Checker {
    /// Returns the current droplets.
    pub(super) fn look_at(&self, world: &World) -> BTreeMap<u64, Seen> {
        let balancer = world
            .balancers()
            .iter()
            .find(|balancer| balancer.name == world.scenario().load_balancer.name);
        let see = |d: &Droplet| {
            let (attached, answers) = if self.has_jobs {
                let is_member = d.tags.contains(&self.spec.tag);
                (is_member, passes_check(d) && !(is_member && self.is_check_broken))
            } else {
                (
                    balancer.is_some_and(|balancer| balancer.members.contains_key(&d.id)),
                    d.is_ready(world.now_ms()),
                )
            };
            // Each machine that scales has one on the base droplet.
            let is_record =
                |tag: &str| tag.starts_with("dropscale-seen:") || tag.starts_with("dropscale-log:");
            let records = ScalingRecord::parse_all(
                &self.spec.clone_prefix,
                d.tags.iter().map(String::as_str),
            );
            let tags = d.tags.iter().filter(|tag| !is_record(tag)).cloned().collect();
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "whole dollars"
            )]
            let monthly = d.size.price_monthly as u32;
            Seen {
                name: d.name.clone(),
                tags,
                is_trial: records.iter().any(|it| it.reason == RecordedReason::word("trial")),
                status: d.status(),
                attached,
                answers,
                monthly,
                image: d.image,
            }
        };
        world.droplets().map(|d| (d.id, see(d))).collect()
    }
}
