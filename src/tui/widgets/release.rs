//! A release on any page: the same steps and clock as in `deploy`, and the key that rolls it back.

use std::time::Duration;

use ratatui::style::Style;
use ratatui::text::{Line, Span};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::cluster::{
    Observation, ReleaseFailure, ReleaseKind, Verdict, elapsed, format_duration,
};
use crate::model::release::{
    Deployment, NextStep, OutlineStep, ReplacedCount, Rollout, StepAction, StepKind, StepStatus,
    outline, outline_during_snapshot,
};
use crate::tui::Theme;
use crate::tui::view::Context;

/// How long a finished release counts as recent.
const RECENT: Duration = Duration::from_secs(600);

/// A release that waits for its snapshot, here or on another machine.
pub struct PendingRelease {
    pub title: String,
    /// How long the snapshot has taken.
    pub clock: Option<String>,
    steps: Vec<OutlineStep>,
}

impl PendingRelease {
    pub fn find(context: &Context) -> Option<Self> {
        let cluster = context.cluster;
        let observation = cluster.observation()?;
        let request = observation.snapshot_request();

        let (title, deployment) = if let Some(own) = cluster.release_after_snapshot() {
            (format!("Taking snapshot {}", own.snapshot), own.clone())
        } else if request.is_some() && observation.releasing.is_none() {
            let base = observation.base_member()?;
            // The release's options aren't recorded yet. A detached base droplet usually returns.
            let retires_base = if base.stage().is_detached() { Some(true) } else { None };
            let has_extra = true;
            let likely = Deployment::of_new_snapshot(None, observation, &cluster.spec).ok()?;
            let title = format!("Taking a snapshot of {}", base.droplet.name);
            (title, likely.with_options(has_extra, retires_base))
        } else {
            return None;
        };

        let clock = request.map(|request| {
            format!("{} so far", format_minutes(elapsed(request.at, context.now).as_secs() / 60))
        });
        let steps =
            outline_during_snapshot(&deployment, observation, &cluster.spec, &cluster.policy);
        Some(Self { title, clock, steps })
    }

    pub fn steps(&self, theme: &Theme) -> Line<'static> {
        self.steps.iter().map(|step| step_span(step, theme)).collect()
    }
}

/// Formats whole minutes. Showing seconds would redraw the terminal throughout a release.
pub fn format_minutes(minutes: u64) -> String {
    if minutes == 0 { "<1m".to_owned() } else { format_duration(Duration::from_secs(minutes * 60)) }
}

/// Returns the steps of the running release, or else of the last one.
pub fn release_outline(context: &Context) -> Vec<OutlineStep> {
    let cluster = context.cluster;
    let Some(observation) = cluster.observation() else { return Vec::new() };
    let mut steps = outline(observation, &cluster.spec, &cluster.policy);

    // What happens to the base droplet later, such as the next update, is no fault of the release.
    let is_detached = observation.base_member().is_some_and(|base| base.stage().is_detached());
    if observation.releasing.is_none() && (is_detached || !has_just_ended(observation, context)) {
        steps.retain(|step| step.kind != StepKind::Attach || step.status == StepStatus::Done);
    }
    steps
}

/// Returns true while the release puts the base droplet back.
pub fn is_attaching(context: &Context) -> bool {
    let steps = release_outline(context);
    steps.iter().any(|step| step.kind == StepKind::Attach && step.status == StepStatus::Running)
}

/// Returns the steps of [`release_outline`] in one row.
pub fn release_steps(context: &Context) -> Line<'static> {
    release_outline(context).iter().map(|step| step_span(step, context.theme())).collect()
}

fn step_span(step: &OutlineStep, theme: &Theme) -> Span<'static> {
    let (symbol, style) = match step.status {
        StepStatus::Done => ("✓", theme.ok),
        StepStatus::Running => ("●", Style::new().bold()),
        StepStatus::Incomplete => ("!", theme.warning),
        StepStatus::Failed => ("✗", theme.error.bold()),
        StepStatus::Pending => ("○", theme.label),
    };
    let count = match step.count {
        Some(ReplacedCount { done, total }) if total > 1 => format!(" {done} of {total}"),
        _ => String::new(),
    };
    Span::styled(format!("{symbol} {}{count}  ", step.kind.label()), style)
}

/// Returns why the version on trial is about to be stopped. The tags only show that a moment later.
pub fn reason_to_stop(context: &Context) -> Option<ReleaseFailure> {
    let cluster = context.cluster;
    let observation = cluster.observation()?;
    if !observation.is_trying_version() || observation.pause().is_some() {
        return None;
    }
    match Rollout::running(observation, &cluster.spec, &cluster.policy)?.step() {
        NextStep::Do(StepAction::Judge(Verdict::Fails(why))) => Some(why),
        _ => None,
    }
}

/// Returns true if the version on trial is about to be stopped, and a machine is there to do that.
pub fn is_rollback_imminent(context: &Context) -> bool {
    let cluster = context.cluster;
    let is_attended =
        cluster.is_busy() || cluster.observation().is_some_and(Observation::is_attended);
    is_attended && reason_to_stop(context).is_some()
}

/// Returns how long the running release still takes: `about 6m left`.
pub fn release_clock(context: &Context) -> Option<String> {
    if reason_to_stop(context).is_some() {
        return None;
    }
    let cluster = context.cluster;
    let observation = cluster.observation()?;
    let left = Rollout::running(observation, &cluster.spec, &cluster.policy)?.time_left()?;
    left.describe(elapsed(observation.at, context.now))
}

/// Returns true if the last release has ended in the last minutes.
pub fn has_just_ended(observation: &Observation, context: &Context) -> bool {
    let ended_at = observation.release_record().and_then(|record| record.ended_at());
    observation.releasing.is_none() && ended_at.is_some_and(|at| elapsed(at, context.now) <= RECENT)
}

/// Returns true if the load explains the bad responses of the running release.
fn is_overload_to_blame(context: &Context) -> bool {
    let cluster = context.cluster;
    let Some(observation) = cluster.observation() else { return false };
    let running = Rollout::running(observation, &cluster.spec, &cluster.policy);
    running.is_some_and(|rollout| rollout.is_overload_to_blame())
}

/// Returns true if errors can be the fault of a running or recent release, and a key rolls that back.
pub fn is_rollback_advisable(context: &Context) -> bool {
    let Some(observation) = context.cluster.observation() else { return false };
    let Some(record) = observation.release_record() else { return false };
    let is_served = record.kind == ReleaseKind::Release
        && !record.has_failed()
        && (observation.releasing.is_some() || has_just_ended(observation, context));
    // During a snapshot, the key would not undo the update that is being released.
    if !is_served
        || !Deployment::is_rollback_advisable(observation)
        || PendingRelease::find(context).is_some()
    {
        return false;
    }

    // Without the new droplets, even more requests would fail.
    if is_overload_to_blame(context) {
        return false;
    }

    let key = context.first_key(KeyContext::Page, KeyAction::RollBack);
    !key.is_empty() && context.state.refusal().is_none()
}
