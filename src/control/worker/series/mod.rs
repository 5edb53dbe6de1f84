//! A series reboots droplets or runs a command on them, one batch after another, while each batch
//! is out of the load balancer. The logic is all here, and the commands and the interface only
//! display it.
//!
//! - `plan` says what a series would do, and whether the cluster can spare its droplets. It has no
//!   I/O. `step_load` estimates the CPU usage that it shows.
//! - `run` is the loop, and `result` describes how far the series has come.
//! - `started` keeps a command from running twice on a droplet.
//! - `temporary_clone` adds a clone that keeps the cluster at its minimum during the series.
//! - `remote` runs a command on droplets, and `output` formats what the command has printed.

mod output;
mod plan;
mod remote;
mod result;
mod run;
mod started;
mod step_load;
mod temporary_clone;

use std::collections::{BTreeSet, VecDeque};
use std::num::NonZeroUsize;

pub(crate) use output::{ResultStyle, describe_results};
pub(crate) use plan::{Offer, PlanInput, SeriesPlan, SeriesRefusal, series_duration};
use remote::SharedResults;
pub(crate) use remote::{DropletResult, find_unreachable, run_on_all};
pub use run::SeriesNews;
use started::DoubtfulDroplet;
use step_load::StepLoad;
pub use temporary_clone::TemporaryClone;

use crate::control::scaling::OperationState;
use crate::io::cloud::RebootMethod;
use crate::io::ssh::RemoteCommand;
use crate::model::cluster::{Droplet, DropletId, Member, Observation, Role, Task, Verb};

/// What a series does to each droplet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RollingWork {
    Reboot(RebootMethod),
    Command { command: RemoteCommand, batch_size: NonZeroUsize },
}

impl RollingWork {
    pub(crate) fn batch_size(&self) -> usize {
        match self {
            Self::Reboot(_) => 1,
            Self::Command { batch_size, .. } => batch_size.get(),
        }
    }

    pub(crate) fn command(&self) -> Option<&RemoteCommand> {
        if let Self::Command { command, .. } = self { Some(command) } else { None }
    }

    pub(crate) fn verb(&self) -> Verb {
        match self {
            Self::Reboot(RebootMethod::Graceful) => Task::Reboot.verb(),
            Self::Reboot(RebootMethod::PowerCycle) => Task::PowerCycle.verb(),
            Self::Command { .. } => Task::Command.verb(),
        }
    }
}

/// A droplet in a series. The name is stored, so that it can be shown after the droplet is deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeriesDroplet {
    pub id: DropletId,
    pub name: String,
}

impl From<&Droplet> for SeriesDroplet {
    fn from(droplet: &Droplet) -> Self {
        Self { id: droplet.id, name: droplet.name.clone() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SkippedDroplet {
    pub droplet: SeriesDroplet,
    /// Why the droplet is skipped, worded to follow its name, such as "is off".
    pub reason: &'static str,
}

impl SkippedDroplet {
    pub fn describe(&self) -> String {
        format!("{} is skipped: it {}", self.droplet.name, self.reason)
    }
}

/// The clones that are added before the first step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExtraClones {
    /// These clones stay afterwards.
    Lasting(usize),
    /// One clone is added, and removed again if the series succeeds.
    Temporary,
}

/// A sign that a step has broken its droplet, so that continuing could break the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Damage {
    RisenErrors,
    FailedCheck,
}

/// A series, and how far it has come.
#[derive(Debug, Clone)]
pub struct RollingSeries {
    pub work: RollingWork,
    pub extra_clones: Option<ExtraClones>,
    /// The droplets that the series still has to work on. After a failed step, that step's droplets
    /// stay at the front, unless the command was already started on them.
    pub waiting: VecDeque<SeriesDroplet>,
    pub done: Vec<SeriesDroplet>,
    /// The droplets on which the command was started, but whose step has not succeeded.
    pub(crate) doubtful: Vec<DoubtfulDroplet>,
    pub(crate) skipped: Vec<SkippedDroplet>,
    /// The reboots so far.
    pub(crate) operations: Vec<OperationState>,
    /// The failed reboot that has ended the series, or the failed recovery that had to run before
    /// it.
    pub failed: Option<OperationState>,
    pub(crate) temporary_clone: Option<TemporaryClone>,
    damage: Option<Damage>,
    /// Whether the steps have started, which happens once any extra clones serve.
    has_started: bool,
    results: SharedResults,
}

impl RollingSeries {
    pub fn new(work: RollingWork) -> Self {
        Self {
            work,
            extra_clones: None,
            waiting: VecDeque::new(),
            done: Vec::new(),
            doubtful: Vec::new(),
            skipped: Vec::new(),
            operations: Vec::new(),
            failed: None,
            temporary_clone: None,
            damage: None,
            has_started: false,
            results: SharedResults::default(),
        }
    }

    /// Creates a series for droplets that were chosen earlier, in the given order. Droplets that no
    /// longer exist are skipped.
    pub(crate) fn line_up(
        work: RollingWork,
        chosen: &[SeriesDroplet],
        observation: &Observation,
    ) -> Self {
        let mut series = Self::new(work);
        for droplet in chosen {
            match observation.member(droplet.id) {
                Some(member) => series.add(member),
                None => series.skip(droplet.clone(), GONE),
            }
        }
        series
    }

    /// Appends a droplet to the series, or lists it as skipped if it cannot be rebooted.
    pub fn add(&mut self, member: &Member) {
        let droplet = SeriesDroplet::from(&member.droplet);
        let reason = match self.work {
            RollingWork::Reboot(_) => reason_not_to_reboot(Some(member)),
            RollingWork::Command { .. } => None,
        };
        match reason {
            Some(reason) => self.skip(droplet, reason),
            None => self.waiting.push_back(droplet),
        }
    }

    /// For a series over the whole cluster, adds the droplets that it leaves out to `skipped`.
    /// These are unmanaged droplets, and droplets that were added after the user confirmed
    /// `chosen`.
    pub(crate) fn name_others(&mut self, chosen: &[SeriesDroplet], observation: &Observation) {
        let skipped = std::mem::take(&mut self.skipped);
        let chosen: BTreeSet<DropletId> = chosen.iter().map(|droplet| droplet.id).collect();
        for member in &observation.members {
            if member.role == Role::Guest {
                self.skip((&member.droplet).into(), "was not created by dropscale");
            } else if !chosen.contains(&member.droplet.id) {
                self.skip((&member.droplet).into(), "was added meanwhile");
            }
        }
        self.skipped.extend(skipped);
    }

    fn skip(&mut self, droplet: SeriesDroplet, reason: &'static str) {
        self.skipped.push(SkippedDroplet { droplet, reason });
    }

    /// Returns the waiting droplets in batches, one for each step.
    pub(crate) fn batches(&self) -> Vec<Vec<DropletId>> {
        let ids: Vec<DropletId> = self.waiting.iter().map(|droplet| droplet.id).collect();
        ids.chunks(self.work.batch_size()).map(<[DropletId]>::to_vec).collect()
    }

    /// Returns the number of steps that are left.
    pub(crate) fn count_steps(&self) -> usize {
        self.waiting.len().div_ceil(self.work.batch_size())
    }

    /// Returns the droplets of the running step, or of the next one.
    pub(crate) fn next_batch(&self) -> impl Iterator<Item = &SeriesDroplet> {
        self.waiting.iter().take(self.work.batch_size())
    }
}

/// Sorts members into the order in which a series works on them. They must be given in the
/// cluster's order. The base droplet comes last, because no snapshot can replace it.
pub(crate) fn in_rolling_order<'a>(
    work: &RollingWork,
    members: impl IntoIterator<Item = &'a Member>,
) -> Vec<SeriesDroplet> {
    let mut members: Vec<&Member> = members.into_iter().collect();
    match work {
        RollingWork::Reboot(_) => members.sort_by_key(|member| member.role == Role::Base),
        RollingWork::Command { .. } => members.reverse(),
    }
    members.into_iter().map(|member| (&member.droplet).into()).collect()
}

const GONE: &str = "is gone";
const BEING_REMOVED: &str = "is being removed";

fn reason_not_to_reboot(member: Option<&Member>) -> Option<&'static str> {
    match member {
        None => Some(GONE),
        Some(member) if member.is_draining() => Some(BEING_REMOVED),
        Some(member) if member.is_pending() => Some("was not in service yet"),
        // Do not skip a droplet that an interrupted reboot has left off, because recovery powers it
        // on first.
        Some(member) if member.is_off() && !member.is_rolling() => Some("is off"),
        Some(_) => None,
    }
}
