//! Where a release stands, as one value for the command, `status` and the interface.

use serde::Serialize;

use super::verdict::{CHECKS, passed_checks, remark_on_times};
use super::{Deployment, NextStep, StepAction, Waiting, command_to_retire_base, next_step};
use crate::model::cluster::{
    ClusterSpec, DropletId, Observation, ReleaseKind, ReleaseRecord, ReleaseState, Role, Verdict,
    Version, format_time_left, plural, short_list,
};
use crate::model::policy::Policy;
use crate::util::sort::Sort;

/// Where the last release stands.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ReleaseProgress {
    #[serde(rename = "state")]
    pub step: NextStep,
    /// The same in words, or how it ended.
    pub text: String,
    /// The verdict about the version, once there is one.
    pub verdict: Option<Verdict>,
    versions: Vec<ServedVersion>,
}

/// The serving droplets with one snapshot and size.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct ServedVersion {
    image: Option<u64>,
    snapshot: Option<String>,
    size: String,
    serving: usize,
    droplets: Vec<String>,
}

impl ReleaseProgress {
    /// Describes a cluster under the limits that apply now.
    pub fn new(observation: &Observation, spec: &ClusterSpec, policy: &Policy) -> Self {
        let step = next_step(observation, spec, policy, None);
        let verdict = observation.release_record().and_then(|record| record.verdict);
        Self {
            text: step.describe(observation, spec),
            step,
            verdict,
            versions: served_versions(observation),
        }
    }

    /// Says how many serving droplets run what.
    pub(crate) fn serving(&self) -> String {
        let has_sizes = self.versions.iter().any(|version| version.size != self.versions[0].size);
        let describe = |version: &ServedVersion| {
            let name = version.snapshot.as_deref().unwrap_or("an unknown version");
            let size = if has_sizes { format!(" as {}", version.size) } else { String::new() };
            format!(
                "{name}{size} on {} ({})",
                plural(version.serving, "droplet"),
                short_list(&version.droplets, String::clone)
            )
        };
        let all: Vec<String> = self.versions.iter().map(describe).collect();
        if all.is_empty() {
            "No droplet is serving".to_owned()
        } else {
            format!("Serving: {}", all.join(", "))
        }
    }
}

fn served_versions(observation: &Observation) -> Vec<ServedVersion> {
    let mut serving: Vec<_> = observation
        .serving()
        .map(|m| ((observation.image_of(m), &m.droplet.size.slug), &m.droplet.name))
        .collect();
    serving.stable_sort_by_key(|(version, _)| std::cmp::Reverse(*version));
    let versions = serving.chunk_by(|a, b| a.0 == b.0).map(|same| {
        let (image, size) = same[0].0;
        let droplets = same.iter().map(|(_, name)| (*name).clone()).collect();
        let snapshot = image.map(|image| observation.image_name(image));
        ServedVersion { image, snapshot, size: size.clone(), serving: same.len(), droplets }
    });
    versions.collect()
}

impl Serialize for NextStep {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(match self {
            Self::Wait(Waiting::Pause(_)) => "paused",
            Self::Do(_) | Self::Wait(_) => "running",
            Self::Blocked(_) => "blocked",
            Self::Ended => "ended",
        })
    }
}

/// An entry in the cluster's history of releases.
#[derive(Debug, Serialize)]
pub(crate) struct PastRelease {
    #[serde(flatten)]
    pub record: ReleaseRecord,
    pub snapshot: String,
    pub result: &'static str,
    /// If that fails, nothing is known against the snapshot.
    pub is_renewal: bool,
    /// What has become of a version that did not fail its trial.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejection: Option<String>,
}

impl PastRelease {
    /// Returns the last releases, oldest first.
    pub fn all(observation: &Observation) -> Vec<Self> {
        let running = observation.release.as_ref().filter(|_| observation.releasing.is_some());
        let entry = |(record, before): (&ReleaseRecord, Option<Version>)| {
            let result = match &record.verdict {
                Some(verdict) => verdict.word(),
                None if running.is_some_and(|release| record.belongs_to(release)) => "running",
                None if record.kind == ReleaseKind::Release => "no verdict",
                None if record.minutes.is_none() => "not finished",
                None => "done",
            };
            let (image, is_release) = (record.version.image, record.kind == ReleaseKind::Release);
            let rejection = observation
                .rejection(image)
                .filter(|_| !record.has_failed())
                .map(|it| it.to_string());
            let is_renewal = is_release && before.as_ref() == Some(&record.version);
            Self {
                record: record.clone(),
                snapshot: observation.image_name(image),
                result,
                is_renewal,
                rejection,
            }
        };
        observation.records_with_version_before().map(entry).collect()
    }

    /// The result in a word or two.
    pub fn outcome(&self) -> &'static str {
        match self.result {
            _ if self.is_renewal && self.record.has_failed() => "renewal stopped",
            _ if self.rejection.is_some() => "rolled back",
            result => result,
        }
    }

    pub fn reason(&self) -> String {
        let verdict = || self.record.verdict.as_ref().map(Verdict::reason);
        self.rejection.clone().or_else(verdict).unwrap_or_else(|| "requested by hand".to_owned())
    }
}

/// Names some droplets of a cluster.
pub(crate) fn droplet_names(ids: &[DropletId], observation: &Observation) -> String {
    short_list(ids, |id| {
        observation.droplet(*id).map_or_else(|| id.to_string(), |droplet| droplet.name.clone())
    })
}

impl NextStep {
    /// Describes it in a sentence without a full stop.
    pub(crate) fn describe(&self, observation: &Observation, spec: &ClusterSpec) -> String {
        let names = |ids: &[DropletId]| droplet_names(ids, observation);
        let base = names(observation.base.as_slice());
        let target =
            observation.release.as_ref().map(|release| observation.version_name(release.target()));
        let target = target.unwrap_or_default();
        match self {
            Self::Do(StepAction::Restore) => {
                format!("Putting the tags of the release back on {base}")
            }
            Self::Do(StepAction::Recover) => "Resuming an earlier operation".to_owned(),
            Self::Do(StepAction::Add { replaced, leaving, .. }) => {
                let place =
                    if replaced == observation.base.as_slice() { "beside" } else { "to replace" };
                let removal = if leaving.is_empty() {
                    String::new()
                } else {
                    format!(", and removing {} now", names(leaving))
                };
                format!(
                    "Starting {} of {target} {place} {}{removal}",
                    plural(replaced.len(), "droplet"),
                    names(replaced)
                )
            }
            Self::Do(StepAction::Judge(Verdict::Fails(why))) if observation.renewal().is_some() => {
                format!("Stopping the renewal: {why}")
            }
            Self::Do(StepAction::Judge(verdict @ Verdict::Fails(_))) => {
                format!("Rejecting {target}: {}", verdict.reason())
            }
            Self::Do(StepAction::Judge(_)) => format!("Accepting {target}"),
            Self::Do(StepAction::Remove(ids) | StepAction::Discard(ids))
            | Self::Wait(Waiting::Removal(ids)) => {
                format!("Removing {}", names(ids))
            }
            Self::Wait(Waiting::Jobs(ids)) => format!("Waiting for the jobs on {}", names(ids)),
            Self::Do(StepAction::Keep(ids)) => format!("Keeping {}", names(ids)),
            Self::Do(StepAction::RetireBase) => format!("Taking {base} out of the load balancer"),
            Self::Do(StepAction::ReturnBase) => {
                format!("Putting {base} back behind the load balancer")
            }
            Self::Do(StepAction::Finish) => "Cleaning up".to_owned(),
            Self::Wait(Waiting::Pause(left)) => {
                format!(
                    "Waiting for the pause to end in {}. To go on now, run `dropscale resume`",
                    format_time_left(*left)
                )
            }
            Self::Wait(Waiting::Lock(refusal)) => format!("Waiting: {refusal}"),
            Self::Wait(Waiting::Start(ids)) => format!("Waiting for {} to start", names(ids)),
            Self::Wait(Waiting::Doubt(why)) => format!("Watching {target} longer: {why}"),
            Self::Wait(Waiting::Verdict)
                if observation
                    .release
                    .as_ref()
                    .is_some_and(|r| r.state == ReleaseState::Rejected) =>
            {
                "Waiting for the health check".to_owned()
            }
            Self::Wait(Waiting::Verdict) => {
                let new: Vec<DropletId> =
                    observation.replacements().map(|new| new.droplet.id).collect();
                let passed =
                    observation.replacements().map(|new| passed_checks(new, observation)).min();
                let (passed, remark) =
                    (passed.unwrap_or_default().min(CHECKS), remark_on_times(observation));
                format!("{}: {passed} of {CHECKS} health checks passed{remark}", names(&new))
            }
            Self::Blocked(blockage) => format!("The release is blocked: {blockage}"),
            Self::Ended => describe_end(observation, spec),
        }
    }
}

/// Says how the last release has ended.
pub(crate) fn describe_end(observation: &Observation, spec: &ClusterSpec) -> String {
    let Some((release, record)) = observation.release.as_ref().zip(observation.release_record())
    else {
        return "no version has been released".to_owned();
    };
    let name = observation.version_name(&release.in_use);
    let clones = || observation.members.iter().filter(|member| member.role == Role::Clone);
    let (all, current) =
        (clones().count(), clones().filter(|clone| !observation.is_outdated(clone, spec)).count());
    let is_renewal = observation.renewal().is_some();
    let result = match (&record.verdict, record.kind) {
        (Some(Verdict::Fails(why)), _) if is_renewal => {
            format!(
                "the renewal has stopped: {why}. Check what has changed for new clones, since \
                 scaling creates them alike"
            )
        }
        (_, ReleaseKind::Cancel) if is_renewal => {
            format!("the renewal was stopped, and {name} stays in use")
        }
        (Some(Verdict::Fails(why @ crate::model::cluster::ReleaseFailure::Strict)), _) => {
            format!("{name} stays in use: {why}")
        }
        (Some(Verdict::Fails(why)), _) => {
            let failed = observation.version_name(&record.version);
            format!(
                "the new version does not work, so {name} is in use again. With {failed}, {why}"
            )
        }
        (_, ReleaseKind::Cancel | ReleaseKind::Undo) => format!("{name} is in use again"),
        _ if all == 0 => format!("{name} is in use"),
        _ if current == all => format!("{name} runs on all clones"),
        _ => format!("{name} runs on {current} of {}", plural(all, "clone")),
    };
    let result = match &record.verdict {
        Some(unchecked @ Verdict::NotChecked(_)) => format!("{result}, but is {unchecked}"),
        _ => result,
    };
    let Some(base) = observation.outdated_base() else { return result };
    let other = observation
        .base_image()
        .map_or_else(|| "its own version".to_owned(), |id| observation.image_name(id));
    let result = format!("{result}. The base droplet {} still serves {other}", base.droplet.name);
    match command_to_retire_base(observation, spec).filter(|_| observation.runs_rejected(base)) {
        Some(command) => {
            format!("{result}. To let a clone take its place, run `{command} --retire-base`")
        }
        None => result,
    }
}

impl Deployment {
    /// Says why users do not get the version.
    pub(crate) fn describe_failure(&self, observation: &Observation, spec: &ClusterSpec) -> String {
        let (name, record) = (&self.snapshot, observation.release_record());
        match record.as_ref().map(|record| (record, record.version == *self.version())) {
            None => {
                format!("{name} is not in use: the base droplet has lost the tags of the release")
            }
            Some((record, true)) if record.has_failed() || observation.renewal().is_some() => {
                describe_end(observation, spec)
            }
            Some((_, true)) => format!(
                "{name} is in use, but does not serve everywhere. `dropscale doctor` says why"
            ),
            Some((record, false)) => {
                let who = if record.host.is_empty() { "another machine" } else { &record.host };
                format!(
                    "{name} is not in use: {who} has asked for {} meanwhile",
                    observation.version_name(&record.version)
                )
            }
        }
    }
}
