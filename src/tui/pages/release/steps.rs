//! How far a release is: its verdict in one sentence, and its steps in one row.

use std::time::Duration;

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::Comparison;

use crate::model::cluster::{
    Health, Member, ReleaseFailure, ReleaseKind, ReleaseState, Verdict, format_duration, plural,
};
use crate::model::release::{
    NextStep, ReleaseProgress, Waiting, command_to_retire_base, is_replaceable,
};
use crate::tui::Theme;
use crate::tui::widgets::{RunningOperation, release_clock};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    Done,
    Running,
    /// It has ended without a result.
    Unchecked,
    Failed,
    Pending,
}

/// What a new version goes through before it replaces more than one clone.
const FIRST_STEPS: [&str; 4] = ["snapshot", "booted", "healthy", "canary"];

/// How many of the first steps are done in each state.
const SNAPSHOT_TAKEN: usize = 1;
const BOOTED: usize = 2;
const HEALTHY: usize = 3;

fn steps_done(clone: &Member) -> usize {
    let mut done = SNAPSHOT_TAKEN;
    if clone.is_active() {
        done += 1;
    }
    if clone.serves() && clone.health == Health::Healthy {
        done += 1;
    }
    done
}

fn step(theme: &Theme, progress: Progress, name: &str) -> Span<'static> {
    let name =
        if (progress, name) == (Progress::Running, FIRST_STEPS[1]) { "booting" } else { name };
    let (symbol, style) = match progress {
        Progress::Done => ("✓", theme.ok),
        Progress::Running => ("●", Style::new().bold()),
        Progress::Unchecked => ("!", theme.warning),
        Progress::Failed => ("✗", theme.error.bold()),
        Progress::Pending => ("○", theme.label),
    };
    Span::styled(format!("{symbol} {name}  "), style)
}

/// Returns the first steps, of which some are done.
pub fn first_steps(theme: &Theme, done: usize, next: Progress) -> Vec<Span<'static>> {
    let progress = |index: usize| match index.cmp(&done) {
        std::cmp::Ordering::Less => Progress::Done,
        std::cmp::Ordering::Equal => next,
        std::cmp::Ordering::Greater => Progress::Pending,
    };
    FIRST_STEPS.iter().enumerate().map(|(index, name)| step(theme, progress(index), name)).collect()
}

impl Comparison<'_> {
    pub fn title(&self) -> Span<'static> {
        let (text, style) = self.title_with_style();
        Span::styled(text, style).bold()
    }

    fn title_with_style(&self) -> (String, Style) {
        let theme = self.context.theme();
        let old = &self.old.name;
        let new = &self.new.name;
        let in_use = self.observation.version_name(&self.release.in_use);

        // A repair and a renewal keep the version, so they have no old and new one to name.
        if self.record.kind == ReleaseKind::Repair {
            return (format!("{in_use} is in use"), theme.ok);
        }
        if self.is_renewal() && self.release.state == ReleaseState::Rejected {
            return ("The renewal has stopped".to_owned(), theme.error);
        }
        if self.is_renewal() && self.is_running() {
            return (format!("Renewing the clones of {in_use}"), theme.capacity);
        }

        match self.release.state {
            ReleaseState::Trial => (format!("Trying {new}"), theme.capacity),
            ReleaseState::Accepted if self.is_running() => {
                (format!("Replacing {old} by {new}"), theme.capacity)
            }
            ReleaseState::Accepted => (format!("{new} is in use"), theme.ok),
            ReleaseState::Rejected if self.failure().is_some() => {
                (format!("{new} was rejected"), theme.error)
            }
            ReleaseState::Rejected if self.is_running() => {
                (format!("Rolling back to {old}"), theme.warning)
            }
            ReleaseState::Rejected => (format!("{new} was rolled back"), theme.warning),
        }
    }

    /// Says why the version was rejected, and what happens now or what serves.
    pub fn sentence(&self) -> Span<'static> {
        let context = &self.context;
        let cluster = self.context.cluster;
        let progress = ReleaseProgress::new(self.observation, &cluster.spec, &cluster.policy);
        // After a renewal or an unchecked release, the text of the progress has advice.
        let has_advice =
            self.is_renewal() || matches!(self.record.verdict, Some(Verdict::NotChecked(_)));
        if has_advice && matches!(progress.step, NextStep::Ended) {
            return format!("{}.", context.complete(&context.sentence(&progress.text))).into();
        }

        let mut sentences = Vec::new();
        if let Some(why) = self.failure() {
            sentences.push(context.sentence(&why.to_string()) + ".");
        }
        if let Some(present) = self.describe_present(&progress) {
            sentences.push(present + ".");
        }

        let is_blocked = matches!(progress.step, NextStep::Blocked(_));
        let style = if is_blocked { context.theme().error } else { Style::new() };
        Span::styled(sentences.join(" "), style)
    }

    fn describe_present(&self, progress: &ReleaseProgress) -> Option<String> {
        if matches!(progress.step, NextStep::Ended) {
            return Some(self.describe_serving(progress) + &self.advice().unwrap_or_default());
        }

        if matches!(progress.step, NextStep::Wait(Waiting::Lock(_)))
            && let Some(running) = RunningOperation::find(&self.context)
        {
            if !running.state.kind.id().is_of_release() {
                return Some(format!("{} first", running.title));
            }
            return running.state.clones.iter().find_map(|clone| {
                let name = clone.name.as_ref()?;
                let step = clone.current()?;
                Some(format!("{name}: {}", step.phase.describe()))
            });
        }
        Some(self.context.complete(&progress.text))
    }

    fn advice(&self) -> Option<String> {
        let base = self.observation.outdated_base()?;
        if !self.observation.runs_rejected(base) {
            return None;
        }
        let command = command_to_retire_base(self.observation, &self.context.cluster.spec)?;
        Some(
            self.context.complete(&format!(
                ". To let a clone take its place, run `{command} --retire-base`"
            )),
        )
    }

    fn describe_serving(&self, progress: &ReleaseProgress) -> String {
        let seen = self.observation;
        let in_use = &self.release.in_use;
        let name = if self.release.state == ReleaseState::Accepted {
            "It".to_owned()
        } else {
            seen.version_name(in_use)
        };

        let outdated_base = seen.outdated_base();
        let mut others: Vec<&Member> = seen.serving().collect();
        if let Some(base) = outdated_base {
            others.retain(|member| member.droplet.id != base.droplet.id);
        }
        let is_mixed = others.iter().any(|member| seen.image_of(member) != Some(in_use.image));
        if others.is_empty() || is_mixed {
            return progress.serving();
        }

        let count = others.len();
        match outdated_base {
            None if count == 1 => format!("{name} serves on the only droplet"),
            None => format!("{name} serves on all {count} droplets"),
            Some(base) => {
                let version = seen
                    .base_image()
                    .map_or_else(|| "its own version".to_owned(), |id| seen.image_name(id));
                format!(
                    "{name} serves on {}, and {} still serves {version}",
                    plural(count, "clone"),
                    base.droplet.name
                )
            }
        }
    }

    /// Returns the steps, and how long the release has taken or will take.
    pub fn steps(&self) -> Line<'static> {
        let theme = self.context.theme();
        let mut steps = if self.record.kind == ReleaseKind::Repair {
            vec![self.last_step("outdated clones replaced")]
        } else if self.release.state == ReleaseState::Rejected {
            self.rollback_steps()
        } else {
            self.forward_steps()
        };

        if let Some(time) = self.describe_time() {
            steps.push(Span::styled(time, theme.label));
        }
        steps.into()
    }

    fn last_step(&self, text: &str) -> Span<'static> {
        let progress = if self.is_running() { Progress::Running } else { Progress::Done };
        step(self.context.theme(), progress, text)
    }

    fn rollback_steps(&self) -> Vec<Span<'static>> {
        let mut steps = Vec::new();
        if let Some(failure) = self.failure() {
            steps.extend(self.failed_steps(failure));
            steps.push(step(self.context.theme(), Progress::Pending, "all"));
        }
        steps.push(self.last_step(if self.is_running() { "rolling back" } else { "rolled back" }));
        steps
    }

    fn describe_time(&self) -> Option<String> {
        if self.is_running() {
            return release_clock(&self.context);
        }

        let total = match self.record.minutes? {
            0 => "<1m".to_owned(),
            minutes => format_duration(Duration::from_secs(u64::from(minutes) * 60)),
        };
        Some(format!("{total} in all"))
    }

    fn failed_steps(&self, failure: &ReleaseFailure) -> Vec<Span<'static>> {
        let theme = self.context.theme();
        match failure {
            // Whether it has booted is not recorded.
            ReleaseFailure::NotStarted => {
                vec![
                    step(theme, Progress::Done, FIRST_STEPS[0]),
                    step(theme, Progress::Failed, "not started"),
                ]
            }
            ReleaseFailure::Unhealthy { .. }
            | ReleaseFailure::Stopped { .. }
            | ReleaseFailure::HealthUnknown { .. }
            | ReleaseFailure::Worker { .. } => first_steps(theme, BOOTED, Progress::Failed),
            ReleaseFailure::Errors { .. }
            | ReleaseFailure::ClientErrors { .. }
            | ReleaseFailure::Slow { .. }
            | ReleaseFailure::Strict => first_steps(theme, HEALTHY, Progress::Failed),
        }
    }

    /// Returns the steps of a release that has not failed.
    fn forward_steps(&self) -> Vec<Span<'static>> {
        let theme = self.context.theme();
        let is_accepted = self.release.state == ReleaseState::Accepted;
        let done = if is_accepted {
            FIRST_STEPS.len()
        } else {
            self.new.clones.iter().copied().map(steps_done).max().unwrap_or(SNAPSHOT_TAKEN)
        };
        let mut steps = if matches!(self.record.verdict, Some(Verdict::NotChecked(_))) {
            first_steps(theme, HEALTHY, Progress::Unchecked)
        } else {
            first_steps(theme, done, Progress::Running)
        };

        let outdated = self.count_replaceable(&self.old.clones);
        let replaced = self.count_replaceable(&self.new.clones);
        if self.is_running() {
            let progress = if is_accepted { Progress::Running } else { Progress::Pending };
            let total = outdated + replaced;
            steps.push(step(theme, progress, &format!("{replaced} of {total} replaced")));
        } else {
            let progress = if outdated == 0 { Progress::Done } else { Progress::Pending };
            steps.push(step(theme, progress, "all"));
        }
        steps
    }

    fn count_replaceable(&self, clones: &[&Member]) -> usize {
        let spec = &self.context.cluster.spec;
        clones
            .iter()
            .filter(|clone| is_replaceable(clone, spec) && clone.replaces.is_none())
            .count()
    }
}
