//! What is missing on the log page, and why.

use std::cmp::Reverse;
use std::mem::discriminant;
use std::sync::Arc;

use ratatui::text::{Line, Span};

use crate::io::logs::{LogNotice, LogOrigin, MAX_DROPLETS};
use crate::model::cluster::short_list;
use crate::model::findings::Level;
use crate::tui::Theme;
use crate::util::sort::Sort;

/// Removed droplets would add up while the page is open for days.
const MAX_REMOVED: usize = 3;

/// The latest notice of each kind for each droplet.
#[derive(Default)]
pub struct Notices {
    all: Vec<(Arc<LogOrigin>, LogNotice)>,
    /// The number of droplets that are not read, because there are too many.
    pub left_out: usize,
}

impl Notices {
    pub fn add(&mut self, origin: Arc<LogOrigin>, mut notice: LogNotice) {
        let replaces_all = matches!(notice, LogNotice::Connected | LogNotice::Removed);
        let kind = discriminant(&notice);
        let replaced = self.all.extract_if(.., |(other, old)| {
            *other == origin && (replaces_all || discriminant(old) == kind)
        });
        for (_, old) in replaced {
            add_skipped(&mut notice, &old);
        }
        if notice != LogNotice::Connected {
            self.all.push((origin, notice));
        }
        self.forget_oldest_removal();
    }

    fn forget_oldest_removal(&mut self) {
        let removed =
            self.all.iter().enumerate().filter(|(_, (_, notice))| *notice == LogNotice::Removed);
        if let Some((oldest, _)) = removed.rev().nth(MAX_REMOVED) {
            self.all.remove(oldest);
        }
    }

    /// Returns a line for each notice with all of its droplets, failures first.
    pub fn lines(&self, theme: &Theme) -> Vec<Line<'static>> {
        let mut lines = Vec::new();
        if self.left_out > 0 {
            let all = MAX_DROPLETS + self.left_out;
            let text = format!("{MAX_DROPLETS} of {all} droplets, the least healthy first");
            lines.push(line(theme, Level::Info, text));
        }

        for Group { notice, mut names } in self.groups() {
            names.sort_unstable();
            let text = format!("{}: {notice}", short_list(&names, |name| *name));
            lines.push(line(theme, level(&notice), text));
        }
        lines
    }

    fn groups(&self) -> Vec<Group<'_>> {
        let mut groups: Vec<Group> = Vec::new();
        for (origin, notice) in &self.all {
            if let Some(group) = groups.iter_mut().find(|group| are_alike(&group.notice, notice)) {
                add_skipped(&mut group.notice, notice);
                group.names.push(&origin.name);
            } else {
                groups.push(Group { notice: notice.clone(), names: vec![&origin.name] });
            }
        }
        groups.stable_sort_by_key(|group| Reverse(level(&group.notice)));
        groups
    }
}

/// Adds up two numbers of skipped lines. Other notices stay as they are.
fn add_skipped(sum: &mut LogNotice, other: &LogNotice) {
    if let (LogNotice::Skipped(sum), LogNotice::Skipped(lines)) = (sum, other) {
        *sum += lines;
    }
}

/// A notice, and the droplets that have it.
struct Group<'a> {
    notice: LogNotice,
    names: Vec<&'a str>,
}

fn are_alike(notice: &LogNotice, other: &LogNotice) -> bool {
    notice == other || matches!((notice, other), (LogNotice::Skipped(_), LogNotice::Skipped(_)))
}

fn line(theme: &Theme, level: Level, text: String) -> Line<'static> {
    let (symbol, style) = theme.level(level);
    Line::from(vec![Span::raw(format!("{symbol} ")), text.into()]).style(style)
}

fn level(notice: &LogNotice) -> Level {
    if notice.is_failure() {
        return Level::Error;
    }
    match notice {
        LogNotice::Removed | LogNotice::Truncated(_) => Level::Info,
        _ => Level::Warning,
    }
}
