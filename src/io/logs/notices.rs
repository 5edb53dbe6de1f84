//! What is missing in the logs that are shown, and why.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;

use jiff::Timestamp;

use super::{LogNotice, LogOrigin, MAX_DROPLETS};
use crate::model::cluster::{DropletId, short_list};
use crate::model::findings::Level;

/// How many removed droplets keep their notice. They would pile up while the page is open for days.
const MAX_REMOVED: usize = 3;

/// The most messages of one droplet. They have different causes, so one does not replace another.
const MAX_MESSAGES: usize = 3;

/// Something to know before trusting the lines or their summary.
pub struct Caveat {
    pub level: Level,
    pub text: String,
}

/// The latest notice of each kind for each droplet.
#[derive(Default)]
pub struct Notices {
    all: Vec<(Arc<LogOrigin>, LogNotice)>,
    /// The number of droplets that are not read, because there are too many.
    pub left_out: usize,
    /// The time at which each droplet's main log starts, if no older file was found.
    pub(super) beginnings: BTreeMap<DropletId, Timestamp>,
}

impl Notices {
    pub fn add(&mut self, origin: Arc<LogOrigin>, mut notice: LogNotice) {
        if let LogNotice::BeginsAt(second) = notice
            && let Ok(at) = Timestamp::from_second(second)
        {
            self.beginnings.insert(origin.id, at);
            return;
        }

        let replaces_all = matches!(notice, LogNotice::Connected | LogNotice::Removed);
        let replaced = self.all.extract_if(.., |(other, old)| {
            *other == origin && (replaces_all || is_replaced(old, &notice))
        });
        let replaced: Vec<_> = replaced.collect();
        for (_, old) in replaced {
            add_skipped(&mut notice, &old);
        }
        let id = origin.id;
        if notice != LogNotice::Connected {
            self.all.push((origin, notice));
        }
        self.keep_newest(MAX_REMOVED, |_, notice| *notice == LogNotice::Removed);
        self.keep_newest(MAX_MESSAGES, |other, notice| {
            other.id == id && matches!(notice, LogNotice::Message(_))
        });
    }

    /// Forgets the oldest notice of a kind if there are too many.
    fn keep_newest(&mut self, most: usize, is_of_kind: impl Fn(&LogOrigin, &LogNotice) -> bool) {
        let all = self.all.iter().enumerate();
        let of_kind = all.filter(|(_, (origin, notice))| is_of_kind(origin, notice));
        if let Some((oldest, _)) = of_kind.rev().nth(most) {
            self.all.remove(oldest);
        }
    }

    /// Returns true if a droplet may have logged requests in the period that were not read.
    pub fn lacks_lines(&self, id: DropletId) -> bool {
        self.all.iter().any(|(origin, notice)| {
            let is_gap = matches!(
                notice,
                LogNotice::Unreachable(_) | LogNotice::Skipped(_) | LogNotice::FileDenied(_)
            );
            origin.id == id && is_gap
        })
    }

    /// Returns each notice with all of its droplets, failures first.
    pub fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if self.left_out > 0 {
            let all = MAX_DROPLETS + self.left_out;
            let text = format!("{MAX_DROPLETS} of {all} droplets, the least healthy first");
            caveats.push(Caveat { level: Level::Info, text });
        }

        for Group { notice, names } in self.groups() {
            let text = format!("{}: {notice}{}", short_list(&names, |name| *name), remedy(&notice));
            caveats.push(Caveat { level: level(&notice), text });
        }
        caveats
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
        groups.sort_by_key(|group| Reverse(level(&group.notice)));
        groups
    }
}

fn is_replaced(old: &LogNotice, new: &LogNotice) -> bool {
    match (old, new) {
        (LogNotice::Message(_), LogNotice::Message(_)) => old == new,
        _ => discriminant(old) == discriminant(new),
    }
}

/// Adds up two numbers of skipped lines. Other notices stay as they are.
fn add_skipped(sum: &mut LogNotice, other: &LogNotice) {
    if let (LogNotice::Skipped(sum), LogNotice::Skipped(lines)) = (sum, other) {
        *sum += lines;
    }
}

struct Group<'a> {
    notice: LogNotice,
    names: Vec<&'a str>,
}

fn are_alike(notice: &LogNotice, other: &LogNotice) -> bool {
    notice == other || matches!((notice, other), (LogNotice::Skipped(_), LogNotice::Skipped(_)))
}

fn remedy(notice: &LogNotice) -> &'static str {
    match notice {
        LogNotice::Skipped(_) => ". dropscale logs --summary counts them",
        LogNotice::FileDenied(_) => ". Add the SSH user to the file's group, usually adm",
        _ => "",
    }
}

fn level(notice: &LogNotice) -> Level {
    if notice.is_failure() {
        return Level::Error;
    }
    match notice {
        LogNotice::FileDenied(_) => Level::Error,
        LogNotice::Removed | LogNotice::Truncated(_) => Level::Info,
        _ => Level::Warning,
    }
}
