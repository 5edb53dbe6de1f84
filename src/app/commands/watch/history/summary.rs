//! What `history --details` prints below the steps, where a reader looks first: the incidents, and
//! the final logs of failed clones.

use std::fmt::Write;

use super::HistoryEntry;
use super::rows::format_time;
use crate::app::program::console::{Style, safe};
use crate::util::ink::Ink;
use crate::util::text::wrap_words;

pub fn incidents_and_logs<'a>(
    entries: impl Iterator<Item = &'a HistoryEntry>,
    style: Style,
) -> String {
    let mut incidents = String::new();
    let mut logs = String::new();
    let title = |entry: &HistoryEntry, text: &str| {
        format!("\n{}  {}\n", format_time(entry.at()), style.paint(Ink::Strong, &safe(text, style)))
    };
    let details_width = style.width.unwrap_or(usize::MAX).saturating_sub(2);

    for entry in entries {
        match entry {
            HistoryEntry::Incident(incident) => {
                incidents += &title(entry, &incident.summary());
                for line in wrap_words(&incident.details(), details_width) {
                    let _ = writeln!(incidents, "  {}", safe(&line, style));
                }
                for step in &incident.steps {
                    let text = safe(&step.text, style);
                    let _ = writeln!(incidents, "  {}  {text}", format_time(step.at));
                }
            }
            HistoryEntry::FinalLogs(final_logs) => {
                logs += &title(entry, &final_logs.summary());
                for line in final_logs.lines() {
                    let _ = writeln!(logs, "  {}", safe(line, style));
                }
            }
            _ => {}
        }
    }
    incidents + &logs
}
