//! What a person asks for: a version, or the way back. It is checked before a snapshot or a tag
//! exists, and again under the lock.

use super::{NextStep, Rollout, StepAction, is_replaceable};
use crate::model::cluster::{
    ClusterSpec, Image, Member, Observation, RETIRED_TAG, Release, ReleaseKind, ReleaseRecord,
    ReleaseState, Role, Version,
};
use crate::model::policy::{NotReleased, Policy, Refusal};
use crate::util::advice;
use crate::util::suggest::did_you_mean;

/// A release that a person starts.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Deployment {
    /// The release as the person saw it. Its number can be outdated when it starts.
    pub release: Release,
    /// The name of the snapshot that will be in use if all goes well.
    pub snapshot: String,
    /// Whether the snapshot was taken from the base droplet.
    pub is_from_base: bool,
    /// Whether the snapshot was taken for this release.
    pub is_fresh: bool,
    /// Whether a version that cannot be checked is refused.
    pub is_strict: bool,
    /// Whether it only continues what is running.
    pub is_resumed: bool,
    /// Whether the base droplet leaves if it runs another version. `None` means as in the running
    /// release, or as configured.
    pub retires_base: Option<bool>,
}

/// What has to be written to start a release.
pub(crate) enum ReleaseStart {
    /// Nothing: the cluster is as it should be.
    Unneeded,
    /// Nothing: it is running.
    Running,
    /// The release of this cluster, which is how it would be right after the start.
    Write(Box<Observation>),
}

/// The ID of a snapshot that does not exist yet.
const NOT_TAKEN: u64 = 0;

/// Returns the snapshot of the base droplet as it will be, except for its ID.
fn expected_snapshot(
    name: String,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Result<Image, Refusal> {
    let base = &observation.require_base(spec)?.droplet;
    Ok(Image {
        id: NOT_TAKEN,
        name,
        distribution: None,
        created_at: Some(observation.at),
        regions: vec![base.region.clone()],
        min_disk_gib: base.size.disk_gib,
        droplet: Some(base.id),
    })
}

impl Deployment {
    /// Tries a snapshot, and replaces all clones if it works.
    pub fn start(
        image: &Image,
        size: &str,
        has_extra: bool,
        in_use: Version,
        observation: &Observation,
    ) -> Self {
        let number = observation.release.as_ref().map_or(0, |release| release.number) + 1;
        let other = Version { image: image.id, size: size.to_owned() };
        let release = Release { number, state: ReleaseState::Trial, in_use, other, has_extra };
        Self {
            snapshot: image.name.clone(),
            is_from_base: observation.is_of_base(image),
            ..Self::new(release, observation)
        }
    }

    /// Like [`Self::start`]. Without a size, it is that of the running release of this snapshot, or
    /// the one in use.
    pub fn of(
        image: &Image,
        size: Option<&str>,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<Self, Refusal> {
        let in_use = observation.version_in_use(spec)?;
        let running = observation
            .release
            .as_ref()
            .map(Release::target)
            .filter(|target| target.image == image.id);
        let size = size.unwrap_or(&running.unwrap_or(&in_use).size).to_owned();
        Ok(Self::start(image, &size, false, in_use, observation))
    }

    /// Releases a snapshot of the base droplet that has yet to be taken.
    pub(crate) fn of_new_snapshot(
        size: Option<&str>,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<Self, Refusal> {
        let stem = format!("{}-{}", spec.clone_prefix, observation.at.strftime("%Y%m%d-%H%M"));
        let mut names =
            [stem.clone()].into_iter().chain((2..).map(|number| format!("{stem}-{number}")));
        let name = names
            .find(|name| observation.snapshots.iter().all(|image| image.name != *name))
            .unwrap_or_default();
        let image = expected_snapshot(name, observation, spec)?;
        Ok(Self { is_fresh: true, ..Self::of(&image, size, observation, spec)? })
    }

    /// Returns the command that asks for the same once its new snapshot exists.
    pub(crate) fn command(&self, size: Option<&str>) -> String {
        let mut arguments = vec!["deploy", &self.snapshot];
        if let Some(size) = size {
            arguments.extend(["--size", size]);
        }
        if self.release.has_extra {
            arguments.push("--extra");
        }
        if self.is_strict {
            arguments.push("--strict");
        }
        if let Some(retires_base) = self.retires_base {
            arguments.push(if retires_base { "--retire-base" } else { "--retire-base=false" });
        }
        advice::command(arguments)
    }

    /// Returns true until its snapshot has been taken.
    pub(crate) fn lacks_snapshot(&self) -> bool {
        self.is_fresh && self.release.other.image == NOT_TAKEN
    }

    /// Goes back to the previous version, or continues going back. `None` if a person has done that
    /// already.
    pub fn undo(observation: &Observation) -> Option<Self> {
        let current = observation.release.as_ref()?;
        let is_running = observation.releasing.is_some_and(|started| started <= current.number);
        let release = match (current.state, observation.release_record()?.kind) {
            (ReleaseState::Trial, _) => current.rejected(),
            (ReleaseState::Accepted, _) if is_running && observation.renewal().is_some() => {
                current.rejected()
            }
            (ReleaseState::Rejected, kind) if is_running && kind != ReleaseKind::Repair => {
                current.rejected()
            }
            (_, ReleaseKind::Cancel | ReleaseKind::Undo) => return None,
            _ => Release {
                in_use: observation.previous_version()?,
                other: current.in_use.clone(),
                ..current.rejected()
            },
        };
        Some(Self::new(release, observation))
    }

    /// Returns true if there is a way back, and it does not lead to a rejected version.
    pub(crate) fn is_undo_advisable(observation: &Observation) -> bool {
        Self::undo(observation)
            .is_some_and(|undo| observation.rejection(undo.version().image).is_none())
    }

    /// Continues the running release, unless its snapshot is gone. It asks for the new version,
    /// also if that is being rolled back.
    pub fn resume(observation: &Observation) -> Option<Self> {
        let started = observation.releasing?;
        let current = observation.release.as_ref().filter(|release| release.number >= started)?;
        observation.image(current.target().image)?;
        let is_taken_back = current.state == ReleaseState::Rejected
            && observation.release_record()?.kind != ReleaseKind::Repair;
        let other = if is_taken_back { &current.other } else { current.target() }.clone();
        Some(Self {
            is_resumed: true,
            ..Self::new(
                Release { state: ReleaseState::Trial, other, ..current.clone() },
                observation,
            )
        })
    }

    fn new(release: Release, observation: &Observation) -> Self {
        let snapshot = observation.image_name(release.target().image);
        Self {
            release,
            snapshot,
            is_from_base: false,
            is_fresh: false,
            is_strict: false,
            is_resumed: false,
            retires_base: None,
        }
    }

    /// Allows one droplet more than the maximum if `has_extra` is set, and says what happens to the
    /// base droplet.
    #[must_use]
    pub fn with_options(mut self, has_extra: bool, retires_base: Option<bool>) -> Self {
        self.release.has_extra |= has_extra;
        Self { retires_base, ..self }
    }

    /// Returns it with `--retire-base` if that is undecided, makes a difference and is possible.
    pub(crate) fn with_retirement(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Option<Self> {
        let retiring = self.clone().with_options(false, Some(true));
        let ReleaseStart::Write(after) = retiring.check(observation, spec, policy).ok()? else {
            return None;
        };
        let is_undecided = self.retires_base.is_none()
            && !policy.release.retires_base
            && observation.releasing.is_none();
        (is_undecided && Rollout::running(&after, spec, policy)?.must_retire_base())
            .then_some(retiring)
    }

    /// Returns true if the base droplet would serve a version that is rejected by then, unless it
    /// is retired.
    pub(crate) fn leaves_rejected_base(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> bool {
        matches!(self.check(observation, spec, policy), Ok(ReleaseStart::Write(after))
            if after.outdated_base().is_some_and(|base| after.runs_rejected(base)))
    }

    pub fn version(&self) -> &Version {
        self.release.target()
    }

    pub(crate) fn is_undo(&self) -> bool {
        self.release.state == ReleaseState::Rejected
    }

    /// Returns true if a release leads to this version, or takes it back because it has failed.
    pub(crate) fn is_part_of(&self, rollout: &Rollout<'_>) -> bool {
        let is_taken_back = rollout.release.state == ReleaseState::Rejected
            && rollout.release.other == *self.version();
        rollout.target() == self.version()
            || (is_taken_back
                && (self.is_resumed || (rollout.record.has_failed() && !self.is_undo())))
    }

    /// Returns true if users get the version: it is in use, a droplet serves it, and no clone is
    /// left to replace.
    pub(crate) fn is_fulfilled(&self, observation: &Observation, spec: &ClusterSpec) -> bool {
        let is_served = observation
            .serving()
            .any(|member| observation.image_of(member) == Some(self.version().image));
        let is_left = |m: &Member| {
            is_replaceable(m, spec) && m.replaces.is_none() && observation.is_outdated(m, spec)
        };
        let is_complete = is_served && !observation.members.iter().any(is_left);
        let is_withdrawn = observation
            .release_record()
            .is_some_and(|r| r.kind == ReleaseKind::Cancel || r.has_failed());
        if is_withdrawn && !self.is_undo() && observation.renewal().is_some() {
            return false;
        }
        observation.version_in_use(spec).is_ok_and(|in_use| in_use == *self.version())
            && (is_complete || is_withdrawn)
    }

    /// Returns what starts the release, or why it could not be completed.
    pub(crate) fn check(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Result<ReleaseStart, Refusal> {
        if self.lacks_snapshot() && observation.image(NOT_TAKEN).is_none() {
            let image = expected_snapshot(self.snapshot.clone(), observation, spec)?;
            let snapshots = observation.snapshots.iter().cloned().chain([image]).collect();
            return self.check(&Observation { snapshots, ..observation.clone() }, spec, policy);
        }
        observation.require_base(spec).and(observation.require_intake(spec))?;
        if spec.lacks_drain() {
            return Err(Refusal::NoDrainCommand);
        }
        observation.require_known_tags()?;
        let running = Rollout::running(observation, spec, policy);
        let stops_renewal =
            |running: &Rollout<'_>| self.is_undo() && running.is_renewal() && running.is_judged();
        if let Some(running) = running.as_ref().filter(|running| !stops_renewal(running)) {
            let can_be_replaced =
                matches!(running.step(), NextStep::Blocked(_) | NextStep::Do(StepAction::Finish));
            if running.target() == self.version()
                || (self.is_part_of(running) && (self.is_resumed || !can_be_replaced))
            {
                return self.amend(running);
            } else if !can_be_replaced && !self.is_undo() {
                return Err(NotReleased::Running.into());
            }
        }
        if self.is_resumed {
            return Ok(ReleaseStart::Running);
        }
        let inherited =
            running.filter(|_| self.is_undo()).map(|running| running.record.retires_base);
        let retires_base = self.retires_base.or(inherited).unwrap_or(policy.release.retires_base);
        let (release, record) = self.describe(retires_base, observation, spec)?;
        let after = after_start(observation, release, record);
        let rollout = Rollout::running(&after, spec, policy).ok_or(NotReleased::NotRunning)?;
        let has_work = !rollout.outdated().is_empty() || rollout.needs_lasting_clone();
        if (rollout.record.kind == ReleaseKind::Repair || self.is_renewal())
            && !has_work
            && observation.lost.version.is_none()
        {
            return Ok(ReleaseStart::Unneeded);
        }
        rollout.check_feasible().map_err(|refusal| rollout.reason(refusal))?;
        Ok(ReleaseStart::Write(Box::new(after)))
    }

    /// Gives a running release new options, and new attempts.
    fn amend(&self, running: &Rollout<'_>) -> Result<ReleaseStart, Refusal> {
        let has_extra = running.release.has_extra || self.release.has_extra;
        let retires_base = self.retires_base.unwrap_or(running.record.retires_base);
        let release = Release { has_extra, ..running.release.clone() };
        let record = ReleaseRecord {
            retires_base,
            is_strict: running.record.is_strict || self.is_strict,
            ..running.record.clone()
        };
        if (&release, &record) == (running.release, &running.record)
            && running.observation.release_backoffs.is_empty()
        {
            return Ok(ReleaseStart::Running);
        }
        Rollout { record: record.clone(), ..*running }.check_base_can_leave()?;
        Ok(ReleaseStart::Write(Box::new(after_start(running.observation, release, record))))
    }

    /// Returns the tags of a new release.
    fn describe(
        &self,
        retires_base: bool,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<(Release, ReleaseRecord), Refusal> {
        let (kind, release) = self.choose(observation, spec)?;
        let (current, last) = (observation.release.as_ref(), observation.release_record());
        let number = current.map_or(0, |release| release.number) + 1;
        let release = Release { number, has_extra: self.release.has_extra, ..release };
        let base = observation.require_base(spec)?;
        let age = |id: u64| observation.image(id).map(|image| (image.created_at, id));
        let (image, known) = (self.version().image, observation.base_image());
        let is_newest = self.is_fresh
            || (self.is_from_base
                && kind == ReleaseKind::Release
                && age(image) >= known.and_then(age));
        let record = ReleaseRecord {
            origin: last.as_ref().map_or(observation.at, |last| last.origin),
            kind,
            previous: if kind == ReleaseKind::Release {
                observation.previous_version()
            } else {
                last.and_then(|last| last.previous)
            },
            base_image: if is_newest { Some(image) } else { known },
            retires_base,
            is_strict: self.is_strict,
            returns_base: self.is_fresh
                && !base.attached
                && (retires_base || base.droplet.has_tag(RETIRED_TAG)),
            ..ReleaseRecord::implied(&release, observation.at)
        };
        Ok((release, record))
    }

    /// Decides how the cluster gets to the version.
    fn choose(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<(ReleaseKind, Release), Refusal> {
        let in_use = observation.version_in_use(spec)?;
        let trial = |in_use| (ReleaseKind::Release, Release { in_use, ..self.release.clone() });
        let is_same = |undo: &Self| {
            (undo.version(), &undo.release.other) == (self.version(), &self.release.other)
        };
        let is_confirmed = Self::undo(observation).as_ref().is_some_and(is_same);
        let is_renewing = observation.releasing.is_some() && observation.renewal().is_some();
        Ok(match (&observation.release, in_use == *self.version()) {
            (_, true) if self.is_renewal() => (
                ReleaseKind::Release,
                Release { state: ReleaseState::Trial, ..self.release.clone() },
            ),
            (_, false) if self.is_renewal() => return Err(NotReleased::Changed.into()),
            (Some(current), true) if is_renewing && self.is_undo() => {
                (ReleaseKind::Cancel, current.rejected())
            }
            (Some(current), true) if current.state != ReleaseState::Trial => {
                (ReleaseKind::Repair, current.clone())
            }
            _ if self.is_undo() && !is_confirmed => return Err(NotReleased::Changed.into()),
            (Some(current), true) => (ReleaseKind::Cancel, current.rejected()),
            _ if self.is_undo() => (ReleaseKind::Undo, self.release.clone()),
            (_, false) => trial(in_use),
            // The configuration names the new snapshot already, so only the clones know the old
            // one.
            (None, true) => version_of_clones(&in_use, observation, spec).map_or_else(
                || (ReleaseKind::Repair, Release { in_use, ..self.release.rejected() }),
                trial,
            ),
        })
    }
}

/// Returns another version than this one that clones run, if its snapshot still exists.
fn version_of_clones(
    version: &Version,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<Version> {
    let is_other = |clone: &&Member| {
        clone.role == Role::Clone && version.is_of(&clone.droplet, spec) == Some(false)
    };
    observation.serving().filter(is_other).find_map(|clone| {
        let image = observation.image(observation.image_of(clone)?)?.id;
        Some(Version { image, size: clone.droplet.size.slug.clone() })
    })
}

/// Returns the cluster with this release, and without the droplets that leave before it adds any.
fn after_start(observation: &Observation, release: Release, record: ReleaseRecord) -> Observation {
    let mut after = observation.clone();
    after.members.retain(|member| !member.is_draining() && !observation.is_extra(member));
    if let Some(balancer) = &mut after.load_balancer {
        let stays = |member: &Member| !member.is_draining() && !observation.is_extra(member);
        balancer.members.retain(|id| observation.member(*id).is_none_or(stays));
    }
    after.release_records.push(record);
    (after.releasing, after.release) = (Some(release.number), Some(release));
    after
}

impl Rollout<'_> {
    /// Refuses what would block a release that starts now.
    fn check_feasible(&self) -> Result<(), Refusal> {
        self.check_base_can_leave()?;
        if self.record.kind == ReleaseKind::Cancel {
            return Ok(());
        }
        if let Some(why) = self.expected_unchecked().filter(|_| self.record.is_strict) {
            return Err(NotReleased::Unchecked(why).into());
        }
        self.check_size(self.require_image()?)?;
        if let Some((limit, (peak, _))) = self.policy.max_monthly_cost.zip(self.monthly_costs())
            && peak > f64::from(limit).max(self.observation.cost().monthly) + 0.0001
        {
            return Err(NotReleased::TooExpensive { monthly: format!("{peak:.2}"), limit }.into());
        }
        if self.needs_lasting_clone() {
            self.room(true)?;
        }
        self.next_replaced().map(drop)
    }

    fn check_size(&self, image: &Image) -> Result<(), NotReleased> {
        let size = self.target().size.clone();
        match self.observation.size(&size) {
            Some(known) if known.disk_gib < image.min_disk_gib => Err(NotReleased::DiskTooSmall {
                size,
                disk_gib: known.disk_gib,
                needs_gib: image.min_disk_gib,
            }),
            None if self.is_trial() && self.observation.is_resized() => {
                let sizes = &self.observation.clone_sizes;
                let suggestion =
                    match did_you_mean(&size, sizes.iter().map(|size| size.slug.as_str())) {
                        _ if sizes.is_empty() => " among the droplets. For others, the token \
                                                  needs the scope sizes:read"
                            .to_owned(),
                        none if none.is_empty() => {
                            ": `doctl compute size list` shows all".to_owned()
                        }
                        similar => similar,
                    };
                Err(NotReleased::UnknownSize { size, suggestion })
            }
            _ => Ok(()),
        }
    }

    /// The cluster's cost per month at its peak and in the end, if clones are replaced one by one.
    /// `None` if a price is unknown.
    pub fn monthly_costs(&self) -> Option<(f64, f64)> {
        let (price, outdated) = (self.price()?.monthly, self.outdated());
        let mut total = Some(self.observation.cost()).filter(|cost| cost.unknown == 0)?.monthly;
        let mut peak = total;
        for old in &outdated {
            // Going back can remove a clone first.
            peak = peak.max(if self.is_going_back() { total } else { total + price });
            total += price - old.droplet.size.price?.monthly;
        }
        let has_room = self.observation.count() < self.policy.max;
        if self.needs_lasting_clone() || (self.is_trial() && outdated.is_empty() && has_room) {
            total += price;
        }
        Some((peak.max(total), total))
    }
}
