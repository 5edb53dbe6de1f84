//! The period of the charts as Markdown, for a post-mortem. Names and lines come from droplets, so
//! they are escaped.

use std::fmt::Write;

use jiff::Timestamp;

use super::format::date;
use super::view::Context;
use super::widgets::{Period, lanes_within};
use crate::control::recording::{Incident, Lane, LaneState, Playback};
use crate::control::worker::Event;
use crate::model::cluster::{Metric, elapsed};
use crate::util::text::clean;

/// The headline of `shown` comes first, and those of the other incidents in the period after it.
/// `events` are the newest first.
pub fn markdown(
    context: &Context,
    period: Period,
    shown: Option<&Incident>,
    events: &[Event],
) -> String {
    let time = |at| date(at, &context.options.zone);
    let is_present = period.end >= Period::new(context).end;
    let [start, end] = [
        period.end.checked_sub(period.range).unwrap_or_default(),
        if is_present { context.now } else { period.end },
    ];
    let overlaps =
        |it: &&Incident| it.period[0] <= end && it.period[1].max(it.examined[1]) >= start;
    // An incident can be longer than the charts.
    let shown = shown.filter(overlaps);
    let others = context
        .recorded
        .iter()
        .flat_map(|past| &*past.incidents)
        .filter(overlaps)
        .filter(|it| Some(*it) != shown);
    let mut text = format!("# {}\n\n", escape(&context.cluster.spec.name));
    for incident in shown.into_iter().chain(others) {
        let _ = writeln!(
            text,
            "**{}.** {} ({})\n",
            escape(&incident.title),
            escape(&incident.story),
            time(incident.at)
        );
    }
    let [start, end] = shown.map_or([start, end], |it| {
        [start.min(it.period[0]), end.max(it.period[1]).max(it.examined[1])]
    });
    let _ = writeln!(
        text,
        "{} to {}\n\n## Events\n\n| time | level | event |\n|---|---|---|",
        time(start),
        time(end)
    );
    for event in
        events.iter().rev().filter(|event| event.at >= start && (is_present || event.at <= end))
    {
        let _ = writeln!(
            text,
            "| {} | {:?} | {} |",
            time(event.at),
            event.level(),
            escape(&event.text())
        );
    }
    text += "\n## Peaks\n\n| metric | highest | at |\n|---|---|---|\n";
    let replay = context.recorded.map(|past| &*past.replay);
    for metric in [Metric::Errors, Metric::ResponseTime, Metric::Cpu, Metric::Memory] {
        let recorded = replay.and_then(|it| it.traffic.get(&metric).or(it.means.get(&metric)));
        let samples = recorded
            .or(context.cluster.history.cluster.get(&metric))
            .into_iter()
            .flat_map(|it| it.after(start));
        if let Some(peak) =
            samples.take_while(|it| it.at <= end).max_by(|a, b| a.value.total_cmp(&b.value))
        {
            let _ = writeln!(
                text,
                "| {} | {} | {} |",
                metric.title(),
                metric.format(peak.value),
                time(peak.at)
            );
        }
    }
    if let Some(replay) = replay {
        add_recording(&mut text, replay, [start, end], context);
    }
    text
}

fn add_recording(
    text: &mut String,
    replay: &Playback,
    [start, end]: [Timestamp; 2],
    context: &Context,
) {
    let time = |at| date(at, &context.options.zone);
    *text += "\n## Droplets\n\n| name | ID | version | created | first failed | gone by \
              |\n|---|---|---|---|---|---|\n";
    for Lane { droplet, spans, gone_by, .. } in
        lanes_within(replay, Period { end, range: elapsed(start, end) })
    {
        let failed = spans
            .iter()
            .find(|([_, until], it)| *it == LaneState::Failing && *until > start)
            .map(|([at, _], _)| *at);
        let times = [Timestamp::from_second(droplet.created_at).ok(), failed, *gone_by]
            .map(|at| at.map(time).unwrap_or_default());
        let version = escape(droplet.version.as_deref().unwrap_or_default());
        let _ = writeln!(
            text,
            "| {} | {} | {version} | {} |",
            escape(&droplet.name),
            droplet.id,
            times.join(" | ")
        );
    }
    let mut known_until = start;
    for [from, to] in replay.covered.iter().filter(|[_, to]| *to > start) {
        if *from > known_until && known_until < end {
            let _ = writeln!(
                text,
                "\nNothing was recorded from {} to {}.",
                time(known_until),
                time(*from)
            );
        }
        known_until = *to;
    }
    if known_until < end {
        let _ =
            writeln!(text, "\nNothing was recorded from {} to {}.", time(known_until), time(end));
    }
    for words in replay
        .last_words
        .iter()
        .filter(|words| (start.as_second()..=end.as_second()).contains(&words.at))
    {
        let _ = writeln!(
            text,
            "\n## Final logs of {}\n\n{}. They may contain secrets.\n",
            escape(&words.name),
            escape(&words.summary())
        );
        // Unlike a fence, an indented block cannot be ended by its content.
        for line in words.lines() {
            let _ = writeln!(text, "    {}", clean(line));
        }
    }
}

fn escape(text: &str) -> String {
    let is_markup = |c: char| "\\`*_[]<>|#&!~$@".contains(c);
    clean(text).chars().flat_map(|c| is_markup(c).then_some('\\').into_iter().chain([c])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_stays_text() {
        assert_eq!(escape("![x](u)|<b>\n`a`"), r"\!\[x\](u)\|\<b\> \`a\`");
    }
}
