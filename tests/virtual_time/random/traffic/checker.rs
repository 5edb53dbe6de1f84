//! Judges a day by the simulator's truth. These checks hold on every seed, and `score` measures
//! how good the decisions are.

use dropscale::model::findings::Level;

use super::day::{Day, Kind};
use super::overload;
use super::run::{Minute, Outcome, Statement};
use crate::support::promises;

const ANSWER_MINUTES: u32 = 10;

/// The requests vary a little, so a droplet that is planned for 90% can be this busy for a moment.
const OVERLOAD: f64 = 0.95;

type IsKind = fn(Kind) -> bool;

pub fn check(day: &Day, outcome: &Outcome) -> Vec<String> {
    let mut faults: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
    faults.extend(check_limits(day, outcome));
    faults.extend(check_growth(day, outcome));
    faults.extend(check_lasting_overload(day, outcome));
    faults.extend(outcome.statements.iter().filter_map(|statement| check_cause(day, statement)));
    faults
}

/// Returns true if requests fail in a minute, and more droplets would end that.
fn is_overloaded(day: &Day, outcome: &Outcome, minute: u32) -> bool {
    let is_failing = outcome.minutes.get(minute as usize).is_some_and(Minute::is_failing);
    is_failing && !day.has(Kind::is_beyond_scaling, minute, minute + 1)
}

/// Nothing can be answered before its sample has arrived.
fn answer_minutes(day: &Day) -> u32 {
    ANSWER_MINUTES + day.reports.longest_extra_lag_s().div_ceil(60)
}

fn check_limits(day: &Day, outcome: &Outcome) -> Option<String> {
    outcome.minutes.iter().enumerate().find_map(|(minute, truth)| {
        let minimum = promises::check_minimum(truth.droplets, day.min);
        let maximum =
            promises::check_maximum(truth.droplets, day.max, promises::BeyondMaximum::default());
        minimum.and(maximum).err().map(|breach| format!("limits: at {minute}m, {breach}"))
    })
}

/// Below the maximum, growth that droplets can serve is answered within ten minutes.
fn check_growth(day: &Day, outcome: &Outcome) -> Option<String> {
    let minutes = answer_minutes(day);
    for (start, period) in (0..).zip(outcome.minutes.windows(minutes as usize + 1)) {
        let end = start + minutes;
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

/// What is said of a busy droplet is marked as a guess, and true if it warns. `causes` scores the rest.
fn check_cause(day: &Day, Statement { minute, level, text }: &Statement) -> Option<String> {
    let causes: [(&str, IsKind); 5] = [
        ("other work", |kind| {
            matches!(kind, Kind::Job(_) | Kind::Slow(_) | Kind::Backup | Kind::Hang | Kind::Sticky)
        }),
        ("backup", |kind| matches!(kind, Kind::Backup | Kind::Sticky)),
        ("hanging mount", |kind| kind == Kind::Hang),
        ("connections may stay", |kind| kind == Kind::Sticky),
        ("your domain", |kind| {
            matches!(kind, Kind::Backup | Kind::Sticky | Kind::Job(_) | Kind::Hang)
        }),
    ];
    let (_, is_cause) = causes.into_iter().find(|(words, _)| text.contains(words))?;
    let is_true = day.has(is_cause, minute.saturating_sub(answer_minutes(day)), *minute);
    let is_wrong = !text.contains(" may ") || (*level >= Level::Warning && !is_true);
    is_wrong.then(|| format!("wrong cause at {minute}m: {text}"))
}
