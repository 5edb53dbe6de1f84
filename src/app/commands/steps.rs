//! Shows how far an operation is: as a step with a row for each droplet, or line by line.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Console, safe};
use crate::app::program::screen::{Board, Row, StepEnd};
use crate::app::program::signals::is_stopping;
use crate::control::scaling::{
    Change, CloneProgress, Kind, OperationState, Outcome, Phase, PhaseState, Plan, Reporter,
    StepState,
};
use crate::control::worker::Controller;
use crate::control::worker::series::series_duration;
use crate::model::cluster::{
    ClusterSpec, MAX_NEW_DROPLETS, Nonce, Observation, round_estimate, short_list,
};
use crate::util::text::capitalize;

pub const REPAIR: &str = "Repair";

/// Starts the step that shows the progress of a confirmed plan.
pub fn begin(plan: &Plan, observation: &Observation, spec: &ClusterSpec, console: Console) {
    let mut names: Vec<&str> = plan.new_names().iter().map(String::as_str).collect();
    names.extend(plan.existing().iter().map(|droplet| droplet.name.as_str()));

    console.board(|board| {
        let expected = expected_duration(plan, observation, spec);
        board.begin(label(plan.change.kind()), short_list(&names, |name| *name), expected);
        if let Some(step) = board.running()
            && names.len() > 1
        {
            step.count = Some((0, names.len()));
        }
    });
}

/// Returns how long a plan usually takes, or `None` if that depends on the jobs of queue workers.
pub fn expected_duration(
    plan: &Plan,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<Duration> {
    if matches!(plan.change, Change::RebootInSeries(..)) {
        return Some(series_duration(plan.droplet_count(), observation, spec));
    }

    let kind = plan.change.kind();
    let once = kind.expected_duration(spec);
    let rounds = u32::try_from(plan.droplet_count().div_ceil(MAX_NEW_DROPLETS)).ok()?;
    let total = match kind {
        Kind::Up => (once + observation.preparation_time()) * rounds,
        kind if kind.is_scale_down() && !spec.has_load_balancer() => return None,
        _ => once,
    };
    Some(round_estimate(total))
}

fn label(kind: Kind) -> &'static str {
    match kind.whole() {
        Kind::Up => "Add",
        Kind::Down => "Remove",
        Kind::Detach => "Detach",
        Kind::Attach => "Attach",
        Kind::PowerOn => "Power on",
        Kind::Reboot | Kind::PowerCycle => "Reboot",
        _ => "Change",
    }
}

pub fn end_of(outcome: Option<&Outcome>) -> StepEnd {
    match outcome {
        Some(Outcome::Done(_)) => StepEnd::Done,
        Some(Outcome::Refused(_)) => StepEnd::Incomplete,
        Some(Outcome::Failed(_)) | None if is_stopping() => StepEnd::Incomplete,
        Some(Outcome::Failed(_)) | None => StepEnd::Failed,
    }
}

/// Returns a reporter that changes the running step, or else prints to standard error: each phase on a
/// terminal, and each wait in a pipe.
pub fn reporter(console: Console) -> Reporter {
    let shown = Mutex::new(Shown::default());
    Arc::new(move |state: &OperationState| {
        let mut shown = shown.lock().unwrap_or_else(PoisonError::into_inner);
        if console.has_board() {
            console.board(|board| shown.update(board, state));
        } else if console.shows_progress() {
            shown.print(state, console);
        } else {
            shown.print_waits(state, console);
        }
    })
}

#[derive(Default)]
struct Shown {
    /// The phase and the note that were printed last, by the position of the droplet.
    printed: BTreeMap<usize, (Phase, Option<String>)>,
    /// The waits that were printed, with their notes. A wait of several droplets is printed once.
    waits: BTreeSet<(Nonce, Phase, Option<String>)>,
    /// The droplets that are done, also in earlier operations of the step.
    done: BTreeSet<String>,
    /// The step that `done` is about.
    label: &'static str,
    /// Whether the running operation has a step of its own, before that of the command.
    is_repairing: bool,
    /// Whether a detach has succeeded. A recovery can follow it, and must not make it look pending.
    is_taken_out: bool,
}

impl Shown {
    fn update(&mut self, board: &mut Board, state: &OperationState) {
        if !self.is_repairing {
            board.resume();
        }
        if !self.is_repairing && is_unrelated_recovery(board, state) {
            self.is_repairing = true;
            let text = "an earlier operation".to_owned();
            if self.is_taken_out {
                board.begin(REPAIR, text, None);
            } else {
                board.interpose(REPAIR, text);
            }
        }
        show_rows(board, state);
        if self.is_repairing {
            self.is_repairing = state.outcome.is_none();
            end_repair(board, state);
            return;
        }

        if state.kind == Kind::Detach {
            self.is_taken_out = state.outcome.as_ref().is_some_and(Outcome::is_done);
        }

        let Some(step) = board.running() else { return };
        if self.label != step.label {
            self.label = step.label;
            self.done.clear();
        }

        let names = state.names();
        step.droplets.extend(names.iter().map(|name| (*name).to_owned()));
        // The plan is made again under the lock, where other names may be free.
        if state.kind == Kind::Up && !names.is_empty() {
            step.text = short_list(&names, |name| *name);
        }

        if let Some((count, _)) = &mut step.count
            && !state.kind.is_recovery()
            && !state.kind.is_of_release()
        {
            let done = state.clones.iter().filter(|clone| is_complete(state, clone));
            self.done.extend(done.filter_map(|clone| clone.name.clone()));
            *count = self.done.len();
        }
    }

    fn print(&mut self, state: &OperationState, console: Console) {
        for (index, clone) in state.clones.iter().enumerate() {
            let Some(phase) = clone.current() else { continue };
            // A phase with a note is always shown, because the note says why it waits.
            if phase.note.is_none() && is_bookkeeping(state, clone, phase.phase) {
                continue;
            }

            let progress = (phase.phase, phase.note.clone());
            if self.printed.get(&index) != Some(&progress) {
                self.printed.insert(index, progress);
                console.progress(&safe(&describe_phase(state, clone, phase), console.style));
            }
        }
    }

    fn print_waits(&mut self, state: &OperationState, console: Console) {
        for clone in &state.clones {
            let Some(phase) = clone.current() else { continue };
            let is_wait = matches!(
                phase.phase,
                Phase::Boot | Phase::Health | Phase::Drain | Phase::Shutdown | Phase::Command
            );
            if phase.note.is_none() && !is_wait {
                continue;
            }
            if !self.waits.insert((state.nonce.clone(), phase.phase, phase.note.clone())) {
                continue;
            }

            let text = match (&phase.note, &clone.name) {
                (Some(note), Some(name)) => format!("{name}: {note}"),
                (Some(note), None) => capitalize(note),
                (None, _) if state.names().is_empty() => capitalize(state.describe(phase.phase)),
                (None, _) => {
                    let names = short_list(&state.names(), |name| *name);
                    format!("{names}: {}", state.describe(phase.phase))
                }
            };
            console.status(&safe(&text, console.style));
        }
    }
}

/// Gives the running step a row for each droplet of an operation, and says why that waits.
pub fn show_rows(board: &mut Board, state: &OperationState) {
    let Some(step) = board.running() else { return };
    let row = |clone: &CloneProgress| {
        let row = Row { name: clone.name.clone()?, steps: state.steps_of(clone) };
        (!row.steps.is_empty()).then_some(row)
    };
    let rows: Vec<Row> = state.clones.iter().filter_map(row).collect();

    let note = state.clones.iter().find_map(|clone| clone.current()?.note.clone());
    if !rows.is_empty() {
        step.rows = rows;
        step.status = note;
    } else if note.is_some() {
        step.status = note;
    }
}

fn is_complete(state: &OperationState, clone: &CloneProgress) -> bool {
    let is_done = clone.outcome.as_ref().is_some_and(Outcome::is_done);
    is_done && state.steps_of(clone).iter().all(|step| step.state == StepState::Done)
}

/// Returns true for a recovery of other droplets than those of the running step.
fn is_unrelated_recovery(board: &mut Board, state: &OperationState) -> bool {
    let Some(step) = board.running() else { return false };
    if !state.kind.is_recovery() || step.label == REPAIR {
        return false;
    }
    let names = state.names();
    !names.is_empty() && !names.iter().any(|name| step.droplets.contains(*name))
}

/// Ends the step of a recovery that has ended. After a failure, nothing else starts.
fn end_repair(board: &mut Board, recovery: &OperationState) {
    let Some(outcome) = &recovery.outcome else { return };
    board.conclude_step(end_of(Some(outcome)), outcome.text().plain());
    if outcome.is_done() {
        board.resume();
    }
}

fn describe_phase(state: &OperationState, clone: &CloneProgress, phase: &PhaseState) -> String {
    let name = clone.name.as_ref().map_or_default(|name| format!("{name}: "));
    let note = phase.note.as_ref().map_or_default(|note| format!(" ({note})"));
    format!("{name}{}{note}", state.describe(phase.phase))
}

/// Returns true for phases not worth printing: the lock, cleanup, and the tag writes of a release
/// or a rolling command.
fn is_bookkeeping(state: &OperationState, clone: &CloneProgress, phase: Phase) -> bool {
    let is_step = matches!(state.kind, Kind::ReleaseStep | Kind::RollBack | Kind::Roll);
    matches!(phase, Phase::Lock | Phase::Cleanup)
        || state.kind == Kind::Deploy
        || (is_step && clone.name.is_none())
}

/// Repeats the controller's remarks as warnings, since the board soon overwrites a status.
pub fn repeat_remarks(controller: &mut Controller, flags: &ClusterFlags, console: Console) {
    for remark in controller.take_remarks() {
        if console.has_board() {
            console.warn(&safe(&flags.complete(remark), console.style));
        }
    }
}
