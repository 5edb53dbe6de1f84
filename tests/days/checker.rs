//! Judges a day by the simulator's truth.

use std::ops::Range;

use dropscale::findings::Level;

use super::day::{Day, Kind, Rule};
use super::overload;
use super::run::{Minute, Outcome, Scaling, Statement};

const REST_MINUTES: u32 = 60;
/// The rule keeps a reserve for an hour after any jump, in case it is an hourly job. The patience
/// of scaling down comes on top of that.
const RESERVE_MINUTES: u32 = 80;
const ANSWER_MINUTES: u32 = 10;
const RECOVERY_MINUTES: u32 = 120;

/// The requests vary a little, so a droplet that is planned for 90% can be this busy for a moment.
const OVERLOAD: f64 = 0.95;

/// Overload that starts within this time after a removal is blamed on the removal.
const BLAME_MINUTES: u32 = 6;

/// Droplets that have shown a limit of workers may be planned for as little as this share of it.
const SHARE_OF_LIMIT: f64 = 0.7;

/// Retries keep an overload going until a doubling ends it, and then no sample shows the limit.
const SHARE_OF_HIDDEN_LIMIT: f64 = 0.5;

/// From this share of its limit on, a droplet's responses take several times as long as usual.
const QUEUEING: f64 = 0.87;

type IsKind = fn(Kind) -> bool;

pub fn check(day: &Day, outcome: &Outcome) -> Vec<String> {
    let mut faults = Vec::new();
    for scaling in &outcome.scalings {
        faults.extend(check_rest(day, outcome, scaling));
        faults.extend(check_removal(day, outcome, scaling));
    }
    faults.extend(check_growth(day, outcome));
    faults.extend(check_lasting_overload(day, outcome));
    faults.extend(check_repetition(day, outcome));
    faults.extend(check_recovery(day, outcome));
    faults.extend(outcome.statements.iter().filter_map(|statement| check_cause(day, statement)));
    faults
}

/// Returns true if requests fail in a minute, and more droplets would end that.
fn is_overloaded(day: &Day, outcome: &Outcome, minute: u32) -> bool {
    let is_failing = outcome.minutes.get(minute as usize).is_some_and(Minute::is_failing);
    is_failing && !day.has(Kind::is_beyond_scaling, minute, minute + 1)
}

/// Returns true if requests queue for a droplet's workers in a minute, even if none fails.
fn is_near_limit(day: &Day, outcome: &Outcome, minute: u32) -> bool {
    let busiest = outcome.minutes.get(minute as usize).map(|truth| truth.busiest);
    busiest.zip(day.full_at(minute)).is_some_and(|(busiest, limit)| busiest >= limit * QUEUEING)
}

/// Returns true if an application with a limit of workers is overloaded in a minute. No metric
/// shows that limit beforehand.
fn shows_limit(day: &Day, outcome: &Outcome, minute: u32) -> bool {
    day.full_at(minute).is_some() && is_overloaded(day, outcome, minute)
}

/// After an hour without a change in traffic or trouble, only trials change the count, once the
/// reserve has ended. Reaching the limit of the droplets counts as a change.
fn check_rest(day: &Day, outcome: &Outcome, scaling: &Scaling) -> Option<String> {
    let Scaling { minute, from, to, .. } = *scaling;
    // Thresholds allow for no noise. If a late removal was wrong, the next addition fails this check.
    if day.rule == Rule::DefaultThresholds && to < from {
        return None;
    }
    let is_at_limit =
        |at: &u32| is_overloaded(day, outcome, *at) || is_near_limit(day, outcome, *at);
    let last_at_limit = (0..=minute).rfind(is_at_limit);
    let calm_minutes = minute - day.last_change(minute).max(last_at_limit.unwrap_or(0));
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

    // One removal may find the limit of the workers. `check_repetition` allows no second one.
    if (start..=end).any(|minute| shows_limit(day, outcome, minute)) {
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
    for (start, period) in (0..).zip(outcome.minutes.windows(ANSWER_MINUTES as usize + 1)) {
        let end = start + ANSWER_MINUTES;
        let is_short = period.iter().all(|minute| {
            minute.total > OVERLOAD * minute.serving as f64 && minute.droplets < day.max
        });
        let is_answered = period.windows(2).any(|pair| pair[1].serving > pair[0].serving);
        if is_short && !is_answered && !day.has(Kind::is_beyond_scaling, start, end) {
            return Some(format!("no answer: overloaded from {start}m to {end}m"));
        }
    }
    None
}

/// Below the maximum, overload that more droplets would end is over within 25 minutes.
fn check_lasting_overload(day: &Day, outcome: &Outcome) -> Option<String> {
    let is_avoidable = |minute: u32| {
        is_overloaded(day, outcome, minute) && outcome.minutes[minute as usize].droplets < day.max
    };
    let overloaded: Vec<bool> = (0..day.minutes).map(is_avoidable).collect();
    let period = overload::find_lasting(&overloaded)?;
    Some(format!("lasting overload: requests fail from {}m to {}m", period.start, period.end))
}

/// No removal causes the same trouble twice. Another limit of workers is another trouble.
fn check_repetition(day: &Day, outcome: &Outcome) -> Option<String> {
    let mut earlier: Vec<Range<u32>> = Vec::new();
    for scaling in &outcome.scalings {
        let Some(onset) = overload_caused_by(day, outcome, scaling) else {
            continue;
        };
        let minute = scaling.minute;
        // Of several removals in a row, each can be followed by the same overload.
        let first = earlier
            .iter()
            .find(|first| first.end < minute && day.full_at(first.start) == day.full_at(minute));
        if let Some(first) = first {
            let first = first.start;
            return Some(format!("twice: the removals at {first}m and {minute}m cause overload"));
        }
        earlier.push(minute..onset);
    }
    None
}

/// Returns the minute in which an overload starts that only this removal explains.
fn overload_caused_by(day: &Day, outcome: &Outcome, scaling: &Scaling) -> Option<u32> {
    let start = scaling.minute;
    let was_fine = (start.saturating_sub(2)..start).all(|it| !is_overloaded(day, outcome, it));
    if scaling.to >= scaling.from || !was_fine {
        return None;
    }
    let onset = (start..=start + BLAME_MINUTES).find(|it| is_overloaded(day, outcome, *it))?;

    // A sample takes a few minutes to show a change. The start of the day is none.
    let last_change = day.last_change(onset + 1);
    let is_steady = last_change == 0 || last_change + 4 < start;
    is_steady.then_some(onset)
}

/// Two hours after a recovery, the count is one at which a calm day could rest.
fn check_recovery(day: &Day, outcome: &Outcome) -> Option<String> {
    let minute = day.last_change(day.minutes) + RECOVERY_MINUTES;
    let is_lasting = |kind| matches!(kind, Kind::Job(_) | Kind::Slow(_));
    let truth = outcome.minutes.get(minute as usize)?;
    let planned_share: f64 = match day.rule {
        Rule::Forecast | Rule::ForecastAndResponseTime => 0.8,
        Rule::Cpu | Rule::Load | Rule::ResponseTime => 0.6,
        // Thresholds rest anywhere between their limits.
        Rule::Memory | Rule::DefaultThresholds => return None,
    };

    // A calm day keeps room for noise, and a busier droplet gets up to two more.
    let extra = if day.has(is_lasting, minute, minute) { 2.0 } else { 0.0 };
    let noise =
        if day.has(|kind| matches!(kind, Kind::Noise(_)), minute, minute) { 0.25 } else { 0.15 };
    let limit = day.full_at(minute).or_else(|| limit_of_processors(outcome));
    let has_retries = day.has(|kind| matches!(kind, Kind::Retries(_)), minute, minute);
    let share_of_limit = if has_retries { SHARE_OF_HIDDEN_LIMIT } else { SHARE_OF_LIMIT };
    let safe_share = limit.map_or(1.0, |limit| limit * share_of_limit);
    let most = (truth.total * (1.0 + noise) / planned_share.min(safe_share)).ceil() + extra;
    let fewest = (truth.total / planned_share / 1.1).min(day.max as f64);
    let count = truth.droplets as f64;
    let can_spare_one = truth.busiest * count / (count - 1.0) < safe_share.min(0.85);
    ((count > most && can_spare_one) || count < fewest).then(|| {
        format!("not calm: {count} droplets for the work of {:.2} at {minute}m", truth.total)
    })
}

/// Returns the share at which a slow droplet has made visitors wait after a removal. That teaches a
/// limit, as busy workers do.
fn limit_of_processors(outcome: &Outcome) -> Option<f64> {
    let taken_back = outcome.scalings.iter().filter(|scaling| scaling.is_taken_back());
    let shares = taken_back.map(|scaling| outcome.minutes[scaling.minute as usize].busiest);
    shares.filter(|share| *share >= QUEUEING * OVERLOAD).reduce(f64::min)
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
