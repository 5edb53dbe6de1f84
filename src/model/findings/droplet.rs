//! Finds what is wrong with one droplet, and the command that corrects it.

use std::time::Duration;

use super::{Finding, FindingKind, release};
use crate::model::cluster::{
    Absence, ClusterSpec, Droplet, DropletId, DropletStatus, Health, LoadBalancer, Member,
    Membership, Metric, Observation, OperationTag, Role, Stage, StuckDrain, elapsed,
};
use crate::model::policy::Policy;
use crate::model::release::deploy_command;
use crate::util::advice;

pub(super) fn check_droplet(
    member: &Member,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<Finding> {
    let droplet = &member.droplet;
    let is_drained = || {
        droplet.is_reported_idle(observation.at)
            || (member.is_off() && droplet.finishing().is_some())
    };
    let unfinished = match member.stage() {
        Stage::Finishing => {
            let fails_check =
                member.health == Health::Unhealthy && observation.may_be_frozen(member, spec);
            let frozen =
                fails_check.then(|| Finding::for_droplet(FindingKind::FailsCheck, droplet, false));
            return check_finishing(member, observation, spec).into_iter().chain(frozen).collect();
        }
        Stage::Creating | Stage::Abandoned if member.is_being_created(observation.at) => {
            let since = Duration::from_secs(elapsed(droplet.created_at, observation.at).as_secs());
            FindingKind::BeingCreated { since, usual: observation.creation_time }
        }
        _ if member.is_rolling() => FindingKind::LeftOut,
        Stage::Creating | Stage::Joining => FindingKind::PartlyCreated,
        Stage::Leaving | Stage::Abandoned if is_drained() => FindingKind::Drained,
        Stage::Leaving | Stage::Abandoned => FindingKind::PartlyRemoved,
        Stage::InService | Stage::Out(_) | Stage::Off => {
            return check_settled(member, observation, spec, policy);
        }
    };
    let is_interrupted = observation.lock().is_none();
    is_interrupted.then(|| Finding::for_droplet(unfinished, droplet, false)).into_iter().collect()
}

/// Checks a droplet that no operation works on.
fn check_settled(
    member: &Member,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<Finding> {
    let droplet = &member.droplet;
    let kinds = [
        foreign_operation_tag(droplet),
        check_serving(member, observation, spec),
        check_metrics(member, observation, spec),
        check_disk(member, policy),
        (member.role == Role::Guest).then_some(FindingKind::Guest),
        (observation.releasing.is_none() && observation.is_outdated(member, spec))
            .then_some(FindingKind::Outdated),
        has_other_version(member, observation, spec).then_some(FindingKind::BaseNotReplaced),
    ];
    let finding = |kind| {
        let is_useless = match kind {
            FindingKind::Off | FindingKind::NeverActive | FindingKind::Detached => true,
            // If most droplets fail the health check, the check itself may be wrong.
            FindingKind::Unhealthy | FindingKind::FailsCheck => {
                observation.mass_failure().is_none()
            }
            _ => false,
        };
        let is_removable = is_useless && member.role == Role::Clone && !droplet.is_protected(spec);
        Finding {
            command: command(&kind, member, observation),
            ..Finding::for_droplet(kind, droplet, is_removable)
        }
    };
    kinds.into_iter().flatten().map(finding).collect()
}

pub(super) fn check_disk(member: &Member, policy: &Policy) -> Option<FindingKind> {
    let percent = member.readings.get(&Metric::Disk)?.value;
    (percent >= policy.warn_disk?).then_some(FindingKind::DiskFull { percent })
}

fn check_finishing(
    member: &Member,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<Finding> {
    let (droplet, id, operation) =
        (&member.droplet, member.droplet.id, member.droplet.finishing()?);
    let Some(why) = observation.stuck_drain(member, spec) else {
        let since = Duration::from_secs(elapsed(operation.at, observation.at).as_secs());
        return Some(Finding::for_droplet(FindingKind::Finishing { since }, droplet, false));
    };
    let command = match why {
        StuckDrain::Kept => {
            format!("doctl compute droplet untag {id} --tag-name {}", operation.finishing())
        }
        _ => format!("doctl compute droplet-action power-off {id}"),
    };
    Some(Finding {
        command: Some(command),
        ..Finding::for_droplet(FindingKind::NotDrained(why), droplet, false)
    })
}

/// Returns the command that solves a droplet's problem. Droplets that dropscale does not manage
/// need `doctl`.
fn command(kind: &FindingKind, member: &Member, observation: &Observation) -> Option<String> {
    let (droplet, id) = (&member.droplet, member.droplet.id);
    let is_guest = member.role == Role::Guest;
    let dropscale = |command: &str| observation.command_for(command, droplet);
    let run = |line: &str| {
        advice::command(["run", "--on", &observation.argument_for(droplet), "--", line])
    };
    Some(match kind {
        _ if kind.is_out_of_service() && observation.may_run_rejected(member) => return None,
        FindingKind::Off if is_guest => power_on_command(id),
        FindingKind::Off => dropscale("power-on"),
        FindingKind::Detached if is_guest => {
            attach_command(observation.load_balancer.as_ref()?, id)
        }
        FindingKind::Untagged { tag } if observation.load_balancer.is_none() => {
            format!("doctl compute droplet tag {id} --tag-name {tag}")
        }
        FindingKind::BaseNotReplaced if observation.load_balancer.is_none() => return None,
        FindingKind::Detached | FindingKind::TakenOut | FindingKind::Untagged { .. } => {
            dropscale("attach")
        }
        FindingKind::Outdated => {
            deploy_command(observation.release.as_ref()?.in_use.image, observation)
        }
        FindingKind::BaseNotReplaced => {
            command(&FindingKind::Outdated, member, observation)? + " --retire-base"
        }
        FindingKind::Unhealthy => observation.load_balancer.as_ref()?.health_check_command(droplet),
        FindingKind::NoMetrics { silent_for: Some(_) } => run("sudo systemctl restart do-agent"),
        FindingKind::NoMetrics { silent_for: None } => run(Droplet::INSTALL_AGENT),
        FindingKind::ForeignOperationTag { tag } => {
            format!("doctl compute droplet untag {id} --tag-name {tag}")
        }
        FindingKind::DiskFull { .. } => dropscale("ssh"),
        FindingKind::Guest => dropscale("adopt"),
        _ => return None,
    })
}

/// Returns true for a base droplet that serves another version, unless there is more to say about
/// that.
fn has_other_version(member: &Member, observation: &Observation, spec: &ClusterSpec) -> bool {
    let is_other = member.role == Role::Base
        && observation.releasing.is_none()
        && observation.outdated_base().is_some();
    is_other
        && release::check_base(observation, spec)
            .or_else(|| release::check_served(observation, spec))
            .is_none()
}

/// Returns why a droplet gets no traffic.
pub(super) fn check_serving(
    member: &Member,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<FindingKind> {
    let age = elapsed(observation.booted_at(member), observation.at);
    let unhealthy = || {
        // A new droplet fails the check until it has booted.
        let is_failing = member.health == Health::Unhealthy
            && age > spec.timing.boot + spec.timing.health_known();
        let is_own_check = !spec.has_load_balancer() && !spec.clone.check.is_empty();
        is_failing.then_some(if is_own_check {
            FindingKind::FailsCheck
        } else {
            FindingKind::Unhealthy
        })
    };
    let detached = |kind| match &observation.load_balancer {
        Some(balancer) if !balancer.sends_to(&member.droplet) => Some(kind),
        None if spec.has_load_balancer() || !member.droplet.is_owned(spec) => unhealthy(),
        Some(_) | None => Some(FindingKind::Untagged { tag: spec.tag.clone() }),
    };
    match member.stage() {
        Stage::InService => unhealthy(),
        Stage::Off => Some(FindingKind::Off),
        Stage::Out(Absence::New) => (elapsed(member.droplet.created_at, observation.at)
            > spec.timing.boot)
            .then_some(FindingKind::NeverActive),
        Stage::Out(Absence::TakenOut) => detached(FindingKind::TakenOut),
        Stage::Out(Absence::Stray) => detached(FindingKind::Detached),
        Stage::Out(Absence::Rolling | Absence::UnknownStatus)
        | Stage::Creating
        | Stage::Joining
        | Stage::Finishing
        | Stage::Leaving
        | Stage::Abandoned => None,
    }
}

/// Checks whether the droplet's agent had stopped sending metrics when they were last fetched.
pub(super) fn check_metrics(
    member: &Member,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<FindingKind> {
    let droplet = &member.droplet;
    let max_silence = spec.timing.metrics_silent;
    let fetched_at = member.metrics_fetched_at?;
    let silent_for = member.last_sample.map(|at| elapsed(at, fetched_at));
    let age = elapsed(observation.booted_at(member), fetched_at);
    let is_silent = droplet.status == DropletStatus::Active
        && age > max_silence
        && silent_for.unwrap_or(age) > max_silence;
    is_silent.then_some(FindingKind::NoMetrics { silent_for })
}

/// Returns a leftover operation tag. Only call it for droplets without a running operation.
fn foreign_operation_tag(droplet: &Droplet) -> Option<FindingKind> {
    let tag = droplet.tags.iter().find(|tag| OperationTag::is_unfinished(tag))?.clone();
    Some(FindingKind::ForeignOperationTag { tag })
}

/// Returns the command that puts a droplet behind the load balancer.
pub(crate) fn attach_command(balancer: &LoadBalancer, id: DropletId) -> String {
    match &balancer.membership {
        Membership::ById => {
            format!("doctl compute load-balancer add-droplets {} --droplet-ids {id}", balancer.id)
        }
        Membership::ByTag(tag) => format!("doctl compute droplet tag {id} --tag-name {tag}"),
    }
}

/// Returns the command that powers a droplet on.
pub(crate) fn power_on_command(id: DropletId) -> String {
    format!("doctl compute droplet-action power-on {id}")
}
