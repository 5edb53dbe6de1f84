//! Notices when something else than dropscale takes the base droplet out of the load balancer, as
//! Terraform does when it resets the tags. No lasting tag marks a base droplet that is out on
//! purpose, so only the change shows the difference.

use std::time::Duration;

use jiff::Timestamp;

use super::Finding;
use crate::model::cluster::{
    Absence, Advice, ClusterSpec, DetachRecord, Membership, Observation, Remedy, Stage, advise,
    elapsed,
};
use crate::model::release::WaitingBase;

/// Lists can show a droplet in the load balancer for this long after `detach` has taken it out.
const LONGEST_STALE_READ: Duration = Duration::from_secs(120);

const TERRAFORM: &str = "Terraform removes tags unless the droplet has `ignore_changes = [tags]`";

#[derive(Clone, Copy, Default)]
pub(crate) enum BaseState {
    /// The base droplet has not been in the load balancer since the service started.
    #[default]
    Unseen,
    Attached {
        at: Timestamp,
    },
    Lost {
        attached_at: Timestamp,
    },
    /// `detach` or a release has taken the base droplet out on purpose.
    TakenOut,
}

impl BaseState {
    pub fn next(self, observation: &Observation, spec: &ClusterSpec) -> Self {
        let (Some(base), Some(balancer)) = (observation.base_member(), &observation.load_balancer)
        else {
            return self;
        };
        let stage = base.stage();
        if stage == Stage::InService {
            return Self::Attached { at: observation.at };
        }

        let attached_at = match self {
            Self::Attached { at } | Self::Lost { attached_at: at } => at,
            Self::Unseen | Self::TakenOut => Timestamp::MIN,
        };
        let explains = |detach: &DetachRecord| {
            let is_since = elapsed(detach.at, attached_at) <= LONGEST_STALE_READ;
            // A tag from 0.10.0 does not say which droplet was taken out, so its time has to fit.
            let is_at_loss = elapsed(attached_at, detach.at) <= LONGEST_STALE_READ;
            is_since && (detach.is_of_base || is_at_loss)
        };
        let is_meant = stage == Stage::Out(Absence::TakenOut)
            || WaitingBase::find(observation).is_some()
            || observation.detach_records(spec).iter().any(explains);
        if is_meant {
            return Self::TakenOut;
        }

        let has_lost_tag =
            matches!(self, Self::Attached { .. }) && balancer.membership != Membership::ById;
        // If other droplets only fail their check, the cause of the outage is elsewhere.
        let is_site_down = balancer.members.is_empty();
        let is_stray = stage == Stage::Out(Absence::Stray) && !balancer.has(base.droplet.id);
        if is_stray && (has_lost_tag || is_site_down) && !matches!(self, Self::TakenOut) {
            return Self::Lost { attached_at };
        }
        self
    }

    pub fn is_lost(self) -> bool {
        matches!(self, Self::Lost { .. })
    }
}

/// Describes a lost base droplet, given the finding that it is not behind the load balancer.
pub(crate) fn describe_lost_base(
    finding: &Finding,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Advice {
    let mut sentences = Vec::new();
    if observation.serving().next().is_none() {
        sentences.push("No droplet is serving".into());
    }
    sentences.push(finding.lasting_text());
    if let Some(id) = finding.droplet
        && !observation.leaves_by_tag(spec)
    {
        sentences.push(advise!(
            "If it should stay out, {} ends this alert",
            Remedy::Detach(id).in_shell()
        ));
    }
    sentences.push(TERRAFORM.into());
    Advice::join(sentences, ". ")
}
