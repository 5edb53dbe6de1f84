//! The sentence of an entry, which begins with its verb, and its author.

use std::time::Duration;

use super::{Entry, Progress, Subject};
use crate::model::cluster::{
    ReleaseKind, ScalingReason, ScalingRecord, SettingTerms, Task, Verb, WorkRecord, WorkResult,
    elapsed, format_duration,
};
use crate::model::findings::Level;
use crate::model::policy::Limits;
use crate::model::release::PastRelease;
use crate::util::amount::plural;
use crate::util::text::capitalize;

/// How much the sentence of a scaling says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    Full,
    /// Several droplets are only counted, which leaves room for the reason.
    Short,
    /// A problem follows in place of the reason.
    WithoutReason,
}

impl Entry {
    /// Returns a sentence such as `Removed web006, web008 (9 → 7): CPU 40%, target 60%`.
    pub(crate) fn describe(&self, length: Length) -> String {
        let sentence = match &self.subject {
            Subject::Release(release) => self.describe_release(release),
            Subject::Work { record, scaling: Some(scaling), is_partial } => {
                self.describe_scaling(record, scaling, *is_partial, length)
            }
            Subject::Work { record, scaling: None, .. } => self.describe_work(record),
        };
        capitalize(&sentence)
    }

    /// Returns who has started the operation. A machine alone stands for a person or a script on it.
    pub(crate) fn author(&self) -> String {
        let program = match (self.scaling(), self.task()) {
            (Some(scaling), _) if scaling.scaling_reason() != ScalingReason::Manual => {
                "autoscaling"
            }
            // These records don't say whether a person has asked for the work.
            (None, Some(Task::Add | Task::Remove | Task::Recover)) => "dropscale",
            _ if self.host.is_empty() => "dropscale",
            _ => return self.host.clone(),
        };
        if self.host.is_empty() {
            program.to_owned()
        } else {
            format!("{program} on {}", self.host)
        }
    }

    pub(crate) fn level(&self) -> Level {
        if let Subject::Release(release) = &self.subject {
            return match self.progress {
                _ if release.record.has_failed() => Level::Error,
                _ if release.rejection.is_some() => Level::Warning,
                Progress::Ended(_) => Level::Done,
                Progress::Running | Progress::Unknown => Level::Info,
            };
        }

        let is_scaling = self.task().is_some_and(Task::is_scaling);
        match self.result() {
            Some(WorkResult::Failed) => Level::Error,
            Some(WorkResult::Refused | WorkResult::Interrupted) => Level::Warning,
            _ if is_scaling || self.progress == Progress::Running => Level::Info,
            Some(WorkResult::Done | WorkResult::Unchecked) => Level::Done,
            None => Level::Warning,
        }
    }

    /// Names the droplets that the result is about.
    pub(crate) fn names(&self) -> String {
        match &self.subject {
            Subject::Work { scaling: Some(scaling), is_partial: false, .. } => scaling.names(),
            Subject::Work { record, .. } => record.names(),
            Subject::Release(_) => String::new(),
        }
    }

    /// Returns the verb in the form that fits the progress, with its object.
    fn deed(&self, verb: Verb, object: &str) -> String {
        let end = match self.progress {
            Progress::Running => return verb.ongoing(object),
            Progress::Unknown => return format!("started {}", verb.ongoing(object)),
            Progress::Ended(end) => end,
        };
        match end.result {
            WorkResult::Done => verb.past(object),
            WorkResult::Unchecked => format!("{} without awaiting its check", verb.past(object)),
            WorkResult::Interrupted => format!("was interrupted while {}", verb.ongoing(object)),
            WorkResult::Refused => format!("did not {}", verb.imperative(object)),
            WorkResult::Failed => format!("failed to {}", verb.imperative(object)),
        }
    }

    fn describe_scaling(
        &self,
        record: &WorkRecord,
        scaling: &ScalingRecord,
        is_partial: bool,
        length: Length,
    ) -> String {
        let count = scaling.to.abs_diff(scaling.from);
        let is_counted = length == Length::Short && count > 1 && !is_partial;
        let object = if is_counted { plural(count, "droplet") } else { self.names() };
        let deed = self.deed(record.task.verb(), &object);

        let has_failed = self.level() >= Level::Warning;
        let statement = match self.counts(scaling) {
            Some([from, to]) if is_partial => format!("{deed} ({from} → {to} was planned)"),
            Some([from, to]) if !has_failed => format!("{deed} ({from} → {to})"),
            _ => deed,
        };
        if has_failed || length == Length::WithoutReason {
            return statement;
        }
        format!("{statement}: {}", scaling.describe_reason())
    }

    fn describe_work(&self, record: &WorkRecord) -> String {
        let object = name_setting(record).unwrap_or_else(|| record.names());
        let mut sentence = self.deed(record.task.verb(), &object);
        if let Some(position) = &record.position {
            sentence = format!("{sentence} ({} of {})", position.number, position.total);
        }
        if self.progress == Progress::Unknown {
            sentence += ", with no known result";
        }
        sentence
    }

    fn describe_release(&self, release: &PastRelease) -> String {
        let PastRelease { record, snapshot, .. } = release;
        let verb = match record.kind {
            ReleaseKind::Release if release.is_renewal => Verb::RENEW,
            ReleaseKind::Release => Verb::RELEASE,
            ReleaseKind::Cancel | ReleaseKind::Undo => Verb::ROLL_BACK,
            ReleaseKind::Repair => Verb::COMPLETE,
        };
        if record.has_failed() {
            return format!("failed to {}: {}", verb.imperative(snapshot), release.reason());
        }
        if release.rejection.is_some() {
            let has_ended = record.verdict.is_some() && self.end().is_some();
            let started = format!("started {}", verb.ongoing(snapshot));
            let deed = if has_ended { verb.past(snapshot) } else { started };
            return format!("{deed}, which was rolled back later");
        }

        let deed = self.deed(verb, snapshot);
        match self.progress {
            Progress::Running => deed,
            Progress::Unknown => format!("{deed}, but did not finish"),
            Progress::Ended(end) => {
                let time = elapsed(record.at, end.at).max(Duration::from_secs(60));
                format!("{deed} in about {}", format_duration(time))
            }
        }
    }
}

/// Names the pause or the limits that a record is about, such as `autoscaling for 2h`.
pub(crate) fn name_setting(record: &WorkRecord) -> Option<String> {
    let setting = record.task.setting()?;
    let Some(SettingTerms { until, min, max }) = record.terms else {
        return Some(setting.to_owned());
    };
    // The end was chosen a moment before the operation started.
    let minutes = (elapsed(record.at, until).as_secs() + 30) / 60;
    let period = format_duration(Duration::from_secs(minutes.max(1) * 60));
    if record.task == Task::SetLimits {
        return Some(format!("{setting} for {period} ({})", Limits { min, max }));
    }
    Some(format!("{setting} for {period}"))
}
