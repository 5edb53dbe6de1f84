//! The versions that were rejected or rolled back. That follows from the records, so it also holds
//! for releases of earlier versions of dropscale. A rejection ends when a person asks for the
//! version again.

use std::fmt;
use std::time::Duration;

use crate::model::cluster::{
    Member, Observation, Release, ReleaseKind, ReleaseRecord, ReleaseState, Verdict, Version,
    elapsed, format_duration,
};

/// Why a snapshot must not return to service unasked. It reads like "rejected 5m ago: …".
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Rejection {
    age: Option<Duration>,
    /// `None` if a person has taken it back.
    failure: Option<String>,
    host: String,
}

impl Rejection {
    fn new(record: &ReleaseRecord, observation: &Observation) -> Self {
        let failure = record.verdict.as_ref().filter(|_| record.has_failed()).map(Verdict::reason);
        let at = record.ended_at().filter(|_| failure.is_some()).unwrap_or(record.at);
        let minutes = elapsed(at, observation.at).as_secs() / 60;
        Self { age: Some(Duration::from_secs(minutes * 60)), failure, host: record.host.clone() }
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
            Some(why) => write!(f, "rejected{when}: {why}"),
            None if self.host.is_empty() => write!(f, "rolled back{when}"),
            None => write!(f, "rolled back{when} by hand on {}", self.host),
        }
    }
}

impl Observation {
    /// Returns why a snapshot was rejected or rolled back, unless it was released again. A failed
    /// renewal or resize does not count.
    pub(crate) fn rejection(&self, image: u64) -> Option<Rejection> {
        let release = self
            .release
            .as_ref()
            .filter(|it| it.in_use.image != image && it.target().image != image)?;
        let (mut rejection, mut tried) = (None, None);
        for (record, before) in self.records_with_version_before() {
            let (asked, in_use) = (record.version.image, before.map(|version| version.image));
            let given_up = match record.kind {
                ReleaseKind::Release => {
                    Some(asked).filter(|_| record.has_failed() && Some(asked) != in_use)
                }
                ReleaseKind::Cancel => tried.filter(|tried| *tried != asked),
                ReleaseKind::Undo => in_use.filter(|in_use| *in_use != asked),
                ReleaseKind::Repair => None,
            };
            if given_up == Some(image) {
                rejection = Some(Rejection::new(record, self));
            } else if asked == image {
                rejection = None;
            }
            tried =
                Some(asked).filter(|_| record.kind == ReleaseKind::Release && !record.has_failed());
        }
        // Earlier records may be missing, and the first versions of dropscale wrote none.
        let is_other = release.state == ReleaseState::Rejected && release.other.image == image;
        rejection.or_else(|| {
            let last = self.release_records.last().filter(|last| last.belongs_to(release));
            let unknown = || Rejection { age: None, failure: None, host: String::new() };
            let last = last.filter(|last| last.kind != ReleaseKind::Repair);
            is_other.then(|| last.map_or_else(unknown, |last| Rejection::new(last, self)))
        })
    }

    pub(crate) fn runs_rejected(&self, member: &Member) -> bool {
        self.image_of(member).and_then(|image| self.rejection(image)).is_some()
    }

    /// Like [`Self::runs_rejected`], but also true if only the records of earlier releases could
    /// tell, and those were not read.
    pub(crate) fn may_run_rejected(&self, member: &Member) -> bool {
        let lacks_records = matches!(&self.release_records[..], [only] if only.at != only.origin);
        let is_earlier =
            |(image, it): (u64, &Release)| ![it.in_use.image, it.other.image].contains(&image);
        self.runs_rejected(member)
            || (lacks_records
                && self.image_of(member).zip(self.release.as_ref()).is_some_and(is_earlier))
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
        self.release_records.iter().scan(self.version_before_records(), |in_use, record| {
            let after = if names_version_in_use(record) {
                Some(record.version.clone())
            } else {
                in_use.clone()
            };
            Some((record, std::mem::replace(in_use, after)))
        })
    }

    /// Only a later record names the version that was in use before the first one.
    fn version_before_records(&self) -> Option<Version> {
        let mut records =
            self.release_records.iter().skip_while(|record| !names_version_in_use(record));
        let Some(first) = records.next() else {
            return Some(self.release.as_ref()?.in_use.clone());
        };
        match first.kind {
            ReleaseKind::Cancel | ReleaseKind::Repair => Some(first.version.clone()),
            ReleaseKind::Undo => None,
            ReleaseKind::Release => {
                let named = records.find_map(|next| match next.kind {
                    ReleaseKind::Release => Some(next.previous.clone()),
                    ReleaseKind::Undo => Some(Some(next.version.clone())),
                    ReleaseKind::Cancel | ReleaseKind::Repair => None,
                });
                // Without a previous version, the first one was a renewal.
                named
                    .unwrap_or_else(|| self.previous_version())
                    .or_else(|| Some(first.version.clone()))
            }
        }
    }
}

/// Returns true if the version of a record was in use after it.
fn names_version_in_use(record: &ReleaseRecord) -> bool {
    record.kind != ReleaseKind::Release || (record.verdict.is_some() && !record.has_failed())
}
