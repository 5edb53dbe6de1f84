//! How good the decisions are: failed requests and droplet-hours on random days, beside those with
//! `scale_on_errors = false` and those of Kubernetes' rule.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::checker::check;
use super::day::{Day, Kind, Rule};
use super::random::draw;
use super::rivals::run_kubernetes;
use super::run::{Outcome, run};
use crate::random::seeds::{chosen_seeds, on_all_cores};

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
    let failing = worst(Score::loss_points);
    let costly = worst(Score::cost_factor);
    println!(
        "| {kind} | {} | {} | {}: {:+.1} | {}: {:.1}× |",
        scores.len(),
        cells.join(" | "),
        failing.seed,
        failing.loss_points(),
        costly.seed,
        costly.cost_factor()
    );
}

/// Prints the table of `docs/measurements.md`.
#[test]
#[ignore = "takes many minutes"]
fn the_score_of_random_days() {
    let scores: Mutex<BTreeMap<&str, Vec<Score>>> = Mutex::default();
    let faults = Mutex::new(Vec::new());
    let play = |seed| {
        let day = draw(seed);
        // Thresholds never scale on errors, and aim at another CPU usage than Kubernetes' rule.
        if day.rule != Rule::DefaultThresholds {
            let ignoring = Day { ignores_errors: true, ..day.clone() };
            let outcomes = [run(&day), run(&ignoring), run_kubernetes(&day)];
            faults
                .lock()
                .unwrap()
                .extend(check(&day, &outcomes[0]).into_iter().map(|it| (seed, it)));
            scores.lock().unwrap().entry(kind_of(&day)).or_default().push(Score { seed, outcomes });
        }
    };
    on_all_cores(chosen_seeds(), play);

    println!(
        "| kind of day | days | default | `scale_on_errors = false` | Kubernetes | most failures | highest bill |"
    );
    println!("|---|---|---|---|---|---|---|");
    for (kind, scores) in scores.into_inner().unwrap() {
        print_row(kind, &scores);
    }
    assert_eq!(faults.into_inner().unwrap(), []);
}
