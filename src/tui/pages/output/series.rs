//! The text of a series: what its command has written so far, and how it has ended.

use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::worker::series::{ResultStyle, RollingWork, describe_results};
use crate::control::worker::{SeriesEnd, SeriesState};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{ToAdvice, short_list};
use crate::tui::view::Context;
use crate::util::ink::Ink;
use crate::util::text::escape;

const STYLE: ResultStyle =
    ResultStyle { has_colors: true, has_all_names: false, is_for_terminal: true };

pub fn title(state: &SeriesState) -> String {
    match state.series.work.command() {
        Some(command) => format!("run --rolling {}", escape(&command.line)),
        None => "Reboots".to_owned(),
    }
}

/// Returns the text with the codes of its colours. The result comes first, because the output can be
/// long.
pub fn describe(state: &SeriesState, context: &Context) -> String {
    let series = &state.series;
    let mut results = series.results();
    let mut paragraphs = Vec::new();
    if let Some(end) = &state.end {
        paragraphs.push(describe_end(state, end, context));
        results.extend(end.unreachable.iter().cloned());
    } else {
        // Until its step has ended, a droplet only has the result of an interruption.
        results.retain(|it| series.next_batch().all(|running| running.id != it.droplet.id));
        let key = context.first_key(KeyContext::Page, KeyAction::Operate(KeyOperation::Reboot));
        let text = format!("The series goes on when you leave this pane. Press {key} to stop it.");
        paragraphs.push(Ink::Faint.paint(&text));
    }
    if !results.is_empty() {
        paragraphs.push(describe_results(&results, STYLE));
    }
    paragraphs.join("\n\n")
}

fn describe_end(state: &SeriesState, end: &SeriesEnd, context: &Context) -> String {
    let series = &state.series;
    let sentence = |advice| {
        let text = context.sentence(&context.advise(&advice)).replace('`', "");
        format!("{}.", escape(&text))
    };
    let ink = if end.problem.is_some() { Ink::Warning } else { Ink::Strong };
    let mut lines = Vec::from_iter(state.describe_end().map(|text| ink.paint(&sentence(text))));

    let is_complete = series.waiting.is_empty() && end.problem.is_none();
    // The first sentence of a complete series has named its droplets already.
    let summary = series.summarise(&end.errors).into_iter().skip(usize::from(is_complete));
    lines.extend(summary.map(|message| sentence(message.to_advice())));
    lines.extend(end.remarks.iter().cloned().map(sentence));

    if !series.waiting.is_empty() {
        let left: Vec<&str> = series.waiting.iter().map(|it| it.name.as_str()).collect();
        let left = short_list(&left, |name| escape(name));
        let condition = if end.is_for_release && end.problem.is_none() {
            "To go on after the release"
        } else {
            series.condition_to_go_on()
        };
        let way_on = way_on(state, context);
        if context.are_marked(&series.waiting) {
            lines.push(format!("Not done, and now marked: {left}."));
            lines.push(format!("{condition}, {way_on}."));
        } else {
            lines.push(format!("Not done: {left}."));
            lines.push(format!("{condition}, mark only these, and {way_on}."));
        }
    } else if !series.doubtful.is_empty() {
        lines.push(
            "No droplet is left, so none is marked. To repeat the command on one, use --on.".into(),
        );
    } else if series.work.command().is_some()
        && let Some(observation) = context.cluster.observation()
    {
        let has_run_on_base = series.done.iter().any(|it| Some(it.id) == observation.base);
        lines.push(sentence(observation.advise_on_changed_files(has_run_on_base)));
    }
    lines.join("\n")
}

fn way_on(state: &SeriesState, context: &Context) -> String {
    let palette = context.first_key(KeyContext::Page, KeyAction::Palette);
    match state.series.work {
        RollingWork::Reboot(RebootMethod::Graceful) => {
            let key = context.first_key(KeyContext::Page, KeyAction::Operate(KeyOperation::Reboot));
            format!("press {key}")
        }
        RollingWork::Reboot(RebootMethod::PowerCycle) => {
            let rest = context.cluster.observation().map(|it| state.series.command_for_rest(it));
            format!("type {palette}{}", rest.and_then(|it| it.arguments()).unwrap_or_default())
        }
        RollingWork::Command { .. } => {
            format!(
                "repeat the {palette}run line, which the palette remembers. If it has --on, leave that out"
            )
        }
    }
}
