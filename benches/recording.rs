//! Measures the size of a recording with `record = true`, and the time to open and scroll it:
//! `cargo bench --bench recording`.

#[path = "../tests/support/recorded_cluster.rs"]
#[expect(dead_code, clippy::unwrap_used, reason = "it belongs to the tests")]
mod recorded_cluster;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use crossterm::event::{Event, KeyCode};
use dropscale::app::commands::parse_palette;
use dropscale::control::recording::{
    LiveRecorder, Playback, RecordedPeriod, RecordingKey, find_incidents, read_live,
};
use dropscale::io::live::MAX_STREAMS;
use dropscale::model::findings::Level;
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::tui::{App, RecordedPast};
use dropscale::worker::PastMetrics;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use recorded_cluster::{API, HOUR_S, RETENTION, RecordedCluster};

const START: i64 = 490_000 * HOUR_S;
const NIGHT_HOURS: i64 = 8;
/// The night starts this long after the week.
const NIGHT_START: i64 = START + 72 * HOUR_S;

fn main() -> io::Result<()> {
    let [week, night] = [tempfile::tempdir()?, tempfile::tempdir()?];
    record((10, MAX_STREAMS), START, 7 * 24, week.path());
    println!("a week of 10 droplets: {:.1} MB", megabytes(week.path())?);
    let recording_time = record_night((10, MAX_STREAMS), night.path())?;
    let [in_week, alone] = [open(week.path())?, open(night.path())?];
    println!(
        "opening a night of the week: {:.2} × that night alone ({alone:.0?})",
        in_week.div_duration_f64(alone)
    );
    // The second row shows the growth without the limit on logins.
    for sampled in [MAX_STREAMS, 100] {
        let large = tempfile::tempdir()?;
        let large_time = record_night((100, sampled), large.path())?;
        println!(
            "100 droplets, {sampled} with programs: {:.1} × the space, {:.1} × the time to open, \
             {:.1} × the time to record",
            megabytes(large.path())? / megabytes(night.path())?,
            open(large.path())?.div_duration_f64(alone),
            large_time.div_duration_f64(recording_time),
        );
    }
    let [few, many] = [browse(50)?, browse(5000)?];
    for (what, index) in [("opening", 0), ("a step in", 1)] {
        let ratio = many[index].div_duration_f64(few[index]);
        println!("{what} a week with 5,000 events: {ratio:.1} × one with 50 ({:.1?})", few[index]);
    }
    Ok(())
}

/// Returns how long the Events tab takes to open a week with this many events, and to move to the
/// next one.
fn browse(events: i64) -> io::Result<[Duration; 2]> {
    const STEPS: u32 = 40;
    let (folder, week_s, now) = (tempfile::tempdir()?, 167 * HOUR_S, fixtures::now());
    let mut cluster =
        RecordedCluster::new(10, now.as_second() - week_s, folder.path(), "bench", RETENTION);
    for number in 0..events {
        cluster.report(Level::Warning, &format!("event {number}"));
        cluster.pass(week_s / events);
    }
    let (state, mut recording) = (Arc::new(Fixture::new(10).build()), RecordedPeriod::default());
    let Ok(mut terminal) = Terminal::new(TestBackend::new(200, 60));
    let started = Instant::now();
    recording.read(folder.path(), RecordingKey::new(API, "web", None), [0, i64::MAX])?;
    let replay = Arc::new(Playback::new(&recording, &state.clusters[0].history, ""));
    let incidents = Arc::new(find_incidents(&recording, &replay, &state.clusters[0].policy, now));
    let mut app = App::open(state, fixtures::options(), parse_palette);
    app.set_past(RecordedPast { replay, incidents, ..RecordedPast::default() });
    let mut press = |key| {
        app.handle_input(&Event::Key(KeyCode::Char(key).into()));
        let Ok(_) = terminal.draw(|frame| app.draw(frame));
    };
    press('e');
    let (opening, started) = (started.elapsed(), Instant::now());
    (0..STEPS).for_each(|_| press('j'));
    Ok([opening, started.elapsed() / STEPS])
}

/// Returns the best time of some tries.
fn record_night(droplets: (usize, usize), folder: &Path) -> io::Result<Duration> {
    let mut best = record(droplets, NIGHT_START, NIGHT_HOURS, folder);
    for _ in 0..2 {
        best = best.min(record(droplets, NIGHT_START, NIGHT_HOURS, tempfile::tempdir()?.path()));
    }
    Ok(best)
}

/// Something happens once an hour. Returns how long the recording took.
fn record(
    (droplets, max_sampled): (usize, usize),
    start: i64,
    hours: i64,
    folder: &Path,
) -> Duration {
    let started = Instant::now();
    let mut cluster = RecordedCluster::new(droplets, start, folder, "bench", RETENTION);
    (cluster.live, cluster.max_sampled) = (Some(LiveRecorder::default()), max_sampled);
    for _ in 0..hours {
        cluster.pass(HOUR_S / 2);
        cluster.report(Level::Warning, "server errors");
        cluster.pass(HOUR_S / 2);
    }
    started.elapsed()
}

/// Returns the best of some tries, with the live samples of one moment.
fn open(folder: &Path) -> io::Result<Duration> {
    let (key, mut best) = (RecordingKey::new(API, "web", None), Duration::MAX);
    for _ in 0..20 {
        let (started, mut recording) = (Instant::now(), RecordedPeriod::default());
        recording.read(folder, key, [NIGHT_START, NIGHT_START + NIGHT_HOURS * HOUR_S - 1])?;
        let replay = Playback::new(&recording, &PastMetrics::default(), "");
        let live = read_live(&[folder.to_owned()], key, [NIGHT_START + 1200, NIGHT_START + 2040]);
        assert!(!replay.lanes.is_empty() && !live.is_empty());
        best = best.min(started.elapsed());
    }
    Ok(best)
}

fn megabytes(folder: &Path) -> io::Result<f64> {
    fs::read_dir(folder.join("recording/v1"))?
        .map(|file| Ok(file?.metadata()?.len() as f64 / 1e6))
        .sum()
}
