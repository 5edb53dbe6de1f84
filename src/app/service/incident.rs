//! The headline for the notification that ends an incident.

use std::sync::Arc;

use jiff::Timestamp;

use crate::control::recording::{
    Playback, RecordedPeriod, Recorder, STORY_BEFORE_S, closing_headline, find_incidents,
};
use crate::control::worker::ClusterState;
use crate::util::hang::{FILE_LIMIT, unless_hanging};

/// Returns the headline of the worst incident that was going on since a moment, unless the
/// recording cannot be read in time.
pub async fn headline(
    recorder: &Recorder,
    cluster: &ClusterState,
    since: Timestamp,
) -> Option<String> {
    let seen = cluster.observation.as_ref()?;
    let (folder, key) = (
        recorder.state_folder().to_owned(),
        recorder.key(&cluster.spec.name, seen.account_id.as_deref()),
    );
    let (policy, history, now) =
        (Arc::clone(&cluster.policy), Arc::clone(&cluster.history), seen.at);
    let mut recording = RecordedPeriod::without_charts();
    recording.identify(seen.members.iter().map(|member| member.droplet.id.0));
    let find = move || {
        recording.read(&folder, key, [since.as_second() - STORY_BEFORE_S, i64::MAX]).ok()?;
        let incidents =
            find_incidents(&recording, &Playback::new(&recording, &history, ""), &policy, now);
        closing_headline(&incidents, since)
    };
    unless_hanging("the recording".to_owned(), FILE_LIMIT, find).await.ok()?
}
