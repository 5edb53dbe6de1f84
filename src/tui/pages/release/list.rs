//! The last releases from any machine, the newest first, and what has become of each version.

use jiff::Timestamp;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::Comparison;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::cluster::{ReleaseKind, Verdict, elapsed};
use crate::model::release::{Deployment, PastRelease, unused_snapshots};
use crate::tui::format::fit_name;

const MAX_NAME: usize = 24;

/// When a version was asked for, its name, a symbol, and its result.
struct Entry {
    at: Option<Timestamp>,
    name: String,
    symbol: Span<'static>,
    text: String,
    host: String,
}

impl Comparison<'_> {
    /// Says what a snapshot is good for now.
    fn role(&self, image: u64) -> Option<String> {
        let (seen, key) =
            (self.observation, self.context.key(KeyContext::Page, KeyAction::TakeBack));
        if image == self.release.in_use.image {
            Some("in use".to_owned())
        } else if Deployment::is_undo_advisable(seen)
            && Deployment::undo(seen)?.version().image == image
        {
            Some(format!("{key} rolls back to it"))
        } else {
            let unused = unused_snapshots(seen, &self.context.cluster.spec);
            unused
                .iter()
                .any(|it| it.id == image)
                .then(|| "its snapshot is no longer needed".to_owned())
        }
    }

    /// `is_latest` is true for the last release of its snapshot.
    fn entry(&self, past: &PastRelease, is_latest: bool) -> Entry {
        let (theme, record) = (self.context.theme(), &past.record);
        // The headline has the reason of the last one.
        let is_current = record.id == self.record.id;
        let role = self.role(record.version.image).filter(|_| is_latest);
        let (symbol, parts) = match &record.verdict {
            Some(Verdict::Fails(why)) => {
                let word = if past.is_renewal { past.outcome() } else { "rejected" };
                (
                    Span::styled("✗ ", theme.error),
                    [
                        Some(if is_current { word.to_owned() } else { format!("{word}: {why}") }),
                        None,
                    ],
                )
            }
            _ if past.rejection.is_some() => {
                (Span::styled("✗ ", theme.warning), [Some(past.outcome().to_owned()), None])
            }
            _ if is_current && self.is_running() => {
                (Span::styled("● ", theme.capacity), [Some("running".to_owned()), None])
            }
            Some(works @ Verdict::Works { .. }) if is_current => {
                (Span::styled("✓ ", theme.ok), [role, Some(works.reason())])
            }
            Some(Verdict::Works { .. }) => {
                (Span::styled("✓ ", theme.ok), [role.or(Some("worked".to_owned())), None])
            }
            None if record.kind != ReleaseKind::Release => (
                Span::styled("· ", theme.label),
                [role, Some(format!("{} {}", record.kind.word(), past.outcome()))],
            ),
            _ => (Span::styled("· ", theme.label), [role, Some(past.outcome().to_owned())]),
        };
        let text = parts.into_iter().flatten().collect::<Vec<_>>().join("; ");
        Entry {
            at: Some(record.at),
            name: past.snapshot.clone(),
            symbol,
            text,
            host: record.host.clone(),
        }
    }

    fn entries(&self) -> Vec<Entry> {
        let (seen, all) = (self.observation, PastRelease::all(self.observation));
        let has = |releases: &[PastRelease], image| {
            releases.iter().any(|past| past.record.version.image == image)
        };
        let entry = |(index, past): (usize, &PastRelease)| {
            self.entry(past, !has(&all[index + 1..], past.record.version.image))
        };
        // The first version was never released.
        let first =
            [Some(self.release.in_use.clone()), seen.previous_version()].into_iter().flatten();
        let first =
            first.filter(|version| !has(&all, version.image)).take(1).filter_map(|version| {
                let (name, text) = (seen.image_name(version.image), self.role(version.image)?);
                Some(Entry {
                    at: None,
                    name,
                    symbol: Span::styled("✓ ", self.context.theme().ok),
                    text,
                    host: String::new(),
                })
            });
        all.iter().enumerate().rev().map(entry).chain(first).collect()
    }

    pub fn releases(&self) -> Vec<Line<'static>> {
        let (theme, entries) = (self.context.theme(), self.entries());
        let width = entries.iter().map(|entry| entry.name.width()).max().unwrap_or(0).min(MAX_NAME);
        let time = |at: Timestamp| {
            let format = match elapsed(at, self.observation.at).as_secs() / 3600 {
                0..20 => "%H:%M",
                20..144 => "%a",
                _ => "%b %d",
            };
            at.to_zoned_datetime(self.context.options.zone.clone()).strftime(format).to_string()
        };
        let line = |Entry { at, name, symbol, text, host }: Entry| {
            let host = if host.is_empty() { host } else { format!("  from {host}") };
            Line::from(vec![
                Span::styled(format!("{:<6} ", at.map(time).unwrap_or_default()), theme.label),
                format!("{:<width$}  ", fit_name(&name, width)).bold(),
                symbol,
                text.into(),
                Span::styled(host, theme.label),
            ])
        };
        entries.into_iter().map(line).collect()
    }
}
