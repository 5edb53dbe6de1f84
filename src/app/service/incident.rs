//! The headline for the notification that ends an incident.

use std::sync::Arc;

use jiff::Timestamp;

use crate::control::recording::{
    LEAD_UP_S, Playback, RecordedPeriod, Recorder, closing_headline, find_incidents,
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
    let observation = cluster.observation()?;
    let now = observation.at;
    let folder = recorder.state_folder().to_owned();
    let key = recorder.key(&cluster.spec.name, observation.account_id.as_deref());
    let policy = Arc::clone(&cluster.policy);
    let history = Arc::clone(&cluster.history);

    let mut recording = RecordedPeriod::without_charts();
    recording.identify(observation.members.iter().map(|member| member.droplet.id.0));
    let find = move || {
        let start = since.as_second() - LEAD_UP_S;
        recording.read(&folder, key, [start, i64::MAX]).ok()?;
        let no_run = "";
        let playback = Playback::new(&recording, &history, no_run);
        let incidents = find_incidents(&recording, &playback, &policy, now);
        closing_headline(&incidents, since)
    };
    unless_hanging("the recording".to_owned(), FILE_LIMIT, find).await.ok()?
}
