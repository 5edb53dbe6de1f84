//! Work records: which machine does what to existing droplets or to autoscaling, and how that has
//! ended. Additions, removals and releases have records of their own, and an addition only gets a work
//! record if it fails.
//!
//! An operation writes its record on the base droplet when it starts, and replaces it with one that
//! has the result. Only the newest record stays on that droplet. No decision about the droplets
//! depends on a record, so an operation goes on if it cannot write one. Earlier versions ignore the
//! tag.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::Serialize;

use super::fields::{
    MAX_TAG_LENGTH, host_label, name_droplets, name_label, parse_name, parse_unix_seconds,
};
use super::scalings::count_expired;
use super::table::WORK_RECORD;
use crate::model::cluster::{DropletId, Nonce, Observation, ScalingRecord, Tag, TagValue, Verb};

/// The most characters of a droplet's ID, with its separator.
const MAX_ID: usize = 21;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct WorkRecord {
    /// When the operation started, by the server's clock.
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Task {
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
    /// An addition has failed: its clones were never created, or were deleted again.
    Add,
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

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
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
    const ALL: [Self; 13] = [
        Self::Detach,
        Self::Attach,
        Self::PowerOn,
        Self::Reboot,
        Self::PowerCycle,
        Self::Command,
        Self::Recover,
        Self::Add,
        Self::Pause,
        Self::Resume,
        Self::SetLimits,
        Self::EndLimits,
        Self::ForgetLimit,
    ];

    fn code(self) -> &'static str {
        match self {
            Self::Detach => "detach",
            Self::Attach => "attach",
            Self::PowerOn => "power-on",
            Self::Reboot => "reboot",
            Self::PowerCycle => "power-cycle",
            Self::Command => "run",
            Self::Recover => "recover",
            Self::Add => "add",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::SetLimits => "set-limits",
            Self::EndLimits => "end-limits",
            Self::ForgetLimit => "forget-limit",
        }
    }

    pub(crate) fn verb(self) -> Verb {
        match self {
            Self::Detach => Verb::TAKE_OUT,
            Self::Attach | Self::Recover => Verb::PUT_BACK,
            Self::PowerOn => Verb::POWER_ON,
            Self::Reboot => Verb::REBOOT,
            Self::PowerCycle => Verb::POWER_CYCLE,
            Self::Command => Verb::RUN_COMMAND,
            Self::Add => Verb::ADD,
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
    const ALL: [Self; 5] =
        [Self::Done, Self::Unchecked, Self::Interrupted, Self::Refused, Self::Failed];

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
        let result = WorkResult::ALL.into_iter().find(|result| result.code() == code)?;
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
    /// Returns the record of a scale-up that has failed to add these clones. `name` is the first clone's.
    /// The ID is derived from the scale-up, so that records from later recoveries merge with this one.
    pub(crate) fn of_failed_addition(
        addition: &ScalingRecord,
        droplets: Vec<DropletId>,
        name: &str,
        now: Timestamp,
    ) -> Self {
        let at = addition.started_at();
        Self {
            at,
            millisecond: 0,
            nonce: Nonce::new(at.as_second().unsigned_abs()),
            task: Task::Add,
            droplets,
            name: name.to_owned(),
            position: None,
            terms: None,
            end: Some(WorkEnd { at: now, result: WorkResult::Failed }),
            host: addition.host.clone(),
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

    pub(crate) fn is_failure_of(&self, scaling: &ScalingRecord) -> bool {
        self.task == Task::Add && self.at == scaling.at
    }

    /// Returns the counts of the failed scale-up, unless this record covers all of its clones.
    pub(crate) fn partial_plan(&self, addition: &ScalingRecord) -> Option<(usize, usize)> {
        let ScalingRecord { from, to, .. } = *addition;
        (to.saturating_sub(from) > self.droplets.len().max(1)).then_some((from, to))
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
            task: Task::ALL.into_iter().find(|known| known.code() == task)?,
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

    /// Returns one record for each operation that these tags name, the newest last.
    pub fn parse_all<'a>(prefix: &str, tags: impl IntoIterator<Item = &'a str>) -> Vec<Self> {
        Self::merge(tags.into_iter().filter_map(|tag| Self::parse(prefix, tag)))
    }

    /// Joins the records of each operation, and sorts the result with the newest last.
    pub(crate) fn merge(records: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut by_operation: BTreeMap<(Timestamp, i32, Nonce), Self> = BTreeMap::new();
        for record in records {
            let key = (record.at, record.millisecond, record.nonce.clone());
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

    /// Returns the records that are still kept. `records` must be sorted, oldest first.
    pub(crate) fn kept(records: &[Self], now: Timestamp) -> &[Self] {
        &records[count_expired(records, |record| record.at, now)..]
    }

    /// Returns the tags whose records have expired.
    pub(crate) fn expired_tags(prefix: &str, tags: &[&str], now: Timestamp) -> Vec<String> {
        let records = Self::parse_all(prefix, tags.iter().copied());
        let kept: BTreeSet<&Nonce> = Self::kept(&records, now).iter().map(|it| &it.nonce).collect();

        let is_expired =
            |tag: &str| Self::parse(prefix, tag).is_some_and(|it| !kept.contains(&it.nonce));
        tags.iter().copied().filter(|tag| is_expired(tag)).map(str::to_owned).collect()
    }
}

impl Observation {
    /// Returns true if the operation of a record has not ended, and still shows signs of life.
    pub fn is_running(&self, record: &WorkRecord) -> bool {
        if record.end.is_some() {
            return false;
        }
        self.live_locks().any(|lock| lock.nonce == record.nonce)
            || self.live_reservations().any(|(_, reservation)| reservation.nonce == record.nonce)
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
        let end = WorkEnd { at: at(60), result: rng.choice(WorkResult::ALL).unwrap() };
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
            task: rng.choice(Task::ALL).unwrap(),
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
