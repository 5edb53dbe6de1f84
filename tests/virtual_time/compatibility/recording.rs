//! The recording that a release has written.

use std::path::Path;

use dropscale::control::recording::{Playback, RecordedPeriod, RecordingKey};
use dropscale::worker::PastMetrics;

/// Reads the recording of a release, and returns the number of CPU samples of each droplet.
fn count_samples(release: &str) -> Vec<usize> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("tests/fixtures/versions/{release}/state"));
    let key = RecordingKey::new("http://127.0.0.1:47812", "web", None);
    let mut recording = RecordedPeriod::default();
    recording.identify([3_164_001, 3_164_005]);
    recording.read(&root, key, [0, i64::MAX]).unwrap();
    assert_eq!(recording.damaged, 0);

    let replay = Playback::new(&recording, &PastMetrics::default(), "");
    replay.lanes.iter().map(|lane| lane.cpu.samples().len()).collect()
}

#[test]
fn what_ad08f45_has_recorded_is_read_whole() {
    assert_eq!(count_samples("ad08f45"), [9, 9]);
}

#[test]
fn what_54dd567_has_recorded_is_read_whole() {
    assert_eq!(count_samples("54dd567"), [54, 19]);
}

#[test]
fn what_e5b86e7_has_recorded_is_read_whole() {
    assert_eq!(count_samples("e5b86e7"), [55, 55]);
}

#[test]
fn what_47db354_has_recorded_is_read_whole() {
    assert_eq!(count_samples("47db354"), [47, 47]);
}

#[test]
fn what_694cd97_has_recorded_is_read_whole() {
    assert_eq!(count_samples("694cd97"), [55, 55]);
}

#[test]
fn what_fc60779_has_recorded_is_read_whole() {
    assert_eq!(count_samples("fc60779"), [53, 53, 53, 0]);
}

#[test]
fn what_ccb40b5_has_recorded_is_read_whole() {
    assert_eq!(count_samples("ccb40b5"), [27, 27, 27, 2]);
}

#[test]
fn what_0150406_has_recorded_is_read_whole() {
    assert_eq!(count_samples("0150406"), [166, 166, 2, 2, 1]);
}

#[test]
fn what_090c306_has_recorded_is_read_whole() {
    assert_eq!(count_samples("090c306"), [169, 169, 5, 4, 4, 5]);
}

#[test]
fn what_bcbea3b2_has_recorded_is_read_whole() {
    assert_eq!(count_samples("bcbea3b2"), [60, 20, 8]);
}

#[test]
fn what_b24f8850_has_recorded_is_read_whole() {
    assert_eq!(count_samples("b24f8850"), [65, 64, 21, 2]);
}

#[test]
fn what_67e2b675_has_recorded_is_read_whole() {
    assert_eq!(count_samples("67e2b675"), [50, 50, 1]);
}
