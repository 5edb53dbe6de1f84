//! The versions that were rejected or rolled back. That follows from the records, so it also holds
//! for releases of earlier versions of dropscale. A rejection ends when a person asks for the
//! version again.

use std::fmt;
use std::time::Duration;

use crate::model::cluster::{
    Caveats, Member, Observation, ReleaseKind, ReleaseRecord, ReleaseState, Version, elapsed,
    format_duration,
};

/// Why a snapshot was rejected or rolled back. It is displayed like "rejected 5m ago: …".
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Rejection {
    age: Option<Duration>,
    /// The reason for the failure. `None` if a person has rolled the snapshot back.
    failure: Option<String>,
    caveats: Caveats,
    host: String,
}

impl Rejection {
    fn new(record: &ReleaseRecord, observation: &Observation) -> Self {
        let mut failure = None;
        let mut at = record.at;
        if record.has_failed() {
            failure = observation.failure_reason(record);
            at = record.ended_at().unwrap_or(record.at);
        }

        let minutes = elapsed(at, observation.at).as_secs() / 60;
        Self {
            age: Some(Duration::from_secs(minutes * 60)),
            failure,
            caveats: observation.caveats(record),
            host: record.host.clone(),
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let when = match self.age {
            None => String::new(),
            Some(Duration::ZERO) => " just now".to_owned(),
            Some(age) => format!(" {} ago", format_duration(age)),
        };
        match &self.failure {
            Some(why) => write!(f, "{}{when}: {why}", self.caveats.fate()),
            None if self.host.is_empty() => write!(f, "rolled back{when}"),
            None => write!(f, "rolled back{when} by hand on {}", self.host),
        }
    }
}

impl Observation {
    /// Returns why a snapshot was rejected or rolled back, unless it was released again. A failed
    /// renewal or resize does not count.
    pub(crate) fn rejection(&self, image: u64) -> Option<Rejection> {
        let release = self.release.as_ref()?;
        if release.in_use.image == image || release.target().image == image {
            return None;
        }
        if let Some(record) = self.rejecting_record(image) {
            return Some(Rejection::new(record, self));
        }

        // Earlier records may be missing, and the first versions of dropscale wrote none.
        let was_rejected_last =
            release.state == ReleaseState::Rejected && release.other.image == image;
        if !was_rejected_last {
            return None;
        }
        if let Some(last) = self.release_records.last()
            && last.belongs_to(release)
            && last.kind != ReleaseKind::Repair
        {
            return Some(Rejection::new(last, self));
        }
        Some(Rejection {
            age: None,
            failure: None,
            caveats: Caveats::default(),
            host: String::new(),
        })
    }

    /// Returns the last record that gave up a snapshot, unless a later one asked for it again.
    fn rejecting_record(&self, image: u64) -> Option<&ReleaseRecord> {
        let mut rejecting = None;
        let mut follows_its_canary = false;
        for (record, before) in self.records_with_version_before() {
            let is_requested = record.version.image == image;
            let was_in_use = before.is_some_and(|version| version.image == image);
            let is_given_up = match record.kind {
                ReleaseKind::Release => is_requested && record.has_failed() && !was_in_use,
                ReleaseKind::Cancel => follows_its_canary && !is_requested,
                ReleaseKind::Undo => was_in_use && !is_requested,
                ReleaseKind::Repair => false,
            };

            if is_given_up {
                rejecting = Some(record);
            } else if is_requested {
                rejecting = None;
            }
            follows_its_canary =
                is_requested && record.kind == ReleaseKind::Release && !record.has_failed();
        }
        rejecting
    }

    pub(crate) fn is_rolling_back_from(&self, image: u64) -> bool {
        let Some(release) = &self.release else { return false };
        self.releasing.is_some()
            && release.state == ReleaseState::Rejected
            && release.other.image == image
    }

    pub(crate) fn runs_rejected(&self, member: &Member) -> bool {
        self.image_of(member).and_then(|image| self.rejection(image)).is_some()
    }

    /// Returns the rejected snapshot with which the base droplet still gets requests.
    pub(crate) fn rejected_image_of_base(&self) -> Option<u64> {
        let base = self.outdated_base()?;
        if self.runs_rejected(base) { self.base_image() } else { None }
    }

    /// Returns true if the newest release of a snapshot only renewed or resized its clones, and has
    /// failed or was rolled back. That rejects no snapshot.
    pub(crate) fn is_change_withdrawn(&self, image: u64) -> bool {
        // Earlier records may be missing.
        if let Some(release) = &self.release
            && let Some(record) = self.release_record()
            && release.state == ReleaseState::Rejected
            && record.kind != ReleaseKind::Repair
            && release.in_use.image == image
            && release.other.image == image
        {
            return true;
        }

        let mut is_withdrawn = false;
        let mut follows_change = false;
        for (record, before) in self.records_with_version_before() {
            let is_requested = record.version.image == image;
            let keeps_snapshot = is_requested && before.is_some_and(|it| it.image == image);
            match record.kind {
                ReleaseKind::Release if is_requested => {
                    is_withdrawn = keeps_snapshot && record.has_failed();
                }
                ReleaseKind::Cancel if follows_change => is_withdrawn = true,
                ReleaseKind::Undo if keeps_snapshot => is_withdrawn = true,
                _ => {}
            }
            follows_change = keeps_snapshot && record.kind == ReleaseKind::Release;
        }
        is_withdrawn
    }

    /// Like [`Self::runs_rejected`], but also true if only the records of earlier releases could
    /// tell, and those were not read.
    pub(crate) fn may_run_rejected(&self, member: &Member) -> bool {
        if self.runs_rejected(member) {
            return true;
        }
        let lacks_records = matches!(&self.release_records[..], [only] if only.at != only.origin);
        if lacks_records
            && let Some(image) = self.image_of(member)
            && let Some(release) = &self.release
        {
            return image != release.in_use.image && image != release.other.image;
        }
        false
    }

    /// Says which rejected version a droplet runs, for the confirmation of what would let it serve.
    pub(crate) fn warn_of_version(&self, member: &Member) -> Option<String> {
        let image = self.image_of(member)?;
        Some(format!(
            "{} runs {}, which was {}",
            member.droplet.name,
            self.image_name(image),
            self.rejection(image)?
        ))
    }

    /// Returns the records, oldest first, each with the version that was in use at its start, if
    /// that is known.
    pub(crate) fn records_with_version_before(
        &self,
    ) -> impl Iterator<Item = (&ReleaseRecord, Option<Version>)> {
        let mut in_use = self.version_before_records();
        let mut records = Vec::new();
        for record in &self.release_records {
            records.push((record, in_use.clone()));
            if names_version_in_use(record) {
                in_use = Some(record.version.clone());
            }
        }
        records.into_iter()
    }

    /// Returns the version that was in use before the first record. It follows from later records.
    fn version_before_records(&self) -> Option<Version> {
        let mut records =
            self.release_records.iter().skip_while(|record| !names_version_in_use(record));
        let Some(first) = records.next() else {
            // No record has changed the version.
            return self.release.as_ref().map(|release| release.in_use.clone());
        };

        match first.kind {
            ReleaseKind::Cancel | ReleaseKind::Repair => Some(first.version.clone()),
            ReleaseKind::Undo => None,
            ReleaseKind::Release => {
                let next_change = records
                    .find(|next| matches!(next.kind, ReleaseKind::Release | ReleaseKind::Undo));
                let previous = self.version_replaced_before(next_change);
                // Without a previous version, the first release was a renewal.
                Some(previous.unwrap_or_else(|| first.version.clone()))
            }
        }
    }

    /// Returns what a release has replaced, given the change that followed it. A rollback returns
    /// to that version, and another release stores it.
    fn version_replaced_before(&self, next_change: Option<&ReleaseRecord>) -> Option<Version> {
        match next_change {
            Some(rollback) if rollback.kind == ReleaseKind::Undo => Some(rollback.version.clone()),
            Some(release) => release.previous.clone(),
            None => self.previous_version(),
        }
    }
}

/// Returns true if the version of a record was in use after it.
fn names_version_in_use(record: &ReleaseRecord) -> bool {
    record.kind != ReleaseKind::Release || (record.verdict.is_some() && !record.has_failed())
}
