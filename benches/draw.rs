//! Measures how long drawing a frame takes, at 200×60 with 1,000 droplets:
//! `cargo bench --profile dist`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossterm::event::{Event, KeyCode};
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
        let mut app = App::new(Arc::new(state), fixtures::options());
        for key in keys.chars() {
            app.handle_event(&Event::Key(KeyCode::Char(key).into()));
        }
        let time = measure(|frame| app.draw(frame));
        println!(
            "1,000 droplets, {name}: {time:?} per frame, {:.1} × an empty one",
            time.div_duration_f64(empty)
        );
    }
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
