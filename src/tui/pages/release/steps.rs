//! How far a release is: its verdict in one sentence, and its steps in one row.

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::Comparison;
use crate::model::cluster::{Advice, Caveats, Member, ReleaseKind, ReleaseState, Remedy, Verdict};
use crate::model::release::{
    NextStep, ReleaseProgress, StepAction, StepKind, StepStatus, Waiting, command_to_retire_base,
};
use crate::tui::widgets::{
    RunningOperation, format_minutes, is_attaching, reason_to_stop, release_clock, release_outline,
    release_steps,
};
use crate::util::amount::plural;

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
        if reason_to_stop(&self.context).is_some() {
            let what = if self.is_renewal() { "the renewal" } else { new };
            return (format!("Stopping {what}"), theme.error);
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
            ReleaseState::Rejected if self.failure().is_some() => (
                format!("{new} was {}", self.observation.caveats(&self.record).fate()),
                theme.error,
            ),
            ReleaseState::Rejected if self.is_running() => {
                (format!("Rolling back to {old}"), theme.warning)
            }
            ReleaseState::Rejected => (format!("{new} was rolled back"), theme.warning),
        }
    }

    /// Says why the version was rejected, and what happens now or what serves.
    pub fn sentence(&self) -> Span<'static> {
        let context = &self.context;
        if let Some(why) = reason_to_stop(context) {
            return format!("{}.", context.sentence(&why.to_string())).into();
        }
        let cluster = self.context.cluster;
        let progress = ReleaseProgress::new(self.observation, &cluster.spec, &cluster.policy);
        // After a renewal, or a release that is unchecked or has caveats, the text of the progress
        // says more.
        let has_caveats = !self.record.has_failed()
            && self.observation.caveats(&self.record) != Caveats::default();
        let has_advice = self.is_renewal()
            || has_caveats
            || matches!(self.record.verdict, Some(Verdict::NotChecked(_)));
        if has_advice && matches!(progress.step, NextStep::Ended) {
            return format!("{}.", context.sentence(&context.complete(&progress.text))).into();
        }

        let mut sentences = Vec::new();
        if let Some(why) = self.observation.failure_reason(&self.record) {
            sentences.push(context.sentence(&why) + ".");
        }
        if let Some(problem) = self.describe_failed_attach() {
            sentences.push(problem + ".");
        }
        if let Some(present) = self.describe_present(&progress) {
            sentences.push(present + ".");
        }
        if let Some(due) = progress.describe_due(self.observation, context.now) {
            sentences.push(due + ".");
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
            if running.is_release_step && is_attaching(&self.context) {
                let step = NextStep::Do(StepAction::ReturnBase);
                return Some(
                    self.context
                        .complete(step.describe(self.observation, &self.context.cluster.spec)),
                );
            }
            if !running.state.kind.is_of_release() {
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
        let retire = Remedy::Command(command.and("--retire-base"));
        Some(self.context.advise(&Advice::new(". To let a clone take its place, ").run(retire)))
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

    /// Says why the base droplet has not returned.
    fn describe_failed_attach(&self) -> Option<String> {
        let steps = release_outline(&self.context);
        let attach = steps.into_iter().find(|step| step.kind == StepKind::Attach)?;
        if attach.status == StepStatus::Failed { Some(attach.text) } else { None }
    }

    /// Returns the steps, and how long the release has taken or will take.
    pub fn steps(&self) -> Line<'static> {
        let mut line = release_steps(&self.context);
        if let Some(time) = self.describe_time() {
            line.push_span(Span::styled(time, self.context.theme().label));
        }
        line
    }

    fn describe_time(&self) -> Option<String> {
        if self.is_running() {
            return release_clock(&self.context);
        }
        // The record has the minutes rounded up.
        Some(format!(
            "took at most {} in total",
            format_minutes(self.record.minutes?.max(1).into())
        ))
    }
}
