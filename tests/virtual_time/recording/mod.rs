//! The recording: what it keeps, what it survives, and its limits.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dropscale::cluster::{Health, Image, Metric, Release, ReleaseState, Sample, Series, Version};
use dropscale::control::recording::{
    LaneState, LiveRecorder, Playback, RecordedPeriod, RecordingKey, RecordingLimits, read_live,
};
use dropscale::model::findings::Level;
use dropscale::scaling::{Kind, Outcome};
use dropscale::worker::{Event, EventKind, PastMetrics};

use crate::support::recorded_cluster::{API, HOUR_S, RETENTION, RecordedCluster, time};

const START: i64 = 490_000 * HOUR_S;
const ALWAYS: [i64; 2] = [0, i64::MAX];

pub fn key() -> RecordingKey {
    RecordingKey::new(API, "web", None)
}

pub fn read(folder: &Path) -> RecordedPeriod {
    let mut recording = RecordedPeriod::default();
    recording.read(folder, key(), ALWAYS).unwrap();
    recording
}

fn replay(folder: &Path) -> Playback {
    Playback::new(&read(folder), &PastMetrics::default(), "")
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> =
        fs::read_dir(folder.join("recording/v1")).unwrap().map(|it| it.unwrap().path()).collect();
    all.sort();
    all
}

#[test]
fn a_deleted_droplet_keeps_its_life_and_its_share_of_the_mean_although_its_name_is_reused() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = RecordedCluster::new(2, START, folder.path(), "a", RETENTION);
    let mut successor = cluster.members[1].clone();
    cluster.pass(600);
    let lost = cluster.lose_a_clone();
    successor.droplet.id.0 += 100;
    cluster.members.push(successor);
    cluster.pass(600);
    let at = time(START + 720);
    let known = Series::new([Sample { at, value: 30.0 }]);
    let droplets = [(cluster.members[0].droplet.id, [(Metric::Cpu, known.clone())].into())].into();
    let history =
        PastMetrics { cluster: [(Metric::Cpu, known)].into(), droplets, ..PastMetrics::default() };
    let replay = Playback::new(&read(folder.path()), &history, "");
    assert_eq!((replay.lanes.len(), replay.means[&Metric::Cpu].at(at)), (3, Some(65.0)));
    let spans = [
        ([START, START + 840].map(time), LaneState::Serving),
        ([START + 840, START + 1080].map(time), LaneState::Failing),
    ];
    let lane = replay.lane(lost).unwrap();
    assert_eq!((&lane.spans[..], lane.gone_by), (&spans[..], Some(time(START + 1080))));
    let is_private =
        |path: &PathBuf| fs::metadata(path).unwrap().permissions().mode().trailing_zeros() >= 6;
    assert!(files(folder.path()).iter().chain([&folder.path().join("recording")]).all(is_private));
}

#[test]
fn a_check_from_the_boot_of_a_new_droplet_is_no_failure() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = RecordedCluster::new(2, START, folder.path(), "a", RETENTION);
    (cluster.members[1].droplet.created_at, cluster.members[1].health) =
        (time(START), Health::Unhealthy);
    cluster.pass(60);
    assert!(
        replay(folder.path()).lanes[1].condition(time(START), time(START + 60))
            < Some(LaneState::Failing)
    );
}

#[test]
fn two_writers_count_once_and_what_neither_saw_is_a_gap() {
    let folder = tempfile::tempdir().unwrap();
    for (run, start) in [("a", START), ("b", START + 60), ("c", START + 2 * HOUR_S)] {
        let mut cluster = RecordedCluster::new(2, start, folder.path(), run, RETENTION);
        cluster.report(Level::Warning, "the disk is full");
        cluster.pass(600);
    }
    let replay = replay(folder.path());
    assert_eq!(
        [300, HOUR_S, 2 * HOUR_S].map(|second| replay.covers(time(START + second))),
        [true, false, true]
    );
    assert_eq!((replay.events.len(), replay.lanes.len(), replay.lanes[1].gone_by), (2, 2, None));
    for other in
        [RecordingKey::new(API, "api", None), RecordingKey::new("http://other", "web", None)]
    {
        assert!(!RecordedPeriod::default().read(folder.path(), other, ALWAYS).unwrap());
    }
}

#[test]
fn an_event_that_the_reader_knows_is_left_out_whoever_reported_it_first() {
    let folder = tempfile::tempdir().unwrap();
    for (run, start) in [("a", START), ("b", START + 60)] {
        let mut cluster = RecordedCluster::new(2, start, folder.path(), run, RETENTION);
        cluster.report(Level::Warning, "the disk is full");
        cluster.pass(600);
    }
    let recording = read(folder.path());
    assert_eq!(["a", "b", "c"].map(|run| recording.events_without(run).len()), [0, 0, 1]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_second_is_kept_around_an_anomaly_and_few_in_between() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = RecordedCluster::new(3, START, folder.path(), "a", RETENTION);
    cluster.live = Some(LiveRecorder::default());
    cluster.pass(1200);
    let lost = cluster.lose_a_clone();
    let event = replay(folder.path()).events.remove(0);
    assert!(
        event.text.starts_with("web002: convert 71% CPU") && event.droplet == Some(lost.0),
        "{event:?}"
    );
    let batches = |period| read_live(&[folder.path().to_owned()], key(), period);
    assert_eq!(
        [[START, START + 1100], [event.at - 29, event.at + 30]].map(|period| batches(period).len()),
        [10, 60]
    );
    let is_whole = |update: &dropscale::io::live::LiveUpdate| {
        update.samples[0].scan.is_some() && update.samples[0].disks.len() == 1
    };
    assert!(batches([START, START + HOUR_S]).iter().flat_map(|batch| &batch.updates).all(is_whole));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_oldest_hours_make_room_and_a_full_or_missing_disk_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let size =
        || files(folder.path()).iter().map(|path| path.metadata().unwrap().len()).sum::<u64>();
    let mut cluster = RecordedCluster::new(
        3,
        START,
        folder.path(),
        "a",
        RecordingLimits { bytes: 50_000, ..RETENTION },
    );
    for _ in 0..48 {
        cluster.pass(600);
        assert!(size() <= 50_000);
    }
    let kept = replay(folder.path());
    assert!(!kept.covers(time(START + 60)) && kept.covers(time(START + 7 * HOUR_S)));
    RecordedCluster::new(3, START + 8 * 24 * HOUR_S, folder.path(), "b", RETENTION).pass(60);
    assert_eq!(files(folder.path()).len(), 1);
    let (before, file) = (size(), files(folder.path()).remove(0));
    for (place, reserve_bytes) in [(folder.path(), u64::MAX), (&file, 0)] {
        let mut cluster = RecordedCluster::new(
            3,
            START + 8 * 24 * HOUR_S,
            place,
            "c",
            RecordingLimits { reserve_bytes, ..RETENTION },
        );
        cluster.pass(600);
        assert!(cluster.recorder.problem().is_some() && size() == before);
    }
}

#[test]
fn a_line_that_is_being_written_is_read_once_it_is_whole() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = RecordedCluster::new(2, START, folder.path(), "a", RETENTION);
    cluster.lose_a_clone();
    let (file, whole) = (files(folder.path()).remove(0), replay(folder.path()));
    let (bytes, mut recording) = (fs::read(&file).unwrap(), RecordedPeriod::default());
    for length in (0..bytes.len()).step_by(37).chain([bytes.len()]) {
        fs::write(&file, &bytes[..length]).unwrap();
        recording.read(folder.path(), key(), ALWAYS).unwrap();
    }
    assert_eq!(
        (recording.damaged, Playback::new(&recording, &PastMetrics::default(), "")),
        (0, whole)
    );
}

/// `DROPSCALE_FUZZ_ROUNDS` runs it for longer.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn damage_costs_only_its_own_lines() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = RecordedCluster::new(2, START, folder.path(), "a", RETENTION);
    cluster.live = Some(LiveRecorder::default());
    cluster.lose_a_clone();
    let file = files(folder.path()).remove(0);
    let count = || {
        let live = read_live(&[folder.path().to_owned()], key(), ALWAYS)
            .iter()
            .map(|it| it.updates.len())
            .sum::<usize>();
        (
            live,
            replay(folder.path()).lanes.iter().map(|lane| lane.cpu.samples().len()).sum::<usize>(),
        )
    };
    let (bytes, all, mut rng) = (fs::read(&file).unwrap(), count(), fastrand::Rng::with_seed(1));
    // Without its description, nothing is shown of a droplet in that hour.
    let described = bytes.windows(7).position(|it| it == br#"{"seen""#).unwrap();
    for _ in 0..std::env::var("DROPSCALE_FUZZ_ROUNDS").map_or(100, |rounds| rounds.parse().unwrap())
    {
        let (mut damaged, place) = (bytes.clone(), rng.usize(described..bytes.len() - 1));
        let junk: [&[u8]; 7] = [b"", b"\0\0", b"\n", b"999999999", b"-", b"\\u001b", &[rng.u8(..)]];
        damaged.splice(place..=place, junk[rng.usize(..junk.len())].iter().copied());
        fs::write(&file, damaged).unwrap();
        let left = count();
        assert!(left.0 + left.1 + 2 >= all.0 + all.1, "{left:?} of {all:?} after byte {place}");
    }
}

#[test]
fn the_first_version_of_the_format_is_read() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/versions");
    let (recording, replay) = (read(&root), replay(&root));
    assert_eq!(
        (recording.damaged, replay.lanes[1].droplet.version.as_deref()),
        (0, Some("web-v2"))
    );
    assert_eq!(
        (replay.lanes[1].gone_by, replay.lanes[1].cpu.samples().len()),
        (Some(time(START + 240)), 1)
    );
    assert_eq!(
        (replay.events[0].level, &*replay.final_logs[0].log[0]),
        (Level::Warning, "ERROR no database")
    );
    assert_eq!(replay.events[1].operation.as_ref().unwrap().0, "down");
    let live = read_live(&[root], key(), ALWAYS);
    assert!(
        format!("{:?}", live[1].updates[0].samples[0].scan)
            .contains("\"convert\", processes: 1, cpu_percent: 71.0")
    );
}

#[test]
fn a_clock_that_is_a_month_ahead_deletes_nothing_and_stops_nothing() {
    let (folder, now) =
        (tempfile::tempdir().unwrap(), jiff::Timestamp::now().as_second() / HOUR_S * HOUR_S);
    let mut cluster = RecordedCluster::new(2, now - 3 * HOUR_S, folder.path(), "a", RETENTION);
    for jump_s in [30 * 24 * HOUR_S, -30 * 24 * HOUR_S, 0] {
        cluster.pass(600);
        cluster.second += jump_s;
    }
    let replay = replay(folder.path());
    assert_eq!([60, 1700].map(|second| replay.covers(time(now - 3 * HOUR_S + second))), [true; 2]);
}

#[test]
fn droplets_are_described_again_after_a_failed_write() {
    let folder = tempfile::tempdir().unwrap();
    let (obstacle, mut cluster) = (
        folder.path().join("recording"),
        RecordedCluster::new(2, START, folder.path(), "a", RETENTION),
    );
    fs::write(&obstacle, "").unwrap();
    cluster.pass(30);
    fs::remove_file(obstacle).unwrap();
    let lost = cluster.lose_a_clone();
    assert!(replay(folder.path()).lane(lost).is_some_and(|lane| lane.gone_by.is_some()));
}

#[test]
fn a_file_far_above_the_limit_is_not_read_and_costs_no_other() {
    let folder = tempfile::tempdir().unwrap();
    RecordedCluster::new(2, START, folder.path(), "a", RETENTION).pass(2 * HOUR_S);
    let [first, second] = &files(folder.path())[..] else { panic!() };
    fs::File::options().write(true).open(second).unwrap().set_len(1 << 36).unwrap();
    assert_eq!(read(folder.path()).oversized, [second.clone()].into());
    RecordedCluster::new(2, START + 2 * HOUR_S, folder.path(), "b", RETENTION).pass(60);
    assert!(first.exists() && !second.exists());
}

#[test]
fn what_1e8ab29_has_recorded_is_read_by_those_who_know_its_droplets() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/versions/1e8ab29/state");
    let read = |droplets: &[u64]| {
        let mut recording = RecordedPeriod::default();
        recording.identify(droplets.iter().copied());
        recording
            .read(&root, RecordingKey::new("http://127.0.0.1:47811", "web", None), ALWAYS)
            .unwrap();
        assert_eq!(recording.damaged, 0);
        let replay = Playback::new(&recording, &PastMetrics::default(), "");
        (replay.lanes.iter().filter(|lane| lane.gone_by.is_some()).count(), replay.final_logs.len())
    };
    assert_eq!(
        [&[3_164_001, 3_164_007][..], &[3_164_001], &[7]].map(read),
        [(2, 1), (1, 0), (0, 0)]
    );
}

#[test]
fn what_3a12ce0_has_recorded_is_read_whole() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/versions/3a12ce0/state");
    let mut recording = RecordedPeriod::default();
    recording.identify([3_164_001]);
    recording
        .read(&root, RecordingKey::new("http://127.0.0.1:47812", "web", None), ALWAYS)
        .unwrap();
    assert_eq!(recording.damaged, 0);

    let replay = Playback::new(&recording, &PastMetrics::default(), "");
    let samples: Vec<usize> = replay.lanes.iter().map(|lane| lane.cpu.samples().len()).collect();
    assert_eq!(samples, [9, 9]);
}

#[test]
fn two_removals_of_clones_with_the_same_name_are_two_events() {
    let folder = tempfile::tempdir().unwrap();
    for (run, start) in [("a", START), ("b", START + 60)] {
        let mut cluster = RecordedCluster::new(2, start, folder.path(), run, RETENTION);
        let outcome = Outcome::Done("web002 was removed".into());
        let kind = EventKind::OperationEnded { kind: Kind::Down, droplet: None, outcome };
        cluster.state.events = vec![Event::new(0, time(start), kind)].into();
        cluster.pass(60);
    }

    let recording = read(folder.path());
    assert_eq!(["a", "b", "c"].map(|run| recording.events_without(run).len()), [1, 1, 2]);
}

#[test]
fn the_base_droplet_has_the_version_that_was_last_released_from_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = RecordedCluster::new(2, START, folder.path(), "a", RETENTION);
    cluster.pass(60);

    let seen = Arc::make_mut(&mut cluster.state.evaluation.as_mut().unwrap().observation);
    let old = seen.snapshot.clone().unwrap();
    let (name, created_at) = ("web-next".to_owned(), Some(time(START + 60)));
    let new = Image { id: 7, name, created_at, droplet: seen.base, ..old.clone() };
    let size = &cluster.members[0].droplet.size.slug;
    let [in_use, other] = [&new, &old].map(|it| Version { image: it.id, size: size.clone() });
    let state = ReleaseState::Accepted;
    seen.release = Some(Release { number: 2, state, in_use, other, has_extra: false });
    seen.snapshots = [old, new].into();
    cluster.pass(300);

    let replay = replay(folder.path());
    let base = replay.lane(cluster.members[0].droplet.id).unwrap();
    assert_eq!(base.droplet.version.as_deref(), Some("web-next"));
}
