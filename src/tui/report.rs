//! The period of the charts as Markdown, for a post-mortem. Names and lines come from droplets, so they are escaped.

use std::fmt::Write;

use jiff::Timestamp;

use super::format::date;
use super::view::Context;
use super::widgets::{Period, visible_lanes};
use crate::control::recording::{Lane, LaneState, Playback};
use crate::control::worker::Event;
use crate::model::cluster::Metric;
use crate::util::text::clean;

pub fn markdown<'a>(context: &Context, events: impl DoubleEndedIterator<Item = &'a Event>) -> String {
    let (period, time) = (Period::new(context), |at| date(at, &context.options.zone));
    let start = period.end.checked_sub(period.range).unwrap_or_default();
    let mut text = format!("# {}\n\n{} to {}\n", escape(&context.cluster.spec.name), time(start), time(context.now));
    text += "\n## Events\n\n| time | level | event |\n|---|---|---|\n";
    for event in events.rev().filter(|event| event.at >= start) {
        let _ = writeln!(text, "| {} | {:?} | {} |", time(event.at), event.level(), escape(&event.text()));
    }
    text += "\n## Peaks\n\n| metric | highest | at |\n|---|---|---|\n";
    let replay = context.recorded.map(|past| &*past.replay);
    for metric in [Metric::Errors, Metric::ResponseTime, Metric::Cpu, Metric::Memory] {
        let series = replay.and_then(|it| it.means.get(&metric)).or(context.cluster.history.cluster.get(&metric));
        if let Some(peak) = series.and_then(|it| it.after(start).iter().max_by(|a, b| a.value.total_cmp(&b.value))) {
            let _ = writeln!(text, "| {} | {} | {} |", metric.title(), metric.format(peak.value), time(peak.at));
        }
    }
    if let Some(replay) = replay {
        add_recording(&mut text, replay, start, context);
    }
    text
}

fn add_recording(text: &mut String, replay: &Playback, start: Timestamp, context: &Context) {
    let time = |at| date(at, &context.options.zone);
    *text += "\n## Droplets\n\n| name | ID | version | created | first failed | gone by |\n|---|---|---|---|---|---|\n";
    for Lane { droplet, spans, gone_by, .. } in visible_lanes(replay, context) {
        let failed =
            spans.iter().find(|([_, end], it)| *it == LaneState::Failing && *end > start).map(|([at, _], _)| *at);
        let times = [Timestamp::from_second(droplet.created_at).ok(), failed, *gone_by]
            .map(|at| at.map(time).unwrap_or_default());
        let version = escape(droplet.version.as_deref().unwrap_or_default());
        let _ = writeln!(text, "| {} | {} | {version} | {} |", escape(&droplet.name), droplet.id, times.join(" | "));
    }
    let mut known_until = start;
    for [from, to] in replay.covered.iter().filter(|[_, to]| *to > start) {
        if *from > known_until {
            let _ = writeln!(text, "\nNothing was recorded from {} to {}.", time(known_until), time(*from));
        }
        known_until = *to;
    }
    for words in replay.last_words.iter().filter(|words| words.at >= start.as_second()) {
        let _ = writeln!(
            text,
            "\n## Last lines of {}\n\n{}. They may contain secrets.\n",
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
