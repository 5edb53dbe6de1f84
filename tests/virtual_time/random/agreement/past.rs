//! The laws of the story afterwards: the rows of Events and of `history`.

use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;

use super::plan::BASTION;
use super::run::Story;
use super::truth::{Ending, HEALTH_DELAY, Operation, Period, Truth};
use super::words::{Row, Verb, pattern};
use super::{Breach, Law, excuses};

/// A row has whole seconds, and the simulator is only sampled.
const PRECISION: Duration = Duration::from_secs(6);

/// A process that only watches may note an operation this long after its end.
const REFRESH_DELAY: Duration = Duration::from_secs(65);

/// An addition or a removal has its result within this time, unless it waits for jobs.
const LONGEST_SCALING: Duration = Duration::from_mins(20);

/// The first words of a row that says that the work is over, and of one that does not.
static IS_OVER: LazyLock<Regex> = LazyLock::new(|| pattern("^(?:Added|Removed|Rebooted) "));
static IS_OPEN: LazyLock<Regex> = LazyLock::new(|| pattern("^(?:Started|[a-z]+ing) "));

static HAS_FAILED: LazyLock<Regex> =
    LazyLock::new(|| pattern("fail|interrupted|stopped|unfinished|did not"));

/// Words about a change that has not started.
static IS_REFUSAL: LazyLock<Regex> = LazyLock::new(|| {
    pattern("cancelled|refused|not started|^Waiting|is not removed|^Nothing was|changed nothing")
});

/// Words about droplets that have been out for some time.
static IS_OUT: LazyLock<Regex> =
    LazyLock::new(|| pattern("although (?:it was|they were) taken out"));

/// The reason of a scaling that makes up for a failed droplet.
static BLAMES_DROPLET: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"[0-9]\): (web(?:[0-9]{3}|-base)) failed"));

static IS_BOOKKEEPING: LazyLock<Regex> =
    LazyLock::new(|| pattern("not confirmed|(?:interrupted|earlier) operation"));

pub fn check(story: &Story, truth: &Truth) -> Vec<Breach> {
    let mut breaches = Vec::new();
    let mut report = |law, problem: String| {
        breaches.push(Breach { law, text: format!("{}: {problem}", story.title) });
    };

    let mut rows_of = vec![Vec::<&Row>::new(); truth.operations.len()];
    for row in story.rows.iter().filter(|row| row.at >= truth.samples[0].at) {
        let quote = format!("{} {:?}", row.at.strftime("%T"), row.text);
        if excuses::END_OF_SERIES.covers(is_end_of_series(row, truth))
            || excuses::NO_CHANGE.covers(row.text.starts_with("no change: "))
        {
            continue;
        }
        if IS_OUT.is_match(&row.text) {
            if !are_out(row, truth) {
                report(Law::TrueRow, format!("{quote} names a droplet that is not out"));
            }
            continue;
        }
        let is_about_key =
            row.text.starts_with("A change was withdrawn") || row.text.contains(" confirmed again");
        if excuses::ROW_ABOUT_KEY.covers(is_about_key)
            && let Some(own) = story.own
        {
            if own.host != BASTION {
                report(Law::TrueRow, format!("{quote} is about the keys of another interface"));
            }
            continue;
        }
        if row.text.contains(" up room until ") {
            if !row.claim.names.iter().all(|name| is_leaving(name, row, truth)) {
                report(Law::TrueRow, format!("{quote} names a droplet that nobody removes"));
            }
            continue;
        }
        if let Some(found) = BLAMES_DROPLET.captures(&row.text)
            && !truth.has_fault(&found[1], row.at)
        {
            report(Law::PlannedWork, format!("{quote} blames a droplet that has not failed"));
        }
        let indices = find_operations(row, truth);
        for &index in &indices {
            rows_of[index].push(row);
            let operation = &truth.operations[index];
            if let Err((law, problem)) = check_row(row, operation, story, truth) {
                report(law, format!("{quote} {problem} [{operation}]"));
            }
        }
        if indices.is_empty()
            && let Err((law, problem)) = check_other_row(row, truth)
        {
            report(law, format!("{quote} {problem}"));
        }
    }

    for (operation, rows) in truth.operations.iter().zip(&rows_of) {
        if rows.is_empty() && needs_row(operation, truth) {
            report(Law::MissingRow, format!("no row for [{operation}]"));
        } else if rows.len() > 1 {
            let texts: Vec<&str> = rows.iter().map(|row| row.text.as_str()).collect();
            report(Law::OneRow, format!("{texts:?} are all about [{operation}]"));
        }
    }
    breaches
}

/// Returns true for the row in which a command says why it has given up between two operations.
fn is_end_of_series(row: &Row, truth: &Truth) -> bool {
    truth.sequences.iter().any(|sequence| {
        let is_at_end = row.at.duration_until(*sequence.period.end()).unsigned_abs() <= PRECISION;
        let is_of_sequence =
            row.claim.verb == Some(sequence.verb) && row.claim.host == Some(sequence.process.host);
        is_at_end && is_of_sequence && row.text.contains("stopped: ")
    })
}

fn is_leaving(name: &str, row: &Row, truth: &Truth) -> bool {
    let mut removals = truth.operations.iter().filter(|it| it.verb == Some(Verb::Remove));
    removals.any(|removal| removal.started_at <= row.at && removal.has_droplet(name))
}

fn are_out(row: &Row, truth: &Truth) -> bool {
    let period = row.at - REFRESH_DELAY..=row.at;
    row.claim.names.iter().all(|name| truth.states(name, &period).iter().any(|it| !it.is_attached))
}

/// Returns true if the operation has changed a droplet. A recovery may be a detail of another row.
fn needs_row(operation: &Operation, truth: &Truth) -> bool {
    let Some(verb) = operation.verb else { return false };
    if verb == Verb::Release {
        return operation.ending == Some(Ending::Done);
    }
    let has_changed = |id: &u64| truth.has_happened(verb, *id, &operation.period());
    operation.droplets.keys().any(has_changed)
}

/// Returns the operations that a row is about, by their indices: the nearest one for each droplet.
fn find_operations(row: &Row, truth: &Truth) -> Vec<usize> {
    let Some(verb) = row.claim.verb else { return Vec::new() };
    let nearest = |name: Option<&String>| {
        let mut candidates = Vec::new();
        for (index, operation) in truth.operations.iter().enumerate() {
            // A recovery only has a row of its own if it puts a droplet back.
            let has_verb = match operation.verb {
                Some(own) => verb.covers(own),
                None => verb == Verb::PutBack && !operation.is_release_step,
            };
            let has_droplet = name.is_none_or(|name| operation.has_droplet(name));
            let is_near = row_period(operation, verb, truth).contains(&row.at);
            if has_verb && has_droplet && is_near {
                let distance = distance(row, operation);
                candidates.push((operation.verb.is_none(), distance, index));
            }
        }
        candidates.into_iter().min().map(|(.., index)| index)
    };

    let mut indices: Vec<usize> =
        row.claim.names.iter().filter_map(|it| nearest(Some(it))).collect();
    if row.claim.names.is_empty() {
        indices.extend(nearest(None));
    }
    indices.sort_unstable();
    indices.dedup();
    if IS_REFUSAL.is_match(&row.text) {
        // An operation can also be refused after it has done a part, and then names its droplets.
        let is_refused = |index: &usize| truth.operations[*index].ending == Some(Ending::Refused);
        indices.retain(|index| is_refused(index) && !row.claim.names.is_empty());
    }
    indices
}

/// Returns the times that the row of an operation may have.
fn row_period(operation: &Operation, verb: Verb, truth: &Truth) -> Period {
    let start = match truth.sequence_of(operation) {
        Some(replacement) if verb == Verb::Replace => *replacement.period.start(),
        _ => operation.started_at,
    };
    // An addition may leave it to a later operation to see its clones serve.
    let delay = if verb == Verb::Add { HEALTH_DELAY } else { REFRESH_DELAY };
    start - PRECISION..=operation.given_up_at.unwrap_or(operation.ended_at) + delay
}

/// Returns true for the recorded failure of an operation, which stands at its end.
fn is_failure(row: &Row) -> bool {
    row.claim.host.is_some() && row.text.starts_with("Failed to ")
}

/// Returns the seconds between a row and the start of an operation, which includes taking the lock, or
/// between a failure and its end.
fn distance(row: &Row, operation: &Operation) -> i64 {
    let second = row.at.as_second();
    if is_failure(row) {
        return (operation.given_up_at.unwrap_or(operation.ended_at).as_second() - second).abs();
    }
    (operation.started_at.as_second() - second)
        .max(second - operation.under_way_at.as_second())
        .max(0)
}

type Problem = (Law, &'static str);

fn check_row(
    row: &Row,
    operation: &Operation,
    story: &Story,
    truth: &Truth,
) -> Result<(), Problem> {
    check_time(row, operation, truth)?;
    match row.claim.host {
        Some(host) if host != operation.process.host => {
            return Err((Law::TrueRow, "names the wrong machine for"));
        }
        None if story.own.is_none_or(|own| own.host != operation.process.host) => {
            return Err((Law::SameRow, "lacks the machine of"));
        }
        _ => {}
    }
    if excuses::RESULT_OF_RELEASE.covers(operation.verb == Some(Verb::Release)) {
        return Ok(());
    }
    if row.claim.position.is_some_and(|position| Some(position) != truth.position(operation)) {
        return Err((Law::TrueRow, "has the wrong position for"));
    }
    if let Some((from, to)) = row.claim.counts
        && !excuses::COUNTS_OF_DECISION.covers(row.text.contains(&format!("→ {to}: ")))
        && from.abs_diff(to) != operation.droplets.len()
    {
        return Err((Law::TrueRow, "has the wrong number of droplets for"));
    }
    if row.claim.names.is_empty() && !operation.droplets.is_empty() {
        return Err((Law::SameRow, "lacks the droplet of"));
    }
    check_result(row, operation, truth)
}

/// Checks that a row has the time of the start or of a failure, and the tense of the end of the day.
fn check_time(row: &Row, operation: &Operation, truth: &Truth) -> Result<(), Problem> {
    let Some(verb) = operation.verb else { return Ok(()) };
    if is_failure(row) {
        // The row of a release moves with its rollback, which other operations can finish.
        if verb != Verb::Release && row.at + REFRESH_DELAY < operation.ended_at {
            return Err((Law::TrueRow, "is earlier than the end of"));
        }
    } else if row.at > operation.under_way_at + PRECISION {
        return Err((Law::TrueRow, "is later than the start of"));
    }

    let words = row.text.split(": ").next().unwrap();
    let until_end = operation.started_at - PRECISION..=truth.end_of_day();
    let mut named = operation.droplets.iter().filter(|(_, name)| words.contains(*name));
    if IS_OVER.is_match(words) && named.any(|(id, _)| !truth.has_happened(verb, *id, &until_end)) {
        return Err((Law::TrueRow, "wrongly says that it is over:"));
    }

    let long_ago = operation.started_at - PRECISION..=truth.end_of_day() - LONGEST_SCALING;
    let has_long_ended = !long_ago.is_empty()
        && operation.ending == Some(Ending::Done)
        && operation.droplets.keys().all(|id| truth.has_happened(verb, *id, &long_ago));
    if IS_OPEN.is_match(words) && has_long_ended {
        return Err((Law::SameRow, "lacks the result of"));
    }
    Ok(())
}

fn check_result(row: &Row, operation: &Operation, truth: &Truth) -> Result<(), Problem> {
    let Some(verb) = operation.verb else { return check_return(row, operation, truth) };
    let period = operation.period();
    if operation.given_up_at.is_some() {
        return if row.is_failure { Ok(()) } else { Err((Law::SameRow, "lacks the failure of")) };
    }
    let is_harmed = truth.is_harmed(operation);
    let was_outside = |id: &u64| {
        let mut states = truth.during(&period).iter().filter_map(|sample| sample.droplets.get(id));
        let is_excused = excuses::COMMAND_OUTSIDE.covers(verb == Verb::Run)
            || excuses::DETACH_OUTSIDE.covers(verb == Verb::TakeOut);
        is_excused && states.all(|droplet| !droplet.is_attached)
    };
    let has_worked = operation
        .droplets
        .keys()
        .all(|id| truth.has_happened(verb, *id, &period) || was_outside(id));
    let has_worked = has_worked
        || excuses::WORKER_STILL_FINISHING.covers(verb == Verb::Remove && truth.has_queue_workers);

    // Only the check of the droplet follows these steps, and nobody has to wait for it.
    let is_single_step = matches!(verb, Verb::PutBack | Verb::TakeOut);
    let is_undone = verb == Verb::PutBack
        && operation.droplets.keys().any(|id| truth.has_happened(Verb::TakeOut, *id, &period));
    let is_done = operation.ending == Some(Ending::Done);
    if row.is_failure
        && (is_done || (is_single_step && has_worked && !excuses::UNDONE_RETURN.covers(is_undone)))
    {
        return Err((Law::TrueRow, "calls a success a failure:"));
    }
    let is_called_failed = row.is_failure || HAS_FAILED.is_match(&row.text);
    if operation.ending == Some(Ending::Failed)
        && !is_called_failed
        && !excuses::INTERRUPTION.covers(!is_harmed)
    {
        return Err((Law::SameRow, "lacks the failure of"));
    }
    if is_done && !has_worked {
        return Err((Law::TrueRow, "reports what the simulator has not seen:"));
    }
    Ok(())
}

/// Checks that the row of a recovery only says that it has put a droplet back if it has.
fn check_return(row: &Row, recovery: &Operation, truth: &Truth) -> Result<(), Problem> {
    let was_attached =
        |name: &String| truth.states(name, &recovery.period()).iter().any(|it| it.is_attached);
    if row.text.starts_with("Put ") && !row.claim.names.iter().all(was_attached) {
        return Err((Law::TrueRow, "reports a return that has not happened in"));
    }
    Ok(())
}

/// Checks a row that belongs to no operation.
fn check_other_row(row: &Row, truth: &Truth) -> Result<(), Problem> {
    let claim = &row.claim;
    let is_about_failure =
        claim.verb.is_none() && claim.names.iter().any(|name| truth.has_fault(name, row.at));
    if excuses::REFUSAL.covers(IS_REFUSAL.is_match(&row.text))
        || excuses::ROW_ABOUT_FAILURE.covers(is_about_failure)
    {
        return Ok(());
    }
    if let Some((from, to)) = claim.counts {
        let samples = truth.during(&(row.at - HEALTH_DELAY..=row.at));
        let first = samples.iter().position(|sample| sample.count_serving() == from);
        if first.is_some_and(|first| samples[first..].iter().any(|it| it.count_serving() == to)) {
            return Ok(());
        }
        return Err((Law::TrueRow, "reports a change that has not happened"));
    }
    if IS_BOOKKEEPING.is_match(&row.text) {
        return Err((Law::OneRow, "is a detail of an operation's row"));
    }
    let is_of_version = row.text.contains(" another version ") || row.text.contains("is blocked");
    let is_of_release = (excuses::BASE_DROPLET_OF_RELEASE.covers(claim.names == ["web-base"])
        || excuses::VERSIONS_OF_RELEASE.covers(is_of_version))
        && truth.release_period().is_some_and(|release| *release.start() <= row.at + PRECISION);
    if !claim.names.is_empty() && !is_of_release {
        return Err((Law::TrueRow, "is about a droplet to which nothing else has happened"));
    }
    Ok(())
}
