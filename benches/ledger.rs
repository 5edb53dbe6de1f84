//! Measures `history` on a full history file, and a key on the Events tab with 1,000 droplets and as many
//! records and events as dropscale keeps: `cargo bench --bench ledger [-- BINARY...]`. Further binaries,
//! such as an earlier release, run `history` on the same files.

use std::fmt::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, fs, io};

use crossterm::event::{Event as Input, KeyCode};
use dropscale::app::commands::parse_palette;
use dropscale::cluster::{RecordedReason, ScalingRecord, WorkRecord};
use dropscale::model::findings::Level;
use dropscale::tui::App;
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::worker::{AppState, Event, EventKind};
use jiff::Timestamp;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use serde_json::json;

/// dropscale keeps five files of 1 MiB.
const FILES: [&str; 5] = [".4", ".3", ".2", ".1", ""];
const FILE_BYTES: usize = 1 << 20;

fn main() -> io::Result<()> {
    let mut binaries = vec![env!("CARGO_BIN_EXE_dropscale").to_owned()];
    binaries.extend(env::args().skip(1).filter(|argument| !argument.starts_with('-')));

    let [full, tenfold] = [tempfile::tempdir()?, tempfile::tempdir()?];
    write_history(full.path(), FILE_BYTES)?;
    write_history(tenfold.path(), FILE_BYTES * 10)?;
    for binary in binaries {
        let time = run_history(&binary, full.path())?;
        let ratio = run_history(&binary, tenfold.path())?.div_duration_f64(time);
        println!(
            "{binary}: `history` takes {time:.0?}, and {ratio:.1} × that with ten times the entries"
        );
    }

    for (name, is_refreshed) in [("a key", false), ("a key after a refresh", true)] {
        println!("{name} in Events, 1,000 droplets: {:.1?}", measure_key(is_refreshed));
    }
    Ok(())
}

/// Fills the files with scale-ups that a recovery has finished, and with scale-downs.
fn write_history(home: &Path, file_bytes: usize) -> io::Result<()> {
    let folder = home.join("dropscale");
    fs::create_dir_all(&folder)?;
    let mut number = 0;
    for suffix in FILES {
        let mut text = String::new();
        while text.len() < file_bytes {
            add_operation(&mut text, number);
            number += 1;
        }
        fs::write(folder.join(format!("journal.jsonl{suffix}")), text)?;
    }
    Ok(())
}

fn add_operation(text: &mut String, number: u32) {
    let (kind, phases): (_, &[&str]) = match number % 3 {
        0 => ("up", &["lock", "create", "boot"]),
        1 => ("recover", &["lock", "attach", "health", "cleanup"]),
        _ => ("down", &["lock", "mark", "detach", "drain", "shutdown", "delete", "cleanup"]),
    };
    let at = Timestamp::UNIX_EPOCH + Duration::from_mins(29_000_000 + u64::from(number));
    let mut line = json!({
        "at": at, "cluster": "web", "journal": 1, "kind": kind, "reason": "requested by hand",
        "operation": format!("{number:016x}"), "droplet": number / 3, "droplet_name": "web001",
        "who": { "user": "ann", "host": "bastion", "pid": 1, "run": "1" },
    });
    if kind == "recover" {
        line["part_of"] = json!([format!("{:016x}", number - 1)]);
    }

    for phase in phases {
        line["phase"] = json!(phase);
        for event in ["phase_begun", "phase_ended"] {
            line["event"] = json!(event);
            let _ = writeln!(text, "{line}");
        }
    }
    line["phase"].take();
    line["event"] = json!("ended");
    line["outcome"] = json!("done");
    let _ = writeln!(text, "{line}");
}

/// Returns the best time of three. Without a token, `history` sends no request.
fn run_history(binary: &str, home: &Path) -> io::Result<Duration> {
    let mut best = Duration::MAX;
    for _ in 0..3 {
        let mut command = Command::new(binary);
        command.env_clear().env("HOME", home).env("XDG_STATE_HOME", home).current_dir(home);
        command.args(["history", "--output", "text"]).stdout(Stdio::null()).stderr(Stdio::null());
        let started_at = Instant::now();
        if !command.status()?.success() {
            return Err(io::Error::other(format!("{binary} has failed")));
        }
        best = best.min(started_at.elapsed());
    }
    Ok(best)
}

/// Returns the mean time of a key with its frame. A refresh makes the page build its rows again.
fn measure_key(is_refreshed: bool) -> Duration {
    const PRESSES: u32 = 100;
    let mut state = full_state();
    let mut app = App::open(Arc::new(state.clone()), fixtures::options(), parse_palette);
    let Ok(mut terminal) = Terminal::new(TestBackend::new(200, 60));
    app.handle_input(&Input::Key(KeyCode::Char('e').into()));

    let mut total = Duration::ZERO;
    for _ in 0..PRESSES {
        if is_refreshed {
            state.generation += 1;
            app.show_state(Arc::new(state.clone()));
        }
        let started_at = Instant::now();
        app.handle_input(&Input::Key(KeyCode::Char('j').into()));
        let Ok(_) = terminal.draw(|frame| app.draw(frame));
        total += started_at.elapsed();
    }
    total / PRESSES
}

fn full_state() -> AppState {
    let ago = |minutes: u64| fixtures::now() - Duration::from_mins(minutes);
    let work = |minutes: u64, task: &str| {
        let at = ago(minutes).as_second();
        let fields = format!("{at}-0:{at:016x}:{task}::{}-done:{minutes}:web001:bastion", at + 50);
        WorkRecord::parse("web", &format!("dropscale-work:web:{fields}"))
    };
    let scaling = |minutes| {
        ScalingRecord::new(ago(minutes), (999, 1000), RecordedReason::word("manual"), "bastion")
    };
    let event = |id: u64| {
        let text = format!("event {id}").into();
        Event::new(
            id,
            ago(1000 - id),
            EventKind::Finding { level: Level::Warning, droplet: None, text },
        )
    };

    let mut state = Fixture::new(1000).build();
    let cluster = &mut state.clusters[0];
    let minutes = || (1..=100).rev().map(|number| number * 10);
    cluster.log = Arc::new(minutes().map(scaling).collect());
    cluster.events = Arc::new((0..1000).map(event).collect());
    if let Some(evaluation) = &mut cluster.evaluation {
        let observation = Arc::make_mut(&mut evaluation.observation);
        observation.scaling_work = minutes().filter_map(|it| work(it, "up")).collect();
        observation.work_records = minutes().filter_map(|it| work(it + 5, "reboot")).collect();
    }
    state
}
