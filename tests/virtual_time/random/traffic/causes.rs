//! Scores the likely cause against the simulator's truth, in each minute that has one.

use std::collections::BTreeMap;
use std::sync::Mutex;

use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::simulator::World;
use fastrand::Rng;
use tokio::time::sleep;

use super::consistency::is_unknown;
use super::day::{Day, Kind, Trouble};
use super::random::{between, draw};
use super::run::{MINUTE, Outcome, run_with};
use super::score::kind_of;
use crate::random::seeds::{chosen_seeds, on_all_cores};

/// A cause describes samples, which are up to this old without any extra delay.
const SAMPLE_AGE_MINUTES: u32 = 8;

#[derive(Debug, Default, Clone, Copy)]
struct Minutes {
    right: usize,
    unknown: usize,
    wrong: usize,
}

/// Returns a random day. Every third has an incident that the scaling's own random days lack.
pub fn draw_with_incident(seed: u64) -> Day {
    let mut day = draw(seed);
    if !seed.is_multiple_of(3) {
        day.minutes = day.last_change(u32::MAX) + 25;
        return day;
    }

    let rng = &mut Rng::with_seed(seed.rotate_left(17));
    let mut calm = Day::new(rng.u32(2..=6), between(rng, 45.0..60.0), 50).by(day.rule, day.driver);
    calm.seed = seed;
    calm.reports = day.reports;
    calm.min = calm.droplets as usize;
    calm.max = calm.min + 4;
    day.troubles.retain(|it| {
        matches!(
            it.kind,
            Kind::Noise(_) | Kind::WarmUp(_) | Kind::Job(_) | Kind::Backup | Kind::GiveUp(_)
        )
    });
    calm.troubles = day.troubles;

    let from = rng.u32(10..20);
    let since = |kind| Trouble::since(kind, from);
    let rate = calm.rate;
    match seed / 3 % 6 {
        0 => calm.with(since(Kind::Broken).on("web001")),
        1 => calm.with(since(Kind::OutdatedSnapshot)).with_step(from, rate * 0.5),
        2 => calm.with(since(Kind::FullMemory(between(rng, 0.3..0.9))).on("web001")),
        3 => calm.with(since(Kind::Steal(between(rng, 0.3..0.6))).on("web001")),
        4 => calm.with(since(Kind::LockedDatabase)).with(since(Kind::Flapping).on("web001")),
        _ => Day { max: calm.min, ..calm }.with_step(from, rate * between(rng, 1.3..3.0)),
    }
}

/// Returns the service's cause in each minute of a day.
pub fn causes(day: &Day) -> (Vec<Option<String>>, Outcome) {
    causes_after(day, |_| {})
}

/// Like [`causes`], after a change to the droplets that no trouble describes.
pub fn causes_after(day: &Day, prepare: impl FnOnce(&mut World)) -> (Vec<Option<String>>, Outcome) {
    let mut causes = Vec::new();
    let outcome = run_with(day, async |stage| {
        stage.cloud.world().with(prepare);
        let service = stage.start_service();
        sleep(MINUTE / 2).await;
        loop {
            causes.push(CommandOutputs::cause_in(&service.state.borrow()).map(str::to_owned));
            sleep(MINUTE).await;
        }
    });
    (causes, outcome)
}

/// Returns true if clearly more visitors come than at an earlier minute. Retries and bots are no visitors.
fn has_traffic_risen(day: &Day, minute: u32) -> bool {
    let rate_at = |minute: u32| {
        let added = day.steps.iter().filter(|step| step.at <= minute).map(|step| {
            let progress = f64::from(minute + 1 - step.at) / f64::from(step.minutes.max(1));
            step.add * progress.min(1.0)
        });
        day.rate + added.sum::<f64>()
    };
    let lowest = (0..minute).map(rate_at).fold(day.rate, f64::min);
    rate_at(minute) > lowest * 1.1
}

fn is_true(cause: &str, minute: u32, day: &Day, outcome: &Outcome) -> bool {
    let from = minute.saturating_sub(SAMPLE_AGE_MINUTES + day.reports.longest_extra_lag_s() / 60);
    let has = |is_kind: fn(Kind) -> bool| day.has(is_kind, from, minute);
    let mut truths = outcome.minutes[from as usize..=minute as usize].iter();

    match cause {
        "web001 may be failing" => has(|it| matches!(it, Kind::Broken | Kind::FullMemory(_))),
        "web001 is out of memory" => has(|it| matches!(it, Kind::FullMemory(_))),
        "The host of web001 takes CPU time" | "The hosts take CPU time from all droplets" => {
            has(|it| matches!(it, Kind::Steal(_)))
        }
        _ if cause.starts_with("Traffic rose") => {
            let has_risen = (from..=minute).any(|at| has_traffic_risen(day, at));
            let is_slow_anyway = has(|it| {
                matches!(it, Kind::SlowDatabase | Kind::LockedDatabase | Kind::ThirdParty(_))
            });
            let is_full =
                truths.any(|it| it.total > 0.85 * it.droplets as f64 || it.drops_requests);
            has_risen && (is_full || !is_slow_anyway)
        }
        "The application or its database may have stopped" => {
            has(|it| matches!(it, Kind::Crash | Kind::Exit | Kind::Flapping))
        }
        "The work is uneven" => {
            has(|it| matches!(it, Kind::Sticky | Kind::Job(_) | Kind::Slow(_)))
                && truths.any(|it| it.busiest > 0.9)
        }
        _ if cause.ends_with(" joined") => {
            has(|it| matches!(it, Kind::OutdatedSnapshot | Kind::Connections(_)))
        }
        _ if cause.contains("wait for something") || cause.contains("did not help") => has(|it| {
            matches!(
                it,
                Kind::FailingDatabase(_)
                    | Kind::SlowDatabase
                    | Kind::LockedDatabase
                    | Kind::ThirdParty(_)
                    | Kind::Throughput { .. }
            )
        }),
        _ if cause.contains("verloaded") || cause.contains("at the maximum") => {
            let is_database_full = has(|it| matches!(it, Kind::Throughput { .. }));
            truths.any(|it| {
                it.total > 0.85 * it.droplets as f64 || (it.drops_requests && !is_database_full)
            })
        }
        _ => false,
    }
}

/// Prints the table of `docs/measurements.md`, and fails if more than one minute in twenty is wrong.
fn score(seeds: Vec<u64>) {
    let by_kind: Mutex<BTreeMap<&str, Minutes>> = Mutex::default();
    on_all_cores(seeds, |seed| {
        let day = draw_with_incident(seed);
        let (causes, outcome) = causes(&day);
        let mut by_kind = by_kind.lock().unwrap();
        let minutes = by_kind.entry(kind_of(&day)).or_default();
        let mut mistakes: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for (minute, cause) in (0..).zip(&causes) {
            match cause.as_deref() {
                None => {}
                Some(cause) if is_unknown(cause) => minutes.unknown += 1,
                Some(cause) if is_true(cause, minute, &day, &outcome) => minutes.right += 1,
                Some(cause) => {
                    minutes.wrong += 1;
                    mistakes.entry(cause).or_default().push(minute);
                }
            }
        }
        if !mistakes.is_empty() {
            println!("seed {seed}, {}: {mistakes:?}", kind_of(&day));
        }
    });

    let mut all = Minutes::default();
    println!("| kind of day | right | not known | wrong |\n|---|---|---|---|");
    for (kind, Minutes { right, unknown, wrong }) in by_kind.into_inner().unwrap() {
        println!("| {kind} | {right} | {unknown} | {wrong} |");
        all.right += right;
        all.unknown += unknown;
        all.wrong += wrong;
    }
    println!("| all | {} | {} | {} |", all.right, all.unknown, all.wrong);
    assert!(all.wrong * 20 <= all.right + all.unknown + all.wrong, "{all:?}");
    assert!(all.right * 2 > all.unknown, "{all:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn at_most_one_cause_in_twenty_is_wrong() {
    score((6000..6036).collect());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn full_workers_are_no_database_if_sticky_sessions_keep_the_clones_idle() {
    let (causes, _) = causes(&draw_with_incident(70_111));
    assert!(causes.iter().flatten().all(|it| !it.contains("database")), "{causes:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_hanging_mount_beside_full_workers_is_no_uneven_work() {
    let (causes, _) = causes(&draw_with_incident(70_211));
    assert!(causes.iter().flatten().all(|it| it != "The work is uneven"), "{causes:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_fall_before_any_clone_joins_do_not_clear_a_full_database() {
    let day = Day { min: 3, max: 12, ..Day::new(3, 50.0, 60) }
        .with(Trouble::since(Kind::Throughput { rate: 105.0, timeout_s: 2 }, 2))
        .with(Trouble::between(Kind::UsualErrors(0.2), 2, 4));
    let (mut causes, outcome) = causes(&day);
    let late = causes.split_off(40);
    let blamed = late.iter().flatten().filter(|it| it.contains("did not help")).count();
    assert!(blamed * 2 > late.len(), "{late:?}\n{outcome}");
}

mod measurements {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn the_score_of_the_causes() {
        score(chosen_seeds());
    }
}
