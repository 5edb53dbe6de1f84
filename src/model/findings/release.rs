//! What is wrong with the versions of a cluster, and with the state on its base droplet.

use std::time::Duration;

use super::{Finding, FindingKind, Level};
use crate::model::cluster::{
    Advice, Backoff, ClusterSpec, FailureClass, Observation, Remedy, Role, advise, elapsed,
    format_time_left,
};
use crate::model::policy::{Limits, Policy};
use crate::model::release::{
    Blockage, Deployment, NextStep, Rollout, command_to_retire_base, deploy_command,
    lasting_command_to_retire_base, lasting_rollback_command, next_step,
};
use crate::util::advice::{ShellCommand, dropscale};

/// How many clones in a row must fail the health check before their version is suspected.
const SUSPICIOUS_FAILURES: u32 = 3;

/// A problem with a release, or with state that the base droplet has lost.
#[derive(Debug, Clone, PartialEq)]
pub enum ReleaseFinding {
    Blocked(Blockage),
    BaseServesRejected {
        base: String,
        version: String,
        command: Option<ShellCommand>,
        is_built_elsewhere: bool,
    },
    NotServed {
        version: String,
        command: ShellCommand,
    },
    ClonesFail {
        version: String,
        can_roll_back: bool,
        is_built_elsewhere: bool,
    },
    TagsLost,
    VersionLost {
        version: String,
        command: ShellCommand,
        configured: Option<ShellCommand>,
    },
    PauseLost {
        remaining: Duration,
    },
    LimitsLost {
        limits: Limits,
    },
}

/// Finds the problems of releases and of lost state, and reports a running release's progress.
pub(super) fn check(
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<Finding> {
    let rollout = Rollout::running(observation, spec, policy);
    // A release that retires the base droplet is about to solve its problem.
    let retires_base = rollout.as_ref().is_some_and(Rollout::must_retire_base);
    let base_problem = if retires_base { None } else { check_base(observation, spec) };

    let mut problems = Vec::new();
    match next_step(observation, spec, policy, None) {
        NextStep::Blocked(blockage) if observation.releasing.is_some() => {
            problems.push(ReleaseFinding::Blocked(blockage));
        }
        NextStep::Ended if base_problem.is_none() => {
            problems.extend(check_served(observation, spec));
        }
        _ => {}
    }
    problems.extend(base_problem);
    problems.extend(check_new_clones(observation, spec));
    problems.extend(check_lost(observation));

    let mut found = Vec::new();
    for problem in problems {
        let command = lasting_command(&problem, observation);
        found.push(Finding { command, ..Finding::for_cluster(FindingKind::Release(problem)) });
    }
    if let Some(rollout) = &rollout {
        found.push(Finding::for_cluster(progress(rollout, observation)));
    }
    found
}

/// Returns a command that solves the problem, and is harmless at any later time.
fn lasting_command(problem: &ReleaseFinding, observation: &Observation) -> Option<ShellCommand> {
    match problem {
        ReleaseFinding::ClonesFail { .. } if can_roll_back(observation) => {
            lasting_rollback_command(observation)
        }
        ReleaseFinding::BaseServesRejected { command: Some(_), .. } => {
            Some(lasting_command_to_retire_base(observation)?.and("--retire-base"))
        }
        _ => None,
    }
}

fn progress(rollout: &Rollout<'_>, observation: &Observation) -> FindingKind {
    let clones = || observation.members.iter().filter(|member| member.role == Role::Clone);
    FindingKind::Releasing {
        snapshot: observation.version_name(rollout.target()),
        new: clones().filter(|clone| rollout.has_target(clone)).count(),
        all: clones().count(),
    }
}

/// Finds a base droplet that serves a version which was rejected or rolled back.
pub(super) fn check_base(observation: &Observation, spec: &ClusterSpec) -> Option<ReleaseFinding> {
    let base = observation.outdated_base().filter(|base| observation.runs_rejected(base))?;
    Some(ReleaseFinding::BaseServesRejected {
        base: base.droplet.name.clone(),
        version: observation.image_name(observation.base_image()?),
        command: command_to_retire_base(observation, spec),
        is_built_elsewhere: observation.is_built_elsewhere(),
    })
}

/// Finds a version in use that no droplet serves.
pub(super) fn check_served(
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<ReleaseFinding> {
    let in_use = observation.release.as_ref()?.in_use.image;
    if observation.outdated_base().is_none() || observation.kept_clone(spec).is_some() {
        return None;
    }

    Some(ReleaseFinding::NotServed {
        version: observation.image_name(in_use),
        command: deploy_command(in_use, observation),
    })
}

/// Finds an accepted version whose clones do not work. Scaling keeps trying, because the cause may
/// be elsewhere, such as a database.
fn check_new_clones(observation: &Observation, spec: &ClusterSpec) -> Option<ReleaseFinding> {
    let release = observation.release.as_ref()?;
    if observation.releasing.is_some() || !do_clones_keep_failing(observation, spec) {
        return None;
    }

    let version = observation.version_name(&release.in_use);
    Some(ReleaseFinding::ClonesFail {
        version,
        can_roll_back: can_roll_back(observation),
        is_built_elsewhere: observation.is_built_elsewhere(),
    })
}

/// Returns true if a rollback would lead to another snapshot, which exists and was not rejected.
fn can_roll_back(observation: &Observation) -> bool {
    let Some(release) = &observation.release else { return false };
    let has_previous_image = observation.previous_version().is_some_and(|previous| {
        previous.image != release.in_use.image && observation.image(previous.image).is_some()
    });
    has_previous_image && Deployment::is_rollback_advisable(observation)
}

fn do_clones_keep_failing(observation: &Observation, spec: &ClusterSpec) -> bool {
    let Some(backoff) = observation.backoffs.last() else { return false };
    let is_suspicious =
        backoff.class == FailureClass::Health && backoff.failures >= SUSPICIOUS_FAILURES;
    let is_recent = elapsed(backoff.until, observation.at) <= spec.timing.longest_operation();

    // A backoff only records its end. A clone is newer than the last failure if the same backoff
    // would end later when counted from its creation.
    let has_newer_clone = observation.serving().any(|member| {
        let created_at = member.droplet.created_at;
        let shifted = Backoff::after(backoff.class, backoff.failures, created_at, &spec.timing);
        member.role == Role::Clone && shifted.until > backoff.until
    });
    is_suspicious && is_recent && !has_newer_clone
}

/// Reports release, pause and limit tags that were removed from the base droplet, unless newer ones
/// exist.
fn check_lost(observation: &Observation) -> Vec<ReleaseFinding> {
    let lost = &observation.lost;
    let mut found = Vec::new();

    if !lost.restorable.is_empty() {
        found.push(ReleaseFinding::TagsLost);
    }
    found.extend(check_lost_version(observation));
    if observation.pause().is_none()
        && let Some(pause) = lost.pauses.iter().max()
    {
        found.push(ReleaseFinding::PauseLost { remaining: elapsed(observation.at, pause.until) });
    }
    if observation.temporary_limits().is_none()
        && let Some(newest) = lost.limits.last()
    {
        let limits = Limits { min: newest.min, max: newest.max };
        found.push(ReleaseFinding::LimitsLost { limits });
    }
    found
}

fn check_lost_version(observation: &Observation) -> Option<ReleaseFinding> {
    let version = observation.lost.version.as_ref()?;
    let command = match observation.image(version.image) {
        Some(image) => {
            deploy_command(image.id, observation).and(format!("--size {}", version.size))
        }
        None => dropscale("deploy"),
    };
    let configured =
        observation.snapshot.as_ref().map(|image| deploy_command(image.id, observation));

    Some(ReleaseFinding::VersionLost {
        version: observation.image_name(version.image),
        command,
        configured,
    })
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

    pub(super) fn what(&self) -> Advice {
        match self {
            Self::Blocked(blockage) => advise!("the release is blocked ({})", blockage.refusal),
            Self::BaseServesRejected { base, version, .. } => {
                advise!("{base} still serves {version}, which was rolled back")
            }
            Self::NotServed { version, .. } => {
                advise!("no droplet serves {version}, the version in use")
            }
            Self::ClonesFail { version, .. } => {
                advise!("new clones of {version} keep failing the health check")
            }
            Self::TagsLost => "the base droplet has lost the tags of the release".into(),
            Self::VersionLost { version, .. } => {
                advise!("the base droplet has lost the release of {version}, and no clone runs it")
            }
            Self::PauseLost { remaining } => {
                advise!(
                    "the base droplet has lost a pause of another {}",
                    format_time_left(*remaining)
                )
            }
            Self::LimitsLost { limits } => {
                advise!("the base droplet has lost temporary limits ({limits})")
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

    /// Says what to do. `lasting` is the command of its [`Finding`].
    pub(super) fn solution(&self, lasting: Option<&ShellCommand>) -> Advice {
        let with = |words: &str, command: &ShellCommand| {
            Advice::new(words).name(Remedy::Command(command.clone()))
        };
        match self {
            Self::Blocked(blockage) => blockage.way_out(),
            Self::BaseServesRejected { command: None, is_built_elsewhere: true, .. } => {
                "install the version in use on it".into()
            }
            Self::BaseServesRejected { command: None, .. } => {
                Advice::new("correct it and ").run(Remedy::Release)
            }
            Self::BaseServesRejected { command: Some(command), .. } => {
                with("let a clone take its place with ", &command.and("--retire-base"))
            }
            Self::NotServed { command, .. } => with("add a clone with ", command),
            Self::ClonesFail { can_roll_back, is_built_elsewhere, .. } => {
                let remedy = match (lasting, can_roll_back) {
                    (Some(_), _) => Remedy::rollback(lasting),
                    (None, true) => Remedy::RollBack { line: dropscale("deploy --undo") },
                    (None, false) => Remedy::release(*is_built_elsewhere),
                };
                Advice::new("if the snapshot is the cause, replace it with ").name(remedy)
            }
            Self::TagsLost => {
                with("the next operation puts them back, and so does ", &dropscale("doctor --fix"))
            }
            Self::VersionLost { command, configured, .. } => {
                let release = with("release it again with ", command);
                match configured {
                    Some(command) => {
                        release.then(with(", or keep the configured one with ", command))
                    }
                    None => release,
                }
            }
            Self::PauseLost { remaining } => {
                let pause = format!("pause {}m", remaining.as_secs().div_ceil(60));
                Advice::default()
                    .run(Remedy::command(pause))
                    .then(with(", or forget it with ", &dropscale("resume")))
            }
            Self::LimitsLost { .. } => {
                with("set them again, or forget them with ", &dropscale("limits --end"))
            }
        }
    }
}
