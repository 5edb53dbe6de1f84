//! Finds the operation that has caused a change which a refresh shows, so that the event can be
//! listed under that operation. The evidence is the droplet's tags, and the records that contain
//! its ID.

use std::borrow::Borrow;
use std::collections::{HashMap, HashSet};

use jiff::Timestamp;

use crate::model::cluster::{
    DropletId, Member, Nonce, Observation, Role, Task, Work, WorkRecord, WorkResult,
};
use crate::model::findings::{Finding, FindingKey, FindingKind, Notice, NoticeKind};

/// The operation that has caused each finding. It is stored, because the tags that identify the
/// operation are gone by the time the finding ends.
#[derive(Debug, Default)]
pub struct Origins {
    by_finding: HashMap<FindingKey, Origin>,
}

#[derive(Debug)]
struct Origin {
    found_at: Timestamp,
    operation: Option<Nonce>,
}

impl Origins {
    pub fn note(&mut self, findings: &[Finding], observation: &Observation) {
        for finding in findings {
            self.by_finding.entry(finding.key()).or_insert_with(|| Origin {
                found_at: observation.at,
                operation: find_cause(finding, observation),
            });
        }
    }

    pub fn keep_only(&mut self, findings: &[Finding]) {
        let keys: HashSet<FindingKey> = findings.iter().map(Finding::key).collect();
        self.by_finding.retain(|key, _| keys.contains(key));
    }

    /// Returns the operations that have caused these findings.
    pub fn of_start(&self, findings: &[Finding]) -> Vec<Nonce> {
        all_or_none(findings, |finding| self.cause(finding))
    }

    /// Returns the operations that have caused these findings, and those that have ended them.
    pub fn of_end(&self, findings: &[&Finding], observation: &Observation) -> Vec<Nonce> {
        let mut operations = all_or_none(findings, |finding| self.cause(finding));
        operations.extend(all_or_none(findings, |finding| self.remedy(finding, observation)));
        operations
    }

    fn cause(&self, finding: &Finding) -> Option<Nonce> {
        self.by_finding.get(&finding.key())?.operation.clone()
    }

    fn remedy(&self, finding: &Finding, observation: &Observation) -> Option<Nonce> {
        let id = finding.droplet?;
        let Some(member) = observation.member(id) else { return recorded_removal(id, observation) };
        if !matches!(finding.kind, FindingKind::Off | FindingKind::Detached | FindingKind::LeftOut)
        {
            return None;
        }
        let found_at = self.by_finding.get(&finding.key())?.found_at;
        return_since(found_at, member, observation)
    }
}

/// Returns the operations behind all findings, or none if any finding is unexplained. The event
/// then gets its own row, instead of being listed under an operation that explains only part of it.
fn all_or_none(
    findings: &[impl Borrow<Finding>],
    operation_of: impl Fn(&Finding) -> Option<Nonce>,
) -> Vec<Nonce> {
    let all: Option<Vec<Nonce>> = findings.iter().map(|it| operation_of(it.borrow())).collect();
    all.unwrap_or_default()
}

fn find_cause(finding: &Finding, observation: &Observation) -> Option<Nonce> {
    let member = finding.droplet.and_then(|id| observation.member(id));
    match finding.kind {
        FindingKind::Releasing { .. } => release(observation),
        FindingKind::PartlyCreated
        | FindingKind::PartlyRemoved
        | FindingKind::Finishing { .. }
        | FindingKind::Drained
        | FindingKind::LeftOut => observation.unfinished_operation(member?),
        FindingKind::TakenOut => {
            let record = last_move(finding.droplet?, observation)?;
            if record.task == Task::Attach { None } else { Some(record.nonce.clone()) }
        }
        // A detached base droplet has no tag that says so, so use its last work record.
        FindingKind::Detached if member?.role == Role::Base => {
            let record = observation.last_work_on(member?)?;
            if record.task == Task::Detach { Some(record.nonce.clone()) } else { None }
        }
        FindingKind::Paused { .. } => {
            setting(Task::Pause, observation.pauses.last()?.until, observation)
        }
        FindingKind::TemporaryLimits { .. } => {
            setting(Task::SetLimits, observation.temporary_limits()?.until, observation)
        }
        _ => None,
    }
}

/// Returns the record of the last operation that has detached or attached a droplet, or may have
/// left it detached. A successful reboot or command does not count, because it leaves the droplet
/// where it was.
fn last_move(id: DropletId, observation: &Observation) -> Option<&WorkRecord> {
    observation.work_records.iter().rfind(|record| {
        let is_done = record.end.is_some_and(|end| end.result == WorkResult::Done);
        let is_move = matches!(record.task, Task::Detach | Task::Attach);
        record.droplets.contains(&id) && (is_move || !is_done)
    })
}

/// Returns the operation that has set the pause or the temporary limits that end at `until`.
fn setting(task: Task, until: Timestamp, observation: &Observation) -> Option<Nonce> {
    let has_set_it = |record: &&WorkRecord| {
        record.task == task && record.terms.is_some_and(|terms| terms.until == until)
    };
    Some(observation.work_records.iter().rfind(has_set_it)?.nonce.clone())
}

pub fn of_notice(notice: &Notice, observation: &Observation) -> Option<Nonce> {
    if !matches!(notice.kind, NoticeKind::Unconfirmed | NoticeKind::Failure(Work::Recovery)) {
        return None;
    }
    observation.unfinished_operation(observation.member(notice.droplet?)?)
}

pub fn release(observation: &Observation) -> Option<Nonce> {
    Some(observation.release_record()?.operation())
}

/// Returns the operation that has deleted a droplet. `member` is the droplet as the previous
/// refresh showed it.
pub fn removal(member: &Member, observation: &Observation) -> Option<Nonce> {
    if member.is_draining() {
        return Some(WorkRecord::in_progress(&member.droplet)?.nonce);
    }
    recorded_removal(member.droplet.id, observation)
}

fn recorded_removal(id: DropletId, observation: &Observation) -> Option<Nonce> {
    let record = observation.scaling_work.iter().rfind(|record| record.droplets.contains(&id))?;
    let is_deleted = record.end.is_none_or(|end| end.result == WorkResult::Done);
    if record.task == Task::Remove && is_deleted { Some(record.nonce.clone()) } else { None }
}

/// Returns the operation that is putting a droplet back into service, or has done so after `since`.
pub fn return_since(since: Timestamp, member: &Member, observation: &Observation) -> Option<Nonce> {
    let record = observation.last_work_on(member)?;
    let is_return = matches!(record.task, Task::Attach | Task::PowerOn | Task::Recover);
    let is_new = record.end.is_none_or(|end| end.at.as_second() >= since.as_second());
    if is_return && is_new { Some(record.nonce.clone()) } else { None }
}
