//! Measures how long a frame and a key take, at 200×60 with 1,000 droplets:
//! `cargo bench --profile dist`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossterm::event::{Event, KeyCode};
use dropscale::app::commands::parse_palette;
use dropscale::tui::App;
use dropscale::tui::fixtures::{self, Fixture};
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
