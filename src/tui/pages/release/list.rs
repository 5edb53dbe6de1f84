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

fn has_image(releases: &[PastRelease], image: u64) -> bool {
    releases.iter().any(|past| past.record.version.image == image)
}

fn describe_without_verdict(past: &PastRelease) -> &'static str {
    let has_finished = past.record.minutes.is_some();
    match past.record.kind {
        ReleaseKind::Release => past.outcome(),
        ReleaseKind::Undo | ReleaseKind::Cancel if has_finished => "restored by a rollback",
        ReleaseKind::Undo | ReleaseKind::Cancel => "the rollback to it did not finish",
        ReleaseKind::Repair if has_finished => "outdated droplets were replaced",
        ReleaseKind::Repair => "not all outdated droplets were replaced",
    }
}

impl Comparison<'_> {
    /// Says what a snapshot is good for now.
    fn role(&self, image: u64) -> Option<String> {
        let seen = self.observation;
        if image == self.release.in_use.image {
            return Some("in use".to_owned());
        }
        if Deployment::is_rollback_advisable(seen)
            && Deployment::undo(seen)?.version().image == image
        {
            let key = self.context.first_key(KeyContext::Page, KeyAction::RollBack);
            return Some(format!("{key} rolls back to it"));
        }

        let unused = unused_snapshots(seen, &self.context.cluster.spec);
        let is_unused = unused.iter().any(|snapshot| snapshot.id == image);
        is_unused.then(|| "its snapshot is no longer needed".to_owned())
    }

    /// `is_latest` is true for the last release of its snapshot.
    fn entry(&self, past: &PastRelease, is_latest: bool) -> Entry {
        let theme = self.context.theme();
        let record = &past.record;
        let is_current = record.id == self.record.id;

        let (symbol, text) = if let Some(why) = self.observation.failure_reason(record) {
            let word = if past.is_renewal {
                past.outcome()
            } else {
                self.observation.caveats(record).fate()
            };
            // The headline has the reason for the current release.
            let text = if is_current { word.to_owned() } else { format!("{word}: {why}") };
            (Span::styled("✗ ", theme.error), text)
        } else if past.rejection.is_some() {
            (Span::styled("✗ ", theme.warning), past.outcome().to_owned())
        } else if is_current && self.is_running() {
            (Span::styled("● ", theme.capacity), "running".to_owned())
        } else if matches!(record.verdict, Some(Verdict::Works { .. })) {
            (Span::styled("✓ ", theme.ok), self.describe_finished(past, is_latest))
        } else {
            (Span::styled("· ", theme.label), self.describe_finished(past, is_latest))
        };

        Entry {
            at: Some(record.at),
            name: past.snapshot.clone(),
            symbol,
            text,
            host: record.host.clone(),
        }
    }

    /// Describes a release that has ended without a rejection.
    fn describe_finished(&self, past: &PastRelease, is_latest: bool) -> String {
        let record = &past.record;
        let role = if is_latest { self.role(record.version.image) } else { None };
        let outcome = match &record.verdict {
            Some(works @ Verdict::Works { .. }) if record.id == self.record.id => {
                works.reason_with(self.observation.caveats(record))
            }
            Some(Verdict::Works { .. }) => return role.unwrap_or_else(|| "worked".to_owned()),
            None => describe_without_verdict(past).to_owned(),
            Some(_) => past.outcome().to_owned(),
        };

        match role {
            Some(role) => format!("{role}; {outcome}"),
            None => outcome,
        }
    }

    fn entries(&self) -> Vec<Entry> {
        let releases = PastRelease::all(self.observation);
        let mut entries = Vec::new();
        for (index, past) in releases.iter().enumerate().rev() {
            let is_latest = !has_image(&releases[index + 1..], past.record.version.image);
            entries.push(self.entry(past, is_latest));
        }
        entries.extend(self.first_version(&releases));
        entries
    }

    /// Returns the version that the cluster started with, which was never released.
    fn first_version(&self, releases: &[PastRelease]) -> Option<Entry> {
        let mut images = vec![self.release.in_use.image];
        images.extend(self.observation.previous_version().map(|version| version.image));
        let image = images.into_iter().find(|image| !has_image(releases, *image))?;

        Some(Entry {
            at: None,
            name: self.observation.image_name(image),
            symbol: Span::styled("✓ ", self.context.theme().ok),
            text: self.role(image)?,
            host: String::new(),
        })
    }

    fn short_time(&self, at: Timestamp) -> String {
        let hours_ago = elapsed(at, self.observation.at).as_secs() / 3600;
        let format = match hours_ago {
            0..20 => "%H:%M",
            20..144 => "%a",
            _ => "%b %d",
        };
        at.to_zoned_datetime(self.context.options.zone.clone()).strftime(format).to_string()
    }

    pub fn releases(&self) -> Vec<Line<'static>> {
        let theme = self.context.theme();
        let entries = self.entries();
        let width = entries.iter().map(|entry| entry.name.width()).max().unwrap_or(0).min(MAX_NAME);

        let mut lines = Vec::new();
        for Entry { at, name, symbol, text, host } in entries {
            let time = at.map_or_default(|at| self.short_time(at));
            let host = if host.is_empty() { host } else { format!("  on host {host}") };
            lines.push(Line::from(vec![
                Span::styled(format!("{time:<6} "), theme.label),
                format!("{:<width$}  ", fit_name(&name, width)).bold(),
                symbol,
                text.into(),
                Span::styled(host, theme.label),
            ]));
        }
        lines
    }
}
