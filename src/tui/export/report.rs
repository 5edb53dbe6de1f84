//! The period of the charts as Markdown, for a post-mortem. Names and lines come from droplets, so
//! they are escaped.

use std::fmt::Write;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::control::recording::{Incident, Lane, LaneState, Playback};
use crate::control::worker::Event;
use crate::model::cluster::{Metric, elapsed};
use crate::tui::feeds::replay_feed::RecordedPast;
use crate::tui::format::date;
use crate::tui::view::Context;
use crate::tui::widgets::{Period, lanes_within};
use crate::util::text::clean;

/// The headline of `shown` comes first, and those of the other incidents in the period after it.
/// `events` are the newest first.
pub fn markdown(
    context: &Context,
    period: Period,
    shown: Option<&Incident>,
    events: &[Event],
) -> String {
    let is_present = period.end >= Period::new(context).end;
    let charts_start = period.end.checked_sub(period.range).unwrap_or_default();
    let charts_end = if is_present { context.now } else { period.end };
    let shown = shown.filter(|incident| overlaps(incident, charts_start, charts_end));

    let mut text = format!("# {}\n\n", escape(&context.cluster.spec.name));
    add_headlines(&mut text, shown, [charts_start, charts_end], context);

    // An incident can be longer than the charts.
    let [start, end] = match shown.map(full_period) {
        Some([incident_start, incident_end]) => {
            [charts_start.min(incident_start), charts_end.max(incident_end)]
        }
        None => [charts_start, charts_end],
    };
    let zone = &context.options.zone;
    let _ = writeln!(text, "{} to {}", date(start, zone), date(end, zone));

    let is_within = |event: &&Event| event.at >= start && (is_present || event.at <= end);
    add_events(&mut text, events.iter().rev().filter(is_within), context);
    add_peaks(&mut text, [start, end], context);
    if let Some(past) = context.recorded {
        add_droplets(&mut text, past, [start, end], zone);
        add_gaps(&mut text, &past.replay, [start, end], zone);
        add_final_logs(&mut text, &past.replay, [start, end]);
    }
    text
}

/// Returns the period of an incident, including what was examined after it.
fn full_period(incident: &Incident) -> [Timestamp; 2] {
    let [start, end] = incident.period;
    let [_, examined_until] = incident.examined;
    [start, end.max(examined_until)]
}

fn overlaps(incident: &Incident, start: Timestamp, end: Timestamp) -> bool {
    let [incident_start, incident_end] = full_period(incident);
    incident_start <= end && incident_end >= start
}

/// Adds the incident that is shown, and then the others of the period.
fn add_headlines(
    text: &mut String,
    shown: Option<&Incident>,
    [start, end]: [Timestamp; 2],
    context: &Context,
) {
    if let Some(incident) = shown {
        add_headline(text, incident, context);
    }
    for incident in context.recorded.iter().flat_map(|past| &*past.incidents) {
        if overlaps(incident, start, end) && Some(incident) != shown {
            add_headline(text, incident, context);
        }
    }
}

fn add_headline(text: &mut String, incident: &Incident, context: &Context) {
    let time = date(incident.at, &context.options.zone);
    let sentences = format!("**{}.** {}", escape(&incident.summary()), escape(&incident.remarks));
    let _ = writeln!(text, "{} ({time})\n", sentences.trim_end());

    if let Some(message) = incident.log_message() {
        // Unlike a fence, an indented block cannot be ended by its content.
        let _ = writeln!(text, "The most frequent message of the logs:\n\n    {message}\n");
    }
}

fn add_events<'a>(text: &mut String, events: impl Iterator<Item = &'a Event>, context: &Context) {
    *text += "\n## Events\n\n| time | level | event |\n|---|---|---|\n";
    for event in events {
        let time = date(event.at, &context.options.zone);
        let sentence = escape(&context.complete(event.text()));
        let _ = writeln!(text, "| {time} | {:?} | {sentence} |", event.level());
    }
}

fn add_peaks(text: &mut String, [start, end]: [Timestamp; 2], context: &Context) {
    *text += "\n## Peaks\n\n| metric | highest | at |\n|---|---|---|\n";
    let replay = context.recorded.map(|past| &*past.replay);
    for metric in [Metric::Errors, Metric::ResponseTime, Metric::Cpu, Metric::Memory] {
        let recorded =
            replay.and_then(|replay| replay.traffic.get(&metric).or(replay.means.get(&metric)));
        let fetched = context.cluster.history.cluster.get(&metric);
        let Some(series) = recorded.or(fetched) else { continue };

        let samples = series.after(start).iter().take_while(|sample| sample.at <= end);
        if let Some(peak) = samples.max_by(|left, right| left.value.total_cmp(&right.value)) {
            let value = metric.format(peak.value);
            let time = date(peak.at, &context.options.zone);
            let _ = writeln!(text, "| {} | {value} | {time} |", metric.title());
        }
    }
}

fn add_droplets(
    text: &mut String,
    past: &RecordedPast,
    [start, end]: [Timestamp; 2],
    zone: &TimeZone,
) {
    *text += "\n## Droplets\n\n";
    *text += "| name | ID | version | created | first failed | gone by |\n";
    *text += "|---|---|---|---|---|---|\n";

    let cell = |at: Option<Timestamp>| at.map_or_default(|at| date(at, zone));
    let period = Period { end, range: elapsed(start, end) };
    for Lane { droplet, spans, gone_by, .. } in lanes_within(&past.replay, period) {
        let created_at = Timestamp::from_second(droplet.created_at).ok();
        let failed_check =
            spans.iter().find(|([_, until], state)| *state == LaneState::Failing && *until > start);
        // A droplet can fail its requests, and still pass the health check.
        let incidents = past.incidents.iter().filter(|incident| overlaps(incident, start, end));
        let blamed = incidents.filter_map(|incident| incident.first_failure_of(droplet.id));
        let failures = blamed.chain(failed_check.map(|([since, _], _)| *since));
        let first_failure = failures.min().map(|at| at.max(created_at.unwrap_or(at)));

        let cells = [
            escape(&droplet.name),
            droplet.id.to_string(),
            escape(droplet.version.as_deref().unwrap_or_default()),
            cell(created_at),
            cell(first_failure),
            cell(*gone_by),
        ];
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
}

fn add_gaps(text: &mut String, replay: &Playback, [start, end]: [Timestamp; 2], zone: &TimeZone) {
    let mut known_until = start;
    for &[from, to] in replay.covered.iter().filter(|[_, to]| *to > start) {
        if from > known_until && known_until < end {
            add_gap(text, known_until, from, zone);
        }
        known_until = to;
    }
    if known_until < end {
        add_gap(text, known_until, end, zone);
    }
}

fn add_gap(text: &mut String, from: Timestamp, to: Timestamp, zone: &TimeZone) {
    let _ =
        writeln!(text, "\nNothing was recorded from {} to {}.", date(from, zone), date(to, zone));
}

fn add_final_logs(text: &mut String, replay: &Playback, [start, end]: [Timestamp; 2]) {
    let seconds = start.as_second()..=end.as_second();
    for logs in replay.final_logs.iter().filter(|logs| seconds.contains(&logs.at)) {
        let _ = writeln!(text, "\n## Final logs of {}\n", escape(&logs.name));
        let _ = writeln!(text, "{}. They may contain secrets.\n", escape(&logs.summary()));
        // Unlike a fence, an indented block cannot be ended by its content.
        for line in logs.lines() {
            let _ = writeln!(text, "    {}", clean(line));
        }
    }
}

fn escape(text: &str) -> String {
    const MARKUP: &str = "\\`*_[]<>|#&!~$@";
    let mut escaped = String::new();
    for character in clean(text).chars() {
        if MARKUP.contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_stays_text() {
        assert_eq!(escape("![x](u)|<b>\n`a`"), r"\!\[x\](u)\|\<b\> \`a\`");
    }
}
