//! The output of a command on many droplets, in which equal results are grouped.

use std::cmp::Reverse;
use std::fmt::Write;

use super::{DropletResult, SeriesDroplet};
use crate::io::ssh::{Captured, RemoteResult};
use crate::util::amount::plural;
use crate::util::ink::Ink;
use crate::util::text::escape;

/// If more droplets than this share the most common result, it is labelled with their number
/// instead of their names.
const MAX_NAMES: usize = 3;

#[derive(Debug, Clone, Copy)]
pub(crate) struct ResultStyle {
    pub has_colors: bool,
    pub has_all_names: bool,
    /// Whether to show only the final state of each line, as a terminal would after a progress bar.
    /// A pipe gets the full output, with control characters escaped.
    pub is_for_terminal: bool,
}

impl ResultStyle {
    fn paint(self, ink: Ink, text: &str) -> String {
        if self.has_colors { ink.paint(text) } else { text.to_owned() }
    }

    fn lines_of(self, output: &Captured) -> String {
        if self.is_for_terminal {
            return output.last_states();
        }
        output.lines().into_iter().map(|line| line + "\n").collect()
    }
}

/// Lists the most common result first, and failures last.
pub(crate) fn describe_results(results: &[DropletResult], style: ResultStyle) -> String {
    if results.is_empty() {
        return "No droplet matches, so nothing was run\n".to_owned();
    }

    let mut groups = group_equal_results(results, style);
    groups.sort_by_key(|group| {
        let has_failed = group.result.exit != Ok(0);
        (has_failed, Reverse(group.droplets.len()))
    });

    let mut text = String::new();
    for (index, ResultGroup { description, droplets, .. }) in groups.iter().enumerate() {
        // The first group needs no names: it has every droplet that the others do not list.
        let is_first = index == 0;
        let omits_names = is_first && droplets.len() > MAX_NAMES && !style.has_all_names;
        let label = if omits_names { plural(droplets.len(), "droplet") } else { names(droplets) };
        let label = style.paint(Ink::Strong, &label);
        let _ = writeln!(text, "{label}:{description}");
    }
    text
}

struct ResultGroup<'a> {
    result: &'a RemoteResult,
    description: String,
    droplets: Vec<&'a SeriesDroplet>,
}

/// Groups the results that are displayed identically, even if their raw output differs, for example
/// in a progress bar.
fn group_equal_results(results: &[DropletResult], style: ResultStyle) -> Vec<ResultGroup<'_>> {
    let mut groups: Vec<ResultGroup> = Vec::new();
    for DropletResult { droplet, result } in results {
        // Compare the raw results first, because that is much quicker than formatting each one.
        if let Some(group) = groups.iter_mut().find(|group| group.result == result) {
            group.droplets.push(droplet);
            continue;
        }

        let description = describe_result(result, style);
        let reads_the_same = |group: &&mut ResultGroup| {
            style.is_for_terminal
                && group.result.exit == result.exit
                && group.description == description
        };
        match groups.iter_mut().find(reads_the_same) {
            Some(group) => group.droplets.push(droplet),
            None => groups.push(ResultGroup { result, description, droplets: vec![droplet] }),
        }
    }
    groups
}

/// Formats the text that follows the droplets' names. A single line of output goes beside the
/// names, and several lines go below them.
fn describe_result(result: &RemoteResult, style: ResultStyle) -> String {
    let failure = match &result.exit {
        Ok(0) => None,
        Ok(code) => Some(format!(" exit code {code}")),
        Err(error) => Some(format!(" {error}")),
    };
    let failure = failure.map(|text| style.paint(Ink::Bad, &text));

    let output = output_text(result, style);
    match (failure, output.strip_suffix('\n')) {
        (None, None) => style.paint(Ink::Faint, " done, no output"),
        (Some(failure), None) => failure,
        (failure, Some(lines)) if lines.contains('\n') => {
            format!("{}\n  {}", failure.unwrap_or_default(), lines.replace('\n', "\n  "))
        }
        (None, Some(line)) => format!(" {line}"),
        (Some(failure), Some(line)) => format!("{failure}: {line}"),
    }
}

/// Returns standard output followed by standard error, with a newline after each line.
fn output_text(result: &RemoteResult, style: ResultStyle) -> String {
    let mut text = style.lines_of(&result.stdout) + &style.lines_of(&result.stderr);
    let skipped = result.stdout.skipped_bytes + result.stderr.skipped_bytes;
    if skipped > 0 {
        let note = format!("… skipped {}", plural(skipped, "more byte"));
        let _ = writeln!(text, "{}", style.paint(Ink::Warning, &note));
    }
    text
}

fn names(droplets: &[&SeriesDroplet]) -> String {
    let names: Vec<_> = droplets.iter().map(|droplet| escape(&droplet.name)).collect();
    names.join(", ")
}
