//! Random days. A failing seed prints its day, and the command that repeats it.

use std::ops::Range;

use fastrand::Rng;

use super::checker::check;
use super::day::{Day, Driver, Kind, Rule, Trouble, Workers};
use super::run::run;
use crate::api_variants::reports::{FIRST_SEED, Reports};
use crate::random::seeds::{chosen_seeds, try_seeds};
use crate::support::sample::sample;

/// A day goes on for this long after its last change.
const CALM_MINUTES: u32 = 135;

/// From this seed on, half of the days share a bottleneck. Tests name the days of earlier seeds.
const FIRST_SHARING_SEED: u64 = 2000;

/// From this seed on, half of the days have servers that collapse under overload.
pub const FIRST_COLLAPSING_SEED: u64 = 6000;

const RULES: [Rule; 7] = [
    Rule::Forecast,
    Rule::Cpu,
    Rule::Forecast,
    Rule::ResponseTime,
    Rule::Forecast,
    Rule::Load,
    Rule::DefaultThresholds,
];

pub fn between(rng: &mut Rng, range: Range<f64>) -> f64 {
    range.start + rng.f64() * (range.end - range.start)
}

pub fn draw(seed: u64) -> Day {
    let day = draw_with_robust_servers(seed);
    if seed >= FIRST_COLLAPSING_SEED && seed % 4 < 2 {
        return day.with(Trouble::always(Kind::Collapse)).with(Trouble::always(Kind::QueuedCheck));
    }
    day
}

/// Returns 24 hours of a site that one droplet serves with ease. It has slow pages, and at night a
/// crawler and a backup.
pub fn draw_quiet(seed: u64) -> Day {
    let rng = &mut Rng::with_seed(seed);
    let rate = between(rng, 0.5..5.0);
    let night = between(rng, 0.8..0.98);
    let day = Day { seed, rate, night, max: 5, past_hours: 72, ..Day::new(1, 0.0, 24 * 60) };

    let crawler_start = rng.u32(600..840);
    let crawler_rate = between(rng, 3.0..15.0);
    let backup_start = rng.u32(720..960);
    let backup = Trouble::between(Kind::Backup, backup_start, backup_start + rng.u32(10..50));
    day.with(Trouble::always(Kind::SlowPages(between(rng, 0.01..0.045))))
        .with(backup.on("web-base"))
        .with_step(crawler_start, crawler_rate)
        .with_step(crawler_start + rng.u32(15..90), -crawler_rate)
}

fn draw_with_robust_servers(seed: u64) -> Day {
    let rng = &mut Rng::with_seed(seed);
    let rule = rng.choice(RULES).unwrap();
    let driver = if seed.is_multiple_of(2) { Driver::Service } else { Driver::Timer };
    let mut day = Day::new(rng.u32(1..=6), between(rng, 35.0..75.0), 0).by(rule, driver);
    day.seed = seed;
    day.reports = Reports::of_seed(seed);
    if rule == Rule::DefaultThresholds {
        // They add a droplet at 16 requests a second.
        day.rate /= 4.0;
    }

    day.troubles.extend(draw_peculiarity(rng));
    if rng.bool() {
        day.troubles.push(Trouble::always(Kind::Noise(between(rng, 0.0..0.1))));
    }
    if rng.bool() {
        day.troubles.push(Trouble::always(Kind::WarmUp(between(rng, 0.0..0.3))));
    }

    let from = rng.u32(10..30);
    let until = from + rng.u32(10..100);
    if seed >= FIRST_SHARING_SEED && rule != Rule::DefaultThresholds && rng.bool() {
        return with_shared_trouble(Day { minutes: until + CALM_MINUTES, ..day }, rng, from, until);
    }
    day.troubles.extend(draw_incident(rng, from, until));
    if rng.u8(0..3) > 0 {
        let add = day.rate * between(rng, -0.6..0.7);
        day = day.with_step(rng.u32(5..until), add);
    }

    // These are drawn last, so that they leave the rest of each seed as it is.
    if rng.bool() {
        day = with_application(day, rng);
    }
    day.minutes = day.last_change(u32::MAX) + CALM_MINUTES;
    day
}

/// Returns something that is there all day.
fn draw_peculiarity(rng: &mut Rng) -> Option<Trouble> {
    match rng.u8(0..6) {
        0 => Some(Trouble::always(Kind::Job(between(rng, 0.1..0.4))).on("web-base")),
        1 => Some(Trouble::always(Kind::Slow(between(rng, 1.1..1.6))).on("web-base")),
        2 => Some(Trouble::always(Kind::Slow(between(rng, 1.1..1.6))).on("web001")),
        _ => None,
    }
}

fn draw_incident(rng: &mut Rng, from: u32, until: u32) -> Option<Trouble> {
    let during = |kind| Trouble::between(kind, from, until);
    match rng.u8(0..7) {
        0 => Some(during(Kind::FailingDatabase(between(rng, 0.15..0.9)))),
        1 => Some(during(Kind::SlowDatabase)),
        2 => Some(during(Kind::Backup).on("web-base")),
        3 => Some(during(Kind::Hang).on("web001")),
        4 => Some(during(Kind::Sticky)),
        5 => Some(during(Kind::Crash)),
        _ => None,
    }
}

/// Gives a day a trouble outside of its droplets, which more of them cannot end.
fn with_shared_trouble(mut day: Day, rng: &mut Rng, from: u32, until: u32) -> Day {
    match rng.u8(0..4) {
        0 => day.troubles.push(Trouble::always(Kind::Retries(rng.u16(1..=3)))),
        1 => day.troubles.push(Trouble::always(Kind::GiveUp(rng.u16(3..=20)))),
        _ => {}
    }
    let third_party = Trouble::between(Kind::ThirdParty(rng.u32(700..3000)), from, until);
    let add = day.rate * between(rng, 0.2..0.8);

    match rng.u8(0..4) {
        0 => {
            // The CPU needs no more droplets than the database has connections for.
            day.min = day.droplets as usize;
            day.rate *= 0.6;
            let limit = u16::try_from(day.droplets).unwrap() * 5 + rng.u16(0..5);
            let stall =
                Trouble::between(Kind::FailingDatabase(between(rng, 0.1..0.6)), from, until);
            let cause = if rng.u8(0..3) == 0 { stall } else { third_party };
            day.with(Trouble::always(Kind::Connections(limit))).with(cause)
        }
        1 => {
            let rate = day.rate + add * between(rng, 0.3..0.8);
            let limit = Kind::Throughput { rate, timeout_s: rng.choice([0, 2, 10]).unwrap() };
            day.with(Trouble::always(limit)).with_ramp(from, rng.u32(0..30), add).with_ramp(
                until + 30,
                rng.u32(0..30),
                -add,
            )
        }
        2 => day.with(third_party).with_ramp(from, until - from, add),
        _ => {
            day.history_minutes = 120;
            let bursts = Trouble::always(Kind::Bursts(between(rng, 0.2..0.5)));
            day.with(bursts).with_ramp(from, 30, add).with_ramp(until + 30, 60, -add * 1.1)
        }
    }
}

/// Gives a day an application that does more than use its processors, and clients that react.
fn with_application(mut day: Day, rng: &mut Rng) -> Day {
    let workers = Workers::draw(rng);
    // Thresholds add no droplets for failing requests, so they promise nothing about a limit.
    let has_limit = rng.u8(0..4) > 0 && day.rule != Rule::DefaultThresholds;
    if has_limit {
        // The workers start as busy as the processors would have been.
        day.rate *= workers.full_at;
        for step in &mut day.steps {
            step.add *= workers.full_at;
        }
        day.troubles.push(Trouble::always(Kind::Workers(workers)));
    }
    if rng.u8(0..3) == 0 {
        day.troubles.push(Trouble::always(Kind::QueuedCheck));
    }
    match rng.u8(0..4) {
        0 => day.troubles.push(Trouble::always(Kind::Retries(rng.u16(1..=3)))),
        1 => day.troubles.push(Trouble::always(Kind::GiveUp(rng.u16(3..=20)))),
        _ => {}
    }

    let from = rng.u32(10..100);
    let rate = day.rate;
    match rng.u8(0..4) {
        0 => day.with_ramp(from, rng.u32(0..10), rate * between(rng, 0.5..2.0)),
        1 if has_limit => {
            let halved = Workers { full_at: workers.full_at / 2.0, ..workers };
            day.with(Trouble::since(Kind::Workers(halved), from))
        }
        2 => {
            let bots = Kind::Bots(rate * between(rng, 0.1..10.0));
            day.with(Trouble::between(bots, from, from + rng.u32(10..60)))
        }
        _ => day,
    }
}

/// Returns the faults of a seed, and what happened.
fn try_seed(seed: u64) -> Option<String> {
    let day = draw(seed);
    let outcome = run(&day);
    let faults = check(&day, &outcome);
    (!faults.is_empty()).then(|| format!("seed {seed}: {}\n{day:?}\n{outcome}", faults.join("; ")))
}

#[test]
fn random_days_have_no_lasting_overload() {
    try_seeds(sample(42, 1979..2021).collect(), try_seed, "many_seeds_of_traffic");
}

/// Each of these has found a fault in what is learned from the visitors, or in what is said about it.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn sensitive_days_have_no_lasting_overload() {
    let seeds = vec![
        95, 267, 286, 298, 335, 360, 364, 1007, 1119, 1132, 1156, 1184, 1231, 1265, 1485, 1496,
        1549, 1563, 1630, 2393,
    ];
    try_seeds(seeds, try_seed, "many_seeds_of_traffic");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn late_sources_cause_no_lasting_overload() {
    try_seeds((FIRST_SEED..FIRST_SEED + 30).collect(), try_seed, "many_seeds_of_traffic");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_traffic() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_traffic");
    }
}
