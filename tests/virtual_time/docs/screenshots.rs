//! The screenshots of the documentation: sample states of a cluster, drawn by the interface itself,
//! for dark and light pages.

use std::sync::Arc;

use crossterm::event::{Event, KeyCode};
use dropscale::app::commands::parse_palette;
use dropscale::tui::fixtures::Fixture;
use dropscale::tui::{App, Options};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Buffer;

use super::svg::{BACKGROUNDS, still};
use super::{assert_up_to_date, manual};
use crate::tui::screen::live::{batches, incident};
use crate::tui::screen::log_summary::failing_droplet;

#[test]
fn the_screenshots_show_the_current_interface() {
    let pages: String = manual().into_iter().map(|(_, text)| text).collect();
    for (name, picture) in pictures() {
        let path = format!("assets/screenshots/{name}");
        assert!(pages.contains(&path), "{path} is not used");
        assert_up_to_date(&path, &picture);
    }
}

/// Returns each screenshot with its file name.
fn pictures() -> Vec<(String, String)> {
    let scaling_up = || Fixture::new(4).load(0.9).scaling_up();
    let scenes = vec![
        ("overview", scaling_up(), None, (120, 36)),
        ("chart", Fixture::new(4).load(0.9), Some('c'), (120, 30)),
        ("live", Fixture::new(6), Some('p'), (120, 36)),
        ("logs", Fixture::new(4), Some('T'), (120, 26)),
        ("confirm", Fixture::new(4).load(0.6), Some('u'), (120, 30)),
    ];
    let mut pictures = Vec::new();
    for (name, fixture, key, size) in scenes {
        for page in &BACKGROUNDS {
            let buffer = draw(fixture.clone(), key, size, page.options());
            pictures.push((format!("{name}-{}.svg", page.name), still(&buffer, page)));
        }
    }
    pictures
}

fn draw(
    fixture: Fixture,
    key: Option<char>,
    (width, height): (u16, u16),
    options: Options,
) -> Buffer {
    let state = Arc::new(fixture.build());
    let mut app = App::open(Arc::clone(&state), options, parse_palette);
    app.stop_time_at(std::time::Instant::now());
    if let Some(key) = key {
        app.handle_input(&Event::Key(KeyCode::Char(key).into()));
    }
    if key == Some('T') {
        app.add_logs(failing_droplet(&state));
    }
    app.add_live(batches(&state, -200..1, incident));
    let Ok(mut terminal) = Terminal::new(TestBackend::new(width, height));
    let Ok(_) = terminal.draw(|frame| app.draw(frame));
    terminal.backend().buffer().clone()
}
