//! The first row on a bad day: what visitors suffer, why, and the key that helps.

use super::health::{UNKNOWN, start};
use super::news::{News, Subject};
use super::row::{Part, Priority, Row, title};
use super::{LogFinding, Viewpoint};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::cluster::{Metric, Remedy, ServingChange};
use crate::model::findings::{CauseKind, Level, LikelyCause, may_rejected_version_be_to_blame};
use crate::model::policy::Harm;
use crate::tui::status::health::is_release_in_doubt;
use crate::tui::view::Context;
use crate::tui::widgets::{is_rollback_advisable, is_rollback_imminent};

/// Returns `None` if visitors are not known to suffer. What the row tells is taken out of `news`.
pub fn describe(viewpoint: Viewpoint<'_>, news: &mut Vec<News>) -> Option<Row> {
    let context = viewpoint.context;
    let harm = context.harm();

    // A doubt is about the same responses, and names the way back.
    let is_mild = matches!(harm, None | Some(Harm::UnusualErrors { .. } | Harm::Slow { .. }));
    if is_mild
        && is_release_in_doubt(context.cluster)
        && (harm.is_none() || is_rollback_advisable(context))
    {
        return Some(describe_doubt(harm, context));
    }

    let Some(harm) = harm else { return describe_early_sign(viewpoint) };
    let mut row = describe_harm(harm, context);
    let cause = context.cause().filter(|it| it.kind != CauseKind::Unknown);
    let has_errors = matches!(harm, Harm::Errors { .. });
    let rejection = news.iter().position(|it| it.subject == Subject::Rejection);
    let rejection = rejection.filter(|_| has_errors && fits_rejected_version(context));

    if let Some(cause) = cause
        && cause.kind.is_of_release()
    {
        add_cause(&mut row, cause, viewpoint);
    } else if let Some(finding) = context.log_finding() {
        add_log_finding(&mut row, &finding, viewpoint);
    } else if let Some(cause) = cause {
        add_cause(&mut row, cause, viewpoint);
    } else if let Some(index) = rejection {
        // The errors of a rejected version are reported late.
        add_news(&mut row, &news.remove(index), viewpoint);
    } else if let Some(index) = news.iter().position(|it| it.subject == Subject::Outage) {
        add_news(&mut row, &news.remove(index), viewpoint);
    } else if context.cluster.observation().is_some_and(|it| it.members.is_empty()) {
        row.add(Part::new(Priority::High, "The load balancer has no droplets"));
    } else if let Some(effect) = describe_search(harm) {
        row.add_right(viewpoint.key_of_logs(effect));
    } else if let Some(index) = news.iter().position(|it| it.level == Level::Error) {
        add_news(&mut row, &news.remove(index), viewpoint);
    }
    Some(row)
}

fn describe_doubt(harm: Option<Harm>, context: &Context) -> Row {
    let mut row = match harm {
        Some(harm) => describe_harm(harm, context),
        None => start(Level::Warning, UNKNOWN, context),
    };
    row.add(Part::new(Priority::Always, "Release in doubt"));
    row.continue_with(Priority::High, ": responses may be worse than before");
    if is_rollback_advisable(context) {
        row.add_right(rollback_key(context));
    }
    row
}

fn fits_rejected_version(context: &Context) -> bool {
    let cluster = context.cluster;
    let observation = cluster.observation();
    observation.is_some_and(|seen| may_rejected_version_be_to_blame(seen, &cluster.policy))
}

/// The logs show failures before the load balancer does.
fn describe_early_sign(viewpoint: Viewpoint<'_>) -> Option<Row> {
    let finding = viewpoint.context.log_finding()?;
    let mut row = start(Level::Error, "Requests fail", viewpoint.context);
    add_log_finding(&mut row, &finding, viewpoint);
    Some(row)
}

fn describe_harm(harm: Harm, context: &Context) -> Row {
    let level = if harm.is_severe() { Level::Error } else { Level::Warning };
    let (symbol, style) = context.theme().level(level);
    let with_symbol = |words: &str| title(format!("{symbol} {words}"), style);
    let with_figure = |word: &str, figure: String| {
        let long = with_symbol(&format!("{word}, {figure}"));
        Row::new(Part::new(Priority::Always, with_symbol(word)).or_longer(Priority::High, long))
    };

    if let Some(change) = context.change_after_harm()
        && let Some(forms) = describe_past_harm(harm, change)
    {
        let [brief, dated, whole] = forms.map(|words| with_symbol(&words));
        let part = Part::new(Priority::Always, brief).or_longer(Priority::High, dated);
        return Row::new(part.or_longer(Priority::Medium, whole));
    }

    match harm {
        Harm::Down => start(level, "Down", context),
        Harm::Errors { percent, are_unanswered }
        | Harm::UnusualErrors { percent, are_unanswered } => {
            let share = Harm::format_error_share(percent);
            let outcome = if are_unanswered { "unanswered" } else { "fail" };
            let short = Part::new(Priority::Always, with_symbol(&format!("{share} {outcome}")));
            let long = with_symbol(&format!("{share} of requests {outcome}"));
            Row::new(short.or_longer(Priority::Medium, long))
        }
        Harm::Overloaded { .. } => with_figure("Overloaded", harm.evidence()),
        Harm::Slow { response_ms } => with_figure("Slow", Metric::ResponseTime.format(response_ms)),
    }
}

/// Returns the title of a harm from before a change, in three lengths.
fn describe_past_harm(harm: Harm, change: &ServingChange) -> Option<[String; 3]> {
    let time = change.describe_time();
    match harm {
        Harm::Errors { percent, are_unanswered }
        | Harm::UnusualErrors { percent, are_unanswered } => {
            let share = Harm::format_error_share(percent);
            let outcome = if are_unanswered { "were unanswered" } else { "failed" };
            let brief = format!("{share} {outcome}");
            let dated = format!("{brief} {time}");
            Some([brief, dated, format!("{share} of requests {outcome} {time}")])
        }
        Harm::Slow { response_ms } => {
            let dated = format!("Was slow {time}");
            let whole = format!("{dated}, {}", Metric::ResponseTime.format(response_ms));
            Some(["Was slow".to_owned(), dated, whole])
        }
        Harm::Down | Harm::Overloaded { .. } => None,
    }
}

fn rollback_key(context: &Context) -> Part {
    let key = context.first_key(KeyContext::Page, KeyAction::RollBack);
    Part::of_key(&key, "rolls back", context.theme()).advising(KeyAction::RollBack, None)
}

fn add_log_finding(row: &mut Row, finding: &LogFinding, viewpoint: Viewpoint<'_>) {
    row.add(Part::new(Priority::Always, finding.claim.clone()));
    row.continue_with(Priority::Low, finding.detail.clone());
    row.droplets.clone_from(&finding.droplets);

    let chosen = finding.droplets.iter().find(|id| Some(**id) == viewpoint.selected);
    let detach = chosen.or(finding.droplets.first()).map(|id| Remedy::Detach(*id));
    let key = detach.and_then(|remedy| viewpoint.key_of_remedy(&remedy, row));
    row.add_right(key.unwrap_or_else(|| viewpoint.key_of_logs("shows the requests")));
}

fn add_cause(row: &mut Row, cause: &LikelyCause, viewpoint: Viewpoint<'_>) {
    let is_overloaded = matches!(viewpoint.context.harm(), Some(Harm::Overloaded { .. }));
    if cause.kind == CauseKind::Overload && is_overloaded {
        // The title has said "Overloaded" already.
        row.add(Part::new(Priority::High, viewpoint.context.sentence(&cause.detail)));
        return;
    }

    let brief = Part::new(Priority::Always, cause.brief.clone());
    row.add(brief.or_longer(Priority::High, cause.summary.clone()));
    if !cause.detail.is_empty() {
        row.continue_with(Priority::Low, format!(": {}", cause.detail));
    }

    row.droplets.clone_from(&cause.suspects);

    if cause.kind.is_of_release() && is_rollback_imminent(viewpoint.context) {
        return;
    }
    if cause.kind == CauseKind::Release && is_rollback_advisable(viewpoint.context) {
        row.add_right(rollback_key(viewpoint.context));
        return;
    }

    // The second row says who adds droplets, and what is being done to a suspect.
    let is_worked_on = cause.suspects.first().is_some_and(|id| viewpoint.context.is_worked_on(*id));
    if cause.kind == CauseKind::Overload || cause.step.is_empty() || is_worked_on {
        return;
    }
    let key = match (cause.step.first_remedy(), cause.suspects.len()) {
        (Some(Remedy::SummarizeLogs), 1) => Some(viewpoint.key_of_logs("shows its errors")),
        _ => viewpoint.key_of_advice(&cause.step, row),
    };
    row.add_right(key.unwrap_or_else(|| viewpoint.way_to_why("says more", Priority::Key)));
}

pub(super) fn add_news(row: &mut Row, news: &News, viewpoint: Viewpoint<'_>) {
    let context = viewpoint.context;
    let brief = Part::new(Priority::Always, context.sentence(&context.complete(&news.brief)));
    // The reason for a rejection has a share of errors of its own.
    if news.subject == Subject::Rejection {
        row.add(Part::new(Priority::Always, context.complete(&news.brief)));
    } else {
        row.add(brief.or_longer(Priority::Medium, context.sentence(&context.complete(&news.what))));
    }
    row.droplets.clone_from(&news.droplets);
    let key = viewpoint.key_of_advice(&news.solution, row);
    row.add_right(key.unwrap_or_else(|| viewpoint.way_to_why("says more", Priority::Key)));
}

/// Says what the logs would show about a harm without a known cause.
fn describe_search(harm: Harm) -> Option<&'static str> {
    match harm {
        Harm::Down | Harm::Errors { .. } | Harm::UnusualErrors { .. } => Some("shows what fails"),
        Harm::Slow { .. } => Some("shows what is slow"),
        Harm::Overloaded { .. } => None,
    }
}
