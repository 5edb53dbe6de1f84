//! The output of a command on many droplets, in which equal results are grouped.

use std::cmp::Reverse;
use std::fmt::Write;

use super::{DropletResult, SeriesDroplet};
use crate::io::ssh::RemoteResult;
use crate::util::amount::plural;
use crate::util::ink::Ink;
use crate::util::text::escape;

/// With more droplets than this, the most common result shows their number instead of their names.
const MAX_NAMES: usize = 3;

#[derive(Debug, Clone, Copy)]
pub(crate) struct ResultStyle {
    pub has_colors: bool,
    pub has_all_names: bool,
}

impl ResultStyle {
    fn paint(self, ink: Ink, text: &str) -> String {
        if self.has_colors { ink.paint(text) } else { text.to_owned() }
    }
}

/// Lists the most common result first, and failures last.
pub(crate) fn describe_results(results: &[DropletResult], style: ResultStyle) -> String {
    if results.is_empty() {
        return "No droplet matches, so nothing was run\n".to_owned();
    }

    let mut groups = group_equal_results(results);
    groups.sort_by_key(|group| {
        let has_failed = group.result.exit != Ok(0);
        (has_failed, Reverse(group.droplets.len()))
    });

    let mut text = String::new();
    for (index, ResultGroup { result, droplets }) in groups.iter().enumerate() {
        // The first group needs no names: it has every droplet that the others do not list.
        let is_first = index == 0;
        let omits_names = is_first && droplets.len() > MAX_NAMES && !style.has_all_names;
        let label = if omits_names { plural(droplets.len(), "droplet") } else { names(droplets) };
        let label = style.paint(Ink::Strong, &label);
        let _ = writeln!(text, "{label}:{}", describe_result(result, style));
    }
    text
}

struct ResultGroup<'a> {
    result: &'a RemoteResult,
    droplets: Vec<&'a SeriesDroplet>,
}

fn group_equal_results(results: &[DropletResult]) -> Vec<ResultGroup<'_>> {
    let mut groups: Vec<ResultGroup> = Vec::new();
    for DropletResult { droplet, result } in results {
        match groups.iter_mut().find(|group| group.result == result) {
            Some(group) => group.droplets.push(droplet),
            None => groups.push(ResultGroup { result, droplets: vec![droplet] }),
        }
    }
    groups
}

/// Returns what follows the names: one line of output beside them, or several below.
fn describe_result(result: &RemoteResult, style: ResultStyle) -> String {
    let lines = output_lines(result, style);
    let failure = match &result.exit {
        Ok(0) => None,
        Ok(code) => Some(format!(" exit code {code}")),
        Err(error) => Some(format!(" {error}")),
    };
    match (failure.map(|text| style.paint(Ink::Bad, &text)), &lines[..]) {
        (None, []) => style.paint(Ink::Faint, " done, no output"),
        (None, [line]) => format!(" {line}"),
        (Some(failure), [line]) => format!("{failure}: {line}"),
        (failure, lines) => {
            let mut text = failure.unwrap_or_default();
            for line in lines {
                let _ = write!(text, "\n  {line}");
            }
            text
        }
    }
}

fn output_lines(result: &RemoteResult, style: ResultStyle) -> Vec<String> {
    let mut lines = [result.stdout.lines(), result.stderr.lines()].concat();
    let skipped = result.stdout.skipped_bytes + result.stderr.skipped_bytes;
    if skipped > 0 {
        lines.push(
            style.paint(Ink::Warning, &format!("… skipped {}", plural(skipped, "more byte"))),
        );
    }
    lines
}

fn names(droplets: &[&SeriesDroplet]) -> String {
    let names: Vec<_> = droplets.iter().map(|droplet| escape(&droplet.name)).collect();
    names.join(", ")
}
