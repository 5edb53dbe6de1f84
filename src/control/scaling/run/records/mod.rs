//! Writes the tags from which other machines learn what an operation does: its work record, its
//! scaling record and its cooldown tag. This module remembers the tags, so that it can complete or
//! delete them when the operation ends.
//!
//! The requests for a [`WorkRecord`] need no lock, because they change no droplet's service. They
//! bypass the check for stale reads and have a short timeout, so that a failing API delays the
//! operation as little as possible.

mod cooldown;
mod scaling;

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::time::timeout;

pub use self::cooldown::start_cooldown;
use self::scaling::ScalingWork;
pub use self::scaling::{scaling_results, write_removal, write_scaling_results};
use crate::control::scaling::run::Run;
use crate::control::scaling::{Kind, OperationState, Outcome, Plan};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    CooldownTag, DropletId, LargerChange, Member, Observation, ScalingReason, ScalingRecord,
    SettingTerms, Task, WorkEnd, WorkRecord, WorkResult,
};

const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a record may delay a change that ends an outage, or the end of a pause.
const URGENT_TIMEOUT: Duration = Duration::from_secs(3);

pub struct OperationRecords {
    /// Writes work records, also while the lock is open or released.
    cloud: Arc<dyn Cloud>,
    cooldown_tag: OnceLock<CooldownTag>,
    scaling_record: OnceLock<ScalingRecord>,
    scaling_work: Mutex<ScalingWork>,
    started_work: OnceLock<StartedWork>,
    /// The record of a changed pause or limit, which is written when the operation ends.
    changed_setting: OnceLock<WorkRecord>,
}

impl OperationRecords {
    pub fn new(cloud: Arc<dyn Cloud>) -> Self {
        Self {
            cloud,
            cooldown_tag: OnceLock::new(),
            scaling_record: OnceLock::new(),
            scaling_work: Mutex::default(),
            started_work: OnceLock::new(),
            changed_setting: OnceLock::new(),
        }
    }
}

/// The record of a running operation.
struct StartedWork {
    record: WorkRecord,
    base: DropletId,
    /// The work records of earlier operations on the base droplet. They are taken off the droplet
    /// when this operation ends.
    earlier_tags: Vec<String>,
}

/// Returns the tag of the scaling record for a plan. If the operation has had an earlier plan, the
/// new record is marked as a part of that first addition.
pub fn scaling_tag(run: &Run, observation: &Observation, plan: &Plan) -> String {
    let first = run.records.scaling_record.get();
    let scaling_reason = match run.operation.explanation() {
        Some(explanation) if first.is_none() => explanation.scaling_reason,
        _ => ScalingReason::Manual,
    };
    let part_of = match first {
        Some(first) => Some(LargerChange::Addition(first.at)),
        None => run.handle.replaced.clone().map(LargerChange::Replacement),
    };
    let removed = plan.existing().iter().map(|clone| &clone.name);
    let names: Vec<&str> = plan.new_names().iter().chain(removed).map(String::as_str).collect();

    let count_before = observation.members.iter().filter(|member| !member.is_draining()).count();
    let counts = (count_before, plan.count_after);
    let record =
        ScalingRecord::new(run.cloud.clock().now(), counts, scaling_reason.into(), &run.host);
    let record = ScalingRecord { part_of, ..record }.with_droplets(&names);
    run.records.scaling_record.get_or_init(|| record.clone());
    record.tag(&run.spec.clone_prefix)
}

/// Deletes the cooldown tag and the scaling record if the operation has changed nothing.
pub async fn delete_unused(run: &Run) {
    if !run.checkpoint.has_changed_nothing() {
        return;
    }
    let prefix = &run.spec.clone_prefix;
    if let Some(cooldown) = run.records.cooldown_tag.get() {
        let tag = cooldown.tag(prefix);
        run.attempt(|permit| permit.delete_tag(&tag)).await;
    }
    if let Some(record) = run.records.scaling_record.get() {
        let tag = record.tag(prefix);
        run.attempt(|permit| permit.delete_tag(&tag)).await;
    }
}

/// Records the start of the planned work, if this kind of operation has a record.
pub(super) async fn write_start(run: &Run, plan: &Plan, observation: &Observation) {
    scaling::find_continued(run, plan, observation);
    let Some(base) = observation.base_member() else { return };
    let droplets: Vec<DropletId> = plan.existing().iter().map(|it| it.droplet).collect();
    let Some(task) = task(run, &droplets, observation) else { return };
    let Some(first) = droplets.iter().min().and_then(|id| observation.member(*id)) else {
        return;
    };

    // A recovery can precede a step of a series, but is not that step.
    let position = if task == Task::Recover { None } else { run.handle.position.clone() };
    let record = WorkRecord {
        droplets,
        name: first.droplet.name.clone(),
        position,
        ..WorkRecord::new(run.cloud.clock().now(), run.nonce.clone(), task, &run.host)
    };
    let started = run.records.started_work.get_or_init(|| StartedWork {
        record,
        base: base.droplet.id,
        earlier_tags: ended_work_tags(run, base, observation),
    });
    let limit = if run.operation.change.is_urgent() { URGENT_TIMEOUT } else { WRITE_TIMEOUT };
    try_recording(run, limit, add_record(run, &started.record, started.base)).await;
}

fn ended_work_tags(run: &Run, base: &Member, observation: &Observation) -> Vec<String> {
    let is_over = |tag: &&String| {
        WorkRecord::parse(&run.spec.clone_prefix, tag)
            .is_some_and(|record| !observation.is_running(&record))
    };
    base.droplet.tags.iter().filter(is_over).cloned().collect()
}

/// Returns the task for the operation's work record, or `None` if it needs none. Additions and
/// removals have their records in `scaling`. A recovery only has one here if it puts droplets back.
fn task(run: &Run, droplets: &[DropletId], observation: &Observation) -> Option<Task> {
    if run.operation.kind() != Kind::Recover {
        return run.operation.kind().task().filter(|task| !task.is_scaling());
    }
    let is_left_out = |member: &Member| {
        let end = observation.last_work_on(member).and_then(|record| record.end);
        member.is_rolling()
            && !member.is_back_from_command()
            && end.is_none_or(|end| end.result != WorkResult::Unchecked)
    };
    let puts_back = droplets.iter().all(|id| observation.member(*id).is_some_and(is_left_out));
    puts_back.then_some(Task::Recover)
}

/// Returns the operation's work record with its result, or `None` if no start was recorded.
pub fn ended_record(run: &Run, outcome: &Outcome, is_stopped: bool) -> Option<WorkRecord> {
    let result = match outcome {
        Outcome::Done(_) if is_stopped && run.progress.inspect(OperationState::awaits_checks) => {
            WorkResult::Unchecked
        }
        Outcome::Done(_) => WorkResult::Done,
        Outcome::Refused(_) => WorkResult::Refused,
        Outcome::Failed(_) if is_stopped => WorkResult::Interrupted,
        Outcome::Failed(_) => WorkResult::Failed,
    };
    let end = Some(WorkEnd { at: run.cloud.clock().now(), result });
    let record = WorkRecord { end, ..run.records.started_work.get()?.record.clone() };
    Some(run.progress.inspect(|state| state.limit_to_returned(record)))
}

/// Replaces the record of the operation's start with `ended`. Repeating that does no harm.
pub async fn write_end(run: &Run, ended: Option<&WorkRecord>) {
    let Some((ended, started)) = ended.zip(run.records.started_work.get()) else { return };
    let cloud = &run.records.cloud;
    try_recording(run, WRITE_TIMEOUT, async {
        add_record(run, ended, started.base).await?;
        for tag in started.record.tags(&run.spec.clone_prefix) {
            cloud.delete_tag(&tag).await?;
        }
        for tag in &started.earlier_tags {
            cloud.untag_droplet(tag, started.base).await?;
        }
        Ok(())
    })
    .await;
}

/// Notes that a pause or limits have been changed. That only takes a moment, so its start is not
/// recorded.
pub fn note_setting(run: &Run, task: Task, terms: Option<SettingTerms>) {
    let end = WorkEnd { at: run.cloud.clock().now(), result: WorkResult::Done };
    let started_at = run.progress.started_at();
    let start = WorkRecord::new(started_at, run.nonce.clone(), task, &run.host);
    run.records.changed_setting.get_or_init(|| WorkRecord { terms, end: Some(end), ..start });
}

/// Writes the record of a changed pause or limit, and takes the records of earlier operations off
/// the base droplet.
pub async fn write_setting(run: &Run) {
    let Some(record) = run.records.changed_setting.get() else { return };
    let Some(observation) = run.reader.last().await else { return };
    let Some(base) = observation.base_member() else { return };
    try_recording(run, URGENT_TIMEOUT, async {
        add_record(run, record, base.droplet.id).await?;
        for tag in ended_work_tags(run, base, &observation) {
            run.records.cloud.untag_droplet(&tag, base.droplet.id).await?;
        }
        Ok(())
    })
    .await;
}

async fn add_record(run: &Run, record: &WorkRecord, base: DropletId) -> Result<(), CloudError> {
    for tag in record.tags(&run.spec.clone_prefix) {
        run.records.cloud.add_tag(&tag, base).await?;
    }
    Ok(())
}

async fn try_recording(
    run: &Run,
    limit: Duration,
    requests: impl Future<Output = Result<(), CloudError>>,
) {
    let problem = match timeout(limit, Box::pin(requests)).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timed out".to_owned(),
    };
    tracing::warn!(
        cluster = run.spec.name,
        "Cannot record this operation for other machines: {problem}"
    );
}
