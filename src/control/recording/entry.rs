//! The format: one JSON document on each line, which can be read without the others. Times are
//! seconds since 1970. A reader skips kinds and fields that it does not know.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::symptom::{Sighting, Symptom};
use super::{RecordedCause, restore_advice};
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::{Event, EventKind, EventSource, Topic};
use crate::io::hook::FailedClone;
use crate::io::live::StoredSample;
use crate::io::logs::FetchedFinalLogs;
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, Health, Member, Nonce, Observation, ReleaseKind,
    ReleaseState, Role, Size, Timing, elapsed,
};
use crate::model::findings::Level;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordedEntry {
    Droplet(RecordedDroplet),
    Seen(RecordedRefresh),
    Metrics {
        droplet: u64,
        at: i64,
        values: BTreeMap<String, f64>,
    },
    Traffic {
        at: i64,
        values: BTreeMap<String, f64>,
    },
    Release(RecordedRelease),
    Cause(RecordedCause),
    Event(RecordedEvent),
    Live(u64, StoredSample),
    #[serde(rename = "last_words")]
    FinalLogs(FinalLogs),
}

/// What rarely changes about a droplet. Each file repeats it, and the last entry counts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordedDroplet {
    pub id: u64,
    pub name: String,
    pub created_at: i64,
    /// The name of the snapshot whose version the droplet runs.
    pub version: Option<String>,
    pub is_base: bool,
}

impl RecordedDroplet {
    /// Describes a droplet of this cluster. The base droplet is updated in place, so the image that
    /// it was created from is not its version.
    pub(super) fn in_cluster(member: &Member, observation: &Observation) -> Self {
        let version = observation.image_of(member).map(|image| observation.image_name(image));
        Self { version, ..Self::of(member) }
    }

    pub(super) fn of(Member { droplet, role, .. }: &Member) -> Self {
        Self {
            id: droplet.id.0,
            name: droplet.name.clone(),
            created_at: droplet.created_at.as_second(),
            version: droplet.image.as_ref().map(|image| image.name.clone()),
            is_base: *role == Role::Base,
        }
    }

    /// Returns a stand-in for pages that show droplets. It has no address and no tag, so nothing
    /// can be done to it.
    pub(super) fn to_member(&self) -> Member {
        let droplet = Droplet {
            id: DropletId(self.id),
            name: self.name.clone(),
            status: DropletStatus::Active,
            locked: false,
            created_at: time(self.created_at),
            size: Size { slug: String::new(), vcpus: 0, memory_mib: 0, disk_gib: 0, price: None },
            region: String::new(),
            image: None,
            vpc: None,
            subnet: None,
            tags: Vec::new(),
            addresses: Vec::new(),
            features: Vec::new(),
            has_volumes: false,
            is_from_marketplace: false,
        };
        Member::new(droplet, if self.is_base { Role::Base } else { Role::Clone }, true)
    }
}

/// The state of a droplet at one refresh, ordered from harmless to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaneState {
    /// The droplet was starting, leaving, detached or off.
    Outside,
    Serving,
    Failing,
}

impl LaneState {
    pub(super) fn of(
        member: &Member,
        was_healthy: bool,
        timing: &Timing,
        observation: &Observation,
    ) -> Self {
        // The last known check of a new droplet may be from its boot.
        let is_new = elapsed(observation.booted_at(member), observation.at)
            <= timing.boot + timing.health_known();
        match member.health_now() {
            Health::Unhealthy if member.is_returning => Self::Outside,
            Health::Unhealthy if was_healthy || !is_new => Self::Failing,
            _ if member.serves() => Self::Serving,
            _ => Self::Outside,
        }
    }
}

/// All droplets of the cluster at one refresh.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordedRefresh {
    pub at: i64,
    /// When this refresh expires. If the next refresh comes later, the recording has a gap.
    pub until: i64,
    pub droplets: BTreeMap<LaneState, Vec<u64>>,
    /// What was wrong at this refresh, or `None` in the recordings of 0.3.0.
    #[serde(default)]
    pub symptoms: Option<Vec<Sighting>>,
    /// The droplets in service that have no current result of a health check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<u64>,
}

/// A release, which is recorded again when its result changes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordedRelease {
    pub at: i64,
    /// The snapshot being released. `in_use` is the snapshot that visitors get.
    pub version: String,
    pub in_use: String,
    pub result: ReleaseResult,
    /// When the release was accepted, rejected or rolled back. `None` until it is decided.
    pub decided_at: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReleaseResult {
    OnTrial,
    Accepted,
    Rejected,
    /// A person has asked for the previous version.
    RolledBack,
}

impl RecordedRelease {
    /// Returns the last release. A repair changes no version.
    pub(super) fn of(observation: &Observation) -> Option<Self> {
        let record = observation.release_record()?;
        let release = observation.release.as_ref()?;
        // A failure counts as a rejection. Without one, a person has rolled the release back.
        let result = if record.has_failed() {
            ReleaseResult::Rejected
        } else {
            match (record.kind, release.state) {
                (ReleaseKind::Repair, _) => return None,
                (ReleaseKind::Cancel | ReleaseKind::Undo, _) | (_, ReleaseState::Rejected) => {
                    ReleaseResult::RolledBack
                }
                (ReleaseKind::Release, ReleaseState::Trial) => ReleaseResult::OnTrial,
                (ReleaseKind::Release, ReleaseState::Accepted) => ReleaseResult::Accepted,
            }
        };

        let now = observation.at.as_second();
        let decided_at = if result == ReleaseResult::OnTrial {
            None
        } else if let Some(ended_at) = record.ended_at() {
            // The length of a release is only known in minutes, so it may have ended a minute
            // later.
            Some(now.min(ended_at.as_second() + 60))
        } else {
            Some(now)
        };

        Some(Self {
            at: record.at.as_second(),
            version: observation.version_name(&record.version),
            in_use: observation.version_name(&release.in_use),
            result,
            decided_at,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordedEvent {
    pub at: i64,
    pub level: Level,
    pub text: String,
    pub droplet: Option<u64>,
    /// The kind of operation that has started, and its reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<(String, String)>,
    /// The kind of operation that has ended, and its result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ended: Option<(String, String)>,
    /// The anomaly that the event reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) symptom: Option<Symptom>,
    /// Whether the process made a step of a release itself or only saw it, as both may report it.
    #[serde(rename = "witness", default, skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<EventSource>,
    /// Unknown before 0.12.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) topic: Option<Topic>,
    /// The ID of the operation that has reported the event of itself. Unknown before 0.15.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) nonce: Option<Nonce>,
    /// The operations that this one continues, or whose effect the event is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) part_of: Vec<Nonce>,
}

impl RecordedEvent {
    pub(crate) fn new(at: i64, level: Level, droplet: Option<u64>, text: String) -> Self {
        Self {
            at,
            level,
            text,
            droplet,
            operation: None,
            ended: None,
            symptom: None,
            source: None,
            topic: None,
            nonce: None,
            part_of: Vec::new(),
        }
    }

    /// Returns the event as the process that recorded it has shown it, as far as that is known.
    pub(crate) fn restore(&self) -> Event {
        Event {
            topic: self.topic,
            operation: self.nonce.clone(),
            part_of: self.part_of.clone(),
            ..Event::new(0, time(self.at), self.restore_kind())
        }
    }

    fn restore_kind(&self) -> EventKind {
        let find =
            |(key, text): &(String, String)| Some((Kind::from_key(key)?, restore_advice(text)));
        let droplet = self.droplet.map(DropletId);
        if let Some((kind, reason)) = self.operation.as_ref().and_then(find) {
            return EventKind::OperationStarted { kind, droplet, reason };
        }
        let Some((kind, text)) = self.ended.as_ref().and_then(find) else {
            return EventKind::Finding {
                level: self.level,
                droplet,
                text: restore_advice(&self.text),
            };
        };

        // The recording only keeps the level of an outcome.
        let text = text.into();
        let (kind, outcome) = match self.level {
            Level::Info if kind.is_scale_down() => (Kind::StartDraining, Outcome::Done(text)),
            Level::Info if kind == Kind::Up => (Kind::Preempted, Outcome::Done(text)),
            Level::Done => (kind, Outcome::Done(text)),
            Level::Info | Level::Warning => (kind, Outcome::Refused(text)),
            Level::Error => (kind, Outcome::Failed(text)),
        };
        EventKind::OperationEnded { kind, droplet, outcome }
    }
}

/// What was read from a failed clone before its removal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FinalLogs {
    pub at: i64,
    pub droplet: u64,
    pub name: String,
    pub log: Vec<String>,
    pub cloud_init: Vec<String>,
    /// Why the logs are missing or incomplete.
    pub problem: Option<String>,
    /// The ID of the base droplet, which identifies the cluster if the account is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<u64>,
}

impl FinalLogs {
    pub(crate) fn new(
        clone: &FailedClone,
        FetchedFinalLogs { log, cloud_init, problem }: FetchedFinalLogs,
    ) -> Self {
        Self {
            at: clone.at.as_second(),
            droplet: clone.droplet.id.0,
            name: clone.droplet.name.clone(),
            log,
            cloud_init,
            problem,
            base: clone.base.map(|id| id.0),
        }
    }

    /// Says whether the logs were kept, without quoting them, because they can contain secrets.
    pub(crate) fn summary(&self) -> String {
        match &self.problem {
            Some(why) if self.log.is_empty() => {
                format!("The final logs of {} cannot be read: {why}", self.name)
            }
            _ => format!("The final logs of {} were kept", self.name),
        }
    }

    /// Returns the lines of cloud-init, followed by those of the log.
    pub fn lines(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.cloud_init.iter().chain(&self.log).map(String::as_str)
    }
}

pub fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap_or_default()
}
