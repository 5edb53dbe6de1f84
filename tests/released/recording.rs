//! The recording that a release has written.

use std::path::Path;

use dropscale::recording::{Playback, RecordedPeriod, RecordingKey};
use dropscale::worker::PastMetrics;

#[test]
fn what_ad08f45_has_recorded_is_read_whole() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/ad08f45/state");
    let key = RecordingKey::new("http://127.0.0.1:47812", "web", None);
    let mut recording = RecordedPeriod::default();
    recording.identify([3_164_001]);
    recording.read(&root, key, [0, i64::MAX]).unwrap();
    assert_eq!(recording.damaged, 0);

    let replay = Playback::new(&recording, &PastMetrics::default(), "");
    let samples: Vec<usize> = replay.lanes.iter().map(|lane| lane.cpu.samples().len()).collect();
    assert_eq!(samples, [9, 9]);
}
