//! Judges a day by the simulator's truth.

use dropscale::findings::Level;

use super::day::{Day, Kind, MAX_DROPLETS, Rule};
use super::run::{Outcome, Scaling, Statement};

const REST_MINUTES: u32 = 60;
/// The rule keeps a reserve for an hour after any jump, in case it is an hourly job. The patience
/// of scaling down comes on top of that.
const RESERVE_MINUTES: u32 = 80;
const ANSWER_MINUTES: u32 = 10;
const RECOVERY_MINUTES: u32 = 120;

/// The requests vary a little, so a droplet that is planned for 90% can be this busy for a moment.
const OVERLOAD: f64 = 0.95;

type IsKind = fn(Kind) -> bool;

pub fn check(day: &Day, outcome: &Outcome) -> Vec<String> {
    let mut faults = Vec::new();
    for scaling in &outcome.scalings {
        faults.extend(check_rest(day, scaling));
        faults.extend(check_removal(day, outcome, scaling));
    }
    faults.extend(check_growth(day, outcome));
    faults.extend(check_recovery(day, outcome));
    faults.extend(outcome.statements.iter().filter_map(|statement| check_cause(day, statement)));
    faults
}

/// After an hour without a change in traffic or trouble, only trials change the count, once the
/// reserve has ended.
fn check_rest(day: &Day, scaling: &Scaling) -> Option<String> {
    let Scaling { minute, from, to, .. } = *scaling;
    let calm_minutes = minute - day.last_change(minute);
    let limit = if to > from { REST_MINUTES } else { RESERVE_MINUTES };
    (calm_minutes > limit && !scaling.is_trial())
        .then(|| format!("no rest: {from} → {to} after {calm_minutes} calm minutes"))
}

/// No removal overloads a droplet at steady traffic, now or as soon as the database recovers.
fn check_removal(day: &Day, outcome: &Outcome, scaling: &Scaling) -> Option<String> {
    let start = scaling.minute;
    let end = start + 4;
    let is_steady = day.last_change(end) + 4 < start;
    let is_even = !day.has(|kind| matches!(kind, Kind::Sticky | Kind::Crash), start, end);
    // A trial only gives back what it has added.
    if scaling.to >= scaling.from || scaling.is_trial() || !is_steady || !is_even {
        return None;
    }

    // The lower of two minutes leaves chance out.
    let after = outcome.minutes.get(end as usize - 1..=end as usize)?;
    let busiest = after.iter().map(|minute| minute.busiest).fold(f64::MAX, f64::min);
    (busiest > 0.9)
        .then(|| format!("overload: the removal at {start}m takes a droplet to {busiest:.2}"))
}

/// Below the maximum, growth that droplets can serve is answered within ten minutes.
fn check_growth(day: &Day, outcome: &Outcome) -> Option<String> {
    let hides_growth = |kind| {
        matches!(kind, Kind::Sticky | Kind::Crash | Kind::FailingDatabase(_) | Kind::SlowDatabase)
    };
    for (start, period) in (0..).zip(outcome.minutes.windows(ANSWER_MINUTES as usize + 1)) {
        let end = start + ANSWER_MINUTES;
        let is_short = period.iter().all(|minute| {
            minute.total > OVERLOAD * minute.serving as f64 && minute.droplets < MAX_DROPLETS
        });
        let is_answered = period.windows(2).any(|pair| pair[1].serving > pair[0].serving);
        if is_short && !is_answered && !day.has(hides_growth, start, end) {
            return Some(format!("no answer: overloaded from {start}m to {end}m"));
        }
    }
    None
}

/// Two hours after a recovery, the count is one at which a calm day could rest.
fn check_recovery(day: &Day, outcome: &Outcome) -> Option<String> {
    let minute = day.last_change(day.minutes) + RECOVERY_MINUTES;
    let is_lasting = |kind| matches!(kind, Kind::Job(_) | Kind::Slow(_));
    let truth = outcome.minutes.get(minute as usize)?;
    let planned_share = match day.rule {
        Rule::Forecast => 0.8,
        Rule::Cpu | Rule::Load | Rule::ResponseTime => 0.6,
        // Thresholds rest anywhere between their limits.
        Rule::Memory | Rule::DefaultThresholds => return None,
    };

    // A calm day keeps room for noise, and a busier droplet gets up to two more.
    let extra = if day.has(is_lasting, minute, minute) { 2.0 } else { 0.0 };
    let noise =
        if day.has(|kind| matches!(kind, Kind::Noise(_)), minute, minute) { 0.25 } else { 0.15 };
    let most = (truth.total * (1.0 + noise) / planned_share).ceil() + extra;
    let fewest = (truth.total / planned_share / 1.1).min(MAX_DROPLETS as f64);
    let count = truth.droplets as f64;
    let can_spare_one = truth.busiest * count / (count - 1.0) < 0.85;
    ((count > most && can_spare_one) || count < fewest).then(|| {
        format!("not calm: {count} droplets for the work of {:.2} at {minute}m", truth.total)
    })
}

/// Every stated cause is marked as a guess, and those that warn are true.
fn check_cause(day: &Day, Statement { minute, level, text }: &Statement) -> Option<String> {
    let causes: [(&str, IsKind); 6] = [
        ("other work", |kind| {
            matches!(kind, Kind::Job(_) | Kind::Slow(_) | Kind::Backup | Kind::Hang | Kind::Sticky)
        }),
        ("backup", |kind| matches!(kind, Kind::Backup | Kind::Sticky)),
        ("hanging mount", |kind| kind == Kind::Hang),
        ("database", |kind| matches!(kind, Kind::FailingDatabase(_) | Kind::SlowDatabase)),
        ("Connections", |kind| kind == Kind::Sticky),
        ("your domain", |kind| {
            matches!(kind, Kind::Backup | Kind::Sticky | Kind::Job(_) | Kind::Hang)
        }),
    ];
    let (_, is_cause) = causes.into_iter().find(|(words, _)| text.contains(words))?;
    let is_true = day.has(is_cause, minute.saturating_sub(ANSWER_MINUTES), *minute);
    let is_wrong = !text.contains(" may ") || (*level >= Level::Warning && !is_true);
    is_wrong.then(|| format!("wrong cause at {minute}m: {text}"))
}
