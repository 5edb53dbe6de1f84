//! Charts at DigitalOcean's pace, where a sample covers two minutes and arrives late.

use std::collections::BTreeSet;

use dropscale::cluster::Metric;
use dropscale::simulator::Flaw;
use tokio::time::sleep;

use super::*;
use crate::deploy::driver::MINUTE;
use crate::deploy::large::worker;
use crate::scaling::bench::Bench;

/// The columns of a chart's border and scale, on its left and on its right.
const MARGINS: [usize; 2] = [6, 2];

/// Returns the height of each value of the page's first chart, in dots. A gap has none.
fn heights(text: &str) -> Vec<u32> {
    const SIDES: [u32; 2] = [0x47, 0xb8];

    let from_border = text.lines().skip_while(|row| !row.starts_with('╭'));
    let rows: Vec<Vec<char>> = from_border
        .take_while(|row| !row.starts_with('╰'))
        .map(|it| it.chars().collect())
        .collect();
    let width = rows[0].iter().position(|symbol| *symbol == '╮').unwrap() + 1;

    let mut heights = Vec::new();
    for x in MARGINS[0]..width - MARGINS[1] {
        let cells = rows.iter().map(|row| row[x]).filter(|symbol| ('⠁'..='⣿').contains(symbol));
        let dots =
            |side: u32| cells.clone().map(|it| (u32::from(it) & side).count_ones()).sum::<u32>();
        heights.extend(SIDES.map(dots));
    }
    heights
}

#[tokio::test(start_paused = true)]
async fn a_bad_release_is_drawn_in_steps_that_end_at_the_newest_sample() {
    let mut bench =
        Bench::new("history = '20m'\nmetrics = { step = '2m', lag = '45s' }\ncluster.clones = 2");
    bench.world.with(|world| world.add_snapshot("bad", Flaw::Errors));
    Arc::make_mut(&mut bench.spec).timing.metrics_step = MINUTE * 2;
    let policy = bench.configure();
    policy.metrics_step = MINUTE * 2;
    (policy.scale_up, policy.scale_down) = ([(Metric::Load, 90.0)].into(), [].into());

    let handle = worker(&bench, false);
    let operation = Operation::requested(Change::Deploy(bench.request("bad").await));
    handle.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
    sleep(MINUTE).await;

    let (mut highest, mut widest_gap) = (0, 0);
    for _ in 0..12 {
        sleep(Duration::from_secs(50)).await;
        let state = AppState::clone(&handle.state.borrow());
        let errors = state.clusters[0].history.cluster[&Metric::Errors].clone();
        let seen_at = state.clusters[0].observation().unwrap().at;
        let age_s = seen_at.duration_since(errors.last().unwrap().at).as_secs();

        let options = Options { clock: Arc::new(bench.clock), ..fixtures::options() };
        let mut screen = Screen::of_published(state, options, (120, 30));
        screen.keys("R");
        let text = screen.text();
        let heights = heights(&text);

        let with_errors = errors.samples().iter().filter(|sample| sample.value > 1.0).count();
        let levels: BTreeSet<u32> = heights.iter().copied().filter(|it| *it > 2).collect();
        assert!(levels.len() <= with_errors, "a slope has values that nobody measured:\n{text}");

        let gap = heights.iter().rev().take_while(|height| **height == 0).count();
        assert!(gap > 0 || age_s < 60, "a sample of {age_s}s ago stands at now:\n{text}");
        assert!(gap < heights.len() / 3, "{text}");
        highest = highest.max(levels.last().copied().unwrap_or(0));
        widest_gap = widest_gap.max(gap);
    }
    assert!(highest > 10 && widest_gap > 5, "{highest}, {widest_gap}");
}

#[test]
fn the_cursor_starts_on_the_newest_sample_and_reads_nothing_after_it() {
    let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), (200, 60));
    screen.keys("c");
    screen.press(KeyCode::Left);
    screen.expect("0.44 at 11:58");
    screen.press(KeyCode::Right);
    screen.expect("— at 11:59");
}
