//! Measures how long a frame and a key take, at 200×60 with 1,000 droplets:
//! `cargo bench --profile dist`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossterm::event::{Event, KeyCode};
use dropscale::app::commands::parse_palette;
use dropscale::cluster::Membership;
use dropscale::tui::App;
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::tui::job::{Job, JobEnd, JobKind, JobOutput};
use dropscale::worker::AppState;
use ratatui::backend::TestBackend;
use ratatui::{Frame, Terminal};

/// How long each case is measured.
const TIME: Duration = Duration::from_secs(2);

fn main() {
    let empty = measure(|_| {});
    println!("an empty frame: {empty:?}");
    for (name, keys) in [
        ("dashboard", ""),
        ("filtered", "/web5"),
        ("chart", "c"),
        ("events", "e"),
        ("confirmation", "d"),
    ] {
        let state = Fixture::new(1000).findings().build();
        let mut app = App::open(Arc::new(state), fixtures::options(), parse_palette);
        for key in keys.chars() {
            app.handle_input(&Event::Key(KeyCode::Char(key).into()));
        }
        let time = measure(|frame| app.draw(frame));
        println!(
            "1,000 droplets, {name}: {time:?} per frame, {:.1} × an empty one",
            time.div_duration_f64(empty)
        );
    }

    let ratio = measure_press(1000).div_duration_f64(measure_press(100));
    println!("a press of d in its dialog, 1,000 droplets: {ratio:.1} × the time for 100");

    let (large, small) = (measure_opening(995), measure_opening(100));
    let ratio = large.div_duration_f64(small);
    println!("opening `:reboot --all`, 995 droplets: {large:?}, {ratio:.1} × the time for 100");

    println!("a key in a pane of 10,000 lines, 1,000 droplets: {:?}", measure_pane());
    for (name, start, key) in [
        ("a mark", "", ' '),
        ("a letter of the palette", ":reboot ", 'w'),
        ("a key in the dialog of `:reboot --all`", ":reboot --all\n", 'j'),
    ] {
        println!("{name}, 1,000 droplets: {:?}", measure_key(start, key));
    }
}

/// Returns the mean time of scrolling a long text by a page, with its frame.
fn measure_pane() -> Duration {
    let state = Fixture::new(1000).build();
    let mut app = App::open(Arc::new(state), fixtures::options(), parse_palette);
    app.open_job(&Job::new("info", JobKind::Command(Vec::new())));
    let line = format!("\x1b[1mweb001\x1b[0m: {}\n", "some words ".repeat(25));
    let text = Arc::new(line.repeat(10_000));
    app.show_job(JobOutput { text, progress: None, end: Some(JobEnd::Done) });

    let mut keys = [KeyCode::PageDown, KeyCode::End, KeyCode::PageUp, KeyCode::Home].iter().cycle();
    measure(|frame| {
        app.handle_input(&Event::Key(keys.next().copied().unwrap_or(KeyCode::Home).into()));
        app.draw(frame);
    })
}

/// Returns the mean time of a key and of Backspace after it, each with its frame.
fn measure_key(start: &str, key: char) -> Duration {
    let state = rebootable_cluster(1000);
    let mut app = App::open(Arc::new(state), fixtures::options(), parse_palette);
    for key in start.chars() {
        let code = if key == '\n' { KeyCode::Enter } else { KeyCode::Char(key) };
        app.handle_input(&Event::Key(code.into()));
    }
    let mut keys = [KeyCode::Char(key), KeyCode::Backspace].into_iter().cycle();
    measure(|frame| {
        app.handle_input(&Event::Key(keys.next().unwrap_or(KeyCode::Backspace).into()));
        app.draw(frame);
    })
}

/// Returns the mean time of opening the dialog that reboots all droplets, and of closing it.
fn measure_opening(droplets: usize) -> Duration {
    let state = rebootable_cluster(droplets);
    let mut app = App::open(Arc::new(state), fixtures::options(), parse_palette);
    measure(|frame| {
        for code in ":reboot --all".chars().map(KeyCode::Char).chain([KeyCode::Enter]) {
            app.handle_input(&Event::Key(code.into()));
        }
        app.draw(frame);
        app.handle_input(&Event::Key(KeyCode::Esc.into()));
    })
}

/// Returns the mean time of a press of `d` in the open dialog, with its frame.
fn measure_press(droplets: usize) -> Duration {
    let state = Fixture::new(droplets).max(1000).build();
    let mut app = App::open(Arc::new(state), fixtures::options(), parse_palette);
    let press = Event::Key(KeyCode::Char('d').into());
    app.handle_input(&press);
    measure(|frame| {
        app.handle_input(&press);
        app.draw(frame);
    })
}

/// Returns a cluster whose base droplet can leave the load balancer, so that no reboot is refused.
fn rebootable_cluster(droplets: usize) -> AppState {
    let mut state = Fixture::new(droplets).max(1000).build();
    if let Some(evaluation) = &mut state.clusters[0].evaluation
        && let Some(balancer) = &mut Arc::make_mut(&mut evaluation.observation).load_balancer
    {
        balancer.membership = Membership::ById;
    }
    state
}

/// Returns the mean time of a frame.
fn measure(mut draw: impl FnMut(&mut Frame)) -> Duration {
    let Ok(mut terminal) = Terminal::new(TestBackend::new(200, 60));
    let (started_at, mut frames) = (Instant::now(), 0_u32);
    while started_at.elapsed() < TIME {
        let Ok(_) = terminal.draw(&mut draw);
        frames += 1;
    }
    started_at.elapsed() / frames
}
