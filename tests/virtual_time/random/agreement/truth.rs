//! What has really happened. The simulator knows the droplets, and each process its own operations.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use dropscale::simulator::{State, World};
use jiff::Timestamp;

use super::plan::CI;
use super::words::Verb;

/// How often the simulator's droplets are noted.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The load balancer's samples show a change within this time.
pub const HEALTH_DELAY: Duration = Duration::from_mins(7);

/// The load balancer's own checks notice a failure within this time.
pub const TIME_TO_FAIL: Duration = Duration::from_mins(2);

pub type Period = RangeInclusive<Timestamp>;

pub fn overlaps(left: &Period, right: &Period) -> bool {
    left.start() <= right.end() && right.start() <= left.end()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Process {
    pub host: &'static str,
    /// Tells the service from an interface on the same machine.
    pub run: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Done,
    Refused,
    /// The operation has failed, or was interrupted.
    Failed,
    Killed,
}

#[derive(Debug, Clone)]
pub struct Operation {
    pub nonce: String,
    /// `None` for a recovery or a step of a release, which continue another operation.
    pub verb: Option<Verb>,
    pub is_release_step: bool,
    pub process: Process,
    pub droplets: BTreeMap<u64, String>,
    pub started_at: Timestamp,
    /// When it has started to work on the last of its droplets.
    pub under_way_at: Timestamp,
    pub ended_at: Timestamp,
    pub ending: Option<Ending>,
    /// When a recovery has deleted a clone of this addition again.
    pub given_up_at: Option<Timestamp>,
}

impl Operation {
    pub fn new(nonce: &str, kind: &str, process: Process, started_at: Timestamp) -> Self {
        Self {
            nonce: nonce.to_owned(),
            verb: Verb::of_key(kind),
            is_release_step: kind == "replace",
            process,
            droplets: BTreeMap::new(),
            started_at,
            under_way_at: started_at,
            ended_at: started_at + Duration::from_hours(24),
            ending: None,
            given_up_at: None,
        }
    }

    pub fn add_droplet(&mut self, id: u64, name: &str, at: Timestamp) {
        if self.droplets.insert(id, name.to_owned()).is_none() {
            self.under_way_at = at;
        }
    }

    pub fn end(&mut self, outcome: &str, at: Timestamp) {
        self.ended_at = at;
        self.ending = Some(match outcome {
            "done" => Ending::Done,
            "refused" => Ending::Refused,
            _ => Ending::Failed,
        });
    }

    pub fn period(&self) -> Period {
        self.started_at..=self.ended_at
    }

    pub fn has_droplet(&self, name: &str) -> bool {
        self.droplets.values().any(|other| other == name)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [start, end] = [self.started_at, self.ended_at].map(|at| at.strftime("%T"));
        let verb = self.verb.map_or("Recover".to_owned(), |verb| format!("{verb:?}"));
        let names: Vec<&str> = self.droplets.values().map(String::as_str).collect();
        let Process { host, run } = self.process;
        write!(f, "{start}-{end} {verb} {} by {run}@{host}, {:?}", names.join(" "), self.ending)
    }
}

/// A command or a key that takes several operations: a series or a replacement.
#[derive(Debug, Clone)]
pub struct Sequence {
    pub verb: Verb,
    pub process: Process,
    pub period: Period,
    /// The droplets of a series in their order, or the one that is replaced.
    pub droplets: Vec<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DropletState {
    pub name: String,
    pub is_attached: bool,
    pub is_serving: bool,
    pub is_off: bool,
}

#[derive(Debug)]
pub struct Sample {
    pub at: Timestamp,
    pub droplets: BTreeMap<u64, DropletState>,
}

impl Sample {
    pub fn of(world: &World) -> Self {
        let members = &world.balancers().last().unwrap().members;
        let mut droplets = BTreeMap::new();
        for droplet in world.droplets() {
            let state = DropletState {
                name: droplet.name.clone(),
                is_attached: members.contains_key(&droplet.id),
                is_serving: members.get(&droplet.id).is_some_and(|member| member.healthy),
                is_off: droplet.state == State::Off,
            };
            droplets.insert(droplet.id, state);
        }
        Self { at: Timestamp::from_millisecond(world.now_ms()).unwrap(), droplets }
    }

    pub fn count_serving(&self) -> usize {
        self.droplets.values().filter(|droplet| droplet.is_serving).count()
    }
}

/// Something that the day has done to a droplet, and that is no planned work.
#[derive(Debug, Clone)]
pub struct Fault {
    pub droplet: u64,
    pub name: String,
    pub at: Timestamp,
}

#[derive(Debug, Default)]
pub struct Truth {
    pub has_queue_workers: bool,
    pub samples: Vec<Sample>,
    pub operations: Vec<Operation>,
    pub sequences: Vec<Sequence>,
    pub faults: Vec<Fault>,
    /// When the simulator has rebooted which droplet.
    pub reboots: Vec<(Timestamp, u64)>,
    /// When the CI job was killed.
    pub kills: Vec<Timestamp>,
}

impl Truth {
    /// Returns the samples of a period, with one more at each end.
    pub fn during(&self, period: &Period) -> &[Sample] {
        let first = self.samples.partition_point(|sample| sample.at < *period.start());
        let after = self.samples.partition_point(|sample| sample.at <= *period.end());
        &self.samples[first.saturating_sub(1)..self.samples.len().min(after + 1)]
    }

    /// Returns the states that droplets of this name have had.
    pub fn states(&self, name: &str, period: &Period) -> Vec<&DropletState> {
        let all = self.during(period).iter().flat_map(|sample| sample.droplets.values());
        all.filter(|droplet| droplet.name == name).collect()
    }

    /// Returns true if a droplet of this name has failed, and no output can know yet that this is over.
    pub fn has_fault(&self, name: &str, at: Timestamp) -> bool {
        self.faults.iter().any(|fault| fault.name == name && self.period_of(fault).contains(&at))
    }

    /// Returns true if one of the operation's droplets has a fault while the operation runs.
    pub fn is_harmed(&self, operation: &Operation) -> bool {
        self.faults.iter().any(|fault| {
            operation.droplets.contains_key(&fault.droplet)
                && overlaps(&self.period_of(fault), &operation.period())
        })
    }

    /// Returns true if a person has powered this droplet off while it was outside the load balancer,
    /// and it has not been back since.
    pub fn was_powered_off_outside(&self, name: &str) -> bool {
        self.faults.iter().filter(|fault| fault.name == name).any(|fault| {
            let is_off = self.states(name, &(fault.at..=fault.at)).iter().any(|it| it.is_off);
            let since = self.states(name, &(fault.at..=self.end_of_day()));
            is_off && since.iter().all(|droplet| !droplet.is_attached)
        })
    }

    /// Returns the time from a fault until the API shows that its droplet serves again or is gone.
    fn period_of(&self, fault: &Fault) -> Period {
        let is_over = |sample: &&Sample| {
            sample.droplets.get(&fault.droplet).is_none_or(|droplet| droplet.is_serving)
        };
        let later = self.during(&(fault.at + TIME_TO_FAIL..=self.end_of_day()));
        let ended_at = later.iter().find(is_over).map_or(self.end_of_day(), |sample| sample.at);
        fault.at..=ended_at + HEALTH_DELAY
    }

    pub fn end_killed_operations(&mut self) {
        for operation in self.operations.iter_mut().filter(|it| it.ending.is_none()) {
            let kill = self.kills.iter().find(|at| **at >= operation.started_at);
            let Some(&at) = kill.filter(|_| operation.process.host == CI) else { continue };
            operation.ended_at = at;
            operation.ending = Some(Ending::Killed);
        }
    }

    pub fn end_of_day(&self) -> Timestamp {
        self.samples.last().unwrap().at
    }

    /// Returns the time from the start of a release to its last step.
    pub fn release_period(&self) -> Option<Period> {
        let start = self.operations.iter().find(|it| it.verb == Some(Verb::Release))?;
        let last_step = self.operations.iter().rfind(|it| it.is_release_step).unwrap_or(start);
        Some(start.started_at..=last_step.ended_at)
    }

    /// Notes for each addition whether a recovery has deleted one of its clones before anybody has removed it.
    pub fn find_given_up_additions(&mut self) {
        for index in 0..self.operations.len() {
            let addition = &self.operations[index];
            let deletes = |id: &u64| {
                let mut later =
                    self.operations[index + 1..].iter().filter(|it| it.droplets.contains_key(id));
                let end = later.find(|it| {
                    it.verb == Some(Verb::Remove)
                        || self.has_happened(Verb::Remove, *id, &it.period())
                })?;
                (end.verb.is_none() && !end.is_release_step).then_some(end.ended_at)
            };
            if addition.verb == Some(Verb::Add) {
                self.operations[index].given_up_at =
                    addition.droplets.keys().filter_map(deletes).max();
            }
        }
    }

    /// Returns true if another operation has started on one of these droplets within a period.
    pub fn is_overtaken(&self, operation: &Operation, period: &Period) -> bool {
        self.operations.iter().any(|other| {
            other.nonce != operation.nonce
                && period.contains(&other.started_at)
                && other.droplets.keys().any(|id| operation.droplets.contains_key(id))
        })
    }

    pub fn sequence_of(&self, operation: &Operation) -> Option<&Sequence> {
        self.sequences.iter().rfind(|sequence| {
            let is_step = operation.verb.is_some_and(|verb| sequence.verb.covers(verb));
            is_step
                && sequence.process == operation.process
                && sequence.period.contains(&operation.started_at)
        })
    }

    /// Returns the operation's place in a series of several droplets, such as 2 of 8.
    pub fn position(&self, operation: &Operation) -> Option<(usize, usize)> {
        let droplets = &self.sequence_of(operation)?.droplets;
        let index = droplets.iter().position(|id| operation.droplets.contains_key(id))?;
        (droplets.len() > 1).then_some((index + 1, droplets.len()))
    }

    /// Returns true if the simulator has seen this happen to the droplet.
    pub fn has_happened(&self, verb: Verb, id: u64, period: &Period) -> bool {
        if verb == Verb::Reboot {
            return self.reboots.iter().any(|(at, droplet)| *droplet == id && period.contains(at));
        }
        self.during(period).windows(2).any(|pair| {
            match (verb, pair[0].droplets.get(&id), pair[1].droplets.get(&id)) {
                (Verb::Add, None, Some(_)) | (Verb::Remove, Some(_), None) => true,
                (Verb::TakeOut | Verb::Run, Some(before), Some(after)) => {
                    before.is_attached && !after.is_attached
                }
                (Verb::PutBack, Some(before), Some(after)) => {
                    !before.is_attached && after.is_attached
                }
                (Verb::PowerOn, Some(before), Some(after)) => before.is_off && !after.is_off,
                _ => false,
            }
        })
    }
}
