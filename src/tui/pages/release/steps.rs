//! How far a release is: its verdict in one sentence, and its steps in one row.

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::Comparison;
use crate::control::scaling::CloneProgress;
use crate::model::cluster::{
    Health, Member, ReleaseFailure, ReleaseKind, ReleaseState, Verdict, format_duration, plural,
};
use crate::model::release::{
    NextStep, ReleaseProgress, Waiting, command_to_retire_base, is_replaceable, release_batches,
    release_step_duration,
};
use crate::tui::Theme;
use crate::tui::widgets::RunningOperation;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    Done,
    Running,
    Failed,
    Pending,
}

/// What a new version goes through before it replaces more than one clone.
const FIRST_STEPS: [&str; 4] = ["snapshot", "booted", "healthy", "canary"];

fn step(theme: &Theme, progress: Progress, name: &str) -> Span<'static> {
    let name =
        if (progress, name) == (Progress::Running, FIRST_STEPS[1]) { "booting" } else { name };
    let (symbol, style) = match progress {
        Progress::Done => ("✓", theme.ok),
        Progress::Running => ("●", Style::new().bold()),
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
        let theme = self.context.theme();
        let (old, new) = (&self.old.name, &self.new.name);
        let in_use = self.observation.version_name(&self.release.in_use);
        let (text, style) = match (self.release.state, self.is_running()) {
            _ if self.record.kind == ReleaseKind::Repair => {
                (format!("{in_use} is in use"), theme.ok)
            }
            (ReleaseState::Rejected, _) if self.is_renewal() => {
                ("The renewal has stopped".to_owned(), theme.error)
            }
            (_, true) if self.is_renewal() => {
                (format!("Renewing the clones of {in_use}"), theme.capacity)
            }
            (ReleaseState::Trial, _) => (format!("Trying {new}"), theme.capacity),
            (ReleaseState::Accepted, true) => (format!("Replacing {old} by {new}"), theme.capacity),
            (ReleaseState::Accepted, false) => (format!("{new} is in use"), theme.ok),
            (ReleaseState::Rejected, _) if self.failure().is_some() => {
                (format!("{new} was rejected"), theme.error)
            }
            (ReleaseState::Rejected, true) => (format!("Rolling back to {old}"), theme.warning),
            (ReleaseState::Rejected, false) => (format!("{new} was rolled back"), theme.warning),
        };
        Span::styled(text, style).bold()
    }

    /// Says why the version was rejected, and what happens now or what serves.
    pub fn sentence(&self) -> Span<'static> {
        let (context, cluster) = (&self.context, self.context.cluster);
        let progress = ReleaseProgress::new(self.observation, &cluster.spec, &cluster.policy);
        // Then the text of the end has advice.
        let needs_more =
            self.is_renewal() || matches!(self.record.verdict, Some(Verdict::NotChecked(_)));
        let now = match (&progress.step, RunningOperation::find(context)) {
            (NextStep::Ended, _) if needs_more => {
                return format!("{}.", context.complete(&context.sentence(&progress.text))).into();
            }
            (NextStep::Ended, _) => {
                Some(self.describe_serving(&progress) + &self.advice().unwrap_or_default())
            }
            (NextStep::Wait(Waiting::Lock(_)), Some(own)) if own.state.kind.is_of_release() => {
                let step = |clone: &CloneProgress| {
                    Some(format!("{}: {}", clone.name.as_ref()?, clone.current()?.phase.describe()))
                };
                own.state.clones.iter().find_map(step)
            }
            (NextStep::Wait(Waiting::Lock(_)), Some(other)) => {
                Some(format!("{} first", other.title))
            }
            _ => Some(context.complete(&progress.text)),
        };
        let parts =
            self.failure().map(|why| context.sentence(&why.to_string())).into_iter().chain(now);
        let text = parts.map(|part| part + ".").collect::<Vec<_>>().join(" ");
        Span::styled(
            text,
            if matches!(progress.step, NextStep::Blocked(_)) {
                context.theme().error
            } else {
                Style::new()
            },
        )
    }

    fn advice(&self) -> Option<String> {
        self.observation.outdated_base().filter(|base| self.observation.runs_rejected(base))?;
        let command = command_to_retire_base(self.observation, &self.context.cluster.spec)?;
        Some(
            self.context.complete(&format!(
                ". To let a clone take its place, run `{command} --retire-base`"
            )),
        )
    }

    fn describe_serving(&self, progress: &ReleaseProgress) -> String {
        let (seen, in_use) = (self.observation, &self.release.in_use);
        let name = if self.release.state == ReleaseState::Accepted {
            "It".to_owned()
        } else {
            seen.version_name(in_use)
        };
        let base = seen.outdated_base();
        let others = || {
            seen.serving()
                .filter(|member| Some(member.droplet.id) != base.map(|base| base.droplet.id))
        };
        let count = others().count();
        match base {
            _ if count == 0
                || others().any(|member| seen.image_of(member) != Some(in_use.image)) =>
            {
                progress.serving()
            }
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
        let last = if self.is_running() { Progress::Running } else { Progress::Done };
        let back =
            step(theme, last, if self.is_running() { "rolling back" } else { "rolled back" });
        let (mut steps, left) = match (self.release.state, self.failure()) {
            _ if self.record.kind == ReleaseKind::Repair => {
                (vec![step(theme, last, "outdated clones replaced")], 0)
            }
            (ReleaseState::Rejected, None) => (vec![back], 0),
            (ReleaseState::Rejected, Some(failure)) => (
                [self.failed_steps(failure), vec![step(theme, Progress::Pending, "all"), back]]
                    .concat(),
                0,
            ),
            (ReleaseState::Trial | ReleaseState::Accepted, _) => self.forward_steps(),
        };
        let per_step = release_step_duration(&self.context.cluster.spec.timing)
            + self.observation.preparation_time();
        let time = match self.record.minutes {
            _ if left > 0 => {
                Some(format!("about {} left", format_duration(per_step.saturating_mul(left))))
            }
            Some(0) => Some("<1m in all".to_owned()),
            minutes => minutes.map(|it| {
                format!(
                    "{} in all",
                    format_duration(std::time::Duration::from_secs(u64::from(it) * 60))
                )
            }),
        };
        steps.extend(time.map(|time| Span::styled(time, theme.label)));
        steps.into()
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
            | ReleaseFailure::Worker { .. } => first_steps(theme, 2, Progress::Failed),
            ReleaseFailure::Errors { .. }
            | ReleaseFailure::ClientErrors { .. }
            | ReleaseFailure::Slow { .. }
            | ReleaseFailure::Strict => first_steps(theme, 3, Progress::Failed),
        }
    }

    /// Returns the steps of a release that has not failed, and how many batches are left.
    fn forward_steps(&self) -> (Vec<Span<'static>>, u32) {
        let (theme, is_accepted) =
            (self.context.theme(), self.release.state == ReleaseState::Accepted);
        let is_counted = |member: &&&Member| {
            is_replaceable(member, &self.context.cluster.spec) && member.replaces.is_none()
        };
        let [old, new] =
            [&self.old, &self.new].map(|version| version.clones.iter().filter(is_counted).count());
        let passed = |clone: &&Member| {
            1 + usize::from(clone.is_active())
                + usize::from(clone.serves() && clone.health == Health::Healthy)
        };
        let done = if is_accepted {
            FIRST_STEPS.len()
        } else {
            self.new.clones.iter().map(passed).max().unwrap_or(1)
        };
        let mut steps = first_steps(theme, done, Progress::Running);
        if !self.is_running() {
            steps.push(step(
                theme,
                if old == 0 { Progress::Done } else { Progress::Pending },
                "all",
            ));
            return (steps, 0);
        }
        let progress = if is_accepted { Progress::Running } else { Progress::Pending };
        steps.push(step(theme, progress, &format!("{new} of {} replaced", old + new)));
        let ends = release_batches(old + new).into_iter().scan(0, |sum, batch| {
            *sum += batch;
            Some(*sum)
        });
        (
            steps,
            u32::try_from(ends.filter(|end| !is_accepted || (old > 0 && *end > new)).count())
                .unwrap_or(0),
        )
    }
}
