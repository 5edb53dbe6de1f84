//! The sentence above the page of events.

use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::control::recording::Incident;
use crate::model::cluster::{format_duration, plural};
use crate::tui::view::Context;

/// Shorter gaps are left by every restart.
const SHORT_GAP_S: i64 = 300;

/// Returns the headline of an incident, or else what the recording says about the time without one.
pub fn headline(context: &Context, incident: Option<&Incident>) -> Option<Line<'static>> {
    let theme = context.theme();
    if let Some(incident) = incident {
        let title = Span::styled(incident.title.clone(), theme.level(incident.level).1).bold();
        return Some(Line::from(vec![title, format!("  {}", incident.story).into()]));
    }
    let past = context.recorded?;
    let (Some([first, _]), Some([last, _])) = (past.replay.covered.first(), past.replay.covered.last()) else {
        let why = past.problem.as_deref().map(|problem| format!("  ({problem})")).unwrap_or_default();
        return Some(Line::from(vec!["Nothing was recorded yet".bold(), why.into()]));
    };
    let gap_s = past.replay.unrecorded_s([first, last].map(|at| at.as_second()));
    let title = format!("No incidents since {}", day_and_time(*first, context));
    let (title, story) = if gap_s < SHORT_GAP_S {
        (
            Span::styled(title, theme.ok),
            "The recording starts then, and shows no lasting errors and no failed droplet.".to_owned(),
        )
    } else {
        let (gap, count) = (Duration::from_secs(gap_s.unsigned_abs() / 60 * 60), past.replay.covered.len() - 1);
        let story = format!(
            "But the recording has {}, {} in all, about which it tells nothing.",
            plural(count, "gap"),
            format_duration(gap)
        );
        (Span::styled(title, theme.warning), story)
    };
    Some(Line::from(vec![title.bold(), format!("  {story}").into()]))
}

fn day_and_time(at: Timestamp, context: &Context) -> String {
    let [then, now] = [at, context.now].map(|time| time.to_zoned_datetime(context.options.zone.clone()));
    then.strftime(if then.date() == now.date() { "%H:%M" } else { "%a %-d %b, %H:%M" }).to_string()
}
