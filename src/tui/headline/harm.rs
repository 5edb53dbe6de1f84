//! The top of the headline on a bad day: what visitors suffer, its likely cause, and the next step.

use ratatui::text::Line;

use super::autoscaler::titled_line;
use super::headline::INDENT;
use super::release::{is_overload_to_blame, rollback_advice};
use crate::model::findings::{CauseKind, LikelyCause};
use crate::model::policy::Harm;
use crate::tui::status::health::is_release_in_doubt;
use crate::tui::view::Context;
use crate::util::text::capitalize;

#[derive(Clone)]
pub(super) struct HarmNews {
    /// The harm and its evidence.
    start: Line<'static>,
    /// With the keys in place of commands.
    cause: Option<LikelyCause>,
}

impl HarmNews {
    pub fn find(context: &Context) -> Option<Self> {
        let harm = context.harm();
        // A doubt is about the same responses, and names the way back.
        if matches!(harm, None | Some(Harm::UnusualErrors { .. } | Harm::Slow { .. }))
            && let Some(start) = doubt(context)
        {
            return Some(Self { start, cause: None });
        }
        if let Some(harm) = harm {
            return Some(Self::of_harm(harm, context));
        }

        let steal = context.cause().filter(|cause| cause.kind == CauseKind::Steal)?;
        let start = titled_line("Slow droplet".to_owned(), context.theme().warning, &[]);
        Some(Self { start, cause: Some(with_keys(steal, context)) })
    }

    fn of_harm(harm: Harm, context: &Context) -> Self {
        let theme = context.theme();
        let style = if harm.is_severe() { theme.error } else { theme.warning };
        let line = |text: &str| titled_line(harm.title().to_owned(), style, &[text]);
        let evidence = harm.evidence();

        if matches!(harm, Harm::Errors { .. })
            && let Some(remark) = remark_on_errors(context)
        {
            return Self { start: line(&format!("{evidence}{remark}")), cause: None };
        }
        let mut cause = context.cause().map(|cause| with_keys(cause, context));
        if let Some(cause) = &mut cause
            && cause.kind == CauseKind::AtLimit
            && matches!(harm, Harm::Overloaded { .. })
        {
            // The harm has the CPU usage already.
            cause.detail.clear();
        }
        Self { start: line(&evidence), cause }
    }

    pub fn without_cause(self) -> Self {
        Self { cause: None, ..self }
    }

    /// Returns one item if all fits a row, and otherwise two. The evidence gives way to the step.
    pub fn lines(&self, width: u16) -> Vec<Line<'static>> {
        let Some(cause) = &self.cause else { return vec![self.start.clone()] };
        let first_row = |text: String| {
            let mut line = self.start.clone();
            line.push_span(format!("  {text}"));
            line
        };
        let fits = |line: &Line| line.width() <= width.into();

        let whole = first_row(cause.text());
        if fits(&whole) || cause.step.is_empty() {
            return vec![whole];
        }
        let step = capitalize(&cause.step.to_string());
        let shortened_row = |text: String| {
            let mut line = first_row(text);
            if !fits(&line) && self.start.spans.len() > 1 {
                // The header and the charts have the harm's number too.
                line.spans.remove(1);
            }
            line
        };
        let with_evidence = shortened_row(cause.statement());
        if fits(&with_evidence) {
            return vec![with_evidence, step.into()];
        }

        let with_summary = shortened_row(cause.summary.clone());
        let rest = Line::from(format!("{}. {step}", capitalize(&cause.detail)));
        let has_room =
            rest.width() + usize::from(INDENT) <= width.into() && !cause.detail.is_empty();
        vec![with_summary, if has_room { rest } else { step.into() }]
    }
}

fn with_keys(cause: &LikelyCause, context: &Context) -> LikelyCause {
    // The next news says who adds droplets.
    let step =
        if cause.kind == CauseKind::Overload { String::new() } else { context.advise(&cause.step) };
    LikelyCause { step: step.into(), ..cause.clone() }
}

/// Returns what a release says about errors, or the advice of their finding if they have no cause.
fn remark_on_errors(context: &Context) -> Option<String> {
    if is_overload_to_blame(context) {
        return Some(", because the cluster has too few droplets".to_owned());
    }
    if let Some(advice) = rollback_advice(context) {
        return Some(format!(": {advice}"));
    }
    if context.cause().is_some() {
        return None;
    }
    let problems = context.problems();
    let errors = problems.iter().find(|problem| problem.is_about_errors())?;
    Some(format!(": {}", context.advise(&errors.solution)))
}

/// Names the key for a rollback while responses are worse, but not bad enough to count as harm.
fn doubt(context: &Context) -> Option<Line<'static>> {
    if !is_release_in_doubt(context.cluster) {
        return None;
    }
    let advice = capitalize(&rollback_advice(context)?);
    Some(titled_line("Release in doubt".to_owned(), context.theme().warning, &[&advice]))
}
