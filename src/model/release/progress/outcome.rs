//! The verdict about a release for somebody who has not watched it, such as the receiver of an alert.

use crate::model::cluster::{Observation, Release, ReleaseRecord, ReleaseState, Verdict};
use crate::model::release::remark_on_share;
use crate::model::release::verdict::remark_on_times;

/// Describes a release that was accepted or rejected, and what runs now.
pub(crate) fn describe_outcome(
    release: &Release,
    record: &ReleaseRecord,
    observation: &Observation,
) -> String {
    let in_use = observation.image_label(release.in_use.image);
    let caveats = observation.caveats(record);
    let why = match &record.verdict {
        Some(verdict) => format!(" ({}){}", verdict.reason_with(caveats), caveats.remarks()),
        None => String::new(),
    };

    if release.state == ReleaseState::Accepted {
        let is_unchecked = matches!(record.verdict, Some(Verdict::NotChecked(_)));
        let result = if is_unchecked { "is not checked" } else { "works" };
        let remark = remark_on_times(observation);
        return format!("{in_use} {result} and replaces the other clones{why}{remark}");
    }
    if observation.renewal().is_some() {
        return format!("the renewal has stopped, and {in_use} stays in use{why}");
    }

    let rejected = observation.version_name(&release.other);
    let is_served = observation.serving().any(|member| observation.runs_rejected(member));
    let state = if observation.releasing.is_some() {
        format!("{rejected} is being rolled back to {in_use}")
    } else if is_served {
        format!("{in_use} is in use again, but not every droplet runs it")
    } else {
        format!("{rejected} was rolled back, and {in_use} is in use again")
    };
    format!("{state}{why}{}", remark_on_share(record, observation))
}
