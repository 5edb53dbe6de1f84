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
        let (replaces_all, kind) =
            (matches!(notice, LogNotice::Connected | LogNotice::Removed), discriminant(&notice));
        for (_, old) in self.all.extract_if(.., |(other, old)| {
            *other == origin && (replaces_all || discriminant(old) == kind)
        }) {
            add_skipped(&mut notice, &old);
        }
        if notice != LogNotice::Connected {
            self.all.push((origin, notice));
        }
        let removed =
            self.all.iter().enumerate().filter(|(_, (_, notice))| *notice == LogNotice::Removed);
        if let Some((oldest, _)) = removed.rev().nth(MAX_REMOVED) {
            self.all.remove(oldest);
        }
    }

    /// Returns a line for each notice with all of its droplets, failures first.
    pub fn lines(&self, theme: &Theme) -> Vec<Line<'static>> {
        let mut groups: Vec<(LogNotice, Vec<&str>)> = Vec::new();
        for (origin, notice) in &self.all {
            let group = groups.iter_mut().find_map(|(other, names)| {
                (add_skipped(other, notice) || other == notice).then_some(names)
            });
            match group {
                Some(names) => names.push(&origin.name),
                None => groups.push((notice.clone(), vec![&origin.name])),
            }
        }
        groups.stable_sort_by_key(|(notice, _)| Reverse(level(notice)));
        let all = MAX_DROPLETS + self.left_out;
        let limit = (self.left_out > 0).then(|| {
            (Level::Info, format!("{MAX_DROPLETS} of {all} droplets, the least healthy first"))
        });
        let texts = groups.into_iter().map(|(notice, mut names)| {
            names.sort_unstable();
            (level(&notice), format!("{}: {notice}", short_list(&names, |name| *name)))
        });
        let line = |(level, text): (Level, String)| {
            let (symbol, style) = theme.level(level);
            Line::from(vec![Span::raw(format!("{symbol} ")), text.into()]).style(style)
        };
        limit.into_iter().chain(texts).map(line).collect()
    }
}

/// Adds up two numbers of skipped lines. Returns false for other notices.
fn add_skipped(sum: &mut LogNotice, other: &LogNotice) -> bool {
    let (LogNotice::Skipped(sum), LogNotice::Skipped(lines)) = (sum, other) else { return false };
    *sum += lines;
    true
}

fn level(notice: &LogNotice) -> Level {
    match notice {
        _ if notice.is_failure() => Level::Error,
        LogNotice::Removed | LogNotice::Truncated(_) => Level::Info,
        _ => Level::Warning,
    }
}
