//! What is going on in a cluster, whichever process does it. The headline, the status of a droplet,
//! `status` and the refusals all describe the same [`CurrentWork`], which follows from the tags.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;

use super::activity::RETURN_TIME;
use super::{
    Lock, Member, Nonce, Observation, REBOOTING_TAG, ReleaseState, Reservation, Role,
    SeriesPosition, Stage, Tag, TagValue, Task, Verb, WorkRecord, WorkResult, elapsed,
    format_duration, round_estimate, short_list,
};

/// The usual durations of an operation's steps, which are used to estimate its remaining time.
const CREATION_TIME: Duration = Duration::from_secs(60);
const JOINING_TIME: Duration = Duration::from_secs(60);
const REMOVAL_TIME: Duration = Duration::from_secs(90);

/// An operation writes its record within this time after its lock.
const RECORDING_TIME: Duration = Duration::from_secs(4);

/// An operation that is running, or a series between two of its operations.
#[derive(Debug, Clone)]
pub(crate) struct CurrentWork<'a> {
    pub kind: WorkKind,
    pub droplets: Vec<&'a Member>,
    /// The machine, if its tags name it.
    pub host: Option<String>,
    /// The ID of the operation, or of the series between two operations.
    pub nonce: Nonce,
    pub started_at: Timestamp,
    pub series: Option<SeriesProgress>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkKind {
    Task(Task),
    /// A series has finished this task on its droplets, and waits before its next step.
    AfterTask(Task),
    /// `replace` waits before or between its two operations.
    Replace,
    /// No tag says what the holder of the lock does, as with a reboot by version 0.13.0.
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SeriesProgress {
    number: usize,
    total: usize,
    time_left: Duration,
}

impl SeriesProgress {
    /// Estimates the rest of a series from the time that its finished steps have taken.
    fn new(record: &WorkRecord, position: &SeriesPosition, now: Timestamp) -> Self {
        let SeriesPosition { number, total, started_at, .. } = *position;
        let (finished, finished_at) = match record.end {
            Some(end) => (number, end.at),
            None => (number - 1, record.at),
        };
        Self {
            number,
            ..Self::estimate(finished, total, started_at..finished_at, RETURN_TIME, now)
        }
    }

    /// Returns the progress of a series whose finished steps have taken this period.
    pub fn estimate(
        finished: usize,
        total: usize,
        period: Range<Timestamp>,
        usual_step: Duration,
        now: Timestamp,
    ) -> Self {
        let steps = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let per_step = elapsed(period.start, period.end).checked_div(steps(finished));
        let per_step = per_step.unwrap_or(usual_step);

        let passed = elapsed(period.end, now).min(per_step);
        let time_left = per_step.saturating_mul(steps(total - finished)).saturating_sub(passed);
        Self { number: total.min(finished + 1), total, time_left }
    }

    /// Returns a text such as `2 of 8, about 24m left`. A last step that is overdue has no estimate.
    pub fn describe(self) -> String {
        let Self { number, total, time_left } = self;
        if time_left.is_zero() {
            return format!("{number} of {total}");
        }
        format!("{number} of {total}, about {} left", format_duration(round_estimate(time_left)))
    }
}

impl CurrentWork<'_> {
    pub fn machine(&self) -> &str {
        self.host.as_deref().unwrap_or("Another machine")
    }

    pub fn has_droplet(&self, member: &Member) -> bool {
        self.droplets.iter().any(|it| it.droplet.id == member.droplet.id)
    }

    /// Returns what follows the machine in a sentence about these droplets: `is rebooting web003`.
    pub fn predicate(&self, droplets: &str) -> String {
        let verb = match self.kind {
            WorkKind::Task(task) => task.verb(),
            WorkKind::Replace => Verb::REPLACE,
            WorkKind::AfterTask(task) => return format!("has {}", task.verb().perfect(droplets)),
            WorkKind::Unknown => return format!("is working on {droplets}"),
        };
        format!("is {}", verb.ongoing(droplets))
    }

    /// Returns a sentence such as `ci-7 is rebooting web003 (2 of 8, about 24m left)`.
    pub fn describe(&self, observation: &Observation) -> String {
        self.describe_as(self.machine(), observation)
    }

    /// Describes the work for a person who has to wait, after a sentence that names its machine.
    pub fn describe_delay(&self, observation: &Observation) -> String {
        let text = self.describe_as("It", observation);
        if self.series.is_some() {
            return text;
        }
        let time_left = self.usual_time(observation).saturating_sub(self.passed(observation));
        let time = format_duration(round_estimate(time_left.max(Duration::from_secs(60))));
        format!("{text}, which usually takes about {time} more")
    }

    fn describe_as(&self, subject: &str, observation: &Observation) -> String {
        let mut names = short_list(&self.droplets, |it| it.droplet.name.clone());
        if names.is_empty() {
            "this cluster".clone_into(&mut names);
        }

        let text = format!("{subject} {}", self.predicate(&names));
        if let Some(series) = self.series {
            return format!("{text} ({})", series.describe());
        }
        if !self.is_release_step(observation) {
            return text;
        }
        let is_rollback =
            observation.release.as_ref().is_some_and(|it| it.state == ReleaseState::Rejected);
        format!("{text} for a {}", if is_rollback { "rollback" } else { "release" })
    }

    pub fn is_release_step(&self, observation: &Observation) -> bool {
        if observation.releasing.is_none() {
            return false;
        }
        let mut droplets = self.droplets.iter();
        match self.kind {
            // A scale-up can run while the clone of an interrupted step still waits for its recovery.
            WorkKind::Task(Task::Add) => {
                !self.is_scale_up() && droplets.any(|it| observation.is_moved_by_release(it))
            }
            // A person or autoscaling can remove a clone that the release has already replaced.
            WorkKind::Task(Task::Remove) => {
                let release = observation.release_record().map(|record| record.operation());
                droplets.any(|member| observation.unfinished_operation(member) == release)
            }
            _ => false,
        }
    }

    /// Returns true if the operation itself has created a clone with a scaling record.
    fn is_scale_up(&self) -> bool {
        self.droplets.iter().any(|clone| {
            let is_own = clone.droplet.pending().is_some_and(|tag| tag.nonce.is_of(&self.nonce));
            is_own && clone.droplet.addition().is_some()
        })
    }

    fn is_between_steps(&self) -> bool {
        matches!(self.kind, WorkKind::AfterTask(_) | WorkKind::Replace)
    }

    fn passed(&self, observation: &Observation) -> Duration {
        // An addition can get further clones while it runs.
        if self.kind == WorkKind::Task(Task::Add)
            && let Some(newest) = self.droplets.last()
        {
            return elapsed(newest.droplet.created_at, observation.at);
        }
        elapsed(self.started_at, observation.at)
    }

    fn usual_time(&self, observation: &Observation) -> Duration {
        match self.kind {
            WorkKind::Task(Task::Add) => {
                let creation_time = observation.creation_time.unwrap_or(CREATION_TIME);
                creation_time + observation.preparation_time() + JOINING_TIME
            }
            WorkKind::Task(Task::Remove) => REMOVAL_TIME,
            WorkKind::Task(Task::Detach) => Duration::ZERO,
            WorkKind::Task(_) | WorkKind::AfterTask(_) | WorkKind::Replace | WorkKind::Unknown => {
                RETURN_TIME
            }
        }
    }
}

impl Observation {
    /// Returns all work that is going on: first that under the lock, and last what waits for its next step.
    pub(crate) fn current_work(&self) -> Vec<CurrentWork<'_>> {
        let mut all = Vec::from_iter(self.lock().map(|lock| self.work_under(lock)));
        if let (Some(open), Some(newest)) = (self.open_lock(), self.lock())
            && !newest.is_of(&open.nonce)
        {
            all.push(self.work_under(open));
        }
        for (member, reservation) in self.live_reservations() {
            if let Some(work) = self.waiting_work(member, &reservation)
                && all.iter().all(|known| known.nonce != work.nonce)
            {
                all.push(work);
            }
        }

        // The next step of a series has the lock for some seconds before it says what it does.
        if let [locked, waiting @ ..] = &all[..]
            && locked.kind == WorkKind::Unknown
            && locked.droplets.is_empty()
            && waiting.iter().any(|work| work.host == locked.host && work.is_between_steps())
        {
            all.remove(0);
        }
        all.sort_by_key(CurrentWork::is_between_steps);
        all
    }

    fn work_under(&self, lock: &Lock) -> CurrentWork<'_> {
        if let Some(record) = self.work_records.iter().rfind(|it| it.nonce == lock.nonce) {
            return self.recorded_work(record, WorkKind::Task(record.task));
        }

        let (kind, droplets) = self.marked_work(lock);
        let tags =
            droplets.iter().filter_map(|it| it.droplet.pending().or_else(|| it.droplet.draining()));
        let started_at = tags.map(|tag| tag.at).min().unwrap_or(lock.at);
        let host = lock.host.clone();
        CurrentWork { kind, droplets, host, nonce: lock.nonce.clone(), started_at, series: None }
    }

    /// Returns what an operation without a record does, according to the tags of its droplets.
    fn marked_work(&self, lock: &Lock) -> (WorkKind, Vec<&Member>) {
        // The operation with an open lock and the one beside it leave each other's droplets alone.
        let open = self.open_lock();
        let is_of_other_side = |member: &Member| {
            open.is_some_and(|open| lock.is_of(&open.nonce) != self.is_behind_open_lock(member))
        };
        let is_of_others = |member: &Member| self.is_set_aside(member) || is_of_other_side(member);
        let unfinished = |is_wanted: &dyn Fn(&Member) -> bool| -> Vec<&Member> {
            self.members.iter().filter(|it| is_wanted(it) && !is_of_others(it)).collect()
        };

        // An addition that deletes its own clone again is still an addition.
        let added = unfinished(&|it| match it.stage() {
            Stage::Creating | Stage::Joining => !it.droplet.has_handover_tag(),
            Stage::Abandoned => {
                it.droplet.pending().is_some_and(|tag| tag.nonce.is_of(&lock.nonce))
            }
            _ => false,
        });
        if !added.is_empty() {
            return (WorkKind::Task(Task::Add), self.with_finished_siblings(&added));
        }
        let removed = unfinished(&|it| matches!(it.stage(), Stage::Leaving | Stage::Abandoned));
        if !removed.is_empty() {
            return (WorkKind::Task(Task::Remove), removed);
        }

        let rolling = unfinished(&Member::is_rolling);
        if !rolling.is_empty() {
            // Only a recovery works on droplets that a recorded operation has left outside.
            let is_left_over = |member: &&Member| {
                let Some(record) = self.last_work_on(member) else { return false };
                record.end.is_none_or(|end| end.result != WorkResult::Done)
            };
            let is_recovery = rolling.iter().all(is_left_over);
            let kind = if is_recovery { WorkKind::Task(Task::Recover) } else { WorkKind::Unknown };
            return (kind, rolling);
        }

        // The person for whom an addition has stepped aside has the lock a moment before the record.
        let may_lack_record = elapsed(lock.at, self.at) <= RECORDING_TIME;
        if may_lack_record && self.has_lock_request_for(lock) {
            return (WorkKind::Unknown, Vec::new());
        }
        let handed_over = unfinished(&Member::is_being_added);
        // So has any other machine, whereas the machine of an addition usually continues it.
        let is_of_holder =
            |clone: &&Member| clone.droplet.addition().map(|it| it.host) == lock.host;
        if handed_over.is_empty() || (may_lack_record && !handed_over.iter().any(is_of_holder)) {
            return (WorkKind::Unknown, Vec::new());
        }
        (WorkKind::Task(Task::Add), handed_over)
    }

    /// Returns these new clones, and those of the same scale-up that already serve.
    fn with_finished_siblings(&self, clones: &[&Member]) -> Vec<&Member> {
        let starts: BTreeSet<Timestamp> = clones.iter().filter_map(|it| it.added_at()).collect();
        let is_of_addition = |member: &&Member| {
            let is_sibling = member.added_at().is_some_and(|at| starts.contains(&at));
            (is_sibling && member.is_in_rotation())
                || clones.iter().any(|clone| clone.droplet.id == member.droplet.id)
        };
        self.members.iter().filter(is_of_addition).collect()
    }

    fn has_lock_request_for(&self, lock: &Lock) -> bool {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        tags.filter_map(|tag| Tag::parse(tag)).any(|tag| match tag.value {
            TagValue::Waiting(request) => {
                request.until > self.at && lock.host == Some(request.host)
            }
            _ => false,
        })
    }

    /// Returns the work for which a droplet has a reservation.
    fn waiting_work<'a>(
        &'a self,
        member: &'a Member,
        reservation: &Reservation,
    ) -> Option<CurrentWork<'a>> {
        let nonce = &reservation.nonce;
        let is_of_series =
            |record: &WorkRecord| record.position.as_ref().is_some_and(|it| it.series == *nonce);
        if let Some(record) = self.work_records.iter().rfind(|record| record.nonce == *nonce) {
            let is_running = record.end.is_none();
            return is_running.then(|| self.recorded_work(record, WorkKind::Task(record.task)));
        }
        if let Some(record) = self.work_records.iter().rfind(|record| is_of_series(record)) {
            let work = self.recorded_work(record, WorkKind::AfterTask(record.task));
            let is_waiting = record.end?.result == WorkResult::Done && !work.droplets.is_empty();
            return is_waiting.then(|| CurrentWork { nonce: nonce.clone(), ..work });
        }

        // Only `replace` reserves both a clone and the base droplet.
        let is_on_base = self
            .live_reservations()
            .any(|(it, other)| it.role == Role::Base && other.nonce == *nonce);
        (member.role == Role::Clone && is_on_base).then(|| CurrentWork {
            kind: WorkKind::Replace,
            droplets: vec![member],
            host: named(&reservation.host),
            nonce: nonce.clone(),
            started_at: self.at,
            series: None,
        })
    }

    fn recorded_work(&self, record: &WorkRecord, kind: WorkKind) -> CurrentWork<'_> {
        CurrentWork {
            kind,
            droplets: record.droplets.iter().filter_map(|id| self.member(*id)).collect(),
            host: named(&record.host),
            nonce: record.nonce.clone(),
            started_at: record.at,
            series: record.position.as_ref().map(|it| SeriesProgress::new(record, it, self.at)),
        }
    }

    pub(crate) fn last_work_on(&self, member: &Member) -> Option<&WorkRecord> {
        self.work_records.iter().rfind(|record| record.droplets.contains(&member.droplet.id))
    }

    /// Returns true for a droplet that dropscale has left outside the load balancer, because it did not
    /// work after a reboot or a command that was interrupted.
    pub(crate) fn is_out_after_interruption(&self, member: &Member) -> bool {
        let Some(last) = self.last_work_on(member) else { return false };
        let result = last.end.map(|end| end.result);
        let was_interrupted = match last.task {
            Task::Recover => result == Some(WorkResult::Failed),
            Task::Command | Task::Reboot | Task::PowerCycle => {
                matches!(result, None | Some(WorkResult::Interrupted)) && !self.is_running(last)
            }
            _ => false,
        };

        let is_move = |record: &&WorkRecord| {
            matches!(record.task, Task::Detach | Task::Attach)
                && record.droplets.contains(&member.droplet.id)
        };
        let last_move = self.work_records.iter().rfind(is_move);
        let was_out_before = last_move.is_some_and(|record| record.task == Task::Detach);
        was_interrupted && !was_out_before && member.droplet.is_protected_by_detach()
    }

    /// Returns when the last work on a droplet, such as a reboot, has ended. While the work goes
    /// on, that is the present.
    pub(crate) fn back_from_work_at(&self, member: &Member) -> Option<Timestamp> {
        if member.is_rolling() {
            return Some(self.at);
        }
        let record = self.last_work_on(member)?;
        Some(match record.end {
            Some(end) => end.at,
            None if self.is_running(record) => self.at,
            None => record.at,
        })
    }

    /// Counts the droplets that are out of service for a reboot or a command that goes as planned.
    pub(crate) fn count_away_for_work(&self) -> usize {
        let is_in_work = |member: &Member| {
            member.is_rolling() && self.lock().is_some() && !self.is_set_aside(member)
        };
        self.members.iter().filter(|it| !it.serves() && !it.is_returning && is_in_work(it)).count()
    }

    /// Returns the status of a droplet while a task works on it, or while it returns from one.
    pub(crate) fn work_word(&self, member: &Member) -> Option<&'static str> {
        if member.is_unfinished() {
            return None;
        }
        let record = self.last_work_on(member)?;
        if !self.is_running(record) {
            let is_put_back = member.is_rolling()
                && self.lock().is_some_and(|lock| {
                    let work = self.work_under(lock);
                    work.kind == WorkKind::Task(Task::Recover) && work.has_droplet(member)
                });
            if is_put_back && !member.is_in_rotation() {
                return Some("joining");
            }
            return (is_put_back || member.is_returning).then_some("checking");
        }

        let is_back = member.is_in_rotation();
        Some(match record.task {
            Task::Detach => "draining",
            _ if is_back && member.fails_check() && !member.droplet.has_tag(REBOOTING_TAG) => {
                return None;
            }
            Task::Reboot | Task::PowerCycle => "rebooting",
            Task::PowerOn if !member.is_active() => "booting",
            Task::Command if !is_back => "running",
            Task::Attach | Task::Recover if !is_back => "joining",
            _ => "checking",
        })
    }

    /// Returns true if planned work has kept requests from a droplet during its sample at this time.
    /// Such a sample says nothing about how the droplet compares with the others.
    pub(crate) fn was_worked_on(
        &self,
        member: &Member,
        sample_at: Timestamp,
        step: Duration,
    ) -> bool {
        self.work_records.iter().any(|record| {
            let ended_at = match record.end {
                Some(end) => end.at,
                None if self.is_running(record) => self.at,
                None => record.at,
            };
            // A droplet that is brought back has been away before, and no record need say since when.
            let is_return = matches!(record.task, Task::Attach | Task::Recover | Task::PowerOn);
            (is_return || elapsed(sample_at, record.at) < step)
                && sample_at <= ended_at
                && record.droplets.contains(&member.droplet.id)
        })
    }
}

fn named(host: &str) -> Option<String> {
    if host.is_empty() { None } else { Some(host.to_owned()) }
}
