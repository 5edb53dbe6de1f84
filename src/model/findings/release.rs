//! What is wrong with the versions of a cluster, and with the state on its base droplet.

use std::time::Duration;

use super::{FindingKind, Level};
use crate::model::cluster::{
    Backoff, ClusterSpec, FailureClass, Observation, Role, elapsed, format_time_left,
};
use crate::model::policy::{Limits, Policy};
use crate::model::release::{
    Blockage, Deployment, NextStep, Rollout, command_to_retire_base, deploy_command, next_step,
};

/// After this many unhealthy clones in a row, their version is the suspect.
const SUSPICIOUS_FAILURES: u32 = 3;

/// A problem with a release, or with state that the base droplet has lost.
#[derive(Debug, Clone, PartialEq)]
#[expect(missing_docs, reason = "`what` says what each variant means")]
pub enum ReleaseFinding {
    Blocked(Blockage),
    BaseServesRejected { base: String, version: String, command: Option<String> },
    NotServed { version: String, command: String },
    ClonesFail { version: String, command: &'static str },
    TagsLost,
    VersionLost { version: String, command: String, configured: Option<String> },
    PauseLost { remaining: Duration },
    LimitsLost { limits: Limits },
}

/// Finds these problems, and a running release.
pub(super) fn check(
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<FindingKind> {
    let rollout = Rollout::running(observation, spec, policy);
    // A release that retires the base droplet is about to solve that.
    let base = check_base(observation, spec)
        .filter(|_| !rollout.as_ref().is_some_and(Rollout::must_retire_base));
    let step = match next_step(observation, spec, policy, None) {
        NextStep::Blocked(blockage) if observation.releasing.is_some() => {
            Some(ReleaseFinding::Blocked(blockage))
        }
        NextStep::Ended if base.is_none() => check_served(observation, spec),
        _ => None,
    };
    let running = rollout.map(|rollout| {
        let clones = || observation.members.iter().filter(|member| member.role == Role::Clone);
        let new = clones().filter(|clone| rollout.has_target(clone)).count();
        FindingKind::Releasing {
            snapshot: observation.version_name(rollout.target()),
            new,
            all: clones().count(),
        }
    });
    step.into_iter()
        .chain(base)
        .chain(check_new_clones(observation, spec))
        .chain(check_lost(observation))
        .map(FindingKind::Release)
        .chain(running)
        .collect()
}

/// Finds a base droplet that serves a version which was rejected or rolled back.
pub(super) fn check_base(observation: &Observation, spec: &ClusterSpec) -> Option<ReleaseFinding> {
    let base = observation.outdated_base().filter(|base| observation.runs_rejected(base))?;
    Some(ReleaseFinding::BaseServesRejected {
        base: base.droplet.name.clone(),
        version: observation.image_name(observation.base_image()?),
        command: command_to_retire_base(observation, spec),
    })
}

/// Finds a version in use that no droplet serves.
pub(super) fn check_served(
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<ReleaseFinding> {
    let in_use = observation.outdated_base().and(observation.release.as_ref())?.in_use.image;
    observation.kept_clone(spec).is_none().then(|| ReleaseFinding::NotServed {
        version: observation.image_name(in_use),
        command: deploy_command(in_use, observation),
    })
}

/// Finds an accepted version whose clones do not work. Scaling keeps trying, because the cause may
/// be elsewhere, such as a database.
fn check_new_clones(observation: &Observation, spec: &ClusterSpec) -> Option<ReleaseFinding> {
    let release = observation.release.as_ref().filter(|_| observation.releasing.is_none())?;
    let backoff = observation.backoffs.last()?;
    let is_recent = elapsed(backoff.until, observation.at) <= spec.timing.longest_operation();
    let has_newer_clone = observation.serving().any(|member| {
        let attempt = Backoff::after(
            backoff.class,
            backoff.failures,
            member.droplet.created_at,
            &spec.timing,
        );
        member.role == Role::Clone && attempt.until > backoff.until
    });
    if backoff.class != FailureClass::Health
        || backoff.failures < SUSPICIOUS_FAILURES
        || !is_recent
        || has_newer_clone
    {
        return None;
    }
    let previous =
        observation.previous_version().filter(|previous| previous.image != release.in_use.image);
    let can_undo = previous.and_then(|previous| observation.image(previous.image)).is_some()
        && Deployment::is_undo_advisable(observation);
    let command = if can_undo { "dropscale deploy --undo" } else { "dropscale deploy" };
    Some(ReleaseFinding::ClonesFail { version: observation.version_name(&release.in_use), command })
}

fn check_lost(observation: &Observation) -> impl Iterator<Item = ReleaseFinding> {
    let lost = &observation.lost;
    let version = lost.version.as_ref().map(|version| ReleaseFinding::VersionLost {
        version: observation.image_name(version.image),
        command: match observation.image(version.image) {
            Some(image) => {
                format!("{} --size {}", deploy_command(image.id, observation), version.size)
            }
            None => "dropscale deploy".to_owned(),
        },
        configured: observation
            .snapshot
            .as_ref()
            .map(|image| deploy_command(image.id, observation)),
    });
    let pause = lost.pauses.iter().max().filter(|_| observation.pause().is_none());
    let limits = lost.limits.last().filter(|_| observation.temporary_limits().is_none());
    let found = [
        (!lost.restorable.is_empty()).then_some(ReleaseFinding::TagsLost),
        version,
        pause.map(|pause| ReleaseFinding::PauseLost {
            remaining: elapsed(observation.at, pause.until),
        }),
        limits.map(|limits| ReleaseFinding::LimitsLost {
            limits: Limits { min: limits.min, max: limits.max },
        }),
    ];
    found.into_iter().flatten()
}

impl ReleaseFinding {
    pub(super) fn level(&self) -> Level {
        match self {
            Self::Blocked(_)
            | Self::BaseServesRejected { .. }
            | Self::ClonesFail { .. }
            | Self::VersionLost { .. } => Level::Error,
            _ => Level::Warning,
        }
    }

    pub(super) fn what(&self) -> String {
        match self {
            Self::Blocked(blockage) => format!("the release is blocked ({})", blockage.refusal),
            Self::BaseServesRejected { base, version, .. } => {
                format!("{base} still serves {version}, which was rolled back")
            }
            Self::NotServed { version, .. } => {
                format!("no droplet serves {version}, the version in use")
            }
            Self::ClonesFail { version, .. } => {
                format!("new clones of {version} keep failing the health check")
            }
            Self::TagsLost => "the base droplet has lost the tags of the release".to_owned(),
            Self::VersionLost { version, .. } => {
                format!("the base droplet has lost the release of {version}, and no clone runs it")
            }
            Self::PauseLost { remaining } => {
                format!(
                    "the base droplet has lost a pause of another {}",
                    format_time_left(*remaining)
                )
            }
            Self::LimitsLost { limits } => {
                format!("the base droplet has lost temporary limits ({limits})")
            }
        }
    }

    pub(super) fn consequence(&self) -> &'static str {
        match self {
            Self::Blocked(_) => "Droplets may run different versions until it ends.",
            Self::BaseServesRejected { command: None, .. } => "Its share of the work may fail.",
            Self::BaseServesRejected { .. } => "Its share of the requests may fail.",
            Self::NotServed { .. } => "Users get the version of the base droplet.",
            Self::ClonesFail { .. } => "The cluster cannot grow. Each of them is removed again.",
            Self::VersionLost { .. } => "New droplets run the configured snapshot.",
            _ => "Terraform removes tags unless the droplet has `ignore_changes = [tags]`.",
        }
    }

    pub(super) fn solution(&self) -> String {
        match self {
            Self::Blocked(blockage) => blockage.way_out(),
            Self::BaseServesRejected { command: None, .. } => {
                "correct it and run `dropscale deploy`".to_owned()
            }
            Self::BaseServesRejected { command: Some(command), .. } => {
                format!("let a clone take its place with `{command} --retire-base`")
            }
            Self::NotServed { command, .. } => format!("add a clone with `{command}`"),
            Self::ClonesFail { command, .. } => {
                format!("if the snapshot is the cause, replace it with `{command}`")
            }
            Self::TagsLost => {
                "the next operation puts them back, and so does `dropscale doctor --fix`".to_owned()
            }
            Self::VersionLost { command, configured, .. } => {
                let keep = configured
                    .as_ref()
                    .map(|command| format!(", or keep the configured one with `{command}`"));
                format!("release it again with `{command}`{}", keep.unwrap_or_default())
            }
            Self::PauseLost { remaining } => {
                format!(
                    "run `dropscale pause {}m`, or forget it with `dropscale resume`",
                    remaining.as_secs().div_ceil(60)
                )
            }
            Self::LimitsLost { .. } => {
                "set them again, or forget them with `dropscale limits --end`".to_owned()
            }
        }
    }
}
