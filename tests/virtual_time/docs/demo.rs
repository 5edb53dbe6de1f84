//! The moving picture of the README: the first minute of the demo's scenario and configuration, run
//! by the real worker in virtual time.

use std::sync::Arc;
use std::time::Duration;

use dropscale::app::commands::VirtualDemo;
use dropscale::app::commands::parse_palette;
use dropscale::cluster::Metric;
use dropscale::tui::{App, Options, fixtures};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Buffer;

use super::project;
use super::story::start;
use super::svg::{BACKGROUNDS, moving};

const FRAMES: usize = 30;
const TIME_BETWEEN_FRAMES: Duration = Duration::from_secs(2);
const FRAME_SHOWN_FOR: Duration = Duration::from_millis(700);

/// One moment, on each of the backgrounds.
type Screens = [Buffer; BACKGROUNDS.len()];

/// Returns the screens, each with the requests per second and the number of serving droplets.
async fn record() -> Vec<(Screens, (f64, usize))> {
    let VirtualDemo { worker, options: demo } =
        start(1, fixtures::now(), fixtures::options()).await;
    let Ok(mut terminal) = Terminal::new(TestBackend::new(100, 32));
    let mut frames = Vec::new();
    for _ in 0..FRAMES {
        tokio::time::sleep(TIME_BETWEEN_FRAMES).await;
        let state = Arc::clone(&worker.state.borrow());
        let count = state.clusters[0].observation().unwrap().serving().count();
        let requests = state.clusters[0].history.cluster[&Metric::Requests].last().unwrap().value
            * count as f64;
        let screens = BACKGROUNDS.each_ref().map(|page| {
            let options =
                Options { clock: demo.clock.clone(), range: demo.range, ..page.options() };
            let Ok(_) = terminal
                .draw(|frame| App::open(Arc::clone(&state), options, parse_palette).draw(frame));
            terminal.backend().buffer().clone()
        });
        frames.push((screens, (requests, count)));
    }
    frames
}

/// Two runs differ in details, so the files are only written on request.
#[tokio::test(start_paused = true)]
async fn in_its_first_minute_the_cluster_of_the_demo_follows_the_traffic_up_and_down() {
    let (frames, values): (Vec<Screens>, Vec<(f64, usize)>) = record().await.into_iter().unzip();
    let (first, last) = (values[0], values[FRAMES - 1]);
    let (requests, count) =
        values.iter().fold(first, |most, it| (most.0.max(it.0), most.1.max(it.1)));
    assert!(requests > first.0 * 1.3 && requests > last.0 * 1.3, "{values:?}");
    assert!(count >= first.1 + 2 && count >= last.1 + 2, "{values:?}");
    if std::env::var_os("DROPSCALE_RECORD_DEMO").is_some() {
        for (index, page) in BACKGROUNDS.iter().enumerate() {
            let frames: Vec<Buffer> = frames.iter().map(|screens| screens[index].clone()).collect();
            let path = project(&format!("assets/screenshots/demo-{}.svg", page.name));
            std::fs::write(path, moving(&frames, FRAME_SHOWN_FOR, page)).unwrap();
        }
    }
}
