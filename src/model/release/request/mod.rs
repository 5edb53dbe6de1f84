//! What a person asks for: a version, or a rollback. It is checked before a snapshot or a tag
//! exists, and again under the lock.
//!
//! `named_rollback` decides what `rollback --from` does, and a `renewal` keeps the version in use.

pub(super) mod named_rollback;
mod renewal;

use super::rollout::LASTING;
use super::{NextStep, Rollout, StepAction, is_replaceable};
use crate::model::cluster::{
    ClusterSpec, Image, Member, Observation, RETIRED_TAG, Release, ReleaseKind, ReleaseRecord,
    ReleaseState, Role, Size, Version,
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
    /// The release that this cluster has. It is a prediction of the cluster right after the start.
    Write(Box<Observation>),
}

/// The ID of a snapshot that does not exist yet.
pub(crate) const NOT_TAKEN: u64 = 0;

/// What a request does to the release that is running.
#[derive(PartialEq)]
enum Takeover {
    /// The release goes on, with the options of the request.
    Join,
    /// A new release takes its place.
    Replace,
}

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
        let default_size = match &observation.release {
            Some(release) if release.target().image == image.id => &release.target().size,
            _ => &in_use.size,
        };
        let size = size.unwrap_or(default_size).to_owned();
        let has_extra = false;
        Ok(Self::start(image, &size, has_extra, in_use, observation))
    }

    /// Releases a snapshot of the base droplet that has yet to be taken.
    pub(crate) fn of_new_snapshot(
        size: Option<&str>,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<Self, Refusal> {
        let stem = format!("{}-{}", spec.clone_prefix, observation.at.strftime("%Y%m%d-%H%M"));
        let mut name = stem.clone();
        let mut number = 1;
        while observation.snapshots.iter().any(|image| image.name == name) {
            number += 1;
            name = format!("{stem}-{number}");
        }

        let image = expected_snapshot(name, observation, spec)?;
        let deployment = Self::of(&image, size, observation, spec)?;
        Ok(Self { is_fresh: true, ..deployment })
    }

    /// Returns the command that asks for the same once its new snapshot exists.
    pub(crate) fn command(&self) -> String {
        let mut arguments = vec!["deploy", &self.snapshot];
        let size = &self.release.other.size;
        if *size != self.release.in_use.size {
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

    /// Rolls back to the previous version, or continues a rollback. `None` if a person has done
    /// that already.
    pub fn undo(observation: &Observation) -> Option<Self> {
        let current = observation.release.as_ref()?;
        let is_running = observation.releasing.is_some_and(|started| started <= current.number);
        let kind = observation.release_record()?.kind;

        // In these cases, `in_use` already names the version to roll back to.
        let is_rejecting_enough = match current.state {
            ReleaseState::Trial => true,
            ReleaseState::Accepted => is_running && observation.renewal().is_some(),
            ReleaseState::Rejected => is_running && kind != ReleaseKind::Repair,
        };
        if is_rejecting_enough {
            return Some(Self::new(current.rejected(), observation));
        }
        if matches!(kind, ReleaseKind::Cancel | ReleaseKind::Undo) {
            return None;
        }
        Self::return_to_previous(observation)
    }

    /// Leaves the version in use for the one before it, whatever has been rolled back already.
    pub(super) fn return_to_previous(observation: &Observation) -> Option<Self> {
        let current = observation.release.as_ref()?;
        let previous = observation.previous_version()?;
        let release =
            Release { in_use: previous, other: current.in_use.clone(), ..current.rejected() };
        Some(Self::new(release, observation))
    }

    /// Returns true if a rollback is possible, and does not lead to a rejected version.
    pub(crate) fn is_rollback_advisable(observation: &Observation) -> bool {
        Self::undo(observation)
            .is_some_and(|undo| observation.rejection(undo.version().image).is_none())
    }

    /// Continues the running release, unless its snapshot is gone. It asks for the new version,
    /// also if that is being rolled back.
    pub fn resume(observation: &Observation) -> Option<Self> {
        let started = observation.releasing?;
        let current = observation.release.as_ref().filter(|release| release.number >= started)?;
        observation.image(current.target().image)?;

        let is_rolled_back = current.state == ReleaseState::Rejected
            && observation.release_record()?.kind != ReleaseKind::Repair;
        let wanted = if is_rolled_back { &current.other } else { current.target() };
        let release =
            Release { state: ReleaseState::Trial, other: wanted.clone(), ..current.clone() };
        Some(Self { is_resumed: true, ..Self::new(release, observation) })
    }

    pub(super) fn new(release: Release, observation: &Observation) -> Self {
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
        let is_decided = self.retires_base.is_some()
            || policy.release.retires_base
            || observation.releasing.is_some();
        if is_decided {
            return None;
        }

        let retiring = Self { retires_base: Some(true), ..self.clone() };
        let Ok(ReleaseStart::Write(after)) = retiring.check(observation, spec, policy) else {
            return None;
        };
        let rollout = Rollout::running(&after, spec, policy)?;
        let makes_difference = rollout.must_retire_base();
        makes_difference.then_some(retiring)
    }

    /// Returns true if the base droplet would serve a version that is rejected by then, unless it
    /// is retired.
    pub(crate) fn leaves_rejected_base(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> bool {
        let Ok(ReleaseStart::Write(after)) = self.check(observation, spec, policy) else {
            return false;
        };
        after.outdated_base().is_some_and(|base| after.runs_rejected(base))
    }

    pub fn version(&self) -> &Version {
        self.release.target()
    }

    pub(crate) fn is_rollback(&self) -> bool {
        self.release.state == ReleaseState::Rejected
    }

    /// Returns true if a release leads to this version, or rolls it back because it has failed.
    pub(crate) fn is_part_of(&self, rollout: &Rollout<'_>) -> bool {
        let is_rolled_back = rollout.release.state == ReleaseState::Rejected
            && rollout.release.other == *self.version();
        let follows_rollback =
            self.is_resumed || (rollout.record.has_failed() && !self.is_rollback());
        rollout.target() == self.version() || (is_rolled_back && follows_rollback)
    }

    /// Returns true if users get the version: it is in use, a droplet serves it, and no clone is
    /// left to replace.
    pub(crate) fn is_fulfilled(&self, observation: &Observation, spec: &ClusterSpec) -> bool {
        let is_in_use =
            observation.version_in_use(spec).is_ok_and(|in_use| in_use == *self.version());
        if !is_in_use {
            return false;
        }

        if let Some(record) = observation.release_record()
            && (record.kind == ReleaseKind::Cancel || record.has_failed())
        {
            // A stopped renewal leaves the version in use, but only a rollback has asked for that.
            return self.is_rollback() || observation.renewal().is_none();
        }

        let is_served = observation
            .serving()
            .any(|member| observation.image_of(member) == Some(self.version().image));
        let is_clone_left = observation.members.iter().any(|member| {
            is_replaceable(member, spec)
                && member.replaces.is_none()
                && observation.is_outdated(member, spec)
        });
        is_served && !is_clone_left
    }

    /// Returns what starts the release, or why it could not be completed.
    pub(crate) fn check(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Result<ReleaseStart, Refusal> {
        // A snapshot that has yet to be taken is checked as if it existed.
        if self.lacks_snapshot() && observation.image(NOT_TAKEN).is_none() {
            let image = expected_snapshot(self.snapshot.clone(), observation, spec)?;
            let snapshots = observation.snapshots.iter().cloned().chain([image]).collect();
            return self.check(&Observation { snapshots, ..observation.clone() }, spec, policy);
        }

        observation.require_base(spec)?;
        observation.require_intake(spec)?;
        if spec.lacks_drain() {
            return Err(Refusal::NoDrainCommand);
        }
        observation.require_known_tags()?;

        let running = Rollout::running(observation, spec, policy);
        if let Some(running) = &running {
            let takeover = self.takeover(running)?;
            if takeover == Takeover::Join {
                return self.amend(running);
            }
        }
        if self.is_resumed {
            return Ok(ReleaseStart::Running);
        }

        let retires_by_default = match running {
            Some(running) if self.is_rollback() => running.record.retires_base,
            _ => policy.release.retires_base,
        };
        let retires_base = self.retires_base.unwrap_or(retires_by_default);
        self.check_new(retires_base, observation, spec, policy)
    }

    /// Decides what the request does to a running release. Fails if that has to end first.
    fn takeover(&self, running: &Rollout<'_>) -> Result<Takeover, NotReleased> {
        let stops_renewal = self.is_rollback() && running.is_renewal() && running.is_judged();
        if stops_renewal {
            return Ok(Takeover::Replace);
        }
        if running.target() == self.version() {
            return Ok(Takeover::Join);
        }

        let is_progressing =
            !matches!(running.step(), NextStep::Blocked(_) | NextStep::Do(StepAction::Finish));
        if self.is_part_of(running) && (self.is_resumed || is_progressing) {
            return Ok(Takeover::Join);
        }
        // Only a rollback may interrupt a release that makes progress.
        if is_progressing && !self.is_rollback() {
            return Err(NotReleased::Running);
        }
        Ok(Takeover::Replace)
    }

    /// Checks a new release against the cluster as it would be right after the start.
    fn check_new(
        &self,
        retires_base: bool,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Result<ReleaseStart, Refusal> {
        let (release, record) = self.describe(retires_base, observation, spec)?;
        let after = after_start(observation, release, record);
        let rollout = Rollout::running(&after, spec, policy).ok_or(NotReleased::NotRunning)?;

        let keeps_version = rollout.record.kind == ReleaseKind::Repair || self.is_renewal();
        let has_work = !rollout.outdated().is_empty() || rollout.needs_lasting_clone();
        if keeps_version && !has_work && observation.lost.version.is_none() {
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
        let has_new_retirement = retires_base && !running.record.retires_base;
        let returns_base = running.record.returns_base
            || (has_new_retirement
                && running.is_trial()
                && self.returns_base(retires_base, running.observation));
        let record = ReleaseRecord {
            retires_base,
            returns_base,
            is_strict: running.record.is_strict || self.is_strict,
            ..running.record.clone()
        };

        let is_unchanged = release == *running.release && record == running.record;
        if is_unchanged && running.observation.release_backoffs.is_empty() {
            return Ok(ReleaseStart::Running);
        }
        let amended = Rollout { record: record.clone(), ..*running };
        amended.check_base_can_leave()?;
        Ok(ReleaseStart::Write(Box::new(after_start(running.observation, release, record))))
    }

    /// Returns the tags of a new release.
    fn describe(
        &self,
        retires_base: bool,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<(Release, ReleaseRecord), Refusal> {
        let (kind, chosen) = self.choose(observation, spec)?;
        let number = observation.release.as_ref().map_or(0, |current| current.number) + 1;
        let release = Release { number, has_extra: self.release.has_extra, ..chosen };

        let last = observation.release_record();
        let origin = last.as_ref().map_or(observation.at, |last| last.origin);
        let previous = if kind == ReleaseKind::Release {
            observation.previous_version()
        } else {
            last.and_then(|last| last.previous)
        };

        let base_image = if self.is_newest_of_base(kind, observation) {
            Some(self.version().image)
        } else {
            observation.base_image()
        };

        let record = ReleaseRecord {
            origin,
            kind,
            previous,
            base_image,
            retires_base,
            is_strict: self.is_strict,
            returns_base: kind == ReleaseKind::Release
                && self.returns_base(retires_base, observation),
            ..ReleaseRecord::implied(&release, observation.at)
        };
        Ok((release, record))
    }

    /// Returns true if the base droplet waits outside the load balancer for the verdict on this
    /// snapshot.
    fn returns_base(&self, retires_base: bool, observation: &Observation) -> bool {
        let Some(base) = observation.base_member() else { return false };
        let is_retired = !base.attached && (retires_base || base.droplet.has_tag(RETIRED_TAG));
        is_retired && (self.is_fresh || observation.is_update_of_base(self.version().image))
    }

    /// Returns true if its snapshot is the newest one that shows what the base droplet runs.
    fn is_newest_of_base(&self, kind: ReleaseKind, observation: &Observation) -> bool {
        if self.is_fresh {
            return true;
        }
        // The list that the request was made from may not have said where the snapshot is from.
        let is_from_base = self.is_from_base || observation.is_update_of_base(self.version().image);
        if !is_from_base || kind != ReleaseKind::Release {
            return false;
        }

        let Some(known) = observation.base_image().and_then(|id| observation.image(id)) else {
            return true;
        };
        let Some(image) = observation.image(self.version().image) else { return false };
        (image.created_at, image.id) >= (known.created_at, known.id)
    }

    /// Decides how the cluster gets to the version.
    fn choose(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<(ReleaseKind, Release), Refusal> {
        let in_use = observation.version_in_use(spec)?;
        let is_in_use = in_use == *self.version();
        let requested = self.release.clone();

        if self.is_renewal() {
            if !is_in_use {
                return Err(NotReleased::Changed.into());
            }
            return Ok((ReleaseKind::Release, Release { state: ReleaseState::Trial, ..requested }));
        }
        if is_in_use && let Some(current) = &observation.release {
            return self.cancel_or_repair(current, observation);
        }
        if self.is_rollback() {
            self.require_same_rollback(observation)?;
            return Ok((ReleaseKind::Undo, requested));
        }
        if !is_in_use {
            return Ok((ReleaseKind::Release, Release { in_use, ..requested }));
        }

        // The configuration names the new snapshot already, so the old one has to be found.
        let superseded =
            observation.superseded_image().map(|image| Version { image, ..in_use.clone() });
        match version_of_clones(&in_use, observation, spec).or(superseded) {
            Some(old) => Ok((ReleaseKind::Release, Release { in_use: old, ..requested })),
            None => Ok((ReleaseKind::Repair, Release { in_use, ..requested.rejected() })),
        }
    }

    /// Decides what it means to ask for the version that the current release has in use.
    fn cancel_or_repair(
        &self,
        current: &Release,
        observation: &Observation,
    ) -> Result<(ReleaseKind, Release), Refusal> {
        let is_renewing = observation.releasing.is_some() && observation.renewal().is_some();
        if is_renewing && self.is_rollback() {
            // A rollback of another version was confirmed before this renewal began.
            if self.release.other != current.other {
                return Err(NotReleased::Changed.into());
            }
            return Ok((ReleaseKind::Cancel, current.rejected()));
        }
        if current.state != ReleaseState::Trial {
            return Ok((ReleaseKind::Repair, current.clone()));
        }
        if self.is_rollback() {
            self.require_same_rollback(observation)?;
        }
        Ok((ReleaseKind::Cancel, current.rejected()))
    }

    /// Fails if a rollback would now concern other versions than those that the person confirmed.
    fn require_same_rollback(&self, observation: &Observation) -> Result<(), NotReleased> {
        // `undo` refuses a second rollback, which `rollback --from` can ask for.
        let current = Self::undo(observation).or_else(|| Self::return_to_previous(observation));
        if let Some(rollback) = current
            && rollback.version() == self.version()
            && rollback.release.other == self.release.other
        {
            return Ok(());
        }
        Err(NotReleased::Changed)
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
    let stays = |member: &Member| !member.is_draining() && !observation.is_extra(member);
    after.members.retain(stays);
    if let Some(balancer) = &mut after.load_balancer {
        balancer.members.retain(|id| observation.member(*id).is_none_or(stays));
    }
    after.release_records.push(record);
    after.releasing = Some(release.number);
    after.release = Some(release);
    after
}

impl Rollout<'_> {
    /// Refuses what would block a release that starts now.
    fn check_feasible(&self) -> Result<(), Refusal> {
        self.check_base_can_leave()?;
        if self.record.kind == ReleaseKind::Cancel {
            return Ok(());
        }

        if self.record.is_strict
            && let Some(why) = self.expected_unchecked()
        {
            return Err(NotReleased::Unchecked(why).into());
        }
        let image = self.require_image()?;
        self.check_size(image)?;
        self.check_cost()?;
        if self.needs_lasting_clone() {
            self.room(LASTING)?;
        }
        self.next_replaced()?;
        Ok(())
    }

    /// Refuses a release that would cost more than both the spending limit and the cluster now.
    fn check_cost(&self) -> Result<(), NotReleased> {
        const ROUNDING_ERROR: f64 = 0.0001;

        let Some(limit) = self.policy.max_monthly_cost else { return Ok(()) };
        let Some((peak, _)) = self.monthly_costs() else { return Ok(()) };
        let allowed = f64::from(limit).max(self.observation.cost().monthly);
        if peak > allowed + ROUNDING_ERROR {
            return Err(NotReleased::TooExpensive { monthly: format!("{peak:.2}"), limit });
        }
        Ok(())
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
                let suggestion = suggest_size(&size, &self.observation.clone_sizes);
                Err(NotReleased::UnknownSize { size, suggestion })
            }
            _ => Ok(()),
        }
    }

    /// The cluster's cost per month at its peak and in the end, if clones are replaced one by one.
    /// `None` if a price is unknown.
    pub fn monthly_costs(&self) -> Option<(f64, f64)> {
        let price = self.price()?.monthly;
        let outdated = self.outdated();
        let cost = self.observation.cost();
        if cost.unknown > 0 {
            return None;
        }

        let mut total = cost.monthly;
        let mut peak = total;
        for old in &outdated {
            // A successor runs beside the old clone, but a rollback can remove that clone first.
            let during_replacement = if self.is_rolling_back() { total } else { total + price };
            peak = peak.max(during_replacement);

            let old_price = old.droplet.size.price?;
            total += price - old_price.monthly;
        }

        let has_room = self.observation.count() < self.policy.max;
        let keeps_canary = self.is_trial() && outdated.is_empty() && has_room;
        if self.needs_lasting_clone() || keeps_canary {
            total += price;
        }
        Some((peak.max(total), total))
    }
}

/// Returns the end of the message about an unknown size.
fn suggest_size(unknown: &str, sizes: &[Size]) -> String {
    if sizes.is_empty() {
        return " among the droplets. For others, the token needs the scope sizes:read".to_owned();
    }
    let similar = did_you_mean(unknown, sizes.iter().map(|size| size.slug.as_str()));
    if similar.is_empty() { ": `doctl compute size list` shows all".to_owned() } else { similar }
}
