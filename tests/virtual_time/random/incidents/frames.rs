//! Draws a running cluster frame by frame, on several tabs and at three sizes. Nothing may move,
//! equal things have equal numbers, and the worst news comes first.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::cluster::Nonce;
use dropscale::control::recording::Recorder;
use dropscale::io::hook::Processes;
use dropscale::scaling::Change;
use dropscale::simulator::{SimulatedCloud, World};
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, ClusterState, ConnectionState, Setup, start};
use regex::Regex;

use super::{API, MINUTE, Night, RETENTION};
use crate::support::sample::{pairs, small_or_full};
use crate::tui::screen::Screen;

const SIZES: [(u16, u16); 3] = [(80, 24), (120, 36), (200, 60)];
const TABS: [&str; 5] = ["", "p", "e", "R", "w"];

fn pattern(text: &str) -> Regex {
    Regex::new(text).unwrap()
}

static CHART: LazyLock<Regex> = LazyLock::new(|| {
    pattern("^╭ (Requests|Droplets [~0-9—]|CPU|Response|Server|Load|Memory|Disk|Out|Conn)")
});
static CHART_CPU: LazyLock<Regex> = LazyLock::new(|| pattern("╭ CPU ([0-9]+)%"));
static CHART_COUNT: LazyLock<Regex> = LazyLock::new(|| pattern("╭ Droplets ~?([0-9]+)"));
static TABLE_COUNT: LazyLock<Regex> = LazyLock::new(|| pattern("─ ([0-9]+) serving"));
static CHANGE: LazyLock<Regex> = LazyLock::new(|| pattern("([0-9]+ → [0-9]+)"));
static QUOTED_CPU: LazyLock<Regex> = LazyLock::new(|| pattern("(has )?CPU ([0-9]+)%( expected)?"));
static MEAN_CPU: LazyLock<Regex> = LazyLock::new(|| pattern("at ([0-9]+)% CPU"));
static OPERATION: LazyLock<Regex> = LazyLock::new(|| pattern("^[A-Z][a-z]+ing .*(left|so far)"));
static DIALOG_CPU: LazyLock<Regex> = LazyLock::new(|| pattern("CPU +([0-9]+)% →"));
static HARM: LazyLock<Regex> = LazyLock::new(|| {
    pattern("^[✗!] (Down|[0-9.]+% (of requests )?(fail|unanswered)|Overloaded|Slow,)")
});
static CHART_ERRORS: LazyLock<Regex> = LazyLock::new(|| pattern("╭ Server errors ([0-9.]+)% ─"));
static RELEASE: LazyLock<Regex> = LazyLock::new(|| pattern("(?i)releasing|rolling back"));

/// A tab at one size, and where its parts were in the first frame.
struct Watched {
    tab: &'static str,
    screen: Screen,
    places: Places,
}

#[derive(Debug, PartialEq)]
struct Places {
    tabs: String,
    /// The first row with a border.
    top: Option<usize>,
    /// The column, row, width and height of each chart.
    charts: Vec<[usize; 4]>,
}

impl Places {
    fn of(text: &str) -> Self {
        let rows: Vec<Vec<char>> = text.lines().map(|row| row.chars().collect()).collect();
        let mut charts = Vec::new();
        for (y, row) in rows.iter().enumerate() {
            for x in (0..row.len()).filter(|x| row[*x] == '╭') {
                if CHART.is_match(&String::from_iter(&row[x..])) {
                    let width = row[x..].iter().position(|c| *c == '╮').unwrap();
                    let height = rows[y..].iter().position(|row| row.get(x) == Some(&'╰')).unwrap();
                    charts.push([x, y, width, height]);
                }
            }
        }
        let tabs = text[..text.find("w Why").expect(text)].to_owned();
        Self { tabs, top: rows.iter().position(|row| row.contains(&'╭')), charts }
    }
}

pub struct Frames {
    watched: Vec<Watched>,
    /// The rows of each headline of the overview.
    pub headlines: Vec<String>,
}

impl Frames {
    pub fn new(state: &AppState, night: &Night) -> Self {
        let options = Options { clock: Arc::clone(night.world.clock()), ..fixtures::options() };
        let watch = |(size, tab)| {
            let mut screen = Screen::with(state.clone(), options.clone(), size);
            screen.keys(tab);
            Watched { tab, places: Places::of(&screen.text()), screen }
        };
        Self { watched: pairs(SIZES, TABS).map(watch).collect(), headlines: Vec::new() }
    }

    pub fn check(&mut self, state: &AppState) {
        let cluster = &state.clusters[0];
        for Watched { tab, screen, places } in &mut self.watched {
            screen.update(|shown| *shown = AppState { read_only: false, ..state.clone() });
            let text = screen.text();
            assert_eq!(Places::of(&text), *places, "something has moved:\n{text}");

            let rows = text.lines().skip(1).take(2);
            let headline: Vec<&str> = rows.map(str::trim).collect();
            check_order(cluster, &headline, &text);
            check_counts(cluster, &headline, &text);
            if tab.is_empty() {
                check_values(screen, &headline, &text);
                self.headlines.push(headline.join("\n"));
            }
        }
    }
}

fn find<'a>(pattern: &Regex, text: &'a str) -> Option<&'a str> {
    Some(pattern.captures(text)?.get(1)?.as_str())
}

fn check_order(cluster: &ClusterState, headline: &[&str], text: &str) {
    let header = text.lines().next().unwrap();
    let Some(seen) = cluster.observation() else { return };
    let is_current = cluster.connection == ConnectionState::Live && !text.contains("data from");
    let is_full = find(&CHART_CPU, text).is_some_and(|cpu| cpu.parse::<u8>().unwrap() > 95);
    let is_down = seen.serving().next().is_none();
    let is_failing = find(&CHART_ERRORS, text).is_some_and(|it| it.parse::<f64>().unwrap() > 20.0);
    if is_current && (is_full || is_down || is_failing) {
        assert!(HARM.is_match(headline[0]), "the visitors are not first:\n{text}");
    }

    let has_harm = HARM.is_match(headline[0]);
    assert!(!has_harm || !header.contains("● healthy"), "{text}");
    if seen.releasing.is_some() && is_current && cluster.running().is_none() {
        assert!(
            RELEASE.is_match(headline[1]) || OPERATION.is_match(headline[1]),
            "no release:\n{text}"
        );
    } else if seen.releasing.is_none() && cluster.running().is_some() {
        assert!(OPERATION.is_match(headline[1]), "no operation:\n{text}");
    }
    assert!(text.matches("m left").count() <= 1, "two clocks:\n{text}");
    assert!(headline.iter().all(|row| !row.ends_with('…')), "cut off:\n{text}");

    let mut below_headline = text.lines().skip(headline.len() + 1);
    assert!(!below_headline.any(|row| row.contains("✓ created")), "steps below:\n{text}");
}

fn check_counts(cluster: &ClusterState, headline: &[&str], text: &str) {
    let Some(seen) = cluster.observation() else { return };
    let serving = seen.serving().count().to_string();
    for count in [find(&CHART_COUNT, text), find(&TABLE_COUNT, text)].into_iter().flatten() {
        assert_eq!(count, serving, "{text}");
    }

    let in_chart = text.split_once("╭ Droplets ").and_then(|(_, rest)| rest.split(" ─").next());
    for change in headline.iter().filter_map(|row| find(&CHANGE, row)) {
        assert!(change.starts_with(&format!("{serving} →")), "{text}");
        let chart_change = in_chart.and_then(|title| find(&CHANGE, title));
        assert!(chart_change.is_none_or(|it| it == change), "{text}");
    }
}

fn check_values(screen: &mut Screen, headline: &[&str], text: &str) {
    if let Some(titles) = text.lines().find(|row| row.contains("NAME ")) {
        assert!(titles.contains(&format!("CPU{:10}", "")), "no sparklines:\n{text}");
    }
    let Some(cpu) = find(&CHART_CPU, text) else { return };

    assert!(find(&MEAN_CPU, headline[0]).is_none_or(|it| it == cpu), "{text}");

    // An earlier value has its time, and that of a problem is about some droplets.
    let current = headline[1];
    if !current.contains("(at") {
        for quoted in QUOTED_CPU.captures_iter(current) {
            let is_of_one_droplet = quoted.get(1).is_some();
            let is_expected = quoted.get(3).is_some();
            assert!(is_of_one_droplet || is_expected || &quoted[2] == cpu, "{text}");
        }
    }

    screen.keys("u");
    let dialog = screen.text();
    assert!(find(&DIALOG_CPU, &dialog).is_none_or(|it| it == cpu), "{text}\n{dialog}");
    screen.press(KeyCode::Esc);
}

/// Starts the demo's cluster with a worker that reads what the charts need.
async fn start_demo() -> Night {
    let scenario = include_str!("../../../../assets/scenarios/shop.toml");
    let mut night = Night::new(scenario, include_str!("../../../../assets/demo.toml"), 1);
    night.stop_service().await;

    let cloud = SimulatedCloud::new(night.world.clone(), Arc::clone(night.world.clock()));
    let setup = Setup::new(vec![night.cluster.clone()], Arc::new(|| Nonce::new(fastrand::u64(..))));
    let setup = Setup { range: MINUTE * 5, ..setup };
    let worker = start(Arc::new(cloud), Arc::new(Processes), setup);
    let recorder = Recorder::new(night.folder.path(), API, "demo", RETENTION);
    night.service = Some((worker, Arc::new(recorder)));
    night
}

fn crash_a_clone(world: &mut World) {
    let id = world.droplets().nth(1).unwrap().id;
    world.power_off(id);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn every_frame_of_the_demo_stands_still_and_leads_with_the_news() {
    let night = start_demo().await;
    let state = || AppState::clone(&night.service.as_ref().unwrap().0.state.borrow());
    let mut frames = Frames::new(&state(), &night);

    let seconds_per_frame = small_or_full(5, 1);
    for second in 1..=240 {
        match second {
            58 => night.request(Change::Up(2)).await,
            75 => night.world.with(crash_a_clone),
            100 => night.request(night.release("web-v3").unwrap()).await,
            170 => night.world.with(|world| world.set_load_factor(5.0)),
            200 => night.world.with(|world| world.set_outage(true)),
            225 => night.world.with(|world| world.set_outage(false)),
            _ => {}
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        if second % seconds_per_frame == 0 {
            frames.check(&state());
        }
    }

    for news in ["Adding", "Releasing web-v3", "% of requests fail", "No connection"] {
        let headlines = &frames.headlines;
        assert!(headlines.iter().any(|row| row.contains(news)), "{news}: {headlines:#?}");
    }
}
