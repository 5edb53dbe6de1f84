//! Work records: which operation does what to which droplets, or to autoscaling, and how that has ended.
//!
//! Work on existing droplets writes its record on the base droplet when it starts, and replaces it with
//! one that has the result. Only the newest record stays on that droplet. Decisions use these records to
//! excuse the samples and health checks of a droplet that is worked on. Nothing worse than a missing
//! excuse follows from a missing record, so an operation goes on if it cannot write one.
//!
//! The records of additions and removals are on no droplet, and only the ledger reads them. The process
//! that finishes the work on a clone writes one, with the ID of the operation that started that work.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;
use strum::VariantArray;

use super::fields::{
    MAX_TAG_LENGTH, host_label, name_droplets, name_label, parse_name, parse_unix_seconds,
};
use super::scalings::{KEPT_FOR, MAX_ENTRIES};
use super::table::WORK_RECORD;
use crate::model::cluster::{
    Droplet, DropletId, Member, Nonce, Observation, ScalingRecord, Tag, TagValue, Verb, elapsed,
};

/// The most characters of a droplet's ID, with its separator.
const MAX_ID: usize = 21;

/// How many additions and removals keep their records. Releases and scale-ups that have created nothing
/// have no scaling record, but must not push out the result of one that is still kept.
const MAX_SCALINGS: usize = MAX_ENTRIES + 50;

/// The code of a failed addition in the records of version 0.14.0. dropscale only reads it, because that
/// version reports every record with this code as a failure.
const FAILED_ADDITION: &str = "add";

/// How long a load balancer with the default checks takes to send requests to a droplet that has joined it.
const ADMISSION_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct WorkRecord {
    /// When the operation started, by the server's clock. Of a scaling, that is the time of its record.
    pub at: Timestamp,
    /// The rest of that time, which orders the operations of one second.
    #[serde(skip)]
    pub millisecond: i32,
    /// The operation's ID, as in its lock and in the history file.
    pub nonce: Nonce,
    pub task: Task,
    /// Empty for a change of autoscaling, and for clones that were never created.
    pub droplets: Vec<DropletId>,
    /// The name of the first droplet, which may be gone when the record is read.
    pub name: String,
    pub position: Option<SeriesPosition>,
    pub terms: Option<SettingTerms>,
    /// `None` while the operation runs, and after it was killed.
    pub end: Option<WorkEnd>,
    pub host: String,
}

/// What an operation does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    Add,
    Remove,
    Detach,
    Attach,
    PowerOn,
    Reboot,
    PowerCycle,
    /// A step of `run --rolling`.
    #[serde(rename = "run")]
    Command,
    /// A recovery puts back what a reboot or a command has left outside.
    Recover,
    Pause,
    Resume,
    SetLimits,
    EndLimits,
    ForgetLimit,
}

/// What a pause or temporary limits were set to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct SettingTerms {
    pub until: Timestamp,
    /// The limits, with 0 for one that follows the schedule. A pause has neither.
    pub min: usize,
    pub max: usize,
}

/// The place of an operation in a series.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SeriesPosition {
    /// The number of the step, from 1.
    pub number: usize,
    pub total: usize,
    /// When the first step of the series was due.
    pub started_at: Timestamp,
    /// The ID in the reservation of the series.
    pub series: Nonce,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct WorkEnd {
    pub at: Timestamp,
    pub result: WorkResult,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum WorkResult {
    Done,
    /// The change was made, and a person has stopped the wait for its check.
    Unchecked,
    /// A person or a signal has stopped the operation before that.
    Interrupted,
    /// The operation has found a reason to leave its droplets as they were.
    Refused,
    Failed,
}

impl Task {
    fn code(self) -> &'static str {
        match self {
            Self::Add => "up",
            Self::Remove => "down",
            Self::Detach => "detach",
            Self::Attach => "attach",
            Self::PowerOn => "power-on",
            Self::Reboot => "reboot",
            Self::PowerCycle => "power-cycle",
            Self::Command => "run",
            Self::Recover => "recover",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::SetLimits => "set-limits",
            Self::EndLimits => "end-limits",
            Self::ForgetLimit => "forget-limit",
        }
    }

    fn from_code(code: &str) -> Option<Self> {
        if code == FAILED_ADDITION {
            return Some(Self::Add);
        }
        Self::VARIANTS.iter().copied().find(|task| task.code() == code)
    }

    pub(crate) fn is_scaling(self) -> bool {
        matches!(self, Self::Add | Self::Remove)
    }

    pub(crate) fn verb(self) -> Verb {
        match self {
            Self::Add => Verb::ADD,
            Self::Remove => Verb::REMOVE,
            Self::Detach => Verb::TAKE_OUT,
            Self::Attach | Self::Recover => Verb::PUT_BACK,
            Self::PowerOn => Verb::POWER_ON,
            Self::Reboot => Verb::REBOOT,
            Self::PowerCycle => Verb::POWER_CYCLE,
            Self::Command => Verb::RUN_COMMAND,
            Self::Pause => Verb::PAUSE,
            Self::Resume => Verb::RESUME,
            Self::SetLimits => Verb::SET,
            Self::EndLimits => Verb::END,
            Self::ForgetLimit => Verb::FORGET,
        }
    }

    /// Returns what the task changes, unless it works on droplets.
    pub(crate) fn setting(self) -> Option<&'static str> {
        match self {
            Self::Pause | Self::Resume => Some("autoscaling"),
            Self::SetLimits => Some("temporary limits"),
            Self::EndLimits => Some("the temporary limits"),
            Self::ForgetLimit => Some("the learned limit"),
            _ => None,
        }
    }
}

impl WorkResult {
    fn code(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Unchecked => "unchecked",
            Self::Interrupted => "stopped",
            Self::Refused => "refused",
            Self::Failed => "failed",
        }
    }
}

impl WorkEnd {
    fn parse(text: &str) -> Option<Self> {
        let (at, code) = text.split_once('-')?;
        let result = WorkResult::VARIANTS.iter().copied().find(|result| result.code() == code)?;
        Some(Self { at: parse_unix_seconds(at)?, result })
    }

    fn field(self) -> String {
        format!("{}-{}", self.at.as_second(), self.result.code())
    }
}

impl SettingTerms {
    fn parse(text: &str) -> Option<Self> {
        let [until, min, max] = text.split('-').collect::<Vec<_>>()[..] else { return None };
        Some(Self {
            until: parse_unix_seconds(until)?,
            min: min.parse().ok()?,
            max: max.parse().ok()?,
        })
    }

    fn field(self) -> String {
        format!("{}-{}-{}", self.until.as_second(), self.min, self.max)
    }
}

impl SeriesPosition {
    fn parse(text: &str) -> Option<Self> {
        let [number, total, started_at, series] = text.split('-').collect::<Vec<_>>()[..] else {
            return None;
        };
        let position = Self {
            number: number.parse().ok()?,
            total: total.parse().ok()?,
            started_at: parse_unix_seconds(started_at)?,
            series: Nonce::parse(series)?,
        };
        (1..=position.total).contains(&position.number).then_some(position)
    }

    fn field(&self) -> String {
        let Self { number, total, started_at, series } = self;
        format!("{number}-{total}-{}-{series}", started_at.as_second())
    }
}

impl WorkRecord {
    /// Returns a record without droplets and without an end.
    pub(crate) fn new(at: Timestamp, nonce: Nonce, task: Task, host: &str) -> Self {
        Self {
            at,
            millisecond: at.subsec_millisecond(),
            nonce,
            task,
            droplets: Vec::new(),
            name: String::new(),
            position: None,
            terms: None,
            end: None,
            host: host.to_owned(),
        }
    }

    /// Like [`Self::new`], for the operation that has written a scaling record.
    pub(crate) fn of_scaling(scaling: &ScalingRecord, nonce: Nonce) -> Self {
        let task = if scaling.is_addition() { Task::Add } else { Task::Remove };
        // Other machines only know the whole second, and their records have to match.
        Self { millisecond: 0, ..Self::new(scaling.started_at(), nonce, task, &scaling.host) }
    }

    /// Returns the addition or removal that the tags of a clone name.
    pub(crate) fn in_progress(clone: &Droplet) -> Option<Self> {
        let removal = clone.finishing().or_else(|| clone.draining());
        let addition = clone.pending();
        let tag = removal.as_ref().or(addition.as_ref())?;
        let origin = tag.nonce.origin();

        // An addition that deletes its own clone again is still an addition.
        let is_addition = addition.as_ref().is_some_and(|it| it.nonce.origin() == origin);
        let start = match clone.addition() {
            Some(scaling) if is_addition => Self::of_scaling(&scaling, origin),
            None if is_addition => Self::new(tag.at, origin, Task::Add, ""),
            _ => Self::new(tag.at, origin, Task::Remove, ""),
        };
        Some(Self { droplets: vec![clone.id], name: clone.name.clone(), ..start })
    }

    /// Returns the ID of the scaling record that has the time of this record, whether or not it exists.
    pub(crate) fn scaling_id(&self) -> Option<Nonce> {
        match self.task {
            Task::Add | Task::Remove => Some(ScalingRecord::id_at(self.at, self.task == Task::Add)),
            _ => None,
        }
    }

    /// Returns true if the work has succeeded, perhaps without a new result of the health check. After a
    /// command, a recovery accepts an earlier result.
    pub(crate) fn may_be_unchecked(&self) -> bool {
        match self.end.map(|end| end.result) {
            Some(WorkResult::Unchecked) => true,
            Some(WorkResult::Done) => self.task == Task::Recover,
            _ => false,
        }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let [at, nonce, task, position, end, droplets, name, host] =
            fields.split(':').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let (at, millisecond) = at.split_once('-')?;
        let (task, terms) = match task.split_once('_') {
            Some((task, terms)) => (task, Some(SettingTerms::parse(terms)?)),
            None => (task, None),
        };
        let droplets = droplets.split_terminator('-').map(|id| id.parse().ok().map(DropletId));
        Some(Self {
            at: parse_unix_seconds(at)?,
            millisecond: millisecond.parse().ok()?,
            nonce: Nonce::parse(nonce)?,
            task: Task::from_code(task)?,
            droplets: droplets.collect::<Option<_>>()?,
            name: parse_name(name),
            position: if position.is_empty() {
                None
            } else {
                Some(SeriesPosition::parse(position)?)
            },
            terms,
            end: if end.is_empty() { None } else { Some(WorkEnd::parse(end)?) },
            host: host.to_owned(),
        })
    }

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if !tag.starts_with(WORK_RECORD) {
            return None;
        }
        if let TagValue::WorkRecord(record) = Tag::of(prefix, tag)?.value {
            Some(*record)
        } else {
            None
        }
    }

    /// Returns the joined records that these tags name, the newest last.
    pub fn parse_all<'a>(prefix: &str, tags: impl IntoIterator<Item = &'a str>) -> Vec<Self> {
        Self::merge(tags.into_iter().filter_map(|tag| Self::parse(prefix, tag)))
    }

    /// Joins the records of each operation, and sorts the result with the newest last.
    pub(crate) fn merge(records: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut by_operation = BTreeMap::new();
        for record in records {
            // Each clone of a scaling has a result of its own.
            let mut part = None;
            if record.task.is_scaling() {
                part = Some((record.task, record.end.map(|end| (end.at, end.result))));
            }
            let key = (record.at, record.millisecond, record.nonce.clone(), part);
            let known = by_operation.entry(key).or_insert_with(|| record.clone());
            known.end = known.end.or(record.end);
            known.droplets.extend(record.droplets);
            known.droplets.sort();
            known.droplets.dedup();
        }
        by_operation.into_values().collect()
    }

    /// Returns the record as one tag, or as several if its droplets do not fit into one.
    pub fn tags(&self, prefix: &str) -> Vec<String> {
        let task = match self.terms {
            Some(terms) => format!("{}_{}", self.task.code(), terms.field()),
            None => self.task.code().to_owned(),
        };
        let start = format!(
            "{WORK_RECORD}{prefix}:{}-{}:{}:{task}:{}:{}",
            self.at.as_second(),
            self.millisecond,
            self.nonce,
            self.position.as_ref().map_or_default(SeriesPosition::field),
            self.end.map_or_default(WorkEnd::field),
        );
        let end = format!("{}:{}", name_label(&self.name), host_label(&self.host));

        let room = MAX_TAG_LENGTH.saturating_sub(start.len() + end.len() + 1);
        let tag = |droplets: &[DropletId]| {
            let ids: Vec<String> = droplets.iter().map(DropletId::to_string).collect();
            format!("{start}:{}:{end}", ids.join("-"))
        };
        if self.droplets.is_empty() {
            return vec![tag(&[])];
        }
        self.droplets.chunks((room / MAX_ID).max(1)).map(tag).collect()
    }

    /// Names the droplets, such as `web003 and 2 more`.
    pub(crate) fn names(&self) -> String {
        name_droplets(&self.name, self.droplets.len())
    }

    /// Returns the records that are still kept. `records` must be sorted, oldest first. Scalings are
    /// counted apart, so that a busy day does not push out the records of people's work.
    pub(crate) fn kept(mut records: Vec<Self>, now: Timestamp) -> Vec<Self> {
        let mut scalings = BTreeSet::new();
        let mut others = BTreeSet::new();
        for record in records.iter().rev().take_while(|it| elapsed(it.at, now) <= KEPT_FOR) {
            if record.task.is_scaling() && scalings.len() < MAX_SCALINGS {
                scalings.insert(record.nonce.clone());
            } else if !record.task.is_scaling() && others.len() < MAX_ENTRIES {
                others.insert(record.nonce.clone());
            }
        }
        records.retain(|record| scalings.contains(&record.nonce) || others.contains(&record.nonce));
        records
    }

    /// Returns the tags whose records have expired.
    pub(crate) fn expired_tags(prefix: &str, tags: &[&str], now: Timestamp) -> Vec<String> {
        let records = Self::parse_all(prefix, tags.iter().copied());
        let kept: BTreeSet<Nonce> =
            Self::kept(records, now).into_iter().map(|it| it.nonce).collect();

        let is_expired =
            |tag: &str| Self::parse(prefix, tag).is_some_and(|it| !kept.contains(&it.nonce));
        tags.iter().copied().filter(|tag| is_expired(tag)).map(str::to_owned).collect()
    }
}

impl Observation {
    /// Returns true if the operation of a record has not ended, and still shows signs of life.
    pub fn is_running(&self, record: &WorkRecord) -> bool {
        record.end.is_none() && self.running_operations().any(|nonce| nonce == record.nonce)
    }

    /// Returns the droplets that were just put back, without a new result of their health check so far.
    /// The recovery of a command does not wait for one.
    pub(crate) fn being_admitted(&self) -> BTreeSet<DropletId> {
        let mut droplets = BTreeSet::new();
        for (index, record) in self.work_records.iter().enumerate().rev() {
            if elapsed(record.at, self.at) > ADMISSION_TIME {
                break;
            }
            let follows_command = |id: &&DropletId| {
                let earlier =
                    self.work_records[..index].iter().rfind(|it| it.droplets.contains(id));
                earlier.is_some_and(|it| it.task == Task::Command)
            };
            let is_checked = record.end.is_some_and(|end| end.result == WorkResult::Done);
            match record.task {
                Task::Attach if !is_checked => droplets.extend(&record.droplets),
                Task::Recover => droplets.extend(record.droplets.iter().filter(follows_command)),
                _ => {}
            }
        }
        droplets
    }

    /// Returns the operations that have a lock or a reservation.
    pub(crate) fn running_operations(&self) -> impl Iterator<Item = Nonce> {
        let reserved = self.live_reservations().map(|(_, reservation)| reservation.nonce);
        self.live_locks().map(|lock| lock.nonce.clone()).chain(reserved)
    }

    /// Returns the operation whose work on a droplet a recovery would continue.
    pub(crate) fn unfinished_operation(&self, member: &Member) -> Option<Nonce> {
        if let Some(record) = WorkRecord::in_progress(&member.droplet) {
            return Some(record.nonce);
        }
        let record = self.last_work_on(member)?;
        if member.is_rolling() { Some(record.nonce.clone()) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fields::MAX_NAME;
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_780_000_000 + second).unwrap()
    }

    fn random_record(rng: &mut fastrand::Rng) -> WorkRecord {
        let first_id = rng.u64(1..10_000_000_000);
        let total = rng.usize(1..=1000);
        let position = SeriesPosition {
            number: rng.usize(1..=total),
            total,
            started_at: at(-600),
            series: Nonce::new(rng.u64(..)),
        };
        let end = WorkEnd { at: at(60), result: *rng.choice(WorkResult::VARIANTS).unwrap() };
        if rng.u8(..4) == 0 {
            return WorkRecord {
                task: Task::SetLimits,
                droplets: Vec::new(),
                name: String::new(),
                position: None,
                terms: Some(SettingTerms { until: at(3600), min: rng.usize(..9), max: total }),
                ..random_record(rng)
            };
        }
        WorkRecord {
            at: at(0),
            millisecond: rng.i32(0..1000),
            nonce: Nonce::new(rng.u64(..)),
            task: rng.choice(Task::VARIANTS.iter().copied().skip(2)).unwrap(),
            droplets: (first_id..first_id + rng.u64(0..40)).map(DropletId).collect(),
            name: "web-1.example.com".repeat(3)[..rng.usize(1..=MAX_NAME)].to_owned(),
            position: rng.bool().then_some(position),
            terms: None,
            end: rng.bool().then_some(end),
            host: "h".repeat(rng.usize(..=40)),
        }
    }

    #[test]
    fn any_record_fits_into_valid_tags_and_is_read_back() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..300 {
            let record = random_record(&mut rng);
            let prefix = "w".repeat(rng.usize(1..=40));
            let mut tags = record.tags(&prefix);
            for tag in &tags {
                let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-:".contains(&byte);
                assert!(tag.len() <= MAX_TAG_LENGTH && tag.bytes().all(is_allowed), "{tag}");
            }

            // A late list still has the tags from the start of the operation.
            tags.extend(WorkRecord { end: None, ..record.clone() }.tags(&prefix));
            rng.shuffle(&mut tags);
            assert_eq!(WorkRecord::parse_all("other", tags.iter().map(String::as_str)), []);
            assert_eq!(WorkRecord::parse_all(&prefix, tags.iter().map(String::as_str)), [record]);
        }
    }

    #[test]
    fn records_of_one_second_keep_their_order() {
        let mut rng = fastrand::Rng::with_seed(1);
        let records: Vec<WorkRecord> = (0..20)
            .map(|step| WorkRecord { millisecond: step * 50, ..random_record(&mut rng) })
            .collect();
        let mut tags: Vec<String> = records.iter().flat_map(|record| record.tags("web")).collect();
        rng.shuffle(&mut tags);
        assert_eq!(WorkRecord::parse_all("web", tags.iter().map(String::as_str)), records);
    }

    #[test]
    fn all_tags_of_a_record_expire_after_a_week() {
        let mut rng = fastrand::Rng::with_seed(1);
        let old = random_record(&mut rng).tags("web");
        let new = WorkRecord { at: at(86_400), ..random_record(&mut rng) }.tags("web");
        let all: Vec<&str> = old.iter().chain(&new).map(String::as_str).chain(["web"]).collect();
        assert_eq!(WorkRecord::expired_tags("web", &all, at(7 * 86_400)), [""; 0]);
        assert_eq!(WorkRecord::expired_tags("web", &all, at(7 * 86_400 + 1)), old);
    }
}
