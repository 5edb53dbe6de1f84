//! How good the decisions are: failed requests, droplet-hours and notifications on random days, beside
//! those with `scale_on_errors = false` and those of Kubernetes' rule.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::{env, fs};

use serde::{Deserialize, Serialize};

use super::checker::check;
use super::day::{Day, Kind, Rule};
use super::random::{FIRST_COLLAPSING_SEED, draw, draw_quiet};
use super::rivals::run_kubernetes;
use super::run::{Outcome, run};
use crate::random::seeds::{chosen_seeds, on_all_cores};

/// The number of seeds for each quiet day. These days are rare because they simulate 24 hours.
const QUIET_INTERVAL: u64 = 20;

const STORED_SCORE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/virtual_time/random/traffic/score.json");

struct Score {
    seed: u64,
    /// With the default, with `scale_on_errors = false`, and with Kubernetes' rule.
    outcomes: [Outcome; 3],
}

impl Score {
    /// Returns by how many percentage points more requests have failed than with the better rival.
    fn loss_points(&self) -> f64 {
        let [ours, ignoring, kubernetes] = &self.outcomes;
        let fewest = ignoring.failed_requests.min(kubernetes.failed_requests);
        (ours.failed_requests - fewest) / ours.requests * 100.0
    }

    /// Returns the bill as a multiple of that with `scale_on_errors = false`.
    fn cost_factor(&self) -> f64 {
        self.outcomes[0].droplet_hours / self.outcomes[1].droplet_hours
    }
}

/// Names a day after the trouble that shapes it most.
pub fn kind_of(day: &Day) -> &'static str {
    let ranked = day.troubles.iter().map(|trouble| match trouble.kind {
        Kind::SlowPages(_) => (0, "a quiet site"),
        Kind::Broken => (0, "one failing droplet"),
        Kind::OutdatedSnapshot => (0, "an outdated snapshot"),
        Kind::FullMemory(_) => (0, "a full memory"),
        Kind::Steal(_) => (0, "steal"),
        Kind::Connections(_) => (0, "a limit of connections"),
        Kind::Throughput { .. } => (1, "a full database"),
        Kind::ThirdParty(_) => (2, "a slow third party"),
        Kind::Bursts(_) => (3, "errors in bursts"),
        Kind::Workers(_) => (4, "a limit of workers"),
        Kind::Sticky => (5, "connections stay"),
        Kind::Crash => (6, "a crash"),
        Kind::FailingDatabase(_) | Kind::SlowDatabase | Kind::LockedDatabase => (7, "a stall"),
        Kind::Bots(_) => (8, "bots"),
        Kind::Job(_) | Kind::Slow(_) | Kind::Backup | Kind::Hang => (9, "one busy droplet"),
        _ => (10, "only traffic"),
    });
    ranked.min().map_or("only traffic", |(_, name)| name)
}

/// Thresholds are left out. They never scale on errors, and aim at another CPU usage than the rivals.
fn days_of(seed: u64) -> Vec<Day> {
    let mut days = vec![draw(seed)];
    days.retain(|day| day.rule != Rule::DefaultThresholds);
    if seed.is_multiple_of(QUIET_INTERVAL) {
        days.push(draw_quiet(seed));
    }
    days
}

/// Servers that collapse only get rows of their own where overload is the subject.
fn row_of(day: &Day) -> String {
    let kind = kind_of(day);
    let has_limit = day.has(|it| matches!(it, Kind::Workers(_) | Kind::Throughput { .. }), 0, 0);
    if has_limit && day.can_collapse() { format!("{kind}, collapsing") } else { kind.to_owned() }
}

fn print_row(kind: &str, scores: &[Score]) {
    let cells = [0, 1, 2].map(|rule| {
        let outcomes = || scores.iter().map(|score| &score.outcomes[rule]);
        let failed: f64 = outcomes().map(|outcome| outcome.failed_requests).sum();
        let hours: f64 = outcomes().map(|outcome| outcome.droplet_hours).sum();
        format!("{:.0} / {hours:.0}", failed / 1000.0)
    });
    let worst = |measure: fn(&Score) -> f64| {
        scores.iter().max_by(|left, right| measure(left).total_cmp(&measure(right))).unwrap()
    };
    let notifications: usize =
        scores.iter().map(|score| score.outcomes[0].notifications.len()).sum();
    let failing = worst(Score::loss_points);
    let costly = worst(Score::cost_factor);
    println!(
        "| {kind} | {} | {notifications} | {} | {}: {:+.1} | {}: {:.1}× |",
        scores.len(),
        cells.join(" | "),
        failing.seed,
        failing.loss_points(),
        costly.seed,
        costly.cost_factor()
    );
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Totals {
    days: usize,
    failed_thousands: f64,
    droplet_hours: f64,
    notifications: usize,
}

impl Totals {
    /// Any change of the timing moves a score a little.
    fn is_clearly_worse_than(&self, stored: &Self) -> bool {
        self.failed_thousands > stored.failed_thousands * 1.2 + 5.0
            || self.droplet_hours > stored.droplet_hours * 1.1 + 1.0
            || self.notifications > stored.notifications + stored.notifications.div_ceil(3)
    }
}

/// Returns forty seeds in a row, and two more for each kind of day that is rare among them.
fn stored_seeds() -> Vec<u64> {
    let end = FIRST_COLLAPSING_SEED + 40;
    let mut seeds: Vec<u64> = (FIRST_COLLAPSING_SEED..end).collect();
    for row in ["only traffic", "bots", "a full database", "one busy droplet"] {
        let has_row = |seed: &u64| days_of(*seed).iter().any(|day| row_of(day) == row);
        seeds.extend((end..end + 1000).filter(has_row).take(2));
    }
    seeds
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_kind_of_day_scores_clearly_worse_than_stored() {
    let by_row: Mutex<BTreeMap<String, Totals>> = Mutex::default();
    on_all_cores(stored_seeds(), |seed| {
        for day in days_of(seed) {
            let outcome = run(&day);
            assert_eq!(check(&day, &outcome), [""; 0], "seed {seed}\n{outcome}");

            let mut by_row = by_row.lock().unwrap();
            let totals = by_row.entry(row_of(&day)).or_default();
            totals.days += 1;
            totals.failed_thousands += (outcome.failed_requests / 1000.0).round();
            totals.droplet_hours += outcome.droplet_hours.round();
            totals.notifications += outcome.notifications.len();
        }
    });

    let by_row = by_row.into_inner().unwrap();
    if env::var_os("DROPSCALE_WRITE_SCORE").is_some() {
        fs::write(STORED_SCORE, serde_json::to_string_pretty(&by_row).unwrap() + "\n").unwrap();
    }
    let stored: BTreeMap<String, Totals> =
        serde_json::from_str(&fs::read_to_string(STORED_SCORE).unwrap()).unwrap();
    assert!(by_row.keys().eq(stored.keys()), "the seeds draw other days now");
    for (row, totals) in &by_row {
        assert!(
            !totals.is_clearly_worse_than(&stored[row]),
            "{row}: {totals:?} instead of {:?}",
            stored[row]
        );
    }
}

mod measurements {
    use super::*;

    /// Prints the table of `docs/measurements.md`.
    #[test]
    #[ignore = "takes many minutes"]
    fn the_score_of_random_days() {
        let scores: Mutex<BTreeMap<String, Vec<Score>>> = Mutex::default();
        let faults = Mutex::new(Vec::new());
        let play = |seed| {
            for day in days_of(seed) {
                let ignoring = Day { ignores_errors: true, ..day.clone() };
                let outcomes = [run(&day), run(&ignoring), run_kubernetes(&day)];
                faults
                    .lock()
                    .unwrap()
                    .extend(check(&day, &outcomes[0]).into_iter().map(|it| (seed, it)));
                scores
                    .lock()
                    .unwrap()
                    .entry(row_of(&day))
                    .or_default()
                    .push(Score { seed, outcomes });
            }
        };
        on_all_cores(chosen_seeds(), play);

        println!(
            "| kind of day | days | notifications | default | `scale_on_errors = false` | Kubernetes | most failures | highest bill |"
        );
        println!("|---|---|---|---|---|---|---|---|");
        for (kind, scores) in scores.into_inner().unwrap() {
            print_row(&kind, &scores);
        }
        assert_eq!(faults.into_inner().unwrap(), []);
    }
}
