//! Reasons not to start an operation. Decisions, plans and running operations share these values.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Serialize, Serializer};

use crate::model::cluster::{
    Absence, Advice, ClusterSpec, CurrentWork, DropletId, FailureClass, Lock, MAX_MEMBERS_BY_ID,
    MassFailure, Member, Metric, Observation, Problem, Remedy, SERVING, Stage, ToAdvice, Work,
    advise, elapsed, format_time_left, seconds_left, short_list,
};
use crate::util::advice::dropscale;
use crate::util::amount::plural;

const OTHER_OPERATION: &str = "another operation is running on this cluster";

/// The reason why an operation is not started, or ended early on purpose.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "reason")]
pub enum Refusal {
    AtMaximum {
        max: usize,
        /// How many of the droplets are powered off.
        off: usize,
    },
    /// Another droplet would cost too much, or its price is unknown.
    SpendingLimit {
        /// The limit in dollars a month.
        limit: u32,
        /// Whether the prices of all droplets are known.
        is_price_known: bool,
    },
    AtMinimum {
        min: usize,
    },
    /// There is no clone that may be removed.
    NoClone {
        /// How many droplets dropscale did not create.
        guests: usize,
    },
    /// More than half of the droplets fail the health check.
    MassFailure(MassFailure),
    /// This droplet may not be removed.
    NotRemovable {
        name: String,
        why: NotRemovable,
    },
    NotChanged {
        name: String,
        why: NotChanged,
    },
    /// A release cannot start or continue.
    NotReleased(NotReleased),
    /// Removing a droplet would overload the others.
    WouldOverload {
        /// The metrics that would be too close to their scale-up thresholds.
        metrics: Vec<Metric>,
    },
    /// Enough clones are being created already, or as many as possible.
    BeingCreated {
        droplets: Vec<String>,
    },
    /// Something that the operation needs is missing.
    Incomplete {
        problem: Problem,
    },
    /// The snapshot is not available in the clone's region.
    SnapshotElsewhere {
        snapshot: String,
        region: String,
    },
    /// The load balancer lists its droplets by id and has as many as it can.
    LoadBalancerFull {
        name: String,
        /// How many droplets it has.
        count: usize,
    },
    /// The account's limit is reached.
    DropletLimit {
        limit: u64,
    },
    /// Another operation holds the cluster's lock.
    #[serde(rename = "in_flight")]
    Locked(Holder),
    /// A command has reserved a clone, so clones are only removed by name.
    #[serde(rename = "in_flight")]
    Reserved(Holder),
    /// A person waits for the lock, with a change that goes first.
    #[serde(rename = "in_flight")]
    PersonWaiting(Holder),
    /// This process is running an operation already.
    #[serde(rename = "in_flight")]
    Busy,
    /// An earlier operation did not finish.
    Unfinished {
        /// The names of the droplets that it worked on.
        droplets: Vec<String>,
    },
    /// The cluster was scaled a short time ago.
    Cooldown {
        /// The rest of the cooldown.
        #[serde(rename = "remaining_s", serialize_with = "in_seconds")]
        remaining: Duration,
    },
    /// A user has paused autoscaling.
    Paused {
        /// The rest of the pause.
        #[serde(rename = "remaining_s", serialize_with = "in_seconds")]
        remaining: Duration,
    },
    /// Earlier operations failed.
    BackingOff {
        /// The rest of the wait.
        #[serde(rename = "remaining_s", serialize_with = "in_seconds")]
        remaining: Duration,
        /// How many operations failed in a row.
        failures: u32,
        /// The reason for the last failure.
        class: FailureClass,
    },
    /// Requests failed while one more droplet than the maximum ran, so autoscaling has removed it.
    HarmfulDroplet {
        /// The rest of the wait.
        #[serde(rename = "remaining_s", serialize_with = "in_seconds")]
        remaining: Duration,
    },
    /// The minimum would be above the maximum.
    ContradictoryLimits {
        min: usize,
        max: usize,
    },
    /// A reboot or a rolling command would take out droplets that the minimum needs.
    NoneToSpare {
        droplets: String,
        min: usize,
    },
    /// Like [`Self::NoneToSpare`], but only until a returning droplet has passed its health check.
    NoneToSpareYet {
        droplets: String,
    },
    /// No drain command is set, so it is unknown when a clone has finished its jobs.
    NoDrainCommand,
    /// The removal of these clones is stuck.
    DrainStuck {
        droplets: Vec<String>,
    },
    /// The base droplet alone would serve another version.
    LastOfVersion,
    /// All clones that should be behind the load balancer are there.
    NothingToAttach,
    /// There is no unfinished operation.
    NothingToFinish,
    /// The cluster's mode does not allow scaling down.
    UpOnly,
    /// The cluster's mode does not allow changes.
    AdviseOnly,
    /// The program was started with `--read-only`.
    ReadOnly,
    /// The program was started with `--dry-run`.
    DryRun,
}

impl ToAdvice for Refusal {
    fn to_advice(&self) -> Advice {
        match self {
            Self::AtMaximum { max, off } => at_maximum(*max, *off).into(),
            Self::SpendingLimit { limit, is_price_known } => {
                at_spending_limit(*limit, *is_price_known).into()
            }
            Self::AtMinimum { min } => {
                advise!("the minimum of {} is reached", plural(*min, "serving droplet"))
            }
            Self::NoClone { guests } => advise!("no clone can be removed{}", guests_stay(*guests)),
            Self::MassFailure(failure) => advise!("{failure}"),
            Self::NotRemovable { name, why } => advise!("{name} is not removed: {}", why),
            Self::NotChanged { name, why } => advise!("{name} is not changed: {}", why),
            Self::NotReleased(why) => why.to_advice(),
            Self::WouldOverload { metrics } => advise!(
                "the other droplets would be too busy with one droplet less ({})",
                titles(metrics)
            ),
            Self::BeingCreated { droplets } => {
                advise!("clones are still on their way ({})", short_list(droplets, String::clone))
            }
            Self::Incomplete { problem } => problem.to_advice(),
            Self::SnapshotElsewhere { snapshot, region } => advise!(
                "the snapshot {snapshot:?} is not in region {region}: transfer it there first"
            ),
            Self::LoadBalancerFull { name, count } => advise!(
                "the load balancer {name:?} {}: let it select droplets by tag",
                balancer_limit(*count)
            ),
            Self::DropletLimit { limit } => advise!(
                "the account's limit of {limit} droplets is reached: ask DigitalOcean to raise it"
            ),
            Self::Locked(holder) | Self::Reserved(holder) | Self::PersonWaiting(holder) => {
                advise!("{OTHER_OPERATION} ({holder})")
            }
            Self::Busy => OTHER_OPERATION.into(),
            Self::Unfinished { droplets } => advise!(
                "an earlier operation is unfinished ({}): run {} to finish it now",
                short_list(droplets, String::clone),
                dropscale("doctor --fix")
            ),
            Self::Cooldown { remaining } => {
                advise!("cooling down, {} left", format_time_left(*remaining))
            }
            Self::Paused { remaining } => {
                advise!("autoscaling is paused for another {}", format_time_left(*remaining))
            }
            Self::BackingOff { remaining, failures, class } => {
                class.next_try(*failures, &format!("in {}", format_time_left(*remaining))).into()
            }
            Self::HarmfulDroplet { remaining } => advise!(
                "the retired base droplet counts towards the maximum for another {}, because \
                 requests failed with one more droplet",
                format_time_left(*remaining)
            ),
            Self::ContradictoryLimits { min, max } => {
                advise!("the minimum of {min} is above the maximum of {max}")
            }
            Self::NoneToSpare { droplets, min } => none_to_spare(droplets, *min).in_shell(),
            Self::NoneToSpareYet { droplets } => advise!(
                "{droplets} cannot be spared yet, because a droplet that has just returned has yet to \
                 pass its health check. That takes a few minutes"
            ),
            Self::NoDrainCommand => advise!(
                "without `clone.drain`, removing a clone could interrupt its jobs: set it in the \
         configuration"
            ),
            Self::DrainStuck { droplets } => advise!(
                "removals have stopped, because {} did not drain: see {}",
                short_list(droplets, String::clone),
                dropscale("doctor")
            ),
            Self::LastOfVersion => {
                advise!("one clone stays, because the base droplet runs another version")
            }
            Self::NothingToAttach => advise!("no clone has to be put back"),
            Self::NothingToFinish => advise!("there is no unfinished operation"),
            Self::UpOnly => advise!("scaling down is off (mode = \"up-only\")"),
            Self::AdviseOnly => advise!("autoscaling only gives advice (mode = \"advise\")"),
            Self::ReadOnly => {
                advise!("changes are disabled by --read-only: start dropscale without it")
            }
            Self::DryRun => {
                advise!("changes are disabled by --dry-run: start dropscale without it")
            }
        }
    }
}

/// Who has written the tag that is in the way of an operation, and for how long that tag applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Holder {
    /// The holder's machine, if known.
    pub host: Option<String>,
    /// The time until the tag expires, in case its holder has died.
    #[serde(rename = "lock_expires_in_s", serialize_with = "in_seconds")]
    pub expires_in: Duration,
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(host) = &self.host {
            write!(f, "started on {host}; ")?;
        }
        let left = format_time_left(self.expires_in);
        write!(f, "if it was interrupted, its lock expires in {left}")
    }
}

/// The reason why a droplet may not be removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NotRemovable {
    Unknown,
    Base,
    BaseElsewhere,
    Guest,
    Protected,
    Draining,
    NotFailing,
    NoException,
    Disowned,
    LeftCluster,
    Detached,
    Untagged,
}

impl ToAdvice for NotRemovable {
    fn to_advice(&self) -> Advice {
        match self {
            Self::Unknown => advise!("it is not in the cluster"),
            Self::Base => advise!("it is the base droplet"),
            Self::BaseElsewhere => advise!(
                "another machine uses it as the base droplet; set the same `base_droplet` on every machine"
            ),
            Self::Guest => advise!(
                "dropscale did not create it; run {} to let dropscale manage it",
                dropscale("adopt")
            ),
            Self::Protected => advise!("it is protected"),
            Self::Draining => advise!("it is already being removed"),
            Self::NotFailing => {
                advise!("it no longer fails its health check behind the load balancer")
            }
            Self::NoException => advise!("it no longer serves unchecked or beyond the maximum"),
            Self::Disowned => advise!("its ownership tag was removed"),
            Self::LeftCluster => advise!("it was taken out of the cluster"),
            Self::Detached => advise!(
                "it was taken out of the load balancer; put it back, or remove it by name \
                 with {}",
                dropscale("down")
            ),
            Self::Untagged => advise!("the tag of the operation was removed"),
        }
    }
}

/// The reason why a droplet is not changed as a person requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NotChanged {
    Unknown,
    Guest { command: String },
    Unfinished,
    Detached,
    Retired,
    Attached,
    On,
    Off,
    NeedsTag { tag: String },
}

impl ToAdvice for NotChanged {
    fn to_advice(&self) -> Advice {
        match self {
            Self::Unknown => advise!("it is not in the cluster"),
            Self::Guest { command } => {
                advise!("dropscale did not create it. To do it yourself, run `{command}`")
            }
            Self::Unfinished => {
                advise!("an operation on it is unfinished. Run {} first", dropscale("doctor --fix"))
            }
            Self::Detached => advise!("it is not behind the load balancer"),
            Self::Retired => advise!("it is retired, and gets no requests"),
            Self::Attached => advise!("it is behind the load balancer already"),
            Self::On => advise!("it is on already"),
            Self::Off => advise!("it is off. Power it on first"),
            Self::NeedsTag { tag } => advise!(
                "the load balancer selects droplets by the tag {tag:?}, which the base droplet must keep. \
         To switch without downtime, give all serving droplets the tag {SERVING}{tag}, and then \
         let the load balancer select that one"
            ),
        }
    }
}

/// The reason why a release does not start or continue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NotReleased {
    Running,
    NotRunning,
    Waiting,
    Changed,
    Rejected { version: String, why: String },
    SnapshotDeleted { id: u64 },
    UnknownSize { size: String, suggestion: String },
    DiskTooSmall { size: String, disk_gib: u64, needs_gib: u64 },
    TooExpensive { monthly: String, limit: u32 },
    Detached { name: String },
    Untagged { name: String, id: DropletId },
    GaveUp { failures: u32, class: FailureClass },
    Blocked { why: Box<Refusal>, way_out: Advice },
    Unchecked(crate::model::cluster::Unchecked),
    InUse { version: String },
}

impl ToAdvice for NotReleased {
    fn to_advice(&self) -> Advice {
        match self {
            Self::Running => advise!(
                "a release is running. Wait for its end, or see {} for how to roll it back",
                dropscale("status")
            ),
            Self::NotRunning => advise!("no release is running"),
            Self::Waiting => advise!("the new droplets of the release have not served long enough"),
            Self::Changed => advise!("another machine has started a release"),
            Self::Rejected { version, why } => {
                advise!("{version} is rejected: {why}. Its rollback starts")
            }
            Self::SnapshotDeleted { id } => {
                advise!("the snapshot with the ID {id} no longer exists")
            }
            Self::UnknownSize { size, suggestion } => {
                advise!("there is no size {size:?}{suggestion}")
            }
            Self::DiskTooSmall { size, disk_gib, needs_gib } => advise!(
                "the snapshot needs a disk of {needs_gib} GB, but {size} has {disk_gib} GB. Choose \
         another --size"
            ),
            Self::TooExpensive { monthly, limit } => advise!(
                "the cluster would cost up to ${monthly}/mo, more than the spending limit of ${limit}/mo. \
         Raise `max_monthly_cost`, remove clones, or choose a smaller --size"
            ),
            Self::Detached { name } => {
                advise!("the new droplet {name} is not behind the load balancer")
            }
            Self::Untagged { name, .. } => {
                advise!("the new droplet {name} lacks the cluster's tag")
            }
            Self::GaveUp { failures, class } => {
                advise!("{failures} steps failed in a row: {}", class.describe())
            }
            Self::Blocked { why, way_out } => advise!("{}. {}", **why, way_out),
            Self::Unchecked(why) => advise!(
                "the version could not be checked, because {why}. Set `clone.check`, and leave out --strict"
            ),
            Self::InUse { version } => advise!(
                "{version} is in use already. To replace its clones all the same, run {}",
                dropscale("deploy --renew")
            ),
        }
    }
}

impl Refusal {
    /// Refuses if the minimum needs any of these droplets, which have these `names`.
    pub(crate) fn check_spare(
        ids: &BTreeSet<DropletId>,
        names: &str,
        observation: &Observation,
        min: usize,
    ) -> Result<(), Self> {
        if observation.can_spare_all(ids, min) {
            return Ok(());
        }
        let droplets = names.to_owned();
        if observation.can_spare_all_soon(ids, min) {
            return Err(Self::NoneToSpareYet { droplets });
        }
        Err(Self::NoneToSpare { droplets, min })
    }

    /// Returns true if a removal is refused because the cluster needs the clone.
    pub(crate) fn needs_clone(&self) -> bool {
        matches!(self, Self::AtMinimum { .. } | Self::MassFailure(_))
    }

    /// Returns true if the cluster cannot grow until a user does something.
    pub(crate) fn needs_attention(&self) -> bool {
        self.is_lack_of_room()
            || matches!(self, Self::Incomplete { .. } | Self::SnapshotElsewhere { .. })
    }

    /// Returns true if a limit leaves no room for another droplet.
    pub(crate) fn is_lack_of_room(&self) -> bool {
        matches!(
            self,
            Self::AtMaximum { .. }
                | Self::SpendingLimit { .. }
                | Self::LoadBalancerFull { .. }
                | Self::DropletLimit { .. }
        )
    }

    /// Returns true if a person may still make the change.
    pub(crate) fn holds_only_autoscaling(&self) -> bool {
        matches!(
            self,
            Self::Cooldown { .. }
                | Self::BackingOff { .. }
                | Self::HarmfulDroplet { .. }
                | Self::Paused { .. }
                | Self::AdviseOnly
        )
    }

    /// Returns true if other work on the cluster goes first, on this machine or on another one.
    pub(crate) fn yields_to_other_work(&self) -> bool {
        matches!(self, Self::Locked(_) | Self::Reserved(_) | Self::PersonWaiting(_) | Self::Busy)
    }

    /// Returns true if the refusal is expected to end without a user's help.
    pub(crate) fn is_temporary(&self) -> bool {
        self.yields_to_other_work()
            || matches!(
                self,
                Self::Unfinished { .. }
                    | Self::BeingCreated { .. }
                    | Self::Cooldown { .. }
                    | Self::Paused { .. }
                    | Self::BackingOff { .. }
                    | Self::HarmfulDroplet { .. }
            )
    }

    /// For a refusal about a lack of room, names the droplets that take up room but get no work.
    pub(crate) fn describe_leavers(&self, observation: &Observation) -> Option<String> {
        let lacks_room = matches!(
            self,
            Self::AtMaximum { .. }
                | Self::SpendingLimit { is_price_known: true, .. }
                | Self::DropletLimit { .. }
        );
        if !lacks_room {
            return None;
        }

        let finishing: Vec<&Member> = observation.finishing().collect();
        let ignores_base =
            matches!(self, Self::AtMaximum { .. }) && observation.is_base_beside_maximum();
        let is_taken_out = |member: &&Member| {
            member.stage() == Stage::Out(Absence::TakenOut)
                && !(ignores_base && Some(member.droplet.id) == observation.base)
        };
        let taken_out: Vec<&Member> = observation.members.iter().filter(is_taken_out).collect();

        // Only queue workers finish jobs, and only a load balancer's droplets are taken out.
        let (droplets, [one, several]) = if finishing.is_empty() {
            (taken_out, ["although it was taken out", "although they were taken out"])
        } else {
            (finishing, ["until it has finished its jobs", "until they have finished their jobs"])
        };
        let names = short_list(&droplets, |member| member.droplet.name.clone());
        match droplets.len() {
            0 => None,
            1 => Some(format!("{names} takes up room {one}")),
            _ => Some(format!("{names} take up room {several}")),
        }
    }

    /// Returns the text of the refusal, with the remedies as values.
    pub(crate) fn message(&self) -> Advice {
        match self {
            Self::NoneToSpare { droplets, min } => none_to_spare(droplets, *min),
            _ => self.to_advice(),
        }
    }

    /// Describes the refusal, and names the droplets that cause it.
    pub(crate) fn explain(&self, observation: &Observation) -> Advice {
        self.explanation(observation).in_shell()
    }

    /// Like [`Self::explain`], with the remedies as values.
    pub(crate) fn explanation(&self, observation: &Observation) -> Advice {
        if let Some(text) = self.describe_running_work(observation) {
            return text.into();
        }
        if self.yields_to_other_work()
            && let Some(work) = self.work_in_the_way(observation)
            && observation.lock().is_some()
            && !work.droplets.is_empty()
        {
            return self.message().then(format!(". {}", work.describe_delay(observation)));
        }
        if let Some(id) = self.taken_out_clone(observation) {
            let text = self.message().then(", because it was taken out. To delete it, ");
            return text.run(Remedy::Replace(id));
        }
        match self.describe_leavers(observation) {
            Some(leavers) => self.message().then(format!("; {leavers}")),
            None => self.message(),
        }
    }

    /// Rewords a refusal that would speak of a lock or of abandoned work, if the cause is work that
    /// is going on.
    fn describe_running_work(&self, observation: &Observation) -> Option<String> {
        let is_locked = observation.lock().is_some();
        let names = match self {
            Self::Reserved(holder) if !is_locked => {
                return observation.describe_reserved_clones(holder.expires_in);
            }
            Self::Unfinished { droplets } if is_locked => short_list(droplets, String::clone),
            Self::NotChanged { name, why: NotChanged::Unfinished }
                if is_locked || observation.on_their_way().any(|it| it.droplet.name == *name) =>
            {
                name.clone()
            }
            _ => return None,
        };
        Some(format!("an operation is still working on {names}. Try again when it has ended"))
    }

    /// Returns the work under the lock that this refusal names, since two can run side by side.
    fn work_in_the_way<'a>(&self, observation: &'a Observation) -> Option<CurrentWork<'a>> {
        let mut all = observation.current_work().into_iter();
        if let Self::Locked(holder) = self
            && let Some(open) = observation.open_lock()
            && open.host == holder.host
        {
            return all.find(|work| work.nonce == open.nonce);
        }
        all.next()
    }

    /// Returns the clone that is not removed because `detach` has protected it.
    pub(crate) fn taken_out_clone(&self, observation: &Observation) -> Option<DropletId> {
        let Self::NotRemovable { name, why: NotRemovable::Protected } = self else { return None };
        // A refusal only has the name, which several droplets can share.
        let mut named = observation.members.iter().filter(|it| it.droplet.name == *name);
        match (named.next(), named.next()) {
            (Some(clone), None) if clone.droplet.is_protected_by_detach() => Some(clone.droplet.id),
            _ => None,
        }
    }

    /// Returns the refusal that follows from the flags the program was started with.
    pub(crate) fn from_flags(read_only: bool, dry_run: bool) -> Option<Self> {
        if dry_run { Some(Self::DryRun) } else { read_only.then_some(Self::ReadOnly) }
    }

    /// Returns why no clone may be removed without a person's request.
    pub(crate) fn of_drains(observation: &Observation, spec: &ClusterSpec) -> Option<Self> {
        let stuck = observation
            .finishing()
            .filter(|member| observation.stuck_drain(member, spec).is_some());
        let droplets: Vec<String> = stuck.map(|member| member.droplet.name.clone()).collect();
        if droplets.is_empty() || observation.frozen_clone(spec).is_some() {
            spec.lacks_drain().then_some(Self::NoDrainCommand)
        } else {
            Some(Self::DrainStuck { droplets })
        }
    }

    /// Returns the refusal to add another clone while earlier additions are stuck.
    pub(crate) fn of_stuck_additions(observation: &Observation) -> Option<Self> {
        if observation.limit_beside_stuck_additions() != Some(0) {
            return None;
        }

        let pending = observation.members.iter().filter(|member| member.is_pending());
        let (creating, joining): (Vec<&Member>, _) = pending.partition(|it| !it.is_active());
        let names =
            |clones: Vec<&Member>| clones.iter().map(|it| it.droplet.name.clone()).collect();
        if creating.is_empty() {
            return Some(Self::Unfinished { droplets: names(joining) });
        }
        Some(Self::BeingCreated { droplets: names(creating) })
    }

    /// Returns what holds back automatic work of this kind for a while.
    pub(crate) fn of_pause_or_backoff(
        work: Work,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> impl Iterator<Item = Self> + use<> {
        let mut refusals = Vec::new();
        let ends_addition = work == Work::Recovery && observation.is_arrival_due();
        if !ends_addition && let Some(remaining) = observation.pause() {
            refusals.push(Self::Paused { remaining });
        }
        refusals.extend(Self::of_backoff(work, observation, spec));
        refusals.into_iter()
    }

    pub(crate) fn of_backoff(
        work: Work,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Option<Self> {
        let (backoff, remaining) = observation.delay(work, &spec.timing)?;
        Some(Self::BackingOff { remaining, failures: backoff.failures, class: backoff.class })
    }

    /// The refusal while another controller holds this lock.
    pub(crate) fn of_lock(lock: &Lock, now: Timestamp) -> Self {
        let expires_in = Lock::LEASE.saturating_sub(elapsed(lock.at, now));
        Self::Locked(Holder { host: lock.host.clone(), expires_in })
    }

    /// Returns the refusal to choose a clone for removal while a command has reserved one.
    pub(crate) fn of_reserved_clone(observation: &Observation, spec: &ClusterSpec) -> Option<Self> {
        let reservation = observation.reservation_on_clone(spec)?;
        let expires_in = elapsed(observation.at, reservation.until);
        let host = if reservation.host.is_empty() { None } else { Some(reservation.host) };
        Some(Self::Reserved(Holder { host, expires_in }))
    }
}

impl From<NotReleased> for Refusal {
    fn from(why: NotReleased) -> Self {
        Self::NotReleased(why)
    }
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Self {
        Self::Incomplete { problem }
    }
}

fn none_to_spare(droplets: &str, min: usize) -> Advice {
    let lack = format!("without {droplets}, fewer than the minimum of {min} would serve");
    let advice = Advice::new(lack).then(". Add a droplet with ").name(Remedy::AddDroplet);
    if min > 1 {
        return advice.then(", or lower the minimum with ").name(Remedy::ChangeLimits);
    }
    advice
}

/// Describes the load balancer's limit, which an addition can exceed before the list is full.
fn balancer_limit(count: usize) -> String {
    if count < MAX_MEMBERS_BY_ID {
        return format!("can list only {MAX_MEMBERS_BY_ID} droplets by ID");
    }
    format!("has {count} droplets, the most it can list by ID")
}

fn at_maximum(max: usize, off: usize) -> String {
    let reached = format!("the maximum of {} is reached", plural(max, "droplet"));
    match off {
        0 => reached,
        1 => format!("{reached}, but one is off: power it on, or remove it to make room"),
        _ => format!("{reached}, but {off} are off: power them on, or remove them to make room"),
    }
}

fn at_spending_limit(limit: u32, is_price_known: bool) -> String {
    if is_price_known {
        return format!("another droplet would exceed the spending limit of ${limit}/mo");
    }
    format!("a price is unknown, so the spending limit of ${limit}/mo cannot be checked")
}

fn guests_stay(guests: usize) -> Advice {
    match guests {
        0 => Advice::default(),
        1 => {
            advise!(": the other droplet was not created by dropscale (see {})", dropscale("adopt"))
        }
        _ => advise!(
            ": the other {guests} droplets were not created by dropscale (see {})",
            dropscale("adopt")
        ),
    }
}

pub(super) fn titles(metrics: &[Metric]) -> String {
    metrics.iter().map(|metric| metric.title()).collect::<Vec<_>>().join(", ")
}

/// Serializes a remaining time as whole seconds.
pub(super) fn in_seconds<S: Serializer>(
    remaining: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(seconds_left(*remaining))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn locks_reservations_and_waiting_people_have_the_same_json() {
        let holder =
            Holder { host: Some("bastion".to_owned()), expires_in: Duration::from_secs(90) };
        for refusal in [Refusal::Locked, Refusal::Reserved, Refusal::PersonWaiting] {
            assert_eq!(
                serde_json::to_value(refusal(holder.clone())).unwrap(),
                json!({ "reason": "in_flight", "host": "bastion", "lock_expires_in_s": 90 })
            );
        }
    }
}
