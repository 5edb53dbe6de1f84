//! Decides which lines count as requests, for the summary and for `backtest`. A request can have several
//! lines, and calls to other services look alike. One line rarely tells, so this compares how many lines of
//! each sort a log has.

use std::collections::{BTreeMap, BTreeSet};

use super::names::NameId;
use super::{Counts, Direction, Layer, LineKind, Outcome, RequestFacts};
use crate::model::cluster::DropletId;

/// The share of a log's requests that must have a status for any of them to be believed. It is below
/// half because a container can write each request in two formats.
const MIN_SHARE_WITH_STATUS: f64 = 0.4;

/// The share of the records that must be surer signs of a request for the others to be left out.
const MIN_SHARE_OF_SURER_RECORDS: f64 = 0.05;

/// The share of the busiest layer's requests that a layer needs. It is low because an application can
/// log several calls to other services for each request.
const MIN_SHARE_OF_BUSIEST: f64 = 0.1;

/// The share of the requests that a second sort of line must have to repeat all of them.
const MIN_SHARE_OF_REPEATS: f64 = 0.8;

/// How many calls to other services an application is assumed to log for one request, at most.
const MAX_CALLS_PER_REQUEST: usize = 4;

/// How many records with a status an application usually adds to that of a failed request, at most.
const MAX_ERROR_MESSAGES_PER_FAILURE: usize = 2;

/// The lines of one droplet's log that are alike, so that either all of them count or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "each is read from the line on its own")]
pub struct LineGroup {
    droplet: DropletId,
    log: NameId,
    layer: Layer,
    kind: LineKind,
    direction: Direction,
    has_status: bool,
    is_in_error_message: bool,
    is_in_warning: bool,
    has_target: bool,
    field: u16,
    is_check: bool,
}

impl LineGroup {
    /// Returns the group of a request if there is only one log.
    pub fn of(request: RequestFacts) -> Self {
        Self::in_log(DropletId(0), 0, request)
    }

    pub(super) fn in_log(droplet: DropletId, log: NameId, request: RequestFacts) -> Self {
        Self {
            droplet,
            log,
            layer: request.layer,
            kind: request.kind,
            direction: request.direction,
            has_status: request.outcome != Outcome::Unknown,
            is_in_error_message: request.is_in_error_message,
            is_in_warning: request.is_in_warning,
            has_target: request.has_target,
            field: request.field,
            is_check: request.may_be_check,
        }
    }

    /// Returns true if the lines have a number that is no status, where other lines may have one.
    fn has_odd_number(self) -> bool {
        self.kind == LineKind::Guessed && !self.has_status
    }
}

/// The lines of one [`LineGroup`].
#[derive(Debug, Clone, Copy, Default)]
pub struct GroupLines {
    pub counts: Counts,
    /// The seconds of the earliest and of the latest line.
    seconds: Option<[i64; 2]>,
}

impl GroupLines {
    pub fn add(&mut self, outcome: Outcome, second: i64) {
        self.counts.count(outcome);
        let [first, last] = self.seconds.unwrap_or([second; 2]);
        self.seconds = Some([first.min(second), last.max(second)]);
    }
}

pub type LineGroups = BTreeMap<LineGroup, GroupLines>;

/// Returns the groups that have each request of a visitor once. A group whose statuses cannot be
/// believed has none in its counts.
pub fn choose_requests(mut groups: LineGroups) -> LineGroups {
    let has_application_log = has_application_log(&groups);
    groups.retain(|group, _| {
        !group.is_check && (has_application_log || group.layer != Layer::Application)
    });
    remove_calls(&mut groups);
    remove_mentions(&mut groups);
    keep_outermost_layers(&mut groups);

    let mut groups = in_each_log(groups, &[forget_wrong_guesses, remove_other_fields]);
    remove_whole_urls(&mut groups);
    in_each_log(
        groups,
        &[remove_answers, remove_starts, remove_repeats, remove_messages, forget_rare_statuses],
    )
}

fn in_each_log(groups: LineGroups, rules: &[fn(&mut LineGroups)]) -> LineGroups {
    let mut by_log = BTreeMap::<NameId, LineGroups>::new();
    for (group, lines) in groups {
        by_log.entry(group.log).or_default().insert(group, lines);
    }
    for log in by_log.values_mut() {
        for rule in rules {
            rule(log);
        }
    }
    by_log.into_values().flatten().collect()
}

/// Returns the number of failures in the lines that look like calls to other services.
pub(super) fn count_failed_calls(groups: &LineGroups) -> usize {
    let may_be_call = |group: LineGroup| {
        group.direction != Direction::Incoming || group.kind == LineKind::Answer || group.field != 0
    };
    sum(groups, |group, _| may_be_call(group)).failed
}

fn sum(groups: &LineGroups, is_included: impl Fn(LineGroup, Counts) -> bool) -> Counts {
    let included = groups.iter().filter(|(group, lines)| is_included(**group, lines.counts));
    Counts::sum(included.map(|(_, lines)| lines.counts))
}

/// Removes groups whose requests have other lines, on the same droplet and in the same time. Without
/// those, a group only has another format.
fn remove_beside(
    log: &mut LineGroups,
    is_removed: impl Fn(LineGroup) -> bool,
    is_other: impl Fn(LineGroup) -> bool,
) {
    let mut periods = BTreeMap::<DropletId, [i64; 2]>::new();
    for (group, lines) in log.iter().filter(|(group, _)| is_other(**group)) {
        let Some([first, last]) = lines.seconds else { continue };
        let period = periods.entry(group.droplet).or_insert([first, last]);
        *period = [period[0].min(first), period[1].max(last)];
    }
    log.retain(|group, lines| {
        let (Some(own), Some(&others)) = (lines.seconds, periods.get(&group.droplet)) else {
            return true;
        };
        !is_removed(*group) || !overlap(own, others)
    });
}

/// Returns true if at least half of a period lies in another one. A request can take a second.
fn overlap([first, last]: [i64; 2], [start, end]: [i64; 2]) -> bool {
    (last.min(end + 1) - first.max(start - 1)) * 2 >= last - first
}

fn reaches(part: usize, share: f64, whole: usize) -> bool {
    part as f64 >= share * whole as f64
}

/// Returns false if the application only names requests in error messages. Those may be its own
/// calls, and give no failure rate. All droplets are checked, since one may fail every request.
fn has_application_log(groups: &LineGroups) -> bool {
    groups.keys().any(|group| group.layer == Layer::Application && !group.is_in_error_message)
}

/// Removes the calls to other services, which can have a log of their own. If there is hardly anything
/// else, they are the requests.
fn remove_calls(groups: &mut LineGroups) {
    let is_call = |group: LineGroup| group.direction == Direction::Outgoing;
    let is_surer = |group: LineGroup| !is_call(group) && !group.is_in_warning;
    let all = sum(groups, |_, _| true).requests;
    let calls = sum(groups, |group, _| is_call(group)).requests;
    let surer = sum(groups, |group, _| is_surer(group)).with_status;
    let complete = sum(groups, |group, _| is_surer(group) && group.has_target).with_status;

    // A few lines without a path can be about anything, such as a job.
    if reaches(complete, MIN_SHARE_OF_SURER_RECORDS, all) || surer * MAX_CALLS_PER_REQUEST >= calls
    {
        groups.retain(|group, _| !is_call(*group));
    }
}

/// Removes the messages that only name a request, unless there is hardly anything else. All droplets are
/// checked, because one that hangs still writes them.
fn remove_mentions(groups: &mut LineGroups) {
    let mentions = sum(groups, |group, _| group.layer == Layer::Mention).requests;
    let surer = sum(groups, |group, _| group.layer < Layer::Mention).requests;
    if surer as f64 > mentions as f64 * MIN_SHARE_OF_BUSIEST {
        groups.retain(|group, _| group.layer != Layer::Mention);
    }
}

/// Removes the lines with a whole URL, if there are enough requests besides them. A few lines with a path
/// can be from another program.
fn remove_whole_urls(groups: &mut LineGroups) {
    let is_unclear = |group: LineGroup| group.direction == Direction::Unclear;
    let is_other = |group: LineGroup| group.direction == Direction::Incoming && group.has_status;
    let usual = sum(groups, |group, _| is_other(group) && !group.is_in_warning).with_status;
    let unclear = sum(groups, |group, _| is_unclear(group)).requests;
    if usual * MAX_CALLS_PER_REQUEST >= unclear {
        remove_beside(groups, is_unclear, is_other);
    }
}

/// Removes the records whose path is in an unusual field, if the log has its requests in another form.
/// HTTP clients and error handlers put a method and a path into their records too.
fn remove_other_fields(log: &mut LineGroups) {
    let mut usual = BTreeMap::<u16, usize>::new();
    let is_served = |group: &LineGroup| {
        group.has_status
            && group.kind != LineKind::Guessed
            && group.direction == Direction::Incoming
    };
    for (group, lines) in log.iter().filter(|(group, _)| is_served(group)) {
        *usual.entry(group.field).or_default() +=
            if group.is_in_warning { 0 } else { lines.counts.requests };
    }
    // The usual fields are surer, so they may be in fewer lines.
    let weight = |(field, count): (&u16, &usize)| {
        if *field == 0 { count * MAX_CALLS_PER_REQUEST } else { *count }
    };
    let Some((&best, &count)) = usual.iter().rev().max_by_key(|entry| weight(*entry)) else {
        return;
    };
    if count == 0 {
        return;
    }

    // Lines without a path can be the answers to calls, so they may hide no failures.
    let of_best = sum(log, |group, _| group.field == best);
    let has_paths =
        log.keys().any(|group| group.field == best && is_served(group) && group.has_target);
    for (&field, &usual_lines) in usual.iter().filter(|(field, _)| ![0, best].contains(field)) {
        let hides_failures = sum(log, |group, _| group.field == field).failed > of_best.failed;
        if has_paths || usual_lines == 0 || !hides_failures {
            remove_beside(
                log,
                |group| group.field == field,
                |group| group.field == best && group.has_status,
            );
        }
    }
}

/// Keeps each droplet's layer that is nearest to the visitors, skipping any with only stray requests.
fn keep_outermost_layers(groups: &mut LineGroups) {
    let droplets: BTreeSet<DropletId> = groups.keys().map(|group| group.droplet).collect();
    for droplet in droplets {
        let mut layers = BTreeMap::<Layer, usize>::new();
        for (group, lines) in groups.iter().filter(|(group, _)| group.droplet == droplet) {
            *layers.entry(group.layer).or_default() += lines.counts.requests;
        }

        let least = layers.values().max().map_or(0.0, |most| *most as f64 * MIN_SHARE_OF_BUSIEST);
        let outermost = layers.into_iter().find(|(_, requests)| *requests as f64 > least);
        if let Some((layer, _)) = outermost {
            groups.retain(|group, _| group.droplet != droplet || group.layer == layer);
        }
    }
}

/// What a log shows about the numbers that only their values suggest to be statuses.
#[derive(Default)]
pub struct StatusGuesses {
    /// The lines that have a guessed status, or none.
    unsure: Counts,
    sure: usize,
}

impl StatusGuesses {
    pub fn add(&mut self, kind: LineKind, outcome: Outcome) {
        let mut counts = Counts::default();
        counts.count(outcome);
        self.include(kind, counts);
    }

    fn include(&mut self, kind: LineKind, counts: Counts) {
        if kind == LineKind::Guessed || counts.with_status == 0 {
            self.unsure.include(counts);
        } else {
            self.sure += counts.with_status;
        }
    }

    /// Returns true if the numbers behave like statuses. The ID of a user only equals one by chance.
    pub fn are_right(&self) -> bool {
        let Self { unsure, sure } = *self;
        reaches(unsure.with_status, MIN_SHARE_WITH_STATUS, unsure.requests)
            && unsure.has_success()
            && unsure.with_status > sure
    }
}

fn forget_wrong_guesses(log: &mut LineGroups) {
    let mut guesses = StatusGuesses::default();
    for (group, lines) in &*log {
        guesses.include(group.kind, lines.counts);
    }
    if !guesses.are_right() {
        forget_statuses(log, |group| group.kind == LineKind::Guessed);
    }
}

/// Ignores the statuses of a log if few of its lines have one. Such a number is a size, or the log
/// only has the status of failures.
fn forget_rare_statuses(log: &mut LineGroups) {
    let all = sum(log, |_, _| true);
    if !reaches(all.with_status, MIN_SHARE_WITH_STATUS, all.requests) {
        forget_statuses(log, |_| true);
    }
}

fn forget_statuses(log: &mut LineGroups, is_affected: impl Fn(LineGroup) -> bool) {
    for (_, lines) in log.iter_mut().filter(|(group, _)| is_affected(**group)) {
        lines.counts = Counts { requests: lines.counts.requests, ..Counts::default() };
    }
}

/// Removes the answers to an application's calls, if its log has the requests with their paths. A few lines
/// with a path could be warnings instead.
fn remove_answers(log: &mut LineGroups) {
    let answers = sum(log, |group, _| group.kind == LineKind::Answer);
    let others = sum(log, |group, _| group.kind != LineKind::Answer);
    let usual = sum(log, |group, _| group.kind != LineKind::Answer && !group.is_in_warning);
    if usual.has_success() && others.with_status * MAX_CALLS_PER_REQUEST >= answers.requests {
        remove_beside(
            log,
            |group| group.kind == LineKind::Answer,
            |group| group.kind != LineKind::Answer && group.has_status,
        );
    }
}

/// Removes the lines that an application writes for a request before it knows the status.
fn remove_starts(log: &mut LineGroups) {
    let is_start =
        |group: LineGroup, counts: Counts| counts.with_status == 0 && !group.has_odd_number();
    let starts = sum(log, is_start).requests;
    let ends = sum(log, |_, counts| counts.with_status > 0);
    // A few lines without a status are requests that were aborted.
    if starts * 2 < ends.requests {
        return;
    }

    let has_end_for_each = reaches(ends.requests, MIN_SHARE_OF_REPEATS, starts);
    // A request can have many steps, but an access log has only one line for it.
    let has_steps = sum(log, |group, _| !group.is_in_warning).has_success()
        && reaches(ends.requests, MIN_SHARE_OF_SURER_RECORDS, starts + ends.requests)
        && !log.keys().any(|group| group.kind == LineKind::Access && !group.has_status);
    if has_end_for_each || has_steps {
        // A droplet that hangs has nothing else.
        log.retain(|group, lines| !is_start(*group, lines.counts));
    }
}

/// Removes an application's lines if its log has the same requests in the format of an access log. A web
/// server logs each request once, so its further formats belong to other sites.
fn remove_repeats(log: &mut LineGroups) {
    let is_access =
        |group: LineGroup| group.layer == Layer::Application && group.kind == LineKind::Access;
    let is_other =
        |group: LineGroup| group.layer == Layer::Application && group.kind != LineKind::Access;
    let access = sum(log, |group, _| is_access(group));
    let others = sum(log, |group, _| is_other(group));
    let hides_failures = others.failed > access.failed * MAX_ERROR_MESSAGES_PER_FAILURE;
    // A proxy answers some requests itself, so the application can have fewer.
    if reaches(access.requests, MIN_SHARE_OF_REPEATS, others.requests) && !hides_failures {
        remove_beside(log, is_other, is_access);
    }
}

/// The records of a log, by whether their status has one of the known names.
struct RecordKinds {
    named: Counts,
    others: Counts,
    /// How many of the other records are messages or calls.
    messages: usize,
    /// Whether a named record reports a success, and is no warning.
    has_named_success: bool,
}

impl RecordKinds {
    /// Returns true if the other records are the requests, and the named ones only add to a few.
    fn are_others_requests(&self) -> bool {
        let are_others_messages = self.messages * 2 > self.others.requests;
        self.others.with_status > self.named.with_status && !are_others_messages
    }

    /// Returns true if the named records are the requests. Without a success, they may be error messages.
    fn are_named_requests(&self) -> bool {
        let Self { named, others, .. } = self;
        if !reaches(named.with_status, MIN_SHARE_OF_SURER_RECORDS, named.requests + others.requests)
        {
            return false;
        }

        // Either kind may be about calls to a backend, so a majority only goes if that hides no failures.
        if self.has_named_success {
            return others.with_status <= named.with_status || named.failed >= others.failed;
        }
        others.with_status > 0 && named.failed > others.failed * MAX_ERROR_MESSAGES_PER_FAILURE
    }
}

/// Removes the further lines with a status that an application writes for a request.
fn remove_messages(log: &mut LineGroups) {
    let is_named = |group: LineGroup| {
        matches!(group.kind, LineKind::Access | LineKind::Named | LineKind::Answer)
            || group.has_odd_number()
    };
    let is_message = |group: LineGroup| {
        group.kind == LineKind::Message || group.direction != Direction::Incoming
    };
    let kinds = RecordKinds {
        named: sum(log, |group, _| is_named(group)),
        others: sum(log, |group, _| !is_named(group)),
        messages: sum(log, |group, _| !is_named(group) && is_message(group)).requests,
        has_named_success: sum(log, |group, _| is_named(group) && !group.is_in_warning)
            .has_success(),
    };

    if kinds.are_others_requests() {
        remove_beside(
            log,
            |group| is_named(group) && !group.has_odd_number(),
            |group| !is_named(group),
        );
    } else if kinds.are_named_requests() {
        log.retain(|group, _| is_named(*group) || group.has_status);
        remove_beside(log, |group| !is_named(group), is_named);
    }
}
