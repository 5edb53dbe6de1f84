//! The sentences above the page of events.

use jiff::Timestamp;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::control::recording::{Incident, describe_calm};
use crate::tui::view::Context;

/// Returns the headline of an incident, or else what the recording says about the time without one.
pub fn headline(context: &Context, incident: Option<&Incident>) -> Vec<Line<'static>> {
    match incident {
        Some(incident) => describe_incident(incident, context),
        None => Vec::from_iter(describe_absence(context)),
    }
}

fn describe_incident(incident: &Incident, context: &Context) -> Vec<Line<'static>> {
    let (_, style) = context.theme().level(incident.level);
    let title = Span::styled(incident.title.clone(), style);
    let cause = incident.cause().map_or_default(|cause| format!(": {cause}"));
    let mut lines = vec![Line::from(vec![title.bold(), cause.bold()])];

    let details = incident.details();
    if !details.is_empty() {
        lines.push(details.into());
    }
    lines
}

fn describe_absence(context: &Context) -> Option<Line<'static>> {
    let theme = context.theme();
    if context.is_loading_past() {
        return Some(Line::from("Loading the past …".bold()));
    }

    let past = context.recorded?;
    let Some([first, _]) = past.replay.covered.first() else {
        let why = past.problem.as_deref().map_or_default(|problem| format!("  ({problem})"));
        return Some(Line::from(vec!["Nothing was recorded yet".bold(), why.into()]));
    };

    let period = [*first, context.now.max(*first)].map(Timestamp::as_second);
    let calm = describe_calm(&past.replay, context.cluster, period);
    let since = day_and_time(*first, context);
    let title = if calm.is_complete {
        Span::styled(format!("No incidents since {since}"), theme.ok)
    } else {
        Span::styled(format!("No incident was seen since {since}"), theme.warning)
    };
    Some(Line::from(vec![title.bold(), format!("  {}", calm.details).into()]))
}

fn day_and_time(at: Timestamp, context: &Context) -> String {
    let [then, now] =
        [at, context.now].map(|time| time.to_zoned_datetime(context.options.zone.clone()));
    then.strftime(if then.date() == now.date() { "%H:%M" } else { "%a %-d %b, %H:%M" }).to_string()
}
